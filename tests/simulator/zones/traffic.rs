//! Tests how much travels between zones while all of them can be reached.

use bruit::{Class, Node, Span, Write, ZoneLinks};
use bruit_sim::Spec;

use super::support::{agree, all_have, delays, link, linked_zones, publish, write};

/// The number of members of each zone: as many as the goals name in optimized builds, fewer in others.
const EACH: u32 = if cfg!(debug_assertions) { 30 } else { 100 };

#[test]
fn two_copies_of_a_rumor_enter_a_zone() {
    let (mut world, hosts) = linked_zones(1, 3, EACH, link(40, 0), &ZoneLinks::default());
    for nth in 0..30 {
        let class = [Class::Urgent, Class::Normal, Class::Bulk][nth % 3];
        let (at, host) = (world.now(), hosts[nth * 7 % hosts.len()]);
        let id = publish(&mut world, host, class);
        world.run_for(Span::secs(3));
        let delays = delays(&world, id, at);
        assert_eq!(delays.len(), hosts.len() - 1, "{class:?}");
        let inside = if class == Class::Urgent { Span::millis(10) } else { Span::secs(1) };
        assert!(delays[delays.len() - 1] < Span::millis(40) + inside, "{class:?}: {:?}", delays.last());
        let copies: Vec<u32> = (0..3).filter_map(|zone| world.observer.copies.get(&(id, zone)).copied()).collect();
        assert_eq!(copies, [2, 2], "{class:?}: for each of the two other zones");
    }
    assert!(world.observer.deaths.is_empty());
}

#[test]
fn loss_delays_rumors_by_less_than_a_second() {
    let (mut world, hosts) = linked_zones(2, 3, EACH, link(40, 10), &ZoneLinks::default());
    let mut all = Vec::new();
    for nth in 0..100 {
        let at = world.now();
        let id = publish(&mut world, hosts[nth * 7 % hosts.len()], Class::Urgent);
        world.run_for(Span::secs(2));
        all.extend(delays(&world, id, at));
    }
    world.run_for(Span::secs(20));
    all.sort_unstable();
    assert_eq!(all.len(), 100 * (hosts.len() - 1));
    assert!(all[all.len() * 99 / 100] < Span::secs(1), "{:?}", all[all.len() * 99 / 100]);
}

#[test]
fn keys_reach_all_zones() {
    let (mut world, hosts) = linked_zones(3, 3, EACH, link(40, 0), &ZoneLinks::default());
    for (nth, class) in [Class::Urgent, Class::Normal, Class::Urgent].into_iter().enumerate() {
        let value = [nth as u8; 8];
        write(&mut world, hosts[nth], b"key", &value, class);
        let took = world.run_until(Span::secs(5), |world| all_have(world, b"key", &value));
        let limit = if class == Class::Urgent { 100 } else { 1_000 };
        assert!(took.is_some_and(|took| took < Span::millis(limit)), "{class:?}: {took:?}");
    }
    assert!(world.run_until(Span::secs(10), agree).is_some());
    // A value that is too long for a datagram is announced to the other zones, and requested there.
    let value = [5; 4_000];
    write(&mut world, hosts[0], b"long", &value, Class::Urgent);
    let took = world.run_until(Span::secs(5), |world| all_have(world, b"long", &value));
    assert!(took.is_some_and(|took| took < Span::secs(1)), "{took:?}");
}

#[test]
fn keys_follow_their_owner_to_its_next_address() {
    let (mut world, hosts) = linked_zones(5, 2, 20, link(40, 0), &ZoneLinks::default());
    let (owner, id) = (hosts[0], world.id(hosts[0]));
    let own = Write { key: b"load", value: Some(b"1"), class: Class::Urgent, durable: false, ttl: None };
    world.write(owner, own).expect("room");
    world.run_for(Span::secs(2));
    let addr = "10.9.9.9:4100".parse().expect("an address");
    world.move_to(owner, addr);
    world.set_addr(owner, addr).expect("a good address");
    let has = |now, node: &Node| {
        node.member(id).is_some_and(|member| member.addr == addr) && node.state(now, id, b"load").is_some()
    };
    let took = world.run_until(Span::secs(20), |world| world.running().all(|(_, node)| has(world.now(), node)));
    assert!(took.is_some_and(|took| took < Span::secs(1)), "{took:?}");
}

#[test]
fn newcomers_contact_all_zones() {
    let (mut world, hosts) = linked_zones(6, 3, 10, link(40, 0), &ZoneLinks::default());
    let params = world.node(hosts[0]).expect("it runs").params().clone();
    let seed = world.addr(hosts[0]);
    let newcomers: Vec<_> = (0..8)
        .map(|n| {
            let spec = Spec { zone: "eu".to_owned(), ..Spec::new(&format!("new{n}"), params.clone()) };
            let host = world.start(&spec, &[seed]).expect("a good name");
            world.run_for(Span::secs(5));
            host
        })
        .collect();
    let received = |world: &super::support::Cluster| -> Vec<u64> {
        let zones = newcomers.iter().flat_map(|host| world.node(*host).expect("it runs").zones());
        zones.map(|zone| zone.traffic.received_datagrams).collect()
    };
    let before = received(&world);
    world.run_for(Span::secs(25));
    let after = received(&world);
    assert!(before.iter().zip(&after).all(|(before, after)| after > before), "{before:?}, then {after:?}");
}

#[test]
fn quiet_zones_exchange_little() {
    let (mut world, hosts) = linked_zones(4, 3, EACH, link(40, 0), &ZoneLinks::default());
    world.run_for(Span::secs(20));
    let before = world.observer.datagrams;
    world.run_for(Span::secs(100));
    let [inside, between] = [0, 1].map(|at| world.observer.datagrams[at] - before[at]);
    // Each node pings one member of each other zone in ten seconds, and gets an ack.
    let expected = hosts.len() as u64 * 2 * 2 * 10;
    assert!(between.abs_diff(expected) < expected / 10, "{between}, expected {expected}");
    assert!(inside > between * 4, "{inside} inside, {between} between");
}

/// The default profile waits 200 ms for the first ack of a member, and at most 500 ms for later ones.
#[test]
fn long_round_trips_cause_no_more_pings() {
    let (mut world, hosts) = linked_zones(7, 2, 20, link(40, 0), &ZoneLinks::default());
    // The route changes while the nodes run.
    for latency_ms in [110, 300, 900, 40] {
        for [from, to] in [["eu", "us"], ["us", "eu"]] {
            world.network.set_zones(from, to, link(latency_ms, 0));
        }
        world.run_for(Span::secs(30));
        let before = world.observer.datagrams[1];
        world.run_for(Span::secs(100));
        let (between, expected) = (world.observer.datagrams[1] - before, hosts.len() as u64 * 2 * 10);
        assert!(between.abs_diff(expected) < expected / 10, "{latency_ms} ms: {between}, expected {expected}");
    }
    assert_eq!(world.observer.deaths, []);
}

#[test]
fn long_round_trips_cause_few_needless_repairs() {
    let bytes_at = |latency_ms| {
        let (mut world, hosts) = linked_zones(8, 2, 20, link(latency_ms, 0), &ZoneLinks::default());
        world.run_for(Span::secs(20));
        let begin = world.observer.crossed.len();
        for nth in 0..50 {
            write(&mut world, hosts[nth % 5 * 2], format!("key{nth}").as_bytes(), &[7; 100], Class::Normal);
            world.run_for(Span::secs(2));
        }
        assert!(all_have(&world, b"key49", &[7; 100]), "{latency_ms} ms");
        world.observer.crossed[begin..].iter().flatten().sum::<u64>()
    };
    let [short, long, longer] = [40, 110, 300].map(bytes_at);
    assert!(long.max(longer) < short * 3 / 2, "{short}, {long} and {longer} bytes");
}

#[test]
fn steady_writes_reach_all_zones_without_repair() {
    let (mut world, hosts) = linked_zones(1, 3, 4, link(40, 0), &ZoneLinks::default());
    let key = |nth: u32| format!("k{nth}").into_bytes();
    for nth in 0..400 {
        write(&mut world, hosts[0], &key(nth), b"1", Class::Urgent);
        world.run_for(Span::millis(7));
        assert!(nth < 50 || all_have(&world, &key(nth - 50), b"1"), "write {nth}");
    }
    assert_eq!(world.node(hosts[0]).expect("it runs").counters().budget_held, 0);
}
