//! Section kind 14, listing: claims about all members that the sender knows in one range of node ids.
//!
//! ```text
//!  0  first id u64    8  last id u64, inclusive    16  claims (24 bytes each, as in kind 5)
//! ```
//! The section's count is the number of claims plus one, because the range counts as a record.

use core::mem::offset_of;

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use super::claims::RawClaim;
use crate::types::NodeId;
use crate::wire::sections::body::Body;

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
