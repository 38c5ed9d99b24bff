//! Tests that a node whose member table is full refuses new members, and that its present members are not harmed (R28).

use bruit::wire::State;
use bruit::{Event, JoinRefusal, NodeId, Phase, Profile, Span};
use bruit_sim::{Death, Spec, World};

use crate::common::clusters::{cluster, join_one, joined, run_until_all_see, settled};
use crate::common::params::params;
use crate::rules::support::{events, failures, run_until_all_hold, sum, table};

const SLOTS: usize = 8;

/// A node with a full member table refuses new members, and keeps its present ones (R28).
#[test]
fn full_table_refuses_newcomers() {
    let params = params(Profile::Lan, SLOTS as u32);
    let (mut world, hosts) = settled(71, SLOTS, &params, Span::secs(5));
    let before: Vec<_> = hosts.iter().map(|h| table(&world, *h)).collect();
    let seeds: Vec<_> = hosts[..3].iter().map(|h| world.addr(*h)).collect();
    let late = world.start(&Spec::new("late", params), &seeds).expect("a good spec");
    world.run_for(Span::secs(60));
    let refusals =
        world.events(late).filter(|(_, e)| matches!(e, Event::JoinRefused { reason: JoinRefusal::Full, .. }));
    assert!(refusals.count() >= 1, "it was not told");
    assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joining));
    assert!(sum(&world, |c| c.members_refused) > 0, "not counted");
    assert!(events(&world, |e| matches!(e, Event::TableFull { max: 8, .. })) > 0, "no TableFull event");
    let after: Vec<_> = hosts.iter().map(|h| table(&world, *h)).collect();
    assert_eq!(before, after);
    assert_eq!((sum(&world, |c| c.suspicions), failures(&world)), (0, 0));
}

/// A node warns when its member table is nearly full: when four fifths of the slots are taken (R28).
#[test]
fn nearly_full_table_warns_once() {
    let params = params(Profile::Lan, 10);
    let (mut world, _) = joined(72, 7, &params);
    assert_eq!(events(&world, |e| matches!(e, Event::TableFilling { .. })), 0, "seven of ten");
    for name in ["x", "y"] {
        join_one(&mut world, name, &params);
    }
    run_until_all_see(&mut world, 9, Span::secs(5));
    for host in world.hosts() {
        let warned = world.events(host).filter(|(_, e)| matches!(e, Event::TableFilling { max: 10, .. })).count();
        assert_eq!(warned, 1, "warnings at {} with 9 of 10 members", world.name(host));
    }
}

#[test]
fn dead_and_departed_members_make_room() {
    for leaves in [false, true] {
        let params = params(Profile::Lan, SLOTS as u32);
        let (mut world, hosts) = joined(73, SLOTS, &params);
        let late = join_one(&mut world, "late", &params);
        world.run_for(Span::secs(5));
        assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joining));
        if leaves {
            world.leave(hosts[5]).expect("it runs");
            world.run_for(Span::secs(1));
        }
        world.crash(hosts[5], Death::Silent);
        run_until_all_see(&mut world, SLOTS, Span::secs(60));
        assert!(sum(&world, |c| c.down_evicted) > 0, "leaves: {leaves}");
        assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joined), "leaves: {leaves}");
    }
}

#[test]
fn small_table_limits_only_its_node() {
    // The member table of one node is too small for the cluster. The other nodes must not be affected.
    let mut world = World::new(74);
    let wide = params(Profile::Lan, 32);
    let hosts = cluster(&mut world, 6, &wide);
    let small = join_one(&mut world, "small", &params(Profile::Lan, 8));
    run_until_all_see(&mut world, 7, Span::secs(5));
    for name in ["x", "y", "z"] {
        join_one(&mut world, name, &wide);
    }
    world.run_for(Span::secs(60));
    assert!(hosts.iter().all(|h| world.up_at(*h) == 10), "nodes with enough slots see all");
    assert_eq!(world.up_at(small), 8, "the small one sees as many as it has slots");
    assert_eq!(failures(&world), 0);
    world.crash(hosts[3], Death::Refusing);
    run_until_dead_where_known(&mut world, hosts[3]);
}

#[test]
fn a_node_that_one_member_refused_can_leave() {
    // A node with a full table asks the three members that it knows whether they have a slot for it. One has none, but
    // the majority has one, so the node stays. When it leaves later, it must not try to join again. The tables keep the
    // members with the lowest ids, so `small` and `late` are chosen by id.
    let mut world = World::new(76);
    let mut names = ["a", "b", "c", "d", "e"];
    names.sort_by_key(|name| NodeId::from_name(name));
    let [small, one, two, three, late] = names;
    let (wide, narrow) = (params(Profile::Lan, 32), params(Profile::Lan, 4));
    let specs = [(one, &wide), (small, &narrow), (two, &wide), (three, &wide)];
    let [_, small, _, _] = specs.map(|(name, params)| join_one(&mut world, name, params));
    run_until_all_see(&mut world, 4, Span::secs(5));
    world.run_for(Span::secs(10));
    let late = join_one(&mut world, late, &narrow);
    world.run_for(Span::secs(30));
    assert_eq!(world.node(late).map(|n| n.phase()), Some(Phase::Joined));
    let refused = world.node(small).map(|n| n.counters().members_refused);
    assert!(refused > Some(0), "`small` has no slot for it");
    world.leave(late).expect("it runs");
    world.run_for(Span::secs(5));
    let ends = |e: &Event| matches!(e, Event::LeaveDone { .. } | Event::JoinRefused { .. });
    let ends: Vec<_> = world.events(late).map(|(_, e)| e).filter(|e| ends(e)).collect();
    assert!(matches!(ends[..], [Event::LeaveDone { .. }]), "{ends:?}");
}

#[test]
fn nodes_without_a_slot_leave_for_good_when_told() {
    // More nodes join through different members than the tables have slots for. Some become members, find out that the
    // others have no slot for them, leave, and would join again.
    let params = params(Profile::Lan, SLOTS as u32);
    let (mut world, hosts) = settled(77, 5, &params, Span::secs(5));
    let seeds: Vec<_> = hosts.iter().map(|host| world.addr(*host)).collect();
    let late: Vec<_> = (0..10)
        .map(|n| world.start(&Spec::new(&format!("late{n}"), params.clone()), &[seeds[n % 5]]).expect("a good spec"))
        .collect();
    let phase = |world: &World, host| world.node(host).map(|node| node.phase());
    let mut told = Vec::new();
    let end = world.now() + Span::secs(60);
    while world.now() < end && world.step() {
        for host in &late {
            if phase(&world, *host) == Some(Phase::Leaving) && !told.contains(host) {
                world.leave(*host).expect("it must not join again");
                told.push(*host);
            }
        }
    }
    assert!(!told.is_empty(), "no node gave up its membership");
    for host in told {
        assert_eq!(phase(&world, host), Some(Phase::Left), "{}", world.name(host));
        let events: Vec<_> = world.events(host).map(|(_, event)| event).collect();
        assert!(matches!(events.last(), Some(Event::LeaveDone { .. })), "{events:?}");
    }
}

fn run_until_dead_where_known(world: &mut World, host: bruit_sim::HostId) {
    let id = world.id(host);
    let dead = |w: &World| w.running().all(|(h, _)| w.sees(h, id).is_none_or(|s| s == State::Dead));
    assert!(world.run_until(Span::secs(10), dead).is_some(), "not known to be dead");
}

#[test]
fn discarded_events_are_counted() {
    let mut world = World::with_bounds(75, bruit_sim::Bounds { events: 4, ..bruit_sim::Bounds::default() });
    let hosts = cluster(&mut world, 8, &params(Profile::Lan, 16));
    world.crash(hosts[7], Death::Refusing);
    run_until_all_hold(&mut world, hosts[7], State::Dead, Span::secs(10));
    assert_eq!(world.events(hosts[0]).count(), 4);
    assert!(world.events_forgotten(hosts[0]) >= 5, "eight came up, one was suspected, one failed");
}
