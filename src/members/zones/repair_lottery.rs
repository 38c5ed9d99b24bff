//! Limits how many repairs the nodes of a zone begin over a link of limited bandwidth.
//!
//! If a whole zone lacks some data, all its nodes notice this at about the same time. Each could fetch the same data
//! from another member of the other zone, and no sender would exceed its burst. Together they would flood the link,
//! although one copy is enough for the zone.
//!
//! So a node begins such a repair only with a certain probability, which needs no leader and no message. The
//! probability is the node's *credit* (the time since its last draw, up to a maximum), divided by the time for which
//! the repair occupies its share of the link. For each kind of repair, the zone then begins roughly as many as the link
//! can carry.

use super::link_budget::BURST_BYTES;
use super::table::{ZONES_MAX, Zones};
use crate::bounded::MemberSlot;
use crate::types::{Instant, Rng, Span};
use crate::wire::MIN_MAX_DATAGRAM;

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
