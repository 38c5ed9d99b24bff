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
//! A fold passes through `need`, `votes`, `make` and `install`, in this order. `votes` is a pure state machine, and
//! `voting` connects it to the node.

mod digests;
mod dropped;
mod install;
mod installed;
mod kept;
mod lineage;
mod make;
mod need;
mod removed;
mod room;
#[cfg(test)]
mod tests;
mod votes;
mod voting;

pub(crate) use removed::EVERY_MISSING_MEMBER;

use super::States;
use super::disk::Ticket;
use super::shared::values::Held;
use super::shared::writer_logs::Role;
use super::store::{LogId, Stamp, Store};
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, NodeId};
use installed::Installed;
use votes::Votes;

/// The progress of folding, which compacts the logs of shared keys: see [`Node::folding`](crate::Node::folding).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Folding {
    /// The number of checkpoints that this process has installed.
    pub checkpoints: u64,
    /// The member for which a fold waits. It is unreachable, speaks a protocol version below 4, or has not confirmed
    /// the fold for a long time.
    pub waits_for: Option<NodeId>,
}

/// The installed [checkpoint](self) of this node, and its state as leader or voter of the next fold.
#[derive(Debug)]
pub(crate) struct Folds {
    installed: Installed,
    pub status: Folding,
    votes: Votes,
    /// The snapshot that will store this node's latest pledge on disk.
    pledge_ticket: Option<Ticket>,
    need: need::Need,
    /// Scratch space with a number for each log.
    per_log: Vec<u32>,
    dropped: dropped::Dropped,
    /// Whether the previous process passed all its entries on to a member before it stopped, and this one is not ready yet.
    pub has_handed_over: bool,
    /// Whether this node has started from a snapshot.
    pub is_restored: bool,
    /// The last time at which this node saw half of its cluster or less, so that the others could fold without it.
    pub in_minority_at: Option<Instant>,
}

impl Folds {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            installed: Installed::default(),
            status: Folding::default(),
            votes: Votes::new(limits.members as usize, now),
            pledge_ticket: None,
            need: need::Need::default(),
            per_log: Vec::with_capacity(Store::log_slots(limits)),
            dropped: dropped::Dropped::new(limits),
            has_handed_over: false,
            is_restored: false,
            in_minority_at: None,
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        Votes::memory_bytes(limits.members as usize)
            + Store::log_slots(limits) * size_of::<u32>()
            + dropped::Dropped::memory_bytes(limits)
    }

    /// Returns this node's pledges, the oldest first.
    pub(super) fn pledges(&self) -> &[votes::Pledge] {
        self.votes.pledges()
    }
}

impl States {
    /// See [`Installed::is`].
    pub(super) fn is_installed(&self, log: LogId) -> bool {
        self.folds.installed.is(log)
    }

    /// See [`Installed::is_pending`].
    pub(super) fn is_pending(&self, log: LogId) -> bool {
        self.folds.installed.is_pending(log)
    }

    /// See [`Installed::awaits`].
    pub(super) fn is_awaited(&self, log: LogId) -> bool {
        self.folds.installed.awaits(log)
    }

    /// See [`Installed::closes`].
    pub(super) fn is_closed(&self, log: LogId) -> bool {
        self.folds.installed.closes(log)
    }

    /// See [`Installed::voids`].
    pub(super) fn is_void(&self, log: LogId) -> bool {
        self.folds.installed.voids(&self.store, log)
    }

    /// See [`Installed::has_folded`].
    pub(super) fn is_folded(&self, write: &Stamp) -> bool {
        self.folds.installed.has_folded(&self.store, write)
    }

    /// See [`Installed::folded_version`].
    pub(super) fn folded_version(&self, log: LogId) -> u64 {
        self.folds.installed.folded_version(&self.store, log)
    }

    /// See [`Installed::last_generation`].
    pub(super) fn last_folded_generation(&self, owner: NodeId) -> u32 {
        self.folds.installed.last_generation(&self.store, owner)
    }

    /// Returns the proposed checkpoints that this node has agreed to, but not installed. When this node unsets a
    /// counter, maximum or minimum, it lists them as overwritten.
    pub(super) fn open_proposals(&self) -> impl Iterator<Item = LogId> + '_ {
        self.folds.pledges().iter().map(|pledge| pledge.proposal).filter(|proposal| self.is_pending(*proposal))
    }

    /// Returns the opening time ([era](LogId::era)) up to which this node has stopped writing its logs.
    pub(crate) const fn ended_era(&self) -> u32 {
        self.writers.ended_era
    }

    /// Stops writing this node's logs that a checkpoint covers.
    ///
    /// Also stops writing its log of unsets, unless the checkpoint is still pending and all of these unsets list it as
    /// overwritten. The next unset in that log would inherit their lists, and would be [reported as
    /// late](States::report_if_late).
    fn end_era(&mut self, checkpoint: LogId) {
        self.writers.end_era(checkpoint.era());
        let Some(id) = self.writers.open_log(Role::Unsets) else { return };
        let entries =
            self.store.find_log(id.owner, id.generation).into_iter().flat_map(|log| self.store.entries_after(log, 0));
        let is_covered =
            |held: &Held<'_>| self.is_pending(checkpoint) && held.named_stamps().any(|named| named.log() == checkpoint);
        if entries.filter_map(|slot| self.reader().held_at(slot)).any(|held| held.has_stamps() && !is_covered(&held)) {
            self.writers.finish(id);
        }
    }

    /// Whether this node has joined during or after a compaction, and may still lack the checkpoint or some of its
    /// input. It must not unset a counter, set, maximum or minimum then: the unset could miss the checkpoint, or remove
    /// additions that this node never saw.
    ///
    /// Being ready does not prove that it has the input, since its seed may have lacked it. So it also waits for as long
    /// as a leader asks for a vote that it cannot give.
    pub(super) fn is_behind_fold(&self, cx: &Context, members: &Members) -> bool {
        let (folds, has_pledged) = (&self.folds, self.open_proposals().next().is_some());
        if !cx.life.has_caught_up() {
            return has_pledged || self.writers.ended_era > folds.installed.id().map_or(0, LogId::era);
        }
        has_pledged && folds.votes.lacks_input(cx.now(), members.settle_time())
    }
}
