//! Tests of the experiment on the restart of a whole cluster.

use bruit::{Profile, Span};
use bruit_sim::experiment::mass_restart::{Setup, run};

use crate::common::large_cluster;

#[test]
fn return_takes_at_least_one_latency() {
    for (nodes, over) in [(30, Span::secs(1)), (6, Span::secs(10))] {
        let mut setup = Setup { over, ..Setup::new(Profile::Lan) };
        (setup.base.nodes, setup.runs.count) = (nodes, 1);
        let report = run(&setup, &|_, _| ()).expect("a good setup");
        assert_eq!((report.unfinished, report.back.last().map(|moment| moment.mean)), (0, Some(1.0)));
        assert!(report.all_back_ms.min >= 0.25, "{nodes} nodes: {report:?}");
    }
}

#[test]
fn restarted_nodes_return_without_false_deaths() {
    for (survivors, pause) in [(0, Span::secs(5)), (1, Span::ZERO), (32, Span::secs(20))] {
        let mut setup = Setup { survivors, pause, ..Setup::new(Profile::Lan) };
        (setup.base.nodes, setup.runs.count) = (64, 1);
        let report = run(&setup, &|_, _| ()).expect("a good setup");
        assert_eq!((report.unfinished, report.false_deaths), (0, 0), "{survivors} survivors");
        assert!(report.all_back_ms.max <= 10_000.0, "{survivors} survivors: {report:?}");
        let shares: Vec<_> = report.back.iter().map(|moment| moment.mean).collect();
        assert!(shares[0] < 0.3 && shares.last() == Some(&1.0), "{survivors} survivors: {shares:?}");
    }
}

#[test]
fn all_are_back_within_a_second() {
    let _turn = large_cluster::wait_for_turn();
    let mut setup = Setup::new(Profile::Lan);
    (setup.base.nodes, setup.runs.count) = (if cfg!(debug_assertions) { 150 } else { 1_000 }, 1);
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    assert!(report.unfinished == 0 && report.all_back_ms.max < 1_000.0, "{report:?}");
}
