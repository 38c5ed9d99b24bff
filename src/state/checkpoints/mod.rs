//! *Folds* the logs of former writers into a checkpoint when the store needs their room.
//!
//! A fold cannot be undone, so it does not depend on a timer or on one node's view. All members confirm it first. If the
//! two sides of a partition fold all the same, one checkpoint replaces the other whole, and they are never added up.
//! Every writer's log of an era up to that of the checkpoint is *void*, whoever brings it, unless the checkpoint keeps
//! it. `models/` checks these rules, and `docs/protocol.md` specifies them.
//!
//! - `need`: decides whether a fold is needed, and up to which era
//! - `digests`: sums up what a fold would be made from, so that members can compare it
//! - `lead`: proposes a checkpoint, and collects the votes
//! - `pledges`: remembers the proposals that this node has agreed to
//! - `vote`: answers the leader
//! - `removed`: ends the wait for a member that an operator has removed
//! - `make`: writes the checkpoint
//! - `room`: makes room for a checkpoint in a full store
//! - `install`: takes a complete checkpoint in place of the logs that it replaces
//! - `dropped`: reports the writes that came too late for it

mod digests;
mod dropped;
mod install;
mod lead;
mod make;
mod need;
mod pledges;
mod removed;
mod room;
mod vote;

use super::States;
use super::disk::Ticket;
use super::encoding::{Checkpoint, Fate};
use super::store::{LogId, LogKind, Stamp, Store};
use crate::bounded::boxed_slice;
use crate::config::Limits;
use crate::types::{Instant, NodeId};

/// The state of the folding at a node: see [`Node::folding`](crate::Node::folding).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Folding {
    /// The number of checkpoints that this process has installed.
    pub checkpoints: u64,
    /// The member for which a fold waits. It is absent, runs an earlier build, or has not confirmed the fold for long.
    pub waits_for: Option<NodeId>,
}

/// The checkpoint of this node, and its part in making the next one.
#[derive(Debug)]
pub(crate) struct Folds {
    installed: Option<Checkpoint>,
    pub status: Folding,
    pub pledges: pledges::Pledges,
    /// The snapshot that has the last pledge.
    pledge_ticket: Option<Ticket>,
    /// This node's proposal, if it leads a fold.
    leading: Option<lead::Leading>,
    /// The number of proposals that this process has made.
    proposals: u32,
    /// The vote of each member on this node's proposal, by slot.
    votes: Box<[lead::Vote]>,
    /// The time of the last request of another leader.
    asked_at: Option<Instant>,
    /// The time before which this node does not compute the digests for a request again.
    checks_from: Instant,
    need: need::Need,
    /// For each log, the number of entries that a fold would free.
    gains: Vec<u32>,
    dropped: dropped::Dropped,
    /// The era of a checkpoint that a rival has replaced here, and the time of that.
    replaced_rival: Option<(u32, Instant)>,
    /// Whether everything that this node holds was handed over to members when its former process stopped.
    pub has_handed_over: bool,
    /// Whether this node has started from a snapshot.
    pub is_restored: bool,
    /// Whether this node is [ready](crate::Node::is_ready), and so holds all that the folds before its join were made
    /// from.
    pub has_caught_up: bool,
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

    /// Whether a log is that of a checkpoint which does not count yet, because it is not complete.
    pub(super) fn is_pending(&self, log: LogId) -> bool {
        log.kind() == LogKind::Checkpoint && !self.is_installed(log)
    }

    /// Whether a log is that of a checkpoint which this node would install if it had all of it.
    pub(super) fn is_awaited(&self, log: LogId) -> bool {
        self.is_pending(log) && !self.is_void(log)
    }

    /// Whether the installed checkpoint covers the era of a log. Its writer has finished it, unless it was long absent.
    pub(super) fn is_closed(&self, log: LogId) -> bool {
        self.folds.installed.is_some_and(|installed| log.era() <= installed.id.era())
    }

    /// Whether the installed checkpoint has replaced a log, so that this node takes nothing of it.
    pub(super) fn is_void(&self, log: LogId) -> bool {
        let Some(installed) = self.folds.installed.filter(|_| self.is_closed(log)) else { return false };
        match log.kind() {
            LogKind::Named => false,
            LogKind::Checkpoint => installed.id.outranks(log),
            LogKind::Values | LogKind::Totals => {
                self.store.find_log(log.owner, log.life).is_none()
                    && installed.line_of(&self.store, log).is_none_or(|line| line.fate == Fate::Folded)
            }
        }
    }

    /// Whether the installed checkpoint stands for a write to a total.
    pub(super) fn is_folded(&self, write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Named => self.folds.installed.is_some_and(|installed| {
                installed.seal.named_lines > 0 && write.version <= installed.version_of(&self.store, write.log())
            }),
            LogKind::Values => false,
            LogKind::Totals | LogKind::Checkpoint => self.is_void(write.log()),
        }
    }

    /// Returns the version up to which the installed checkpoint stands for a log that is not held.
    pub(super) fn folded_version(&self, log: LogId) -> u64 {
        let installed = self.folds.installed.filter(|_| log.kind().is_of_writer() && self.is_void(log));
        installed.map_or(0, |installed| installed.version_of(&self.store, log))
    }

    /// Returns the highest generation of a name whose totals the installed checkpoint has folded, or 0.
    pub(super) fn last_folded_life(&self, owner: NodeId) -> u32 {
        let Some(installed) = self.folds.installed.filter(|installed| installed.seal.named_lines > 0) else { return 0 };
        let lines = (0..installed.seal.lines).map_while(|index| installed.line(&self.store, index));
        lines.filter(|line| line.upto.owner == owner).map(|line| line.upto.life).max().unwrap_or(0)
    }
}
