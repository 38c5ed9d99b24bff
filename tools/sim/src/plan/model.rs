//! The model of a spread in synchronous rounds, which planner and simulator share, and a direct simulation of it.
//!
//! Of N nodes, `round(dead · N)` are dead but still on every member list. In round 0 one living node is informed. In
//! each round, every calling node picks `fanout` *distinct* targets uniformly among the other N - 1 nodes. A node that
//! is informed during a round forwards the update only from the next round on. Each datagram is lost independently.
//!
//! | mode | callers | a call succeeds with |
//! |---|---|---|
//! | push | informed nodes | s = 1 - loss |
//! | pull | living nodes that are not informed | s²: request and reply must both arrive |
//! | push-pull | all living nodes: informed ones push, the others pull | s, s² |
//!
//! An informed node never stops pushing or answering. [`run`] simulates exactly these rules, without any shortcut, so
//! that the computation in [`rounds`](super::rounds) can be checked against it. Demers et al. (PODC 1987, §1.3) call
//! this model simple epidemics.

pub use bruit::internals::wire::Mode;

use bruit::internals::Rng;

use super::error::{PlanError, within};

/// The largest number of nodes that can be planned for.
pub const NODES_MAX: u32 = 1 << 20;
/// The largest fanout that can be planned for.
pub const PLAN_FANOUT_MAX: u32 = 1_000;
/// The number of rounds after which a simulation or a computation ends even if not all nodes are informed.
pub const ROUNDS_MAX: u32 = 10_000;

/// A cluster and how updates spread in it. Convert it to a [`Model`] to check it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scenario {
    /// The number of nodes, including dead ones. 2 to 1,048,576.
    pub nodes: u32,
    /// Whether nodes push updates, pull them, or do both.
    pub mode: Mode,
    /// The number of distinct nodes that one node contacts per round. 1 to 1,000, and below `nodes`.
    pub fanout: u32,
    /// The share of datagrams that is lost, at least 0 and below 1.
    pub loss: f64,
    /// The share of nodes that is dead, at least 0 and below 1. At least two nodes must be alive.
    pub dead: f64,
}

/// A [`Scenario`] that has been checked. `Model::try_from(scenario)` creates it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Model {
    scenario: Scenario,
    living: u32,
}

impl TryFrom<Scenario> for Model {
    type Error = PlanError;

    fn try_from(scenario: Scenario) -> Result<Self, PlanError> {
        let Scenario { nodes, fanout, loss, dead, .. } = scenario;
        within("nodes", f64::from(nodes), 2.0, f64::from(NODES_MAX))?;
        within("fanout", f64::from(fanout), 1.0, f64::from(PLAN_FANOUT_MAX))?;
        within("loss", loss, 0.0, 1.0)?;
        within("dead", dead, 0.0, 1.0)?;
        if fanout >= nodes {
            return Err(PlanError::FanoutTooLarge { fanout, nodes });
        }
        if loss >= 1.0 {
            return Err(PlanError::NoneLeft { field: "loss", got: loss });
        }
        let living = nodes - (dead * f64::from(nodes)).round() as u32;
        if living < 2 {
            return Err(PlanError::NoneLeft { field: "dead", got: dead });
        }
        Ok(Self { scenario, living })
    }
}

impl Model {
    /// Returns the scenario.
    #[must_use]
    pub const fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// Returns the number of living nodes. Only these can be informed.
    #[must_use]
    pub const fn living(&self) -> u32 {
        self.living
    }

    /// Returns how many nodes the given share of the living nodes is, rounded up. The result is at least 1.
    #[must_use]
    pub fn share_of_living(&self, share: f64) -> u32 {
        share_of(self.living, share)
    }

    /// Returns the chance that a push to one living target succeeds.
    #[must_use]
    pub fn push_success(&self) -> f64 {
        1.0 - self.scenario.loss
    }

    /// Returns the chance that a pull from an informed node succeeds.
    #[must_use]
    pub fn pull_success(&self) -> f64 {
        self.push_success() * self.push_success()
    }
}

/// Returns the number of nodes in this share of `living` nodes, rounded up and at least 1. A tiny amount is subtracted
/// first, because 0.999 · 1000 can be slightly above 999 in floating point.
pub(super) fn share_of(living: u32, share: f64) -> u32 {
    (share * f64::from(living) - 1e-9).ceil().max(1.0) as u32
}

/// Simulates one spread. Returns the number of informed nodes at the start of each round. In round 0 only the source is
/// informed. The last round is the first in which all living nodes are informed, or [`ROUNDS_MAX`].
#[must_use]
pub fn run(model: &Model, rng: &mut Rng) -> Vec<u32> {
    let Scenario { nodes, mode, .. } = model.scenario;
    // Living nodes have the lowest indices. Node 0 is the source.
    let living = model.living as usize;
    let mut informed = vec![false; nodes as usize];
    informed[0] = true;
    let mut counts = vec![1];
    let mut targets = Vec::new();
    while counts[counts.len() - 1] < model.living && counts.len() <= ROUNDS_MAX as usize {
        let before = informed.clone();
        for caller in 0..living {
            if before[caller] && mode.pushes() {
                pick_targets(model, caller, &mut targets, rng);
                for target in &targets {
                    let arrives = chance(rng, model.push_success());
                    informed[*target] |= arrives && *target < living;
                }
            }
            if !before[caller] && mode.pulls() {
                pick_targets(model, caller, &mut targets, rng);
                for target in &targets {
                    let arrives = chance(rng, model.pull_success());
                    informed[caller] |= arrives && before[*target];
                }
            }
        }
        counts.push(informed.iter().filter(|i| **i).count() as u32);
    }
    debug_assert!(counts.is_sorted(), "no node forgets the update");
    counts
}

/// Picks the `fanout` distinct nodes that one node contacts at a time. The node itself is never among them.
pub(super) fn pick_targets(model: &Model, caller: usize, targets: &mut Vec<usize>, rng: &mut Rng) {
    debug_assert!(model.scenario.fanout < model.scenario.nodes, "the targets are distinct other nodes");
    targets.clear();
    while targets.len() < model.scenario.fanout as usize {
        let target = rng.below(model.scenario.nodes) as usize;
        if target != caller && !targets.contains(&target) {
            targets.push(target);
        }
    }
}

/// Returns true with this probability.
pub(super) fn chance(rng: &mut Rng, probability: f64) -> bool {
    uniform(rng) < probability
}

/// Returns a uniform number in [0, 1), a multiple of 2^-53.
pub(super) fn uniform(rng: &mut Rng) -> f64 {
    (rng.next_u64() >> 11) as f64 * (1.0 / (1_u64 << 53) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: Scenario = Scenario { nodes: 100, mode: Mode::Push, fanout: 3, loss: 0.0, dead: 0.0 };

    #[test]
    fn invalid_scenarios_are_refused() {
        let cases = [
            (Scenario { nodes: 1, ..PLAIN }, "nodes is 1; it can be 2 to 1048576"),
            (Scenario { fanout: 0, ..PLAIN }, "fanout is 0; it can be 1 to 1000"),
            (
                Scenario { fanout: 100, ..PLAIN },
                "fanout is 100, but there are only 99 other nodes; lower the fanout, or raise the number of nodes",
            ),
            (Scenario { loss: -0.1, ..PLAIN }, "loss is -0.1; it can be 0 to 1"),
            (Scenario { loss: f64::NAN, ..PLAIN }, "loss is NaN; it can be 0 to 1"),
            (Scenario { loss: 1.0, ..PLAIN }, "with a loss of 1, no datagram ever arrives; it must be below 1"),
            (Scenario { dead: 0.999, ..PLAIN }, "with a dead share of 0.999, fewer than two nodes are alive; lower it"),
        ];
        for (scenario, message) in cases {
            assert_eq!(Model::try_from(scenario).expect_err(message).to_string(), message);
        }
    }

    #[test]
    fn shares_of_living_round_up() {
        let model = Model::try_from(Scenario { nodes: 1000, dead: 0.3, ..PLAIN }).expect("makes sense");
        assert_eq!((model.living(), model.share_of_living(0.999), model.share_of_living(1.0)), (700, 700, 700));
        let model = Model::try_from(Scenario { nodes: 1000, ..PLAIN }).expect("makes sense");
        assert_eq!((model.share_of_living(0.99), model.share_of_living(0.999)), (990, 999));
    }

    #[test]
    fn run_grows_from_one_to_all() {
        for mode in Mode::ALL {
            let model = Model::try_from(Scenario { mode, loss: 0.2, dead: 0.3, ..PLAIN }).expect("makes sense");
            let counts = run(&model, &mut Rng::from_seed(1));
            assert!(counts.is_sorted(), "{counts:?}");
            assert_eq!((counts[0], counts[counts.len() - 1]), (1, 70), "{}", mode.name());
        }
    }

    #[test]
    fn full_fanout_informs_all_at_once() {
        let model = Model::try_from(Scenario { fanout: 99, ..PLAIN }).expect("makes sense");
        assert_eq!(run(&model, &mut Rng::from_seed(1)), [1, 100]);
    }
}
