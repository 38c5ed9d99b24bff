//! Tracks the changes of the store for snapshots. A snapshot in progress (the *copy*) is written a few pages at a time,
//! and must equal the store at its end. So the store records the logs that change meanwhile, and the copied entries
//! that are removed.

use super::siblings::writer_hash;
use super::{LogCursor, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot, SetQueue, clear_words};
use crate::config::Limits;
use crate::types::NodeId;
use crate::wire::{key_hash, shared_hash};

/// The maximum number of removals that wait to be copied. If there are more, the copy begins again.
const REMOVALS_MAX: usize = 4_096;

/// An entry that was removed from the store after the snapshot had copied it.
#[derive(Clone, Copy, Debug)]
pub struct Removal {
    /// The log and the version of the entry.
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
    /// Whether the copy is marked as lacking ephemeral entries.
    pub partial: bool,
    /// Whether the copy is marked as lacking an entry that a memory error has destroyed.
    pub lost: bool,
    /// Whether an ephemeral entry was left out.
    pub has_skipped: bool,
    /// Whether the copy has a page of the log.
    pub has_page: bool,
}

/// The changes of the store, and the progress of its copy.
#[derive(Debug)]
pub struct Tracker {
    /// The number of durable entries that were stored or removed.
    pub changes: u64,
    /// Whether a copy is in progress. Otherwise the following fields have no meaning.
    pub is_copying: bool,
    /// Whether the copy has to begin again, because further pages and removals cannot express a change.
    pub is_spoiled: bool,
    /// The logs that may differ from their copies, besides those from the slot `unvisited` on.
    touched: SetQueue<LogSlot>,
    unvisited: Option<LogSlot>,
    /// The log that is being copied.
    pub current: Option<LogSlot>,
    /// The progress among its entries that follow a gap.
    pub after_gap: Option<LogCursor>,
    /// The copied entries that are gone.
    pub removals: Vec<Removal>,
    /// The slot of the last entry that the copy has visited.
    pub cursor: Option<EntrySlot>,
    /// The copied part of each log, by slot.
    logs: Vec<CopiedLog>,
    /// One bit for each slot. It is set if the copy has the entry.
    entries: Box<[u64]>,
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
        self.entries[slot.index() / 64] >> (slot.index() % 64) & 1 == 1
    }

    /// Notes whether the copy has the entry at a slot. Returns whether it had it before.
    pub fn set_copied(&mut self, slot: EntrySlot, is_copied: bool) -> bool {
        let (word, bit) = (&mut self.entries[slot.index() / 64], 1 << (slot.index() % 64));
        let before = *word & bit != 0;
        *word = if is_copied { *word | bit } else { *word & !bit };
        before
    }
}

impl Store {
    /// Begins to track changes, and allocates the memory for that.
    pub fn track(&mut self, limits: &Limits) {
        self.tracker = Some(Box::new(Tracker {
            changes: 0,
            is_copying: false,
            is_spoiled: false,
            touched: SetQueue::new(Self::log_slots(limits)),
            unvisited: None,
            current: None,
            after_gap: None,
            removals: Vec::with_capacity(REMOVALS_MAX),
            cursor: None,
            logs: Vec::with_capacity(Self::log_slots(limits)),
            entries: clear_words(Self::entry_slots(limits).div_ceil(64)),
        }));
    }

    /// Returns the number of durable entries that were stored or removed since [`Store::track`].
    #[must_use]
    pub fn durable_changes(&self) -> u64 {
        self.tracker.as_ref().map_or(0, |tracker| tracker.changes)
    }

    /// Begins to track a new, empty snapshot. All logs are marked as not copied.
    pub fn begin_copy(&mut self) {
        let Some(tracker) = &mut self.tracker else { return };
        (tracker.is_copying, tracker.is_spoiled, tracker.cursor) = (true, false, None);
        tracker.removals.clear();
        tracker.logs.clear();
        tracker.entries[..self.records.entries.len().div_ceil(64)].fill(0);
        (tracker.unvisited, tracker.current, tracker.after_gap) = (Some(LogSlot::FIRST), None, None);
    }

    /// Returns the log that is being copied, or else the next one that may differ from its copy. A log that changes
    /// meanwhile is returned again later.
    pub fn log_to_copy(&mut self) -> Option<LogSlot> {
        let tracker = self.tracker.as_mut()?;
        if tracker.current.is_none() {
            let unvisited = tracker.unvisited.and_then(|from| self.used_logs.first_from(from));
            tracker.unvisited = unvisited.map(LogSlot::next);
            (tracker.current, tracker.after_gap) = (unvisited.or_else(|| tracker.touched.pop()), None);
        }
        tracker.current
    }

    /// Stops tracking the snapshot, because it has ended or cannot be stored.
    pub fn stop_copy(&mut self) {
        if let Some(tracker) = &mut self.tracker {
            tracker.is_copying = false;
        }
    }

    /// Whether the snapshot in progress has to start over, because further records cannot express a change.
    pub fn is_copy_spoiled(&self) -> bool {
        self.tracker.as_ref().is_some_and(|tracker| tracker.is_spoiled)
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
        find(writer_hash(key_hash, write.log())).or_else(|| find(key_hash))
    }

    /// Notes that the watermark, the floor or the flags of a log may change.
    pub(super) fn track_log(&mut self, log: LogSlot) {
        if let Some(tracker) = self.tracker.as_mut().filter(|tracker| tracker.is_copying) {
            tracker.touched.push(log);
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
        if tracker.removals.len() == REMOVALS_MAX {
            tracker.is_spoiled = true;
        } else {
            let log = &self.records.logs[entry.log().index()];
            let write = Stamp { owner: log.owner, life: log.generation, version: entry.version() };
            let key = self.records.content(slot).1;
            let key_hash = if entry.is_shared() { shared_hash(key) } else { key_hash(log.owner, key) };
            tracker.removals.push(Removal { write, key_hash });
        }
    }

    /// Notes that a log is released or discarded, or that one of its entries is lost to a memory error.
    pub(super) fn track_loss(&mut self, log: LogSlot) {
        if let Some(tracker) = self.tracker.as_mut().filter(|tracker| tracker.is_copying) {
            tracker.is_spoiled |= core::mem::take(tracker.log(log)).has_page;
        }
    }
}
