//! Maps the id of a member to its slot in the member table: a hash table with open addressing, roughly in the order of
//! the ids.
//!
//! An id is already a hash, and its upper bits select the cell where a search begins, its home cell. So ids that are
//! close together are in adjacent cells, and a range of ids can be listed without reading the whole table. The table
//! uses linear probing, is at most half full (three quarters if it was created with [`Index::dense`]), and removes an
//! entry by shifting later ones back (Knuth, TAOCP 3, 6.4 R).
//!
//! A cell has 32 bits. The low bits hold the slot, and the others hold a tag, which is a part of the id. A search
//! compares the tags first, so it rarely has to look up the full id of another member. A cache line holds sixteen
//! cells, so a search stays within one or two lines.

use core::marker::PhantomData;

use super::{Slot, SlotSet, boxed_slice};
use crate::types::NodeId;

/// A map from ids to slots.
#[derive(Debug)]
pub struct Index<S = u32> {
    cells: Box<[u32]>,
    /// The number of low bits of a cell that hold the slot. The other bits hold the tag: the lowest bits of the upper
    /// half of the id.
    slot_bits: u32,
    /// The mask of the bits that hold the slot.
    slot_mask: u32,
    /// The positions of the full cells, if the index was made [for ranges](Index::for_ranges).
    full: Option<SlotSet>,
    slot: PhantomData<S>,
}

/// The value of an empty cell. It is zero, so that a new index needs no physical memory before it is written to. A full
/// cell holds the slot plus one.
const EMPTY: u32 = 0;

const fn cells_for(members: usize) -> usize {
    2 * members
}

/// Returns the number of cells of a dense index. At least one cell stays empty, since a search ends at an empty cell.
const fn dense_cells_for(members: usize) -> usize {
    members + members / 3 + 1
}

const fn sparse_cells_for(members: usize) -> usize {
    6 * members
}

impl Index {
    /// Returns the number of bytes that [`Index::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        cells_for(members) * size_of::<u32>()
    }

    /// Returns the number of bytes that [`Index::dense`] allocates.
    #[must_use]
    pub const fn dense_memory_bytes(members: usize) -> usize {
        dense_cells_for(members) * size_of::<u32>()
    }

    /// Returns the number of bytes that [`Index::sparse`] allocates.
    #[must_use]
    pub const fn sparse_memory_bytes(members: usize) -> usize {
        sparse_cells_for(members) * size_of::<u32>()
    }

    /// Returns the number of bytes of an index [for ranges](Index::for_ranges) that has `plain` bytes otherwise.
    #[must_use]
    pub(crate) const fn memory_bytes_for_ranges(plain: usize) -> usize {
        plain + SlotSet::memory_bytes(plain / size_of::<u32>())
    }
}

impl<S: Slot + Eq> Index<S> {
    /// Creates an index for `members` ids with twice as many cells. A search that finds nothing looks at 2.5 cells on
    /// average.
    #[must_use]
    pub fn new(members: usize) -> Self {
        Self::of(members, cells_for(members))
    }

    /// Creates an index with two thirds of the memory of [`Index::new`]. A search that finds nothing looks at 8.5 cells
    /// on average, one that finds the id at 2.5.
    #[must_use]
    pub fn dense(members: usize) -> Self {
        Self::of(members, dense_cells_for(members))
    }

    /// Creates an index with three times the memory of [`Index::new`]. More than nine of ten ids are in their home cells, so
    /// the processor rarely mispredicts where a search ends.
    #[must_use]
    pub fn sparse(members: usize) -> Self {
        Self::of(members, sparse_cells_for(members))
    }

    fn of(members: usize, cells: usize) -> Self {
        assert!(members < cells, "a search ends at an empty cell");
        let slot_bits = usize::BITS - members.leading_zeros();
        assert!(slot_bits < u32::BITS, "a cell has room for the slot and for a part of the id");
        let slot_mask = (1 << slot_bits) - 1;
        Self { cells: boxed_slice(cells, EMPTY), slot_bits, slot_mask, full: None, slot: PhantomData }
    }

    /// Makes a new index note its full cells. The time for a range of ids then follows the ids in it, and not the
    /// capacity.
    #[must_use]
    pub(crate) fn for_ranges(self) -> Self {
        Self { full: Some(SlotSet::new(self.cells.len())), ..self }
    }

    /// Makes the system provide the memory of an empty index now.
    pub fn fault_in(&mut self) {
        super::fault_in(&mut self.cells);
    }

    /// Removes all ids. The index must not be one for ranges.
    pub fn clear(&mut self) {
        self.cells.fill(EMPTY);
    }

    /// Returns the home cell of an id, where a search for the id begins: the upper half of the id, scaled to the number
    /// of cells.
    fn home(&self, id: NodeId) -> usize {
        (((id.as_u64() >> 32) * self.cells.len() as u64) >> 32) as usize
    }

    /// Returns the position of the next cell. The last cell is followed by the first.
    fn next_position(&self, position: usize) -> usize {
        if position + 1 == self.cells.len() { 0 } else { position + 1 }
    }

    /// Returns how many cells `position` lies after `from`. The last cell is followed by the first.
    fn distance(&self, from: usize, position: usize) -> usize {
        if position >= from { position - from } else { position + self.cells.len() - from }
    }

    /// Returns the tag of an id (the part of the id that fits into a cell), shifted to its position in the cell.
    fn tag(&self, id: NodeId) -> u32 {
        ((id.as_u64() >> 32) as u32) << self.slot_bits
    }

    /// Returns the value of a cell that maps an id to a slot.
    fn cell_for(&self, id: NodeId, slot: S) -> u32 {
        debug_assert!(slot.to_number() < self.slot_mask, "the slot does not reach into the tag");
        self.tag(id) | (slot.to_number() + 1)
    }

    fn slot_in(&self, cell: u32) -> S {
        S::from_number((cell & self.slot_mask) - 1)
    }

    /// Returns the slot of an id. `is` tells whether a slot has this id. It is called only if the tag in the cell
    /// matches.
    #[must_use]
    pub fn find(&self, id: NodeId, is: impl Fn(S) -> bool) -> Option<S> {
        let tag = self.tag(id);
        let mut position = self.home(id);
        loop {
            let here = self.cells[position];
            if here == EMPTY {
                return None;
            }
            if here & !self.slot_mask == tag && is(self.slot_in(here)) {
                return Some(self.slot_in(here));
            }
            position = self.next_position(position);
        }
    }

    /// Does the same as [`Index::find`], but calls `is` without comparing the tags first. This is faster if the first
    /// slot is nearly always the right one.
    #[must_use]
    pub fn find_untagged(&self, id: NodeId, is: impl Fn(S) -> bool) -> Option<S> {
        let mut position = self.home(id);
        loop {
            let slot = S::from_number((self.cells.get(position)? & self.slot_mask).checked_sub(1)?);
            if is(slot) {
                return Some(slot);
            }
            position = self.next_position(position);
        }
    }

    /// Adds an id that is not in the index yet. The caller must not add more ids than the index was created for.
    pub fn insert(&mut self, id: NodeId, slot: S) {
        let home = self.home(id);
        let mut position = home;
        while self.cells[position] != EMPTY {
            position = self.next_position(position);
            debug_assert_ne!(position, home, "there are more cells than ids");
        }
        self.cells[position] = self.cell_for(id, slot);
        if let Some(full) = &mut self.full {
            full.insert(position as u32);
        }
    }

    /// Removes an id. `id_of` returns the id of a slot.
    pub fn remove(&mut self, id: NodeId, id_of: impl Fn(S) -> NodeId) {
        self.remove_where(id, |slot| id_of(slot) == id, &id_of);
    }

    /// Removes one slot of an id. Other slots with the same id stay.
    pub fn remove_slot(&mut self, id: NodeId, slot: S, id_of: impl Fn(S) -> NodeId) {
        self.remove_where(id, |other| other == slot, &id_of);
    }

    fn remove_where(&mut self, id: NodeId, is: impl Fn(S) -> bool, id_of: &impl Fn(S) -> NodeId) {
        if let Some(gap) = self.position_where(id, is) {
            self.close_gap(gap, id_of);
        }
    }

    /// Maps an id to another slot than before. `slot` is the old one, and `by` the new one.
    pub fn replace_slot(&mut self, id: NodeId, slot: S, by: S) {
        if let Some(position) = self.position_where(id, |other| other == slot) {
            self.cells[position] = self.cell_for(id, by);
        }
    }

    /// Searches from the home cell of an id on. Returns the position of the first cell whose slot satisfies `is`.
    fn position_where(&self, id: NodeId, is: impl Fn(S) -> bool) -> Option<usize> {
        let mut position = self.home(id);
        loop {
            let here = self.cells[position];
            if here == EMPTY {
                return None;
            }
            if is(self.slot_in(here)) {
                return Some(position);
            }
            position = self.next_position(position);
        }
    }

    /// Empties a cell. A search ends at an empty cell, so later entries that it would miss are moved back.
    fn close_gap(&mut self, mut gap: usize, id_of: &impl Fn(S) -> NodeId) {
        let mut position = gap;
        loop {
            position = self.next_position(position);
            let here = self.cells[position];
            if here == EMPTY {
                break;
            }
            let home = self.home(id_of(self.slot_in(here)));
            // The entry at `position` may move into the gap unless its home cell lies after the gap: a search for it
            // begins there, and would then miss it.
            if self.distance(home, position) >= self.distance(gap, position) {
                self.cells[gap] = here;
                gap = position;
            }
        }
        self.cells[gap] = EMPTY;
        if let Some(full) = &mut self.full {
            full.remove(gap as u32);
        }
    }

    /// Returns the slots of all ids that differ from `id` only in the lowest `below` bits. `below` is at least 32. In
    /// rare cases, slots of other ids are returned too.
    pub fn alike(&self, id: NodeId, below: u32) -> impl Iterator<Item = S> + '_ {
        debug_assert!((u32::BITS..=u64::BITS).contains(&below), "cells hold nothing of the lower half of an id");
        let free = u64::MAX >> (u64::BITS - below);
        let (first, last) = (NodeId::from_u64(id.as_u64() & !free), NodeId::from_u64(id.as_u64() | free));
        // The bits of the tag that must match.
        let mask = u32::MAX.checked_shl(self.slot_bits + below - u32::BITS).unwrap_or(0);
        let tag = self.tag(first) & mask;
        self.cells_between(first, last, |_| 0).filter(move |here| here & mask == tag).map(|here| self.slot_in(here))
    }

    /// Returns the slots of all ids in `first..=last`, in no particular order. May also return slots of ids just
    /// outside this range.
    pub fn near(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = S> + '_ {
        self.cells_between(first, last, |position| self.empty_cells_from(position)).map(|here| self.slot_in(here))
    }

    /// Like [`Index::near`], for a range of a few dozen cells. Reading them all is quicker than skipping the empty ones.
    pub(crate) fn near_in_short_range(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = S> + '_ {
        self.cells_between(first, last, |_| 0).map(|here| self.slot_in(here))
    }

    /// Returns the number of cells from `position` on that are known to be empty. The last cell does not count.
    fn empty_cells_from(&self, position: usize) -> usize {
        let Some(full) = &self.full else { return 0 };
        full.first_from(position as u32).map_or(self.cells.len() - 1, |next| next as usize) - position
    }

    /// Returns the full cells from the home cell of `first` to the first empty cell at or after the home cell of
    /// `last`. `empty_from` says how many cells may be skipped at a position.
    fn cells_between<'a>(
        &'a self,
        first: NodeId,
        last: NodeId,
        empty_from: impl Fn(usize) -> usize + 'a,
    ) -> impl Iterator<Item = u32> + 'a {
        let (mut position, end) = (self.home(first), self.home(last));
        // An entry whose home cell was taken lies further on, but before the next empty cell. `left` ends the search
        // when each cell was read once.
        let (mut homes, mut left) = (self.distance(position, end) + 1, self.cells.len());
        core::iter::from_fn(move || {
            while left > 0 {
                let here = self.cells[position];
                position = self.next_position(position);
                left -= 1;
                homes = homes.saturating_sub(1);
                match here {
                    EMPTY if homes == 0 => left = 0,
                    EMPTY => {
                        let skipped = empty_from(position).min(homes - 1);
                        (position, homes, left) = (position + skipped, homes - skipped, left - skipped);
                    }
                    here => return Some(here),
                }
            }
            None
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;
    use std::collections::BTreeMap;

    #[test]
    fn matches_an_ordered_map() {
        agrees_under_random_use(Index::new(64));
        agrees_under_random_use(Index::dense(64));
        agrees_under_random_use(Index::sparse(64));
    }

    fn agrees_under_random_use(mut index: Index) {
        let mut rng = Rng::from_seed(5);
        let mut ids = [NodeId::from_u64(0); 64];
        let mut model: BTreeMap<NodeId, u32> = BTreeMap::new();
        for _ in 0..30_000 {
            // Use ids with few different upper bits, so that many of them collide and long runs of full cells wrap
            // around the end.
            let id = NodeId::from_u64(((u64::from(rng.below(4)) + 12) << 60) | u64::from(rng.below(40)));
            match model.get(&id) {
                Some(slot) if rng.below(4) == 0 => {
                    let Some(by) = (0..64).find(|s| !model.values().any(|v| v == s)) else { continue };
                    index.replace_slot(id, *slot, by);
                    ids.swap(*slot as usize, by as usize);
                    model.insert(id, by);
                }
                Some(slot) if rng.below(3) == 0 => {
                    let slot = *slot;
                    index.remove(id, |s| ids[s as usize]);
                    model.remove(&id);
                    ids[slot as usize] = NodeId::from_u64(0);
                }
                None if model.len() < 64 => {
                    let slot = (0..64).find(|s| !model.values().any(|v| v == s)).expect("a free slot");
                    ids[slot as usize] = id;
                    index.insert(id, slot);
                    model.insert(id, slot);
                }
                _ => {}
            }
            assert_eq!(index.find(id, |s| ids[s as usize] == id), model.get(&id).copied());
            let (a, b) = (NodeId::from_u64(13 << 60), NodeId::from_u64((14 << 60) | 20));
            let mut near: Vec<u32> = index.near(a, b).filter(|s| (a..=b).contains(&ids[*s as usize])).collect();
            let mut expected: Vec<u32> = model.range(a..=b).map(|(_, s)| *s).collect();
            near.sort_unstable();
            expected.sort_unstable();
            assert_eq!(near, expected);
            for below in [32, 39, 60, 63] {
                let like = |other: &NodeId| (other.as_u64() ^ id.as_u64()) >> below == 0;
                let mut alike: Vec<u32> = index.alike(id, below).filter(|s| like(&ids[*s as usize])).collect();
                let mut expected: Vec<u32> = model.iter().filter(|(other, _)| like(other)).map(|(_, s)| *s).collect();
                alike.sort_unstable();
                expected.sort_unstable();
                assert_eq!(alike, expected, "without the lowest {below} bits");
            }
        }
    }

    #[test]
    fn a_range_skips_the_empty_cells() {
        let mut rng = crate::types::Rng::from_seed(2);
        for (len, limit) in [(0, 9), (9, 9), (5, 5_000), (300, 400)] {
            let ids: Vec<NodeId> = (0..len).map(|_| NodeId::from_u64(rng.next_u64())).collect();
            let mut indexes: [Index; 2] = [Index::new(limit), Index::new(limit).for_ranges()];
            for index in &mut indexes {
                ids.iter().zip(0..).for_each(|(id, slot)| index.insert(*id, slot));
                ids.iter().step_by(3).for_each(|id| index.remove(*id, |slot| ids[slot as usize]));
            }
            for _ in 0..300 {
                let [a, b] = [0, u64::MAX].map(|end| if rng.below(4) == 0 { end } else { rng.next_u64() });
                let [a, b] = [a, b].map(NodeId::from_u64);
                assert!(indexes[0].near(a, b).eq(indexes[1].near(a, b)), "{len} of {limit}");
            }
        }
        // Each cell that is read shows up, since every other one is filled behind the index's back.
        let mut index: Index = Index::new(5_000).for_ranges();
        index.cells.iter_mut().skip(1).step_by(2).for_each(|cell| *cell = 1);
        assert!(index.near(NodeId::from_u64(0), NodeId::from_u64(u64::MAX)).count() <= 1);
    }
}
