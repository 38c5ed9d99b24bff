//! Pings the other zones, and finds out whether they can be reached.
//!
//! The members of a far zone probe each other. This node only pings a random one at long intervals (a *contact*). If it
//! gets no ack, it pings others, and then asks helpers. [`Reach`](super::reach::Reach) evaluates the results.
//!
//! A helper whose ping fails begins the same check. So if a zone is lost, the first member that notices it alerts the
//! others, and yet each of them relies only on its own observation.
//!
//! The acks also measure the round-trip time to each zone. A node rarely pings the same far member twice, so it knows
//! the round-trip time of few of them. The waits in the configuration are meant for the node's own zone, and can be
//! shorter than a round trip to another one. So all members of a zone share one estimate, which also learns from acks
//! that have come too late.

use arrayvec::ArrayVec;

use super::reach::{Route, Silence};
use super::{Topology, Zones};
use crate::bounded::MemberSlot;
use crate::config::HELPERS_MAX;
use crate::context::{Context, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::members::table::{LOCAL_SLOT, Rtt};
use crate::types::{Instant, Phase, Span};
use crate::wire::State;

/// While a zone does not answer, this node pings it this many times as often as usual.
const RETRIES_IN_INTERVAL: u32 = 4;
/// The number of near members that are asked to ping a zone which does not answer. On a slow link, one is asked.
const NEAR_HELPERS: usize = 3;
/// The search for the member that was last known to be alive compares the one that its zone has noted with so many others.
const COMPARED_MAX: usize = 64;
/// The longest wait for an answer that the round-trip time to a zone can cause.
const WAIT_MAX: Span = Span::secs(4);

const _: () = assert!(NEAR_HELPERS + 2 <= HELPERS_MAX, "there is room for two helpers in other zones");

impl Zones {
    /// Returns the time between two pings to a zone that does not answer this node.
    fn retry_interval(&self, at: usize) -> Span {
        (self.all()[at].link.interval / RETRIES_IN_INTERVAL).max(self.pause_between_pings(at))
    }

    /// Whether a member is in another large zone, but is probed like a local one because this node is in no large zone.
    fn is_near_in_large_zone(&self, slot: MemberSlot) -> bool {
        let zone = self.position(slot).filter(|at| Some(*at) != self.position(LOCAL_SLOT));
        self.takes_part(slot) && !self.is_far(slot) && zone.is_some_and(|at| self.all()[at].is_large())
    }

    /// Whether this node or a helper has heard from a member's zone since `since`. True if the member has no zone.
    pub(crate) fn is_zone_heard_since(&self, slot: MemberSlot, since: Instant) -> bool {
        self.get(slot).is_none_or(|zone| match zone.reach.route() {
            Route::Direct => zone.last_sign_of_life() >= since && !zone.reach.is_doubtful(),
            Route::Detour => zone.heard_by_helper_at >= since,
            Route::Unreachable { .. } => false,
        })
    }

    /// Returns the time that an answer from a member's zone may take. Returns zero if the member is near, or if no
    /// round trip to its zone has been measured.
    pub(crate) fn far_timeout(&self, slot: MemberSlot) -> Span {
        self.is_far(slot).then(|| self.get(slot)).flatten().map_or(Span::ZERO, |zone| timeout_by(zone.rtt))
    }

    /// Adds a round-trip time to the estimate for a member's zone, if that zone and this node's are distinct and large.
    ///
    /// Samples come rarely, so a few slow acks would delay the verdict about a lost zone for minutes. The estimate therefore
    /// begins again if it gives a longer wait than `ack_ceiling`, and than this sample alone.
    pub(crate) fn note_far_round_trip(&mut self, cx: &Context, slot: MemberSlot, rtt: Span) {
        if !self.is_far(slot) {
            return;
        }
        let Some(zone) = self.get_mut(slot) else { return };
        let mut alone = Rtt::UNKNOWN;
        alone.add_sample(rtt);
        zone.rtt.add_sample(rtt);
        if timeout_by(zone.rtt) > timeout_by(alone).max(cx.params.ack_ceiling) {
            zone.rtt = alone;
        }
    }
}

impl Topology<'_> {
    /// Pings the member that was last known to be alive in the zone of `silent`. If most members of a zone are dead,
    /// random pings may miss the others. This ping does not count if it fails, but its ack shows that the zone answers.
    fn ping_last_alive(&self, cx: &mut Context, silent: MemberSlot) {
        let Some(at) = self.zones.position(silent) else { return };
        let (ring, groups) = (self.zones.ring(), self.zones.groups_at(at).alive());
        let last = Some(self.zones.all()[at].last_alive).filter(|slot| ring.is_in(*slot, groups));
        let alive = ring.members(self.table, groups).take(COMPARED_MAX).chain(last);
        // A member was alive when it joined or refuted, even if it has sent nothing to this node.
        let alive_at = |slot: &MemberSlot| {
            let member = self.table.get(*slot);
            member.heard_at.max(member.settles_or_down_at)
        };
        if let Some(slot) = alive.max_by_key(alive_at) {
            self.table.ping_without_probe(cx, slot);
        }
    }

    /// Returns the time to wait for an ack of a member, computed from the measured round-trip times.
    pub(crate) fn ack_timeout(&self, cx: &Context, slot: MemberSlot) -> Span {
        let p = &cx.params;
        self.table.contact(slot).rtt.timeout(p.ack_floor, p.ack_prior, p.ack_ceiling).max(self.zones.far_timeout(slot))
    }
}

impl Members {
    /// Pings the other large zones for which a ping is due, and arms the timer for the next one.
    pub(crate) fn contact_due_zones(&mut self, cx: &mut Context) {
        let now = cx.now();
        for at in 0..self.zones.all().len() {
            if !self.zones.is_far_zone(at) {
                continue;
            }
            let retry_after = self.zones.retry_interval(at);
            let zone = &mut self.zones.all_mut()[at];
            if zone.contact_at <= now {
                let is_direct = zone.reach.route() == Route::Direct;
                zone.contact_at = now + if is_direct { zone.link.interval } else { retry_after };
                (0..zone.link.fanout).for_each(|_| self.contact_zone(cx, at));
            }
            cx.arm_earlier(Timer::Zones, self.zones.all()[at].contact_at);
        }
    }

    /// Pings a random member of another zone. If the last ping there failed, prefers members that have not been silent,
    /// so that a few dead members do not make their zone seem lost.
    fn contact_zone(&mut self, cx: &mut Context, at: usize) {
        let now = cx.now();
        let is_responsive = |slot: MemberSlot| self.zones.is_responsive(now, slot, self.table.get(slot).heard_at);
        let zone = &self.zones.all()[at];
        let is_there = |slot: &MemberSlot| self.zones.takes_part(*slot) && self.zones.position(*slot) == Some(at);
        let mut preferred = zone.awaited_newcomer(now).map(|(slot, _)| slot).filter(is_there);
        let mut is_seed = false;
        if preferred.is_none() && zone.reach.unreachable_since().is_some() {
            // A restarted seed may found a cluster, and must be found before it reports ready. Two members ping it.
            let seed = self.join.targets.seed_members(&self.table, &self.roster).find(is_there);
            preferred = seed.filter(|slot| self.topology().is_in_charge_of(cx, *slot));
            is_seed = preferred.is_some();
        }
        if preferred.is_none() && !zone.reach.is_settled() {
            preferred = self.topology().random_in(&mut cx.rng, self.zones.groups_at(at), is_responsive);
        }
        if let Some(slot) =
            preferred.or_else(|| self.topology().random_in(&mut cx.rng, self.zones.groups_at(at), |_| true))
        {
            self.contact(cx, at, slot);
            if is_seed {
                // A founder waits a little more than a probe interval, however long the interval of the zones is.
                let pause = cx.params.probe_interval.max(self.zones.pause_between_pings(at));
                self.contact_by(cx, at, now + pause);
            }
            if self.zones.all()[at].reach.unreachable_since().is_some()
                && let Some(sealer) = &mut self.sealer
            {
                sealer.ask_about_key(cx, self.table.get(slot).id, self.table.addr(slot));
            }
        }
    }

    /// Pings a member of another zone, and accepts only an ack as the answer.
    fn contact(&mut self, cx: &mut Context, at: usize, slot: MemberSlot) {
        // A probe of a suspect that is in flight already must still be able to accuse it.
        let is_accusing = self.table.get(slot).probe.is_some() && self.table.get(slot).state == State::Suspect;
        self.probe(cx, slot);
        let index = if is_accusing { None } else { self.table.get(slot).probe };
        let is_far = self.zones.is_far(slot);
        match index.and_then(|index| self.probes.get_mut(index.into())) {
            Some(probe) => probe.needs_ack = is_far,
            None if is_accusing => self.contact_by(cx, at, cx.now() + cx.params.probe_interval),
            None => {
                // All probes are in flight. A fixed wait would keep this zone in step with those that have taken them.
                let wait = cx.params.probe_interval.permille(500 + u64::from(cx.rng.below(500)));
                self.contact_by(cx, at, cx.now() + wait);
            }
        }
    }

    /// Makes sure that the next ping to a zone is not later than `latest`.
    fn contact_by(&mut self, cx: &mut Context, at: usize, latest: Instant) {
        let zone = &mut self.zones.all_mut()[at];
        zone.contact_at = zone.contact_at.min(latest);
        cx.arm_earlier(Timer::Zones, zone.contact_at.max(cx.now()));
    }

    /// Pings a random member of the zone of the member at a slot.
    pub(crate) fn contact_zone_of(&mut self, cx: &mut Context, slot: MemberSlot) {
        if let Some(at) = self.zones.position(slot) {
            self.contact_zone(cx, at);
        }
    }

    /// Pings a member that has come up in a zone which does not answer. The zone is probably being restarted, so the
    /// member gets time for two pings before it counts as unreachable.
    pub(super) fn check_newcomer(&mut self, cx: &mut Context, slot: MemberSlot) {
        if !self.zones.takes_part(slot) {
            return;
        }
        let Some(at) = self.zones.position(slot) else { return };
        let until = cx.now() + self.zones.retry_interval(at) + cx.params.probe_interval;
        let zone = &mut self.zones.all_mut()[at];
        if !zone.reach.answers() && zone.awaited_newcomer(cx.now()).is_none() && cx.is_member() {
            zone.newcomer = Some((slot, until));
            self.contact_by(cx, at, cx.now());
        }
    }

    /// Begins to check the zone of a member that has not answered a ping which this node sent for another member.
    pub(crate) fn check_zone_after_relay(&mut self, cx: &mut Context, slot: MemberSlot) {
        if cx.phase() != Phase::Joined {
            return;
        }
        let answers = self.zones.get(slot).is_some_and(|zone| zone.reach.answers());
        if answers && self.zones.is_far(slot) && !self.zones.is_limited(slot) {
            self.contact_zone_of(cx, slot);
        } else if self.zones.is_near_in_large_zone(slot) {
            self.probe(cx, slot);
        }
    }

    /// Probes two more members of the zone of `accused`, if it is another large zone and near. No member of a large
    /// zone reports the loss of a whole zone, so nodes outside the large zones must detect it themselves.
    pub(crate) fn probe_rest_of_zone(&mut self, cx: &mut Context, accused: MemberSlot) {
        if self.zones.is_near_in_large_zone(accused) {
            self.probe_two_beside(cx, accused);
        }
    }

    /// Probes two other members of the zone of a member.
    pub(crate) fn probe_two_beside(&mut self, cx: &mut Context, accused: MemberSlot) {
        let Some(at) = self.zones.position(accused) else { return };
        let alive = self.zones.groups_at(at).alive();
        for _ in 0..2 {
            let is_untried = |slot: MemberSlot| slot != accused && self.table.get(slot).probe.is_none();
            if let Some(slot) = self.topology().random_in(&mut cx.rng, alive, is_untried) {
                self.probe(cx, slot);
            }
        }
    }

    /// Probes a member, and accuses it on failure even if it is far. Usually only its own zone accuses it. But that
    /// zone may have forgotten the death while this node was paused.
    pub(crate) fn probe_to_accuse(&mut self, cx: &mut Context, slot: MemberSlot) {
        if self.zones.is_unreachable(slot) {
            return;
        }
        self.probe(cx, slot);
        let index = self.table.get(slot).probe.map(u32::from);
        if let Some(probe) = index.and_then(|index| self.probes.get_mut(index)) {
            probe.accuses_far = true;
        }
    }

    /// Probes a member that forwards for this node in another zone, after data was sent to it. Does nothing if the
    /// member was heard recently, or if its zone does not answer. Leaves the last entry of `limits.probes` to regular
    /// probes.
    pub(crate) fn check_bridge(&mut self, cx: &mut Context, slot: MemberSlot) {
        let is_silent = cx.now().since(self.table.get(slot).heard_at) > cx.params.probe_interval / 2;
        let has_room = self.probes.len() + 1 < cx.params.limits.probes.max(2);
        if cx.phase() == Phase::Joined && is_silent && has_room && self.zones.route(slot) == Route::Direct {
            self.probe(cx, slot);
        }
    }

    /// Continues a probe whose target in another large zone has not answered. Asks helpers if they are needed to decide
    /// whether the zone is reachable, and otherwise ends the probe.
    pub(crate) fn on_far_silence(&mut self, cx: &mut Context, index: u32) {
        let Some(probe) = self.probes.get(index).copied() else { return };
        let Some(zone) = self.zones.get(probe.target).filter(|zone| zone.reach.needs_helpers()) else {
            return self.end_contact(cx, index, Silence::NotAsked);
        };
        let is_direct = zone.reach.route() == Route::Direct;
        let mut helpers = Helpers::new();
        helpers.extend(self.topology().proven_helper(probe.target));
        if helpers.is_empty() || zone.reach.route() != Route::Detour || !zone.reach.is_settled() {
            let mut near = [MemberSlot::NONE; NEAR_HELPERS];
            let wanted = if self.zones.is_limited(probe.target) { 1 } else { NEAR_HELPERS };
            let is_new = |slot: MemberSlot| self.table.can_help(slot, probe.target) && !helpers.contains(&slot);
            let found = self.roster.sample(&mut cx.rng, &mut near[..wanted], is_new);
            helpers.extend(near[..found].iter().copied());
            self.topology().add_helper_in_third_zone(cx, probe.target, &mut helpers);
        }
        let wait = self.request_pings(cx, index, &helpers) + probe.timeout;
        cx.arm(Timer::ProbeInFlight(index), cx.now() + wait);
        if let Some(probe) = self.probes.get_mut(index) {
            probe.asks_about_zone = true;
        }
        if is_direct {
            self.topology().ping_last_alive(cx, probe.target);
        }
    }

    /// Ends a probe that a member of another large zone has not answered. While it is unclear whether the zone can be
    /// reached, pings another member of it at once. On a slow link, only one such retry in each interval is immediate.
    pub(crate) fn end_contact(&mut self, cx: &mut Context, index: u32, silence: Silence) {
        let now = cx.now();
        let Some((slot, pinged_at)) = self.probes.get(index).map(|probe| (probe.target, probe.began_at)) else {
            return;
        };
        self.end_probe_of(cx, slot);
        if !self.zones.is_far(slot) {
            return;
        }
        let Some(at) = self.zones.position(slot) else { return };
        let (is_bridge, pause) = (self.zones.is_bridge(slot), self.zones.pause_between_pings(at));
        self.zones.note_silent(slot, pinged_at);
        let zone = &mut self.zones.all_mut()[at];
        let before = zone.reach;
        zone.reach.note_silence(silence, zone.last_sign_of_life());
        let reach = zone.reach;
        // Replace a silent member that forwards for this node, unless its whole zone does not answer.
        zone.has_lost_bridge |= is_bridge && reach.route() == Route::Direct;
        if reach.is_settled() {
            if reach.route() != before.route() {
                zone.contact_at = now + zone.link.interval / RETRIES_IN_INTERVAL;
                self.report_route(cx, at, before.route());
            }
        } else if pause == Span::ZERO || zone.retry_from <= now {
            // Any link loses a ping now and then, so retry at once. Only repeated losses suggest congestion.
            zone.retry_from = now + zone.link.interval;
            self.contact_zone(cx, at);
        } else {
            self.contact_by(cx, at, now + pause);
        }
        if reach.is_doubtful() && !before.is_doubtful() {
            self.contact_other_zones(cx);
        }
    }

    /// After one zone has stopped answering, pings the zones that still count as responsive. If the same failure has
    /// cut them off, their members cannot help with indirect probes.
    fn contact_other_zones(&mut self, cx: &mut Context) {
        for at in 0..self.zones.all().len() {
            if self.zones.is_far_zone(at) && self.zones.all()[at].reach.answers() {
                self.contact_by(cx, at, cx.now() + self.zones.pause_between_pings(at));
            }
        }
    }

    /// Counts a datagram from a member for the traffic of its zone. If the zone does not answer pings, pings the
    /// sender, which is known to be alive.
    pub(crate) fn note_received_from(&mut self, cx: &mut Context, slot: MemberSlot, len: usize) {
        if self.zones.note_received(cx.now(), slot, len) {
            self.contact_sender(cx, slot);
        }
    }

    fn contact_sender(&mut self, cx: &mut Context, slot: MemberSlot) {
        if cx.phase() != Phase::Joined || !self.zones.takes_part(slot) {
            return;
        }
        let Some(at) = self.zones.position(slot) else { return };
        let pause = self.zones.pause_between_pings(at).max(cx.params.probe_interval);
        let zone = &mut self.zones.all_mut()[at];
        if zone.sender_ping_from <= cx.now() {
            zone.sender_ping_from = cx.now() + pause;
            self.contact(cx, at, slot);
        }
    }

    /// Notes an ack from a member. It proves that datagrams travel to the member's zone and back.
    pub(crate) fn note_answer_from(&mut self, cx: &mut Context, slot: MemberSlot) {
        if self.zones.is_any_known() && self.zones.takes_part(slot) {
            self.reset_route(cx, slot);
        }
    }

    /// Notes that the target of a probe has answered a helper.
    pub(crate) fn note_answer_through(&mut self, cx: &mut Context, target: MemberSlot, helper: MemberSlot) {
        let Some(zone) = self.zones.get_mut(target) else { return };
        (zone.helper, zone.heard_by_helper_at) = (Some(helper), cx.now());
        if self.zones.takes_part(target) && !self.zones.is_far(target) {
            self.reset_route(cx, target);
        }
    }

    /// Resets the route to a member's zone to [`Route::Direct`], and reports it if that is a change.
    fn reset_route(&mut self, cx: &mut Context, slot: MemberSlot) {
        let Some(at) = self.zones.position(slot) else { return };
        let zone = &mut self.zones.all_mut()[at];
        zone.newcomer = None;
        let before = core::mem::take(&mut zone.reach).route();
        if before != Route::Direct {
            self.report_route(cx, at, before);
        }
    }

    /// Emits a notice that the route to a zone has changed. [`Timer::Zones`] then emits the events for its members.
    fn report_route(&mut self, cx: &mut Context, at: usize, before: Route) {
        cx.arm_earlier(Timer::Zones, cx.now());
        if let Route::Unreachable { since } = before {
            cx.notify(Notice::ZoneReachable { zone: self.zones.all()[at].name, after: cx.now().since(since) });
            if !self.zones.is_far_zone(at) {
                // The zone has become small while it was unreachable.
                self.regroup_members(cx);
            }
        }
        let zone = &self.zones.all()[at];
        match zone.reach.route() {
            Route::Direct if before == Route::Detour => cx.notify(Notice::ZoneDirect { zone: zone.name }),
            Route::Direct => {}
            Route::Detour => {
                if let Some(helper) = zone.helper.filter(|slot| self.table.at(*slot).is_some()) {
                    let (through, same_zone) = (self.table.member_ref(cx, helper).name, self.zones.is_own(helper));
                    cx.notify(Notice::ZoneDetour { zone: zone.name, through, same_zone });
                }
            }
            Route::Unreachable { .. } => {
                cx.notify(Notice::ZoneUnreachable { zone: zone.name, members: zone.up_count() });
            }
        }
    }

    /// Handles an ack that belongs to no probe in flight. If it answers a ping to a far member that has timed out, it
    /// raises the round-trip estimate of the zone.
    pub(crate) fn on_late_ack(&mut self, cx: &mut Context, slot: MemberSlot) {
        cx.counters.late_answers += 1;
        let rtt = self.zones.take_unanswered_ping(slot).map(|pinged_at| cx.now().since(pinged_at));
        if let Some(rtt) = rtt.filter(|rtt| *rtt <= WAIT_MAX) {
            // Limit the sample, because the member may have been paused.
            self.zones.note_far_round_trip(cx, slot, rtt.min(self.topology().ack_timeout(cx, slot) * 2));
        }
    }
}

/// The slots of the helpers that a probe asks together.
pub(crate) type Helpers = ArrayVec<MemberSlot, HELPERS_MAX>;

/// Returns the wait that an estimate gives. A ping to another large zone is not repeated, so that is a quarter longer than the
/// round-trip time even if it hardly varies.
fn timeout_by(estimate: Rtt) -> Span {
    let floor = estimate.smoothed().map_or(Span::ZERO, |rtt| (rtt + rtt / 4).min(WAIT_MAX));
    estimate.timeout(floor, Span::ZERO, WAIT_MAX)
}
