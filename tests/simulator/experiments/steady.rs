//! Tests of the experiment on the traffic of idle nodes.

use std::time::Duration;

use bruit::{Profile, Span};
use bruit_sim::experiment::steady::{Setup, run};

#[test]
fn idle_traffic_ignores_cluster_size() {
    let of = |nodes| {
        let mut setup = Setup::new(Profile::Lan);
        (setup.base.nodes, setup.watch) = (nodes, Span::secs(20));
        run(&setup, &|_, _| (), &|| Duration::ZERO).expect("a good setup")
    };
    for report in [of(10), of(100)] {
        let (datagrams, bytes) = (report.datagrams_per_node_s.mean, report.bytes_per_node_s.mean);
        assert!((2.15..=2.3).contains(&datagrams) && (111.0..=118.0).contains(&bytes), "{datagrams}, {bytes}");
        assert_eq!(report.suspicions, 0);
    }
}

#[test]
fn single_node_is_refused() {
    let mut setup = Setup::new(Profile::Lan);
    setup.base.nodes = 1;
    let error = run(&setup, &|_, _| (), &|| Duration::ZERO).expect_err("nobody to be quiet with");
    assert_eq!(error.to_string(), "nodes is 1; it may be 2 to 100000");
}
