//! Tests of the experiment on the time to detect a crash.

use bruit::Profile;
use bruit_sim::experiment::detect::{Report, Setup, run};

fn play(nodes: u32, crashes: u32, loss_permille: u32) -> Report {
    let mut setup = Setup::new(Profile::Lan);
    (setup.base.nodes, setup.runs.count, setup.base.link.loss_permille) = (nodes, crashes, loss_permille);
    run(&setup, &|_, _| ()).expect("a good setup")
}

#[test]
fn random_probes_follow_swim_theory() {
    let mut setup = Setup::new(Profile::Lan);
    (setup.base.nodes, setup.runs.count, setup.base.config.accusers) = (24, 60, 0);
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    let (pinged, periods) = (report.first_pinged_ms, report.first_pinged_periods);
    assert!((pinged.mean - 1_000.0).abs() < 4.0 * pinged.standard_error, "seed 1: {pinged:?}");
    assert!((periods.mean - report.theory.periods).abs() < 4.0 * periods.standard_error, "seed 1: {periods:?}");
}

#[test]
fn neighbours_ping_within_one_interval() {
    let report = play(24, 60, 0);
    let (pinged, periods) = (report.first_pinged_ms, report.first_pinged_periods);
    assert_eq!((pinged.count, report.missed, report.false_positives, report.false_suspicions), (60, 0, 0, 0));
    assert!(periods.max <= 1.0 && pinged.mean < 450.0, "seed 1: {pinged:?}");
    // The planner's median must be within a fifth of the measured one. A closer comparison would need more crashes.
    let (planned, all) = (report.theory.all_detected_ms.0, report.all_detected_ms);
    assert!((all.p50 / planned - 1.0).abs() < 0.2, "seed 1: {all:?}, planned {planned}");
    let order = [pinged.p50, report.first_detected_ms.p50, report.declared_ms.p50, all.p50];
    assert!(order.is_sorted(), "{order:?}");
}

#[test]
fn two_nodes_are_refused() {
    let mut setup = Setup::new(Profile::Lan);
    setup.base.nodes = 2;
    assert!(run(&setup, &|_, _| ()).is_err());
}
