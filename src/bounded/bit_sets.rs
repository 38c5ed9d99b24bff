//! Sets of slots with one bit for each: [`SlotSet`], which finds its next slot quickly, and the plain [`Marks`].

use core::marker::PhantomData;

use super::{Slot, clear_words};

/// Bits in a word.
const BITS: usize = u64::BITS as usize;
/// The number of levels of bits. Each word of one level has one bit in the next, so four levels are enough for 2^24
/// slots.
const LEVELS: usize = 4;

/// A set of slots (indexes in a table of the caller) with one bit for each. Finding the next slot takes a few steps,
/// however many slots there are.
///
/// Above the bits lie levels of summary words: each bit there tells whether a word of the level below has any bit set.
/// A push and a pop touch at most one word on each of four levels. All levels lie in one array, the top level last.
///
/// [`SlotSet::pop`] removes the slots in rising order. After the highest slot, it goes on with the lowest.
#[derive(Debug, Default)]
pub struct SlotSet<S = u32> {
    words: Box<[u64]>,
    /// The index in `words` at which each level begins. The first level has a bit for each slot, and each further one a
    /// bit for each word of the level before.
    levels: [usize; LEVELS],
    /// The slot from which on [`SlotSet::pop`] looks for the next slot to remove.
    next: u32,
    slot: PhantomData<S>,
}

/// Returns the index of the first word of each level of bits, and the total number of words.
const fn layout(slots: usize) -> ([usize; LEVELS], usize) {
    let mut begins = [0; LEVELS];
    let (mut words, mut end, mut level) = (slots.div_ceil(BITS), 0, 0);
    while level < LEVELS {
        begins[level] = end;
        end += words;
        words = words.div_ceil(BITS);
        level += 1;
    }
    (begins, end)
}

impl SlotSet {
    /// Returns the number of bytes that [`SlotSet::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(slots: usize) -> usize {
        layout(slots).1 * size_of::<u64>()
    }
}

impl<S: Slot> SlotSet<S> {
    /// Creates an empty set for the slots `0..slots`.
    #[must_use]
    pub fn new(slots: usize) -> Self {
        assert!(0 < slots && slots <= BITS.pow(LEVELS as u32), "the top level has one word");
        let (levels, words) = layout(slots);
        Self { words: clear_words(words), levels, next: 0, slot: PhantomData }
    }

    /// Whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.words.last().is_none_or(|word| *word == 0)
    }

    /// Whether the set has a slot.
    #[must_use]
    pub fn contains(&self, slot: S) -> bool {
        let at = slot.to_number() as usize;
        self.words[at / BITS] & bit(at) != 0
    }

    /// Adds a slot.
    pub fn insert(&mut self, slot: S) {
        let mut at = slot.to_number() as usize;
        for begin in self.levels {
            let word = &mut self.words[begin + at / BITS];
            let was_empty = *word == 0;
            *word |= bit(at);
            if !was_empty {
                return;
            }
            at /= BITS;
        }
    }

    /// Removes a slot.
    pub fn remove(&mut self, slot: S) {
        if !self.contains(slot) {
            return;
        }
        let mut at = slot.to_number() as usize;
        for begin in self.levels {
            let word = &mut self.words[begin + at / BITS];
            *word &= !bit(at);
            if *word != 0 {
                return;
            }
            at /= BITS;
        }
    }

    /// Adds the slots `0..end`, 64 at a time.
    pub fn insert_below(&mut self, mut end: usize) {
        for begin in self.levels {
            self.words[begin..][..end / BITS].fill(u64::MAX);
            if !end.is_multiple_of(BITS) {
                self.words[begin + end / BITS] |= bit(end) - 1;
            }
            end = end.div_ceil(BITS);
        }
    }

    /// Removes all slots.
    pub fn clear(&mut self) {
        if !self.is_empty() {
            self.words.fill(0);
        }
    }

    /// Removes and returns the next slot. The order is described at [`SlotSet`].
    pub fn pop(&mut self) -> Option<S> {
        let slot = self.first_around(S::from_number(self.next))?;
        self.remove(slot);
        self.next = slot.to_number() + 1;
        Some(slot)
    }

    /// Returns the first slot in the set at or above `from`, or else the lowest one.
    pub fn first_around(&self, from: S) -> Option<S> {
        self.first_from(from).or_else(|| self.first_from(S::from_number(0)))
    }

    /// Returns the slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = S> + '_ {
        let from = |number: u32| self.first_from(S::from_number(number));
        core::iter::successors(from(0), move |slot| from(slot.to_number() + 1))
    }

    /// Returns the first slot in the set at or above `from`. Goes up the levels until it finds a bit that is set, then
    /// down to the lowest slot for which this bit stands.
    pub fn first_from(&self, from: S) -> Option<S> {
        if self.is_empty() {
            return None;
        }
        let mut at = from.to_number() as usize;
        for (level, begin) in self.levels.iter().enumerate() {
            let end = self.levels.get(level + 1).copied().unwrap_or(self.words.len());
            let word = self.words[*begin..end].get(at / BITS)?;
            let left = word & (u64::MAX << (at % BITS));
            if left != 0 {
                let found = at / BITS * BITS + left.trailing_zeros() as usize;
                return Some(S::from_number(self.lowest_below(level, found)));
            }
            at = at / BITS + 1;
        }
        None
    }

    /// Each bit of a level stands for a range of slots. Returns the lowest slot of the set in the range of the bit
    /// `at`.
    fn lowest_below(&self, level: usize, mut at: usize) -> u32 {
        for begin in self.levels[..level].iter().rev() {
            let word = self.words[begin + at];
            debug_assert_ne!(word, 0, "a bit of a summary stands for a word that is not empty");
            at = at * BITS + word.trailing_zeros() as usize;
        }
        at as u32
    }

    /// Checks that each bit of a higher level says whether its word in the level below has any bit set.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self) {
        for pair in self.levels.windows(2) {
            for (at, word) in self.words[pair[0]..pair[1]].iter().enumerate() {
                let summary = self.words[pair[1] + at / BITS] & bit(at) != 0;
                assert_eq!(summary, *word != 0, "the summary of word {at} is wrong");
            }
        }
    }
}

/// Returns a mask with the bit for an index, within the word that contains this bit.
const fn bit(at: usize) -> u64 {
    1 << (at % BITS)
}

/// A set of slots with one bit for each.
#[derive(Debug)]
pub struct Marks<S = u32>(Box<[u64]>, PhantomData<S>);

impl<S> Default for Marks<S> {
    fn default() -> Self {
        Self(Box::default(), PhantomData)
    }
}

impl Marks {
    pub const fn memory_bytes(slots: usize) -> usize {
        slots.div_ceil(64) * size_of::<u64>()
    }
}

impl<S: Slot> Marks<S> {
    /// Creates an empty set for this many slots.
    pub fn new(slots: usize) -> Self {
        Self(clear_words(slots.div_ceil(64)), PhantomData)
    }

    pub fn clear(&mut self) {
        self.0.fill(0);
    }

    /// Like [`Marks::clear`], for a set that has no slot from `end` on.
    pub fn clear_below(&mut self, end: usize) {
        self.0[..end.div_ceil(64)].fill(0);
    }

    pub fn insert(&mut self, slot: S) {
        self.0[slot.to_number() as usize / 64] |= 1 << (slot.to_number() % 64);
    }

    pub fn remove(&mut self, slot: S) {
        self.0[slot.to_number() as usize / 64] &= !(1 << (slot.to_number() % 64));
    }

    /// Inserts or removes a slot.
    pub fn set(&mut self, slot: S, is_marked: bool) {
        if is_marked { self.insert(slot) } else { self.remove(slot) }
    }

    pub fn contains(&self, slot: S) -> bool {
        self.0[slot.to_number() as usize / 64] & 1 << (slot.to_number() % 64) != 0
    }

    /// Returns the bits. The lowest one of the first word stands for the first slot.
    pub fn words(&self) -> &[u64] {
        &self.0
    }

    /// Replaces the set by the slots for which `rule` returns a bit, if it gets the words of the two other sets.
    pub fn assign(&mut self, a: &Self, b: &Self, rule: impl Fn(u64, u64) -> u64) {
        self.0.iter_mut().zip(a.0.iter().zip(&b.0)).for_each(|(word, (a, b))| *word = rule(*a, *b));
    }

    /// Returns the slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = S> + '_ {
        marked(self.0.iter().copied())
    }

    /// Returns the slots for which `rule` returns a bit, if it gets the words of both sets.
    pub fn combined<'a>(
        &'a self,
        other: &'a Self,
        rule: impl Fn(u64, u64) -> u64 + 'a,
    ) -> impl Iterator<Item = S> + 'a {
        marked(self.0.iter().zip(&other.0).map(move |(a, b)| rule(*a, *b)))
    }
}

/// Returns the slots of the bits in `words`, in ascending order. `count`, `nth` and `skip` take a word at a time.
pub fn marked<S: Slot>(words: impl Iterator<Item = u64>) -> impl Iterator<Item = S> {
    Marked { words, rest: 0, end: 0, slot: PhantomData }
}

struct Marked<I, S> {
    words: I,
    /// The bits of the present word that have not been returned.
    rest: u64,
    /// The first slot of the next word.
    end: u32,
    slot: PhantomData<S>,
}

impl<I: Iterator<Item = u64>, S: Slot> Iterator for Marked<I, S> {
    type Item = S;

    fn next(&mut self) -> Option<S> {
        while self.rest == 0 {
            (self.rest, self.end) = (self.words.next()?, self.end + 64);
        }
        let bit = self.rest.trailing_zeros();
        self.rest &= self.rest - 1;
        Some(S::from_number(self.end - 64 + bit))
    }

    fn nth(&mut self, mut skipped: usize) -> Option<S> {
        while let Some(left) = skipped.checked_sub(self.rest.count_ones() as usize) {
            (skipped, self.rest) = (left, 0);
            (self.rest, self.end) = (self.words.next()?, self.end + 64);
        }
        (0..skipped).for_each(|_| self.rest &= self.rest - 1);
        self.next()
    }

    fn count(self) -> usize {
        self.words.chain([self.rest]).map(|word| word.count_ones() as usize).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::types::Rng;

    #[test]
    fn matches_an_ordered_set() {
        for slots in [1, 64, 65, 4_096, 4_097, 300_000] {
            let mut rng = Rng::from_seed(u64::from(slots));
            let (mut set, mut model) = (SlotSet::new(slots as usize), BTreeSet::new());
            let mut next = 0;
            for step in 0..20_000 {
                // At times the set is sparse, so that whole words are empty.
                let slot = rng.below(slots);
                match rng.below(if step / 2_000 % 2 == 0 { 4 } else { 2 }) {
                    0 => {
                        let expected = model.range(next..).next().or_else(|| model.first()).copied();
                        assert_eq!(set.pop(), expected);
                        expected.into_iter().for_each(|slot| {
                            model.remove(&slot);
                            next = slot + 1;
                        });
                    }
                    1 => {
                        set.remove(slot);
                        model.remove(&slot);
                    }
                    2.. => {
                        set.insert(slot);
                        model.insert(slot);
                    }
                }
                assert_eq!(set.is_empty(), model.is_empty());
                if step % 64 == 0 {
                    set.check_invariants();
                }
            }
        }
    }

    #[test]
    fn a_range_is_added_at_once() {
        for end in [0, 1, 63, 64, 65, 4_096, 4_097, 5_000] {
            let mut set = SlotSet::<u32>::new(5_000);
            set.insert_below(end);
            assert!(core::iter::from_fn(|| set.pop()).eq(0..end as u32) && set.is_empty(), "below {end}");
        }
    }

    #[test]
    fn slots_are_skipped_and_counted_across_words() {
        let (slots, mut marks) = ([0, 1, 63, 64, 200, 255, 299], Marks::<u32>::new(300));
        slots.iter().for_each(|slot| marks.insert(*slot));
        for nth in 0..slots.len() + 2 {
            let (mut rest, mut expected) = (marks.iter(), slots.into_iter());
            assert_eq!(
                (rest.nth(nth), rest.next(), rest.count()),
                (expected.nth(nth), expected.next(), expected.count())
            );
        }
    }
}
