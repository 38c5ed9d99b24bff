//! Computes how far the spread of an update is ahead of the average spread or behind it, by chance, if each node calls
//! others at its own moment (event time). This is decided while few nodes are informed. The spread is then a branching
//! process.
//!
//! While few nodes are informed, their number after t intervals is W·e^(λt). The growth rate λ is the same in every
//! spread. The factor W is random, with mean 1. It depends on the moment of the source's first tick (the moment at
//! which it calls others), and on how many of those calls arrive. The same two things matter for each node that is
//! informed after the source.
//!
//! Let L be the latency in intervals, f the fanout, q the chance that a push informs a node, and r the number of nodes
//! that successfully pull from one node per interval. A node that was informed by a push ticks u, u + 1, u + 2, ...
//! intervals later, with u uniform from 0 to 1. A node that was informed by its own pull ticks b, b + 1, b + 2, ...
//! intervals later, with b = 1 - 2L, because it sent that pull at a tick, 2L before it was informed. At each tick an
//! informed node pushes to f others. Others pull from it at a constant rate. Each call that succeeds informs another
//! such node.
//!
//! The Laplace transform of W is φ if the first node was informed by a push or is the source, and ψ if it was informed
//! by its own pull. In the products, j counts the ticks of the first node. P(θ) covers the nodes that pull from it:
//!
//! ```text
//! φ(θ) = ∫₀¹ Π_j (1 - q + q·φ(θe^(-λ(L+u+j))))^f du · P(θ)      P(θ) = exp(-r ∫₀^∞ 1 - ψ(θe^(-λ(L+t))) dt)
//! ψ(θ) =     Π_j (1 - q + q·φ(θe^(-λ(L+b+j))))^f    · P(θ)
//! ```
//!
//! These are the equations of a general branching process (Crump, Mode 1968; Jagers 1975). Their right sides need φ and
//! ψ only at smaller θ. So φ and ψ are computed step by step along rays of the complex plane, starting from their known
//! values near 0. The method of Abate and Whitt (INFORMS J. Computing 18, 2006, §5) then turns φ into the distribution
//! of W. Simulating the start would take tens of thousands of runs for an equally good p99.

use core::f64::consts::{LN_10, PI};

use libm::{exp, expm1, pow};

use super::complex::Complex;
use super::early_rates::EarlyRates;

/// The order of the inversion of the Laplace transform. The error of the inversion is about 10^(-0.6 · `ORDER`), and
/// the weights are small enough for rounding errors not to matter.
const ORDER: usize = 11;
/// ln of the lowest growth factor W (see the head of this file) that is computed for a source that ticks at once. For a
/// source that first ticks at the end of its interval, W is lower by the growth factor of one interval, so the range is
/// extended by this factor.
const LN_W_MIN: f64 = -14.0;
/// ln of the highest growth factor W (see the head of this file) that is computed.
const LN_W_MAX: f64 = 5.0;
/// ln of the smallest θ at which φ, the Laplace transform of W, is computed. Below it, φ(θ) is practically equal to
/// e^(-θ), because W has mean 1.
const LN_THETA_MIN: f64 = -14.0;
const _: () = assert!(LN_THETA_MIN < -LN_W_MAX, "the ray begins before the first point that is needed");
/// Values with a smaller chance than this are left out of the result.
const NEGLIGIBLE: f64 = 1e-9;

/// The distribution of the time by which the spread of one update is ahead of the average spread.
#[derive(Clone, Debug)]
pub struct HeadStart {
    /// Pairs of a number of steps and its chance. The number says how far a spread is ahead of the average one. It is
    /// negative for slower spreads. The largest number comes first.
    pub steps_ahead: Vec<(f64, f64)>,
}

impl HeadStart {
    /// Returns the distribution for spreads that do not depend on chance: each is exactly as fast as the average one.
    pub fn none() -> Self {
        Self { steps_ahead: vec![(0.0, 1.0)] }
    }

    /// Computes the distribution from the rates at which an informed node informs others.
    #[must_use]
    pub fn of(rates: &EarlyRates) -> Self {
        let growth = rates.growth_per_step();
        let ln_w_min = LN_W_MIN - growth * rates.steps_per_interval as f64;
        let points = ((LN_W_MAX - ln_w_min) / growth).ceil() as usize + 1;
        let skipped = ((-LN_W_MAX - LN_THETA_MIN) / growth).ceil() as usize;
        // The chance that W is below e^(LN_W_MAX - growth · i), for each index i, divided by `scale`.
        let mut chance_below = vec![0.0; points];
        for (k, weight) in euler_weights().into_iter().enumerate() {
            let beta = Complex::new(ORDER as f64 * LN_10 / 3.0, PI * k as f64);
            let first = beta.scaled(exp(-LN_W_MAX - skipped as f64 * growth));
            let phi = phi_on_ray(rates, growth, first, skipped + points);
            for (i, below) in chance_below.iter_mut().enumerate() {
                // The distribution function of W has the Laplace transform φ(θ)/θ. The inversion formula takes it at
                // θ = β/x and divides it by x, so x cancels.
                *below += weight * phi[skipped + i].over(beta).re;
            }
        }
        let scale = pow(10_f64, ORDER as f64 / 3.0);
        let mut last = 1.0;
        let mut steps_ahead = Vec::new();
        for (i, below) in chance_below.iter().enumerate() {
            // The chances must fall from 1 to 0. Rounding errors can make them rise or leave this range.
            let below = (below * scale).clamp(0.0, last);
            steps_ahead.push((LN_W_MAX / growth - i as f64 + 0.5, last - below));
            last = below;
        }
        steps_ahead.push((ln_w_min / growth, last));
        steps_ahead.retain(|(_, chance)| *chance > NEGLIGIBLE);
        let total: f64 = steps_ahead.iter().map(|(_, chance)| chance).sum();
        steps_ahead.iter_mut().for_each(|(_, chance)| *chance /= total);
        Self { steps_ahead }
    }
}

/// Returns φ at `len` points on a ray of the complex plane. The first point is `first`, and each next one is e^growth
/// times the one before. φ is the Laplace transform of W, as the head of this file defines them.
fn phi_on_ray(rates: &EarlyRates, growth: f64, first: Complex, len: usize) -> Vec<Complex> {
    let steps = rates.steps_per_interval as i64;
    let latency = rates.latency_steps as i64;
    let pull_to_tick = rates.steps_from_pull_to_tick() as i64;
    // The points of the ray before `first` have negative indices. They are so close to 0 that φ(θ), ψ(θ) and the
    // product over all later ticks are each practically e^(-mean · θ), with a mean of their own. So they are not
    // stored.
    let ticks_mean = f64::from(rates.fanout) * rates.push_success / -expm1(-growth * steps as f64);
    let psi_mean = rates.relative_mean_after_pull(growth);
    let theta = |n: i64| first.scaled(exp(growth * n as f64));
    let near_0 = |n: i64, mean: f64| theta(n).scaled(-mean).exp();
    let at = |known: &[Complex], n: i64, mean: f64| usize::try_from(n).map_or_else(|_| near_0(n, mean), |n| known[n]);
    // `ticks[n]` is the product over j in the formula for φ (see the head of this file), for a node that first ticks at
    // once, and for the θ at index n.
    let [mut phi, mut psi, mut ticks] = [(); 3].map(|()| Vec::<Complex>::with_capacity(len));
    // The sum of `ticks` over one interval: the integral over u in the formula for φ.
    let mut ticks_sum = (1..=steps).fold(Complex::new(0.0, 0.0), |sum, k| sum + near_0(-latency - k, ticks_mean));
    // The sum of 1 - ψ over all points that are at least one latency earlier: the integral over t in the formula for P.
    // Before `first` it is a geometric series, because 1 - ψ(θ) is practically proportional to θ there.
    let mut pulls_sum = theta(-latency).scaled(psi_mean / expm1(growth));
    for n in 0..len as i64 {
        let pulls = pulls_sum.scaled(-rates.pulls_per_interval / steps as f64).exp();
        let phi_n = ticks_sum.scaled(1.0 / steps as f64) * pulls;
        phi.push(phi_n);
        psi.push(at(&ticks, n - latency - pull_to_tick, ticks_mean) * pulls);
        let push = Complex::ONE - (Complex::ONE - phi_n).scaled(rates.push_success);
        ticks.push(push.power(rates.fanout) * at(&ticks, n - steps, ticks_mean));
        ticks_sum = ticks_sum + at(&ticks, n - latency, ticks_mean) - at(&ticks, n - latency - steps, ticks_mean);
        pulls_sum = pulls_sum + Complex::ONE - at(&psi, n - latency, psi_mean);
    }
    phi
}

/// Returns the weights of Abate and Whitt's Euler method, which alternate in sign.
fn euler_weights() -> Vec<f64> {
    let half = 2_f64.powi(-(ORDER as i32));
    let mut weights = vec![1.0; 2 * ORDER + 1];
    weights[0] = 0.5;
    weights[2 * ORDER] = half;
    let mut binomial = 1.0;
    for k in 1..ORDER {
        binomial *= (ORDER - k + 1) as f64 / k as f64;
        weights[2 * ORDER - k] = weights[2 * ORDER - k + 1] + half * binomial;
    }
    for (k, weight) in weights.iter_mut().enumerate() {
        *weight *= if k % 2 == 0 { 1.0 } else { -1.0 };
    }
    weights
}

#[cfg(test)]
mod tests {
    use super::*;

    fn moments(head_start: &HeadStart, growth: f64) -> (f64, f64, f64) {
        let mean = |of: fn(f64) -> f64| {
            head_start.steps_ahead.iter().map(|(steps, p)| p * of(exp(steps * growth))).sum::<f64>()
        };
        (head_start.steps_ahead.iter().map(|(_, chance)| chance).sum(), mean(|w| w), mean(|w| w * w))
    }

    #[test]
    fn pull_growth_follows_yule_process() {
        // If each node informs others at a constant rate, the number of informed nodes, divided by its mean, is
        // exponentially distributed with mean 1.
        let rates = EarlyRates {
            steps_per_interval: 64,
            latency_steps: 0,
            fanout: 0,
            push_success: 0.0,
            pulls_per_interval: 1.0,
        };
        let head_start = HeadStart::of(&rates);
        let growth = rates.growth_per_step();
        let (all, mean, square) = moments(&head_start, growth);
        assert!(
            (all - 1.0).abs() < 1e-6 && (mean - 1.0).abs() < 0.01 && (square - 2.0).abs() < 0.05,
            "{all} {mean} {square}"
        );
        let above_1: f64 =
            head_start.steps_ahead.iter().filter(|(steps, _)| *steps > 0.0).map(|(_, chance)| chance).sum();
        assert!((above_1 - exp(-1_f64)).abs() < 0.01, "{above_1}");
    }

    #[test]
    fn push_variance_matches_the_formula() {
        // Without loss, the number of informed nodes, divided by its mean, has the variance
        // 2·Var(f·e^(-λu) / (1 - e^(-λ))). f is the fanout, λ = f is the growth rate, and u is uniform from 0 to 1.
        for fanout in [1_u32, 3] {
            let rates = EarlyRates {
                steps_per_interval: 256,
                latency_steps: 0,
                fanout,
                push_success: 1.0,
                pulls_per_interval: 0.0,
            };
            let f = f64::from(fanout);
            let variance = 2.0 * (f * (1.0 + exp(-f)) / (2.0 * (1.0 - exp(-f))) - 1.0);
            let (all, mean, square) = moments(&HeadStart::of(&rates), rates.growth_per_step());
            let got = square - mean * mean;
            assert!((all - 1.0).abs() < 1e-6 && (mean - 1.0).abs() < 0.01, "{fanout}: {all} {mean}");
            assert!((got - variance).abs() < 0.05 * variance, "{fanout}: {got}, by hand {variance}");
        }
    }
}
