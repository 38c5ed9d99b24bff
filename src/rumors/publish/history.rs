//! Remembers when this node has published its rumors.

use crate::types::Instant;

/// The maximum number of marks. Each says how many rumors this node had published at some time.
const MARKS_MAX: usize = 256;
/// Thinning out a full history leaves at most this many marks (pairs of a time and a sequence number).
const MARKS_AFTER_THINNING: usize = MARKS_MAX * 3 / 4;
/// Sets the resolution of a history that is thinned out. Adjacent periods are merged if together they last at most
/// their age divided by this number. The divisor is halved until few enough periods remain.
const FINEST_PART: u32 = 64;

/// A log of checkpoints (time, sequence number) of this node's own rumors, called *marks*, the oldest first. It tells a
/// member which rumors were published before it joined, even after they have left the store.
///
/// The log has a fixed size, so older marks are thinned out. The error of an answer is a small fraction of the time
/// that it looks back. A mark before a long pause stays, so answers about a pause are exact.
#[derive(Debug)]
pub struct OwnHistory(Vec<(Instant, u64)>);

impl OwnHistory {
    /// Creates the history of a node that has published nothing.
    #[must_use]
    pub fn new() -> Self {
        Self(Vec::with_capacity(MARKS_MAX))
    }

    /// Returns the number of bytes that [`OwnHistory::new`] allocates.
    #[must_use]
    pub const fn memory_bytes() -> usize {
        MARKS_MAX * size_of::<(Instant, u64)>()
    }

    /// Whether the newest entry of the history has this sequence number.
    #[must_use]
    pub fn ends_with(&self, sequence: u64) -> bool {
        self.0.last().is_some_and(|(_, last)| *last == sequence)
    }

    /// Notes that the rumor with this sequence number was published at the time `at`.
    pub fn note(&mut self, at: Instant, sequence: u64) {
        if self.0.len() == MARKS_MAX {
            let mut part = FINEST_PART;
            while self.0.len() > MARKS_AFTER_THINNING {
                self.thin_out(at, part);
                part /= 2;
            }
        }
        self.0.push((at, sequence));
    }

    /// Removes each mark whose two neighbours are close: at most the age of the later one divided by `part` apart. If
    /// `part` is 0, keeps only the first and the last mark.
    fn thin_out(&mut self, now: Instant, part: u32) {
        let (marks, mut kept) = (&mut self.0, 1);
        for at in 1..marks.len() {
            let is_close = |(next, _): &(Instant, u64)| next.since(marks[kept - 1].0) * part <= now.since(*next);
            if !marks.get(at + 1).is_some_and(is_close) {
                marks[kept] = marks[at];
                kept += 1;
            }
        }
        marks.truncate(kept);
    }

    /// Returns the highest sequence number that is known to have been published before the time `at`, or 0.
    #[must_use]
    pub fn published_before(&self, at: Instant) -> u64 {
        let earlier = self.0.partition_point(|(published_at, _)| *published_at < at);
        self.0[..earlier].last().map_or(0, |(_, sequence)| *sequence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    fn at(tenths: u64) -> Instant {
        Instant::ZERO + Span::millis(100 * tenths)
    }

    #[test]
    fn the_error_is_a_small_part_of_the_age() {
        const DAY: u64 = 864_000;
        let mut history = OwnHistory::new();
        (1..=DAY).for_each(|n| history.note(at(n), n));
        assert_eq!(history.0.capacity(), MARKS_MAX);
        for age in [0, 5, 50, 600, 36_000, DAY - 2] {
            let (known, exact) = (history.published_before(at(DAY - age)), DAY - age - 1);
            assert!(known <= exact && exact - known <= age / 8, "{known} for {exact}");
        }
    }

    #[test]
    fn answers_about_a_pause_are_exact() {
        let mut history = OwnHistory::new();
        (1..=1_000).for_each(|n| history.note(at(n), n));
        (1_001..=5_000).for_each(|n| history.note(at(n + 1_000), n));
        assert_eq!([1, 1_001, 2_001].map(|tenths| history.published_before(at(tenths))), [0, 1_000, 1_000]);
    }
}
