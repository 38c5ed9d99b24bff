//! Tests that the values which a program gets from a node can be printed, compared and hashed.

use std::collections::HashSet;

use bruit::net::{Options, Shutdown, Usage};
use bruit::{Counters, Limits, NodeId, Proposal, Summary};

use crate::common::real::{keyed_builder, loopback};
use crate::common::waiting::PATIENCE;

#[test]
fn outcomes_are_printed_for_people() {
    let (member, gone) = (NodeId::from_u64(1), NodeId::from_u64(2));
    let texts = [
        (Shutdown::Left { told: 2 }.to_string(), "left the cluster; members that acknowledged it: 2"),
        (Proposal::Replace { member, gone }.to_string(), "replace the voter 0000000000000002 with 0000000000000001"),
        (Usage { name: "members", used: 3, max: 8 }.to_string(), "members: 3 of 8"),
        (Summary { count: 9, p50: 2, p99: 5, max: 7, ..<_>::default() }.to_string(), "count 9, p50 2, p99 5, max 7"),
    ];
    for (text, expected) in texts {
        assert_eq!(text, expected);
    }
}

#[test]
fn counters_at_zero_are_not_printed() {
    let mut counters = Counters::default();
    counters.probes = 3;
    assert_eq!(format!("{counters:?}"), "Counters { probes: 3, .. }");
}

#[test]
fn settings_and_reports_can_be_hashed() {
    let node = keyed_builder("a").bind(loopback()).start().expect("a free port");
    assert!(node.wait_joined(PATIENCE));
    let all = (Limits::default(), Options::default(), node.info(), node.stats(), node.zones());
    assert_eq!(HashSet::from([all.clone(), all]).len(), 1);
}
