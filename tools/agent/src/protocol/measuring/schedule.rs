//! The times at which the rumors of a load test are due. A late rumor does not postpone the later ones.

use std::time::{Duration, Instant};

use crate::protocol::load::Published;

/// The longest pause that a publisher can make up for, however short the load test is. A busy machine may not run the
/// publisher for a moment.
pub const PAUSE_MAX: Duration = Duration::from_secs(5);

/// Rumors at even intervals. All times count from the start of the load test.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// The number of rumors.
    pub rumors: u64,
    /// The rumors in a second, at least 1.
    pub rate: u32,
}

impl Schedule {
    /// Returns the scheduled time of the `n`th rumor, counted from 0.
    #[inline]
    pub fn due(self, n: u64) -> Duration {
        Duration::from_secs_f64(n as f64 / f64::from(self.rate))
    }

    /// Returns how many rumors to publish together, from the one numbered `next`: all that are due, but 1 to `most`.
    #[inline]
    fn batch(self, next: u64, elapsed: Duration, most: u64) -> u64 {
        let due_by_now = (elapsed.as_secs_f64() * f64::from(self.rate)) as u64 + 1;
        due_by_now.min(self.rumors).saturating_sub(next).clamp(1, most)
    }
}

/// Leads a publisher through a schedule. The next rumor is the first one that `done` does not count yet.
#[derive(Debug)]
pub struct Pacer {
    schedule: Schedule,
    start: Instant,
    /// The counts so far.
    pub done: Published,
}

impl Pacer {
    /// Begins a schedule whose first rumor is due at `start`.
    pub fn new(schedule: Schedule, start: Instant) -> Self {
        Self { schedule, start, done: Published::default() }
    }

    /// Whether every rumor is published, refused or given up.
    pub const fn is_over(&self) -> bool {
        self.done.offered() + self.done.given_up >= self.schedule.rumors
    }

    /// Waits until the next rumor is due, but not longer than `patience`. Returns whether it was due already.
    #[inline]
    pub fn wait(&self, patience: Duration) -> bool {
        let early = self.schedule.due(self.done.offered()).saturating_sub(self.start.elapsed());
        if !early.is_zero() {
            std::thread::sleep(early.min(patience));
        }
        early.is_zero()
    }

    /// Gives up all remaining rumors if the load test has run for longer than `limit`. Returns whether it has.
    pub fn give_up_after(&mut self, limit: Duration) -> bool {
        if self.start.elapsed() > limit {
            self.done.given_up = self.schedule.rumors - self.done.offered();
        }
        self.done.given_up > 0
    }

    /// Returns the delays of the rumors to publish together: all that are due, but 1 to `most`.
    pub fn batch(&self, most: u64) -> impl ExactSizeIterator<Item = Duration> {
        let (next, elapsed) = (self.done.offered(), self.start.elapsed());
        let count = self.schedule.batch(next, elapsed, most) as usize;
        (0..count).map(move |n| elapsed.saturating_sub(self.schedule.due(next + n as u64)))
    }

    /// Records the delay of the next rumor, which has just been passed on. Call this before `done` counts the rumor.
    #[inline]
    pub fn note_delay(&mut self) {
        let delay = self.start.elapsed().saturating_sub(self.schedule.due(self.done.offered()));
        self.done.latest_us = self.done.latest_us.max(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_rumors_go_together() {
        let cases = [
            (0, 0, 1, "the first is due at once"),
            (1, 499, 1, "the third is not due yet"),
            (1, 500, 2, "the third is due"),
            (0, 2_000, 5, "the limit of a batch"),
            (8, 9_000, 2, "the end of the schedule"),
        ];
        for (next, ms, batch, why) in cases {
            assert_eq!(Schedule { rumors: 10, rate: 4 }.batch(next, Duration::from_millis(ms), 5), batch, "{why}");
        }
    }
}
