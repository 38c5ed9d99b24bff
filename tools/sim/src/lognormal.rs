//! Draws random times with a log-normal distribution. Uses only integer arithmetic, so that a seed gives the same times
//! on every machine.
//!
//! The normally distributed number is the sum of twelve uniform random numbers between 0 and 1, minus six (Irwin-Hall).
//! It is never more than six standard deviations from the mean, which is far enough for the delays of a network. The
//! exponential function is computed in fixed-point arithmetic, as a product of repeated square roots of two. The
//! results of floating-point functions can differ between the mathematical libraries of two systems.

use bruit::Span;
use bruit::internals::Rng;

/// The numbers `2^(1/2)`, `2^(1/4)`, `2^(1/8)` and so on, with 32 fractional bits. [`exp2`] multiplies its result by
/// one of them for each bit that is set in the fraction of its argument.
const ROOTS: [u64; 16] = roots();
/// log2(e) with 16 fractional bits.
const LOG2_E: i64 = 94_548;

/// Computes [`ROOTS`].
const fn roots() -> [u64; 16] {
    let mut roots = [0; 16];
    let mut root = 2_u128 << 32;
    let mut i = 0;
    while i < 16 {
        // `root` has 32 fractional bits. An integer square root halves the number of fractional bits, so `root` gets
        // another 32 of them first.
        root = (root << 32).isqrt();
        roots[i] = root as u64;
        i += 1;
    }
    roots
}

/// Returns a random number with the standard normal distribution, with 16 fractional bits.
fn normal(rng: &mut Rng) -> i64 {
    let sum: i64 = (0..3)
        .map(|_| rng.next_u64())
        .map(|bits| (0..4).map(|i| (bits >> (16 * i)) as i64 & 0xffff).sum::<i64>())
        .sum();
    sum - 6 * 0xffff
}

/// Returns `2^x` with 32 fractional bits, for an `x` with 16 fractional bits and `-16 <= x < 16`.
fn exp2(x: i64) -> u64 {
    let (whole, fraction) = (x >> 16, x & 0xffff);
    let bits = ROOTS.iter().enumerate().filter(|(i, _)| fraction >> (15 - i) & 1 == 1);
    let power = bits.fold(1_u64 << 32, |product, (_, root)| ((u128::from(product) * u128::from(*root)) >> 32) as u64);
    if whole >= 0 { power << whole } else { power >> -whole }
}

/// Returns a random time with a log-normal distribution: `median · e^(sigma · z)`, where `z` has the standard normal
/// distribution. The result is at most 65,536 times longer or shorter than the median.
pub(super) fn draw(median: Span, sigma_permille: u32, rng: &mut Rng) -> Span {
    let exponent = normal(rng) * i64::from(sigma_permille.min(10_000)) / 1_000 * LOG2_E / (1 << 16);
    let factor = exp2(exponent.clamp(-(16 << 16), (16 << 16) - 1));
    Span::nanos(u64::try_from((u128::from(median.as_nanos()) * u128::from(factor)) >> 32).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exp2_is_accurate_to_a_millionth() {
        for (x, expected) in
            [(0.0, 1.0), (1.0, 2.0), (0.75, 1.681_792_831), (-2.25, 0.210_224_104), (10.75, 1_722.155_9)]
        {
            let got = exp2((x * 65_536.0) as i64) as f64 / 4_294_967_296.0;
            assert!((got / expected - 1.0).abs() < 1e-6_f64, "2^{x} = {got}");
        }
    }

    #[test]
    fn drawn_latencies_are_log_normal() {
        let mut rng = Rng::from_seed(9);
        let mut drawn: Vec<u64> = (0..50_000).map(|_| draw(Span::millis(10), 500, &mut rng).as_micros()).collect();
        drawn.sort_unstable();
        // The part `share` of the drawn times should be shorter than `expected`. This is `median · e^(0.5 z)`, where
        // `z` is the quantile of the standard normal distribution for `share`: -2.326, 0, 1.282 and 2.326.
        for (share, expected) in [(0.01, 3_125.0), (0.5, 10_000.0), (0.9, 18_980.0), (0.99, 32_000.0)] {
            let got = drawn[(share * drawn.len() as f64) as usize] as f64;
            assert!((got / expected - 1.0).abs() < 0.04, "{share}: {got} beside {expected}");
        }
    }
}
