//! Tests which members and attributes views show while members change, fail and return.

use std::time::Duration;

use bruit::net::{Change, View};
use bruit::testing::Network;
use bruit::{Class, Span, Write};
use xxhash_rust::xxh3::xxh3_64;

use super::{attribute, ready, wait, with_views};
use crate::common::waiting::PATIENCE;

#[test]
fn attributes_stay_while_tags_change() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    let keys: Vec<_> = (0..20).map(|n| format!("key-{n}")).collect();
    keys.iter().for_each(|key| b.set_attribute(key, [b'x'; 200]).expect("room"));
    b.set_attribute("round", "0").expect("room");
    wait(&a, "all have arrived", |view| attribute(view, "b", "round").is_some());
    network.loss(0.1);
    let mut last = 0;
    for round in 1..=10 {
        b.set_tags([("round", &*round.to_string())]).expect("short");
        b.set_attribute("round", round.to_string()).expect("room");
        wait(&a, "the round arrives", |view| {
            let Some(b) = view.member("b") else { return false };
            let shown = b.attribute("round").and_then(|round| round.parse()).expect("it never vanishes");
            assert!(b.attributes().count() == 21 && shown >= std::mem::replace(&mut last, shown));
            shown == round
        });
    }
}

#[test]
fn a_removal_that_only_the_former_generation_had_arrives() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    b.set_attribute("ready", "true").expect("room");
    wait(&a, "it has arrived", |view| attribute(view, "b", "ready").is_some());
    network.cut_one_way("b", "a");
    b.remove_attribute("ready").expect("it is there");
    b.set_tags([("state", "draining")]).expect("short");
    network.heal();
    wait(&a, "it has gone", |view| {
        view.member("b").is_some_and(|b| b.tags().count() == 1 && b.attributes().count() == 0)
    });
}

#[test]
fn only_durable_attributes_outlast_a_restart() {
    let network = Network::new();
    let [a, b] = with_views(&network, ["a", "b"]);
    let durable = Write { key: b"disk", value: Some(b"full"), class: Class::Urgent, durable: true, ttl: None };
    assert_eq!([b.write(&durable), b.set_attribute("ready", "true"), b.announce_departure()], [Ok(()); 3]);
    let view = wait(&a, "b is leaving", |view| view.member("b").is_some_and(|b| b.is_leaving()));
    assert_eq!(view.member("b").map(|b| b.attributes().count()), Some(2), "the announcement is none of them");
    assert_eq!(a.value(b.id(), b"bruit.leaving").expect("it runs").expect("as agents write it").value, b"1");
    network.crash("b");
    let next = network.builder("b").start().expect("it starts");
    let view = wait(&a, "b has restarted", |view| view.member("b").is_some_and(|b| b.boot() == next.boot()));
    assert_eq!([attribute(&view, "b", "ready"), attribute(&view, "b", "disk")], [None, Some("full")]);
    assert!(view.members().iter().all(|member| !member.is_leaving()));
}

#[test]
fn values_expire() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let mut changes = a.follow("lease");
    let ttl = Some(Span::millis(1_500));
    a.write(&Write { key: b"lease", value: Some(b""), class: Class::Urgent, durable: false, ttl }).expect("room");
    let mut has_value = || changes.next_within(PATIENCE).map(|change| change.value.is_some());
    assert_eq!([has_value(), has_value()], [Some(true), Some(false)]);
}

#[test]
fn a_silent_zone_leaves_the_view() {
    let network = Network::new();
    let nodes = ["a1", "a2", "b1", "b2"].map(|name| ready(network.builder(name).zone(&name[..1]).attribute("up", "")));
    let is_whole = |view: &View| view.members().iter().filter(|member| member.attribute("up").is_some()).count() == 4;
    let before = wait(&nodes[0], "all are members", is_whole).id();
    network.partition(["b1", "b2"]);
    wait(&nodes[0], "the zone is gone", |view| view.members().iter().map(|member| member.name()).eq(["a1", "a2"]));
    network.heal();
    assert_eq!(wait(&nodes[0], "the zone is back", is_whole).id(), before);
}

#[test]
fn the_keys_of_a_member_that_fails_and_returns_are_changes() {
    let network = Network::new();
    let [a, b, _c] = with_views(&network, ["a", "b", "c"]);
    b.set_attribute("http", "here").expect("room");
    wait(&a, "it has arrived", |view| attribute(view, "b", "http").is_some());
    a.watch_prefix(b"").expect("room");
    let mut watch = a.follow("");
    let mut expect = |is_there: bool| {
        let change = watch.next_within(PATIENCE).expect("a difference");
        assert_eq!((change.member, change.value.is_some()), (Some(b.name()), is_there));
    };
    expect(true);
    for is_there in [false, true] {
        if is_there {
            network.heal()
        } else {
            network.isolate("b")
        }
        let Some(Change::Changed(change)) = a.next_change(PATIENCE) else { panic!("no change") };
        assert_eq!((change.key.as_bytes(), change.owner, change.removed), (&b"http"[..], b.id(), !is_there));
        expect(is_there);
    }
}

#[test]
fn the_id_is_as_specified() {
    let network = Network::new();
    let a = ready(network.builder("a").zone("eu").tag("k", "v").attribute("load", "1"));
    let b = ready(network.builder("b").zone("eu"));
    assert_eq!([b.announce_departure(), b.set("shared", "keys do not count")], [Ok(()); 2]);
    let of_a = [&a.id().as_u64().to_le_bytes()[..], &xxh3_64(b"\x04load1").to_le_bytes(), b"\0\x02eu\x01k\x01v"];
    let of_b = [&b.id().as_u64().to_le_bytes()[..], &[0; 8], b"\x01\x02eu"];
    let id = xxh3_64(&of_a.concat()).wrapping_add(xxh3_64(&of_b.concat()));
    for node in [&a, &b] {
        wait(node, "both agree", |view| view.id().as_u64() == id);
    }
}

#[test]
fn a_node_without_changes_makes_no_views() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    a.set_attribute("load", "1").expect("room");
    let mut views = a.views();
    assert!(views.next_within(Duration::ZERO).is_some());
    a.set_attribute("load", "1").expect("room");
    assert!(views.next_within(Duration::from_millis(300)).is_none() && !views.has_ended());
}

#[test]
fn a_member_is_in_the_view_once_its_event_is_read() {
    let network = Network::new();
    let [a] = with_views(&network, ["a"]);
    let mut others = Vec::new();
    for nth in 0..30 {
        others.push(network.builder(&format!("n{nth}")).seed(a.addr()).start().expect("it starts"));
        let is_up = |event| if let bruit::Event::Up(member) = event { Some(member.name) } else { None };
        let name = std::iter::from_fn(|| a.next_event(PATIENCE)).find_map(is_up).expect("it joins");
        assert!(a.view().member(name.as_str()).is_some(), "{name}");
    }
}
