//! Tests that take long: a partition that lasts a day (R17), and members that are wrongly declared dead in a cluster of
//! 5,000 nodes (R18). Debug builds run smaller versions of these tests.

use std::collections::BTreeSet;

use bruit::wire::State;
use bruit::{Config, Limits, Profile, Span};
use bruit_sim::{Bounds, HostId, Spec, World};

use crate::common::clusters::{busy, cluster, form, name, run_until_all_see};
use crate::common::large_cluster;
use crate::common::params::{params, params_with, small_limits};
use crate::rules::support::{conflicts, incarnation_at, own_incarnation};

/// How long the two sides of the cluster cannot reach each other.
const APART: Span = if cfg!(debug_assertions) { Span::secs(1_800) } else { Span::secs(24 * 3_600) };
/// The number of nodes. Each node has a record of every other, so memory and time grow with the square: 5,000 nodes
/// take several gigabytes.
const NODES: usize = if cfg!(debug_assertions) { 100 } else { 5_000 };
/// The number of nodes that are cut off from all others at the same time. To cut them off one after the other would
/// take much longer. It would also be easier for the cluster, because nodes try to reach their dead members one at a
/// time.
const ALONE: usize = if cfg!(debug_assertions) { 10 } else { 100 };

/// The two sides of a partition find each other again, however long it lasted (R17).
#[test]
fn long_partition_with_restarts_heals() {
    let mut world = World::with_bounds(91, Bounds { events: 64, ..Bounds::default() });
    let hosts = cluster(&mut world, 20, &params(Profile::Lan, 32));
    let (left, right) = hosts.split_at(8);
    world.network.partition(&[left, right]);
    world.run_for(APART);
    assert!(left.iter().all(|h| world.up_at(*h) == 8) && right.iter().all(|h| world.up_at(*h) == 12));
    let restarted: Vec<HostId> = right.iter().copied().step_by(2).collect();
    for host in &restarted {
        let seed = world.addr(right[1]);
        world.restart(*host, None, &[seed]).expect("a good spec");
    }
    world.run_for(Span::secs(5));
    world.network.heal();
    run_until_all_see(&mut world, 20, Span::secs(60));
    assert_eq!(conflicts(&world), 0);
    world.run_for(Span::secs(5));
    for host in restarted {
        let own = own_incarnation(&world, host);
        assert!(left.iter().all(|l| incarnation_at(&world, *l, world.id(host)) == Some(own)), "{}", world.name(host));
    }
}

/// Members that were wrongly declared dead return within 3 s, which is three probe intervals. This time does not depend
/// on the number of members (R18).
#[test]
fn false_deaths_end_within_3_s() {
    let _turn = large_cluster::wait_for_turn();
    let mut world = World::with_bounds(92, busy(NODES as u32));
    let limits = Limits { origins: 8, state_owners: 8, ..small_limits(NODES as u32) };
    let params = params_with(&Config::default(), &limits);
    let specs: Vec<Spec> = (0..NODES).map(|n| Spec::new(&name(n), params.clone())).collect();
    let hosts = form(&mut world, specs, Span::secs(5));
    let mut took = back_from_false_deaths(&mut world, &hosts);
    took.sort();
    let p99 = took[(took.len() * 99).div_ceil(100) - 1];
    println!("{NODES} nodes: p50 {:?}, p99 {p99:?}, most {:?}", took[took.len() / 2], took[took.len() - 1]);
    assert!(p99 <= Span::secs(3), "p99 {p99:?}");
}

/// Cuts some nodes off until all others have declared them dead, then restores the network. Returns how long it took
/// for each of these nodes until all others saw it as up.
fn back_from_false_deaths(world: &mut World, hosts: &[HostId]) -> Vec<Span> {
    const LOOK_EVERY: Span = Span::millis(20);
    let mut alone = BTreeSet::new();
    while alone.len() < ALONE {
        alone.insert(hosts[world.rng().below(NODES as u32) as usize]);
    }
    let sides: Vec<[HostId; 1]> = alone.iter().map(|host| [*host]).collect();
    world.network.partition(&sides.iter().map(<[HostId; 1]>::as_slice).collect::<Vec<_>>());
    let others = |w: &World, host: HostId, wanted: fn(State) -> bool, cut: &BTreeSet<HostId>| {
        let id = w.id(host);
        w.running().all(|(by, _)| by == host || cut.contains(&by) || w.sees(by, id).is_some_and(wanted))
    };
    let dead = |w: &World| alone.iter().all(|host| others(w, *host, |state| state == State::Dead, &alone));
    // To look at the member tables of all nodes takes longer than the simulation itself, so do it only twice a second.
    let began = world.now();
    while !dead(world) {
        assert!(world.now().since(began) < Span::secs(60), "not all of them are declared dead");
        world.run_for(Span::millis(500));
    }
    world.network.heal();
    let (healed, mut took) = (world.now(), Vec::new());
    let mut waiting = alone;
    while !waiting.is_empty() {
        world.run_for(LOOK_EVERY);
        let passed = world.now().since(healed);
        assert!(passed < Span::secs(60), "{} are still declared dead", waiting.len());
        let back = |host: &HostId| others(world, *host, State::is_up, &BTreeSet::new());
        let before = waiting.len();
        waiting.retain(|host| !back(host));
        took.extend(core::iter::repeat_n(passed, before - waiting.len()));
    }
    world.run_for(Span::secs(5));
    assert!(world.all_see(NODES));
    took
}
