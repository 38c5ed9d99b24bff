//! Computes, step by step, the expected share of nodes that an update has not reached yet. Each node calls others
//! (pushes to them or pulls from them) once per interval, at its own moment: its tick.
//!
//! Once dozens of nodes are informed, chance averages out. All spreads then follow the same curve, only earlier or
//! later. A push can reach any node. A pull informs only the node that ticks, so the uninformed nodes are counted
//! separately by the step of the interval at which they tick. A node that was informed by its own pull has just ticked,
//! so its first pushes come one interval later.

use libm::{exp, log, log1p, pow};

use super::early_rates::EarlyRates;
use super::model::{Model, Scenario};

/// The share of informed nodes at the first step of a curve that begins with [`CurveStart::Share`]. It is so small that
/// the exact state at the start does not influence the rest of the curve.
const FIRST_SHARE: f64 = 1e-9;
/// The maximum number of steps that are computed.
const STEPS_MAX: usize = 4_000_000;
/// The computation ends when fewer uninformed nodes than this are expected.
const UNINFORMED_MIN: f64 = 1e-7;

/// The expected share of uninformed nodes at each step of a spread.
#[derive(Clone, Debug)]
pub struct SpreadCurve {
    /// The number of steps per gossip interval.
    pub steps_per_interval: f64,
    /// The time of the first entry of `uninformed`, in steps. It is 0 if the curve begins with one informed node. If it
    /// begins with a tiny share of the nodes, this time is negative, and the expected number of informed nodes reaches
    /// 1 at time 0.
    pub first_step: f64,
    /// The share of living nodes that is uninformed, at each step.
    pub uninformed: Vec<f64>,
}

/// The state of the cluster at the beginning of a computed spread.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CurveStart {
    /// A tiny share of the nodes is informed. Their ticks are spread evenly over the interval, so the number of
    /// informed nodes grows exponentially from the first step.
    Share,
    /// Only the source is informed. It ticks at this fraction of each interval.
    SourceTick(f64),
}

impl SpreadCurve {
    /// Computes the share of uninformed nodes until nearly all nodes are informed.
    pub fn of(model: &Model, rates: &EarlyRates, start: CurveStart) -> Self {
        let Scenario { nodes, mode, fanout, .. } = *model.scenario();
        let (others, living, f) = (f64::from(nodes) - 1.0, f64::from(model.living()), f64::from(fanout));
        let (steps, latency) = (rates.steps_per_interval, rates.latency_steps);
        // ln of the chance that a given node is missed by one pushing node.
        let ln_push_misses =
            if mode.pushes() { log1p((-f * model.push_success() / others).max(-0.999_999)) } else { 0.0 };
        // The chance that one pull goes to a given informed node and succeeds.
        let pull_hits = if mode.pulls() { model.pull_success() / others } else { 0.0 };
        let informed_first = if start == CurveStart::Share { FIRST_SHARE } else { 1.0 / living };
        let uninformed_first = 1.0 - informed_first;
        let first_ticks = |n: usize| match start {
            CurveStart::Share => living * informed_first / steps as f64,
            CurveStart::SourceTick(at) => f64::from(n % steps == (at * steps as f64) as usize),
        };
        // `not_pulled[i]`: the share of nodes whose pulls are answered at step i of an interval, and that no pull has
        // informed yet. `not_pushed`: the chance that no push has informed a given node. It is the same for all nodes,
        // because a push can reach any node at any time. So `not_pushed` times the sum of `not_pulled` is the share of
        // uninformed nodes.
        let mut not_pulled = vec![uninformed_first / steps as f64; steps];
        let (mut not_pulled_sum, mut not_pushed) = (uninformed_first, 1.0);
        let mut uninformed = vec![uninformed_first];
        // For each step, the number of informed nodes that tick then. If the mode pushes, they push the update at this
        // step.
        let mut pushing = vec![if start == CurveStart::Share { 0.0 } else { first_ticks(0) }];
        while living * uninformed[uninformed.len() - 1] > UNINFORMED_MIN && uninformed.len() < STEPS_MAX {
            let n = uninformed.len();
            // The answer to a pull arrives two latencies after the tick.
            let still_uninformed = not_pushed * not_pulled[(n + 2 * latency) % steps];
            pushing.push(first_ticks(n) + living * (uninformed_first / steps as f64 - still_uninformed));
            not_pushed *= exp(ln_push_misses * n.checked_sub(latency).map_or(0.0, |then| pushing[then]));
            let informed = n.checked_sub(latency + 1).map_or(0.0, |then| living * (1.0 - uninformed[then]));
            let answered_now = &mut not_pulled[n % steps];
            let missed = *answered_now * pow((1.0 - pull_hits * informed).max(0.0), f);
            not_pulled_sum = (not_pulled_sum + missed - *answered_now).max(0.0);
            *answered_now = missed;
            debug_assert!(not_pushed * not_pulled_sum <= uninformed[n - 1] + 1e-12, "no node forgets the update");
            uninformed.push(not_pushed * not_pulled_sum);
        }
        let first_step = log(informed_first * living) / rates.growth_per_step();
        Self { steps_per_interval: steps as f64, first_step, uninformed }
    }

    /// Returns the share of uninformed nodes at the time `step`, which may lie between two whole steps. The share is 0
    /// after the last computed step.
    pub fn uninformed_at(&self, step: f64) -> f64 {
        let index = (step - self.first_step).max(0.0);
        let (low, fraction) = (index as usize, index.fract());
        match (self.uninformed.get(low), self.uninformed.get(low + 1)) {
            (Some(a), Some(b)) => a + (b - a) * fraction,
            (Some(_) | None, None) | (None, Some(_)) => 0.0,
        }
    }
}
