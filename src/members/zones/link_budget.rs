//! Counts the traffic with each zone, and keeps it within this node's share of the link.

use super::table::Zones;
use super::zone::{Zone, ZoneTraffic};
use crate::bounded::MemberSlot;
use crate::types::{Instant, Span};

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
        self.get(slot).filter(|_| self.is_far(slot)).map_or(Span::ZERO, |zone| self.time_on_link(zone, bytes))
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
    pub(super) fn time_on_link(&self, zone: &Zone, bytes: u64) -> Span {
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
pub(super) const BURST_BYTES: u64 = 4_800;

/// The bytes that [`Zones::note_overhead`] charges: twice the headers of IPv6 and UDP.
const OVERHEAD_BYTES: usize = 96;

/// The bytes charged for one ping: three times a ping and its ack with all headers, because pings get a third as much
/// of a link as data.
const PING_BYTES: u64 = 480;
