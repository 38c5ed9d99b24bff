//! Carries out the decisions before a checkpoint is installed: notes the need for it, writes it, and makes room for it.

use super::Job;
use super::checksums::{UnsetsOfTotals, is_unset_of_totals};
use super::make::{Maker, Next};
use super::need::{Change, log_to_evict};
use super::question::wait_before_leading;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::keys::write::Room;
use crate::state::store::{Budget, HEADER_KEY, LogId, LogKind};
use crate::types::{BootId, Instant, NodeId};

/// The end of a process is noted in those of this many latest logs of its name that it has written.
const LOGS_OF_ENDED_MAX: usize = 64;
/// If the store had no room for a checkpoint, it is tried again after this many times the cluster's spreading time.
const RETRY_AFTER: u32 = 16;

impl States {
    /// Notes that an entry has been stored.
    pub(in crate::state) fn note_entry(&mut self, cx: &Context, slot: EntrySlot) {
        let (log, id) = (self.store.get(slot).log(), self.store.stamp_of(slot).log());
        let is_header = id.kind().is_of_writer() && self.store.key(slot) == HEADER_KEY;
        if is_header {
            self.writers.note_era(id.era(), cx.now() - self.store.get(slot).born.age(cx.now()));
        }
        if let (Job::Make(maker, _), true) = (&mut self.folds.job, is_header) {
            maker.note_log(id, false, true);
        }
        if id.kind().is_of_writer() {
            self.folds.note_log(cx, log, id);
        }
    }

    /// Notes that an entry of a shared key has taken effect, which may make a fold necessary, or change its input.
    pub(in crate::state) fn note_contribution(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        self.note_need(cx, members, Change::Stored);
        let (log, id) = (self.store.get(slot).log(), self.store.stamp_of(slot).log());
        if id.kind() == LogKind::Named {
            self.folds.note_change(log, id, cx.now());
        } else if id.kind() == LogKind::Totals && self.reader().held_at(slot).is_some_and(|it| is_unset_of_totals(&it))
        {
            UnsetsOfTotals::new(self, cx, members).on_unset(slot);
        }
    }

    /// Notes that another process has taken the place of this one in the member table, which no longer shows its end.
    pub(crate) fn on_process_replaced(&mut self, cx: &Context, id: NodeId, boot: BootId) {
        for log in self.store.latest_logs_of(id).take(LOGS_OF_ENDED_MAX) {
            if self.store.writer_of(self.store.log(log).id()).is_some_and(|writer| writer.boot == boot) {
                self.folds.changes.set(log, cx.now());
            }
        }
    }

    /// Notes that a member has come or gone.
    pub(crate) fn on_member_change(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Other);
    }

    /// Notes that there was no room for an entry.
    pub(in crate::state) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Refused);
    }

    /// Notes a change, and sets the timer if it is time to check for a fold.
    pub(super) fn note_need(&mut self, cx: &mut Context, members: &Members, change: Change) {
        let folds = &mut self.folds;
        let is_due = folds.need.note(change, &self.store, &cx.params.limits, folds.status.waits_for.is_some());
        if is_due && folds.leads_at.is_none() {
            let wait = wait_before_leading(cx, members);
            folds.lead_after(cx, wait);
        }
    }

    /// Begins to write the checkpoint, as a hidden draft. No member and no snapshot gets a part of it.
    pub(super) fn begin_checkpoint(&mut self, cx: &mut Context, members: &Members, id: LogId, horizon: Instant) {
        if !self.store.is_unused(id) {
            // Another process has written under this id, so the next attempt takes another one.
            return self.note_need(cx, members, Change::Other);
        }
        let Some(log) = self.log_of(cx, members, id.owner, id.generation) else {
            return self.retry_checkpoint(cx, members);
        };
        self.store.set_draft(Some(log));
        self.folds.job = Job::Make(Maker::new(id, horizon, &mut self.folds.marks), log);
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
        if maker.is_spoiled {
            self.store.discard(log);
            self.jobs.wake(cx);
            return self.note_need(cx, members, Change::Other);
        }
        let mut scratch = self.take_scratch();
        let is_written = loop {
            let (logs, marks) = self.logs_and_marks(cx, members);
            match maker.next(logs, marks, budget, &mut scratch) {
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
        self.folds.lead_after(cx, members.settle_time() * RETRY_AFTER);
    }

    /// Evicts one log for the checkpoint `id`, if that is still arriving and would be installed. Returns whether a log
    /// was evicted, which the caller may sweep. If the checkpoint turns out not to replace that log, the log is fetched
    /// again.
    pub(in crate::state) fn evict_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        let (folds, keys) = self.folds_and_keys();
        let Some(log) = log_to_evict(keys, (&folds.changes, cx.now()), cx.me.boot, id, &mut folds.next_evicted) else {
            return false;
        };
        let evicted = keys.store.log(log).id();
        folds.note_change(log, evicted, cx.now());
        // The leader has all that a member has confirmed, but values will differ until the checkpoint is complete.
        let is_own = keys.store.writer_of(evicted).is_some_and(|writer| writer.boot == cx.me.boot);
        folds.has_evicted = true;
        if is_own || !folds.has_confirmed(id) {
            self.garbage.report_later(log);
        }
        cx.counters.state_refused += 1;
        self.has_given_way = true;
        self.gaps.forget_log(evicted);
        self.store.discard(log);
        self.jobs.wake(cx);
        true
    }
}
