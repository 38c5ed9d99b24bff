//! Compacts the logs of former writers of shared keys when the store runs short of room.
//!
//! A sum cannot be taken apart again, so only those [totals](crate::state::shared) are added up that nobody can change any
//! more. If both sides of a partition fold nevertheless, one checkpoint wins whole, and they are never added. Values and sets
//! are not copied: their logs stay while they have content. `models/` checks the rules, and `docs/protocol.md` specifies them.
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
//! | Which logs does it take? | `horizon` and `selection` |
//! | Who leads it, and do all have these logs? | `question`, with the `digest` that members compare |
//! | What does the checkpoint contain? | `make`, with `lineage` |
//! | What becomes of an unset that the leader lacked? | `checksums` |
//! | Which writes are lost by it? | `dropped` |
//!
//! `connect` and `install` carry out the decisions. All that passes over the store is a [job](super::jobs), and one of
//! these runs at a time.

mod checksums;
mod connect;
mod digest;
mod dropped;
#[cfg(test)]
mod fixture;
mod horizon;
mod install;
mod lineage;
mod make;
mod need;
mod question;
mod selection;

use super::States;
use super::installed::Installed;
use super::messages::fold_request::RawFoldRequest;
use super::reader::Reader;
use super::store::{LogId, Store};
use crate::bounded::{EntrySlot, LogSlot, SlotSet};
use crate::config::Limits;
use crate::context::{Context, Sender, Timer};
use crate::members::Members;
use crate::types::{Instant, NodeId};
use digest::Digest;
pub(crate) use dropped::Dropped;
use horizon::{Changes, Logs};
use lineage::Ranks;
use question::Asked;
use selection::FoldMarks;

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
    pub(super) fn note_log(&mut self, cx: &Context, log: LogSlot, id: LogId) {
        self.note_change(log, id, if cx.life.has_caught_up() { cx.now() } else { self.changes.last(cx.now(), log) });
    }

    /// Notes that a log is released.
    pub(super) fn forget_log(&mut self, log: LogSlot, id: LogId) {
        self.note_change(log, id, Instant::EARLIEST);
        self.marks.folded.remove(log);
    }

    fn note_change(&mut self, log: LogSlot, id: LogId, at: Instant) {
        self.changes.set(log, at);
        if let Job::Make(maker, _) = &mut self.job {
            maker.note_log(id, self.marks.folded.contains(log), false);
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
    ) -> (Logs<'a>, (&'a mut FoldMarks, &'a mut Ranks)) {
        let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
        (Logs { keys, cx, members, changes: &self.folds.changes }, (&mut self.folds.marks, &mut self.folds.ranks))
    }
}
