//! Tests that averaging by gossip gives all members the right estimates, even if datagrams are lost.

use super::support::{contribute, rounds, set_loss, two_zones, worst};
use crate::common::large_cluster;

const NODES: usize = if cfg!(debug_assertions) { 200 } else { 1_000 };
/// The maximum number of gossip rounds until all members estimate the average correctly. Release builds test five times
/// as many nodes, which need two more rounds.
const WITHIN: u64 = if cfg!(debug_assertions) { 20 } else { 22 };
/// The loss rates of the network, in permille.
const LOSSES: [u32; 4] = [0, 100, 200, 300];

#[test]
fn estimates_converge_despite_loss() {
    let _turn = large_cluster::wait_for_turn();
    for loss in LOSSES {
        let (mut world, hosts) = two_zones(u64::from(loss) + 1, NODES);
        set_loss(&mut world, loss);
        let numbers = contribute(&mut world, &hosts);
        let mut course = Vec::new();
        for _ in 0..WITHIN {
            rounds(&mut world, 1);
            course.push(worst(&world, &hosts, &numbers));
        }
        let last = course[course.len() - 1];
        assert!(last <= 0.01, "{NODES} nodes, {loss} permille lost, after {WITHIN} rounds: {last}; {course:?}");
    }
}
