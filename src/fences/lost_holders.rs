//! Remembers the members that have gone down while a vote of this node for their fence was valid.

use crate::bounded::{MemberSlot, SlotSet};
use crate::types::Instant;

/// The slots of these members. Some may have returned, or given their slots to others.
#[derive(Debug)]
pub(super) struct LostHolders {
    slots: SlotSet<MemberSlot>,
    /// The time by which all these votes have expired.
    until: Instant,
}

impl LostHolders {
    pub fn new(members: usize) -> Self {
        Self { slots: SlotSet::new(members), until: Instant::ZERO }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        SlotSet::memory_bytes(members)
    }

    /// Adds a member whose vote binds this node until `until`.
    pub fn add(&mut self, now: Instant, slot: MemberSlot, until: Instant) {
        if now >= self.until {
            self.slots.clear();
        }
        self.slots.insert(slot);
        self.until = self.until.max(until);
    }

    /// Whether `wanted` holds for any of the slots.
    pub fn any(&self, now: Instant, wanted: impl Fn(MemberSlot) -> bool) -> bool {
        now < self.until && self.slots.iter().any(wanted)
    }
}
