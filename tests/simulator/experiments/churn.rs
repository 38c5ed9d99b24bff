//! Tests of the experiment on joins and departures at a steady rate.

use bruit::{Profile, Span};
use bruit_sim::experiment::churn::{Setup, run};

#[test]
fn moderate_churn_is_known_in_time() {
    let mut setup = Setup { rates: vec![4.0], watch: Span::secs(5), ..Setup::new(Profile::Lan) };
    setup.base.nodes = 50;
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    let [row] = &report.rows[..] else { panic!("one rate") };
    assert_eq!((row.unknown, row.false_deaths, row.join_known_ms.count), (0, 0, 20), "{row:?}");
    assert_eq!((report.ceiling, row.skipped), (Some(4.0), 0));
}

#[test]
fn nearly_full_turnover_does_not_lag() {
    let (nodes, rate) = if cfg!(debug_assertions) { (50, 5.625) } else { (200, 22.5) };
    let mut setup = Setup { rates: vec![rate], watch: Span::secs(25), ..Setup::new(Profile::Lan) };
    setup.base.nodes = nodes;
    // During this run nearly all of the first nodes leave, and as many new nodes join.
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    assert_eq!(report.ceiling, Some(rate), "seed 1: {report:?}");
    assert!(report.rows.iter().all(|row| row.unknown <= 4), "seed 1: {report:?}");
}

#[test]
fn excessive_churn_accounts_for_every_change() {
    for (rate, seconds) in [(50.0, 10), (200.0, 5)] {
        let mut setup = Setup { rates: vec![rate], watch: Span::secs(seconds), ..Setup::new(Profile::Lan) };
        setup.base.nodes = 10;
        let report = run(&setup, &|_, _| ()).expect("a good setup");
        let [row] = &report.rows[..] else { panic!("one rate") };
        let changes = rate as u64 * seconds;
        let accounted = row.join_known_ms.count + row.leave_known_ms.count + row.unknown + row.skipped;
        assert_eq!(accounted, 2 * changes, "seed 1: {row:?}");
        assert!(row.skipped > 0, "seed 1: every node had joined before it left: {row:?}");
        assert!(row.lags && report.ceiling.is_none(), "seed 1: {row:?}");
    }
}
