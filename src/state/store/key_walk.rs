//! The cursor with which a job or a reader passes over the entries of one shared key in steps.

use super::Store;
use super::siblings::Shape;
use crate::bounded::EntrySlot;
use crate::events::Key;
use crate::types::NodeId;
use crate::wire::shared_hash;

/// Goes through the [lists](super::siblings) of a shared key. The store may change between any two calls. The walk returns
/// each entry that stays in its list, and may miss the others. If its next entry has gone, it begins that list again.
#[derive(Clone, Copy, Debug)]
pub struct KeyWalk {
    pub key: Key,
    hash: NodeId,
    /// The list that the walk has reached.
    shape: Option<Shape>,
    /// The next entry of this list, or `None` after its last one.
    next: Option<EntrySlot>,
}

impl KeyWalk {
    pub fn new(key: Key) -> Self {
        Self { key, hash: shared_hash(key.as_bytes()), shape: None, next: None }
    }

    /// Returns the next entry, which may be hidden, or `None` after the last one.
    pub fn next(&mut self, store: &Store) -> Option<EntrySlot> {
        let (key, siblings) = (self.key.as_bytes(), &store.records.siblings);
        // Another entry of the list may have taken the slot. That is no harm, since new entries come before the old ones.
        let is_there = |slot: &EntrySlot| siblings[slot.index()].is_in(self.hash, self.shape);
        let next_list = || {
            let lowest = self.shape.map_or(0, |shape| shape.rank() + u32::from(self.next.is_none()));
            let lists = store.lists(self.hash, key).filter(|(_, shape)| shape.rank() >= lowest);
            lists.min_by_key(|(_, shape)| shape.rank()).map(|(first, _)| first)
        };
        let slot = self.next.filter(is_there).or_else(next_list)?;
        store.touch(1);
        let sibling = &siblings[slot.index()];
        (self.shape, self.next) = (sibling.shape, sibling.next.checked_sub(1).map(EntrySlot::new));
        Some(slot)
    }
}
