//! Tests one round of an event loop with a single node. The tests run the loop step by step, at times that they choose.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{Handle, Loop, Options};
use bruit::wire::Kind;
use bruit::{BootId, Class, Config, Input, Instant, Limits, Order, Profile, Span, Topic, Write};

use crate::common::params::{identity, params_with};
use crate::common::real::defaults;

/// The number of pings that a probe sends if its target is the only other member. After the last one, the node
/// accuses the target.
const PINGS: u64 = 5;
/// The delay of the event loop in a test. It is longer than any ack may take, but too short for the node to notice
/// that it was held up. After a longer delay, the node would wait before it declares a member dead.
const HELD_UP: Span = Span::millis(150);
/// The number of publications that one round takes.
const PUBLICATIONS_PER_ROUND: u64 = 256;

fn looped(name: &str, seeds: &[SocketAddr]) -> (Loop, Handle) {
    let bind = ([127, 0, 0, 1], 0).into();
    let identity = identity(name, "round", bind, BootId::from_u64(name.len() as u64));
    let config = Config { lag_tolerance: Duration::from_millis(200), ..Config::new(Profile::Local) };
    let params = params_with(&config, &Limits::for_members(4));
    Loop::new(params, &identity, seeds, &Options { bind, publications: 512, ..defaults() }).expect("a free port")
}

/// Runs one round at the time `at`. Everything that was sent has arrived, since it went over loopback.
fn round(looped: &mut Loop, at: Instant) {
    looped.wake(0);
    looped.step(at).expect("nothing is waited for");
}

fn next(looped: &mut Loop) -> Instant {
    looped.node(0).poll_timeout().expect("a member has timers")
}

fn pings(looped: &mut Loop) -> u64 {
    looped.node(0).counters().sent(Kind::Ping)
}

/// Returns two loops whose nodes have joined each other, with their handles, and the time.
fn two() -> ([(Loop, Handle); 2], Instant) {
    let (mut a, seen) = looped("a", &[]);
    let (mut b, other) = looped("bb", &[seen.local_addr()]);
    let mut now = a.begin().max(b.begin());
    while a.node(0).members().count() < 2 || b.node(0).members().count() < 2 {
        now = now.max(next(&mut a).min(next(&mut b)));
        round(&mut a, now);
        round(&mut b, now);
    }
    ([(a, seen), (b, other)], now)
}

#[test]
fn publications_of_one_round_share_datagrams() {
    let ([(mut a, publisher), (mut b, reader)], now) = two();
    let subscription = Input::Subscribe { topic: None, order: Order::Arrival };
    assert_eq!(b.node(0).handle_input(now, subscription), Ok(()));
    let (all, first) = (PUBLICATIONS_PER_ROUND + 10, PUBLICATIONS_PER_ROUND);
    for _ in 0..all {
        assert_eq!(publisher.try_publish(Topic::from_u64(1), Class::Urgent, b"x"), Ok(()));
    }
    let before = a.io(0, "sent");
    round(&mut a, now);
    assert_eq!(a.io(0, "rumors_taken"), first);
    let datagrams = a.io(0, "sent") - before;
    assert!((1..=12).contains(&datagrams), "{first} rumors in {datagrams} datagrams");
    // Nothing wakes the node again: it continues because it has not taken all publications.
    a.step(now).expect("nothing is waited for");
    assert_eq!(a.io(0, "rumors_taken"), all);
    round(&mut b, now);
    assert_eq!(std::iter::from_fn(|| reader.try_rumor()).count() as u64, all);
}

#[test]
fn keys_expire_during_suspend() {
    let (mut a, handle) = looped("a", &[]);
    let now = a.begin();
    let ttl = Some(Span::secs(15));
    let lease = Write { key: b"lease", value: Some(b"held"), class: Class::Normal, durable: false, ttl };
    assert_eq!(a.node(0).handle_input(now, Input::Write(lease)), Ok(()));
    for (at, expected) in [(now + Span::secs(1), true), (now + Span::secs(3_600), false)] {
        let read = std::thread::scope(|scope| {
            let reader = scope.spawn(|| handle.value(handle.id(), b"lease"));
            while !reader.is_finished() {
                round(&mut a, at);
                std::thread::sleep(Duration::from_millis(1));
            }
            reader.join().expect("no panic")
        });
        assert_eq!(read.map(|value| value.is_some()), Ok(expected), "{at:?}");
    }
}

#[test]
fn received_acks_are_read_before_timeouts() {
    let ([(mut a, seen), (mut b, _other)], mut now) = two();
    let mut before = pings(&mut a);
    while pings(&mut a) < before + PINGS {
        now = next(&mut a);
        round(&mut a, now);
        if pings(&mut a) == before {
            // The probe has not begun yet, so let the other node run a round.
            round(&mut b, now);
            before = pings(&mut a);
        }
    }
    round(&mut b, now);
    while seen.try_event().is_some() {}
    let (answered, due) = (a.node(0).counters().probes_answered, next(&mut a));
    a.step(due + HELD_UP).expect("time is up: nothing is waited for");
    assert_eq!(seen.try_event(), None, "nobody is suspected");
    let counters = a.node(0).counters();
    assert_eq!((counters.accusations, counters.probes_answered), (0, answered + 1));
    assert_eq!(seen.info().health, 0, "the node is not to blame");
}
