//! Computes how many more nodes are informed by one synchronous gossip round. The mean and the variance are exact for
//! any number of nodes that are informed at its start.
//!
//! One informed node that pushes (a pusher) misses a given uninformed node with probability 1 - f·s/(N-1), where N is
//! the number of nodes, f the fanout, and s the chance that a datagram arrives. Pushers choose independently, so the
//! probability that k pushers all miss the node is the k-th power of this. Two nodes are missed together slightly less
//! often than if they were independent, because the targets of one pusher are distinct. The covariance accounts for
//! this.
//!
//! Pullers are independent of each other. The number of informed nodes among the targets of one puller has a
//! hypergeometric distribution. A pull from an informed target succeeds with probability s², since request and answer
//! must both arrive.

use libm::{exp, expm1, log1p, pow};

use super::gamma::ln_choose;
use super::model::{Model, Scenario};

/// The effect of one gossip round, for any number of nodes that are informed at its start.
#[derive(Clone, Copy, Debug)]
pub struct OneRound {
    /// The number of nodes from which one node picks its targets: all but itself.
    others: f64,
    living: f64,
    fanout: u32,
    /// The chances that one pusher misses a given node or a given pair of nodes; `None` if the mode does not push.
    push: Option<PushMiss>,
    /// The chance that a pull from an informed node fails; `None` if the mode does not pull.
    pull_fails: Option<f64>,
}

#[derive(Clone, Copy, Debug)]
struct PushMiss {
    /// ln of the chance that one pusher misses a given node.
    ln_one: f64,
    /// ln of the chance that one pusher misses two given nodes, minus twice `ln_one`. It is not 0, because the targets
    /// of one pusher are distinct.
    ln_pair_excess: f64,
}

/// The distribution of the number of nodes that one round newly informs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct NewlyInformed {
    /// The mean number of newly informed nodes.
    pub mean: f64,
    /// The variance of the number of newly informed nodes.
    pub variance: f64,
    /// The largest possible number of newly informed nodes: all living nodes that are not informed yet.
    pub max: f64,
}

impl OneRound {
    /// Computes the chances that one pusher or puller leaves a node uninformed.
    #[must_use]
    pub fn of(model: &Model) -> Self {
        let Scenario { nodes, mode, fanout, .. } = *model.scenario();
        let others = f64::from(nodes) - 1.0;
        let (f, s) = (f64::from(fanout), model.push_success());
        let hits_one = f * s / others;
        debug_assert!((0.0..=1.0).contains(&hits_one));
        let hits_both = if others > 1.0 { f * (f - 1.0) * s * s / (others * (others - 1.0)) } else { 0.0 };
        let misses_both_if_independent = (1.0 - hits_one) * (1.0 - hits_one);
        let ln_pair_excess = if misses_both_if_independent > 0.0 {
            log1p((hits_both - hits_one * hits_one) / misses_both_if_independent)
        } else {
            0.0
        };
        let push = mode.pushes().then_some(PushMiss { ln_one: log1p(-hits_one), ln_pair_excess });
        let pull_fails = mode.pulls().then_some(1.0 - model.pull_success());
        Self { others, living: f64::from(model.living()), fanout, push, pull_fails }
    }

    /// Returns the chance that a given uninformed node is still uninformed after a round that begins with `informed`
    /// informed nodes.
    #[must_use]
    pub fn miss_chance(&self, informed: f64) -> f64 {
        self.push.map_or(1.0, |push| exp(informed * push.ln_one)) * self.pulls_miss_chance(informed)
    }

    /// Returns how many nodes the round newly informs, if `informed` nodes are informed at its start.
    #[must_use]
    pub fn newly_informed(&self, informed: f64) -> NewlyInformed {
        let uninformed = self.living - informed;
        let miss = self.miss_chance(informed);
        debug_assert!(uninformed >= 0.0 && (0.0..=1.0).contains(&miss));
        // For push alone `expm1` keeps the result exact even if only a few nodes of a large cluster are informed.
        let hit = match (self.push, self.pull_fails) {
            (Some(push), None) => -expm1(informed * push.ln_one),
            (_, Some(_)) | (None, None) => 1.0 - miss,
        };
        let covariance = self.push.map_or(0.0, |push| miss * miss * expm1(informed * push.ln_pair_excess));
        let variance = uninformed * (miss * hit + (uninformed - 1.0) * covariance);
        NewlyInformed { mean: uninformed * hit, variance: variance.max(0.0), max: uninformed }
    }

    /// Returns the chance that all pulls of a node fail in one round; 1 if the mode does not pull.
    fn pulls_miss_chance(&self, informed: f64) -> f64 {
        let Some(fails) = self.pull_fails else { return 1.0 };
        let f = f64::from(self.fanout);
        let ln_choices = ln_choose(self.others, f);
        // The chance that k targets are informed and all pulls from them fail.
        let term = |k: u32| {
            let k = f64::from(k);
            let ln_ways = ln_choose(informed, k) + ln_choose(self.others - informed, f - k);
            let possible = k <= informed && f - k <= self.others - informed;
            if possible { exp(ln_ways - ln_choices) * pow(fails, k) } else { 0.0 }
        };
        (0..=self.fanout).map(term).sum::<f64>().min(1.0)
    }
}

#[cfg(test)]
mod tests {
    use bruit::internals::wire::Mode;

    use super::*;

    fn one_round(mode: Mode, nodes: u32, fanout: u32, loss: f64) -> OneRound {
        let scenario = Scenario { nodes, mode, fanout, loss, dead: 0.0 };
        OneRound::of(&Model::try_from(scenario).expect("makes sense"))
    }

    #[test]
    fn one_pusher_informs_a_binomial_number() {
        // The source has two distinct targets, and each datagram arrives with probability 0.75: a binomial
        // distribution.
        let new = one_round(Mode::Push, 50, 2, 0.25).newly_informed(1.0);
        assert!((new.mean - 1.5).abs() < 1e-12 && (new.variance - 2.0 * 0.75 * 0.25).abs() < 1e-12, "{new:?}");
    }

    #[test]
    fn pulls_from_one_source_are_binomial() {
        let new = one_round(Mode::Pull, 10, 1, 0.0).newly_informed(1.0);
        let p = 1.0 / 9.0;
        assert!((new.mean - 9.0 * p).abs() < 1e-12 && (new.variance - 9.0 * p * (1.0 - p)).abs() < 1e-12, "{new:?}");
        // Each node asks both other nodes, so the informed node is always among its targets.
        assert!(one_round(Mode::Pull, 3, 2, 0.0).miss_chance(1.0) < 1e-12);
    }

    #[test]
    fn full_fanout_misses_nobody() {
        for mode in Mode::ALL {
            let new = one_round(mode, 8, 7, 0.0).newly_informed(1.0);
            assert!((new.mean - 7.0).abs() < 1e-9 && new.variance < 1e-9, "{mode:?} {new:?}");
        }
    }

    #[test]
    fn collisions_between_two_pushers_are_exact() {
        // Two informed nodes push to one node each. Both choose among 4 other nodes, 3 of which are uninformed. No node
        // is newly informed if the two push to each other. One node is newly informed if both push to the same node, or
        // if only one of them pushes to the other pusher.
        let new = one_round(Mode::Push, 5, 1, 0.0).newly_informed(2.0);
        let p = |k: f64| match k as u32 {
            0 => 1.0 / 16.0,
            1 => 2.0 * 3.0 / 16.0 + 3.0 / 16.0,
            _ => 6.0 / 16.0,
        };
        let mean = p(1.0) + 2.0 * p(2.0);
        let variance = p(1.0) + 4.0 * p(2.0) - mean * mean;
        assert!((new.mean - mean).abs() < 1e-12 && (new.variance - variance).abs() < 1e-12, "{new:?}");
    }
}
