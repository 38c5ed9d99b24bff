//! Enters members in their zones, and selects the members through which this node exchanges data with other zones.

use arrayvec::ArrayVec;

use super::reach::{Reach, Route};
use super::table::{Regrouped, ZONES_MAX, Zones};
use super::zone::{BRIDGES, Zone, ZoneLink};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Roster, Table, first_from};
use crate::types::{NodeId, Rng, Span};
use crate::wire::State;

/// This node's bridges: the slots of the members through which it exchanges data with the other zones.
pub(crate) type Bridges = ArrayVec<u32, { BRIDGES * ZONES_MAX }>;

/// Returns the member id at which a node begins to search for its `nth` bridge to a zone. A bridge is a member through
/// which the node exchanges data with that zone. The id is a hash, so that different nodes choose different bridges.
fn bridge_point(id: NodeId, zone: NodeId, nth: u64) -> NodeId {
    let mixed = xxhash_rust::xxh3::xxh3_64_with_seed(&id.as_u64().to_le_bytes(), zone.as_u64().wrapping_add(nth));
    NodeId::from_u64(mixed)
}

/// Chooses this node's bridges to the zone at an index of [`Zones::all`]: the members through which it exchanges data
/// with that zone. Suspects and members that did not answer are only chosen if there are no others.
fn choose_bridges(
    cx: &Context,
    (zones, table, roster): (&Zones, &Table, &Roster),
    at: usize,
) -> ArrayVec<u32, BRIDGES> {
    let name = zones.all()[at].name;
    let is_candidate =
        |slot: u32| roster.is_up(slot) && zones.is_far(slot) && zones.get(slot).is_some_and(|zone| zone.name == name);
    let answers = |slot: u32| {
        let member = table.get(slot);
        member.state == State::Alive && zones.is_responsive(cx.now(), slot, member.heard_at)
    };
    let mut chosen = ArrayVec::<u32, BRIDGES>::new();
    for nth in 0..BRIDGES as u64 {
        let from = bridge_point(cx.me.id, name.id(), nth);
        let is_free = |slot: u32| is_candidate(slot) && !chosen.contains(&slot);
        let best = first_from(table, from, |slot| is_free(slot) && answers(slot));
        let any = best.or_else(|| first_from(table, from, is_free));
        chosen.extend(any);
    }
    chosen
}

impl Members {
    /// Returns this node's bridges to the zone at an index of [`Zones::all`]: the members through which it exchanges
    /// data with that zone. There are none if this node treats the members of the zone like those of its own.
    pub(super) fn bridges_to(&self, cx: &Context, at: usize) -> ArrayVec<u32, BRIDGES> {
        if !self.zones.is_far_zone(at) {
            return ArrayVec::new_const();
        }
        let present = self.zones.current_bridges(at).cloned();
        present.unwrap_or_else(|| choose_bridges(cx, (&self.zones, &self.table, &self.roster), at))
    }

    /// Enters a member in its zone after it has come up, or removes it after it has gone down. Then updates which
    /// members are near, which means that this node probes them itself.
    pub(in crate::members) fn update_zone(&mut self, cx: &mut Context, slot: u32, is_up: bool) {
        self.enter_or_leave_zone(cx, slot, is_up);
        if self.zones.take_new_room() {
            // Enter the members for whose zone there was no room.
            for slot in 1..self.table.end() {
                if self.zones.is_entered(slot) && self.zones.get(slot).is_none() {
                    self.enter_or_leave_zone(cx, slot, true);
                }
            }
        }
    }

    fn enter_or_leave_zone(&mut self, cx: &mut Context, slot: u32, is_up: bool) {
        let supports_zones = self.table.get(slot).supports_zones();
        let mut regrouped = self.zones.leave(slot);
        let zone = self.table.texts(slot).1;
        if is_up {
            let links = &cx.params.zone_links;
            let entered = self.zones.enter(cx.now(), slot, (zone, supports_zones), |own, other| {
                let link = links.between(own, other);
                let interval = Span::from(link.interval).max(cx.params.probe_interval);
                let bytes_per_second = link.bytes_per_second;
                ZoneLink { interval, fanout: link.fanout, bytes_per_second }
            });
            regrouped = if entered == Regrouped::AllMembers { entered } else { regrouped };
        }
        if regrouped == Regrouped::AllMembers {
            self.regroup_members(cx);
        } else if is_up && slot != LOCAL_SLOT {
            self.roster.set_near(slot, !self.zones.is_far(slot));
        }
        if is_up {
            self.check_newcomer(cx, slot);
        }
    }

    /// Decides for all members whether they are near or far (see [`Self::is_far`]), because a zone has become large or
    /// small. Then plans the first contact with the zones that are far now.
    pub(super) fn regroup_members(&mut self, cx: &mut Context) {
        for slot in self.table.slots() {
            if self.roster.is_up(slot) {
                self.roster.set_near(slot, !self.zones.is_far(slot));
            }
        }
        for at in 0..self.zones.all().len() {
            let is_far = self.zones.is_far_zone(at);
            let zone = &mut self.zones.all_mut()[at];
            if !is_far {
                // Near members are probed one by one. Only unreachable ones stay so until their zone answers.
                if zone.reach.unreachable_since().is_none() {
                    zone.reach = Reach::default();
                }
                continue;
            }
            if zone.contact_at <= cx.now() {
                // The first contact is at a random time, so that the nodes of a zone do not all contact the other zones
                // at once.
                let within = zone.link.interval.as_micros().min(u64::from(u32::MAX)) as u32;
                zone.contact_at = cx.now() + Span::micros(u64::from(cx.rng.below(within.max(1))));
                zone.heard_at = cx.now();
            }
            cx.arm_earlier(Timer::Zones, zone.contact_at);
        }
    }

    /// Whether a member is far: it is in another zone, whose members probe it.
    pub(crate) fn is_far(&self, slot: u32) -> bool {
        self.zones.is_far(slot)
    }

    /// Returns this node's bridges to all other zones: the members to which it sends new updates, rumors and state. The
    /// bridges differ from node to node, so the load is spread.
    pub(crate) fn bridges(&mut self, cx: &Context) -> Bridges {
        self.bridges_where(cx, |_| true)
    }

    /// Returns the members (bridges) through which this node exchanges data with other zones, but only for zones in
    /// which a bridge has failed to answer since the last call.
    pub(crate) fn bridges_after_a_loss(&mut self, cx: &Context) -> Bridges {
        self.bridges_where(cx, |zone| core::mem::take(&mut zone.has_lost_bridge))
    }

    /// Returns the members (bridges) through which this node exchanges data with other zones, for the zones that
    /// `wanted` accepts.
    fn bridges_where(&mut self, cx: &Context, wanted: impl Fn(&mut Zone) -> bool) -> Bridges {
        let mut all = Bridges::new();
        let Self { zones, table, roster, .. } = self;
        for at in 0..zones.all().len() {
            if !zones.is_far_zone(at) || !wanted(&mut zones.all_mut()[at]) {
                continue;
            }
            let chosen = zones.bridges(at, |zones| choose_bridges(cx, (zones, table, roster), at));
            all.extend(chosen.iter().copied());
        }
        all
    }

    /// Whether this node forwards an update about a member of its zone to the other zones. Two members of the zone do
    /// so. They are computed from the id of the member that the update is about, so all members of the zone agree about
    /// them.
    pub(in crate::members) fn forwards_to_other_zones(&self, cx: &Context, slot: u32) -> bool {
        self.zones.uses_bridges() && !self.zones.is_far(slot) && self.is_in_charge_of(cx, slot)
    }

    /// Whether this node is one of the two members of its zone that the id of the member at `slot` selects.
    pub(super) fn is_in_charge_of(&self, cx: &Context, slot: u32) -> bool {
        let subject = self.table.get(slot).id;
        let is_candidate =
            |slot: u32| self.zones.is_own(slot) && (slot == LOCAL_SLOT && cx.is_member() || self.roster.is_up(slot));
        (0..BRIDGES as u64)
            .any(|nth| first_from(&self.table, bridge_point(subject, subject, nth), is_candidate) == Some(LOCAL_SLOT))
    }

    /// Returns a random member that takes part in the zone at an index of [`Zones::all`], and for which `wanted` holds.
    pub(in crate::members) fn random_in(&self, rng: &mut Rng, at: usize, wanted: impl Fn(u32) -> bool) -> Option<u32> {
        let is_candidate = |slot: u32| self.zones.takes_part(slot) && self.zones.position(slot) == Some(at);
        first_from(&self.table, NodeId::from_u64(rng.next_u64()), |slot| is_candidate(slot) && wanted(slot))
    }

    /// Returns a member to ask for the data of the zone of the member at a slot: a random one of that zone, or the helper
    /// through which this node hears the zone.
    pub(crate) fn random_in_zone_of(&self, rng: &mut Rng, slot: u32) -> Option<u32> {
        if self.zones.route(slot) == Route::Detour {
            return self.proven_helper(slot);
        }
        self.random_in(rng, self.zones.position(slot)?, |_| true)
    }
}
