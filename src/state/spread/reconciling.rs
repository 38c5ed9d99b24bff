//! Remembers the failed owners of whose attributes members still hold different writes.
//!
//! While members exchange these, a key can move past every comparison of a log. An [omission](super::omissions) then
//! proves nothing.

use crate::state::store::{Log, LogKind};
use crate::types::{Instant, NodeId, Span};

/// The exchange counts as over after this many settle times without a differing write.
const QUIET_SETTLE_TIMES: u32 = 8;
/// The number of times that are kept. Owners that share one only wait longer.
const GROUPS: usize = 32;

/// The ends of the exchanges, by the owner's id.
#[derive(Debug)]
pub(in crate::state) struct Reconciling {
    differs_until: [Instant; GROUPS],
    /// Like `differs_until`, but only the writes that this node takes count. Otherwise peers would keep each other waiting.
    changes_until: [Instant; GROUPS],
}

impl Reconciling {
    pub const fn new() -> Self {
        Self { differs_until: [Instant::ZERO; GROUPS], changes_until: [Instant::ZERO; GROUPS] }
    }

    /// Notes that a peer holds another write of an attribute below this node's watermark, or has just taken one.
    pub fn note_difference(&mut self, now: Instant, settle: Span, owner: NodeId, is_taken_here: bool) {
        let until = now + settle * QUIET_SETTLE_TIMES;
        self.differs_until[group_of(owner)] = until;
        if is_taken_here {
            self.changes_until[group_of(owner)] = until;
        }
    }

    pub fn goes_on(&self, now: Instant, owner: NodeId) -> bool {
        now < self.differs_until[group_of(owner)]
    }

    /// Whether the pages of a log must have the flag LOST. A key may have moved into a range that the peer already has.
    pub fn may_omit_keys(&self, now: Instant, log: &Log) -> bool {
        !log.owner_is_up && log.id().kind() == LogKind::Named && now < self.changes_until[group_of(log.owner)]
    }
}

const fn group_of(owner: NodeId) -> usize {
    owner.as_u64() as usize % GROUPS
}
