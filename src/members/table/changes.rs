//! Notes membership changes until the node reports them to the other components.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::types::{BootId, NodeId};

/// The maximum number of changes that one call into `Members` may note. An update changes one member, and may remove
/// other members from a full table.
const CHANGES_MAX: usize = 64;

/// A change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChange {
    /// A member has come up, or has begun another generation, for example after a restart.
    Up {
        /// The slot of the member.
        slot: MemberSlot,
        /// Whether the member was up before.
        was_up: bool,
    },
    /// A member has died or left.
    Down(NodeId),
    /// A member has been removed from the member table, where it had this slot.
    Forgotten(NodeId, MemberSlot),
    /// This node has begun another generation without a restart. The value is the former generation.
    Raised(u32),
    /// Another process of the same name has taken the place of this one in the member table.
    Replaced(NodeId, BootId),
}

/// The membership changes that were not reported to the other components yet.
#[derive(Debug, Default)]
pub(crate) struct Changes(ArrayVec<MembershipChange, CHANGES_MAX>);

impl Changes {
    /// Records a change. The node reports it when the current call into `Members` returns.
    pub(crate) fn note(&mut self, change: MembershipChange) {
        let noted = self.0.try_push(change);
        debug_assert!(noted.is_ok(), "more changes than one call may make");
    }

    /// Whether there is room for another [`MembershipChange::Forgotten`]. Half of the entries are reserved for the
    /// other kinds of changes.
    pub(crate) const fn has_room(&self) -> bool {
        self.0.len() < CHANGES_MAX / 2
    }

    /// Returns the changes that were noted, in their order.
    pub(crate) fn noted(&self) -> &[MembershipChange] {
        &self.0
    }

    /// Forgets the changes, because they were reported.
    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}
