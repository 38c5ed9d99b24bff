//! Passes membership changes from `Members` to the other components, as soon as a call into `Members` returns.

use super::Node;
use crate::context::FingerprintKind;
use crate::context::Sender;
use crate::members::LOCAL_SLOT;
use crate::members::table::MembershipChange;
use crate::members::updates::queue::Form;
use crate::rumors::messages::rumor_ends::RawRumorEnd;
use crate::state::MemberRequests;
use crate::state::announcements::{Announcement, EVERY_MISSING_MEMBER};

impl Node {
    /// Reports the membership changes to the other components. Usually there are none.
    #[inline]
    pub(super) fn report_changes(&mut self) {
        if !self.members.changes.noted().is_empty() {
            self.report_noted_changes();
        }
    }

    #[inline(never)]
    fn report_noted_changes(&mut self) {
        let noted = self.members.changes.noted().len();
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.note_members(self.cx.is_member() && self.members.roster.up_len() > 0);
        }
        self.questions.on_member_change(&mut self.cx);
        for at in 0..noted {
            let change = self.members.changes.noted()[at];
            if let Some(fences) = &mut self.fences {
                fences.on_change(&mut self.cx, &self.members, change);
            }
            if let MembershipChange::Up { slot, was_up: false } = change {
                // Walks that failed while the member was away say nothing about what it has.
                if let Some(member) = self.members.table.at(slot) {
                    self.cx.differences.forget(FingerprintKind::Rumors, || (slot, member.boot));
                }
                self.rumors.hasten_ends(&mut self.cx, &self.members);
            }
            if self.cx.division.only_rumors {
                self.report_to_rumors(change);
                continue;
            }
            match change {
                MembershipChange::Up { slot, was_up } => {
                    let Some(id) = self.members.table.at(slot).map(|member| member.id) else { continue };
                    self.rumors.origin_up_or_down(&mut self.cx, &self.members, id);
                    let generation = self.members.table.get(slot).incarnation.generation();
                    self.states.emit_owner_changed(&mut self.cx, id, Some(generation));
                    self.states.on_owner_up(&mut self.cx, &self.members, slot);
                    self.states.on_member_change(&mut self.cx, &self.members);
                    self.tell_if_stranded(slot);
                    if !was_up {
                        self.states.ask_newcomer_for_ages(&mut self.cx);
                        self.averaging.neighbour_up(&mut self.cx, &self.members, slot);
                    }
                }
                MembershipChange::Down(id) => {
                    self.rumors.origin_up_or_down(&mut self.cx, &self.members, id);
                    self.states.emit_owner_changed(&mut self.cx, id, None);
                    self.states.on_owner_down(&mut self.cx, &self.members, id);
                    self.states.on_member_change(&mut self.cx, &self.members);
                }
                MembershipChange::Forgotten(id, _) => {
                    self.rumors.origin_up_or_down(&mut self.cx, &self.members, id);
                    self.states.emit_owner_changed(&mut self.cx, id, None);
                    self.states.on_owner_forgotten(&mut self.cx, id);
                    self.states.on_member_change(&mut self.cx, &self.members);
                }
                MembershipChange::Replaced(id, boot) => self.states.on_process_replaced(&self.cx, id, boot),
                MembershipChange::Raised(from) => {
                    self.states.renew_own_state(&mut self.cx, &self.members, from);
                    self.states.on_owner_up(&mut self.cx, &self.members, LOCAL_SLOT);
                    self.members.announce(&mut self.cx, LOCAL_SLOT, Form::Profile, None);
                }
            }
        }
        debug_assert_eq!(self.members.changes.noted().len(), noted, "the other components never change the membership");
        self.members.changes.clear();
        self.states.work_ahead(&mut self.cx, &self.members);
    }

    /// Reports a membership change in an event loop that handles only rumors.
    fn report_to_rumors(&mut self, change: MembershipChange) {
        let id = match change {
            MembershipChange::Up { slot, .. } => self.members.table.at(slot).map(|member| member.id),
            MembershipChange::Down(id) | MembershipChange::Forgotten(id, _) => Some(id),
            MembershipChange::Raised(_) | MembershipChange::Replaced(..) => None,
        };
        if let Some(id) = id {
            self.rumors.origin_up_or_down(&mut self.cx, &self.members, id);
        }
    }

    /// Carries out the membership changes that the replicated state has requested, such as the end of joining.
    #[inline]
    pub(super) fn serve_state_requests(&mut self) {
        if !self.states.requests.is_empty() {
            self.serve_waiting_requests();
        }
    }

    /// Processes the last rumors of origins that have gone, and tells all members if this node has missed very many.
    pub(super) fn on_ends(&mut self, sender: Sender, ends: &[RawRumorEnd]) {
        let has_missed_many = self.rumors.on_ends(&mut self.cx, &self.members, sender, ends);
        if has_missed_many && !self.cx.division.only_rumors {
            let announced = self.states.announce(&mut self.cx, &self.members, Announcement::LongSeparation);
            self.cx.counters.state_refused += u64::from(announced.is_err());
        }
    }

    #[cold]
    fn serve_waiting_requests(&mut self) {
        let MemberRequests { raise_above, copied, announced } = core::mem::take(&mut self.states.requests);
        for (what, given_at) in announced {
            match what {
                Announcement::Removed(id) if id != EVERY_MISSING_MEMBER => self.members.give_up_absent(&self.cx, id),
                // A later process cannot tell who was missing at the time.
                Announcement::Removed(_) | Announcement::LongSeparation if given_at < self.cx.me.started_at => {}
                Announcement::Removed(_) => self.give_up_missing(given_at),
                Announcement::LongSeparation => self.rumors.on_long_separation(&mut self.cx),
            }
        }
        if let Some(generation) = raise_above {
            self.members.raise_above_generation(&mut self.cx, generation);
        }
        if let Some(copied) = copied {
            self.finish_joining(copied);
        }
    }
}
