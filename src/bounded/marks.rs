//! One bit for each slot of a table.

use core::marker::PhantomData;

use super::{Slot, clear_words};

/// A set of slots that one step of an algorithm has marked.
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
    use super::*;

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
