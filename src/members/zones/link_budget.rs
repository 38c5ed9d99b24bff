//! Counts the traffic with each zone, and keeps it within this node's share of the link.

use super::zone::{Zone, ZoneTraffic};
use super::{ZONES_MAX, Zones};
use crate::bounded::MemberSlot;
use crate::types::{Instant, Rng, Span};
use crate::wire::MIN_MAX_DATAGRAM;

impl Zones {
    /// Returns the traffic with all zones together, including those that were forgotten.
    #[must_use]
    pub fn traffic(&self) -> ZoneTraffic {
        let mut sum = self.forgotten_traffic;
        self.known.iter().for_each(|zone| sum.add(&zone.traffic));
        sum
    }

    /// Whether a member is in another large zone, and the link to that zone has a limited bandwidth.
    #[must_use]
    pub fn is_limited(&self, slot: MemberSlot) -> bool {
        self.is_far(slot) && self.get(slot).is_some_and(|zone| zone.link.bytes_per_second > 0)
    }

    /// Whether the budget of the link to a member's zone permits another datagram.
    #[must_use]
    pub fn has_budget(&self, now: Instant, slot: MemberSlot) -> bool {
        self.get(slot).is_none_or(|zone| zone.busy_until <= now + ADVANCE_MAX.max(self.time_on_link(zone, BURST_BYTES)))
    }

    /// Returns the time from which this node has three quarters of its burst left on the link to a member's zone. All
    /// members of a zone may ask at once, so the part of the burst that questions take must be small.
    #[must_use]
    pub fn spare_at(&self, slot: MemberSlot) -> Instant {
        if !self.is_far(slot) {
            return Instant::ZERO;
        }
        let Some(zone) = self.get(slot) else { return Instant::ZERO };
        let burst = ADVANCE_MAX.max(self.time_on_link(zone, BURST_BYTES));
        Instant::ZERO + zone.busy_until.since(Instant::ZERO + burst / 4)
    }

    /// Whether this node is within its share of the link to a member's zone. Anti-entropy begins only then, which
    /// leaves budget for new data and answers.
    #[must_use]
    pub fn is_idle(&self, now: Instant, slot: MemberSlot) -> bool {
        self.get(slot).is_none_or(|zone| zone.busy_until <= now)
    }

    /// Returns how long `bytes` bytes occupy this node's share of the link to a member; zero if that has no limit.
    #[must_use]
    pub fn time_to(&self, slot: MemberSlot, bytes: u64) -> Span {
        match self.get(slot) {
            Some(zone) if self.is_far(slot) => self.time_on_link(zone, bytes),
            Some(_) | None => Span::ZERO,
        }
    }

    /// Returns the longest [`Zones::time_to`] of any member.
    #[must_use]
    pub fn time_on_slowest_link(&self, bytes: u64) -> Span {
        let far = self.all().iter().enumerate().filter(|(at, _)| self.is_far_zone(*at));
        far.map(|(_, zone)| self.time_on_link(zone, bytes)).max().unwrap_or(Span::ZERO)
    }

    /// Returns the minimum time between pings to an unresponsive zone; zero if the link has no limit. Without it, the
    /// pings of many nodes could congest a slow link for ever, and no ack would arrive in time.
    #[must_use]
    pub fn pause_between_pings(&self, at: usize) -> Span {
        self.time_on_link(&self.all()[at], PING_BYTES)
    }

    /// Returns how long `bytes` bytes occupy this node's share of the link to a zone; zero if the link has no limit.
    fn time_on_link(&self, zone: &Zone, bytes: u64) -> Span {
        let sharers = u64::from(self.own_len().max(1));
        // A quarter of the link is left for probes, and for the headers of IP and UDP.
        match u64::from(zone.link.bytes_per_second) * 3 / 4 {
            0 => Span::ZERO,
            rate => Span::nanos(bytes * sharers * 1_000_000_000 / rate),
        }
    }

    /// Counts a datagram to a member. `uses_budget` says whether it counts against this node's share of the link.
    pub fn note_sent(&mut self, now: Instant, slot: MemberSlot, len: usize, uses_budget: bool) {
        if uses_budget && self.is_far(slot) {
            self.note_time_on_link(now, slot, len);
        }
        if let Some(zone) = self.get_mut(slot) {
            zone.traffic.sent_datagrams += 1;
            zone.traffic.sent_bytes += len as u64;
        }
    }

    /// Charges a datagram to a member with more than its length. This is for traffic that may fill the budget with short
    /// datagrams, whose headers of IP and UDP would take more than the part of the link that is left for them.
    pub fn note_overhead(&mut self, now: Instant, slot: MemberSlot) {
        if self.is_far(slot) {
            self.note_time_on_link(now, slot, OVERHEAD_BYTES);
        }
    }

    /// Counts a datagram against this node's share of the link to a zone.
    fn note_time_on_link(&mut self, now: Instant, slot: MemberSlot, len: usize) {
        let time = self.get(slot).map(|zone| self.time_on_link(zone, len as u64));
        let Some(time) = time.filter(|time| *time > Span::ZERO) else { return };
        if let Some(zone) = self.get_mut(slot) {
            zone.busy_until = zone.busy_until.max(now) + time;
        }
    }

    /// Counts a datagram from a member. Returns whether the member's zone has left several pings unanswered.
    pub fn note_received(&mut self, now: Instant, slot: MemberSlot, len: usize) -> bool {
        let Some(zone) = self.count_received(slot, len) else { return false };
        (zone.received_at, zone.heard_at, zone.last_alive) = (now, now, slot);
        zone.reach.note_datagram();
        zone.reach.is_doubtful()
    }

    /// Adds a datagram from a member to the traffic of its zone, and returns this zone.
    pub fn count_received(&mut self, slot: MemberSlot, len: usize) -> Option<&mut Zone> {
        let zone = self.get_mut(slot)?;
        zone.traffic.received_datagrams += 1;
        zone.traffic.received_bytes += len as u64;
        Some(zone)
    }
}

/// The nodes of a zone share the bandwidth of the link to another zone. A node may use its share up to this long in
/// advance, or send [`BURST_BYTES`] at once if that is more.
const ADVANCE_MAX: Span = Span::secs(1);

/// The minimum burst size, however small a node's share of the link is. It fits a rumor or a write to both forwarding
/// members of a zone, and the messages of one repair. With less, a tiny share would permit only isolated datagrams, and
/// no repair would finish.
const BURST_BYTES: u64 = 4_800;

/// The bytes that [`Zones::note_overhead`] charges: twice the headers of IPv6 and UDP.
const OVERHEAD_BYTES: usize = 96;

/// The bytes charged for one ping: three times a ping and its ack with all headers, because pings get a third as much
/// of a link as data.
const PING_BYTES: u64 = 480;

/// The expected length of one datagram of a repair.
const DATAGRAM_BYTES: u64 = MIN_MAX_DATAGRAM as u64;
/// The most waiting time that counts towards a node's chance to request rumors over a slow link. All nodes of a zone
/// may try at once, and the answers then occupy the link for this long.
const REQUEST_CREDIT_MAX: Span = Span::secs(1);

/// A repair that a node wants to begin over a slow link. Each kind is limited separately, so none starves another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairKind {
    /// A comparison of the member tables.
    Members,
    /// A comparison of the replicated state.
    State,
    /// A comparison of which rumors two nodes have from each publisher.
    RumorWalk,
    /// A request for at most this many missing rumors.
    RumorRequest(u64),
}

/// Limits how many repairs the nodes of a zone begin over a link of limited bandwidth.
///
/// If a whole zone lacks some data, all its nodes notice this at about the same time. Each could fetch the same data
/// from another member of the other zone, and no sender would exceed its burst. Together they would flood the link,
/// although one copy is enough for the zone.
///
/// So a node begins such a repair only with a certain probability, which needs no leader and no message. The
/// probability is the node's *credit* (the time since its last draw, up to a maximum), divided by the time for which
/// the repair occupies its share of the link. For each kind of repair, the zone then begins roughly as many as the link
/// can carry.
///
/// For each zone, when this node last drew lots for the right to begin one kind of repair over the slow link there.
#[derive(Debug)]
pub struct RepairLottery([Option<Instant>; ZONES_MAX]);

impl RepairLottery {
    /// Creates the record of a node that has not tried to begin a repair yet.
    #[must_use]
    pub const fn new() -> Self {
        Self([None; ZONES_MAX])
    }

    /// Returns whether this node may begin a repair with the member at `slot` now. It always may if the link to the
    /// member has no limit. It may not begin a comparison while it exceeds its share of the link.
    pub fn draw(&mut self, now: Instant, rng: &mut Rng, zones: &Zones, slot: MemberSlot, kind: RepairKind) -> bool {
        if !zones.is_limited(slot) {
            return true;
        }
        let Some(at) = zones.position(slot) else { return true };
        let zone = &zones.all()[at];
        // Waiting raises the chance to begin a comparison only up to the average time between two pings to the zone.
        let comparison = (DATAGRAM_BYTES + BURST_BYTES, zone.link.interval / zone.link.fanout.max(1));
        let (bytes, credit_max) = match kind {
            RepairKind::Members | RepairKind::State | RepairKind::RumorWalk => comparison,
            RepairKind::RumorRequest(rumors) => {
                (rumors.saturating_mul(DATAGRAM_BYTES).min(BURST_BYTES), REQUEST_CREDIT_MAX)
            }
        };
        if !matches!(kind, RepairKind::RumorRequest(_)) && !zones.is_idle(now, slot) {
            return false;
        }
        let cost = zones.time_on_link(zone, bytes);
        if cost <= credit_max {
            return true;
        }
        let credit = self.0[at].replace(now).map_or(credit_max, |last| now.since(last).min(credit_max));
        rng.next_u64() % cost.as_nanos() < credit.as_nanos()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::zones::zone::ZoneLink;

    const EACH: u32 = 100;
    const NEAR: u32 = 1;
    const FAR: u32 = EACH;

    fn two_zones(bytes_per_second: u32) -> Zones {
        let link = ZoneLink { interval: Span::secs(10), fanout: 1, bytes_per_second };
        let mut zones = Zones::new(2 * EACH as usize);
        for slot in 0..2 * EACH {
            zones.enter(Instant::ZERO, MemberSlot::new(slot), if slot < EACH { "own" } else { "other" }, |_, _| link);
        }
        zones
    }

    /// Returns how many repairs all nodes of a zone begin in 1,000 s, if each of them tries after every `pause`.
    fn repairs(zones: &Zones, slot: MemberSlot, kind: RepairKind, pause: Span) -> usize {
        let mut rng = Rng::from_seed(5);
        let tries = (1_000_000 / pause.as_millis()) as u32;
        let repairs_of_one = |_| {
            let mut lottery = RepairLottery::new();
            (0..tries).filter(|n| lottery.draw(Instant::ZERO + pause * *n, &mut rng, zones, slot, kind)).count()
        };
        (0..EACH).map(repairs_of_one).sum()
    }

    #[test]
    fn a_zone_begins_as_many_repairs_as_the_link_carries() {
        // Data may use 6,000 of the 8,000 bytes a second.
        let zones = two_zones(8_000);
        for (kind, bytes) in [
            (RepairKind::State, DATAGRAM_BYTES + BURST_BYTES),
            (RepairKind::RumorRequest(1), DATAGRAM_BYTES),
            (RepairKind::RumorRequest(u64::MAX), BURST_BYTES),
        ] {
            for pause in [Span::millis(100), Span::secs(1)] {
                let percent = repairs(&zones, MemberSlot::new(FAR), kind, pause) as u64 * bytes / 60_000;
                assert!((90..=110).contains(&percent), "{kind:?} every {pause:?} takes {percent} % of the link");
            }
        }
    }

    #[test]
    fn only_slow_links_hold_repairs_back() {
        for (bytes_per_second, slot) in [(8_000, NEAR), (0, FAR), (1_000_000, FAR)] {
            for kind in [RepairKind::Members, RepairKind::RumorWalk, RepairKind::RumorRequest(100)] {
                let begun = repairs(&two_zones(bytes_per_second), MemberSlot::new(slot), kind, Span::secs(10));
                assert_eq!(begun, 100 * EACH as usize, "{kind:?} with slot {slot} at {bytes_per_second}");
            }
        }
    }
}
