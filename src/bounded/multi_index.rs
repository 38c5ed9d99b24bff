//! Maps hashes to slots, where one slot may stand under many hashes, and one hash may have many slots.
//!
//! An [`Index`](super::Index) cannot do that, because a removal needs the hash of each neighbouring slot. Here the cells
//! are grouped into buckets of one cache line. A full bucket passes a slot on to the next one, and counts that. A search
//! ends at the first bucket that has passed nothing on, so a removal moves no other cell.

use core::marker::PhantomData;

use super::{Slot, boxed_slice};

/// The cells of a bucket, and then the number of slots that it has passed on. A cell is 0, or has a slot plus one in
/// its lower 24 bits and a part of the hash above them.
type Bucket = [u32; CELLS + 1];

const CELLS: usize = 15;
const SLOT_BITS: u32 = 24;
/// A bucket holds at most this many slots on average, so that few buckets are full.
const LOAD_MAX: usize = 11;

/// A multimap from hashes to slots below 2^24 - 1.
#[derive(Debug)]
pub struct MultiIndex<S = u32> {
    buckets: Box<[Bucket]>,
    len: usize,
    slot: PhantomData<S>,
}

impl MultiIndex {
    /// Returns the number of bytes that [`MultiIndex::new`] allocates.
    pub const fn memory_bytes(capacity: usize) -> usize {
        (capacity / LOAD_MAX + 1) * size_of::<Bucket>()
    }
}

impl<S: Slot> MultiIndex<S> {
    /// Creates an index for at least this many pairs of hash and slot.
    pub fn new(capacity: usize) -> Self {
        Self { buckets: boxed_slice(capacity / LOAD_MAX + 1, [0; CELLS + 1]), len: 0, slot: PhantomData }
    }

    /// Makes the system provide the memory of an empty index now.
    pub fn fault_in(&mut self) {
        super::fault_in(self.buckets.as_flattened_mut());
    }

    /// Returns the number of further pairs for which there is room.
    pub const fn room(&self) -> usize {
        self.buckets.len() * LOAD_MAX - self.len
    }

    /// Adds a pair, even if the index has it already. The caller has checked the room.
    pub fn insert(&mut self, hash: u64, slot: S) {
        debug_assert!(self.room() > 0);
        self.len += 1;
        for at in self.path(hash) {
            let [cells @ .., passed_on] = &mut self.buckets[at];
            match cells.iter_mut().find(|cell| **cell == 0) {
                Some(cell) => return *cell = cell_for(hash, slot),
                None => *passed_on += 1,
            }
        }
    }

    /// Removes a pair once, if the index has it.
    pub fn remove(&mut self, hash: u64, slot: S) {
        let wanted = cell_for(hash, slot);
        let position_in = |bucket: &Bucket| bucket[..CELLS].iter().position(|cell| *cell == wanted);
        let found =
            self.searched(hash, 0).enumerate().find_map(|(passed, bucket)| Some((passed, position_in(bucket)?)));
        let Some((passed, position)) = found else { return };
        self.len -= 1;
        for (nth, at) in self.path(hash).take(passed + 1).enumerate() {
            if nth < passed {
                self.buckets[at][CELLS] -= 1;
            } else {
                self.buckets[at][position] = 0;
            }
        }
    }

    /// Returns the slots under a hash, and in rare cases others, from a *position* on. Each comes with its position, which
    /// stays the same while the index changes. The first position is 0, and several slots can have the same.
    pub fn get_from(&self, hash: u64, from: usize) -> impl Iterator<Item = (usize, S)> + '_ {
        (from..).zip(self.searched(hash, from)).flat_map(move |(at, bucket)| {
            let matches = move |cell: &&u32| **cell != 0 && **cell >> SLOT_BITS == u32::from(hash as u8);
            bucket[..CELLS].iter().filter(matches).map(move |cell| (at, S::from_number(cell % (1 << SLOT_BITS) - 1)))
        })
    }

    /// Returns the number of positions that the slots of a hash may have.
    pub fn positions(&self, hash: u64) -> usize {
        self.searched(hash, 0).count()
    }

    /// Returns the positions of all buckets, in the order in which the slots of a hash fill them.
    fn path(&self, hash: u64) -> impl Iterator<Item = usize> + use<S> {
        let home = (((hash >> 32) * self.buckets.len() as u64) >> 32) as usize;
        (home..self.buckets.len()).chain(0..home)
    }

    /// Returns the buckets that may have slots of a hash, without the first ones.
    fn searched(&self, hash: u64, skipped: usize) -> impl Iterator<Item = &Bucket> {
        let mut goes_on = true;
        let buckets = self.path(hash).skip(skipped).map(|at| &self.buckets[at]);
        buckets.take_while(move |bucket| core::mem::replace(&mut goes_on, bucket[CELLS] > 0))
    }
}

fn cell_for(hash: u64, slot: impl Slot) -> u32 {
    (u32::from(hash as u8) << SLOT_BITS) | (slot.to_number() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn it_matches_a_list_although_buckets_overflow() {
        let (mut rng, mut index, mut model) = (Rng::from_seed(1), MultiIndex::<u32>::new(100), Vec::new());
        // Six hashes with different tags, so that the results are exact.
        let hashes = [0, 1, 2, 3, 4, 5].map(|tag| rng.next_u64() << 8 | tag);
        for _ in 0..5_000 {
            let pair = (hashes[rng.below(6) as usize], rng.below(10));
            if rng.below(2) == 0 && index.room() > 0 {
                index.insert(pair.0, pair.1);
                model.push(pair);
            } else {
                index.remove(pair.0, pair.1);
                model.iter().position(|other| *other == pair).map(|at| model.swap_remove(at));
            }
            let mut found: Vec<_> = index.get_from(pair.0, 0).map(|(_, slot)| (pair.0, slot)).collect();
            assert!(index.get_from(pair.0, 1).eq(index.get_from(pair.0, 0).filter(|(at, _)| *at > 0)));
            found.sort_unstable();
            model.sort_unstable();
            assert!(found.iter().eq(model.iter().filter(|other| other.0 == pair.0)));
        }
        model.iter().for_each(|(hash, slot)| index.remove(*hash, *slot));
        assert!(index.buckets.as_flattened().iter().all(|word| *word == 0), "no count is left");
    }
}
