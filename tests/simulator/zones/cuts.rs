//! Tests zones that lose each other, and the failure of the members between them.

use bruit::{Class, Node, Span, ZoneLinks};
use bruit_sim::{Death, HostId};

use super::support::{Cluster, ZONES, agree, link, linked_zones, publish, write};

const EACH: u32 = if cfg!(debug_assertions) { 20 } else { 100 };

#[test]
fn rumors_flow_again_after_all_bridges_have_died() {
    let (mut world, hosts) = linked_zones(1, 3, EACH, link(40, 0), &ZoneLinks::default());
    let publisher = hosts[0];
    let bridges: Vec<_> = world.node(publisher).expect("it runs").zones().flat_map(|zone| zone.bridges).collect();
    let dying: Vec<HostId> = hosts.iter().copied().filter(|host| bridges.contains(&Some(world.id(*host)))).collect();
    assert_eq!(dying.len(), 4, "two in each other zone");
    dying.iter().for_each(|host| world.crash(*host, Death::Silent));
    let id = publish(&mut world, publisher, Class::Urgent);
    let expected = hosts.len() - 1 - dying.len();
    let took = world
        .run_until(Span::secs(10), |world| world.observer.delivered.get(&id).is_some_and(|at| at.len() == expected));
    assert!(took.is_some_and(|took| took < Span::secs(2)), "two probe intervals: {took:?}");
}

#[test]
fn zones_survive_a_long_cut() {
    let (mut world, hosts) = linked_zones(2, 2, EACH, link(40, 0), &ZoneLinks::default());
    let [eu, us] = [0, 1].map(|zone| hosts.iter().copied().skip(zone).step_by(2).collect::<Vec<_>>());
    world.network.partition(&[&eu, &us]);
    world.run_for(Span::secs(60));
    for host in &hosts {
        let node = world.node(*host).expect("it runs");
        let other: Vec<_> = node.zones().filter(|zone| zone.unreachable > 0).map(|zone| zone.unreachable).collect();
        assert_eq!(other, [EACH], "one zone is unreachable, with all of its members");
    }
    // Each node pings one member of the other zone in 2.5 s, also if it has written something.
    hosts.iter().for_each(|host| write(&mut world, *host, b"cut", b"1", Class::Normal));
    world.run_for(Span::secs(10));
    let before = world.observer.datagrams[1];
    world.run_for(Span::secs(50));
    let (pings, expected) = (world.observer.datagrams[1] - before, hosts.len() as u64 * 20);
    assert!(pings <= expected * 11 / 10, "{pings}, expected {expected}");
    let minutes = if cfg!(debug_assertions) { 2 } else { 10 };
    for minute in 1..minutes {
        for (zone, host) in [eu[minute], us[minute]].into_iter().enumerate() {
            publish(&mut world, host, Class::Urgent);
            write(&mut world, host, ZONES[zone].as_bytes(), &[minute as u8], Class::Normal);
        }
        world.run_for(Span::secs(60));
    }
    let reported = hosts.len() * EACH as usize;
    assert_eq!(world.observer.deaths.len(), reported, "each node has reported each member of the other zone once");
    let last = [eu[0], us[0]].map(|host| publish(&mut world, host, Class::Normal));
    world.run_for(Span::secs(1));
    world.network.heal();
    let has_all = |world: &Cluster| {
        let got = |id| world.observer.delivered.get(id).map_or(0, Vec::len);
        agree(world) && last.iter().all(|id| got(id) == hosts.len() - 1)
    };
    let took = world.run_until(Span::secs(60), has_all);
    assert!(took.is_some_and(|took| took < Span::secs(5)), "all agree after {took:?}");
    let reached = |world: &Cluster| world.running().all(|(_, node)| node.zones().all(|zone| zone.unreachable == 0));
    assert!(world.run_until(Span::secs(5), reached).is_some());
    assert_eq!(world.observer.deaths.len(), reported);
    let has_no_verdict = |node: &Node| node.counters().deaths_declared + node.counters().refutations == 0;
    assert!(world.running().all(|(_, node)| has_no_verdict(node)), "nobody has died");
}

#[test]
fn deaths_are_noticed_after_a_long_pause() {
    let (mut world, hosts) = linked_zones(4, 2, 3, link(40, 0), &ZoneLinks::default());
    let (paused, dying) = (hosts[0], hosts[1]);
    world.pause(paused);
    world.run_for(Span::secs(3));
    world.crash(dying, Death::Silent);
    world.run_for(Span::secs(700));
    let id = world.id(dying);
    assert!(world.node(hosts[2]).is_some_and(|node| node.member(id).is_none()), "the others have forgotten it");
    world.resume(paused);
    let is_up =
        |world: &Cluster| world.node(paused).and_then(|node| node.member(id)).is_some_and(|it| it.state.is_up());
    assert!(is_up(&world));
    assert!(world.run_until(Span::secs(60), |world| !is_up(world)).is_some());
}

#[test]
fn a_pause_does_not_count_as_a_long_round_trip() {
    let (mut world, hosts) = linked_zones(5, 2, 10, link(40, 0), &ZoneLinks::default());
    let [eu, us] = [0, 1].map(|zone| hosts.iter().copied().skip(zone).step_by(2).collect::<Vec<_>>());
    world.run_for(Span::secs(60));
    // The rumor causes pings to the bridges, whose acks arrive during the pause.
    publish(&mut world, eu[0], Class::Urgent);
    world.run_for(Span::millis(10));
    world.pause(eu[0]);
    world.run_for(Span::millis(900));
    world.resume(eu[0]);
    world.run_for(Span::secs(2));
    world.network.partition(&[&eu, &us]);
    publish(&mut world, eu[0], Class::Urgent);
    let has_noticed = |world: &Cluster| world.node(eu[0]).is_some_and(|node| node.zones().any(|z| z.unreachable > 0));
    let took = world.run_until(Span::secs(60), has_noticed);
    assert!(took.is_some_and(|took| took < Span::secs(4)), "ten pings to the other zone took {took:?}");
}
