//! Carries out the decisions before a checkpoint is installed: notes the need for it, writes it, and makes room for it.

use super::Job;
use super::make::{Maker, Next};
use super::need::{Change, log_to_evict};
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::keys::write::Room;
use crate::state::store::{Budget, LogId};

/// If the store had no room for a checkpoint, it is proposed again after this many times the cluster's spreading time.
const RETRY_AFTER: u32 = 16;

impl States {
    /// Notes that an entry of a shared key has taken effect, which may make a fold necessary, or change its input.
    pub(in crate::state) fn note_contribution(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        self.note_need(cx, members, Change::Stored);
        let (folds, keys) = self.folds_and_keys();
        if let Some((watch, held)) = folds.watch().and_then(|watch| Some((watch, keys.held_at(slot)?))) {
            watch.note_contribution(&held);
        }
    }

    /// Notes that there was no room for an entry.
    pub(in crate::state) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Refused);
    }

    /// Notes a change, and sets the timer if it is time to check for a fold.
    pub(super) fn note_need(&mut self, cx: &mut Context, members: &Members, change: Change) {
        let is_waiting = self.folds.votes.waits_for().is_some();
        if self.folds.need.note(change, &self.store, &cx.params.limits, is_waiting) && !cx.is_armed(Timer::Fold) {
            let wait = self.folds.votes.wait_before_leading(&self.input_of_votes(cx, members, None));
            cx.arm(Timer::Fold, cx.now() + wait);
        }
    }

    /// Begins to write the checkpoint, as a hidden draft. No member and no snapshot gets a part of it.
    pub(super) fn begin_checkpoint(&mut self, cx: &mut Context, members: &Members, id: LogId) {
        if !self.store.is_unused(id) {
            // Another process has written under this id, so the next proposal takes another one.
            return self.note_need(cx, members, Change::Other);
        }
        let Some(log) = self.log_of(cx, members, id.owner, id.generation) else {
            return self.retry_checkpoint(cx, members);
        };
        self.store.set_draft(Some(log));
        self.folds.job = Job::Make(Maker::new(id, &mut self.folds.marks), log);
    }

    /// Appends the next entries of a checkpoint to its log, and installs it after the last one. If its input has grown,
    /// or if there is no room, discards it.
    pub(super) fn continue_checkpoint(
        &mut self,
        cx: &mut Context,
        members: &Members,
        (mut maker, log): (Maker, LogSlot),
        budget: &mut Budget,
    ) {
        if maker.watch.has_changed() {
            self.store.discard(log);
            self.jobs.wake(cx);
            return self.note_need(cx, members, Change::Other);
        }
        let mut scratch = self.take_scratch();
        let is_written = loop {
            let (folds, keys) = self.folds_and_keys();
            match maker.next(keys, &cx.params.limits, (&mut folds.marks, &mut folds.eras), budget, &mut scratch) {
                Some(Next::Entry { key, len, nature }) => {
                    budget.spend(Budget::CHANGE);
                    let entry = (key.as_bytes(), &scratch[..len]);
                    if self.append(cx, members, log, entry, (nature, None), Room::ToHold).is_err() {
                        break Some(false);
                    }
                }
                Some(Next::GiveUp) => break Some(false),
                Some(Next::Done) => break Some(true),
                None => break None,
            }
        };
        self.scratch = scratch;
        match is_written {
            None => self.folds.job = Job::Make(maker, log),
            Some(true) => {
                self.store.set_draft(None);
                if let Some((first, seal)) = self.store.first_after(log, 0).zip(self.store.last_up_to(log, u64::MAX)) {
                    self.store.gossip_from(first);
                    self.spread_own_entries(cx, members, seal, 0);
                }
                self.install_if_complete(cx, log);
            }
            Some(false) => {
                self.store.discard(log);
                self.jobs.wake(cx);
                self.retry_checkpoint(cx, members);
            }
        }
    }

    fn retry_checkpoint(&mut self, cx: &mut Context, members: &Members) {
        cx.counters.state_refused += 1;
        self.note_refusal(cx, members);
        cx.arm(Timer::Fold, cx.now() + members.settle_time() * RETRY_AFTER);
    }

    /// Evicts one log for the checkpoint `id`, if that is still arriving and would be installed. Returns whether a log
    /// was evicted, which the caller may sweep. If the checkpoint turns out not to replace that log, the log is fetched
    /// again.
    pub(in crate::state) fn evict_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        let (folds, keys) = self.folds_and_keys();
        let Some(log) = log_to_evict(keys, id, &mut folds.next_evicted) else { return false };
        let evicted = keys.store.log(log).id();
        folds.note_log(evicted);
        // After a pledge, the checkpoint includes the evicted writes, but values will differ until it is complete.
        if !folds.votes.forget_check(id) {
            self.garbage.report_later(log);
        }
        cx.counters.state_refused += 1;
        self.gaps.forget_log(evicted);
        self.store.discard(log);
        self.jobs.wake(cx);
        true
    }
}
