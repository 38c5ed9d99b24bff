//! Delays declaring a member of another zone dead if this node may only have lost its route to that zone.
//!
//! An indirect probe has one intermediate hop. If two routes fail at once, no helper may reach a live member, although
//! the cluster is connected. For far zones, [`crate::members::zones::contacts`] detects that, but needs time.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::probes::in_flight::Probe;
use crate::members::table::LOCAL_SLOT;
use crate::members::zones::reach::Route;
use crate::members::zones::zone::Zone;

impl Members {
    /// Returns the suspect's zone if it is not this node's, and has sent nothing since the suspicion began. Returns
    /// `None` for another large zone whose route is already known to be bad.
    pub(in crate::members) fn silent_zone_of(&self, suspect: MemberSlot) -> Option<&Zone> {
        let is_elsewhere = self.zones.position(suspect) != self.zones.position(LOCAL_SLOT);
        let is_open = is_elsewhere && (!self.zones.is_far(suspect) || self.zones.route(suspect) == Route::Direct);
        self.zones.get(suspect).filter(|zone| is_open && zone.received_at < self.suspicion(suspect).since)
    }

    /// If the suspect's zone is silent, probes two other members of it, to learn whether helpers reach the zone.
    pub(super) fn check_silent_zone(&mut self, cx: &mut Context, suspect: MemberSlot) {
        if self.silent_zone_of(suspect).is_some() {
            self.probe_two_beside(cx, suspect);
        }
    }

    /// Whether the suspect's own zone should declare it dead instead: only helpers reach that zone, and it has another
    /// member that is up and that this node does not accuse.
    pub(super) fn leaves_verdict_to_zone(&self, suspect: MemberSlot) -> bool {
        let itself = u32::from(self.zones.takes_part(suspect) && !self.zones.is_accused(suspect));
        self.silent_zone_of(suspect)
            .is_some_and(|zone| zone.heard_by_helper_at > zone.received_at && zone.unaccused_count() > itself)
    }

    /// Returns a helper that did not respond and is in neither this node's zone nor the target's. Returns one only if
    /// the target's zone is silent and all nacks came from this node's zone, whose members may share one bad route.
    fn silent_helper_at_third_site(&self, probe: &Probe) -> Option<MemberSlot> {
        if self.silent_zone_of(probe.target).is_none() && !self.zones.is_apart(probe.target) {
            return None;
        }
        let (own, theirs) = (self.zones.position(LOCAL_SLOT), self.zones.position(probe.target));
        let is_confirmed = probe.nack_senders().any(|helper| self.zones.position(helper) != own);
        let is_third = |helper: &MemberSlot| ![own, theirs].contains(&self.zones.position(*helper));
        let is_up = |helper: &MemberSlot| self.table.at(*helper).is_some_and(|member| member.state.is_up());
        if is_confirmed { None } else { probe.silent_helpers().filter(is_up).find(is_third) }
    }

    /// Probes the result of [`Self::silent_helper_at_third_site`], to find out whether its zone is alive.
    pub(super) fn check_third_site(&mut self, cx: &mut Context, probe: &Probe) {
        if let Some(helper) = self.silent_helper_at_third_site(probe) {
            self.probe(cx, helper);
        }
    }

    /// Whether a helper outside this node's and the target's zone was silent although its zone is alive. The ping
    /// request was then lost on the way.
    pub(super) fn lacks_route_to_third_site(&self, cx: &Context, probe: &Probe) -> bool {
        let zone = self.silent_helper_at_third_site(probe).and_then(|helper| self.zones.get(helper));
        cx.params.helper_nacks && zone.is_some_and(|zone| zone.last_sign_of_life() > self.suspicion(probe.target).since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Crowd, at};
    use crate::wire::State;

    #[test]
    fn a_zone_of_suspects_is_not_searched_for_a_witness() {
        let mut crowd = Crowd::new(|_, profile| {
            (profile.zone, profile.claim.state, profile.claim.accuser) = ("a", State::Suspect, 7);
        });
        let Crowd { cx, members } = &mut crowd;
        let (suspect, last, own) = (MemberSlot::new(1), MemberSlot::new(Crowd::LEN), cx.me.id.tag());
        members.zones.get_mut(suspect).expect("it has one").heard_by_helper_at = at(2);
        (2..Crowd::LEN).for_each(|n| members.begin_suspicion(cx, MemberSlot::new(n), own, at(1)));
        members.begin_suspicion(cx, suspect, 7, at(1));
        for (accuser, has_witness) in [(own, false), (7, true)] {
            crowd.members.begin_suspicion(&mut crowd.cx, last, accuser, at(1));
            assert_eq!(crowd.briefly(|members, _| members.leaves_verdict_to_zone(suspect)), has_witness);
        }
        crowd.members.zones.check_invariants(&crowd.members.table);
    }
}
