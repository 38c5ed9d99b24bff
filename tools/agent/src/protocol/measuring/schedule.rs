//! The times at which the rumors of a load test are due. A late rumor does not postpone the later ones.

use std::time::Duration;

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
    pub fn batch(self, next: u64, elapsed: Duration, most: u64) -> u64 {
        let due_by_now = (elapsed.as_secs_f64() * f64::from(self.rate)) as u64 + 1;
        due_by_now.min(self.rumors).saturating_sub(next).clamp(1, most)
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
