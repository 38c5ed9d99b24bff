//! Tests that two clusters with one label stay apart when a host moves from one to the other, and that the parts of one
//! cluster still find each other without their seeds.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::{Notice, Profile, Span};
use bruit_sim::{Death, HostId, Spec, World};

use super::reused_addresses::assert_only_each_other;
use super::support::{conflicts, named_cluster};
use crate::common::clusters::run_until_all_see;
use crate::common::params::{params, tuned};

fn restart(world: &mut World, host: HostId, seeds: &[HostId], then_ms: u64) {
    let seeds: Vec<SocketAddr> = seeds.iter().map(|seed| world.addr(*seed)).collect();
    world.restart(host, None, &seeds).expect("it starts");
    world.run_for(Span::millis(then_ms));
}

#[test]
fn a_moved_host_joins_only_the_cluster_of_its_seeds() {
    // With the prefix "a", the second cluster has the names of the first one.
    for (prefix, kind) in [("b", (false, false)), ("b", (true, false)), ("b", (true, true)), ("a", (true, false))] {
        for (leaves, pause_s, delay_ms) in [(true, 1, 0), (true, 1, 1_500), (false, 0, 500), (false, 10, 500)] {
            let case = format!("{prefix} {kind:?}, leaves {leaves}, after {pause_s} s, seed {delay_ms} ms late");
            let mut world = World::new(pause_s + delay_ms);
            let (mut a, mut b) = (named_cluster(&mut world, "a", 3, kind), named_cluster(&mut world, prefix, 2, kind));
            let moved = a.remove(2);
            b.push(moved);
            if leaves {
                world.leave(moved).expect("a member");
                world.run_for(Span::millis(500));
            }
            world.crash(moved, Death::Refusing);
            world.run_for(Span::secs(pause_s));
            world.pause(b[0]);
            restart(&mut world, moved, &b[..1], delay_ms);
            world.resume(b[0]);
            // Then the first cluster restarts, and the moved host gets higher generations.
            for (host, seed) in [(a[1], a[0]), (a[0], a[1]), (moved, b[0]), (moved, b[0]), (a[1], a[0])] {
                world.run_for(Span::secs(10));
                restart(&mut world, host, &[seed], 10_000);
                assert_only_each_other(&world, &a, &case);
                assert_only_each_other(&world, &b, &case);
            }
        }
    }
}

#[test]
fn a_moved_host_stays_although_it_is_alone_there() {
    for has_folders in [false, true] {
        let mut world = World::new(1);
        let kind = (has_folders, false);
        let (mut a, b) = (named_cluster(&mut world, "a", 3, kind), named_cluster(&mut world, "b", 2, kind));
        let moved = a.remove(2);
        restart(&mut world, moved, &b[..1], 5_000);
        world.network.partition(&[&b]);
        world.run_for(Span::secs(60));
        assert_only_each_other(&world, &a, "the first cluster");
    }
}

#[test]
fn a_moved_host_can_found_its_new_cluster() {
    for (has_folders, name) in [(false, "b0"), (false, "b1"), (true, "b0"), (true, "b1"), (true, "b2")] {
        let mut world = World::new(1);
        let mut a = named_cluster(&mut world, "a", 3, (has_folders, false));
        let moved = a.remove(2);
        world.crash(moved, Death::Refusing);
        world.run_for(Span::secs(3));
        let seed = world.start(&Spec::new(name, params(Profile::Lan, 16)), &[world.addr(moved)]).expect("a good spec");
        restart(&mut world, moved, &[seed], 30_000);
        assert_only_each_other(&world, &a, name);
        assert_only_each_other(&world, &[moved, seed], name);
    }
}

#[test]
fn a_restored_cluster_starts_host_by_host_without_its_seed() {
    let mut world = World::new(1);
    let hosts = named_cluster(&mut world, "a", 4, (true, false));
    hosts.iter().for_each(|host| world.crash(*host, Death::Silent));
    for (nth, host) in hosts[1..].iter().enumerate() {
        restart(&mut world, *host, &hosts[..1], 5_000);
        assert_only_each_other(&world, &hosts[1..nth + 2], "after a power cut");
    }
}

#[test]
fn a_side_that_has_restarted_is_found_without_seeds() {
    for is_sealed in [false, true] {
        let mut world = World::new(1);
        let hosts = named_cluster(&mut world, "a", 5, (false, is_sealed));
        world.crash(hosts[0], Death::Silent);
        world.network.partition(&[&hosts[3..]]);
        world.run_for(Span::secs(400));
        // The new processes hear nothing of the other side, which remembers only their predecessors.
        restart(&mut world, hosts[3], &hosts[4..], 5_000);
        restart(&mut world, hosts[4], &hosts[3..4], 5_000);
        world.network.heal();
        run_until_all_see(&mut world, 4, Span::secs(60));
    }
}

/// The new host asks at the old address whether its name is still in use. That hello comes from a joining node.
#[test]
fn a_moved_host_does_not_follow_the_host_that_replaces_it() {
    for name in ["b2", "a2"] {
        let mut world = World::new(1);
        let kind = (false, false);
        let (mut a, mut b) = (named_cluster(&mut world, "a", 3, kind), named_cluster(&mut world, "b", 2, kind));
        let spec = |name| Spec::new(name, params(Profile::Lan, 16));
        world.crash(a[2], Death::Silent);
        world.pause(b[0]);
        let moved = Spec { addr: Some(world.addr(a[2])), ..spec(name) };
        a[2] = world.start(&spec("a2"), &[world.addr(a[0])]).expect("a good spec");
        world.run_for(Span::millis(50));
        b.push(world.start(&moved, &[world.addr(b[0])]).expect("a good spec"));
        world.run_for(Span::millis(1_500));
        world.resume(b[0]);
        world.run_for(Span::secs(30));
        assert_only_each_other(&world, &a, name);
        assert_eq!(conflicts(&world) > 0, name == "a2", "the loser of the name joins its own cluster all the same");
        assert_only_each_other(&world, &b, name);
    }
}

#[test]
fn a_node_whose_seed_is_silent_joins_a_node_that_has_it_as_seed() {
    // Either of the two has the lower id, and so founds the cluster.
    for names in [["a", "b"], ["b", "a"]] {
        for wait_s in [2, 20] {
            let mut world = World::new(1);
            let params = tuned(Profile::Lan, 16, |config| config.cold_start_wait = Duration::from_secs(wait_s));
            let silent = SocketAddr::from(([10, 9, 9, 9], 4_100));
            let first = world.start(&Spec::new(names[0], params.clone()), &[silent]).expect("a good spec");
            let second = world.start(&Spec::new(names[1], params), &[world.addr(first)]).expect("a good spec");
            world.run_for(Span::secs(wait_s + 30));
            assert_only_each_other(&world, &[first, second], &format!("{names:?}, {wait_s} s"));
        }
    }
}

#[test]
fn a_moved_host_whose_seed_is_late_unites_no_clusters() {
    let mut world = World::new(1);
    let kind = (true, true);
    let (mut a, mut b) = (named_cluster(&mut world, "a", 3, kind), named_cluster(&mut world, "b", 2, kind));
    world.crash(a[2], Death::Refusing);
    world.network.cut(a[2], b[0]);
    restart(&mut world, a[2], &b[..1], 10_000);
    assert_only_each_other(&world, &a, "it has returned");
    world.network.heal();
    world.run_for(Span::secs(60));
    assert_only_each_other(&world, &a, "its seed answers");
    assert_only_each_other(&world, &b, "its seed answers");
    let other_cluster = Notice::OtherCluster { at: world.addr(b[0]) };
    assert_eq!(world.notices(a[2]).filter(|(_, notice)| *notice == other_cluster).count(), 1);

    b.extend(a.pop());
    restart(&mut world, b[2], &b[..1], 30_000);
    assert_only_each_other(&world, &a, "a restart completes the move");
    assert_only_each_other(&world, &b, "a restart completes the move");
}

#[test]
fn a_new_seed_that_starts_late_is_found() {
    let mut world = World::new(1);
    let mut a = named_cluster(&mut world, "a", 3, (true, false));
    let addr: SocketAddr = ([10, 9, 9, 9], 4100).into();
    for host in &a {
        world.restart(*host, None, &[addr]).expect("it starts");
        world.run_for(Span::secs(10));
    }
    let seed = Spec { addr: Some(addr), ..Spec::new("seed", params(Profile::Lan, 16)) };
    a.push(world.start(&seed, &[]).expect("a good spec"));
    world.run_for(Span::secs(30));
    assert_only_each_other(&world, &a, "a lone founder has nothing to keep apart");
}
