//! Tests that the checks detect each kind of wrong replicated state. The nodes are correct, so the tests report other
//! writes to the checks than those that the nodes have made.

use bruit::{Class, Config, Instant, Limits, MergeRule, Node, Profile, SharedOp, SharedWrite, Span, Write};
use bruit_histories::check::{Check, Checks};
use bruit_sim::{Bounds, Death, HostId, Observer, Spec, World, Written};

use super::two::Two;
use crate::common::clusters::form;
use crate::common::params::params_with;

fn own<'a>(key: &'a str, value: Option<&'a str>) -> Write<'a> {
    Write { key: key.as_bytes(), value: value.map(str::as_bytes), class: Class::Normal, durable: true, ttl: None }
}

fn shared<'a>(key: &'a str, op: SharedOp<'a>, rule: MergeRule) -> SharedWrite<'a> {
    SharedWrite { key: key.as_bytes(), op, rule: Some(rule), class: Class::Normal, wall_ms: 1_000 }
}

/// Returns the error that the checks find in the replicated state of a host.
fn wrong_at(host: HostId, checks: &Checks, world: &World<Checks>) -> Option<String> {
    let mut found = checks.missing(world).into_iter();
    found.find(|found| (found.check, found.host) == (Check::Replicas, Some(host))).map(|found| found.what)
}

/// Calls `write` in a cluster of two members and waits until both have received the write. Then lets `plant` report
/// more to the checks, and returns the error that they find at the second member.
fn planted(write: impl FnOnce(&mut Two), plant: impl FnOnce(&mut Checks, &Two)) -> Option<String> {
    let mut two = Two::new(Checks::default());
    write(&mut two);
    two.world.run_for(Span::secs(5));
    assert_eq!(two.world.observer.missing(&two.world), [], "nothing is wrong yet");
    let mut checks = std::mem::take(&mut two.world.observer);
    plant(&mut checks, &two);
    wrong_at(two.b, &checks, &two.world)
}

/// Tells the checks that a node has accepted a write, although it has not.
fn pretend(checks: &mut Checks, host: HostId, node: &Node, what: &Written<'_>) {
    let at = Instant::ZERO + Span::secs(6);
    checks.writing(at, host, node, what);
    checks.wrote(at, host, node);
}

/// Calls `write` without telling the checks.
fn unseen(two: &mut Two, write: impl FnOnce(&mut Two)) {
    let checks = std::mem::take(&mut two.world.observer);
    write(two);
    two.world.observer = checks;
}

#[test]
fn lost_and_stale_writes_are_detected() {
    let written = |two: &mut Two| two.world.write(two.a, own("k", Some("1"))).expect("taken");
    assert_eq!(planted(written, |_, _| ()), None);
    let plants = [("other", Some("x")), ("k", Some("2")), ("k", None)];
    for (key, value) in plants {
        let wrong = planted(written, |checks, two| {
            pretend(checks, two.a, two.node(two.a), &Written::Own(&own(key, value)));
        });
        assert!(wrong.is_some_and(|what| what.contains(key)), "{key} {value:?}");
    }
}

#[test]
fn expired_keys_are_detected() {
    let written = |two: &mut Two| two.world.write(two.a, own("k", Some("1"))).expect("taken");
    let lease = Write { ttl: Some(Span::millis(500)), ..own("k", Some("1")) };
    let wrong = planted(written, |checks, two| pretend(checks, two.a, two.node(two.a), &Written::Own(&lease)));
    assert!(wrong.is_some());
}

#[test]
fn unwritten_keys_are_detected() {
    let mut two = Two::new(Checks::default());
    unseen(&mut two, |two| two.world.write(two.a, own("k", Some("1"))).expect("taken"));
    two.world.run_for(Span::secs(5));
    assert!(wrong_at(two.b, &two.world.observer, &two.world).is_some());
}

#[test]
fn unreplicated_writes_of_dead_may_vanish() {
    for reached in [true, false] {
        let Two { mut world, a, b } = Two::new(Checks::default());
        if !reached {
            world.network.cut(b, a);
        }
        world.write(b, own("k", Some("1"))).expect("taken");
        if reached {
            world.run_for(Span::secs(5));
        }
        let owner = world.id(b);
        world.crash(b, Death::Refusing);
        world.network.heal();
        world.run_for(Span::secs(30));
        let node = world.node(a).expect("it runs");
        assert_eq!(node.state(world.now(), owner, b"k").is_some(), reached, "the key is durable");
        assert_eq!(world.observer.missing(&world), [], "reached the other node: {reached}");
    }
}

#[test]
fn full_store_holds_what_it_claims() {
    let limits = Limits { state_keys: 16, ..Limits::for_members(64) };
    let small = params_with(&Config::new(Profile::Local), &limits);
    let mut world = World::watched(1, Bounds::default(), Checks::default());
    let hosts = form(&mut world, ["a", "b", "c", "d"].map(|name| Spec::new(name, small.clone())), Span::secs(5));
    // Each of the four members writes as many keys as it may. A member has room for only three times as many, so no
    // member can hold all keys.
    for host in &hosts {
        for n in 0..limits.state_keys {
            world
                .write(*host, Write { durable: false, ..own(&format!("k{n}"), Some("1")) })
                .expect("there is room at its owner");
        }
    }
    world.run_for(Span::secs(30));
    assert_eq!(world.observer.missing(&world), [], "no node claims to hold all keys");
    let mut checks = std::mem::take(&mut world.observer);
    let node = |host: HostId| world.node(host).expect("it runs");
    let claims_all = |owner: &HostId| node(hosts[0]).watermark(world.id(*owner), 1) == u64::from(limits.state_keys);
    let (complete, incomplete): (Vec<HostId>, Vec<HostId>) = hosts[1..].iter().partition(|owner| claims_all(owner));
    // Let the checks believe that an owner has written another key. The first member lacks this key, which is wrong
    // only if the member claims to hold all writes of the owner.
    for (owners, is_wrong) in [(incomplete, false), (complete, true)] {
        let owner = *owners.first().expect("there is room for the keys of two other members");
        pretend(&mut checks, owner, node(owner), &Written::Own(&Write { durable: false, ..own("another", Some("1")) }));
        let wrong = wrong_at(hosts[0], &checks, &world);
        assert_eq!(wrong.is_some(), is_wrong, "{wrong:?}");
    }
}

#[test]
fn wrong_shared_values_are_detected() {
    let cases: [(MergeRule, SharedOp<'_>, SharedOp<'_>); 7] = [
        (MergeRule::Conflict, SharedOp::Set(b"1"), SharedOp::Set(b"2")),
        (MergeRule::Conflict, SharedOp::Set(b"1"), SharedOp::Unset),
        (MergeRule::Latest, SharedOp::Set(b"1"), SharedOp::Set(b"2")),
        (MergeRule::Max, SharedOp::Set(b"1"), SharedOp::Set(b"2")),
        (MergeRule::Min, SharedOp::Set(b"2"), SharedOp::Set(b"1")),
        (MergeRule::Counter, SharedOp::Add(1), SharedOp::Add(1)),
        (MergeRule::Set, SharedOp::Insert(b"1"), SharedOp::Insert(b"2")),
    ];
    for (rule, first, second) in cases {
        let written = |two: &mut Two| two.world.write_shared(two.a, shared("s", first, rule)).expect("taken");
        let wrong = planted(written, |checks, two| {
            pretend(checks, two.b, two.node(two.b), &Written::Shared(&shared("s", second, rule)));
        });
        assert!(wrong.is_some(), "{rule:?}: {first:?}, then {second:?}");
    }
}

#[test]
fn conflicts_contain_both_values() {
    // Both members write before they receive the write of the other.
    let first = |two: &mut Two| {
        two.world.write_shared(two.a, shared("s", SharedOp::Set(b"1"), MergeRule::Conflict)).expect("taken");
    };
    let second = |two: &mut Two| {
        two.world.write_shared(two.b, shared("s", SharedOp::Set(b"2"), MergeRule::Conflict)).expect("taken");
    };
    let written = |two: &mut Two| {
        first(two);
        second(two);
    };
    assert_eq!(planted(written, |_, _| ()), None, "both hold the conflict");
    // If the checks do not know of the second write, they report it as soon as a node shows it.
    let mut two = Two::new(Checks::default());
    first(&mut two);
    unseen(&mut two, second);
    two.world.run_for(Span::secs(5));
    let wrong = wrong_at(two.b, &two.world.observer, &two.world).expect("the second write is unknown");
    assert_eq!(wrong, "holds the conflict [1, 2] as s, but nobody has written 2");
    assert_eq!(two.world.observer.found()[0].check, Check::Replicas);
}
