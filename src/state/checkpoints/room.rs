//! Makes room for a checkpoint in a full store.
//!
//! After several partitions, a store can be full of logs that a [checkpoint](super) replaces. It must accept the
//! checkpoint nevertheless, because nothing else would free these logs.

use crate::bounded::LogSlot;
use crate::context::Context;
use crate::state::States;
use crate::state::store::LogId;

impl States {
    /// Makes room for the checkpoint `id`, if it is still arriving and would be installed: evicts one writer's log that
    /// is old enough for the checkpoint to cover it. Returns whether a log was evicted. If the checkpoint turns out not
    /// to replace that log, the log is fetched again.
    pub(in crate::state) fn make_room_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        if !self.is_awaited(id) {
            return false;
        }
        let store = &self.store;
        let is_covered =
            |log: &LogSlot| store.log(*log).id().kind().is_of_writer() && store.log(*log).id().era() <= id.era();
        let has_contributions =
            |log: LogSlot| store.entries_after(log, 0).any(|slot| self.reader().held_at(slot).is_some());
        let covered = store.logs().filter(is_covered);
        let Some(log) = covered.min_by_key(|log| (has_contributions(*log), store.log(*log).id().era())) else {
            return false;
        };
        // After a pledge, the checkpoint includes the evicted writes, but values will differ until it is complete.
        if !self.folds.votes.forget_check(id) {
            self.report_after(cx, log, 0);
        }
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.reader().held_at(slot).is_some() {
                self.emit_changed(cx, slot, true);
            }
        }
        self.release_logs(cx, |_, other| other == log);
        true
    }
}
