//! Chooses helpers in other zones for indirect probes.
//!
//! A *site* is a zone, or all members without a zone together. If the link between two sites fails, all helpers at the
//! prober's site would confirm the death of a live member, but a helper at a third site may reach both. If only the
//! prober or the target has lost its route, another member at the same site still has one.

use arrayvec::ArrayVec;

use super::in_flight::Probe;
use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::table::{Groups, LOCAL_SLOT, Table};
use crate::members::zones::bridges::NO_SITE;
use crate::members::zones::contacts::Helpers;
use crate::members::zones::reach::Route;
use crate::members::zones::{Topology, ZONES_MAX};
use crate::types::{NodeId, Span};
use crate::wire::State;

impl Table {
    /// Whether the member at `slot` can be asked to ping `target`.
    pub(crate) fn can_help(&self, slot: MemberSlot, target: MemberSlot) -> bool {
        slot != target && self.get(slot).state == State::Alive
    }
}

impl Topology<'_> {
    /// Returns the helper that has last reached the zone of `target`, if it can be asked again.
    pub(crate) fn proven_helper(&self, target: MemberSlot) -> Option<MemberSlot> {
        let helper = self.zones.get(target)?.helper?;
        let is_reached = !self.zones.is_far(helper) || self.zones.route(helper) == Route::Direct;
        (self.table.at(helper).is_some() && self.table.can_help(helper, target) && is_reached).then_some(helper)
    }

    /// Returns how much longer than this node a helper may have to wait for an ack of `target`.
    pub(super) fn detour(&self, cx: &Context, helper: MemberSlot, target: MemberSlot) -> Span {
        let site = self.zones.position(helper);
        if self.zones.is_far(helper) {
            // The helper's route to the target is hardly longer than the route through this node.
            self.ack_timeout(cx, helper)
        } else if site != self.zones.position(LOCAL_SLOT) && site != self.zones.position(target) {
            // This node may be close to two sites that are far from each other.
            self.ack_timeout(cx, helper).max(cx.params.ack_prior)
        } else {
            Span::ZERO
        }
    }

    /// Adds a random helper from the zone with the index `site` (`None`: no zone), unless `helpers` already has one.
    fn add_helper_at(&self, cx: &mut Context, site: Option<usize>, target: MemberSlot, helpers: &mut Helpers) {
        let is_there = |slot: MemberSlot| {
            slot != LOCAL_SLOT && self.zones.position(slot) == site && self.table.can_help(slot, target)
        };
        if !helpers.iter().copied().any(is_there) {
            // A member that does not support zones may still have one.
            let own = site.map_or(Groups::at(NO_SITE), |at| self.zones.groups_at(at));
            let from = NodeId::from_u64(cx.rng.next_u64());
            let first_of = |groups: Groups| self.zones.ring().first_from(self.table, from, groups.alive(), is_there);
            // The first search gives up among very many members without a zone.
            push_new(helpers, first_of(own | Groups::at(NO_SITE)).or_else(|| first_of(own)));
        }
    }

    /// Adds a helper from a random responsive zone that is neither this node's zone nor that of `target`.
    pub(crate) fn add_helper_in_third_zone(&self, cx: &mut Context, target: MemberSlot, helpers: &mut Helpers) {
        let excluded = [self.zones.position(LOCAL_SLOT), self.zones.position(target)];
        let mut thirds = ArrayVec::<usize, ZONES_MAX>::new();
        for (at, zone) in self.zones.all().iter().enumerate() {
            let answers = zone.reach.answers() || !self.zones.is_far_zone(at);
            if zone.up_count() > 0 && answers && !excluded.contains(&Some(at)) {
                thirds.push(at);
            }
        }
        if !thirds.is_empty() {
            let at = thirds[cx.rng.below(thirds.len() as u32) as usize];
            push_new(helpers, self.random_in(&mut cx.rng, self.zones.groups_at(at).alive(), |slot| slot != target));
        }
    }
}

impl Members {
    /// Adds helpers in other zones to those already chosen for a probe which may end in an accusation.
    pub(super) fn add_helpers_in_other_zones(&self, cx: &mut Context, probe: &Probe, helpers: &mut Helpers) {
        let target = probe.target;
        if !self.zones.is_any_known() || cx.params.helpers == 0 {
            return;
        }
        // If the target's zone is small, the near helpers may have died together with the target.
        let lacks_helpers = helpers.is_empty() || probe.no_helper_nacked();
        let is_elsewhere = self.zones.position(target) != self.zones.position(LOCAL_SLOT);
        if is_elsewhere {
            push_new(helpers, self.topology().proven_helper(target));
        }
        // Earlier probes have already found any helper that reaches the target. A helper in a distant zone would only
        // slow the last probe before the target is declared dead. So add one only if the target's zone is near and
        // silent.
        let is_last = self.suspicion(target).is_in_last_probe();
        let is_near_and_silent =
            !self.zones.is_far(target) && (self.silent_zone_of(target).is_some() || self.zones.is_apart(target));
        let may_have_bad_route = is_elsewhere && (!is_last || is_near_and_silent);
        if lacks_helpers || may_have_bad_route {
            self.topology().add_helper_in_third_zone(cx, target, helpers);
        }
        if is_elsewhere && !self.zones.is_far(target) {
            // The members are spread over several zones, and the random helpers may all share one bad route.
            for site in [self.zones.position(LOCAL_SLOT), self.zones.position(target), None] {
                self.topology().add_helper_at(cx, site, target, helpers);
            }
        } else if is_elsewhere && self.zones.route(target) == Route::Direct {
            // The target may have lost its route to all of this node's zone.
            self.topology().add_helper_at(cx, self.zones.position(target), target, helpers);
        }
    }
}

/// Adds a helper if it is not listed yet. If the list is full, it replaces the first one.
fn push_new(helpers: &mut Helpers, helper: Option<MemberSlot>) {
    let Some(helper) = helper.filter(|helper| !helpers.contains(helper)) else { return };
    if helpers.is_full() {
        helpers.remove(0);
    }
    helpers.push(helper);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::Crowd;

    #[test]
    fn a_helper_is_found_among_many_members_without_a_zone() {
        let mut crowd = Crowd::new(|n, profile| profile.zone = if n <= 2 { "a" } else { "" });
        for _ in 0..20 {
            let mut helpers = Helpers::new();
            crowd
                .briefly(|members, cx| members.topology().add_helper_at(cx, Some(0), MemberSlot::new(1), &mut helpers));
            assert_eq!(helpers[..], [MemberSlot::new(2)]);
        }
    }
}
