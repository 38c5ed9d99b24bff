//! Removes the logs that are [hidden](crate::state::store) for good, and tells the program of the writes that go with
//! them.

use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::context::Context;
use crate::state::States;
use crate::state::reader::Reader;
use crate::state::store::{Budget, LogId, Store};

/// A search for room gives up after this many hidden logs that have only ghosts.
const LOGS_TRIED: u32 = 64;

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
    /// The log at which the next search for room begins.
    next_log: LogSlot,
}

impl Garbage {
    pub fn new(logs: usize) -> Self {
        Self {
            unreported: Marks::new(logs),
            changed_checkpoint: None,
            has_dropped_early: false,
            next_ghost: EntrySlot::FIRST,
            next_log: LogSlot::FIRST,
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
    /// Removes entries of hidden logs, and releases the logs that are empty.
    pub(in crate::state) fn sweep_logs(&mut self, cx: &mut Context, budget: &mut Budget) {
        while let Some(log) = self.store.first_garbage().filter(|_| budget.take(1)) {
            Garbage::sweep_log(self, cx, log, budget);
        }
    }
}

impl Garbage {
    /// Removes one entry of a hidden log, or releases one that is empty. Returns whether it has found either.
    pub(in crate::state) fn free_one(states: &mut States, cx: &mut Context) -> bool {
        for _ in 0..LOGS_TRIED {
            let Some(log) = states.store.garbage_from(states.garbage.next_log).or_else(|| states.store.first_garbage())
            else {
                return false;
            };
            let has_freed = Self::sweep_log(states, cx, log, &mut Budget::new(Budget::CHANGE));
            states.garbage.next_log = if has_freed { log } else { log.next() };
            if has_freed {
                return true;
            }
        }
        false
    }

    /// Whether [`Self::free_one`] may have left out a log.
    pub(in crate::state) fn has_untried(store: &Store) -> bool {
        let mut logs = core::iter::successors(store.garbage_from(LogSlot::FIRST), |log| store.garbage_from(log.next()));
        logs.nth(LOGS_TRIED as usize).is_some()
    }

    /// Removes an entry of a hidden log, or else looks for one of its ghosts, or else releases it. Returns whether that
    /// has freed room, which a ghost does not take.
    fn sweep_log(states: &mut States, cx: &mut Context, log: LogSlot, budget: &mut Budget) -> bool {
        // The header goes last, since it names the writer of the other entries.
        if let Some(slot) = states.store.last_up_to(log, u64::MAX) {
            budget.spend_on(&states.store, slot);
            if states.garbage.unreported.contains(log) {
                let (folds, keys) = states.folds_and_keys();
                folds.dropped.report_unless_overwritten(&mut cx.counters, keys, slot, |_| false);
            }
            if states.is_watched(slot) && states.garbage.changes_value(states.reader(), slot) {
                states.report_change(cx, slot, true);
            }
            states.drop_entry(cx.now(), slot);
        } else if let Some(ghost) =
            states.store.next_ghost(states.garbage.next_ghost).filter(|_| states.store.log(log).ghosts > 0)
        {
            states.garbage.next_ghost = ghost.next();
            if states.store.is_garbage(ghost) {
                budget.spend(Budget::SEARCH);
                states.deadlines.cancel(ghost);
                states.store.release_ghost(ghost);
            }
            return false;
        } else {
            budget.spend(Budget::CHANGE);
            states.garbage.unreported.remove(log);
            states.release_log(log);
        }
        true
    }
}
