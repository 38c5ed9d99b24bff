//! Tests bursts of rumors between programs with the default limits: at the end of their publisher, and behind a gap.

use std::net::SocketAddr;

use bruit::net::{Delivery, Handle, Options};
use bruit::{Class, Config, Order, Params, Profile, Publication, Topic};

use crate::common::real::{defaults, joined, keyed_builder, loopback};
use crate::common::waiting::{PATIENCE, until};

fn start(name: &str, seeds: &[SocketAddr], config: &Config, options: Options) -> Handle {
    let params = Params::try_from(config.clone()).expect("consistent");
    let builder = keyed_builder(name).cluster("bursts").params(params).options(options);
    joined(builder.bind(loopback()).seeds(seeds.iter().copied()))
}

/// Starts a publisher, and a subscriber that has received its first rumor.
fn pair(config: &Config, options: &Options) -> [Handle; 2] {
    let a = start("a", &[], config, options.clone());
    let b = start("b", &[a.addr()], config, options.clone());
    b.subscribe(None, Order::Origin).expect("room");
    until("both are up", || a.members().len() == 2);
    a.publish(Topic::new("t"), Class::Urgent, &[0; 64]).expect("room");
    expect(&b, 1..=1);
    [a, b]
}

fn expect(node: &Handle, sequences: std::ops::RangeInclusive<u64>) {
    for sequence in sequences {
        let next = node.next_rumor(PATIENCE);
        assert!(matches!(&next, Some(Delivery::Rumor(rumor)) if rumor.id.sequence == sequence), "{sequence}: {next:?}");
    }
}

fn publish(node: &Handle, count: usize) {
    (0..count).for_each(|_| node.try_publish(Topic::new("t"), Class::Normal, &[0; 64]).expect("room"));
}

fn roomy() -> Options {
    Options { publications: 2_048, rumors: 2_048, ..defaults() }
}

#[test]
fn a_shutdown_delivers_what_was_published() {
    let [a, b] = pair(&Config { bytes_per_second: 300_000, ..Config::new(Profile::Lan) }, &roomy());
    publish(&a, 2_000);
    a.shutdown(PATIENCE);
    assert_eq!(a.unsent_rumors(), 0);
    expect(&b, 2..=2_001);
}

#[test]
fn rumors_behind_a_gap_wait_for_the_reader() {
    let [a, b] = pair(&Config::new(Profile::Lan), &Options { rumors: 8, ..roomy() });
    // The bulk rumor waits for a gossip round, so the urgent ones overtake it.
    let classes = [Class::Bulk].into_iter().chain([Class::Urgent; 200]);
    let burst: Vec<_> = classes.map(|class| Publication { topic: Topic::new("t"), class, payload: &[0; 64] }).collect();
    assert!(a.publish_all(&burst).iter().all(Result::is_ok));
    until("all are released", || b.stats().counters.contains(&("rumors_delivered", 202)));
    expect(&b, 2..=202);
}

#[test]
fn a_drop_delivers_what_was_published() {
    let [a, b] = pair(&Config::new(Profile::Lan), &roomy());
    publish(&a, 10);
    drop(a);
    expect(&b, 2..=11);
}

#[test]
fn a_hasty_leave_counts_the_unsent_rumors() {
    // This budget needs five seconds for the burst, and a leave waits for half a second.
    let [a, _b] = pair(
        &Config { bytes_per_second: 100_000, ..Config::new(Profile::Lan) },
        &Options { publications: 4_000, ..roomy() },
    );
    publish(&a, 4_000);
    a.leave().expect("a member");
    until("it has counted them", || a.unsent_rumors() > 0);
    assert!(a.unsent_rumors() <= 4_000);
}
