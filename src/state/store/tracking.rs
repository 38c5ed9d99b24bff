//! Tracks the changes of the store for snapshots. A snapshot (the *copy*) is written a few pages at a time, and must
//! equal the store at its end, and again at the end of each addition. So the store records the logs that change, and the
//! copied entries and logs that are removed.
//!
//! Views need the slots that have changed, and [groups of writes](crate::state::keys::write) need a sum over this node's
//! own log. The store keeps both up to date in the same way.

use std::collections::VecDeque;

use super::siblings::{unset_hash, writer_hash};
use super::{LogCursor, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot, Marks, SetQueue, SlotSet};
use crate::config::Limits;
use crate::events::Key;
use crate::types::NodeId;
use crate::wire::{key_hash, shared_hash};

/// The maximum number of removals that wait to be copied. If there are more, the copy begins again.
const REMOVALS_MAX: usize = 4_096;

/// An entry or a log that was removed from the store after the snapshot had copied it.
#[derive(Clone, Copy, Debug)]
pub struct Removal {
    /// The log and the version of the entry. The version 0 stands for the log itself, which was empty.
    pub write: Stamp,
    /// The hash of the key.
    pub key_hash: NodeId,
}

/// The state of a log in the snapshot that is being written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopiedLog {
    /// The copy has all durable entries up to this version.
    pub complete: u64,
    /// The version up to which the snapshot says that the log's tombstones may have been forgotten.
    pub floor: u64,
    /// Whether the copy has a page of the log.
    pub has_page: bool,
    /// Whether the copy has an entry after a gap. Filling the gap changes the copy, even if it adds no durable entry.
    pub has_gap: bool,
}

/// The changes of the store, and the progress of its copy.
#[derive(Debug)]
pub struct Tracker {
    /// The number of durable entries that were stored or removed, and of the changes of logs that were copied with a gap.
    pub changes: u64,
    /// Whether there is a copy, which may have ended. Otherwise the following fields have no meaning.
    pub is_copying: bool,
    /// Whether the copy has to begin again, because further pages and removals cannot express a change.
    pub is_spoiled: bool,
    /// Whether the age of a copied entry was corrected. The copy can end, but takes no addition.
    has_wrong_age: bool,
    /// The logs that may differ from their copies, besides those from the slot `unvisited` on.
    touched: SetQueue<LogSlot>,
    unvisited: Option<LogSlot>,
    /// The log that is being copied.
    pub current: Option<LogSlot>,
    /// The progress among its entries that follow a gap.
    pub after_gap: Option<LogCursor>,
    /// The copied entries and logs that are gone, the earliest first.
    pub removals: VecDeque<Removal>,
    /// The slot of the last entry that the copy has visited.
    pub cursor: Option<EntrySlot>,
    /// The copied part of each log, by slot.
    logs: Vec<CopiedLog>,
    /// The entries that the copy has.
    entries: Marks<EntrySlot>,
}

impl Tracker {
    /// Returns the copied part of the log at a slot.
    pub fn log(&mut self, log: LogSlot) -> &mut CopiedLog {
        if self.logs.len() <= log.index() {
            self.logs.resize(log.index() + 1, CopiedLog::default());
        }
        &mut self.logs[log.index()]
    }

    /// Whether the copy has the entry at a slot.
    pub fn is_copied(&self, slot: EntrySlot) -> bool {
        self.entries.contains(slot)
    }

    /// Notes whether the copy has the entry at a slot. Returns whether it had it before.
    pub fn set_copied(&mut self, slot: EntrySlot, is_copied: bool) -> bool {
        let before = self.entries.contains(slot);
        self.entries.set(slot, is_copied);
        before
    }

    fn note_removal(&mut self, removal: Removal) {
        if self.removals.len() == REMOVALS_MAX {
            self.is_spoiled = true;
        } else {
            self.removals.push_back(removal);
        }
    }
}

impl Store {
    /// Begins to track changes, and allocates the memory for that.
    pub fn track(&mut self, limits: &Limits) {
        self.tracker = Some(Box::new(Tracker {
            changes: 0,
            is_copying: false,
            is_spoiled: false,
            has_wrong_age: false,
            touched: SetQueue::new(Self::log_slots(limits)),
            unvisited: None,
            current: None,
            after_gap: None,
            removals: VecDeque::with_capacity(REMOVALS_MAX),
            cursor: None,
            logs: Vec::with_capacity(Self::log_slots(limits)),
            entries: Marks::new(Self::entry_slots(limits)),
        }));
    }

    /// Returns the number of changes since [`Store::track`] that belong on the disk.
    #[must_use]
    pub fn durable_changes(&self) -> u64 {
        self.tracker.as_ref().map_or(0, |tracker| tracker.changes)
    }

    /// Begins to track a new, empty snapshot. All logs are marked as not copied.
    pub fn begin_copy(&mut self) {
        let Some(tracker) = &mut self.tracker else { return };
        (tracker.is_copying, tracker.is_spoiled, tracker.cursor) = (true, false, None);
        tracker.has_wrong_age = false;
        tracker.removals.clear();
        tracker.logs.clear();
        tracker.entries.clear_below(self.records.entries.len());
        (tracker.unvisited, tracker.current, tracker.after_gap) = (Some(LogSlot::FIRST), None, None);
    }

    /// Looks at the next log that may differ from its copy, and makes it the [current](Tracker::current) one if it does.
    /// Returns `false` if there is none. A log that changes while it is copied gets another turn.
    pub fn choose_log_to_copy(&mut self) -> bool {
        let Some(tracker) = &mut self.tracker else { return false };
        let unvisited = tracker.unvisited.and_then(|from| self.used_logs.first_from(from));
        tracker.unvisited = unvisited.map(LogSlot::next);
        let Some(slot) = unvisited.or_else(|| tracker.touched.pop()) else { return false };
        let is_stored = !self.records.logs[slot.index()].is_ephemeral() || tracker.log(slot).has_page;
        (tracker.current, tracker.after_gap) = (is_stored.then_some(slot), None);
        true
    }

    /// Stops tracking the snapshot, because it cannot be stored.
    pub fn stop_copy(&mut self) {
        if let Some(tracker) = &mut self.tracker {
            tracker.is_copying = false;
        }
    }

    /// Whether the snapshot in progress has to start over, because further records cannot express a change.
    pub fn is_copy_spoiled(&self) -> bool {
        self.tracker.as_ref().is_some_and(|tracker| tracker.is_spoiled)
    }

    /// Whether further records can express all changes since the copy has ended.
    pub fn can_continue_copy(&self) -> bool {
        self.tracker.as_ref().is_some_and(|tracker| tracker.is_copying && !tracker.is_spoiled && !tracker.has_wrong_age)
    }

    /// Whether so many removals wait that the copy should go on at once.
    pub fn is_copy_pressing(&self) -> bool {
        self.tracker.as_ref().is_some_and(|tracker| tracker.removals.len() >= REMOVALS_MAX / 2)
    }

    /// Whether a slot has a log that is not hidden. Panics if it was never used.
    #[must_use]
    pub fn has_log(&self, log: LogSlot) -> bool {
        self.log(log).in_use && !self.is_hidden(log)
    }

    /// Returns the slot of a write, if it is held. Takes constant time, unlike a search in its log.
    #[must_use]
    pub fn find_write(&self, key_hash: NodeId, write: Stamp) -> Option<EntrySlot> {
        let log = self.find_log(write.owner, write.life)?;
        let find = |hash| self.key_index.find(hash, |slot| self.get(slot).write_id() == (log, write.version));
        find(writer_hash(key_hash, write.log()))
            .or_else(|| find(key_hash))
            .or_else(|| find(unset_hash(key_hash, write)))
    }

    /// Notes that the watermark, the floor or the flags of a log may change.
    pub(super) fn track_log(&mut self, log: LogSlot) {
        if let Some(tracker) = self.tracker.as_mut().filter(|tracker| tracker.is_copying) {
            tracker.touched.push(log);
            tracker.changes += u64::from(tracker.log(log).has_gap);
        }
    }

    /// Notes that the age of an entry has turned out to be wrong.
    pub fn track_age(&mut self, slot: EntrySlot) {
        if let Some(tracker) = &mut self.tracker {
            tracker.has_wrong_age |= tracker.is_copied(slot);
        }
    }

    /// Notes that an entry was stored.
    pub(super) fn track_stored(&mut self, slot: EntrySlot) {
        let Some(tracker) = &mut self.tracker else { return };
        let entry = &self.records.entries[slot.index()];
        if entry.is_ephemeral() {
            return;
        }
        tracker.changes += 1;
        if tracker.is_copying {
            tracker.touched.push(entry.log());
            // The snapshot already claims to be complete up to this version, so a further page cannot add the entry.
            tracker.is_spoiled |= entry.version() <= tracker.log(entry.log()).complete;
        }
    }

    /// Notes that an entry is about to be removed or replaced.
    pub(super) fn track_removed(&mut self, slot: EntrySlot) {
        let Some(tracker) = &mut self.tracker else { return };
        let entry = &self.records.entries[slot.index()];
        tracker.changes += u64::from(!entry.is_ephemeral());
        if !tracker.is_copying || !tracker.set_copied(slot, false) {
            return;
        }
        let log = &self.records.logs[entry.log().index()];
        let write = Stamp { owner: log.owner, life: log.generation, version: entry.version() };
        let key = self.records.content(slot).1;
        let key_hash = if entry.is_shared() { shared_hash(key) } else { key_hash(log.owner, key) };
        tracker.note_removal(Removal { write, key_hash });
    }

    /// Notes that an empty log is about to be released.
    pub(super) fn track_release(&mut self, log: LogSlot) {
        let Some(tracker) = self.tracker.as_mut().filter(|tracker| tracker.is_copying) else { return };
        tracker.current.take_if(|current| *current == log);
        if core::mem::take(tracker.log(log)).has_page {
            let write = self.records.logs[log.index()].id().at(0);
            tracker.note_removal(Removal { write, key_hash: NodeId::from_u64(0) });
        }
    }

    /// Notes that a log is discarded.
    pub(super) fn track_loss(&mut self, log: LogSlot) {
        if let Some(tracker) = self.tracker.as_mut().filter(|tracker| tracker.is_copying) {
            tracker.is_spoiled |= core::mem::take(tracker.log(log)).has_page;
        }
    }
}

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
        let is_followed = self.changed.is_some() || self.read.is_some();
        // The slots of a log were marked when it was hidden.
        if is_followed && !self.is_in_hidden_log(slot) {
            self.mark_changed(slot);
        }
    }

    fn update_plain_sum(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let Some((log, sum)) = self.summed else { return };
        if self.get(slot).log() == log && self.is_plain(slot) {
            self.summed = Some((log, apply(sum, self.get(slot).check)));
        }
    }
}
