//! Sketches the distribution of numbers in fixed memory: a histogram with 32 buckets of equal width between each power
//! of two and the next.
//!
//! The bits of a number give its bucket: the exponent and the first five bits of the mantissa. So the width of a bucket
//! is at most a 32nd of any number in it, and its middle is within a 64th (1.6 %) of each. Only the powers of two that
//! occur take room. Merging two sketches adds their counts, so sketches can be merged in any order.

use core::fmt;

use arrayvec::ArrayVec;

use super::exact_sum::ExactSum;

/// The number of buckets between a power of two and the next.
const PER_OCTAVE: usize = 1 << MANTISSA_BITS;
/// The number of bits of the mantissa that select a bucket.
const MANTISSA_BITS: u32 = 5;
/// The bucket for zero, and for the subnormal numbers. Negative numbers come before it, the largest magnitudes first.
pub(super) const ZERO: usize = 1 << (11 + MANTISSA_BITS);
/// The number of all buckets.
pub(super) const BUCKETS: usize = 2 * ZERO;
/// The number of octaves that a sketch has room for.
const OCTAVES_MAX: usize = 129;

/// The counts of the numbers with one sign and one binary exponent.
#[derive(Clone, Copy)]
struct Octave {
    /// The first bucket, divided by [`PER_OCTAVE`].
    number: u16,
    counts: [u32; PER_OCTAVE],
}

/// A summary of many numbers in 17 KiB: their count, their sum, the smallest and the largest, and quantiles with a
/// relative error of at most [`Sketch::RELATIVE_ERROR`].
#[derive(Clone)]
pub struct Sketch {
    /// In ascending order.
    octaves: ArrayVec<Octave, OCTAVES_MAX>,
    /// Whether some numbers are in no bucket, because there was no room for their octave.
    pub(super) is_overfull: bool,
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
    /// The largest relative error of a quantile.
    pub const RELATIVE_ERROR: f64 = 1.0 / (2 * PER_OCTAVE) as f64;

    /// Creates an empty sketch.
    #[must_use]
    pub fn new() -> Self {
        Self {
            octaves: ArrayVec::new(),
            is_overfull: false,
            count: 0,
            sum: ExactSum::default(),
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
        }
    }

    /// Adds a number. Returns `false` and changes nothing if it is not finite.
    pub fn record(&mut self, number: f64) -> bool {
        if !number.is_finite() {
            return false;
        }
        self.add_to_bucket(bucket_of(number), 1);
        self.count += 1;
        self.sum.add(number);
        // Adding 0.0 turns -0.0 into 0.0, so that a sketch does not distinguish the two zeros.
        (self.min, self.max) = (self.min.min(number + 0.0), self.max.max(number + 0.0));
        true
    }

    pub(super) fn add_to_bucket(&mut self, bucket: usize, count: u32) {
        let number = (bucket / PER_OCTAVE) as u16;
        let at = self.octaves.partition_point(|octave| octave.number < number);
        let is_new = self.octaves.get(at).is_none_or(|octave| octave.number != number);
        if is_new && self.octaves.try_insert(at, Octave { number, counts: [0; PER_OCTAVE] }).is_err() {
            self.is_overfull = true;
            return;
        }
        let held = &mut self.octaves[at].counts[bucket % PER_OCTAVE];
        *held = held.saturating_add(count);
    }

    /// Returns the buckets that are not empty, in order, each with its count.
    pub(super) fn buckets(&self) -> impl Iterator<Item = (usize, u32)> {
        let all = self.octaves.iter().flat_map(|octave| (usize::from(octave.number) * PER_OCTAVE..).zip(octave.counts));
        all.filter(|(_, count)| *count > 0)
    }

    /// Adds all numbers of another sketch.
    pub fn merge(&mut self, other: &Self) {
        other.buckets().for_each(|(bucket, count)| self.add_to_bucket(bucket, count));
        self.is_overfull |= other.is_overfull;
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
    /// The relative error is at most [`Sketch::RELATIVE_ERROR`]. If `q` selects the smallest or the largest of all
    /// numbers, as 0 and 1 do, the result is exact.
    ///
    /// Returns `None` if there are no numbers, or if `q` is outside `0..=1`. Other quantiles than the extremes are also `None`
    /// if the numbers have more than 129 different binary exponents, each sign counted apart.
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
        if self.is_overfull {
            return None;
        }
        let mut counted = 0;
        let reaches_rank = |(_, count): &(usize, u32)| {
            counted += u64::from(*count);
            counted >= rank
        };
        // If the counts of some buckets have saturated, the search may not reach the rank. The result is then the
        // largest number.
        let bucket = self.buckets().find(reaches_rank);
        Some(bucket.map_or(self.max, |(bucket, _)| middle_of(bucket).clamp(self.min, self.max)))
    }
}

/// Returns the index of the bucket for a finite number.
pub(super) fn bucket_of(number: f64) -> usize {
    let from_zero = (number.abs().to_bits() >> (52 - MANTISSA_BITS)) as usize;
    match number {
        _ if !number.is_normal() => ZERO,
        ..0.0 => ZERO - 1 - from_zero,
        _ => ZERO + from_zero,
    }
}

/// Returns the number in the middle of a bucket.
fn middle_of(bucket: usize) -> f64 {
    let of = |from_zero: usize| f64::from_bits((2 * from_zero as u64 + 1) << (51 - MANTISSA_BITS));
    match bucket.cmp(&ZERO) {
        core::cmp::Ordering::Less => -of(ZERO - 1 - bucket),
        core::cmp::Ordering::Equal => 0.0,
        core::cmp::Ordering::Greater => of(bucket - ZERO),
    }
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
    fn the_median_is_right_at_every_magnitude() {
        for unit in [1e-300, 1e-12, 1.0, 1e12, 1e300, -1e12, -1e-12] {
            for outlier in [9.0 * unit, f64::MAX.copysign(unit)] {
                let median = of(&[2.0 * unit, 5.0 * unit, outlier]).quantile(0.5).expect("there are numbers");
                assert!((median / (5.0 * unit) - 1.0).abs() <= Sketch::RELATIVE_ERROR, "{median} for {unit}");
            }
        }
        assert_eq!(of(&[-1.0, -0.0, 1.0]).quantile(0.5), Some(0.0));
    }

    #[test]
    fn too_many_exponents_give_no_quantile() {
        let powers: Vec<f64> = (0..=OCTAVES_MAX as i32).map(|exponent| 2_f64.powi(exponent)).collect();
        assert!(of(&powers[1..]).quantile(0.5).is_some());
        let overfull = of(&powers);
        assert_eq!((overfull.quantile(0.5), overfull.quantile(0.0), overfull.count()), (None, Some(1.0), 130));
        assert_eq!(overfull.encode(&mut [0; 4_096]), None);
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
