//! The counts of a [`Histogram`] in fixed ranges, which can be added and subtracted.

use super::histograms::Histogram;

/// The upper bounds of the ranges in which [`Histogram::ranges`] counts, in microseconds: up to 20 s, with ten for each
/// power of ten.
pub(crate) const BOUNDS: [u64; 71] = {
    const STEPS: [u64; 10] = [10, 12, 15, 20, 25, 30, 40, 50, 60, 80];
    const SHORTEST: [u64; 7] = [1, 2, 3, 4, 5, 6, 8];
    let (mut bounds, mut at) = ([0; 71], 0);
    while at < bounds.len() {
        bounds[at] = match at.checked_sub(SHORTEST.len()) {
            None => SHORTEST[at],
            Some(nth) => STEPS[nth % STEPS.len()] * 10_u64.pow((nth / STEPS.len()) as u32),
        };
        at += 1;
    }
    assert!(bounds[bounds.len() - 1] == 20_000_000);
    bounds
};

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
        let used = BOUNDS.into_iter().zip(ranges).filter(|(_, count)| *count > 0);
        assert!(used.eq([(1, 1), (10, 1), (12, 1), (20, 1), (5_000, 1)]) && ranges[BOUNDS.len()] == 1);
        assert_eq!(ranges.iter().sum::<u64>(), histogram.summary().count);
        assert!(sum.abs_diff(30_005_042) < 300_000, "{sum}");
    }
}
