//! Tests that the rumors of a node that leaves in good order reach the others.

use bruit::sim::{HostId, Link};
use bruit::{Class, Config, Handover, Node, Span};

use super::support::{Cluster, publish, subscribers};

const BURST: usize = 600;

/// Returns a cluster whose budget needs a second or more for a burst.
fn slow_cluster(nodes: u32, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    subscribers(1, nodes, &Config { bytes_per_second: 120_000, ..Config::default() }, loss_permille)
}

fn node(world: &Cluster, host: HostId) -> &Node {
    world.node(host).expect("it runs")
}

/// Runs a handover to its end. Returns its result and its duration.
fn hand_over(world: &mut Cluster, host: HostId, within: Span) -> (Option<Handover>, Span) {
    world.hand_over(host, within);
    let took = world.run_until(within * 2, |world| node(world, host).handover() != Some(Handover::Running));
    (node(world, host).handover(), took.expect("it ends in time"))
}

fn receipts(world: &Cluster) -> usize {
    world.observer.at.values().map(Vec::len).sum()
}

#[test]
fn a_handover_delivers_a_burst() {
    for (nodes, loss_permille) in [(2, 0), (2, 100), (8, 50)] {
        for class in Class::ALL {
            let (mut world, hosts) = slow_cluster(nodes, loss_permille);
            (0..BURST).for_each(|_| _ = publish(&mut world, hosts[0], *class));
            assert!(node(&world, hosts[0]).unsent_rumors() > 0);
            assert_eq!(hand_over(&mut world, hosts[0], Span::secs(30)).0, Some(Handover::Done));
            assert_eq!(node(&world, hosts[0]).unsent_rumors(), 0);
            world.leave(hosts[0]).expect("a member");
            world.run_for(Span::secs(30));
            assert_eq!(receipts(&world), BURST * (hosts.len() - 1), "{nodes} nodes, {loss_permille}, {class:?}");
        }
    }
}

#[test]
fn a_short_handover_counts_the_rest() {
    let (mut world, hosts) = slow_cluster(2, 0);
    (0..BURST).for_each(|_| _ = publish(&mut world, hosts[0], Class::Normal));
    assert_eq!(hand_over(&mut world, hosts[0], Span::millis(50)), (Some(Handover::Failed), Span::millis(50)));
    world.leave(hosts[0]).expect("a member");
    world.run_for(Span::secs(5));
    let unsent = node(&world, hosts[0]).unsent_rumors() as usize;
    let missing = BURST - receipts(&world);
    assert!(0 < missing && missing <= unsent && unsent < BURST, "{missing} are missing, and {unsent} unsent");
}

#[test]
fn a_handover_repairs_a_lost_last_rumor() {
    let (mut world, hosts) = slow_cluster(2, 0);
    world.network.set_link(hosts[0], hosts[1], Link { loss_permille: 1_000, ..Link::default() });
    publish(&mut world, hosts[0], Class::Urgent);
    world.network.set_link(hosts[0], hosts[1], Link::default());
    assert_eq!((node(&world, hosts[0]).unsent_rumors(), receipts(&world)), (0, 0));
    assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)).0, Some(Handover::Done));
    assert_eq!(receipts(&world), 1);
    assert_eq!(hand_over(&mut world, hosts[0], Span::secs(5)), (Some(Handover::Done), Span::ZERO), "it is confirmed");
}

#[test]
fn a_leave_without_a_handover_sends_one_more_round() {
    let (mut world, hosts) = slow_cluster(8, 0);
    publish(&mut world, hosts[0], Class::Normal);
    world.leave(hosts[0]).expect("a member");
    world.run_for(Span::secs(5));
    assert_eq!((receipts(&world), node(&world, hosts[0]).unsent_rumors()), (7, 0));
}
