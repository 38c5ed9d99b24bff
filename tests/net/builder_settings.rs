//! Tests that a node has what its builder was given: in any order of the calls, and after a lost conflict of names.

use std::time::Duration;

use bruit::net::{Builder, Handle};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::testing::{self, Network};
use bruit::{Limits, MergeRule, Notice, Phase, Profile, Voters};

use crate::common::params::params_with;
use crate::common::real::keyed_builder;
use crate::common::waiting::{PATIENCE, until};

const TTL: Duration = Duration::from_secs(3);

fn key() -> Key {
    "5d1f0a9be3c47268b01d94fa7c3e5862d7a40b19ce6f3285a9170dbe4c62f831".parse().expect("a key")
}

fn voters() -> Voters {
    Voters::new(3).expect("not 0")
}

fn limits() -> Limits {
    Limits::for_members(8)
}

/// Returns the `nth` of all orders of the items.
fn order<T>(mut items: Vec<T>, mut nth: usize) -> Vec<T> {
    let mut ordered = Vec::new();
    while !items.is_empty() {
        let len = items.len();
        ordered.push(items.remove(nth % len));
        nth /= len;
    }
    ordered
}

#[test]
fn no_call_undoes_another_one() {
    type Call = fn(Builder) -> Builder;
    let short: [Call; 3] = [|it| it.key(key()), |it| it.fence(voters(), TTL), |it| it.limits(limits())];
    let long: [Call; 3] = [
        |it| {
            it.params(testing::params().with_sealing(Sealing::new(Keyring::new([key()]).expect("one"))).expect("valid"))
        },
        |it| it.params(testing::params().with_fence(voters(), TTL).expect("valid")),
        |it| it.params(params_with(&testing::config(), &limits())),
    ];
    let others: [Call; 2] = [|it| it.profile(Profile::Local), |it| it.params(testing::params())];
    for (calls, nth) in [short, long].into_iter().flat_map(|calls| (0..120).map(move |nth| (calls, nth))) {
        let network = Network::new();
        let ordered = order([&calls[..], &others].concat(), nth);
        let node =
            ordered.into_iter().fold(network.builder("a"), |builder, call| call(builder)).start().expect("valid");
        let setup = node.setup();
        assert_eq!((setup.voters, setup.fence_ttl, setup.limits), (Some(voters()), Some(TTL), limits()), "order {nth}");
        assert!(node.sealing().is_some(), "order {nth}");
    }
}

#[test]
fn a_refusal_names_the_tag_or_the_key() {
    let (network, long) = (Network::new(), "x".repeat(2_000));
    let builders =
        [network.builder("a").tag("role", "web").tag("build", &long), network.builder("b").attribute("build", &long)];
    for builder in builders {
        let error = builder.start().expect_err("it is too long").to_string();
        assert!(error.contains("\"build\"") && error.contains("2000"), "{error}");
    }
    let node = network.builder("c").start().expect("it starts");
    assert!(node.wait_joined(PATIENCE) && node.name() == "c");
    let error = node.insert("set", [b'x'; 300]).expect_err("it is too long").to_string();
    assert_eq!(error, "the value has 300 bytes, and the limit for this key is 255; shorten it");
    assert_eq!(node.insert("set", [b'x'; 255]), Ok(()));
}

#[test]
fn one_call_writes_with_a_rule_and_a_time_to_live() {
    let network = Network::new();
    let node = network.builder("a").start().expect("it starts");
    assert!(node.wait_ready(PATIENCE));
    for value in ["9", "3"] {
        node.set_with("peak", value, MergeRule::Max, None).expect("there is room");
    }
    assert_eq!(node.get("peak").expect("it is written"), "9");
    node.set_with("leader", "a", MergeRule::Latest, Some(Duration::from_millis(50))).expect("there is room");
    until("it has expired", || node.get("leader").is_none());
}

#[test]
fn the_loser_of_a_name_keeps_its_attributes_and_does_not_blame_its_seeds() {
    let builder = |name| keyed_builder(name).bind(super::address_of(58)).params(testing::params());
    let start = |builder: Builder| -> Handle { builder.start().expect("it starts") };
    let a = start(builder("a"));
    let old = start(builder("b").seed(a.addr()));
    assert!(old.wait_ready(PATIENCE));
    let new = start(builder("b").attribute("port", "1").attribute("gone", "1"));
    assert!(new.wait_ready(PATIENCE));
    new.set_attributes([("port", Some("8080")), ("gone", None)]).expect("there is room");
    new.join(&[a.addr()]).expect("there is room");
    until("one has lost the name", || [&old, &new].iter().any(|node| node.phase() == Phase::Joining));
    while let Some(notice) = new.next_notice(testing::config().hello_interval * 40 + testing::config().ack_ceiling) {
        assert!(!matches!(notice, Notice::NoSeedAnswers { .. }), "{notice}");
    }
    old.shutdown(PATIENCE);
    until("the new process has its attribute", || a.attribute("b", "port").is_some_and(|port| port == "8080"));
    assert!(a.attribute("b", "gone").is_none());
}
