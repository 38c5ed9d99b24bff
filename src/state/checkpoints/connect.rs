//! Carries out the decisions before a checkpoint is installed: checks the need for it, writes it, and makes room for it.

use super::make::{Maker, Next};
use super::need::{Change, log_to_evict};
use crate::bounded::LogSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::keys::write::Room;
use crate::state::shared::values::Held;
use crate::state::shared::writer_logs::Role;
use crate::state::store::LogId;

/// If the store had no room for a checkpoint, it is proposed again after this many times the cluster's spreading time.
const RETRY_AFTER: u32 = 16;

impl States {
    /// Notes that an entry of a shared key was stored, which may make a compaction necessary.
    pub(in crate::state) fn note_contribution(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Stored);
    }

    /// Notes that there was no room for an entry.
    pub(in crate::state) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Refused);
    }

    /// Notes a change, and sets the timer if it is time to check for a fold.
    pub(super) fn note_need(&mut self, cx: &mut Context, members: &Members, change: Change) {
        let is_waiting = self.folds.votes.waits_for().is_some();
        if self.folds.need.note(change, &self.store, &cx.params.limits, is_waiting) && !cx.is_armed(Timer::Fold) {
            let wait = self.folds.votes.wait_before_leading(&self.input_of_votes(cx, members));
            cx.arm(Timer::Fold, cx.now() + wait);
        }
    }

    /// If the store needs a compaction, returns the era up to which it should cover logs.
    pub(super) fn era_to_fold(&mut self, cx: &Context, members: &Members) -> Option<u32> {
        let (mut kept, ended_era) = (self.take_log_marks(), self.writers.ended_era);
        let (folds, keys) = self.folds_and_keys();
        let is_finished =
            |log| keys.store.log(log).id().era() <= ended_era || keys.writer_slot(&members.table, log).is_none();
        let era = folds.need.era_to_fold(keys, &cx.params.limits, is_finished, &mut folds.per_log, &mut kept);
        self.log_marks = kept;
        era
    }

    /// Returns the opening time ([era](LogId::era)) up to which this node has stopped writing its logs.
    pub(crate) const fn ended_era(&self) -> u32 {
        self.writers.ended_era
    }

    /// Stops writing this node's logs that a checkpoint covers.
    ///
    /// Also stops writing its log of unsets, unless the checkpoint is still pending and all of these unsets list it as
    /// overwritten. The next unset in that log would inherit their lists, and would be [reported as
    /// late](super::Dropped::report_if_late).
    pub(super) fn end_era(&mut self, checkpoint: LogId) {
        self.writers.end_era(checkpoint.era());
        let Some(id) = self.writers.open_log(Role::Unsets) else { return };
        let Some(log) = self.store.find_log(id.owner, id.generation) else { return };
        let is_covered = |held: &Held<'_>| {
            self.installed.is_pending(checkpoint) && held.named_stamps().any(|named| named.log() == checkpoint)
        };
        if self.reader().held_in(log).any(|held| held.has_stamps() && !is_covered(&held)) {
            self.writers.finish(id);
        }
    }

    /// Writes the checkpoint, and installs it. If there is no room for it, leaves everything as it was.
    pub(super) fn make_checkpoint(&mut self, cx: &mut Context, members: &Members, id: LogId) {
        if !self.store.is_unused(id) {
            // Another process has written under this id, so the next proposal takes another one.
            return self.note_need(cx, members, Change::Other);
        }
        let (kept, firsts) = (self.take_log_marks(), core::mem::take(&mut self.slot_marks));
        let logs = core::mem::take(&mut self.folds.per_log);
        let mut maker = Maker::new(self.reader(), id.era(), kept, firsts, logs);
        let log = self.log_of(cx, members, id.owner, id.generation);
        let is_written = log.is_some_and(|log| self.write_checkpoint(cx, members, log, &mut maker));
        (self.log_marks, self.slot_marks, self.folds.per_log) = maker.into_buffers();
        if let (Some(log), true) = (log, is_written) {
            return self.install_if_complete(cx, members, log);
        }
        cx.counters.state_refused += 1;
        self.release_logs(cx, |_, other| Some(other) == log);
        self.note_refusal(cx, members);
        cx.arm(Timer::Fold, cx.now() + members.settle_time() * RETRY_AFTER);
    }

    /// Appends all entries of a checkpoint to its log. Returns whether there was room.
    fn write_checkpoint(&mut self, cx: &mut Context, members: &Members, log: LogSlot, maker: &mut Maker) -> bool {
        let mut scratch = self.take_scratch();
        let is_written = loop {
            match maker.next(self.reader(), &cx.params.limits, &mut scratch) {
                Next::Entry { key, len, nature } => {
                    let entry = (key.as_bytes(), &scratch[..len]);
                    if self.append(cx, members, log, entry, (nature, None), Room::ToHold).is_err() {
                        break false;
                    }
                }
                Next::TooLong => break false,
                Next::Done => break true,
            }
        };
        self.scratch = scratch;
        is_written
    }

    /// Evicts one log for the checkpoint `id`, if that is still arriving and would be installed. Returns whether a log
    /// was evicted. If the checkpoint turns out not to replace that log, the log is fetched again.
    pub(in crate::state) fn make_room_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        let (folds, keys) = self.folds_and_keys();
        let Some(log) = log_to_evict(keys, id) else { return false };
        // After a pledge, the checkpoint includes the evicted writes, but values will differ until it is complete.
        if !folds.votes.forget_check(id) {
            folds.dropped.report_after(&mut cx.counters, keys, log, 0);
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
