//! Simulates the spread of a rumor with real nodes, and compares the results with tables 1 and 2 of Demers et al. 1987.
//!
//! In the paper, k determines how soon a site stops sending a rumor. The residue is the part of the sites that never
//! receive the rumor. Residue and traffic must be within 5 % of the printed numbers, plus their rounding error.
//! Optimized builds simulate the paper's 1,000 sites. Debug builds simulate fewer, and check only that a higher k
//! leaves less residue and causes more traffic.

use bruit_sim::experiment::mongering::{self, Report, Rule, Setup};
use bruit_sim::experiment::{Distribution, Engine, Runs};

const SEED: u64 = 1987;

fn play(rule: Rule, k: u32, nodes: u32, runs: u32) -> Report {
    let mut setup = Setup { runs: Runs { count: runs, seed: SEED }, ..Setup::new(rule, k) };
    setup.base.nodes = nodes;
    let report = mongering::run(&setup, &|_, _| ()).expect("a good setup");
    assert_eq!(report.engine, Engine::Node);
    report
}

fn near(ours: Distribution, printed: f64, rounded: f64, what: &str) {
    let off = (ours.mean - printed).abs();
    assert!(off <= 0.05 * printed + rounded, "{what}: {ours:?}, printed {printed}, seed {SEED}");
}

/// Checks all rows of a table in Demers et al. 1987. With a higher k, sites send a rumor for longer, so more sites
/// receive it and the traffic is higher. Debug builds only check this for k = 2 and k = 3.
fn table(rule: Rule, runs: [u32; 4]) {
    if cfg!(debug_assertions) {
        let [two, three] = [2, 3].map(|k| play(rule, k, 100, 40));
        assert!(two.residue.mean > three.residue.mean && two.traffic.mean < three.traffic.mean, "{two:?}, {three:?}");
        return;
    }
    for (k, runs) in (1..).zip(runs) {
        let report = play(rule, k, 1_000, runs);
        let printed = rule.printed(k).expect("stands in the paper");
        near(report.residue, printed.residue, printed.residue_rounded(), &format!("k = {k}, residue"));
        near(report.traffic, printed.traffic, printed.traffic_rounded(), &format!("k = {k}, traffic"));
    }
}

#[test]
fn table_1_matches_the_paper() {
    table(Rule::PUSH_FEEDBACK_COUNTER, [100, 200, 400, 600]);
}

#[test]
fn table_2_matches_the_paper() {
    // The first row is for k = 1, with which sites stop sending a rumor very soon. The rumor usually stops at once, but
    // in a few runs it reaches half of the sites. The mean depends on these rare runs, so this row needs more runs.
    table(Rule::PUSH_BLIND_COIN, [3_000, 200, 200, 400]);
}
