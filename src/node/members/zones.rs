//! Finds out which zones can be reached, and selects the members through which this node exchanges data with them.
//!
//! The members of another zone probe each other. This node only pings random ones of them at long intervals. If one
//! does not answer, it pings others. If none of these answers either, the zone counts as unreachable. Its members do
//! not count as dead at first, since the reason may be the network between the zones.

use arrayvec::ArrayVec;

use crate::id::{Name, NodeId};
use crate::membership::ring::first_from;
use crate::membership::{BRIDGES, LOCAL_SLOT, Regrouped, RepairKind, Roster, Table, ZONES_MAX, Zone, ZoneLink, Zones};
use crate::node::Phase;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::timers::Timer;
use crate::notice::Notice;
use crate::rng::Rng;
use crate::time::{Instant, Span};
use crate::wire::State;

/// A zone counts as unreachable if this many pings to its members were not answered, and nothing else has come from
/// there.
const FAILURES_MAX: u8 = 10;
/// While a zone is unreachable, this node contacts it this many times as often as usual.
const RETRIES_IN_INTERVAL: u32 = 4;
/// If a zone was unreachable for too long, its members are declared dead in groups of this size.
const DEATHS_AT_ONCE: usize = 16;
/// If a zone was unreachable for too long, this is the time between two groups of its members that are declared dead.
const DEATHS_APART: Span = Span::millis(100);

/// This node's bridges: the slots of the members through which it exchanges data with the other zones.
pub(in crate::node) type Bridges = ArrayVec<u32, { BRIDGES * ZONES_MAX }>;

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
        member.state == State::Alive && zones.is_responsive(cx.now, slot, member.heard_at)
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
    pub(in crate::node) fn bridges_to(&self, cx: &Context, at: usize) -> ArrayVec<u32, BRIDGES> {
        if !self.zones.is_far_zone(at) {
            return ArrayVec::new_const();
        }
        let present = self.zones.current_bridges(at).cloned();
        present.unwrap_or_else(|| choose_bridges(cx, (&self.zones, &self.table, &self.roster), at))
    }

    /// Enters a member in its zone after it has come up, or removes it after it has gone down. Then updates which
    /// members are near, which means that this node probes them itself.
    pub(in crate::node) fn update_zone(&mut self, cx: &mut Context, slot: u32, is_up: bool) {
        let supports_zones = self.table.get(slot).supports_zones();
        let mut regrouped = self.zones.leave(slot);
        let zone = self.table.texts(slot).1;
        if is_up {
            let links = &cx.params.zone_links;
            let entered = self.zones.enter(cx.now, slot, (zone, supports_zones), |own, other| {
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
    }

    /// Decides for all members whether they are near or far (see [`Self::is_far`]), because a zone has become large or
    /// small. Then plans the first contact with the zones that are far now.
    fn regroup_members(&mut self, cx: &mut Context) {
        for slot in self.table.slots() {
            if self.roster.is_up(slot) {
                self.roster.set_near(slot, !self.zones.is_far(slot));
            }
        }
        for at in 0..self.zones.all().len() {
            if !self.zones.is_far_zone(at) {
                continue;
            }
            let zone = &mut self.zones.all_mut()[at];
            if zone.contact_at <= cx.now {
                // The first contact is at a random time, so that the nodes of a zone do not all contact the other zones
                // at once.
                let within = zone.link.interval.as_micros().min(u64::from(u32::MAX)) as u32;
                zone.contact_at = cx.now + Span::micros(u64::from(cx.rng.below(within.max(1))));
                zone.heard_at = cx.now;
            }
            cx.arm_earlier(Timer::Zones, zone.contact_at);
        }
    }

    /// Whether a member is in a zone that cannot be reached.
    pub(in crate::node) fn is_unreachable(&self, slot: u32) -> bool {
        self.zones.is_far(slot) && self.zones.get(slot).is_some_and(|zone| zone.unreachable_since.is_some())
    }

    /// Whether a member is far: it is in another zone, whose members probe it.
    pub(in crate::node) fn is_far(&self, slot: u32) -> bool {
        self.zones.is_far(slot)
    }

    /// Returns whether this node may begin a repair with a member now. On a slow link, this is decided at random.
    pub(in crate::node) fn may_begin_repair(&self, cx: &mut Context, slot: u32, kind: RepairKind) -> bool {
        cx.repair_lottery.draw(cx.now, &mut cx.rng, &self.zones, slot, kind)
    }

    /// Returns this node's bridges to all other zones: the members to which it sends new updates, rumors and state. The
    /// bridges differ from node to node, so the load is spread.
    pub(in crate::node) fn bridges(&mut self, cx: &Context) -> Bridges {
        self.bridges_where(cx, |_| true)
    }

    /// Returns the members (bridges) through which this node exchanges data with other zones, but only for zones in
    /// which a bridge has failed to answer since the last call.
    pub(in crate::node) fn bridges_after_a_loss(&mut self, cx: &Context) -> Bridges {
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
    pub(in crate::node) fn forwards_to_other_zones(&self, cx: &Context, slot: u32) -> bool {
        if !self.zones.uses_bridges() || self.zones.is_far(slot) {
            return false;
        }
        let subject = self.table.get(slot).id;
        let is_candidate =
            |slot: u32| self.zones.is_own(slot) && (slot == LOCAL_SLOT && cx.is_member() || self.roster.is_up(slot));
        (0..BRIDGES as u64)
            .any(|nth| first_from(&self.table, bridge_point(subject, subject, nth), is_candidate) == Some(LOCAL_SLOT))
    }

    /// Contacts the other zones for which this is due. If a zone was unreachable for too long, declares its members
    /// dead.
    pub(in crate::node) fn on_zones_timer(&mut self, cx: &mut Context) {
        let now = cx.now;
        if !self.zones.uses_bridges() || !cx.is_member() {
            return;
        }
        for at in 0..self.zones.all().len() {
            if !self.zones.is_far_zone(at) {
                continue;
            }
            let pause = self.zones.pause_between_pings(at);
            let zone = &mut self.zones.all_mut()[at];
            let (fanout, since) = (zone.link.fanout, zone.unreachable_since);
            if zone.contact_at <= now {
                let interval = zone.link.interval;
                let retry_after = (interval / RETRIES_IN_INTERVAL).max(pause);
                zone.contact_at = now + if since.is_some() { retry_after } else { interval };
                (0..fanout).for_each(|_| self.contact_zone(cx, at));
            }
            if since.is_some_and(|since| now.since(since) >= cx.params.zone_links.down_after().into()) {
                self.declare_zone_dead(cx, at);
            }
        }
        let next = (0..self.zones.all().len()).filter(|at| self.zones.is_far_zone(*at));
        if let Some(next) = next.map(|at| self.zones.all()[at].contact_at).min() {
            cx.arm_earlier(Timer::Zones, next.max(now));
        }
    }

    /// Pings a random member of another zone.
    fn contact_zone(&mut self, cx: &mut Context, at: usize) {
        let name = self.zones.all()[at].name;
        if let Some(slot) = self.random_in(&mut cx.rng, name) {
            self.probe(cx, slot);
        }
    }

    /// Probes a member of another zone that a peer does not know, and accuses it if it does not answer. Usually only
    /// the members of that zone accuse each other. But they may have forgotten the dead member while this node was
    /// paused, and would then never report its death.
    pub(in crate::node) fn probe_unknown_far(&mut self, cx: &mut Context, slot: u32) {
        self.probe(cx, slot);
        let index = self.table.get(slot).probe.map(u32::from);
        if let Some(probe) = index.and_then(|index| self.probes.get_mut(index)) {
            probe.accuses_far = true;
        }
    }

    /// Returns a random member, chosen among those that are up and in the zone.
    fn random_in(&self, rng: &mut Rng, zone: Name) -> Option<u32> {
        let is_candidate =
            |slot: u32| self.roster.is_up(slot) && self.zones.get(slot).is_some_and(|other| other.name == zone);
        first_from(&self.table, NodeId::from_u64(rng.next_u64()), is_candidate)
    }

    /// Returns a random member that is up, in the same zone as the member at a slot.
    pub(in crate::node) fn random_in_zone_of(&self, rng: &mut Rng, slot: u32) -> Option<u32> {
        self.random_in(rng, self.zones.get(slot)?.name)
    }

    /// Declares up to [`DEATHS_AT_ONCE`] members of a zone dead, because the zone was unreachable for too long.
    fn declare_zone_dead(&mut self, cx: &mut Context, at: usize) {
        let name = self.zones.all()[at].name;
        for _ in 0..DEATHS_AT_ONCE {
            let is_candidate = |slot: &u32| self.zones.get(*slot).is_some_and(|zone| zone.name == name);
            let Some(slot) = self.roster.up().iter().copied().find(is_candidate) else { return };
            self.declare_dead(cx, slot);
        }
        cx.arm_earlier(Timer::Zones, cx.now + DEATHS_APART);
    }

    /// Notes that a member of another zone has not answered a ping. Pings another member of the zone at once. If the link
    /// is slow, does so only once in an interval, and otherwise after a pause. After [`FAILURES_MAX`] such pings, the zone counts as unreachable.
    pub(in crate::node) fn note_far_silence(&mut self, cx: &mut Context, slot: u32, pinged_at: Instant) {
        let now = cx.now;
        let is_bridge = self.zones.is_bridge(slot);
        self.zones.note_silent(slot, pinged_at);
        let Some(zone) = self.zones.get_mut(slot) else { return };
        zone.failures = zone.failures.saturating_add(1);
        if zone.unreachable_since.is_some() {
            return;
        }
        // If the silent member was a bridge, through which this node exchanges data with the zone, another member
        // replaces it, unless the zone counts as unreachable now. In that case, no other member would answer either.
        zone.has_lost_bridge |= is_bridge && zone.failures < FAILURES_MAX;
        let name = zone.name;
        if zone.failures >= FAILURES_MAX {
            zone.unreachable_since = Some(zone.heard_at);
            zone.contact_at = now + zone.link.interval / RETRIES_IN_INTERVAL;
            cx.arm_earlier(Timer::Zones, zone.contact_at);
            let members = self.zone_len(name.as_str());
            cx.notify(Notice::ZoneUnreachable { zone: name, members });
        } else if let Some(at) = self.zones.all().iter().position(|zone| zone.name == name) {
            let pause = self.zones.pause_between_pings(at);
            let zone = &mut self.zones.all_mut()[at];
            // Any link may lose a ping now and then. Only frequent silence shows that this one may be too busy.
            if pause == Span::ZERO || zone.retry_from <= now {
                zone.retry_from = now + zone.link.interval;
                self.contact_zone(cx, at);
            } else {
                zone.contact_at = zone.contact_at.min(now + pause);
                cx.arm_earlier(Timer::Zones, zone.contact_at);
            }
        }
    }

    /// Counts a datagram from a member for the traffic of its zone. If the zone was unreachable until now, reports that
    /// it can be reached again.
    #[inline]
    pub(in crate::node) fn note_received_from(&mut self, cx: &mut Context, slot: u32, len: usize) {
        if let Some(since) = self.zones.note_received(cx.now, slot, len) {
            self.report_reachable(cx, slot, since);
        }
    }

    #[cold]
    fn report_reachable(&self, cx: &mut Context, slot: u32, since: Instant) {
        if let Some(zone) = self.zones.get(slot) {
            cx.notify(Notice::ZoneReachable { zone: zone.name, after: cx.now.since(since) });
        }
    }

    /// Returns the number of members that are up in a zone.
    fn zone_len(&self, zone: &str) -> u32 {
        self.roster.up().iter().filter(|slot| self.table.texts(**slot).1 == zone).count() as u32
    }

    /// Whether a datagram from a member's zone has arrived since a certain time. Also true if the member is in no zone.
    pub(super) fn is_zone_heard_since(&self, slot: u32, since: Instant) -> bool {
        self.zones.get(slot).is_none_or(|zone| zone.heard_at >= since)
    }

    /// Pings a random member of the zone of the member at a slot.
    pub(super) fn contact_zone_of(&mut self, cx: &mut Context, slot: u32) {
        let Some(name) = self.zones.get(slot).map(|zone| zone.name) else { return };
        if let Some(at) = self.zones.all().iter().position(|zone| zone.name == name) {
            self.contact_zone(cx, at);
        }
    }

    /// Probes a member of another zone to which this node has just sent data, unless a datagram from it has arrived
    /// recently.
    pub(in crate::node) fn check_bridge(&mut self, cx: &mut Context, slot: u32) {
        if cx.phase == Phase::Joined && cx.now.since(self.table.get(slot).heard_at) > cx.params.probe_interval / 2 {
            self.probe(cx, slot);
        }
    }
}
