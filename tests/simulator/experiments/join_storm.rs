//! Tests of the experiment on nodes that all join at once.

use bruit::Profile;
use bruit_sim::experiment::join_storm::{Setup, run};

#[test]
fn all_nodes_join_within_seconds() {
    let mut setup = Setup::new(Profile::Lan);
    setup.base.nodes = 64;
    let report = run(&setup, &|_, _| ()).expect("a good setup");
    assert_eq!((report.unfinished, report.suspicions), (0, 0));
    assert!(report.all_know_all_ms.max <= 2_000.0, "{report:?}");
    let (first, last) = (report.known.first().expect("a start"), report.known.last().expect("an end"));
    assert_eq!((first.ms, first.mean), (0.0, 1.0 / 64.0), "each knows itself");
    assert_eq!(last.mean, 1.0, "{last:?}");
    assert!(report.late_knows_all_ms.max <= 1_000.0 && report.late_known_by_all_ms.max <= 1_000.0, "{report:?}");
}
