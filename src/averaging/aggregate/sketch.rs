//! Sketches the distribution of numbers in fixed memory: a histogram with 32 buckets of equal width between each power
//! of two and the next.
//!
//! The bits of a number give its bucket: the exponent and the first five bits of the mantissa. So the width of a bucket
//! is at most a 32nd of any number in it, and its middle is within a 64th (1.6 %) of each. Only the powers of two that
//! occur take room. Merging two sketches adds their counts, so sketches can be merged in any order.
//!
//! # Encoding
//! A sketch is encoded as a value, so that an owner can publish all the numbers under one
//! key. Only buckets that are not empty take bytes.
//!
//! ```text
//!  0  2 (no decimal text begins with this byte)    1  sum f64    9  smallest f64   17  largest f64
//! 25  for each bucket that is not empty, in order: the number of empty ones before it, the count of numbers in it
//! ```
//!
//! The number before each field is its offset in bytes. Doubles are little-endian. The two integers of a bucket are
//! LEB128, and the count is at least 1 and below 2^32. The buckets are numbered from 0, for the negative numbers of the
//! largest magnitude, to 131,071. Bucket 65,536 is for zero. 64 numbers of one bucket take 29 bytes, the whole numbers
//! from 1 to 1,000 about 600.
//!
//! A stored attribute may begin with 1. That format has 4,097 buckets, for zero and for magnitudes from 2^-24 to 2^40.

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
    pub(crate) count: u64,
    pub(crate) sum: ExactSum,
    pub(crate) min: f64,
    pub(crate) max: f64,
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

    fn add_to_bucket(&mut self, bucket: usize, count: u32) {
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
    match bucket.cmp(&ZERO) {
        core::cmp::Ordering::Less => -middle_from_zero(ZERO - 1 - bucket),
        core::cmp::Ordering::Equal => 0.0,
        core::cmp::Ordering::Greater => middle_from_zero(bucket - ZERO),
    }
}

/// Returns the number in the middle of the `nth` bucket of positive numbers.
fn middle_from_zero(nth: usize) -> f64 {
    f64::from_bits((2 * nth as u64 + 1) << (51 - MANTISSA_BITS))
}

/// The first byte of an encoded sketch. Another format would have another number.
const FORMAT: u8 = 2;
/// The first byte of a sketch with few buckets, which is only read.
const NARROW_FORMAT: u8 = 1;
/// The bucket for zero in that format. It has as many buckets on either side.
const NARROW_ZERO: usize = 2_048;
/// The smallest and the largest magnitude that have a bucket of their own in that format: 2^-24, and nearly 2^40.
const NARROW_RANGE: (f64, f64) = (1.0 / 16_777_216.0, 1_099_511_627_775.0);
/// The length of the part before the buckets: the format, the sum, the smallest and the largest number.
const HEAD_LEN: usize = 25;

const _: () = assert!(HEAD_LEN == size_of::<u8>() + 3 * size_of::<f64>());

impl Sketch {
    /// Writes the sketch as a value that [`Node::aggregate`](crate::Node::aggregate) understands. Returns its length,
    /// or `None` if it does not fit into `buf` or if the sketch has no [quantiles](Sketch::quantile).
    #[must_use]
    pub fn encode(&self, buf: &mut [u8]) -> Option<usize> {
        if self.count == 0 || self.is_overfull {
            return None;
        }
        let len = buf.len();
        let (head, mut rest) = buf.split_first_chunk_mut::<HEAD_LEN>()?;
        head[0] = FORMAT;
        // The sum of finite numbers may be infinite, and a value with an infinite sum would be refused.
        let sum = self.sum.value().clamp(f64::MIN, f64::MAX);
        for (bytes, number) in head[1..].as_chunks_mut().0.iter_mut().zip([sum, self.min, self.max]) {
            *bytes = number.to_le_bytes();
        }
        let mut next = 0;
        for (bucket, count) in self.buckets() {
            rest = write_leb128(rest, (bucket - next) as u32).and_then(|rest| write_leb128(rest, count))?;
            next = bucket + 1;
        }
        let written = len - rest.len();
        // The extremes of a narrow sketch that was merged may lie beyond its buckets.
        read(&buf[..written]).map(|_| written)
    }

    /// Adds all numbers of an encoded sketch. Returns `false` and changes nothing if `value` is not a valid encoded
    /// sketch.
    pub fn merge_encoded(&mut self, value: &[u8]) -> bool {
        let Some((head, buckets)) = read(value) else { return false };
        for (bucket, count) in buckets.flatten() {
            self.add_to_bucket(bucket, count);
            self.count += u64::from(count);
        }
        let [sum, min, max] = head;
        self.sum.add(sum);
        (self.min, self.max) = (self.min.min(min), self.max.max(max));
        true
    }
}

/// Checks an encoded sketch. Returns the sum, the smallest and the largest number, and the buckets. Returns `None` if any
/// part is not valid.
fn read(value: &[u8]) -> Option<([f64; 3], Buckets<'_>)> {
    let ([format @ (FORMAT | NARROW_FORMAT), numbers @ ..], rest) = value.split_first_chunk::<HEAD_LEN>()? else {
        return None;
    };
    let [sum, min, max] = <[[u8; 8]; 3]>::try_from(numbers.as_chunks().0).ok()?.map(f64::from_le_bytes);
    let is_valid = [sum, min, max].iter().all(|number| number.is_finite()) && min <= max;
    let buckets = Buckets { rest, next: 0, is_narrow: *format == NARROW_FORMAT };
    let (mut first, mut last) = (None, None);
    for bucket in buckets.clone() {
        let (bucket, _) = bucket?;
        (first, last) = (first.or(Some(bucket)), Some(bucket));
    }
    let ends = [min, max].map(|end| Some(bucket_of(if buckets.is_narrow { narrowed(end) } else { end })));
    (is_valid && [first, last] == ends).then_some(([sum, min, max], buckets))
}

/// Returns the number as which the narrow format counts this one.
fn narrowed(number: f64) -> f64 {
    let (smallest, largest) = NARROW_RANGE;
    if number.abs() < smallest { 0.0 } else { number.clamp(-largest, largest) }
}

/// Converts the number of a bucket from the narrow format.
fn widened(bucket: usize) -> Option<usize> {
    let smallest = NARROW_RANGE.0;
    match bucket {
        ..NARROW_ZERO => Some(bucket_of(-smallest) - (NARROW_ZERO - 1 - bucket)),
        NARROW_ZERO => Some(ZERO),
        _ => (bucket <= 2 * NARROW_ZERO).then(|| bucket_of(smallest) + (bucket - NARROW_ZERO - 1)),
    }
}

/// Iterates over the buckets that are not empty, with the index and the count of each. An item is `None` if the bytes
/// at that point are not valid, and ends the iteration.
#[derive(Clone)]
struct Buckets<'a> {
    rest: &'a [u8],
    next: usize,
    is_narrow: bool,
}

impl Buckets<'_> {
    /// Reads the next bucket. Returns `None` if its bytes are not valid.
    fn read(&mut self) -> Option<(usize, u32)> {
        let (empty, rest) = read_leb128(self.rest)?;
        let (count, rest) = read_leb128(rest).filter(|(count, _)| *count > 0)?;
        let bucket = self.next.checked_add(empty as usize).filter(|bucket| *bucket < BUCKETS)?;
        (self.rest, self.next) = (rest, bucket + 1);
        Some((if self.is_narrow { widened(bucket)? } else { bucket }, count))
    }
}

impl Iterator for Buckets<'_> {
    type Item = Option<(usize, u32)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let read = self.read();
        if read.is_none() {
            self.rest = &[];
        }
        Some(read)
    }
}

/// Writes an integer in LEB128 (seven bits in each byte, the lowest first). Returns the part of `room` after it, or
/// `None` if it does not fit.
fn write_leb128(mut room: &mut [u8], mut number: u32) -> Option<&mut [u8]> {
    loop {
        let (byte, rest) = room.split_first_mut()?;
        *byte = (number & 0x7f) as u8 | if number > 0x7f { 0x80 } else { 0 };
        (room, number) = (rest, number >> 7);
        if number == 0 {
            return Some(room);
        }
    }
}

/// Reads an integer in LEB128. Returns it and the bytes after it.
fn read_leb128(mut bytes: &[u8]) -> Option<(u32, &[u8])> {
    let mut number = 0_u64;
    for nth in 0..5 {
        let (byte, rest) = bytes.split_first()?;
        number |= u64::from(byte & 0x7f) << (7 * nth);
        bytes = rest;
        if byte & 0x80 == 0 {
            return Some((u32::try_from(number).ok()?, bytes));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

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

    fn encoded(numbers: &[f64]) -> Option<Vec<u8>> {
        let mut sketch = Sketch::new();
        numbers.iter().for_each(|number| {
            sketch.record(*number);
        });
        let mut buf = vec![0; 64 << 10];
        let len = sketch.encode(&mut buf)?;
        buf.truncate(len);
        Some(buf)
    }

    #[test]
    fn encodes_the_documented_layout() {
        let bytes = encoded(&[1.0; 64]).expect("it fits");
        assert_eq!(bytes[0], 2);
        assert_eq!(bytes[1..9], 64.0_f64.to_le_bytes());
        assert_eq!(bytes[9..25], [1.0_f64.to_le_bytes(); 2].concat());
        // 98,272 empty buckets come before that of 1.0: 65,536 for negative numbers, and 32 for each lower exponent.
        assert_eq!(bytes[25..], [0xe0, 0xff, 0x05, 64]);
        assert_eq!(encoded(&[]), None);
        let thousand: Vec<f64> = (1..=1_000).map(f64::from).collect();
        assert!(encoded(&thousand).is_some_and(|bytes| bytes.len() <= 700));
    }

    #[test]
    fn stored_sketches_of_the_narrow_format_are_read() {
        let narrow = |sum_min_max: [f64; 3], buckets: &[u8]| {
            let value = [&[NARROW_FORMAT], sum_min_max.map(f64::to_le_bytes).as_flattened(), buckets].concat();
            let mut sketch = Sketch::new();
            assert!(sketch.merge_encoded(&value));
            sketch
        };
        // The buckets 1,279 and 2,817, of -1.0 and 1.0, and the last one.
        let sketch = narrow([1e15, -1.0, 1e15], &[0xff, 0x09, 3, 0x81, 0x0c, 3, 0xfe, 0x09, 1]);
        let quantiles = [0.3, 0.7, 1.0].map(|q| sketch.quantile(q));
        assert_eq!((sketch.count(), quantiles), (7, [-1.0, 1.015_625, 1e15].map(Some)));
    }

    #[test]
    fn malformed_sketches_are_refused() {
        let good = encoded(&[1.0, 2.0, -3.0]).expect("it fits");
        let refused = |bytes: &[u8]| {
            let mut sketch = Sketch::new();
            !sketch.merge_encoded(bytes) && sketch.count() == 0
        };
        assert!((0..good.len()).all(|len| refused(&good[..len])), "cut short");
        let with = |at: usize, bytes: &[u8]| {
            let mut bad = good.clone();
            bad[at..at + bytes.len()].copy_from_slice(bytes);
            bad
        };
        assert!(refused(&with(0, &[3])), "unknown format");
        assert!(refused(&with(1, &f64::NAN.to_le_bytes())), "the sum is no number");
        assert!(refused(&with(9, &3.0_f64.to_le_bytes())), "the smallest is above the largest");
        assert!(refused(&with(17, &9.0_f64.to_le_bytes())), "the bucket of the largest number is empty");
        let last = good.len() - 1;
        assert!(refused(&with(last, &[0])), "an empty bucket");
        assert!(refused(&[&good[..], &[0xff, 0xff, 0xff, 0xff, 0x0f, 1]].concat()), "beyond the last bucket");
        assert!(refused(&[&good[..], &[0x80, 0x80, 0x80, 0x80, 0x80, 0]].concat()), "an overlong integer");
    }

    quickcheck! {
            fn encoding_preserves_merge_results(a: Vec<f64>, b: Vec<f64>) -> bool {
                let finite = |numbers: Vec<f64>| numbers.into_iter().filter(|n| n.abs() < 1e100).collect::<Vec<_>>();
                let (a, b) = (finite(a), finite(b));
                let of = |numbers: &[f64]| {
                    let mut sketch = Sketch::new();
                    numbers.iter().for_each(|number| {
                sketch.record(*number);
            });
                    sketch
                };
                let (mut got, mut wanted) = (of(&a), of(&a));
                let Some(bytes) = encoded(&b) else { return b.is_empty() || of(&b).is_overfull };
    let merged = got.merge_encoded(&bytes);
                wanted.merge(&of(&b));
                let ends = |sketch: &Sketch| (sketch.count(), sketch.min(), sketch.max());
                merged && (wanted.is_overfull || got.buckets().eq(wanted.buckets())) && ends(&got) == ends(&wanted)
            }

            fn arbitrary_bytes_never_panic(bytes: Vec<u8>, at: usize, with: u8) -> bool {
                let mut bad = encoded(&[5.0, 6.0, 1e6]).expect("it fits");
                let at = at % bad.len();
                bad[at] = with;
                for value in [bad, [&[1][..], &bytes].concat()] {
                    let mut sketch = Sketch::new();
                    sketch.merge_encoded(&value);
                    let _ = sketch.quantile(0.5);
                }
                true
            }
        }
}
