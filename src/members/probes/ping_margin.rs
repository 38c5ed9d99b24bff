//! Decides how late a ping from the predecessor in the [ring](crate::members::table::ring) may be before a node probes
//! the predecessor.
//!
//! This time is the *margin*. Too short a margin costs a needless ping and ack, and too long a margin delays the
//! detection of a crash. So it follows the jitter of the pings: it rises at once when a ping is early or late, and
//! decays slowly while the pings are punctual.

use crate::types::{Instant, Span};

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
