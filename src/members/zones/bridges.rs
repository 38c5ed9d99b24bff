//! Assigns members to zones, and selects the *bridges*: the members of another zone to which this node sends its data.
//!
//! Any member can be a bridge, and each sender hashes to different ones. So no member needs a role, the load is spread,
//! and a failed bridge is replaced by the next member in the order of ids.

use arrayvec::ArrayVec;

use super::reach::{Reach, Route};
use super::zone::{BRIDGES, Zone, ZoneLink};
use super::{Regrouped, Topology, ZONES_MAX, Zones};
use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::sweeps::Sweep;
use crate::members::table::{Direction, Group, Groups, LOCAL_SLOT, MemberRing, SITES, Table};
use crate::types::{NodeId, Rng, Span};
use crate::wire::State;

/// The [site](super::zone::Zone::site) of the members that have no zone.
pub(crate) const NO_SITE: u8 = 0;

const _: () = assert!(ZONES_MAX == SITES as usize);

/// This node's bridges: the slots of the members through which it exchanges data with the other zones.
pub(crate) type Bridges = ArrayVec<MemberSlot, { BRIDGES * ZONES_MAX }>;

/// Returns the id from which the node `id` searches for the `nth` member of `zone` that forwards its data there.
fn bridge_point(id: NodeId, zone: NodeId, nth: u64) -> NodeId {
    let mixed = xxhash_rust::xxh3::xxh3_64_with_seed(&id.as_u64().to_le_bytes(), zone.as_u64().wrapping_add(nth));
    NodeId::from_u64(mixed)
}

/// Chooses the members that forward this node's data within the zone at index `at` of [`Zones::all`]. Suspects and
/// unresponsive members are only chosen if there are no others.
fn choose_bridges(
    cx: &Context,
    Topology { table, zones, .. }: Topology<'_>,
    at: usize,
) -> ArrayVec<MemberSlot, BRIDGES> {
    let (name, groups) = (zones.all()[at].name, zones.groups_at(at));
    let answers = |slot: MemberSlot| zones.is_responsive(cx.now(), slot, table.get(slot).heard_at);
    let mut chosen = ArrayVec::<MemberSlot, BRIDGES>::new();
    for nth in 0..BRIDGES as u64 {
        let from = bridge_point(cx.me.id, name.id(), nth);
        let is_free = |slot: MemberSlot| !chosen.contains(&slot);
        let best = zones.ring().first_from(table, from, groups.alive(), |slot| is_free(slot) && answers(slot));
        let any = best.or_else(|| zones.ring().first_from(table, from, groups, is_free));
        chosen.extend(any);
    }
    chosen
}

impl Topology<'_> {
    /// Returns the members that forward this node's data within the zone at index `at`. Only far zones have any.
    pub(crate) fn bridges_to(&self, cx: &Context, at: usize) -> ArrayVec<MemberSlot, BRIDGES> {
        if !self.zones.is_far_zone(at) {
            return ArrayVec::new_const();
        }
        let present = self.zones.current_bridges(at).cloned();
        present.unwrap_or_else(|| choose_bridges(cx, *self, at))
    }

    /// Whether this node forwards updates about the member at `slot` to other zones. See [`Topology::is_in_charge_of`].
    pub(crate) fn forwards_to_other_zones(&self, cx: &Context, slot: MemberSlot) -> bool {
        self.zones.uses_bridges() && !self.zones.is_far(slot) && self.is_in_charge_of(cx, slot)
    }

    /// Whether this node is one of the two members of its zone that are responsible for the member at `slot`. They are
    /// chosen by a hash of that member's id, so the whole zone agrees on them.
    pub(super) fn is_in_charge_of(&self, cx: &Context, slot: MemberSlot) -> bool {
        let subject = self.table.get(slot).id;
        if !cx.is_member() || !self.zones.is_own(LOCAL_SLOT) {
            return false;
        }
        // A point of the ring belongs to the next member.
        let before =
            self.zones.ring().neighbour(self.table, cx.me.id, Direction::Backward, self.zones.own_groups(), |_| true);
        let first = self.table.get(before.unwrap_or(LOCAL_SLOT)).id.as_u64().wrapping_add(1);
        let distance = |id: NodeId| id.as_u64().wrapping_sub(first);
        (0..BRIDGES as u64).any(|nth| distance(bridge_point(subject, subject, nth)) <= distance(cx.me.id))
    }

    /// Returns a random member of `groups` that matches `wanted`.
    pub(crate) fn random_in(
        &self,
        rng: &mut Rng,
        groups: Groups,
        wanted: impl Fn(MemberSlot) -> bool,
    ) -> Option<MemberSlot> {
        self.zones.ring().first_from(self.table, NodeId::from_u64(rng.next_u64()), groups, wanted)
    }

    /// Returns a member to ask for data from the zone of the member at `slot`: a random member of that zone, or the
    /// helper that reaches the zone if this node cannot.
    pub(crate) fn random_in_zone_of(&self, rng: &mut Rng, slot: MemberSlot) -> Option<MemberSlot> {
        if self.zones.route(slot) == Route::Detour {
            return self.proven_helper(slot);
        }
        self.random_in(rng, self.zones.groups_at(self.zones.position(slot)?), |_| true)
    }
}

impl Members {
    /// Adds a member to its zone, or removes it if it is not up. Then updates which members are near.
    pub(crate) fn update_zone(&mut self, cx: &mut Context, slot: MemberSlot, is_up: bool) {
        self.enter_or_leave_zone(cx, slot, is_up);
        if !self.sweeps.is_retrying_zones() && self.zones.take_new_room() {
            Sweep::RetryZones.begin(cx, self);
        }
    }

    pub(crate) fn enter_or_leave_zone(&mut self, cx: &mut Context, slot: MemberSlot, is_up: bool) {
        let was_own = self.zones.is_entered(slot) && self.zones.is_own(slot);
        let detour = self.zones.get(slot).filter(|zone| zone.reach.route() == Route::Detour);
        let detour = detour.map(|zone| (zone.name, zone.reach));
        let mut regrouped = self.zones.leave(slot);
        let zone = self.table.texts(slot).1;
        if is_up {
            let links = &cx.params.zone_links;
            let entered = self.zones.enter(cx.now(), slot, zone, |own, other| {
                let link = links.between(own, other);
                let interval = Span::from(link.interval).max(cx.params.probe_interval);
                let bytes_per_second = link.bytes_per_second;
                ZoneLink { interval, fanout: link.fanout, bytes_per_second }
            });
            regrouped = if entered == Regrouped::AllMembers { entered } else { regrouped };
        }
        // A zone that was small only between `leave` and `enter` keeps its detour.
        if let Some((name, reach)) = detour
            && let Some(zone) = self.zones.get_mut(slot)
            && zone.name == name
            && zone.is_large()
        {
            zone.reach = reach;
        }
        self.zones.update_ring(&self.table, slot);
        self.graph.note_change_in_zone(self.table.get(slot).id, was_own, is_up && self.zones.is_own(slot));
        if regrouped == Regrouped::AllMembers {
            self.regroup_members(cx);
        } else if is_up && slot != LOCAL_SLOT {
            self.roster.set_near(slot, !self.zones.is_far(slot));
        }
        if is_up {
            self.check_newcomer(cx, slot);
        }
    }

    /// Reclassifies all members as near or far, because a zone has become large or small. Then schedules the first ping
    /// to each far zone.
    pub(super) fn regroup_members(&mut self, cx: &mut Context) {
        Sweep::Regroup.begin(cx, self);
        for at in 0..self.zones.all().len() {
            let is_far = self.zones.is_far_zone(at);
            let zone = &mut self.zones.all_mut()[at];
            if !is_far {
                // The members of this zone are probed individually, so reset its route. An unreachable zone stays so
                // until it answers.
                if zone.reach.unreachable_since().is_none() {
                    zone.reach = Reach::default();
                }
                continue;
            }
            if zone.contact_at <= cx.now() {
                // A random offset keeps the nodes of a zone from all pinging the other zones at once.
                let within = zone.link.interval.as_micros().min(u64::from(u32::MAX)) as u32;
                zone.contact_at = cx.now() + Span::micros(u64::from(cx.rng.below(within.max(1))));
                zone.heard_at = cx.now();
            }
            cx.arm_earlier(Timer::Zones, zone.contact_at);
        }
    }

    /// Returns the members that forward this node's data within the other large zones (its bridges).
    pub(crate) fn bridges(&mut self, cx: &Context) -> Bridges {
        self.bridges_where(cx, |_| true)
    }

    /// Returns the members that forward for this node in those zones where such a member was silent since the last
    /// call.
    pub(crate) fn bridges_after_a_loss(&mut self, cx: &Context) -> Bridges {
        self.bridges_where(cx, |zone| core::mem::take(&mut zone.has_lost_bridge))
    }

    /// Returns the members that forward this node's data within those other zones for which `wanted` holds.
    fn bridges_where(&mut self, cx: &Context, wanted: impl Fn(&mut Zone) -> bool) -> Bridges {
        let mut all = Bridges::new();
        let Self { zones, table, roster, .. } = self;
        for at in 0..zones.all().len() {
            if !zones.is_far_zone(at) || !wanted(&mut zones.all_mut()[at]) {
                continue;
            }
            let chosen = zones.bridges(at, |zones| choose_bridges(cx, Topology { table, roster, zones }, at));
            all.extend(chosen.iter().copied());
        }
        all
    }
}

/// Sorts the members that are up into the groups of the [ring](MemberRing), and names the groups that searches want.
impl Zones {
    pub const fn ring(&self) -> &MemberRing {
        &self.ring
    }

    /// Updates the ring after the state or the zone of a member has changed.
    pub(crate) fn update_ring(&mut self, table: &Table, slot: MemberSlot) {
        let group = self.group_for(table, slot);
        self.ring.set(table, slot, group);
        // The choice of bridges depends on who is suspected.
        self.version = self.version.wrapping_add(1);
        if table.get(slot).state == State::Alive
            && let Some(zone) = self.get_mut(slot)
        {
            zone.last_alive = slot;
        }
    }

    /// Returns the group to which a member should belong.
    pub(crate) fn group_for(&self, table: &Table, slot: MemberSlot) -> Group {
        if self.is_entered(slot) {
            Group::new(self.site_of(slot), table.get(slot).state == State::Suspect)
        } else {
            Group::NONE
        }
    }

    /// Checks the counts of the zones.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_invariants(&self, table: &Table) {
        let mut unaccused = [0; ZONES_MAX];
        for slot in table.slots() {
            unaccused[usize::from(self.site_of(slot))] += u32::from(!self.is_accused(slot));
        }
        assert!(self.known.iter().all(|zone| zone.unaccused_count() == unaccused[usize::from(zone.site)]));
    }

    fn site_of(&self, slot: MemberSlot) -> u8 {
        if self.takes_part(slot) { self.get(slot).map_or(NO_SITE, |zone| zone.site) } else { NO_SITE }
    }

    /// Returns the members that [take part](Zones::takes_part) in the zone at index `at` of [`Zones::all`].
    pub fn groups_at(&self, at: usize) -> Groups {
        Groups::at(self.known[at].site)
    }

    /// Returns the members of this node's zone, or those without a zone if it has none.
    pub fn own_groups(&self) -> Groups {
        Groups::at(self.site_of(LOCAL_SLOT))
    }

    /// Returns the members that are not [far](Zones::is_far).
    pub fn near_groups(&self) -> Groups {
        self.groups_where(|at| !self.is_far_zone(at))
    }

    /// Returns all members but those of far zones that are unreachable.
    pub fn reachable_groups(&self) -> Groups {
        self.groups_where(|at| !self.is_far_zone(at) || self.known[at].reach.unreachable_since().is_none())
    }

    /// Returns the members without a zone, and those of the zones for whose index `wanted` holds.
    fn groups_where(&self, wanted: impl Fn(usize) -> bool) -> Groups {
        (0..self.known.len())
            .filter(|at| wanted(*at))
            .fold(Groups::at(NO_SITE), |groups, at| groups | self.groups_at(at))
    }
}
