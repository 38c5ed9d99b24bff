//! Section kind 13, sums: a membership fingerprint for each bucket, which is a range of node ids. The fingerprints show
//! in which buckets two nodes know different members.
//!
//! ```text
//!  0  128 fingerprints u64, bucket 0 first
//! ```
//! Bucket `b` holds the members whose node id has `b` in its upper 7 bits.

use zerocopy::little_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;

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
    assert!(
        crate::wire::OVERHEAD_INTRO
            + crate::wire::OVERHEAD_SEALED
            + crate::wire::sections::SECTION_HEADER
            + size_of::<RawSums>()
            <= crate::wire::MIN_MAX_DATAGRAM
    );
};
