//! The sections by which two nodes find and repair the differences between their member tables.
//!
//! Section kind 13, sums: a membership fingerprint for each bucket, which is a range of node ids. The fingerprints show
//! in which buckets two nodes know different members.
//!
//! ```text
//!  0  128 fingerprints u64, bucket 0 first
//! ```
//! Bucket `b` holds the members whose node id has `b` in its upper 7 bits.
//!
//! Section kind 14, listing: claims about all members that the sender knows in one range of node ids.
//!
//! ```text
//!  0  first id u64    8  last id u64, inclusive    16  claims (24 bytes each, as in kind 5)
//! ```
//! The section's count is the number of claims plus one, because the range counts as a record.
//!
//! Section kind 15, want: asks the receiver for the profiles of some members, which contain their names and addresses.
//! Each record is the id of one such member.
//!
//! ```text
//!  0  node id u64
//! ```

use core::mem::offset_of;

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::updates::RawClaim;
use crate::types::NodeId;
use crate::wire::sections::{Body, Record};

/// The number of ranges (buckets) into which node ids are divided. The smallest permitted datagram has room for a
/// fingerprint of each bucket.
pub const BUCKETS: usize = 128;

/// Returns the bucket of a node id, which is given by the upper 7 bits.
#[must_use]
pub const fn bucket_of(id: NodeId) -> usize {
    (id.as_u64() >> 57) as usize
}

/// Returns the first and the last node id of a bucket.
#[must_use]
pub const fn bucket_range(bucket: usize) -> (NodeId, NodeId) {
    let first = (bucket as u64) << 57;
    (NodeId::from_u64(first), NodeId::from_u64(first | u64::MAX >> 7))
}

/// A membership fingerprint for each range (bucket) of node ids. The receiver compares them with its own, and answers
/// with the members that it knows in the ranges that differ.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawSums {
    /// For each bucket (a range of node ids), a fingerprint of those members in it that are up according to the sender.
    pub sums: [U64; BUCKETS],
}

impl Record for RawSums {}

const _: () = {
    assert!(size_of::<RawSums>() == 1024);
    assert!(bucket_of(NodeId::from_u64(u64::MAX)) == BUCKETS - 1);
    assert!(bucket_range(BUCKETS - 1).1.as_u64() == u64::MAX, "the buckets cover all ids");
    assert!(size_of::<RawSums>() <= crate::wire::BODY_ON_EVERY_PATH);
};

/// The range of node ids that a listing covers. It comes before the claims.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawListing {
    first: U64,
    last: U64,
}

const _: () = assert!(size_of::<RawListing>() == 16 && offset_of!(RawListing, last) == 8);

impl RawListing {
    /// Returns the range in its wire form.
    #[must_use]
    pub fn new(first: NodeId, last: NodeId) -> Self {
        Self { first: first.as_u64().into(), last: last.as_u64().into() }
    }

    /// Returns the first id of the range.
    #[must_use]
    pub const fn first(&self) -> NodeId {
        NodeId::from_u64(self.first.get())
    }

    /// Returns the last id of the range.
    #[must_use]
    pub const fn last(&self) -> NodeId {
        NodeId::from_u64(self.last.get())
    }
}

/// A list of all members that the sender knows in a range of node ids. If a member in this range is not in the list,
/// the sender does not know it.
#[derive(Clone, Copy, Debug)]
pub struct Listing<'a> {
    range: RawListing,
    /// The claims about all members that the sender knows in the range of ids.
    pub claims: &'a [RawClaim],
}

impl<'a> Listing<'a> {
    /// Returns the first id that the listing covers.
    #[must_use]
    pub fn first(&self) -> NodeId {
        self.range.first()
    }

    /// Returns the last id that the listing covers.
    #[must_use]
    pub fn last(&self) -> NodeId {
        self.range.last()
    }
}

impl<'a> Body<'a> for Listing<'a> {
    fn read(count: u8, body: &'a [u8]) -> Option<Self> {
        let (range, rest) = RawListing::read_from_prefix(body).ok()?;
        let claims = <[RawClaim]>::ref_from_bytes(rest).ok()?;
        (claims.len() + 1 == usize::from(count)).then_some(Self { range, claims })
    }

    /// Returns whether the range of ids is valid, and whether every claim is valid and concerns a member in this range.
    fn check(&self) -> bool {
        let inside = |raw: &RawClaim| raw.get().is_some_and(|c| (self.first()..=self.last()).contains(&c.subject));
        self.first() <= self.last() && self.claims.iter().all(|raw| raw.check() && inside(raw))
    }
}

/// The node id of a member whose profile the sender does not have.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawWant {
    id: U64,
}

const _: () = assert!(size_of::<RawWant>() == 8);

impl RawWant {
    /// Returns the record that asks for the profile of the member `id`.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self { id: id.as_u64().into() }
    }

    /// Returns the id of the member whose profile is wanted.
    #[must_use]
    pub fn get(&self) -> NodeId {
        NodeId::from_u64(self.id.get())
    }
}

impl Record for RawWant {}
