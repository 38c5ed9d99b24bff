//! Tests of the experiment on rumors that all nodes publish at once, while members join and leave.

use bruit::{Profile, Span};
use bruit_sim::experiment::storm::{Setup, run};

#[test]
fn rumor_storm_is_delivered_within_limits() {
    let mut setup = Setup { rumors: 20, retained: 4_096, watch: Span::secs(4), ..Setup::new(Profile::Lan) };
    setup.base.nodes = 60;
    // With these caps and a fanout of 4, the rumors of all nodes take more than a second.
    (setup.base.config.bytes_per_second, setup.base.config.datagrams_per_second) = (600_000, 10_000);
    let report = run(&setup, &|_| ()).expect("a good setup");
    let [storm, churn, both] = &report.rows[..] else { panic!("three parts") };
    for row in [storm, both] {
        assert_eq!((row.missing, row.refused, row.suspicions), (0, 0, 0), "seed 1: {row:?}");
        assert_eq!(row.delivered + row.lost, 60 * 59 * 20, "seed 1: {row:?}");
        assert!(row.ahead_ms.max <= 210.0, "seed 1: {row:?}");
    }
    assert_eq!((storm.lost, churn.unknown, both.unknown), (0, 0, 0), "seed 1: {report:?}");
    assert_eq!(churn.delivered, 0);
    // A quiet node sends a ping and an ack per second, of 52 bytes each.
    assert!(churn.bytes_per_node.mean > 4.0 * 104.0, "the whole time is measured: {churn:?}");
}

#[test]
fn evicted_rumors_are_found_at_the_few_members_that_have_them() {
    // Each node retains a third of the 3,000 rumors, and evicts many before all others have them.
    let mut setup = Setup { rumors: 50, retained: 1_024, rate: 0.0, ..Setup::new(Profile::Lan) };
    (setup.base.nodes, setup.runs.count) = (60, 3);
    setup.base.config.bytes_per_second = 1_000_000;
    let report = run(&setup, &|_| ()).expect("a good setup");
    let [storm] = &report.rows[..] else { panic!("one part") };
    assert_eq!(storm.delivered + storm.lost, 3 * 60 * 59 * 50, "seeds 1 to 3: {storm:?}");
    assert!(storm.lost * 1_000 < storm.delivered, "seeds 1 to 3: {} are lost", storm.lost);
    let rounds = storm.over_ms.max / setup.base.config.gossip_interval.as_millis() as f64;
    assert!(rounds <= 30.0, "seeds 1 to 3: the last rumor took {rounds} gossip intervals");
    // Requests and refusals must not chase each other. They add a few percent to the 690 kB of the rumors.
    assert!(storm.bytes_per_node.max < 760e3, "seeds 1 to 3: {:?}", storm.bytes_per_node);
}
