//! Tests averaging by gossip while members join and crash, contributed numbers change, and the network is partitioned.

use bruit::Span;
use bruit_sim::{Death, HostId};

use super::support::{Cluster, NAME, Numbers, contribute, rounds, set_loss, spec, two_zones, worst};

/// The maximum number of gossip rounds until all members estimate the average correctly again. It counts from the time
/// at which all of them know that a member has joined or left.
const ROUNDS: u64 = 25;

/// Starts a node that joins the cluster through the host `door`.
fn join(world: &mut Cluster, door: HostId, nth: usize) -> HostId {
    let door = world.addr(door);
    world.start(&spec(nth, "a", 232), &[door]).expect("a good spec")
}

fn all_know(world: &Cluster, hosts: &[HostId]) -> bool {
    hosts.iter().all(|host| world.node(*host).is_some_and(|node| node.members_up() as usize == hosts.len()))
}

#[test]
fn averages_follow_crashes_and_joins() {
    let (mut world, mut hosts) = two_zones(1, 200);
    set_loss(&mut world, 100);
    let mut numbers: Numbers = contribute(&mut world, &hosts);
    rounds(&mut world, 30);
    for (nth, host) in hosts.drain(..20).enumerate() {
        world.crash(host, if nth % 2 == 0 { Death::Silent } else { Death::Refusing });
        numbers.remove(&host.index());
    }
    let new: Vec<_> = (0..20).map(|nth| join(&mut world, hosts[nth], 200 + nth)).collect();
    hosts.extend(new.iter().copied());
    let took = world.run_until(Span::secs(60), |w| all_know(w, &hosts));
    assert!(took.is_some(), "all know who is there");
    for host in new {
        world.contribute(host, NAME, Some(500.0)).expect("a member");
        numbers.insert(host.index(), 500.0);
    }
    rounds(&mut world, ROUNDS);
    let off = worst(&world, &hosts, &numbers);
    assert!(off <= 0.01, "{off}");
}

#[test]
fn new_numbers_replace_old_ones() {
    let (mut world, hosts) = two_zones(2, 200);
    set_loss(&mut world, 200);
    let mut numbers = contribute(&mut world, &hosts);
    rounds(&mut world, 10);
    // This number is far larger than all others. If its rounding errors stayed in the shares of the members, later
    // estimates would be wrong.
    world.contribute(hosts[0], NAME, Some(1e15)).expect("a member");
    rounds(&mut world, 30);
    world.contribute(hosts[0], NAME, Some(3.0)).expect("a member");
    numbers.insert(hosts[0].index(), 3.0);
    world.contribute(hosts[2], NAME, None).expect("a member");
    numbers.remove(&hosts[2].index());
    rounds(&mut world, 100);
    let off = worst(&world, &hosts, &numbers);
    assert!(off <= 0.01, "{off}");
}

#[test]
fn partitions_average_separately_until_healed() {
    let (mut world, hosts) = two_zones(3, 100);
    let numbers = contribute(&mut world, &hosts);
    rounds(&mut world, 30);
    let (left, right) = hosts.split_at(40);
    world.network.partition(&[left, right]);
    let apart = |w: &Cluster| all_know(w, left) && all_know(w, right);
    assert!(world.run_until(Span::secs(60), apart).is_some(), "each side holds the other dead");
    rounds(&mut world, ROUNDS);
    for side in [left, right] {
        let off = worst(&world, side, &numbers);
        assert!(off <= 0.01, "one of {}: {off}", side.len());
    }
    world.network.heal();
    assert!(world.run_until(Span::secs(60), |w| all_know(w, &hosts)).is_some(), "all are one");
    rounds(&mut world, ROUNDS);
    let off = worst(&world, &hosts, &numbers);
    assert!(off <= 0.01, "{off}");
}

#[test]
fn a_huge_contribution_leaves_no_trace() {
    for (seed, (crashes, replacement)) in (1..).zip([(false, Some(1.0)), (false, None), (true, None)]) {
        let (mut world, mut hosts) = two_zones(seed, 30);
        let mut numbers: Numbers = contribute(&mut world, &hosts[1..]);
        world.contribute(hosts[0], NAME, Some(1e30)).expect("a member");
        rounds(&mut world, 50);
        if crashes {
            world.crash(hosts.remove(0), Death::Refusing);
        } else {
            world.contribute(hosts[0], NAME, replacement).expect("a member");
            numbers.extend(replacement.map(|value| (hosts[0].index(), value)));
        }
        rounds(&mut world, 200);
        let off = worst(&world, &hosts, &numbers);
        assert!(off <= 0.01, "{crashes}, {replacement:?}: {off}");
    }
}
