//! Tests the order in which an event loop serves its nodes. The tests run the loop step by step.

use bruit::net::{Handle, Loop, Options, StartError};
use bruit::{BootId, Class, ConfigError, Identity, Instant, Name, Profile, Span, Topic};

use crate::common::params::params;
use crate::common::real::defaults;

fn options() -> Options {
    Options { bind: ([127, 0, 0, 1], 0).into(), publications: 512, ..defaults() }
}

fn identity(name: &str) -> Identity<'_> {
    let name = Name::new(name).expect("a name");
    Identity { name, cluster: "turns", addr: options().bind, boot: BootId::from_u64(1), zone: "", tags: &[] }
}

fn two() -> (Loop, [Handle; 2]) {
    let (mut looped, a) = Loop::new(params(Profile::Lan, 4), &identity("a"), &[], &options()).expect("a free port");
    let b = looped.add(params(Profile::Lan, 4), &identity("b"), &[], &options()).expect("a free port");
    (looped, [a, b])
}

fn of_both(looped: &Loop, counter: &str) -> [u64; 2] {
    [0, 1].map(|slot| looped.io(slot, counter))
}

#[test]
fn nodes_of_one_loop_align_probes() {
    let begins = |looped: &mut Loop, nodes| {
        let soon = Instant::from_nanos(1);
        (0..nodes).map(|slot| looped.node(slot).probe_round(soon)).collect::<Vec<_>>()
    };
    let (mut alone, first) = Loop::new(params(Profile::Lan, 4), &identity("a"), &[], &options()).expect("a free port");
    alone.begin();
    assert_eq!(begins(&mut alone, 1), [Instant::from_nanos(1)]);
    let (mut shared, mut handles) = (alone, vec![first]);
    for (nodes, moments) in [(2, 1), (20, 2)] {
        for n in handles.len()..nodes {
            let added = shared.add(params(Profile::Lan, 4), &identity(&format!("n{n}")), &[], &options());
            handles.push(added.expect("a free port"));
        }
        shared.begin();
        assert_eq!(begins(&mut shared, nodes), vec![Instant::ZERO + Span::secs(1) / moments; nodes]);
    }
}

#[test]
fn only_woken_nodes_run() {
    let (mut looped, [_a, b]) = two();
    let now = looped.begin();
    assert_eq!(of_both(&looped, "rounds"), [0, 0]);
    b.try_publish(Topic::from_u64(1), Class::Normal, b"x").expect("room");
    looped.step(now).expect("a selector that is open");
    assert_eq!(of_both(&looped, "rounds"), [0, 1]);
}

#[test]
fn unfinished_work_delays_no_other_node() {
    let (mut looped, [a, b]) = two();
    let mut now = looped.begin();
    // Rumors of different classes share no batch.
    for class in [Class::Normal, Class::Bulk].repeat(150) {
        a.try_publish(Topic::from_u64(1), class, b"x").expect("room");
    }
    now = looped.step(now).expect("a selector that is open");
    b.try_publish(Topic::from_u64(1), Class::Normal, b"x").expect("room");
    let first = looped.io(0, "rumors_taken");
    assert!(first < 300, "one round does not take all: {first}");
    looped.step(now).expect("a selector that is open");
    assert_eq!((of_both(&looped, "rounds"), looped.io(1, "rumors_taken")), ([2, 1], 1), "both in one step");
}

#[test]
fn a_full_loop_refuses_nodes() {
    let (mut looped, _handles) = two();
    let mut now = looped.begin();
    for _ in 2..1_024 {
        // The node ends in the next step, and the loop closes its socket. But a loop never uses a slot again.
        drop(looped.add(params(Profile::Lan, 4), &identity("b"), &[], &options()).expect("a free port"));
        now = looped.step(now).expect("a selector that is open");
    }
    let refused = looped.add(params(Profile::Lan, 4), &identity("c"), &[], &options()).expect_err("1,024 are there");
    let expected = ConfigError::OutOfRange { field: "nodes of a loop", got: 1_025, min: 1, max: 1_024 };
    assert!(matches!(refused, StartError::Config(error) if error == expected));
}
