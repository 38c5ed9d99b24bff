//! Marks the entries of a shared key as [unset](crate::state::shared::unsets) in one step, however many they are.
//!
//! The mark is on the first entry of a [list](super::siblings), and stands for the whole list. Later entries go to a list
//! with another group number. An entry leaves its marked list when a retraction [overwrites](super::overwritten) it.

use super::Store;
use super::siblings::Shape;
use crate::bounded::EntrySlot;
use crate::types::NodeId;
use crate::wire::shared_hash;

/// A key with this many lists gets no further marks, so the group numbers never run out.
const LISTS_MAX: usize = 64;

impl Store {
    /// Marks the entries of a shared key whose shape is wanted. Returns `false` and marks none if the key has too many lists.
    pub fn mark_unset(&mut self, key: &[u8], is_wanted: impl Fn(Shape) -> bool) -> bool {
        let may_mark = self.lists(shared_hash(key), key).count() < LISTS_MAX;
        if may_mark {
            let mut marks = core::mem::take(&mut self.unset);
            let lists = self.lists(shared_hash(key), key);
            lists
                .filter(|(_, it)| it.is_left() && !self.hides(*it) && is_wanted(*it))
                .for_each(|(first, _)| marks.insert(first));
            self.unset = marks;
            self.restart_read();
        }
        may_mark
    }

    /// Lets the marked entries of a shared key count again.
    pub fn unmark_key(&mut self, key: &[u8]) {
        let mut marks = core::mem::take(&mut self.unset);
        self.lists(shared_hash(key), key).for_each(|(first, _)| marks.remove(first));
        self.unset = marks;
        self.restart_read();
    }

    /// Lets one marked entry count again.
    pub fn unmark(&mut self, slot: EntrySlot) {
        self.regroup(slot, 0);
    }

    /// Whether any entry is marked.
    pub fn has_marks(&self) -> bool {
        !self.unset.is_empty()
    }

    /// Returns the first entry of the next marked list.
    pub fn marked_list_from(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.unset.first_from(slot)
    }

    /// Returns an entry and those that follow it in its list.
    pub fn list_from(&self, first: EntrySlot) -> impl Iterator<Item = EntrySlot> + '_ {
        self.entries_of(core::iter::once((first, Shape::default())))
    }

    /// Whether an entry is marked, and waits for its retraction.
    #[inline]
    pub fn is_marked(&self, slot: EntrySlot) -> bool {
        self.has_marks() && self.is_in_marked_list(slot)
    }

    #[cold]
    fn is_in_marked_list(&self, slot: EntrySlot) -> bool {
        let sibling = &self.records.siblings[slot.index()];
        let is_its_list = |(first, shape)| Some(shape) == sibling.shape && self.unset.contains(first);
        sibling.shape.is_some() && self.lists(sibling.key_hash(), self.key(slot)).any(is_its_list)
    }

    /// Like [`Store::contributions_with`], but leaves out tombstones and marked or overwritten entries, and spends no time on them.
    pub fn contributions_left<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let is_left = move |(first, shape): &(EntrySlot, Shape)| is_wanted(*shape) && self.is_left(*first, *shape);
        self.entries_of(self.lists(shared_hash(key), key).filter(is_left)).filter(|slot| !self.is_in_hidden_log(*slot))
    }

    /// Returns the shape and the length of each list of a key that is [left](Store::is_left).
    pub fn lists_left<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (Shape, usize)> + 'a {
        let left = self.lists(shared_hash(key), key).filter(|(first, shape)| self.is_left(*first, *shape));
        left.map(|(first, shape)| (shape, self.list_len(first)))
    }

    /// Whether the entries of a list may count: they are neither tombstones, nor marked, overwritten or set aside.
    pub fn is_left(&self, first: EntrySlot, shape: Shape) -> bool {
        shape.is_left() && !self.hides(shape) && !self.unset.contains(first)
    }

    /// Returns the shape of an entry with or without a mark: with the next group number whose list is new or marked alike.
    #[cold]
    pub(super) fn fitting_shape(&self, hash: NodeId, key: &[u8], mut shape: Shape, is_marked: bool) -> Shape {
        while self.lists(hash, key).any(|(first, other)| other == shape && self.unset.contains(first) != is_marked) {
            shape.group += 1;
        }
        shape
    }

    /// Moves an entry to the first list from this group number on that is not marked.
    pub(super) fn regroup(&mut self, slot: EntrySlot, group: u8) {
        if let Some(mut shape) = self.shape_of(slot) {
            shape.group = group;
            self.move_to(slot, shape, false);
        }
    }

    /// Moves an entry to a list of this shape, or with a higher group number. That list is marked if `is_marked` says so.
    pub(super) fn move_to(&mut self, slot: EntrySlot, wanted: Shape, is_marked: bool) {
        let hash = self.records.siblings[slot.index()].key_hash();
        self.remove_sibling(slot);
        let key = self.key(slot);
        let shape = self.fitting_shape(hash, key, wanted, is_marked);
        let first = self.lists(hash, key).find(|(_, other)| *other == shape).map(|(first, _)| first);
        self.link_sibling(slot, hash, shape, first);
        if is_marked {
            self.unset.insert(first.unwrap_or(slot));
        }
        self.mark_changed(slot);
    }
}
