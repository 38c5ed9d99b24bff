//! Tests of the experiments on replicated state.

use std::time::Duration;

use bruit::{Class, Profile, Span};
use bruit_sim::experiment::Runs;
use bruit_sim::experiment::state::{ENTRY, in_step, newcomer, news, repair, unrest};

#[test]
fn idle_traffic_ignores_state_size() {
    let of = |owners, loss_permille| {
        let setup = in_step::Setup { owners, loss_permille, watch: Span::secs(20), ..Default::default() };
        in_step::run(&setup, &|_, _| (), &|| Duration::ZERO).expect("a good setup")
    };
    for loss_permille in [0, 200] {
        let (none, many) = (of(0, loss_permille), of(200, loss_permille));
        assert_eq!((none.about_state.max, many.about_state.max), (0.0, 0.0));
        if loss_permille == 0 {
            assert_eq!((none.datagrams, none.bytes), (many.datagrams, many.bytes));
        }
    }
}

#[test]
fn newcomer_receives_all_state_quickly() {
    let of = |loss_permille| {
        let runs = Runs { count: 4, seed: 1 };
        let setup = newcomer::Setup { loss_permille, runs, ..Default::default() };
        newcomer::run(&setup, &|_, _| ()).expect("a good setup")
    };
    let whole = of(0);
    assert!(whole.complete_ms.max <= 1_000.0 && whole.times_state.max <= 1.3, "{whole:?}");
    for loss_permille in [200, 300] {
        let report = of(loss_permille);
        assert!(report.complete_ms.max <= 5_000.0, "{report:?}");
    }
}

#[test]
fn write_spreads_as_planned() {
    let mut setup = news::Setup::new(Profile::Lan);
    (setup.base.nodes, setup.runs.count) = (100, 5);
    let report = news::run(&setup, &|_, _| ()).expect("a good setup");
    let (mean, _) = report.planned.expect("a plan of rounds");
    assert!(report.intervals.mean <= mean + 1.0, "{report:?}");
    setup.class = Class::Urgent;
    let report = news::run(&setup, &|_, _| ()).expect("a good setup");
    assert!(report.most_ms.max < 5.0 && report.planned.is_none(), "{report:?}");
}

#[test]
fn single_key_repair_is_cheap() {
    let setup = repair::Setup { runs: Runs { count: 4, seed: 1 }, ..Default::default() };
    let report = repair::run(&setup, &|_, _| ()).expect("a good setup");
    assert!(report.bytes.max < 3.0 * ENTRY as f64 + 2_500.0, "{report:?}");
    assert!(report.round_trips.max <= 2.0, "{report:?}");
}

#[test]
fn healthy_nodes_rarely_differ() {
    let mut setup = unrest::Setup::new(Profile::Lan);
    (setup.base.nodes, setup.watch) = (50, Span::secs(10));
    let report = unrest::run(&setup, &|_, _| ()).expect("a good setup");
    assert!(report.compared > 500 && report.agree_percent.min >= 95.0, "{report:?}");
}
