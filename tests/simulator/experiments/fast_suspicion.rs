//! Tests the experiment about fast suspicion.

use bruit::{Profile, Span};
use bruit_sim::experiment::fast_suspicion::{Setup, run};

#[test]
fn a_hundred_members_suspect_within_65_ms() {
    let mut setup = Setup::new(Profile::Lan);
    (setup.runs.count, setup.watch) = (1, Span::secs(2));
    let report = run(&setup, &|_, _| ()).expect("a valid setup");
    assert_eq!((report.suspected_ms.count, report.missed, report.false_deaths), (20, 0, 0), "{report:?}");
    assert!(report.suspected_ms.max <= 65.0 && report.refuted_ms.max <= 5.0, "{report:?}");
    assert!(report.false_suspicions.len() == 10 && report.false_suspicions[0] > 0, "{report:?}");
}
