//! Remembers, in fixed memory, the senders whose replay windows were evicted.

use crate::bounded::boxed_slice;
use crate::types::BootId;

/// The number of 64-bit words of the filter, besides one for each slot of the member table. With 10,000 boot ids in it,
/// the smallest filter is wrong about one of 200 others.
const WORDS_MIN: usize = 2_048;
/// The number of bits that each boot id sets.
const BITS: u64 = 4;

/// A Bloom filter of boot ids, which is never cleared. It contains each id that was inserted, and by chance some others.
/// The fuller it is, the more new senders have to answer a challenge, which costs them one round trip.
#[derive(Debug)]
pub struct Evicted(Box<[u64]>);

impl Evicted {
    /// Creates an empty filter for a member table with this number of slots.
    pub fn new(members: usize) -> Self {
        Self(boxed_slice(WORDS_MIN + members, 0))
    }

    /// Returns the number of bytes that [`Evicted::new`] allocates.
    pub const fn memory_bytes(members: usize) -> usize {
        (WORDS_MIN + members) * size_of::<u64>()
    }

    pub fn insert(&mut self, boot: BootId) {
        for (word, bit) in bits(boot, self.0.len()) {
            self.0[word] |= bit;
        }
    }

    pub fn may_contain(&self, boot: BootId) -> bool {
        bits(boot, self.0.len()).all(|(word, bit)| self.0[word] & bit != 0)
    }
}

/// Returns the bits of a boot id in a filter of `words` words, each as the index of a word and a mask.
fn bits(boot: BootId, words: usize) -> impl Iterator<Item = (usize, u64)> {
    (0..BITS).map(move |seed| {
        let hash = xxhash_rust::xxh3::xxh3_64_with_seed(&boot.as_u64().to_le_bytes(), seed);
        (((hash >> 6) % words as u64) as usize, 1 << (hash % 64))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_others_are_mistaken_for_evicted_senders() {
        let mut filter = Evicted::new(0);
        (0..10_000).for_each(|n| filter.insert(BootId::from_u64(n)));
        let found = |ids: core::ops::Range<u64>| ids.filter(|n| filter.may_contain(BootId::from_u64(*n))).count();
        assert_eq!(found(0..10_000), 10_000);
        assert!(found(10_000..20_000) < 100, "{}", found(10_000..20_000));
    }
}
