//! Remembers the failed owners of whose attributes members still hold different writes.
//!
//! While members exchange these, a key can move past every comparison of a log. An [omission](super::omissions) then
//! proves nothing.

use crate::types::{Instant, NodeId, Span};

/// The exchange counts as over after this many settle times without a differing write.
const QUIET_SETTLE_TIMES: u32 = 8;
/// The number of times that are kept. Owners that share one only wait longer.
const GROUPS: usize = 32;

/// The end of the exchange, by the owner's id.
#[derive(Debug)]
pub(in crate::state) struct Reconciling([Instant; GROUPS]);

impl Reconciling {
    pub const fn new() -> Self {
        Self([Instant::ZERO; GROUPS])
    }

    /// Notes that a peer holds another write of an attribute, below this node's watermark.
    pub fn note_difference(&mut self, now: Instant, settle: Span, owner: NodeId) {
        self.0[owner.as_u64() as usize % GROUPS] = now + settle * QUIET_SETTLE_TIMES;
    }

    pub fn goes_on(&self, now: Instant, owner: NodeId) -> bool {
        now < self.0[owner.as_u64() as usize % GROUPS]
    }
}
