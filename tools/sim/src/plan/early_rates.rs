//! The rates at which an informed node informs others while few nodes are informed, and the growth that follows.
//!
//! Each node calls others once per gossip interval, at its own moment: its tick. The planner divides the interval into
//! steps of equal length, and treats all ticks of a step as simultaneous.

use libm::{exp, expm1, log1p};

use super::model::{Model, Scenario};

/// The number of steps per gossip interval is this constant times the number of nodes that one node informs per
/// interval. The number of informed nodes then takes at least this many steps to grow by a factor of e, unless the
/// number of steps per interval is at its maximum.
const STEPS_PER_FOLD: f64 = 64.0;
/// The smallest number of steps per interval.
const STEPS_MIN: f64 = 1.0;
/// The largest number of steps per interval, if the caller does not set a lower one.
const STEPS_MAX: f64 = 16_384.0;

/// The rates at which an informed node informs others while few nodes are informed.
#[derive(Clone, Copy, Debug)]
pub struct EarlyRates {
    /// The number of steps per gossip interval.
    pub steps_per_interval: usize,
    /// The latency of a datagram in whole steps. Half a step has been subtracted, because on average a tick comes in
    /// the middle of its step.
    pub latency_steps: usize,
    /// The number of nodes to which an informed node pushes at each tick.
    pub fanout: u32,
    /// The chance that one of these pushes informs a node; 0 if the mode does not push.
    pub push_success: f64,
    /// The number of nodes that pull the update from one informed node per interval; 0 if the mode does not pull.
    pub pulls_per_interval: f64,
}

/// The expected numbers of nodes that one node informs, separately for pushes and pulls. A node that is informed t
/// steps later counts only as e^(-growth · t) nodes, as the Euler-Lotka equation requires.
struct Offspring {
    /// Nodes that this node informs by pushes, if its first tick comes at a random moment of the interval.
    pushed: f64,
    /// Nodes that this node informs by pushes, if it got the update by its own pull.
    pushed_after_pull: f64,
    /// Nodes that get the update by pulling it from this node.
    pulled: f64,
}

impl EarlyRates {
    /// Computes the rates. `latency` is the time that a datagram travels, in intervals.
    pub fn of(model: &Model, latency: f64) -> Self {
        Self::with_steps_max(model, latency, STEPS_MAX)
    }

    /// Like [`of`](Self::of), with at most `steps_max` steps per interval.
    pub fn with_steps_max(model: &Model, latency: f64, steps_max: f64) -> Self {
        let Scenario { nodes, mode, fanout, .. } = *model.scenario();
        let others = f64::from(nodes) - 1.0;
        let (f, living) = (f64::from(fanout), f64::from(model.living()));
        let push_success = if mode.pushes() { model.push_success() * (living - 1.0) / others } else { 0.0 };
        let pulls_per_interval = if mode.pulls() { f * model.pull_success() * living / others } else { 0.0 };
        let informed_per_interval = f * push_success + pulls_per_interval;
        let steps = (STEPS_PER_FOLD * informed_per_interval).clamp(STEPS_MIN, steps_max).round();
        let latency_steps = (latency * steps - 0.5).round().max(0.0) as usize;
        Self { steps_per_interval: steps as usize, latency_steps, fanout, push_success, pulls_per_interval }
    }

    /// Returns how many nodes one node informs per interval while few are informed.
    pub fn informed_per_interval(&self) -> f64 {
        f64::from(self.fanout) * self.push_success + self.pulls_per_interval
    }

    /// Returns the number of steps from the moment at which a node is informed by its own pull until its next tick. The
    /// pull was sent at its previous tick, two latencies earlier.
    pub fn steps_from_pull_to_tick(&self) -> usize {
        self.steps_per_interval - (2 * self.latency_steps) % self.steps_per_interval
    }

    fn offspring(&self, growth: f64) -> Offspring {
        let steps = self.steps_per_interval as f64;
        let pushed_per_tick = f64::from(self.fanout) * self.push_success;
        let travel = exp(-growth * self.latency_steps as f64);
        let evenly = travel / (expm1(growth) * steps);
        let after_pull = exp(-growth * self.steps_from_pull_to_tick() as f64) / -expm1(-growth * steps);
        Offspring {
            pushed: pushed_per_tick * evenly,
            pushed_after_pull: pushed_per_tick * travel * after_pull,
            pulled: self.pulls_per_interval * evenly,
        }
    }

    /// Returns the growth rate: while few nodes are informed, their number grows by a factor of e^growth per step. The
    /// rate is the solution of the Euler-Lotka equation for this branching process.
    pub fn growth_per_step(&self) -> f64 {
        let (mut low, mut high) = (0.0, 1.0 + log1p(2.0 * f64::from(self.fanout) + self.pulls_per_interval));
        for _ in 0..100 {
            let middle = 0.5 * (low + high);
            let Offspring { pushed, pushed_after_pull, pulled } = self.offspring(middle);
            let too_low =
                pushed >= 1.0 || pulled >= 1.0 || (1.0 - pushed) * (1.0 - pulled) < pulled * pushed_after_pull;
            if too_low { low = middle } else { high = middle }
        }
        0.5 * (low + high)
    }

    /// Returns the mean number of informed nodes in a spread that begins with a node informed by its own pull, relative
    /// to a spread that begins with the source.
    pub fn relative_mean_after_pull(&self, growth: f64) -> f64 {
        let Offspring { pushed, pulled, .. } = self.offspring(growth);
        if pulled > 0.0 { (1.0 - pushed) / pulled } else { 1.0 }
    }
}
