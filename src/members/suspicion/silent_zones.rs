//! Holds back the verdict on a member of another zone if this node may only have lost its route there.
//!
//! An indirect probe takes one detour. If two routes are bad at once, a live member can be out of the reach of all
//! helpers, although the cluster is connected. For far zones, `zones/contacts.rs` finds that out, but it needs time.

use crate::context::Context;
use crate::members::Members;
use crate::members::probes::in_flight::Probe;
use crate::members::table::LOCAL_SLOT;
use crate::members::zones::reach::Route;
use crate::members::zones::zone::Zone;
use crate::wire::State;

impl Members {
    /// Returns the zone of a suspect, if it is another one and nothing has arrived from it during the suspicion. Leaves
    /// out far zones whose route is known to be bad.
    pub(in crate::members) fn silent_zone_of(&self, suspect: u32) -> Option<&Zone> {
        let is_elsewhere = self.zones.position(suspect) != self.zones.position(LOCAL_SLOT);
        let is_open = is_elsewhere && (!self.is_far(suspect) || self.zones.route(suspect) == Route::Direct);
        self.zones.get(suspect).filter(|zone| is_open && zone.received_at < self.suspicion(suspect).since)
    }

    /// Finds out whether helpers reach the zone of a suspect, if this node hears nothing from there.
    pub(super) fn check_silent_zone(&mut self, cx: &mut Context, suspect: u32) {
        if self.silent_zone_of(suspect).is_some() {
            self.probe_two_beside(cx, suspect);
        }
    }

    /// Whether only helpers reach the zone of a suspect, and that zone has a member that this node does not accuse. That
    /// member can judge the suspect better.
    pub(super) fn leaves_verdict_to_zone(&self, cx: &Context, suspect: u32) -> bool {
        let is_witness = |slot: u32| {
            let (state, is_there) =
                (self.table.get(slot).state, self.zones.position(slot) == self.zones.position(suspect));
            let is_trusted = state == State::Alive || state == State::Suspect && !self.accuses(cx, slot);
            slot != suspect && is_there && self.zones.takes_part(slot) && is_trusted
        };
        self.silent_zone_of(suspect).is_some_and(|zone| zone.heard_by_helper_at > zone.received_at)
            && self.table.slots().any(is_witness)
    }

    /// Returns a helper at a third site that has not responded, if the zone of the target is silent and only helpers at
    /// this node's own site have confirmed that. These may share the bad route.
    fn silent_helper_at_third_site(&self, probe: &Probe) -> Option<u32> {
        self.silent_zone_of(probe.target)?;
        let (own, theirs) = (self.zones.position(LOCAL_SLOT), self.zones.position(probe.target));
        let is_confirmed = probe.nack_senders().any(|helper| self.zones.position(helper) != own);
        let is_third = |helper: &u32| ![own, theirs].contains(&self.zones.position(*helper));
        let is_up = |helper: &u32| self.table.at(*helper).is_some_and(|member| member.state.is_up());
        probe.silent_helpers().filter(is_up).find(is_third).filter(|_| !is_confirmed)
    }

    /// Probes a silent helper at a third site, to find out whether that site is alive.
    pub(super) fn check_third_site(&mut self, cx: &mut Context, probe: &Probe) {
        if let Some(helper) = self.silent_helper_at_third_site(probe) {
            self.probe(cx, helper);
        }
    }

    /// Whether a helper at a third site was silent although its zone is alive. The ping-request has then not reached it.
    pub(super) fn lacks_route_to_third_site(&self, probe: &Probe) -> bool {
        let zone = self.silent_helper_at_third_site(probe).and_then(|helper| self.zones.get(helper));
        zone.is_some_and(|zone| zone.last_sign_of_life() > self.suspicion(probe.target).since)
    }
}
