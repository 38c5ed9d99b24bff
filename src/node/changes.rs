//! Reports membership changes to the other components of the node.
//!
//! The component `Members` notes each change here. As soon as a call into `Members` returns, the node reports the
//! changes to rumors, replicated state, averaging and fences.

use arrayvec::ArrayVec;

use crate::id::NodeId;
use crate::membership::{Form, LOCAL_SLOT};
use crate::node::Node;
use crate::time::Instant;

/// The maximum number of changes that one call into `Members` may note. An update changes one member, and may remove
/// other members from a full table.
const CHANGES_MAX: usize = 64;

/// A change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MembershipChange {
    /// A member has come up, or has begun another generation, for example after a restart.
    Up {
        /// The slot of the member.
        slot: u32,
        /// Whether the member was up before.
        was_up: bool,
    },
    /// A member has died or left.
    Down(NodeId),
    /// A member has been removed from the member table.
    Forgotten(NodeId),
    /// This node has begun another generation without a restart. The value is the former generation.
    Raised(u32),
    /// A process that had been absent since this time is a member again.
    Returned(Instant),
}

/// The membership changes that were not reported to the other components yet.
#[derive(Debug, Default)]
pub(super) struct Changes(ArrayVec<MembershipChange, CHANGES_MAX>);

impl Changes {
    /// Notes a change, to report it when the present call into `Members` returns.
    pub(super) fn note(&mut self, change: MembershipChange) {
        let noted = self.0.try_push(change);
        debug_assert!(noted.is_ok(), "more changes than one call may make");
    }

    /// Whether there is room for another [`MembershipChange::Forgotten`]. Half of the entries are reserved for the
    /// other kinds of changes.
    pub(super) const fn has_room(&self) -> bool {
        self.0.len() < CHANGES_MAX / 2
    }
}

impl Node {
    /// Reports the membership changes to the other components. Usually there are none.
    pub(super) fn report_changes(&mut self) {
        if !self.members.changes.0.is_empty() {
            self.report_all_changes();
        }
    }

    fn report_all_changes(&mut self) {
        let now = self.cx.now;
        let noted = self.members.changes.0.len();
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.changes += 1;
        }
        for at in 0..noted {
            let change = self.members.changes.0[at];
            if let Some(fences) = &mut self.fences {
                fences.on_change(&mut self.cx, &self.members, change);
            }
            if let MembershipChange::Up { was_up: false, .. } = change {
                self.rumors.hasten_ends(&mut self.cx, &self.members);
            }
            if self.cx.division.only_rumors {
                self.report_to_rumors(change);
                continue;
            }
            match change {
                MembershipChange::Up { slot, was_up } => {
                    let Some(id) = self.members.table.at(slot).map(|member| member.id) else { continue };
                    self.rumors.origin_up_or_down(&mut self.cx, id);
                    self.states.on_owner_up(&self.members, slot);
                    self.states.on_member_change(&mut self.cx, &self.members, Some(slot));
                    if !was_up {
                        self.averaging.neighbour_up(&mut self.cx, &self.members, slot);
                    }
                }
                MembershipChange::Down(id) => {
                    self.rumors.origin_up_or_down(&mut self.cx, id);
                    self.states.on_owner_down(&mut self.cx, id);
                    self.states.on_member_change(&mut self.cx, &self.members, None);
                }
                MembershipChange::Forgotten(id) => {
                    self.rumors.origin_up_or_down(&mut self.cx, id);
                    self.states.on_owner_forgotten(now, id);
                    self.states.on_member_change(&mut self.cx, &self.members, None);
                }
                MembershipChange::Returned(since) => self.states.on_member_return(since),
                MembershipChange::Raised(from) => {
                    self.states.renew_own_state(&mut self.cx, &self.members, from);
                    self.states.on_owner_up(&self.members, LOCAL_SLOT);
                    self.members.announce(&mut self.cx, LOCAL_SLOT, Form::Profile, None);
                }
            }
        }
        debug_assert_eq!(self.members.changes.0.len(), noted, "the other components never change the membership");
        self.members.changes.0.clear();
    }

    /// Reports a membership change on a rumor loop, where the other components have no work.
    fn report_to_rumors(&mut self, change: MembershipChange) {
        let id = match change {
            MembershipChange::Up { slot, .. } => self.members.table.at(slot).map(|member| member.id),
            MembershipChange::Down(id) | MembershipChange::Forgotten(id) => Some(id),
            MembershipChange::Raised(_) | MembershipChange::Returned(_) => None,
        };
        id.into_iter().for_each(|id| self.rumors.origin_up_or_down(&mut self.cx, id));
    }
}
