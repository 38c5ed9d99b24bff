//! Sketches the distribution of numbers in fixed memory: a histogram with 32 buckets of equal width between each power
//! of two and the next.
//!
//! The bits of a number give its bucket: the exponent and the first five bits of the mantissa. So the width of a bucket
//! is at most a 32nd of any number in it, and its middle is within a 64th (1.6 %) of each. Magnitudes below 2^-24
//! (6e-8) count as zero. Magnitudes of 2^40 (1.1e12) and more count in the last bucket below 2^40. Merging two sketches
//! adds their counts, so sketches can be merged in any order.

use core::fmt;

use super::exact_sum::ExactSum;

/// The number of buckets between a power of two and the next.
const PER_OCTAVE: usize = 1 << MANTISSA_BITS;
/// The number of bits of the mantissa that select a bucket.
const MANTISSA_BITS: u32 = 5;
/// The binary exponents that have buckets. Smaller magnitudes count as zero, larger ones in the last bucket.
const EXPONENTS: core::ops::Range<i32> = -24..40;
/// The number of buckets for positive numbers. There are as many for negative ones.
const SIDE_BUCKETS: usize = (EXPONENTS.end - EXPONENTS.start) as usize * PER_OCTAVE;
/// The index of the bucket for zero. Negative numbers come before it, the largest magnitudes first.
const ZERO: usize = SIDE_BUCKETS;
/// The number of all buckets.
pub(super) const BUCKETS: usize = 2 * SIDE_BUCKETS + 1;

const _: () = assert!(EXPONENTS.start >= -1_022 && EXPONENTS.end <= 1_024, "only normal numbers have buckets");

/// A summary of many numbers in 16 KiB: their count, their sum, the smallest and the largest, and quantiles with a
/// relative error of at most [`Sketch::RELATIVE_ERROR`].
#[derive(Clone)]
pub struct Sketch {
    pub(in crate::averaging) counts: [u32; BUCKETS],
    pub(in crate::averaging) count: u64,
    pub(in crate::averaging) sum: ExactSum,
    pub(in crate::averaging) min: f64,
    pub(in crate::averaging) max: f64,
}

/// Prints the count, the sum and the extremes of the numbers, but not the counts of the thousands of buckets.
impl fmt::Debug for Sketch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sketch")
            .field("count", &self.count)
            .field("sum", &self.sum.value())
            .field("min", &self.min)
            .field("max", &self.max)
            .finish_non_exhaustive()
    }
}

impl Default for Sketch {
    fn default() -> Self {
        Self::new()
    }
}

impl Sketch {
    /// The largest relative error of a quantile, for magnitudes between 2^-24 and 2^40.
    pub const RELATIVE_ERROR: f64 = 1.0 / (2 * PER_OCTAVE) as f64;
    /// Quantiles treat numbers whose magnitude is below this value as zero.
    pub const SMALLEST: f64 = 1.0 / (1_u64 << -EXPONENTS.start) as f64;
    /// Quantiles do not distinguish numbers of this magnitude and above.
    pub const LARGEST: f64 = (1_u64 << EXPONENTS.end) as f64;

    /// Creates an empty sketch.
    #[must_use]
    pub fn new() -> Self {
        Self { counts: [0; BUCKETS], count: 0, sum: ExactSum::default(), min: f64::INFINITY, max: f64::NEG_INFINITY }
    }

    /// Adds a number. Returns `false` and changes nothing if it is not finite.
    pub fn record(&mut self, number: f64) -> bool {
        if !number.is_finite() {
            return false;
        }
        let count = &mut self.counts[bucket_of(number)];
        *count = count.saturating_add(1);
        self.count += 1;
        self.sum.add(number);
        // Adding 0.0 turns -0.0 into 0.0, so that a sketch does not distinguish the two zeros.
        (self.min, self.max) = (self.min.min(number + 0.0), self.max.max(number + 0.0));
        debug_assert!(self.counts[bucket_of(self.min)] > 0 && self.counts[bucket_of(self.max)] > 0);
        true
    }

    /// Adds all numbers of another sketch.
    pub fn merge(&mut self, other: &Self) {
        self.counts.iter_mut().zip(other.counts).for_each(|(count, other)| *count = count.saturating_add(other));
        self.count += other.count;
        self.sum.merge(&other.sum);
        (self.min, self.max) = (self.min.min(other.min), self.max.max(other.max));
        debug_assert!(self.count == 0 || self.min <= self.max);
    }

    /// Returns how many numbers the sketch summarizes.
    #[must_use]
    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Returns the sum of all numbers that were added to the sketch. Only the result is rounded, not each step.
    #[must_use]
    pub fn sum(&self) -> f64 {
        self.sum.value()
    }

    /// Returns the mean of all numbers that were added to the sketch, or `None` if there are none.
    #[must_use]
    pub fn mean(&self) -> Option<f64> {
        (self.count > 0).then(|| self.sum.value() / self.count as f64)
    }

    /// Returns the exact smallest number that was added to the sketch, or `None` if there is none.
    #[must_use]
    pub fn min(&self) -> Option<f64> {
        (self.count > 0).then_some(self.min)
    }

    /// Returns the exact largest number that was added to the sketch, or `None` if there is none.
    #[must_use]
    pub fn max(&self) -> Option<f64> {
        (self.count > 0).then_some(self.max)
    }

    /// Returns the `q`-quantile: the smallest number such that at least a share `q` of all numbers is less or equal.
    /// The relative error is at most [`Sketch::RELATIVE_ERROR`] for magnitudes from [`Sketch::SMALLEST`] to
    /// [`Sketch::LARGEST`]. If `q` selects the smallest or the largest of all numbers, as 0 and 1 do, the result is
    /// exact. Returns `None` if there are no numbers, or if `q` is outside `0..=1`.
    #[must_use]
    pub fn quantile(&self, q: f64) -> Option<f64> {
        if self.count == 0 || !(0.0..=1.0).contains(&q) {
            return None;
        }
        let rank = ((q * self.count as f64).ceil() as u64).clamp(1, self.count);
        if rank == 1 {
            return Some(self.min);
        }
        if rank == self.count {
            return Some(self.max);
        }
        let mut counted = 0;
        let reaches_rank = |count: &u32| {
            counted += u64::from(*count);
            counted >= rank
        };
        // If the counts of some buckets have saturated, the search may not reach the rank. The result is then the
        // largest number.
        let bucket = self.counts.iter().position(reaches_rank);
        Some(bucket.map_or(self.max, |bucket| middle_of(bucket).clamp(self.min, self.max)))
    }
}

/// Returns the index of the bucket for a number.
pub(super) fn bucket_of(number: f64) -> usize {
    let bits = number.abs().to_bits();
    let exponent = (bits >> 52) as i32 - 1_023;
    if exponent < EXPONENTS.start {
        return ZERO;
    }
    let from_zero = if exponent < EXPONENTS.end {
        let fine = bits >> (52 - MANTISSA_BITS) & (PER_OCTAVE as u64 - 1);
        (exponent - EXPONENTS.start) as usize * PER_OCTAVE + fine as usize
    } else {
        SIDE_BUCKETS - 1
    };
    if number < 0.0 { ZERO - 1 - from_zero } else { ZERO + 1 + from_zero }
}

/// Returns the number in the middle of a bucket.
fn middle_of(bucket: usize) -> f64 {
    let of = |nth: usize| {
        let (octave, fine) = (nth / PER_OCTAVE, nth % PER_OCTAVE);
        let begin = f64::from_bits(((octave as i32 + EXPONENTS.start + 1_023) as u64) << 52);
        begin * (1.0 + (fine as f64 + 0.5) / PER_OCTAVE as f64)
    };
    let number = match bucket.cmp(&ZERO) {
        core::cmp::Ordering::Less => -of(ZERO - 1 - bucket),
        core::cmp::Ordering::Equal => 0.0,
        core::cmp::Ordering::Greater => of(bucket - ZERO - 1),
    };
    debug_assert_eq!(bucket_of(number), bucket);
    number
}

#[cfg(test)]
mod tests {
    use super::*;
    use quickcheck::quickcheck;

    fn of(numbers: &[f64]) -> Sketch {
        let mut sketch = Sketch::new();
        numbers.iter().for_each(|number| {
            sketch.record(*number);
        });
        sketch
    }

    /// Returns everything that can be read from a sketch.
    fn reading(sketch: &Sketch) -> (u64, u64, Vec<Option<u64>>) {
        let quantiles = (0..=100).map(|q| sketch.quantile(f64::from(q) / 100.0).map(f64::to_bits));
        let ends = [sketch.min(), sketch.max()].map(|end| end.map(f64::to_bits));
        (sketch.count(), sketch.sum().to_bits(), quantiles.chain(ends).collect())
    }

    #[test]
    fn buckets_are_ordered_by_value() {
        assert!((1..BUCKETS).all(|nth| middle_of(nth - 1) < middle_of(nth)));
        assert!((0..BUCKETS).all(|nth| bucket_of(middle_of(nth)) == nth));
        for (number, same) in [(0.0, -0.0), (1e-9, 0.0), (1e13, 1.09e12), (-1e300, -1.09e12)] {
            assert_eq!(bucket_of(number), bucket_of(same), "{number} and {same}");
        }
        assert_ne!(bucket_of(Sketch::SMALLEST), ZERO);
        assert_eq!((bucket_of(Sketch::LARGEST), bucket_of(1.0)), (BUCKETS - 1, ZERO + 1 + 24 * PER_OCTAVE));
    }

    #[test]
    fn a_single_value_is_exact() {
        let none = Sketch::new();
        assert_eq!((none.count(), none.sum(), none.mean(), none.min(), none.quantile(0.5)), (0, 0.0, None, None, None));
        let mut one = of(&[7.3]);
        assert_eq!([0.0, 0.5, 1.0].map(|q| one.quantile(q)), [Some(7.3); 3]);
        assert_eq!((one.quantile(1.1), one.quantile(-0.1), one.quantile(f64::NAN)), (None, None, None));
        assert!(!one.record(f64::NAN) && !one.record(f64::INFINITY) && one.count() == 1);
    }

    quickcheck! {
        fn quantiles_stay_within_relative_error(numbers: Vec<i32>, scale: u8, q: u8) -> bool {
            let scale = f64::from(u32::from(scale) + 1) / 64.0;
            let mut numbers: Vec<f64> = numbers.iter().map(|number| f64::from(*number) * scale).collect();
            let got = of(&numbers).quantile(f64::from(q) / 255.0);
            if numbers.is_empty() {
                return got.is_none();
            }
            numbers.sort_by(f64::total_cmp);
            let rank = (f64::from(q) / 255.0 * numbers.len() as f64).ceil().max(1.0) as usize;
            let is = numbers[rank - 1];
            got.is_some_and(|got| (got - is).abs() <= is.abs() * Sketch::RELATIVE_ERROR)
        }

        fn merging_is_commutative_and_associative(a: Vec<f64>, b: Vec<f64>, c: Vec<f64>) -> bool {
            let all = of(&[&a[..], &b, &c].concat());
            let [a, b, c] = [a, b, c].map(|numbers| of(&numbers));
            let merged = |x: &Sketch, y: &Sketch| {
                let mut merged = x.clone();
                merged.merge(y);
                merged
            };
            let left = reading(&merged(&merged(&a, &b), &c));
            let commutes = reading(&merged(&a, &b)) == reading(&merged(&b, &a));
            commutes && left == reading(&merged(&a, &merged(&b, &c))) && left == reading(&all)
        }
    }
}
