//! Lets a new value of a durable attribute wait beside the present one, while earlier versions of its log are missing.
//!
//! If the gap is never filled, the entries after it are dropped. Had such an entry replaced the present value, the key
//! would be left without any. A key has at most one waiting entry, which is later than its visible one.

use super::{LogKind, Store, Used};
use crate::bounded::{EntrySlot, LogSlot, SlotSet};
use crate::types::NodeId;
use crate::wire::{Draft, key_hash};

/// The waiting entries, and their room, which does not count against the limits for writes.
#[derive(Debug)]
pub(super) struct Waiting {
    slots: SlotSet<EntrySlot>,
    pub used: Used,
}

impl Waiting {
    pub fn new(slots: usize) -> Self {
        Self { slots: SlotSet::new(slots), used: Used::default() }
    }

    #[inline]
    pub fn contains(&self, slot: EntrySlot) -> bool {
        self.used.entries > 0 && self.slots.contains(slot)
    }
}

impl Store {
    /// Whether a new entry has to wait before it replaces the one in the slot `present`. If there is no room for both, the
    /// new one is refused.
    pub fn must_wait(&self, log: LogSlot, draft: &Draft<'_>, present: EntrySlot) -> bool {
        let record = self.log(log);
        let lasts = |draft: &Draft<'_>| draft.nature.durable && !draft.nature.removed && draft.ttl_ms == 0;
        draft.version > record.complete_before_refetch.max(record.complete + 1)
            && record.id().kind() == LogKind::Named
            && lasts(draft)
            && lasts(&self.draft(present))
            && !draft.key.starts_with(&[0])
    }

    /// Returns the waiting entry of an attribute.
    pub fn find_waiting(&self, owner: NodeId, key: &[u8]) -> Option<EntrySlot> {
        if self.waiting.used.entries == 0 {
            return None;
        }
        let is_it = |slot| self.waiting.contains(slot) && self.stamp_of(slot).owner == owner && self.key(slot) == key;
        self.key_index.find(key_hash(owner, key), is_it)
    }

    /// Whether a later value of an attribute waits beside this one.
    #[inline]
    pub fn has_waiting_successor(&self, slot: EntrySlot) -> bool {
        self.waiting.used.entries > 0
            && !self.get(slot).is_shared()
            && self.find_waiting(self.stamp_of(slot).owner, self.key(slot)).is_some_and(|waiting| waiting != slot)
    }

    /// Returns as many waiting entries as one call may drop.
    pub fn some_waiting(&self) -> arrayvec::ArrayVec<EntrySlot, 64> {
        self.waiting.slots.iter().take(64).collect()
    }

    /// Lets an entry wait that was just stored.
    pub fn begin_waiting(&mut self, slot: EntrySlot) {
        self.waiting.slots.insert(slot);
        self.waiting.used.entries += 1;
        self.waiting.used.bytes += self.stored_len(slot);
    }

    /// Whether an entry waits.
    #[inline]
    pub fn is_waiting(&self, slot: EntrySlot) -> bool {
        self.waiting.contains(slot)
    }

    /// Notes that an entry waits no more, if it did.
    #[inline]
    pub fn end_waiting(&mut self, slot: EntrySlot) {
        if self.waiting.contains(slot) {
            self.waiting.slots.remove(slot);
            self.waiting.used.entries -= 1;
            self.waiting.used.bytes -= self.stored_len(slot);
        }
    }
}
