//! Times the probes of a node by the pings of its predecessor in the [ring](crate::members::table::ring): the node
//! probes half an interval after them, and probes the predecessor if one of them is late.
//!
//! Two neighbours watch each member. The predecessor notices a crash when it sends its next ping. The successor notices
//! it when the member's own next ping does not arrive. If both pings are due at the same moment, the second watcher
//! adds nothing. If they are half an interval apart, a crash is noticed twice as soon, with the same number of
//! datagrams.
//!
//! The *phase* of a node's probes is the moment within the interval at which it sends them. Most nodes shorten one
//! probe interval if the two pings are too close. They never lengthen one for this purpose, because their successor
//! would then have to ping them.
//!
//! If the predecessor's probe interval is up to a fifth longer or shorter than this node's, the two drift apart again
//! and again. This node then sends up to 50 % more probes, as long as the two settings differ.
//!
//! The *margin* is the time by which a ping of the predecessor may be late. Too short a margin costs a needless ping
//! and ack, and too long a margin delays the detection of a crash. So it follows the jitter of the pings: it rises at
//! once when a ping is early or late, and decays slowly while the pings are punctual.

use crate::bounded::MemberSlot;
use crate::types::{Instant, NodeId, Span};

/// One in this many nodes never shifts the time of its probes. Otherwise each shift would circle the ring for ever.
pub const FIXED_PHASE_ONE_IN: u64 = 4;
/// A node aims to probe midway between two pings from its ring predecessor. The probe interval divided by this number
/// is the tolerance, both for missing that midpoint and for the jitter of pings that count as regular.
pub const TOLERANCE_PART: u32 = 5;

/// The last pings that a node has received from its predecessor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbePhase {
    /// The slot of the predecessor, or [`MemberSlot::NONE`].
    predecessor: MemberSlot,
    /// Whether this node may shift its probes in time, so that they fall between the pings from its ring predecessor.
    adjusts: bool,
    /// The arrival times of the last two pings, the later one last.
    pings: [Option<Instant>; 2],
}

impl ProbePhase {
    /// The state of a node that has no predecessor yet.
    pub const ALONE: Self = Self { predecessor: MemberSlot::NONE, adjusts: false, pings: [None; 2] };

    /// Sets the slot and the id of the predecessor. `own` is the id of this node.
    pub fn set_predecessor(&mut self, slot: MemberSlot, id: NodeId, own: NodeId) {
        if self.predecessor != slot {
            (self.predecessor, self.pings) = (slot, [None; 2]);
        }
        // The node with the lowest id never shifts the time of its probes. So every ring has a node with fixed times.
        self.adjusts = id < own && !own.as_u64().is_multiple_of(FIXED_PHASE_ONE_IN);
    }

    /// Forgets the pings from the ring predecessor, because its next ping has not come in time.
    pub const fn forget_pings(&mut self) {
        self.pings = [None; 2];
    }

    /// Returns the time at which the last ping of the predecessor arrived.
    pub const fn last_ping(&self) -> Option<Instant> {
        self.pings[1]
    }

    /// Whether the member in this slot is the predecessor.
    pub fn is_predecessor(&self, slot: MemberSlot) -> bool {
        self.predecessor == slot
    }

    /// Notes that a ping of the predecessor has arrived.
    pub const fn note_ping(&mut self, now: Instant) {
        self.pings = [self.pings[1], Some(now)];
    }

    /// Returns the time of the next probe: `planned`, or less than one interval earlier to shift the phase. Unless
    /// `grid` is zero, the shift is a multiple of `grid`.
    ///
    /// The plan changes only if the last two pings were an interval apart. Pings for other reasons, such as indirect
    /// probes, and pings that were delayed would otherwise move the probes again and again.
    pub fn next_probe(&self, planned: Instant, interval: Span, grid: Span) -> Instant {
        let [Some(earlier), Some(later)] = self.pings else { return planned };
        let (length, tolerance) = (interval.as_nanos(), (interval / TOLERANCE_PART).as_nanos());
        let is_regular = later.since(earlier).as_nanos().abs_diff(length) <= tolerance;
        let since_midpoint = (planned.since(later).as_nanos() + length / 2) % length;
        if !self.adjusts || !is_regular || since_midpoint.min(length - since_midpoint) <= tolerance {
            return planned;
        }
        let step = grid.as_nanos().max(1);
        let shift = (since_midpoint + step / 2) / step * step;
        if shift < length { planned - Span::nanos(shift) } else { planned }
    }
}

/// A ping from the ring predecessor may always be late by the probe interval divided by this number.
pub const MARGIN_MIN_PART: u32 = 200;
/// The tolerated lateness of the ring predecessor's pings is at most the probe interval divided by this number.
const MARGIN_MAX_PART: u32 = 20;
/// Within its bounds, the tolerated lateness of the ring predecessor's pings is this many times their jitter.
const JITTER_FACTOR: u32 = 3;
/// Each punctual ping lowers the jitter estimate by `1 / DECAY_PART`.
const DECAY_PART: u32 = 8;

/// The jitter of the ring predecessor's pings. It decides how late a ping may be before the predecessor is probed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PingMargin {
    /// The arrival time of the last ping.
    last_ping: Option<Instant>,
    /// The largest recent difference between the probe interval and the time from one ping to the next.
    jitter: Span,
}

impl PingMargin {
    /// The state before the first ping.
    pub const UNMEASURED: Self = Self { last_ping: None, jitter: Span::ZERO };

    /// Notes that a ping from the predecessor has arrived.
    ///
    /// A ping that is early or late by more than the longest margin does not count as jitter. Usually a ping was lost,
    /// the predecessor has sent an additional one, or the predecessor has changed. If such a ping counts by chance, the
    /// margin is only longer for a while.
    pub fn note_ping(&mut self, now: Instant, interval: Span) {
        let Some(last) = self.last_ping.replace(now) else { return };
        let difference = Span::nanos(now.since(last).as_nanos().abs_diff(interval.as_nanos()));
        if difference <= interval / MARGIN_MAX_PART {
            self.jitter = difference.max(self.jitter / DECAY_PART * (DECAY_PART - 1));
        }
    }

    /// Returns how late a ping from the ring predecessor may be before this node probes the predecessor.
    pub fn get(&self, interval: Span) -> Span {
        (self.jitter * JITTER_FACTOR).clamp(interval / MARGIN_MIN_PART, interval / MARGIN_MAX_PART)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Span = Span::secs(1);

    fn at(millis: u64) -> Instant {
        Instant::from_nanos(0) + Span::millis(millis)
    }

    fn after_pings(times: &[u64]) -> ProbePhase {
        let mut phase = ProbePhase::ALONE;
        phase.set_predecessor(MemberSlot::new(7), NodeId::from_u64(1), NodeId::from_u64(2));
        for time in times {
            phase.note_ping(at(*time));
        }
        phase
    }

    #[test]
    fn probes_move_only_if_they_are_far_from_the_middle() {
        let cases: [(&[u64], u64, u64, &str); 10] = [
            (&[1_000, 2_000], 3_500, 3_500, "in the middle"),
            (&[1_000, 2_000], 3_700, 3_700, "as late as is tolerated"),
            (&[1_000, 2_000], 3_701, 3_500, "too late"),
            (&[1_000, 2_000], 3_300, 3_300, "as early as is tolerated"),
            (&[1_000, 2_000], 3_299, 2_500, "too early, and an interval is never made longer"),
            (&[800, 2_000], 3_000, 2_500, "the second ping was a little late"),
            (&[799, 2_000], 3_000, 3_000, "the second ping was too late"),
            (&[1_000, 2_000, 2_100], 3_100, 3_100, "a ping for another reason"),
            (&[2_000], 3_000, 3_000, "one ping shows no rhythm"),
            (&[], 3_000, 3_000, "no ping"),
        ];
        for (pings, planned, expected, reason) in cases {
            assert_eq!(after_pings(pings).next_probe(at(planned), INTERVAL, Span::ZERO), at(expected), "{reason}");
        }
    }

    #[test]
    fn probes_move_to_the_nearest_point_of_a_grid() {
        // The pings leave at a point of the grid, and arrive a moment later.
        let phase = after_pings(&[1_001, 2_001]);
        for (grid, expected) in [(100, 2_500), (250, 2_500), (500, 2_500), (1_000, 3_000)] {
            assert_eq!(phase.next_probe(at(3_000), INTERVAL, Span::millis(grid)), at(expected), "{grid} ms");
        }
    }

    #[test]
    fn only_pings_of_the_predecessor_count() {
        let mut phase = after_pings(&[1_000, 2_000]);
        assert!(phase.is_predecessor(MemberSlot::new(7)) && !phase.is_predecessor(MemberSlot::new(8)));
        phase.set_predecessor(MemberSlot::new(7), NodeId::from_u64(1), NodeId::from_u64(2));
        assert_eq!(phase.next_probe(at(3_000), INTERVAL, Span::ZERO), at(2_500));
        phase.set_predecessor(MemberSlot::new(8), NodeId::from_u64(0), NodeId::from_u64(2));
        assert_eq!(
            phase.next_probe(at(3_000), INTERVAL, Span::ZERO),
            at(3_000),
            "the pings were those of another member"
        );
    }

    #[test]
    fn the_lowest_id_and_every_fourth_keep_their_phase() {
        let adjusts = |own, predecessor| {
            let mut phase = after_pings(&[1_000, 2_000]);
            phase.set_predecessor(MemberSlot::new(7), NodeId::from_u64(predecessor), NodeId::from_u64(own));
            phase.next_probe(at(3_000), INTERVAL, Span::ZERO) != at(3_000)
        };
        assert_eq!([5, 6, 7, 8].map(|own| adjusts(own, 1)), [true, true, true, false]);
        assert!(!adjusts(1, 7));
    }

    /// Returns the margin after pings with these times between them, in milliseconds.
    fn margin_after(gaps: &[u64]) -> Span {
        let (mut margin, mut now) = (PingMargin::UNMEASURED, Instant::ZERO);
        margin.note_ping(now, INTERVAL);
        for gap in gaps {
            now += Span::millis(*gap);
            margin.note_ping(now, INTERVAL);
        }
        margin.get(INTERVAL)
    }

    #[test]
    fn the_margin_follows_the_jitter() {
        let cases: [(&[u64], u64, &str); 9] = [
            (&[], 5, "nothing is measured yet"),
            (&[1_000, 1_001], 5, "the shortest margin"),
            (&[1_008], 24, "a late ping"),
            (&[992], 24, "an early ping"),
            (&[1_008, 1_000], 21, "the margin falls slowly"),
            (&[1_050], 50, "the longest margin"),
            (&[1_051], 5, "no margin covers this"),
            (&[1_008, 2_000], 24, "a lost ping"),
            (&[1_008, 300, 700], 24, "an additional ping"),
        ];
        for (gaps, expected, reason) in cases {
            assert_eq!(margin_after(gaps), Span::millis(expected), "{reason}");
        }
    }

    #[test]
    fn one_late_ping_is_forgotten_after_thirty_intervals() {
        let mut gaps = [1_000; 30];
        gaps[0] = 1_050;
        assert_eq!(margin_after(&gaps), Span::millis(5));
    }
}
