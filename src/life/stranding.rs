//! Decides when a stranded node says so: to its program, and to the members that it still reaches.

use crate::types::{Instant, Span};

/// A node reports that it is stranded after this many probe intervals, so that members can start together in silence.
const REPORTED_AFTER: u32 = 3;
/// The report is repeated after this many probe intervals.
const REPORTED_EVERY: u32 = 600;
/// The longest pause between two messages about the missing members, in probe intervals.
const TOLD_EVERY: u32 = 32;

/// Records what a member has told its program and other members about being stranded.
#[derive(Debug, Default)]
pub(crate) struct Stranding {
    /// The number of probe intervals for which the node has been stranded.
    rounds: u32,
    /// The number of probe intervals since the missing members changed, and their count of changes.
    calm_rounds: u32,
    changes: u64,
    /// The earliest time at which another member that comes up is told at once.
    greets_from: Instant,
    /// Whether this node sees half of its cluster or less, so that the others could fold without it, and when it last did.
    is_in_minority: bool,
    in_minority_at: Option<Instant>,
}

/// The things to do after a probe interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Review {
    /// Tell the program that the node is stranded.
    pub reports_begin: bool,
    /// The node is stranded no more, after the program was told so.
    pub has_ended: bool,
    /// A fold may be possible now, or wait for another member.
    pub affects_folds: bool,
    /// Tell a member which members are missing, if the node is in a minority.
    pub tells_member: bool,
}

impl Stranding {
    /// Counts a probe interval. `changes` is a number that changes with the set of missing members.
    pub fn review(&mut self, is_stranded: bool, changes: u64) -> Review {
        let (rounds_before, has_changed) = (self.rounds, self.changes != changes);
        self.rounds = if is_stranded { self.rounds.saturating_add(1) } else { 0 };
        self.calm_rounds = if has_changed { 1 } else { self.calm_rounds.wrapping_add(1) };
        self.changes = changes;
        Review {
            reports_begin: self.rounds % REPORTED_EVERY == REPORTED_AFTER,
            has_ended: !is_stranded && rounds_before >= REPORTED_AFTER,
            affects_folds: rounds_before > 0 && (has_changed || !is_stranded),
            tells_member: self.calm_rounds.is_power_of_two() || self.calm_rounds.is_multiple_of(TOLD_EVERY),
        }
    }

    /// Notes whether this node sees half of its cluster or less. That holds until the next call, which can be far off, since
    /// a node that is cut off slows its probes.
    pub const fn note_minority(&mut self, now: Instant, is_in_minority: bool) {
        if is_in_minority || self.is_in_minority {
            self.in_minority_at = Some(now);
        }
        self.is_in_minority = is_in_minority;
    }

    /// Whether this node has seen half of its cluster or less in the last `within`.
    pub fn was_in_minority(&self, now: Instant, within: Span) -> bool {
        self.is_in_minority || self.in_minority_at.is_some_and(|at| now.since(at) < within)
    }

    /// Notes that a member has come up. Returns whether to tell it at once, which happens only once in each `pause`.
    pub fn greets(&mut self, now: Instant, pause: Span) -> bool {
        self.calm_rounds = 0;
        let greets = now >= self.greets_from;
        if greets {
            self.greets_from = now + pause;
        }
        greets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_come_late_and_ever_more_rarely() {
        let mut stranding = Stranding::default();
        let reviews: Vec<Review> = (0..603).map(|_| stranding.review(true, 7)).collect();
        let rounds =
            |is: fn(&Review) -> bool| (1..).zip(&reviews).filter(move |(_, it)| is(it)).map(|(round, _)| round);
        assert!(rounds(|review| review.reports_begin).eq([3, 603]));
        assert!(rounds(|review| review.tells_member).take(8).eq([1, 2, 4, 8, 16, 32, 64, 96]));
        assert!(stranding.review(false, 7).has_ended);
        assert!(!stranding.review(true, 8).reports_begin && !stranding.review(false, 9).has_ended, "too short");
    }
}
