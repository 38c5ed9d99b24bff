//! The counts of a [`Histogram`] in a few fixed ranges, as Prometheus and OpenMetrics want them.

use super::histograms::Histogram;

/// The upper bounds of the ranges in which [`Histogram::ranges`] counts, in microseconds.
pub(crate) const BOUNDS: [u64; 20] = [
    10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000, 500_000, 1_000_000,
    2_000_000, 5_000_000, 10_000_000, 20_000_000,
];

/// The number of durations in each range. Each of the [`BOUNDS`] ends a range, and the last entry counts all longer
/// durations.
pub(crate) type Ranges = [u64; BOUNDS.len() + 1];

impl Histogram {
    /// Returns the number of durations in each range, and the sum of all durations in microseconds. The bounds and the
    /// sum are accurate to within 1 %.
    pub(crate) fn ranges(&self) -> (Ranges, u64) {
        let (mut ranges, mut sum) = self.cleared_ranges;
        for (shortest, longest, count) in self.steps() {
            ranges[BOUNDS.partition_point(|bound| *bound < shortest)] += count;
            sum = sum.saturating_add(count.saturating_mul(u64::midpoint(shortest, longest)));
        }
        (ranges, sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

    #[test]
    fn each_duration_is_in_one_range() {
        let mut histogram = Histogram::new();
        assert_eq!(histogram.ranges(), ([0; BOUNDS.len() + 1], 0));
        for micros in [0, 10, 11, 20, 5_000, 30_000_000] {
            histogram.record(Span::micros(micros));
        }
        let (ranges, sum) = histogram.ranges();
        assert_eq!((ranges[0], ranges[1], ranges[8], ranges[BOUNDS.len()]), (2, 2, 1, 1));
        assert_eq!(ranges.iter().sum::<u64>(), histogram.summary().count);
        assert!(sum.abs_diff(30_005_042) < 300_000, "{sum}");
    }
}
