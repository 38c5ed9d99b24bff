//! Tests that two clusters with one label stay apart when a node of one gets the address of a member of the other.

use std::net::SocketAddr;

use bruit::{Class, Event, Notice, Profile, Publication, Span, Topic};
use bruit_sim::{Death, HostId, Spec, World};

use super::support::{boot, conflicts, events, named_cluster};
use crate::common::clusters::run_until_all_see;
use crate::common::params::params;

/// Starts a cluster of three nodes without data folders.
fn three(world: &mut World, prefix: &str, is_sealed: bool) -> Vec<HostId> {
    named_cluster(world, prefix, 3, (false, is_sealed))
}

/// Checks that each of these nodes sees exactly the running instances of them up.
pub fn assert_only_each_other(world: &World, hosts: &[HostId], case: &str) {
    let mut expected: Vec<_> = hosts.iter().map(|host| boot(world, *host)).collect();
    expected.sort();
    for host in hosts {
        let members = world.node(*host).expect("it runs").members();
        let mut up: Vec<_> = members.filter(|member| member.state.is_up()).map(|member| member.boot).collect();
        up.sort();
        assert_eq!(up, expected, "at {}: {case}", world.name(*host));
    }
}

#[test]
fn reused_addresses_merge_no_clusters() {
    // With the same names, the address goes to the namesake of its former owner, or to that of another member.
    for (prefix, taker, is_sealed) in [("b", 2, false), ("b", 2, true), ("a", 2, false), ("a", 1, true)] {
        for (leaves, pause) in [(false, 0), (false, 5), (true, 1), (true, 900)] {
            let case = format!("{prefix}{taker}, sealed {is_sealed}, leaves {leaves}, after {pause} s");
            let mut world = World::new(pause);
            let (mut a, b) = (three(&mut world, "a", is_sealed), three(&mut world, prefix, is_sealed));
            let gone = a.remove(2);
            if leaves {
                world.leave(gone).expect("a member");
                world.run_for(Span::secs(1));
            }
            world.crash(gone, Death::Silent);
            world.run_for(Span::secs(pause));
            world.restart(b[taker], Some(world.addr(gone)), &[world.addr(b[0])]).expect("it starts");
            for _ in 0..20 {
                // A node answers a long datagram in other ways than a ping.
                let rumor = Publication { topic: Topic::from_u64(1), class: Class::Urgent, payload: &[0; 300] };
                world.publish(a[0], rumor).expect("room");
                world.run_for(Span::millis(100));
            }
            world.run_for(Span::secs(700));
            assert_only_each_other(&world, &a, &case);
            assert_only_each_other(&world, &b, &case);
            assert_eq!(conflicts(&world), 0, "{case}");
        }
    }
}

#[test]
fn the_address_of_a_former_seed_merges_no_clusters_until_it_is_joined() {
    for (leaves, pause) in [(false, 0), (true, 1), (true, 900)] {
        let case = format!("leaves {leaves}, after {pause} s");
        let mut world = World::new(pause);
        let (mut a, b) = (three(&mut world, "a", true), three(&mut world, "b", true));
        let seed = a.remove(0);
        if leaves {
            world.leave(seed).expect("a member");
            world.run_for(Span::secs(1));
        }
        world.crash(seed, Death::Silent);
        world.run_for(Span::secs(pause));
        world.restart(b[2], Some(world.addr(seed)), &[world.addr(b[0])]).expect("it starts");
        world.run_for(Span::secs(700));
        assert_only_each_other(&world, &a, &case);
        assert_only_each_other(&world, &b, &case);
        let report = Notice::OtherCluster { at: world.addr(b[2]) };
        assert!(a.iter().any(|host| world.notices(*host).any(|(_, notice)| notice == report)), "{case}");

        world.join(a[0], &[world.addr(b[2])]);
        run_until_all_see(&mut world, 5, Span::secs(10));
    }
}

/// All seeds are replaced at once, under new names, and form a cluster before the last member greets them.
#[test]
fn the_successors_of_the_seeds_unite_with_the_remaining_members() {
    let mut world = World::new(1);
    let a = three(&mut world, "a", false);
    let addrs = [a[0], a[1]].map(|host| world.addr(host));
    world.pause(a[2]);
    a[..2].iter().for_each(|host| world.crash(*host, Death::Silent));
    for (nth, addr) in addrs.into_iter().enumerate() {
        let spec = Spec { addr: Some(addr), ..Spec::new(&format!("new{nth}"), params(Profile::Lan, 16)) };
        world.start(&spec, &addrs).expect("a good spec");
    }
    world.run_for(Span::secs(10));
    world.resume(a[2]);
    world.run_for(Span::secs(60));
    run_until_all_see(&mut world, 3, Span::secs(120));
    assert!(world.node(a[2]).expect("it runs").members().any(|member| member.name == "new1"));
}

#[test]
fn a_founder_with_another_name_stays_alone_until_it_is_joined() {
    let mut world = World::new(1);
    let a = three(&mut world, "a", false);
    world.crash(a[2], Death::Silent);
    let spec = Spec { addr: Some(world.addr(a[2])), ..Spec::new("other", params(Profile::Lan, 16)) };
    let other = world.start(&spec, &[]).expect("a good spec");
    world.run_for(Span::secs(10));
    assert!(world.node(other).expect("it runs").is_ready(), "strangers delay it only for a while");
    world.run_for(Span::secs(60));
    assert_eq!(events(&world, |event| matches!(event, Event::Up(member) if member.name.as_str() == "other")), 0);
    world.join(a[1], &[world.addr(other)]);
    run_until_all_see(&mut world, 3, Span::secs(5));
}

#[test]
fn a_host_that_moves_to_another_cluster_stays_there() {
    let mut world = World::new(1);
    let (mut a, mut b) = (three(&mut world, "a", false), three(&mut world, "b", false));
    b.push(a.remove(2));
    // The later restarts give it a higher generation than it had in its first cluster.
    for _ in 0..3 {
        world.restart(b[3], None, &[world.addr(b[0])]).expect("it starts");
        world.run_for(Span::secs(400));
        assert_only_each_other(&world, &a, "the first cluster");
        assert_only_each_other(&world, &b, "the second cluster");
    }
}

#[test]
fn the_address_of_a_joining_node_leads_to_no_other_cluster() {
    for prefix in ["a", "b"] {
        let mut world = World::new(1);
        let b = three(&mut world, prefix, false);
        let addrs = [1, 2, 3].map(|nth| SocketAddr::from(([10, 1, 0, nth], 4_100)));
        let mut a: Vec<HostId> = Vec::new();
        for (nth, addr) in addrs.into_iter().enumerate() {
            let spec = Spec { addr: Some(addr), ..Spec::new(&format!("a{nth}"), params(Profile::Lan, 16)) };
            a.push(world.start(&spec, &addrs[..2]).expect("a good spec"));
        }
        // The seeds have received its hello, and send their own in the next round.
        world.run_for(Span::millis(1));
        world.crash(a.remove(2), Death::Silent);
        world.restart(b[2], Some(addrs[2]), &[world.addr(b[0])]).expect("it starts");
        world.run_for(Span::secs(30));
        assert_only_each_other(&world, &a, prefix);
        assert_only_each_other(&world, &b, prefix);
    }
}

#[test]
fn the_address_of_an_earlier_holder_of_the_name_leads_to_no_other_cluster() {
    let mut world = World::new(1);
    let (mut a, b) = (three(&mut world, "a", false), three(&mut world, "b", false));
    let start_namesake = |world: &mut World| {
        let host = world.start(&Spec::new("a2", params(Profile::Lan, 16)), &[world.addr(a[0])]).expect("a good spec");
        world.run_for(Span::secs(2));
        host
    };
    let (waiting, next_holder) = (start_namesake(&mut world), start_namesake(&mut world));
    world.pause(waiting);
    world.crash(a[2], Death::Silent);
    world.run_for(Span::secs(20));
    world.resume(waiting);
    world.run_for(Span::secs(20));
    // The waiting node has lost its name at two addresses, and only the first of them answers from now on.
    world.network.partition(&[&[a[0], a[1], next_holder]]);
    world.restart(b[2], Some(world.addr(a[2])), &[world.addr(b[0])]).expect("it starts");
    world.run_for(Span::secs(30));
    a[2] = next_holder;
    assert_only_each_other(&world, &a, "the first cluster");
    assert_only_each_other(&world, &b, "the second cluster");
}
