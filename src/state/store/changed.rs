//! Follows the changes of the store for copies outside of the node, which need the slots that have changed,
//! and for [groups of writes](crate::state::keys::groups), which need a sum over this node's own log.

use super::Store;
use crate::bounded::{EntrySlot, LogSlot, SlotSet};
use crate::events::Key;

/// The changes of one shared key since a reader has begun to copy it.
#[derive(Debug)]
pub struct KeyChanges {
    pub key: Key,
    pub slots: SlotSet<EntrySlot>,
    /// Counts the slots that are added.
    pub count: usize,
    /// Whether any entry may have changed, so that the copy has to begin again.
    pub is_void: bool,
}

impl Store {
    /// Whether an entry is *plain*: an attribute with a value that is neither durable nor has a time to live. Only a
    /// write of its owner ends it, so all replicas that have the same writes have the same plain entries.
    #[must_use]
    pub fn is_plain(&self, slot: EntrySlot) -> bool {
        let entry = self.get(slot);
        let has_value = entry.is_ephemeral() && !entry.is_tombstone() && !entry.has_ttl() && !entry.is_shared();
        has_value && !self.key(slot).starts_with(&[0])
    }

    /// Returns the sum of the hashes of a log's [plain](Store::is_plain) entries. Takes constant time if the last call
    /// was for the same log, so call it first while the log is short.
    pub fn plain_sum(&mut self, log: LogSlot) -> u64 {
        if let Some((_, sum)) = self.summed.filter(|(summed, _)| *summed == log) {
            return sum;
        }
        let slots = core::iter::successors(self.first_after(log, 0), |slot| self.next_in_log(*slot));
        let sum = slots.filter(|slot| self.is_plain(*slot)).map(|slot| self.get(slot).check).fold(0, u64::wrapping_add);
        self.summed = Some((log, sum));
        sum
    }

    /// Marks an entry and its [dependents](Store::dependents) as changed, if a copy follows the store.
    pub fn mark_changed(&mut self, slot: EntrySlot) {
        if self.read.is_some() {
            self.mark_for_read(slot);
        }
        let Some(mut changed) = self.changed.take() else { return };
        self.mark_count += self.mark_in(&mut changed, slot) as u64;
        self.changed = Some(changed);
    }

    #[cold]
    fn mark_for_read(&mut self, slot: EntrySlot) {
        let Some(mut read) = self.read.take() else { return };
        if self.records.siblings[slot.index()].shape.is_some() && self.key(slot) == read.key.as_bytes() {
            read.count += self.mark_in(&mut read.slots, slot);
        }
        self.read = Some(read);
    }

    /// Adds an entry and its dependents to `marks`. Returns how many were not there before.
    fn mark_in(&self, marks: &mut SlotSet<EntrySlot>, slot: EntrySlot) -> usize {
        let mut count = 0;
        for slot in core::iter::once(slot).chain(self.dependents(slot)) {
            count += usize::from(!marks.contains(slot));
            marks.insert(slot);
        }
        count
    }

    /// Notes that any entry of the key that is being read may have changed.
    pub(super) fn restart_read(&mut self) {
        self.read.iter_mut().for_each(|read| read.is_void = true);
    }

    /// Returns the number of slots that have ever been in use. They are the lowest ones.
    #[cfg(feature = "net")]
    pub fn slots_used(&self) -> u32 {
        self.records.entries.len() as u32
    }

    /// Marks all slots as changed.
    pub fn mark_all_changed(&mut self) {
        self.restart_read();
        if let Some(changed) = &mut self.changed {
            changed.insert_below(self.records.entries.len());
        }
    }

    /// Notes an entry that has just been stored.
    pub(super) fn note_stored(&mut self, slot: EntrySlot) {
        self.mark_changed(slot);
        self.update_plain_sum(slot, u64::wrapping_add);
    }

    /// Notes an entry that is about to be removed or replaced.
    pub(super) fn note_removed(&mut self, slot: EntrySlot) {
        self.update_plain_sum(slot, u64::wrapping_sub);
        // The slots of a log were marked when it was hidden.
        if self.changed.is_none() && self.read.is_none() || self.is_in_hidden_log(slot) {
            return;
        }
        self.mark_changed(slot);
    }

    fn update_plain_sum(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let Some((log, sum)) = self.summed else { return };
        if self.get(slot).log() == log && self.is_plain(slot) {
            self.summed = Some((log, apply(sum, self.get(slot).check)));
        }
    }
}
