//! Tests of the experiment on rumor mongering.

use bruit::internals::Rng;
use bruit_sim::experiment::mongering::{Report, Rule, Setup, run};
use bruit_sim::experiment::{Distribution, Engine, SetupError};
use bruit_sim::plan::{Calls, Counts, Mongering, Stops};

fn play(setup: &Setup) -> Report {
    run(setup, &|_, _| ()).expect("a good setup")
}

#[test]
fn residue_follows_from_traffic() {
    // In theory, e^-traffic is the share of the sites that the rumor misses. With 200 sites this holds within a
    // tenth. Each informed site sends exactly k times.
    for k in [1, 2, 3] {
        let mut setup = Setup::new(Rule::PUSH_BLIND_COUNTER, k);
        (setup.base.nodes, setup.runs.count) = (200, 25);
        let report = play(&setup);
        let (residue, traffic) = (report.residue.mean, report.traffic.mean);
        assert_eq!(report.engine, Engine::Node);
        assert!((traffic - f64::from(k) * (1.0 - residue)).abs() < 1e-9, "k = {k}: {report:?}");
        if k > 1 {
            assert!((residue / (-traffic).exp() - 1.0).abs() < 0.25, "k = {k}: {report:?}");
        }
    }
}

#[test]
fn nodes_match_the_mongering_model() {
    let mut setup = Setup::new(Rule::PUSH_BLIND_COUNTER, 3);
    (setup.base.nodes, setup.runs.count) = (100, 50);
    let report = play(&setup);
    let model = Mongering { sites: 100, calls: Calls::Push, counts: Counts::Blind, stops: Stops::Counter, k: 3 };
    let mut rng = Rng::from_seed(1);
    let modelled: Vec<_> = (0..500).map(|_| model.run(&mut rng)).collect();
    let pairs = [
        (report.residue, modelled.iter().map(|o| o.residue).collect::<Distribution>()),
        (report.average, modelled.iter().map(|o| o.average).collect()),
        (report.last, modelled.iter().map(|o| f64::from(o.last)).collect()),
    ];
    for (nodes, model) in pairs {
        let errors = nodes.standard_error.hypot(model.standard_error);
        assert!((nodes.mean - model.mean).abs() < 4.0 * errors, "seed 1: {nodes:?} for {model:?}");
    }
}

#[test]
fn unsupported_settings_are_refused() {
    let mut setup = Setup::new(Rule::PULL_FEEDBACK_COUNTER, 2);
    setup.base.link.loss_permille = 100;
    assert!(matches!(run(&setup, &|_, _| ()), Err(SetupError::Together(_))));
    let error = run(&Setup::new(Rule::PUSH_BLIND_COUNTER, 64), &|_, _| ()).expect_err("more than can be counted");
    assert_eq!(error.to_string(), "k is 64; it may be 1 to 63");
}
