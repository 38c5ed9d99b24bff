//! Compacts the logs of former writers of shared keys when the store runs short of room.
//!
//! A sum cannot be taken apart again, so [totals](crate::state::shared) are added up only after all members have
//! agreed. If both sides of a partition fold nevertheless, one checkpoint wins whole, and they are never added. Values
//! and sets are not copied: their logs stay while they have content, which the number of keys bounds. So a fold is
//! cheap, and these writes keep their writers. `models/` checks the rules, and `docs/protocol.md` specifies them.
//!
//! # Terms
//! - *Fold*: the compaction of all writer logs up to an [era](LogId::era). One member, the *leader*, proposes it and
//!   collects votes.
//! - *Checkpoint*: the result. It is a log with one merged total for each key, and a manifest of its source logs.
//! - *Pledge*: a member's promise to list a proposed checkpoint as a target in its unsets (see `votes`).
//! - *Closed* log: the installed checkpoint covers its era. *Void* log: that checkpoint has also replaced it.
//! - *Absent* member: not up, but perhaps still running with writes that no other member has.
//!
//! # Where to look
//! | step | rules |
//! |---|---|
//! | Is a fold needed, and up to which era? | `need` |
//! | Who leads it, and when do all agree? | `votes`, with the `digests` that members compare |
//! | What does the checkpoint contain? | `make`, with `kept` and `lineage` |
//! | Which writes are lost by it? | `dropped` |
//! | Which entries of sets can go afterwards? | `spent_sets` |
//!
//! These read the store and return a decision. `voting`, `connect` and `install` carry it out. All that passes over the
//! store is a [job](super::jobs), and one of these runs at a time.

mod connect;
mod digests;
mod dropped;
#[cfg(test)]
mod fixture;
mod install;
mod kept;
mod lineage;
mod make;
mod need;
mod removed;
#[cfg(test)]
mod tests;
mod votes;
mod voting;

pub(crate) use removed::EVERY_MISSING_MEMBER;
pub(super) use removed::REMOVED_PREFIX;

use super::disk::Ticket;
use super::installed::Installed;
use super::messages::fold_request::RawFoldRequest;
use super::store::{LogId, Store};
use crate::bounded::{LogSlot, boxed_slice};
use crate::config::Limits;
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::types::{Instant, NodeId};
use digests::{Digests, Watch};
pub(crate) use dropped::Dropped;
use kept::FoldMarks;
use lineage::Eras;
use votes::Votes;

/// The progress of folding, which compacts the logs of shared keys: see [`Node::folding`](crate::Node::folding).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Folding {
    /// The number of checkpoints that this process has installed.
    pub checkpoints: u64,
    /// The member for which a fold waits. It is unreachable, or has not confirmed
    /// the fold for a long time.
    pub waits_for: Option<NodeId>,
}

/// The pass over the store on which the next step of a fold waits.
#[derive(Debug, Default)]
#[expect(clippy::large_enum_variant, reason = "there is only one, and nothing is allocated after the start")]
enum Job {
    #[default]
    None,
    /// Finds out whether this node should propose a fold.
    Check(need::Check),
    /// Computes the digests for this node's next round as the leader.
    Lead(Digests),
    /// Computes the digests for the answer to a leader's request.
    Vote(Digests, Sender, RawFoldRequest),
    /// Writes the checkpoint into a log.
    Make(make::Maker, LogSlot),
}

/// This node's part in the next fold, and its reports about earlier ones.
#[derive(Debug)]
pub(crate) struct Folds {
    status: Folding,
    need: need::Need,
    votes: Votes,
    /// The snapshot that will store this node's latest pledge on disk.
    pledge_ticket: Option<Ticket>,
    pub dropped: Dropped,
    /// Whether the timer has fired, and its step waits for the budget or for the present job.
    is_due: bool,
    job: Job,
    /// The number of passes for the digests of a leader.
    passes: u64,
    install: Option<install::Install>,
    /// A checkpoint that has become complete during the installation of a lower one.
    next_install: Option<LogId>,
    /// The slot at which the search for a log to evict continues.
    next_evicted: LogSlot,
    /// The scratch space of the jobs.
    marks: FoldMarks,
    gains: Box<[u32]>,
    eras: Eras,
}

impl Folds {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            status: Folding::default(),
            need: need::Need::default(),
            votes: Votes::new(limits.members as usize, now),
            pledge_ticket: None,
            dropped: Dropped::new(limits),
            is_due: false,
            job: Job::None,
            passes: 0,
            install: None,
            next_install: None,
            next_evicted: LogSlot::FIRST,
            marks: FoldMarks::new(limits),
            gains: boxed_slice(Store::log_slots(limits), 0),
            eras: Eras::new(limits),
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        Votes::memory_bytes(limits.members as usize)
            + Store::log_slots(limits) * size_of::<u32>()
            + FoldMarks::memory_bytes(limits)
            + Eras::memory_bytes(limits)
            + Dropped::memory_bytes(limits)
    }

    /// Whether a checkpoint is being installed.
    pub const fn is_installing(&self) -> bool {
        self.install.is_some()
    }

    /// Returns the name of the job in progress.
    #[cfg(feature = "sim")]
    pub const fn job_name(&self) -> Option<&'static str> {
        match self.job {
            _ if self.is_installing() => Some("installing"),
            Job::None => None,
            Job::Check(_) => Some("checking"),
            Job::Lead(_) | Job::Vote(..) => Some("comparing"),
            Job::Make(..) => Some("making"),
        }
    }

    /// Returns the watch of the job that reads the input of a fold, if one runs.
    const fn watch(&mut self) -> Option<&mut Watch> {
        match &mut self.job {
            Job::None | Job::Check(_) => None,
            Job::Lead(digests) | Job::Vote(digests, ..) => Some(&mut digests.watch),
            Job::Make(maker, _) => Some(&mut maker.watch),
        }
    }

    /// Notes that a log has got an entry, has a higher watermark, or has gone.
    pub(super) const fn note_log(&mut self, log: LogId) {
        if let Some(watch) = self.watch() {
            watch.note_log(log);
        }
    }

    pub const fn status(&self) -> Folding {
        self.status
    }

    /// Returns this node's pledges, the oldest first.
    pub(super) fn pledges(&self) -> &[votes::Pledge] {
        self.votes.pledges()
    }

    /// Returns the proposed checkpoints that this node has agreed to, but not installed. When this node unsets a
    /// counter, maximum or minimum, it lists them as overwritten.
    pub(super) fn open_proposals<'a>(&'a self, installed: &'a Installed) -> impl Iterator<Item = LogId> + Clone + 'a {
        self.pledges().iter().map(|pledge| pledge.proposal).filter(|proposal| installed.is_pending(*proposal))
    }

    /// Whether this node has joined during or after a compaction, and may still lack the checkpoint or some of its
    /// input. It must not unset a counter, set, maximum or minimum then: the unset could miss the checkpoint, or remove
    /// additions that this node never saw.
    ///
    /// Being ready does not prove that it has the input, since its seed may have lacked it. So it also waits for as long
    /// as a leader asks for a vote that it cannot give.
    pub(super) fn is_behind(&self, cx: &Context, members: &Members, installed: &Installed, ended_era: u32) -> bool {
        let has_pledged = self.open_proposals(installed).next().is_some();
        if !cx.life.has_caught_up() {
            return has_pledged || ended_era > installed.id().map_or(0, LogId::era);
        }
        has_pledged && self.votes.lacks_input(cx.now(), members.settle_time())
    }

    /// Ends the present fold, because a checkpoint has been installed.
    fn on_installed(&mut self, checkpoint: LogId) {
        self.status = Folding { checkpoints: self.status.checkpoints + 1, waits_for: None };
        self.votes.on_installed(checkpoint);
    }
}
