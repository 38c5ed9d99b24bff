//! Tests of the functions by which tests and experiments influence a simulated cluster, and count what happened in it.

use bruit::wire::Kind;
use bruit::{Config, Instant, Limits, Params, Profile, Span};
use bruit_histories::check::Coverage;
use bruit_sim::{Bounds, Death, HostId, Latency, Spec, World};

use crate::common::clusters::{form, numbered};
use crate::common::params::params_with;

#[test]
fn all_receive_the_refutation() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(3);
    let hosts = form(&mut world, numbered(5, params), Span::secs(5));
    let subject = world.id(hosts[2]);
    let refuted = world.accuse(hosts[4], hosts[2]).expect("both are members");
    // Refutations are piggybacked on pings, so it takes a few seconds until all members have received this one.
    world.run_for(Span::secs(5));
    let seen: Vec<_> = world.running().filter_map(|(_, node)| Some(node.member(subject)?.incarnation)).collect();
    assert_eq!(seen, [refuted; 5]);
}

#[test]
fn crashed_nodes_keep_their_counts() {
    let params = Params::try_from(Config::new(Profile::Local)).expect("the profile agrees with itself");
    let mut world = World::watched(3, Bounds::default(), Coverage::default());
    let mut seeds = Vec::new();
    for name in ["a", "b", "c"] {
        let host = world.start(&Spec::new(name, params.clone()), &seeds).expect("a good spec");
        seeds.push(world.addr(host));
    }
    let hosts: Vec<HostId> = world.hosts().collect();
    world.run_for(Span::secs(10));
    for host in hosts {
        world.crash(host, Death::Silent);
    }
    let mut coverage = core::mem::take(&mut world.observer);
    coverage.finish(&world);
    let sent = world.tally().sent;
    assert!(sent > 50 && coverage.of("network", "sent") == sent, "{sent} sent");
    assert_eq!(coverage.counters().datagrams_sent, sent);
    assert_eq!(coverage.of("sent", "ping"), coverage.counters().sent(Kind::Ping));
    let once = coverage.of("event", "joined");
    coverage.add(&coverage.clone());
    assert_eq!((coverage.of("event", "joined"), coverage.of("network", "sent")), (2 * once, 2 * sent));
}

#[test]
fn refusals_outlive_the_refusing_node() {
    let limits = Limits { members: 2, ..Limits::default() };
    let params = params_with(&Config::new(Profile::Local), &limits);
    let mut world = World::new(1);
    let first = world.start(&Spec::new("a", params.clone()), &[]).expect("a good spec");
    let door = [world.addr(first)];
    world.start(&Spec::new("b", params.clone()), &door).expect("a good spec");
    world.run_for(Span::secs(5));
    assert_eq!(world.shortage().first(), None);
    world.start(&Spec::new("c", params), &door).expect("a good spec");
    world.run_for(Span::secs(5));
    let before = world.shortage();
    assert!(before.members > 0 && before.first().is_some(), "{before:?}");
    world.crash(first, Death::Silent);
    assert_eq!(world.shortage(), before);
}

#[test]
fn a_second_crash_leaves_the_address_to_its_new_host() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(1);
    let [gone, heir] = ["a", "b"].map(|name| world.start(&Spec::new(name, params.clone()), &[]).expect("a good spec"));
    let addr = world.addr(gone);
    world.crash(gone, Death::Silent);
    world.move_to(heir, addr);
    world.crash(gone, Death::Silent);
    let before = world.tally().delivered;
    world.inject(addr, heir, b"junk");
    world.run_for(Span::ZERO);
    assert_eq!(world.tally().delivered, before + 1);
}

#[test]
fn a_node_that_cannot_be_created_adds_no_host() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(1);
    assert!(world.start(&Spec::new(&"a".repeat(1_000), params.clone()), &[]).is_err(), "the name is too long");
    assert_eq!(world.hosts().count(), 0);
    let first = world.start(&Spec::new("a", params), &[]).expect("a good spec");
    assert_eq!((first.index(), world.hosts().count()), (0, 1));
}

#[test]
fn refused_datagrams_of_unknown_senders_are_counted() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(1);
    let host = world.start(&Spec::new("a", params), &[]).expect("a good spec");
    world.crash(host, Death::Refusing);
    world.inject(([10, 200, 0, 1], 4_100).into(), host, b"junk");
    world.run_for(Span::ZERO);
    assert_eq!(world.tally().refused, 1);
}

#[test]
fn timers_of_a_blocked_node_follow_a_faster_clock() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(1);
    let hosts = form(&mut world, ["a", "b"].map(|name| Spec::new(name, params.clone())), Span::secs(5));
    let timeout = |world: &World| world.node(hosts[0]).and_then(|node| node.poll_timeout());
    let due = timeout(&world).expect("a member has a timer");
    let left = due.since(Instant::ZERO + world.clock(hosts[0]));
    assert!(left > Span::millis(4), "{left:?}");
    world.block(hosts[0]);
    world.set_clock_rate(hosts[0], 1_000_000);
    world.run_for(left / 2 + Span::millis(1));
    assert!(timeout(&world) > Some(due), "the clock runs twice as fast, so the timer has fired");
}

#[test]
fn timers_of_a_starved_node_follow_a_faster_clock() {
    let params = Params::try_from(Config::default()).expect("the defaults agree with each other");
    let mut world = World::new(1);
    let host = world.start(&Spec::new("a", params), &[]).expect("a good spec");
    world.run_for(Span::secs(5));
    let timeout = |world: &World| world.node(host).and_then(|node| node.poll_timeout());
    let due = timeout(&world).expect("a member has a timer");
    let left = due.since(Instant::ZERO + world.clock(host));
    assert!(left > Span::millis(4), "{left:?}");
    world.starve(host, Latency::Constant(Span::micros(1)));
    world.set_clock_rate(host, 1_000_000);
    world.run_for(left / 2 + Span::millis(1));
    assert!(timeout(&world) > Some(due), "the clock runs twice as fast, so the timer has fired");
}
