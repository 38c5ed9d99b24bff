//! Makes room for a checkpoint in a full store.
//!
//! After several partitions, a store can be full of logs that a checkpoint replaces. It must take the checkpoint all the
//! same, because nothing else would ever free its room.

use crate::context::Context;
use crate::state::States;
use crate::state::store::LogId;

impl States {
    /// Drops a writer's log of an era that the log `id` covers, if that is an awaited checkpoint. Returns whether there
    /// was one. If the checkpoint turns out to keep the log, it is fetched again.
    pub(in crate::state) fn make_room_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        if !self.is_awaited(id) {
            return false;
        }
        let store = &self.store;
        let is_covered =
            |log: &u32| store.log(*log).id().kind().is_of_writer() && store.log(*log).id().era() <= id.era();
        let has_contributions = |log: u32| store.entries_after(log, 0).any(|slot| self.held_at(slot).is_some());
        let covered = store.logs().filter(is_covered);
        let Some(log) = covered.min_by_key(|log| (has_contributions(*log), store.log(*log).id().era())) else {
            return false;
        };
        match self.folds.pledges.find(id) {
            // The checkpoint has all that this node had, but the values change until it is complete.
            Some(pledge) => pledge.is_checked = false,
            None => self.report_after(cx, log, 0),
        }
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.held_at(slot).is_some() {
                self.emit_changed(cx, slot, true);
            }
        }
        self.release_logs(cx, |_, other| other == log);
        true
    }
}
