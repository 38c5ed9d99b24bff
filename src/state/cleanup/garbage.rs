//! Removes the logs that are [hidden](crate::state::store) for good, and tells the program of the writes that go with
//! them.

use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::context::Context;
use crate::state::States;
use crate::state::reader::Reader;
use crate::state::store::{Budget, LogId};

/// The progress of removing hidden logs, and what the program must learn of them.
#[derive(Debug)]
pub(in crate::state) struct Garbage {
    /// The logs whose writes must be reported as dropped.
    unreported: Marks<LogSlot>,
    /// The former checkpoint, if the present one may have other totals.
    pub changed_checkpoint: Option<LogId>,
    /// Whether a page has removed an entry of a shared key from a log under a member's name. Its sender may have merged
    /// that entry, so the next checkpoint can change a value even if it is expected.
    pub has_dropped_early: bool,
    next_ghost: EntrySlot,
}

impl Garbage {
    pub fn new(logs: usize) -> Self {
        Self {
            unreported: Marks::new(logs),
            changed_checkpoint: None,
            has_dropped_early: false,
            next_ghost: EntrySlot::FIRST,
        }
    }

    pub const fn memory_bytes(logs: usize) -> usize {
        Marks::memory_bytes(logs)
    }

    /// Notes that the writes in a discarded log may be lost.
    pub fn report_later(&mut self, log: LogSlot) {
        self.unreported.insert(log);
    }

    /// Whether the value of a key may have changed when the log of this entry was hidden. That is so even if the checkpoint
    /// includes the entry: its leader may have had other unsets than this node.
    fn changes_value(&self, keys: Reader<'_>, slot: EntrySlot) -> bool {
        let stamp = keys.store.stamp_of(slot);
        let has_counted = stamp.log().kind().is_of_writer() || self.changed_checkpoint == Some(stamp.log());
        has_counted && keys.decoded(slot).is_some()
    }
}

impl States {
    /// Removes entries of hidden logs, and releases the logs that are empty. Returns whether there were any.
    pub(in crate::state) fn sweep_logs(&mut self, cx: &mut Context, budget: &mut Budget) -> bool {
        let has_any = self.store.first_garbage().is_some();
        while let Some(log) = self.store.first_garbage().filter(|_| budget.take(1)) {
            // The header goes last, since it names the writer of the other entries.
            if let Some(slot) = self.store.last_up_to(log, u64::MAX) {
                budget.spend_on(&self.store, slot);
                if self.garbage.unreported.contains(log) {
                    let (folds, keys) = self.folds_and_keys();
                    folds.dropped.report_unless_overwritten(&mut cx.counters, keys, slot, |_| false);
                }
                let is_watched = self.listeners.any(|watches| watches.matches(self.store.key(slot)));
                if is_watched && self.garbage.changes_value(self.reader(), slot) {
                    self.listeners.report(cx, self.store.state_ref(slot, true));
                }
                self.drop_entry(cx.now(), slot);
            } else if let Some(ghost) =
                self.store.next_ghost(self.garbage.next_ghost).filter(|_| self.store.log(log).ghosts > 0)
            {
                self.garbage.next_ghost = ghost.next();
                if self.store.is_garbage(ghost) {
                    budget.spend(Budget::SEARCH);
                    self.deadlines.cancel(ghost);
                    self.store.release_ghost(ghost);
                }
            } else {
                budget.spend(Budget::CHANGE);
                self.garbage.unreported.remove(log);
                self.release_log(log);
            }
        }
        has_any
    }
}
