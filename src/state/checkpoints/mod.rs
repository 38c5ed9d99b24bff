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
//! - *Pledge*: a member's promise to list a proposed checkpoint as a target in its unsets (see `pledges`).
//! - *Closed* log: the installed checkpoint covers its era. *Void* log: that checkpoint has also replaced it.
//! - *Absent* member: not up, but perhaps still running with writes that no other member has.
//!
//! A fold passes through `need`, `lead`, `vote`, `make` and `install`, in this order.

mod digests;
mod dropped;
mod install;
mod lead;
mod lineage;
mod make;
mod need;
mod pledges;
mod removed;
mod room;
mod vote;

pub(crate) use removed::EVERY_MISSING_MEMBER;

use super::States;
use super::disk::Ticket;
use super::encoding::{Checkpoint, Fate};
use super::store::{LogId, LogKind, Stamp, Store};
use crate::bounded::boxed_slice;
use crate::config::Limits;
use crate::types::{Instant, NodeId};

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
    installed: Option<Checkpoint>,
    pub status: Folding,
    pub pledges: pledges::Pledges,
    /// The snapshot that will store this node's latest agreement to a proposed checkpoint on disk.
    pledge_ticket: Option<Ticket>,
    /// This node's proposal, if it leads a fold.
    leading: Option<lead::Leading>,
    /// The number of proposals that this process has made.
    proposals: u32,
    /// The vote of each member on this node's proposal, by slot.
    votes: Box<[lead::Vote]>,
    /// The time of the last request of another leader.
    asked_at: Option<Instant>,
    /// A rate limit: the earliest time at which this node computes digests for a leader again.
    checks_from: Instant,
    need: need::Need,
    /// For each log, the number of entries that a compaction would free.
    gains: Vec<u32>,
    dropped: dropped::Dropped,
    /// The last checkpoint that lost here against a concurrent one: the opening time up to which it covered logs, and
    /// the time at which it lost.
    replaced_rival: Option<(u32, Instant)>,
    /// Whether the previous process passed all its entries on to a member before it stopped, and this one is not ready yet.
    pub has_handed_over: bool,
    /// Whether this node has started from a snapshot.
    pub is_restored: bool,
    /// Whether this node is [ready](crate::Node::is_ready), and so has the results of all folds before its join.
    pub has_caught_up: bool,
    /// The last time at which this node saw half of its cluster or less, so that the others could fold without it.
    pub in_minority_at: Option<Instant>,
}

impl Folds {
    pub(super) fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            installed: None,
            status: Folding::default(),
            pledges: pledges::Pledges::default(),
            pledge_ticket: None,
            leading: None,
            proposals: 0,
            votes: boxed_slice(limits.members as usize, lead::Vote::None),
            asked_at: None,
            checks_from: now,
            need: need::Need::default(),
            gains: Vec::with_capacity(Store::log_slots(limits)),
            dropped: dropped::Dropped::new(limits),
            replaced_rival: None,
            has_handed_over: false,
            is_restored: false,
            has_caught_up: false,
            in_minority_at: None,
        }
    }

    pub(super) const fn memory_bytes(limits: &Limits) -> usize {
        limits.members as usize * size_of::<lead::Vote>()
            + Store::log_slots(limits) * size_of::<u32>()
            + dropped::Dropped::memory_bytes(limits)
    }

    /// Returns the id of the installed checkpoint.
    fn checkpoint(&self) -> Option<LogId> {
        self.installed.map(|installed| installed.id)
    }
}

impl States {
    /// Whether a log is that of the installed checkpoint.
    pub(super) fn is_installed(&self, log: LogId) -> bool {
        self.folds.checkpoint() == Some(log)
    }

    /// Whether a log is a checkpoint that is not installed here.
    pub(super) fn is_pending(&self, log: LogId) -> bool {
        log.kind() == LogKind::Checkpoint && !self.is_installed(log)
    }

    /// Whether a log is a checkpoint that this node would install once it is complete.
    pub(super) fn is_awaited(&self, log: LogId) -> bool {
        self.is_pending(log) && !self.is_void(log)
    }

    /// Whether a log is *closed*: it was opened no later than the time up to which the installed checkpoint compacts
    /// logs. Only a writer that was cut off for a long time still writes to such a log.
    pub(super) fn is_closed(&self, log: LogId) -> bool {
        self.folds.installed.is_some_and(|installed| log.era() <= installed.id.era())
    }

    /// Whether a log is *void*: the installed checkpoint has replaced it, so its pages are ignored.
    pub(super) fn is_void(&self, log: LogId) -> bool {
        let Some(installed) = self.folds.installed.filter(|_| self.is_closed(log)) else { return false };
        match log.kind() {
            LogKind::Named => false,
            LogKind::Checkpoint => installed.id.outranks(log),
            LogKind::Values | LogKind::Totals => {
                self.store.find_log(log.owner, log.generation).is_none()
                    && installed.line_of(&self.store, log).is_none_or(|line| line.fate == Fate::Folded)
            }
        }
    }

    /// Whether the installed checkpoint has replaced this write to a counter, maximum or minimum.
    pub(super) fn is_folded(&self, write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Named => self.folds.installed.is_some_and(|installed| {
                installed.seal.named_lines > 0 && write.version <= installed.version_of(&self.store, write.log())
            }),
            LogKind::Values => false,
            LogKind::Totals | LogKind::Checkpoint => self.is_void(write.log()),
        }
    }

    /// Returns the version up to which the installed checkpoint includes a writer's log that it has replaced. Returns 0
    /// for all other logs.
    pub(super) fn folded_version(&self, log: LogId) -> u64 {
        let installed = self.folds.installed.filter(|_| log.kind().is_of_writer() && self.is_void(log));
        installed.map_or(0, |installed| installed.version_of(&self.store, log))
    }

    /// Returns the highest generation of a member among the source logs of the installed checkpoint, or 0.
    pub(super) fn last_folded_generation(&self, owner: NodeId) -> u32 {
        let Some(installed) = self.folds.installed.filter(|installed| installed.seal.named_lines > 0) else { return 0 };
        let lines = (0..installed.seal.lines).map_while(|index| installed.line(&self.store, index));
        lines.filter(|line| line.upto.owner == owner).map(|line| line.upto.life).max().unwrap_or(0)
    }
}
