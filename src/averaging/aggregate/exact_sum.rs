//! Sums numbers exactly, so that the result does not depend on their order. The sum is a fixed-point number that is
//! wide enough for every double.
//!
//! Two nodes that hold the same values read them in different orders. If each addition rounded, their sums would differ
//! in the last digits, and an operator would take that for a disagreement. Here only the final result is rounded
//! (Kulisch's long accumulator).

/// The number of bits of the sum in each 64-bit limb. The upper bits accumulate carries until they are propagated.
const LIMB_BITS: u32 = 32;
/// The exponent of the lowest bit of the sum, which is the exponent of the smallest positive double.
const LOWEST: i32 = -1_074;
/// The number of limbs. Doubles span 1,024 + 1,074 bits, and 64 more bits keep any number of additions from
/// overflowing.
const LIMBS: usize = (1_024 + 1_074 + 64) / LIMB_BITS as usize + 1;
/// The carries are propagated after this many additions, before any limb can overflow.
const ADDITIONS_MAX: u32 = 1 << 30;

const _: () = {
    // The highest biased exponent of a finite double is 2,046, and a mantissa extends over at most three limbs.
    assert!((2_046 - 1) / LIMB_BITS as usize + 3 <= LIMBS, "the largest double fits");
    assert!((ADDITIONS_MAX as u64) < 1 << (63 - LIMB_BITS), "the carries of a limb fit into its upper bits");
};

/// The exact sum of any number of finite doubles.
#[derive(Clone, Debug)]
pub struct ExactSum {
    limbs: [i64; LIMBS],
    /// The number of additions since the carries were last propagated.
    additions: u32,
}

impl Default for ExactSum {
    fn default() -> Self {
        Self { limbs: [0; LIMBS], additions: 0 }
    }
}

impl ExactSum {
    /// Adds a finite number.
    pub fn add(&mut self, number: f64) {
        debug_assert!(number.is_finite());
        let bits = number.to_bits();
        let exponent = (bits >> 52 & 0x7ff) as u32;
        let fraction = bits & ((1 << 52) - 1);
        // A subnormal number has no hidden bit. Its exponent field is 0, but counts like 1.
        let (mantissa, shift) = if exponent == 0 { (fraction, 0) } else { (fraction | 1 << 52, exponent - 1) };
        let (at, shift) = ((shift / LIMB_BITS) as usize, shift % LIMB_BITS);
        let spread = u128::from(mantissa) << shift;
        let sign = if number < 0.0 { -1 } else { 1 };
        for (nth, limb) in self.limbs[at..at + 3].iter_mut().enumerate() {
            *limb += sign * i64::from((spread >> (LIMB_BITS * nth as u32)) as u32);
        }
        self.count_addition();
    }

    /// Adds another exact sum to this one.
    pub fn merge(&mut self, other: &Self) {
        let mut other = other.clone();
        other.carry();
        self.limbs.iter_mut().zip(other.limbs).for_each(|(limb, other)| *limb += other);
        self.count_addition();
    }

    /// Counts an addition, and propagates the carries after [`ADDITIONS_MAX`] of them.
    fn count_addition(&mut self) {
        self.additions += 1;
        if self.additions >= ADDITIONS_MAX {
            self.carry();
        }
    }

    /// Propagates the carries, so that each limb has 32 bits again. The highest limb keeps the sign.
    fn carry(&mut self) {
        let mut carry = 0;
        let (top, below) = self.limbs.split_last_mut().expect("there are limbs");
        for limb in below {
            let whole = *limb + carry;
            (*limb, carry) = (whole & ((1 << LIMB_BITS) - 1), whole >> LIMB_BITS);
        }
        *top += carry;
        self.additions = 0;
    }

    /// Returns the sum, rounded to the nearest double (ties to even). Returns infinity on overflow.
    #[must_use]
    pub fn value(&self) -> f64 {
        let mut whole = self.clone();
        whole.carry();
        let negative = whole.limbs[LIMBS - 1] < 0;
        if negative {
            whole.limbs.iter_mut().for_each(|limb| *limb = -*limb);
            whole.carry();
        }
        let magnitude = whole.magnitude();
        if negative { -magnitude } else { magnitude }
    }

    /// Returns the value of a sum that is not negative. The caller must have called `carry`.
    fn magnitude(&self) -> f64 {
        debug_assert!(self.limbs.iter().all(|limb| (0..1 << LIMB_BITS).contains(limb)), "`carry` was called before");
        let Some(top) = self.limbs.iter().rposition(|limb| *limb != 0) else { return 0.0 };
        let lowest = top.saturating_sub(2);
        // Take the highest three limbs. If there are lower ones, these three have at least 65 significant bits, which
        // is more than a double has. So the lower limbs matter only if the three alone are exactly half way between two
        // doubles. For this case, the lowest bit shows whether any lower limb is not 0.
        let mut head =
            self.limbs[lowest..=top].iter().rev().fold(0_u128, |head, limb| head << LIMB_BITS | *limb as u128);
        head |= u128::from(self.limbs[..lowest].iter().any(|limb| *limb != 0));
        // Only the conversion to a double rounds. The multiplication by a power of two is exact if the result is a
        // normal number. If the result is subnormal, `head` is the whole sum, and a double holds it exactly.
        let scale = LOWEST + (LIMB_BITS * lowest as u32) as i32;
        times_two_to(head as f64, scale)
    }
}

/// Returns `number * 2^exponent`. Multiplies in steps, because a double cannot hold every power of two.
fn times_two_to(mut number: f64, mut exponent: i32) -> f64 {
    let power = |exponent: i32| f64::from_bits(((exponent + 1_023) as u64) << 52);
    if exponent < -1_022 {
        number *= power(-52);
        exponent += 52;
    }
    if exponent > 1_023 {
        number *= power(1_023);
        exponent -= 1_023;
    }
    number * power(exponent)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quickcheck::quickcheck;

    fn sum(numbers: &[f64]) -> f64 {
        let mut sum = ExactSum::default();
        numbers.iter().for_each(|number| sum.add(*number));
        sum.value()
    }

    #[test]
    fn sums_are_correctly_rounded() {
        assert_eq!(sum(&[1e300, 1.0, -1e300]), 1.0);
        assert_eq!(sum(&[0.1; 10]), 1.0, "the exact sum of ten doubles of 0.1 rounds to 1");
        assert_eq!(sum(&[f64::MAX, f64::MIN]), 0.0);
        assert_eq!(sum(&[f64::MAX, f64::MAX]), f64::INFINITY);
        assert_eq!(sum(&[f64::MAX, f64::MAX, f64::MIN]), f64::MAX);
        assert_eq!(sum(&[5e-324, 5e-324, -1e-323, 5e-324]), 5e-324);
        assert_eq!(sum(&[9_007_199_254_740_992.0, 1.0]), 9_007_199_254_740_992.0, "a tie rounds to even");
        assert_eq!(sum(&[9_007_199_254_740_992.0, 1.0, 5e-324]), 9_007_199_254_740_994.0, "no tie");
        assert_eq!(sum(&[-1.5, -2.25]), -3.75);
        assert_eq!(sum(&[]), 0.0);
    }

    quickcheck! {
        fn one_number_is_its_own_sum(number: f64) -> bool {
            !number.is_finite() || sum(&[number]) == number
        }

        fn integers_add_exactly(numbers: Vec<i32>) -> bool {
            let doubles: Vec<f64> = numbers.iter().map(|n| f64::from(*n)).collect();
            sum(&doubles) == numbers.iter().map(|n| i64::from(*n)).sum::<i64>() as f64
        }

        fn two_numbers_are_rounded_once(a: f64, b: f64) -> bool {
            !(a.is_finite() && b.is_finite()) || sum(&[a, b]) == a + b
        }

        fn neither_order_nor_grouping_matters(numbers: Vec<f64>, cut: usize) -> bool {
            let numbers: Vec<f64> = numbers.into_iter().filter(|number| number.is_finite()).collect();
            let mut backwards = numbers.clone();
            backwards.reverse();
            let (a, b) = numbers.split_at(cut % (numbers.len() + 1));
            let [mut left, mut right] = [a, b].map(|part| {
                let mut sum = ExactSum::default();
                part.iter().for_each(|number| sum.add(*number));
                sum
            });
            let whole = sum(&numbers);
            let before = left.clone();
            left.merge(&right);
            right.merge(&before);
            sum(&backwards) == whole && left.value() == whole && right.value() == whole
        }
    }
}
