//! Remembers the members that have gone down while a vote of this node for their fence was valid.

use crate::bounded::{Deadlines, MemberSlot};
use crate::types::Instant;

/// The slots of these members, by the time at which they went down. Some may have returned, or given their slots to others,
/// and the votes for others have expired.
#[derive(Debug)]
pub(super) struct LostHolders(Deadlines<MemberSlot>);

impl LostHolders {
    pub fn new(members: usize) -> Self {
        Self(Deadlines::new(members))
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Deadlines::memory_bytes(members)
    }

    pub fn add(&mut self, slot: MemberSlot, down_at: Instant) {
        self.0.set(slot, down_at);
    }

    /// Returns a time before which no such member went down. It is exact after a complete [`LostHolders::prune`].
    pub fn first_down_at(&self) -> Option<Instant> {
        self.0.first().map(|(down_at, _)| down_at)
    }

    /// Removes up to `most` members from the front, until `is_holder` accepts one. Returns whether that is complete.
    pub fn prune(&mut self, most: u32, is_holder: impl Fn(MemberSlot) -> bool) -> bool {
        for _ in 0..most {
            let Some((_, slot)) = self.0.first().filter(|(_, slot)| !is_holder(*slot)) else { return true };
            self.0.cancel(slot);
        }
        false
    }
}
