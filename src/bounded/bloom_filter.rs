//! A Bloom filter that is small enough for the stack.

const WORDS: usize = 128;

/// A set of numbers with false positives, but without false negatives.
///
/// Each number sets three bits of one word. With 1,000 numbers, about 4 % of all other numbers seem to be present.
#[derive(Clone, Debug)]
pub struct BloomFilter([u64; WORDS]);

impl BloomFilter {
    /// The filter without any numbers.
    pub const EMPTY: Self = Self([0; WORDS]);

    /// Adds a number.
    pub const fn insert(&mut self, number: u64) {
        let (word, bits) = position_of(number);
        self.0[word] |= bits;
    }

    /// Returns `false` only if the number was never added.
    #[must_use]
    pub const fn may_contain(&self, number: u64) -> bool {
        let (word, bits) = position_of(number);
        self.0[word] & bits == bits
    }
}

/// Returns the index of the word for a number, and its bits in that word.
const fn position_of(number: u64) -> (usize, u64) {
    // Fibonacci hashing: the highest bits of the product depend on all bits of the number.
    let hash = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 39;
    ((hash >> 18) as usize % WORDS, 1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    #[test]
    fn finds_all_added_numbers_and_few_others() {
        let (mut filter, mut rng) = (BloomFilter::EMPTY, Rng::from_seed(1));
        let added: Vec<u64> = (0..1_000).map(|_| rng.next_u64()).collect();
        assert!(!added.iter().any(|number| filter.may_contain(*number)));
        added.iter().for_each(|number| filter.insert(*number));
        assert!(added.iter().all(|number| filter.may_contain(*number)));
        let wrong = (0..10_000).filter(|_| filter.may_contain(rng.next_u64())).count();
        assert!((300..500).contains(&wrong), "{wrong} of 10,000");
    }
}
