//! Tests which rumors a node refuses to publish, and which reasons it gives.

use bruit::{Class, Config, Limits, Order, Profile, Publication, Refusal, Span, Topic};
use bruit_sim::{Bounds, Spec, World};

use super::support::{TOPIC, publish, subscribers, subscribers_with};
use crate::common::params::{params, params_with};

fn publication(payload: &[u8], class: Class) -> Publication<'_> {
    Publication { topic: Topic::new(TOPIC), class, payload }
}

/// A node refuses to publish a payload that is longer than the limit (R26).
#[test]
fn only_oversized_payloads_are_refused() {
    let (mut world, hosts) = subscribers(1, 5, &Config::default(), 0);
    let longest = [7; 1_024];
    let refusal = world.publish(hosts[0], publication(&[7; 1_025], Class::Normal));
    assert_eq!(refusal, Err(Refusal::PayloadTooLong { got: 1_025, max: 1_024 }));
    for payload in [&longest[..], &[]] {
        let id = world.publish(hosts[0], publication(payload, Class::Urgent)).expect("short enough");
        world.run_for(Span::millis(300));
        assert_eq!(world.observer.at[&id].len(), 4, "{} bytes", payload.len());
        let now = world.now();
        let (_, there) = world.node(hosts[3]).expect("it runs").retained(now, id).expect("retained");
        assert_eq!(there, payload);
    }
}

/// The store for payloads may be smaller than the longest permitted payload.
#[test]
fn payloads_beyond_the_store_are_refused() {
    let config = Config { max_datagram: 8_900, ..Config::default() };
    let small = Limits { rumor_payload: 3_000, rumor_bytes: 2_400, ..Limits::for_members(4) };
    let large = Limits { rumor_bytes: 1 << 20, ..small.clone() };
    let mut world = World::with_bounds(1, Bounds::default());
    let [a, b] = [("a", &small), ("b", &large)].map(|(name, limits)| {
        let params = params_with(&config, limits);
        let seeds = ["10.0.0.1:4100".parse().expect("an address")];
        let host = world.start(&Spec::new(name, params), &seeds[..usize::from(name == "b")]).expect("a good spec");
        world.run_for(Span::secs(1));
        host
    });
    let payload = [7; 3_000];
    let refused = world.publish(a, publication(&payload, Class::Urgent));
    assert_eq!(refused, Err(Refusal::PayloadTooLong { got: 3_000, max: 2_400 }));
    assert!(world.publish(a, publication(&payload[..2_400], Class::Urgent)).is_ok());
    assert!(world.publish(b, publication(&payload, Class::Urgent)).is_ok());
    world.run_for(Span::secs(5));
    assert_eq!(world.node(a).expect("it runs").counters().rumors_too_long, 1);
}

#[test]
fn only_members_publish() {
    let params = params(Profile::Lan, 4);
    let mut world = World::with_bounds(1, Bounds::default());
    let nobody = "10.0.0.99:4100".parse().expect("an address");
    let joining = world.start(&Spec::new("a", params.clone()), &[nobody]).expect("a good spec");
    assert_eq!(world.publish(joining, publication(b"x", Class::Urgent)), Err(Refusal::NotJoined));
    let alone = world.start(&Spec::new("b", params), &[]).expect("a good spec");
    assert!(world.publish(alone, publication(b"x", Class::Urgent)).is_ok(), "a single member may publish");
    world.leave(alone).expect("it leaves");
    assert_eq!(world.publish(alone, publication(b"x", Class::Urgent)), Err(Refusal::NotRunning));
}

#[test]
fn unsent_rumors_are_not_evicted() {
    let limits = Limits { rumors: 64, ..Limits::for_members(8) };
    let (mut world, hosts) = subscribers_with(1, 4, &Config::default(), &limits, 0, Order::Arrival);
    // Each rumor is a batch of its own.
    let fill = |world: &mut super::support::Cluster, class| {
        (0..200).find_map(|n| world.publish(hosts[0], publication(&[7; 1_000], class)).err().map(|e| (n, e)))
    };
    // An eighth of the store is kept for the rumors of others.
    assert_eq!(fill(&mut world, Class::Normal), Some((56, Refusal::RumorsWait { class: Class::Normal, retained: 56 })));
    assert_eq!(fill(&mut world, Class::Bulk), Some((0, Refusal::RumorsWait { class: Class::Bulk, retained: 56 })));
    world.run_for(Span::secs(1));
    assert!(world.publish(hosts[0], publication(b"x", Class::Normal)).is_ok());
    world.run_for(Span::secs(5));
    assert!(world.observer.lost.is_empty());
    assert_eq!(world.observer.at.values().filter(|receipts| receipts.len() == 3).count(), 57);
}

#[test]
fn a_rumor_that_all_others_have_blocks_no_publication() {
    let limits = Limits { rumors: 64, ..Limits::for_members(8) };
    for (nodes, class) in (2..=4).flat_map(|nodes| Class::ALL.iter().map(move |class| (nodes, *class))) {
        let (mut world, hosts) = subscribers_with(1, nodes, &Config::default(), &limits, 0, Order::Arrival);
        let last = hosts[hosts.len() - 1];
        if nodes > 2 {
            world.network.cut(hosts[0], last);
        }
        publish(&mut world, hosts[0], class);
        world.run_for(Span::millis(300));
        world.network.heal();
        for _ in 0..100 {
            world.run_for(Span::millis(300));
            publish(&mut world, last, class);
        }
        let [before, after] = [20, 20].map(|seconds| {
            world.run_for(Span::secs(seconds));
            world.running().map(|(_, node)| node.counters().rounds).sum::<u64>()
        });
        assert_eq!(before, after, "the gossip rounds of {nodes} nodes go on after {class:?} rumors");
    }
}

#[test]
fn a_rumor_that_fits_no_path_blocks_nothing_once_it_has_expired() {
    let config = Config { max_datagram: 4_000, ..Config::default() };
    let limits = Limits { rumors: 64, rumor_payload: 3_000, ..Limits::for_members(8) };
    let (mut world, hosts) = subscribers_with(1, 4, &config, &limits, 0, Order::Arrival);
    world.network.set_mtu(Some(1_500));
    world.publish(hosts[0], publication(&[7; 3_000], Class::Bulk)).expect("it is within the limit");
    for _ in 0..100 {
        world.run_for(Span::secs(1));
        publish(&mut world, hosts[0], Class::Normal);
    }
}
