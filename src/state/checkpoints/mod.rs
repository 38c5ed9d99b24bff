//! Compacts the logs of former writers of shared keys when the store runs short of room.
//!
//! A sum cannot be taken apart again, so only those [totals](crate::state::shared) are added up that nobody can change any
//! more. If both sides of a partition fold nevertheless, one checkpoint wins whole, and they are never added. Values and sets
//! are not copied: their logs stay while they have content. `models/` checks the rules, and `docs/spec/protocol.md` specifies them.
//!
//! # Terms
//! - *Fold*: the compaction of the logs whose writers have ended. One member, the *leader*, makes it.
//! - *Checkpoint*: the result. It is a log with one merged total for each key, and a manifest of the logs up to its
//!   [era](LogId::era).
//! - *Void* log: the installed checkpoint covers its era, and does not list it as kept.
//! - *Absent* member: not up, but perhaps still running with writes that no other member has.
//!
//! # Where to look
//! | step | rules |
//! |---|---|
//! | Is a fold needed? | `need` |
//! | Which logs does it take? | `selection` |
//! | Who leads it, and do all have these logs? | `question` |
//! | What does the checkpoint contain? | `make` |
//! | What becomes of an unset that the leader lacked? | `checksums` |
//! | Which writes are lost by it? | `dropped` |
//!
//! This file and `install` carry out the decisions. All that passes over the store is a [job](super::jobs), and one of
//! these runs at a time.

mod checksums;
mod dropped;
#[cfg(test)]
mod fixture;
mod install;
mod make;
mod need;
mod question;
mod selection;

pub(crate) use dropped::Dropped;

use super::keys::write::{NewEntry, Room};
use super::manifest::Installed;
use super::messages::fold_request::RawFoldRequest;
use super::store::{Budget, HEADER_KEY, LogId, LogKind, Store};
use super::{Reader, States};
use crate::bounded::{EntrySlot, LogSlot, SlotSet};
use crate::config::Limits;
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::types::{BootId, Instant, NodeId};
use checksums::{UnsetsOfTotals, is_unset_of_totals};
use make::{Maker, Next, Ranks};
use need::{Change, log_to_evict};
use question::{Asked, Digest, wait_before_leading};
use selection::{Changes, FoldMarks, Logs};

/// The end of a process is noted in those of this many latest logs of its name that it has written.
const LOGS_OF_ENDED_MAX: usize = 64;
/// If the store had no room for a checkpoint, it is tried again after this many times the cluster's spreading time.
const RETRY_AFTER: u32 = 16;

/// The progress of folding, which compacts the logs of shared keys: see [`Node::folding`](crate::Node::folding).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Folding {
    /// The number of checkpoints that this process has installed.
    pub checkpoints: u64,
    /// The member that holds up a fold which the store needs. Too little is older than its absence, or it is up and has not
    /// confirmed the fold for a long time.
    pub waits_for: Option<NodeId>,
}

/// The pass over the store on which the next step of a fold waits.
#[derive(Debug, Default)]
#[expect(clippy::large_enum_variant, reason = "there is only one, and nothing is allocated after the start")]
enum Job {
    #[default]
    None,
    /// Finds out whether a fold is worth it.
    Check(need::Check),
    /// Computes the digest for this node's next round as the leader.
    Ask(Digest),
    /// Computes the digest for the answer to a leader's request.
    Answer(Digest, Sender, RawFoldRequest),
    /// Writes the checkpoint into a log.
    Make(make::Maker, LogSlot),
}

/// The state of the leader's checkpoint after a step of writing it.
enum DraftState {
    Unfinished,
    Complete,
    /// An entry did not fit, or a write has gone.
    Failed,
}

/// This node's part in the next fold, and its reports about earlier ones.
#[derive(Debug)]
pub(crate) struct Folds {
    status: Folding,
    need: need::Need,
    asked: Asked,
    changes: Changes,
    pub dropped: Dropped,
    /// The time of the next check or round. It stays set while that waits for the budget or for the present job.
    leads_at: Option<Instant>,
    /// The unsets that have come too late for the checkpoint, and the time of their report.
    late_unsets: SlotSet<EntrySlot>,
    reports_at: Option<Instant>,
    job: Job,
    install: Option<install::Install>,
    /// A checkpoint that has become complete during the installation of a lower one.
    next_install: Option<LogId>,
    /// The checkpoint of the member through which this node has joined.
    pub(super) checkpoint_of_seed: Option<LogId>,
    /// The slot at which the search for a log to evict continues, and whether one was evicted since the last checkpoint.
    next_evicted: LogSlot,
    has_evicted: bool,
    /// The scratch space of the jobs.
    marks: FoldMarks,
    ranks: Ranks,
}

impl Folds {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            status: Folding::default(),
            need: need::Need::default(),
            asked: Asked::new(limits.members as usize, now),
            changes: Changes::new(limits),
            dropped: Dropped::new(limits),
            leads_at: None,
            late_unsets: SlotSet::new(Store::entry_slots(limits)),
            reports_at: None,
            job: Job::None,
            install: None,
            next_install: None,
            checkpoint_of_seed: None,
            next_evicted: LogSlot::FIRST,
            has_evicted: false,
            marks: FoldMarks::new(limits),
            ranks: Ranks::new(limits),
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        Asked::memory_bytes(limits.members as usize)
            + Changes::memory_bytes(limits)
            + SlotSet::memory_bytes(Store::entry_slots(limits))
            + FoldMarks::memory_bytes(limits)
            + Ranks::memory_bytes(limits)
            + Dropped::memory_bytes(limits)
    }

    /// Whether a checkpoint is being installed.
    pub const fn is_installing(&self) -> bool {
        self.install.is_some()
    }

    /// Returns the name of the job in progress.
    #[cfg(feature = "sim-hooks")]
    pub const fn job_name(&self) -> Option<&'static str> {
        match self.job {
            _ if self.is_installing() => Some("installing"),
            Job::None => None,
            Job::Check(_) => Some("checking"),
            Job::Ask(_) | Job::Answer(..) => Some("comparing"),
            Job::Make(..) => Some("making"),
        }
    }

    pub const fn status(&self) -> Folding {
        self.status
    }

    /// Sets the timer for the next step, which the jobs then take.
    fn arm(&self, cx: &mut Context) {
        if let Some(at) = self.leads_at.into_iter().chain(self.reports_at).min() {
            cx.arm(Timer::Fold, at.max(cx.now()));
        }
    }

    /// Notes that a writer log has got an entry, or has a higher watermark.
    pub(super) fn note_log(&mut self, cx: &Context, log: LogSlot) {
        // Until this node has caught up, it receives old entries, whose ages tell when the log has changed.
        let at = if cx.life.has_caught_up() { cx.now() } else { self.changes.last(cx.now(), log) };
        self.note_change(log, at);
    }

    /// Notes that a log is released.
    pub(super) fn forget_log(&mut self, log: LogSlot) {
        self.note_change(log, Instant::EARLIEST);
        self.marks.folded.remove(log);
    }

    /// Notes the time of a change of a log. A checkpoint that is being made from that log is spoiled.
    fn note_change(&mut self, log: LogSlot, at: Instant) {
        self.changes.set(log, at);
        if let Job::Make(maker, _) = &mut self.job
            && self.marks.folded.contains(log)
        {
            maker.is_spoiled = true;
        }
    }

    /// Whether this node had the same logs as the leader of a checkpoint.
    fn has_confirmed(&self, checkpoint: LogId) -> bool {
        self.asked.confirmed == Some(checkpoint.nonce())
    }

    /// Whether this node has only just joined, and lacks the checkpoint of its seed. It must not unset a counter, set, maximum
    /// or minimum then: the unset would name a part of a total, and be dropped.
    pub(super) fn is_behind(&self, cx: &Context, installed: &Installed) -> bool {
        !cx.life.has_caught_up() && self.checkpoint_of_seed.is_some_and(|checkpoint| installed.awaits(checkpoint))
    }

    /// Ends the present fold, because a checkpoint has been installed.
    fn on_installed(&mut self) {
        self.status = Folding { checkpoints: self.status.checkpoints + 1, waits_for: None };
        (self.asked.question, self.leads_at, self.has_evicted) = (None, None, false);
        self.need.forget_refusal();
    }
}

impl States {
    /// Returns all that the jobs of a fold read, and their scratch space.
    const fn logs_and_marks<'a>(
        &'a mut self,
        cx: &'a Context,
        members: &'a Members,
    ) -> (Logs<'a>, &'a mut FoldMarks, &'a mut Ranks) {
        let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
        (Logs { keys, cx, members, changes: &self.folds.changes }, &mut self.folds.marks, &mut self.folds.ranks)
    }

    /// Notes that an entry has been stored.
    pub(super) fn note_entry(&mut self, cx: &Context, slot: EntrySlot) {
        let (log, id) = (self.store.get(slot).log(), self.store.stamp_of(slot).log());
        let is_header = id.kind().is_of_writer() && self.store.key(slot) == HEADER_KEY;
        if is_header {
            self.writers.note_era(id.era(), cx.now() - self.store.get(slot).born.age(cx.now()));
        }
        if is_header && let Job::Make(maker, _) = &mut self.folds.job {
            maker.note_new_log(id);
        }
        if id.kind().is_of_writer() {
            self.folds.note_log(cx, log);
        }
    }

    /// Notes that an entry of a shared key has taken effect, which may make a fold necessary, or change its input.
    pub(super) fn note_contribution(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        self.note_need(cx, members, Change::Stored);
        let (log, id) = (self.store.get(slot).log(), self.store.stamp_of(slot).log());
        if id.kind() == LogKind::Named {
            self.folds.note_change(log, cx.now());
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
    pub(super) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Refused);
    }

    /// Notes a change, and sets the timer if it is time to check for a fold.
    fn note_need(&mut self, cx: &mut Context, members: &Members, change: Change) {
        let folds = &mut self.folds;
        let is_due = folds.need.note(change, &self.store, &cx.params.limits, folds.status.waits_for.is_some());
        if is_due && folds.leads_at.is_none() {
            let wait = wait_before_leading(cx, members);
            folds.lead_after(cx, wait);
        }
    }

    /// Begins to write the checkpoint, as a hidden draft. No member and no snapshot gets a part of it.
    fn begin_checkpoint(&mut self, cx: &mut Context, members: &Members, id: LogId, horizon: Instant) {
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
    fn continue_checkpoint(
        &mut self,
        cx: &mut Context,
        members: &Members,
        mut maker: Maker,
        log: LogSlot,
        budget: &mut Budget,
    ) {
        if maker.is_spoiled {
            self.store.discard(log);
            self.jobs.wake(cx);
            return self.note_need(cx, members, Change::Other);
        }
        let mut scratch = self.take_scratch();
        let draft = loop {
            let (logs, marks, ranks) = self.logs_and_marks(cx, members);
            match maker.next(logs, marks, ranks, budget, &mut scratch) {
                Some(Next::Entry { key, len, nature }) => {
                    budget.spend(Budget::CHANGE);
                    let entry = NewEntry { key: key.as_bytes(), value: &scratch[..len], nature, ttl: None };
                    if self.append(cx, members, log, entry, Room::ToHold).is_err() {
                        break DraftState::Failed;
                    }
                }
                Some(Next::GiveUp) => break DraftState::Failed,
                Some(Next::Done) => break DraftState::Complete,
                None => break DraftState::Unfinished,
            }
        };
        self.scratch = scratch;
        match draft {
            DraftState::Unfinished => self.folds.job = Job::Make(maker, log),
            DraftState::Complete => {
                self.store.set_draft(None);
                if let Some((first, seal)) = self.store.first_after(log, 0).zip(self.store.last_up_to(log, u64::MAX)) {
                    self.store.gossip_from(first);
                    self.spread_own_entries(cx, members, seal, 0);
                }
                self.install_if_complete(cx, log);
            }
            DraftState::Failed => {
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
    pub(super) fn evict_for_checkpoint(&mut self, cx: &mut Context, id: LogId) -> bool {
        let (folds, keys) = self.folds_and_keys();
        let Some(log) = log_to_evict(keys, &folds.changes, cx.now(), cx.me.boot, id, &mut folds.next_evicted) else {
            return false;
        };
        let evicted = keys.store.log(log).id();
        folds.note_change(log, cx.now());
        // The leader has all that a member has confirmed, but values will differ until the checkpoint is complete.
        let is_own = keys.store.writer_of(evicted).is_some_and(|writer| writer.boot == cx.me.boot);
        folds.has_evicted = true;
        if is_own || !folds.has_confirmed(id) {
            self.garbage.report_later(log);
        }
        cx.counters.state_refused += 1;
        self.lacks_entries = true;
        self.gaps.forget_log(evicted);
        self.store.discard(log);
        self.jobs.wake(cx);
        true
    }
}
