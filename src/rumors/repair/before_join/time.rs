//! Compares the time of this node's join with times that other members have measured.

use crate::types::{Instant, Span};

/// The rates of two clocks differ by at most one part in this many. NTP slews each by at most half as much.
const CLOCK_RATE_PART: u32 = 1_000;

/// Returns by how much the time to which an answer refers may lie after the join. `interval` is the gossip interval.
pub fn tolerated_delay(interval: Span) -> Span {
    interval * 2
}

/// The time at which this node first became a member.
#[derive(Clone, Copy, Debug)]
pub(super) struct JoinTime(pub Instant);

impl JoinTime {
    /// Returns the maximum drift of another member's clock since the join. A rumor counts as published before the join
    /// only if it precedes the join by more than this, so that no real loss goes unreported.
    pub fn clock_error(self, now: Instant) -> Span {
        now.since(self.0) / CLOCK_RATE_PART
    }

    /// Returns the longest time that another member's clock may have counted since the join.
    pub fn elapsed(self, now: Instant) -> Span {
        now.since(self.0) + self.clock_error(now)
    }

    /// Whether the join is after the publication of a rumor. Publication times are estimates, so the last gossip
    /// `interval` before the join counts as after it: an extra rumor does less harm than a missed one.
    pub fn is_after(self, now: Instant, interval: Span, published_at: Instant) -> bool {
        let latest = published_at + interval;
        latest < self.0 && latest + self.clock_error(now) < self.0
    }

    /// Whether the answer to a request that has named the time `ago` refers to the join. If the request was delayed, it
    /// may refer to a later time.
    pub fn fits_answer(self, now: Instant, interval: Span, ago: Span) -> bool {
        self.elapsed(now) <= ago + tolerated_delay(interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Span = Span::millis(100);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn only_a_clearly_older_rumor_predates_the_join() {
        for (now, published, expected, reason) in [
            (1_000, 899, true, "more than an interval before"),
            (1_000, 900, false, "within an interval"),
            (11_000, 889, true, "10 s later, the clocks may differ by 10 ms"),
            (11_000, 890, false, "within that error"),
        ] {
            assert_eq!(JoinTime(at(1_000)).is_after(at(now), INTERVAL, at(published)), expected, "{reason}");
        }
    }

    #[test]
    fn a_late_answer_does_not_count() {
        let fits = |ago| JoinTime(at(0)).fits_answer(at(10_000), INTERVAL, Span::millis(ago));
        assert!(fits(9_810) && !fits(9_809), "two intervals are tolerated, less the error of the clocks");
    }
}
