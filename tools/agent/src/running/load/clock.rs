//! Compares the clock of this agent with that of the leader of a load test, as NTP does.
//!
//! The leader reads its clock between the question and the arrival of the answer. So each round trip bounds the offset
//! from both sides, whatever queues it has met.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bruit::Name;
use serde::{Deserialize, Serialize};

use crate::running::context::Context;
use crate::running::queries::{self, Query, Received};

/// The number of round trips of a comparison.
const ROUND_TRIPS: usize = 5;
/// The time limit for all of them.
const COMPARED_WITHIN: Duration = Duration::from_millis(2_500);
/// If the bounds are further apart than this, synchronized wall clocks are the better guess than the middle.
const NARROW_US: u64 = 2_000;

/// Returns the time on this agent's clock, which no step of the wall clock moves.
pub fn micros_at(at: Instant) -> i64 {
    static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);
    let micros = |time: Duration| time.as_micros() as i64;
    micros(at.saturating_duration_since(*EPOCH)) - micros(EPOCH.saturating_duration_since(at))
}

/// The question for an agent's clocks.
#[derive(Debug, Serialize, Deserialize)]
pub struct WhatTime;

/// The two clocks of an agent at one moment.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Reading {
    steady_us: i64,
    wall_us: i64,
}

impl Query for WhatTime {
    const TOPIC: &str = "bruit.clock";
    type Reply = Reading;
}

impl Reading {
    fn now() -> Self {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { steady_us: micros_at(Instant::now()), wall_us: wall.as_micros() as i64 }
    }
}

/// Answers the question for this agent's clocks.
pub fn on_query(received: Received<WhatTime>) {
    received.reply(&Reading::now());
}

/// How far the leader's clock is ahead of this agent's, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offset {
    least: i64,
    most: i64,
    /// The offset if the two wall clocks agree.
    by_wall: i64,
}

impl Offset {
    /// Asks the leader for its time. Returns `None` if it does not answer.
    pub fn measure(cx: &Context, leader: Name) -> Option<Self> {
        if leader == cx.handle.name() {
            return Some(Self { least: 0, most: 0, by_wall: 0 });
        }
        let end = Instant::now() + COMPARED_WITHIN;
        let round_trip = |_| {
            let asked = Reading::now();
            let theirs = queries::ask_each_until(cx, &[(leader, WhatTime)], COMPARED_WITHIN, end).pop()??.ok()?;
            Some(Self::of_round_trip(asked, theirs, micros_at(Instant::now())))
        };
        (0..ROUND_TRIPS).filter_map(round_trip).reduce(Self::narrowed)
    }

    fn of_round_trip(asked: Reading, theirs: Reading, answered_us: i64) -> Self {
        Self {
            least: theirs.steady_us.saturating_sub(answered_us),
            most: theirs.steady_us.saturating_sub(asked.steady_us),
            by_wall: theirs.steady_us.saturating_sub(theirs.wall_us).saturating_add(asked.wall_us - asked.steady_us),
        }
    }

    fn narrowed(self, later: Self) -> Self {
        Self { least: self.least.max(later.least), most: self.most.min(later.most), by_wall: later.by_wall }
    }

    /// Returns the most likely offset. The middle is wrong by half of a queue that only one direction has.
    pub fn estimate(self) -> i64 {
        let is_wide = self.most.abs_diff(self.least) > NARROW_US;
        let may_walls_agree = (self.least..=self.most).contains(&self.by_wall);
        if is_wide && may_walls_agree { self.by_wall } else { self.least.midpoint(self.most) }
    }

    /// Returns by how much the [estimate](Self::estimate) can be wrong. A `later` comparison counts if it shows that the
    /// clocks have drifted apart.
    pub fn error_us(self, later: Option<Self>) -> u64 {
        let estimate = self.estimate();
        let furthest = |bounds: Self| estimate.abs_diff(bounds.least).max(estimate.abs_diff(bounds.most));
        let drifted = later.filter(|later| !(later.least..=later.most).contains(&estimate));
        furthest(self).max(drifted.map_or(0, furthest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRUE_OFFSET: i64 = 1_000_000;

    /// Returns the result of a round trip with these delays, if the leader's wall clock is so far ahead.
    fn round_trip(there: i64, back: i64, wall_ahead: i64) -> Offset {
        let theirs = Reading { steady_us: TRUE_OFFSET + there, wall_us: 77 + wall_ahead + there };
        Offset::of_round_trip(Reading { steady_us: 0, wall_us: 77 }, theirs, there + back)
    }

    #[test]
    fn the_error_covers_the_true_offset() {
        let cases = [
            (round_trip(100, 100, 60), 0, 100, "a short link"),
            (round_trip(100, 400_000, 0), 0, 400_000, "a queue on the way back, and synchronized clocks"),
            (round_trip(100, 400_100, 9_000_000), -200_000, 200_100, "the same with a wrong clock"),
            (round_trip(100, 9_000, 50_000).narrowed(round_trip(9_000, 100, 50_000)), 0, 100, "each way was fast once"),
        ];
        for (offset, wrong_by, error, why) in cases {
            assert_eq!((offset.estimate() - TRUE_OFFSET, offset.error_us(None)), (wrong_by, error), "{why}");
        }
    }

    #[test]
    fn only_a_proven_drift_widens_the_error() {
        let first = round_trip(100, 100, 0);
        assert_eq!(first.error_us(Some(round_trip(5_000, 5_000, 0))), 100);
        assert_eq!(first.error_us(Some(round_trip(600, -400, 0))), 600);
    }
}
