//! Compares the planner's predictions with simulated clusters: how many gossip rounds does an update need to reach all
//! members? The tests cover nodes that push, pull or do both, several cluster sizes, fanouts, loss rates and shares of
//! dead members.
//!
//! Means must agree within 0.1 rounds and four standard errors, and 99th percentiles within one round and their
//! sampling error. Debug builds check only a few combinations.

use bruit::{Profile, Span};
use bruit_sim::Latency;
use bruit_sim::experiment::spread::{self, Setup};
use bruit_sim::experiment::{Runs, Timing};
use bruit_sim::plan::{EventTime, GOALS, Mode, Rounds};

use crate::common::large_cluster;

const SEED: u64 = 11;

fn setup(nodes: u32, fanout: u32, loss_permille: u32, dead_permille: u32, runs: u32) -> Setup {
    let mut setup = Setup { dead_permille, runs: Runs { count: runs, seed: SEED }, ..Setup::new(Profile::Lan) };
    (setup.base.nodes, setup.base.config.fanout) = (nodes, fanout);
    setup.base.link.loss_permille = loss_permille;
    setup
}

fn agrees(setup: &Setup) {
    let planned = Rounds::of(&setup.model().expect("makes sense"));
    let report = spread::run(setup, &|_, _| ()).expect("a good setup");
    let case =
        (setup.mode, setup.base.nodes, setup.base.config.fanout, setup.base.link.loss_permille, setup.dead_permille);
    for ((goal, ours), arrival) in GOALS.into_iter().zip(report.rounds_to).zip(&planned.arrivals) {
        let mean = arrival.mean().expect("ends");
        let near = (ours.mean - mean).abs() <= 0.1 + 4.0 * ours.standard_error;
        assert!(near, "{case:?} to {goal}: {ours:?}, planned {mean}, seed {SEED}");
        // With few runs, the measured 99th percentile varies by chance. So compare it with a range of planned
        // percentiles: two standard errors to either side of the 99th.
        let n = f64::from(setup.runs.count);
        let error = 2.0 * (0.99 * 0.01 / n).sqrt();
        let quantile = |chance: f64| f64::from(arrival.quantile(chance).expect("ends"));
        let (low, high) = (quantile(0.99 - error), quantile((0.99 + error).min(1.0 - 0.1 / n)));
        let near = low - 1.0 <= ours.p99 && ours.p99 <= high + 1.0;
        assert!(near, "{case:?} to {goal}: {ours:?}, planned p99 {low} to {high}, seed {SEED}");
    }
}

fn grid(mode: Mode, nodes: u32, fanouts: &[u32], shares: &[u32], runs: u32) {
    for &fanout in fanouts {
        for &loss in shares {
            for &dead in shares {
                agrees(&Setup { mode, ..setup(nodes, fanout, loss, dead, runs) });
            }
        }
    }
}

fn small(mode: Mode) {
    if cfg!(debug_assertions) {
        agrees(&Setup { mode, ..setup(100, 1, 100, 0, 40) });
        agrees(&Setup { mode, ..setup(100, 4, 300, 300, 40) });
    } else {
        grid(mode, 100, &[1, 2, 4, 10], &[0, 100, 300], 300);
    }
}

fn larger(mode: Mode) {
    let _turn = large_cluster::wait_for_turn();
    // A debug build would need too long to start a cluster of 1,000 nodes.
    if cfg!(debug_assertions) {
        agrees(&Setup { mode, ..setup(200, 3, 0, 0, 10) });
    } else {
        // Nodes that pull send requests in every round. This makes the simulation slower, so there are fewer runs.
        let (fanouts, runs): (&[u32], u32) = if mode.pulls() { (&[1, 3], 30) } else { (&[1, 3, 10], 50) };
        grid(mode, 1_000, fanouts, &[0, 300], runs);
    }
}

#[test]
fn small_clusters_push_as_planned() {
    small(Mode::Push);
}

#[test]
fn small_clusters_pull_as_planned() {
    small(Mode::Pull);
}

#[test]
fn small_clusters_push_and_pull_as_planned() {
    small(Mode::PushPull);
}

#[test]
fn larger_clusters_push_as_planned() {
    larger(Mode::Push);
}

#[test]
fn larger_clusters_pull_as_planned() {
    larger(Mode::Pull);
}

#[test]
fn larger_clusters_push_and_pull_as_planned() {
    larger(Mode::PushPull);
}

#[test]
fn unsynchronized_pulls_match_the_plan() {
    let _turn = large_cluster::wait_for_turn();
    let (nodes, runs) = if cfg!(debug_assertions) { (100, 10) } else { (1_000, 50) };
    for mode in [Mode::Pull, Mode::PushPull] {
        for (fanout, loss) in [(1, 0), (3, 100)] {
            let mut setup = Setup { timing: Timing::Event, mode, ..setup(nodes, fanout, loss, 0, runs) };
            setup.base.link.latency = Latency::Constant(Span::from(setup.base.config.gossip_interval) / 4);
            let report = spread::run(&setup, &|_, _| ()).expect("a good setup");
            let law = EventTime::of(&setup.model().expect("makes sense"), 0.25).expect("within bounds");
            // With few runs, the measured 99th percentile varies by chance, so compare it with a higher planned
            // percentile. This one is high enough that none of the dozen comparisons fails by chance.
            let n = f64::from(runs);
            let latest = (0.99 + 2.0 * (0.99 * 0.01 / n).sqrt()).min(1.0 - 0.01 / n);
            for (goal, ours) in report.rounds_to.into_iter().enumerate() {
                let (mean, p99) = (law.mean(goal), law.quantile(goal, latest));
                let near = (ours.mean - mean).abs() <= 0.1 + 4.0 * ours.standard_error && ours.p99 <= p99 + 1.0;
                assert!(near, "{mode:?} to {fanout}, loss {loss}: {ours:?}, planned {mean} and {p99}, seed {SEED}");
            }
        }
    }
}

#[test]
fn eager_push_beats_gossip_rounds() {
    let _turn = large_cluster::wait_for_turn();
    let (nodes, runs) = if cfg!(debug_assertions) { (100, 10) } else { (1_000, 100) };
    let mut setup = Setup { timing: Timing::Event, ..setup(nodes, 3, 0, 0, runs) };
    let report = spread::run(&setup, &|_, _| ()).expect("a good setup");
    let (ours, theory) = (report.rounds_to[2], report.theory.expect("without forwarding there is one"));
    let (mean, _) = theory.rounds_to[2];
    assert!((ours.mean - mean).abs() <= 0.1 + 4.0 * ours.standard_error, "{ours:?}, planned {mean}, seed {SEED}");
    setup.eager = true;
    for (fanout, most) in [(3, 0.6), (4, 0.2)] {
        setup.base.config.fanout = fanout;
        let eager = spread::run(&setup, &|_, _| ()).expect("a good setup").rounds_to[0];
        if nodes == 1_000 {
            assert!((eager.mean - most).abs() < 0.1, "fanout {fanout}: {eager:?}, seed {SEED}");
        }
        assert!(eager.mean < 0.3 * ours.mean, "fanout {fanout}: {eager:?} for {ours:?}, seed {SEED}");
    }
}
