//! Tests that an idle node does the same amount of work in a small and in a large cluster. The test counts inputs and
//! datagrams, because measured times would depend on the caches of the machine.

use bruit::{Profile, Span};
use bruit_sim::experiment::Base;

use crate::common::clusters::form;
use crate::common::large_cluster;

const SECONDS: u64 = 20;

/// Returns how much one node of an idle cluster does in a second: inputs handled, datagrams sent, and bytes sent.
fn in_a_node_second(nodes: u32) -> [f64; 3] {
    let base = Base::new(nodes, Profile::Lan);
    let params = base.params(0).expect("the profile agrees with itself");
    let mut world = base.world(1, 0);
    form(&mut world, base.specs(&params), Span::secs(30));
    assert!(world.all_see(nodes as usize), "all know all");
    let (before, end) = (world.tally(), world.now() + Span::secs(SECONDS));
    let mut inputs = 0_u64;
    while world.now() < end && world.step() {
        inputs += 1;
    }
    let after = world.tally();
    [inputs, after.sent - before.sent, after.bytes - before.bytes]
        .map(|all| all as f64 / (u64::from(nodes) * SECONDS) as f64)
}

#[test]
fn idle_cost_ignores_cluster_size() {
    let _turn = large_cluster::wait_for_turn();
    let among_100 = in_a_node_second(100);
    for nodes in if cfg!(debug_assertions) { &[300][..] } else { &[300, 1_000] } {
        let among = in_a_node_second(*nodes);
        println!("inputs, datagrams, bytes in a node-second: {among_100:.3?} among 100, {among:.3?} among {nodes}");
        for (here, there) in among.into_iter().zip(among_100) {
            assert!((here / there - 1.0).abs() < 0.03, "{among:?} among {nodes}, {among_100:?} among 100");
        }
    }
}
