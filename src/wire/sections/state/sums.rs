//! Section kind 22, state sums: a short hash (a *mark*) for each bucket of owners. The marks show in which buckets two
//! nodes hold different entries.
//!
//! ```text
//!  0  salt u32    4  512 marks u16, bucket 0 first
//! ```
//! Bucket `b` holds the owners whose node id has `b` in its upper 9 bits. With a thousand owners, a bucket has two of
//! them on average; with ten thousand, it has twenty.
//!
//! A mark is a salted 16-bit hash of the bucket's fingerprint. One in 65,536 pairs of different fingerprints has equal
//! marks. Each comparison uses a new salt, so if one comparison misses a difference, the next one almost certainly
//! finds it.

use zerocopy::little_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

use crate::types::NodeId;
use crate::wire::sections::body::Record;

/// The number of groups (buckets) into which the owners of keys are divided by their ids. The smallest permitted
/// datagram has room for a 16-bit hash of each bucket.
pub const STATE_BUCKETS: usize = 512;

pub(in crate::wire) const BITS: u32 = STATE_BUCKETS.ilog2();

/// Returns the hash bucket that holds a node's entries. The upper bits of the node's id select it.
#[must_use]
pub const fn state_bucket_of(owner: NodeId) -> usize {
    (owner.as_u64() >> (u64::BITS - BITS)) as usize
}

/// Returns the first and the last node id of a bucket.
#[must_use]
pub const fn state_bucket_range(bucket: usize) -> (NodeId, NodeId) {
    let first = (bucket as u64) << (u64::BITS - BITS);
    (NodeId::from_u64(first), NodeId::from_u64(first | u64::MAX >> BITS))
}

/// A set of buckets. A bucket is a range of owners' ids. On the wire, bucket `b` is bit `b % 8` of byte `b / 8`.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(transparent)]
pub struct StateBuckets([U64; STATE_BUCKETS / WORD]);

const WORD: usize = u64::BITS as usize;

impl StateBuckets {
    /// Adds a bucket to the set.
    pub const fn add(&mut self, bucket: usize) {
        let word = &mut self.0[bucket / WORD];
        *word = U64::new(word.get() | 1 << (bucket % WORD));
    }

    /// Returns whether a bucket is in the set.
    #[must_use]
    pub const fn has(&self, bucket: usize) -> bool {
        self.0[bucket / WORD].get() & 1 << (bucket % WORD) != 0
    }

    /// Returns the number of buckets in the set.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.iter().map(|word| word.get().count_ones() as usize).sum()
    }

    /// Returns the buckets in the set from `first` on, in ascending order. Skips empty words, so a small set is cheap
    /// to read.
    pub fn from(&self, first: usize) -> impl Iterator<Item = usize> + use<> {
        let (words, mut nth) = (self.0, first / WORD);
        let mut left = words.get(nth).map_or(0, |word| word.get() >> (first % WORD) << (first % WORD));
        core::iter::from_fn(move || {
            while left == 0 {
                nth += 1;
                left = words.get(nth)?.get();
            }
            let bucket = nth * WORD + left.trailing_zeros() as usize;
            left &= left - 1;
            Some(bucket)
        })
    }
}

/// An odd constant that mixes the bits of a number well: the first prime of XXH64.
pub(in crate::wire) const P1: u64 = 0x9e37_79b1_85eb_ca87;
/// Another constant that mixes the bits of a number well: the second prime of XXH64.
pub(in crate::wire) const P2: u64 = 0xc2b2_ae3d_27d4_eb4f;

/// Returns a 16-bit hash of a number (multiplicative hashing, Knuth, TAOCP 3, 6.4). If two different numbers have the
/// same hash with one salt, they most likely have different ones with another salt.
#[must_use]
pub const fn salted(number: u64, salt: u32) -> u16 {
    let mixed = (number ^ (salt as u64 + 1).wrapping_mul(P1)).wrapping_mul(P2);
    ((mixed ^ mixed >> 29).wrapping_mul(P1) >> 48) as u16
}

/// A digest of the replicated state: a short hash for each range of node ids (bucket). The receiver compares the hashes
/// with its own, and answers with the versions that it holds in the buckets that differ.
#[derive(FromBytes, IntoBytes, KnownLayout, Immutable, Unaligned, Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C)]
pub struct RawStateSums {
    /// The salt with which the hashes were computed.
    pub salt: U32,
    /// For each range of node ids (bucket), a salted 16-bit hash of the entries that these nodes have written.
    pub marks: [U16; STATE_BUCKETS],
}

impl Record for RawStateSums {}

const _: () = {
    assert!(size_of::<RawStateSums>() == 1028 && align_of::<RawStateSums>() == 1);
    assert!(STATE_BUCKETS.is_power_of_two() && STATE_BUCKETS.is_multiple_of(WORD));
    assert!(state_bucket_range(STATE_BUCKETS - 1).1.as_u64() == u64::MAX, "the buckets cover all ids");
    assert!(
        crate::wire::OVERHEAD_INTRO
            + crate::wire::OVERHEAD_SEALED
            + crate::wire::sections::SECTION_HEADER
            + size_of::<RawStateSums>()
            <= crate::wire::MIN_MAX_DATAGRAM
    );
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collisions_are_rare_and_never_repeat() {
        let alike = |salt| (0..200_000_u64).filter(|n| salted(*n, salt) == salted(n ^ 1 << (n % 64), salt)).count();
        for salt in [0, 1, u32::MAX] {
            let alike = alike(salt);
            assert!(alike <= 12, "{alike} of 200,000 under the salt {salt}, where 3 are expected");
        }
        let both = |n: &u64| [5, 6].iter().all(|salt| salted(*n, *salt) == salted(n + 1, *salt));
        assert_eq!((0..200_000).filter(both).count(), 0);
    }

    #[test]
    fn buckets_are_iterated_in_order() {
        let all = [0, 1, 63, 64, 130, 300, STATE_BUCKETS - 1];
        let mut buckets = StateBuckets::default();
        all.iter().rev().for_each(|bucket| buckets.add(*bucket));
        for first in 0..=STATE_BUCKETS {
            let rest: Vec<_> = all.into_iter().filter(|bucket| *bucket >= first).collect();
            assert_eq!(buckets.from(first).collect::<Vec<_>>(), rest, "from {first} on");
        }
        assert!((0..STATE_BUCKETS).all(|bucket| buckets.has(bucket) == all.contains(&bucket)));
        assert_eq!((StateBuckets::default().from(0).next(), buckets.count()), (None, all.len()));
    }

    #[test]
    fn bucket_ranges_contain_their_ids() {
        for id in [0, 1, 1 << 55, (1 << 55) - 1, u64::MAX, 0x1234_5678_9abc_def0] {
            let id = NodeId::from_u64(id);
            let (first, last) = state_bucket_range(state_bucket_of(id));
            assert!(first <= id && id <= last);
        }
        assert_eq!(state_bucket_of(NodeId::from_u64(u64::MAX)), STATE_BUCKETS - 1);
    }
}
