//! Tests that a node which is told to leave hands its writes over, or reports that it could not.

use bruit::{Config, Input, Limits, Phase, Refusal, Span};
use bruit_sim::{Bounds, HostId};

use super::shared::{seen, set};
use super::support::Cluster;
use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;

const KEYS: usize = 1_000;

fn cluster(members: u32, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let specs = numbered(members, params_with(&Config::default(), &Limits::for_members(8)));
    formed(1, Bounds::default(), short_link(loss_permille), &specs)
}

/// Writes many keys and leaves at once. Returns whether the node has reported a failed handover.
fn write_and_leave(world: &mut Cluster, host: HostId) -> bool {
    (0..KEYS).for_each(|nth| world.write_shared(host, set(&format!("k{nth}"), "v")).expect("there is room"));
    world.input(host, Input::Leave).expect("a member leaves");
    assert_eq!(world.write_shared(host, set("late", "v")), Err(Refusal::NotRunning));
    assert_eq!(world.input(host, Input::Leave), Err(Refusal::NotRunning));
    let has_left = |world: &Cluster| world.node(host).is_none_or(|node| node.phase() == Phase::Left);
    world.run_until(Span::secs(7), has_left).expect("it leaves");
    world.notices(host).any(|(_, notice)| notice.name() == "handover_failed")
}

#[test]
fn leaving_hands_the_last_writes_over() {
    for loss in [0, 100] {
        let (mut world, hosts) = cluster(2, loss);
        assert!(!write_and_leave(&mut world, hosts[1]));
        assert_eq!((0..KEYS).filter(|nth| seen(&world, hosts[0], &format!("k{nth}")) == "v").count(), KEYS);
    }
}

#[test]
fn a_failed_handover_is_reported_unless_the_node_was_alone() {
    let (mut world, hosts) = cluster(2, 0);
    world.network.cut_both(hosts[0], hosts[1]);
    assert!(write_and_leave(&mut world, hosts[1]));
    let (mut world, hosts) = cluster(1, 0);
    assert!(!write_and_leave(&mut world, hosts[0]));
}
