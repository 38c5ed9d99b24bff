//! Moves the probes of a node to the middle between those of its predecessor in the [ring](super::ring).
//!
//! Two neighbours watch each member. The predecessor notices a crash when it sends its next ping. The successor notices
//! it when the member's own next ping does not arrive. If both pings are due at the same moment, the second watcher adds
//! nothing. If they are half an interval apart, a crash is noticed twice as soon, with the same number of datagrams.
//!
//! So a node that follows its predecessor shortens one probe interval if the two pings are too close. It never makes an
//! interval longer, because its successor would then have to ping it.

use crate::bounded::NONE;
use crate::id::NodeId;
use crate::time::{Instant, Span};

/// One in this many nodes keeps its own phase. Otherwise each move would make the next node move, around the whole ring
/// and without an end.
pub(crate) const LEADER_ONE_IN: u64 = 4;
/// A node moves its probes only if they are further from the middle than the probe interval divided by this number. The
/// pings of the predecessor count as regular if the time between them differs from an interval by no more than that.
pub(crate) const TOLERANCE_PART: u32 = 5;

/// The last pings that a node has received from its predecessor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProbePhase {
    /// The slot of the predecessor, or [`NONE`].
    predecessor: u32,
    /// Whether this node moves its probes. If not, it is a leader.
    follows: bool,
    /// The arrival times of the last two pings, the later one last.
    pings: [Option<Instant>; 2],
}

impl ProbePhase {
    /// The state of a node that has no predecessor yet.
    pub const ALONE: Self = Self { predecessor: NONE, follows: false, pings: [None; 2] };

    /// Sets the slot and the id of the predecessor. `own` is the id of this node.
    pub fn set_predecessor(&mut self, slot: u32, id: NodeId, own: NodeId) {
        if self.predecessor != slot {
            (self.predecessor, self.pings) = (slot, [None; 2]);
        }
        // The node with the lowest id leads in any case, so that even a small ring has a leader.
        self.follows = id < own && own.as_u64() % LEADER_ONE_IN != 0;
    }

    /// Forgets the pings, because the next one has not come in time.
    pub const fn forget_pings(&mut self) {
        self.pings = [None; 2];
    }

    /// Returns the time at which the last ping of the predecessor arrived.
    pub const fn last_ping(&self) -> Option<Instant> {
        self.pings[1]
    }

    /// Notes that a ping has arrived from the member in this slot.
    #[inline]
    pub fn note_ping(&mut self, slot: u32, now: Instant) {
        if self.predecessor == slot {
            self.pings = [self.pings[1], Some(now)];
        }
    }

    /// Returns the time of the next probe, which is planned for `planned`. The result is never later, and less than one
    /// interval earlier.
    ///
    /// The plan changes only if the last two pings were an interval apart. Pings for other reasons, such as indirect
    /// probes, and pings that were delayed would otherwise move the probes again and again.
    pub fn next_probe(&self, planned: Instant, interval: Span) -> Instant {
        let [Some(earlier), Some(later)] = self.pings else { return planned };
        let (length, tolerance) = (interval.as_nanos(), (interval / TOLERANCE_PART).as_nanos());
        let is_regular = later.since(earlier).as_nanos().abs_diff(length) <= tolerance;
        let after_middle = (planned.since(later).as_nanos() + length / 2) % length;
        if self.follows && is_regular && after_middle.min(length - after_middle) > tolerance {
            planned - Span::nanos(after_middle)
        } else {
            planned
        }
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
        phase.set_predecessor(7, NodeId::from_u64(1), NodeId::from_u64(2));
        for time in times {
            phase.note_ping(7, at(*time));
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
            assert_eq!(after_pings(pings).next_probe(at(planned), INTERVAL), at(expected), "{reason}");
        }
    }

    #[test]
    fn only_pings_of_the_predecessor_count() {
        let mut phase = after_pings(&[1_000, 2_000]);
        phase.note_ping(8, at(2_100));
        phase.set_predecessor(7, NodeId::from_u64(1), NodeId::from_u64(2));
        assert_eq!(phase.next_probe(at(3_000), INTERVAL), at(2_500));
        phase.set_predecessor(8, NodeId::from_u64(0), NodeId::from_u64(2));
        assert_eq!(phase.next_probe(at(3_000), INTERVAL), at(3_000), "the pings were those of another member");
    }

    #[test]
    fn the_lowest_id_and_every_fourth_lead() {
        let follows = |own, predecessor| {
            let mut phase = after_pings(&[1_000, 2_000]);
            phase.set_predecessor(7, NodeId::from_u64(predecessor), NodeId::from_u64(own));
            phase.next_probe(at(3_000), INTERVAL) != at(3_000)
        };
        assert_eq!([5, 6, 7, 8].map(|own| follows(own, 1)), [true, true, true, false]);
        assert!(!follows(1, 7));
    }
}
