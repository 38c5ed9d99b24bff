//! Tests bursts of rumors between programs: at the end of their publisher, behind a gap, and under flow control.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{Delivery, Handle, Options};
use bruit::testing::Network;
use bruit::{Class, Config, Limits, Order, Params, Profile, Topic};

use crate::common::real::{defaults, io, joined, keyed_builder, loopback};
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
    (0..count).for_each(|_| _ = node.try_publish(Topic::new("t"), Class::Normal, &[0; 64]).expect("room"));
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
    classes.for_each(|class| _ = a.publish(Topic::new("t"), class, &[0; 64]).expect("a member publishes"));
    until("all are released", || b.stats().counters.contains(&("rumors_delivered", 202)));
    expect(&b, 2..=202);
}

#[test]
fn a_fast_stream_waits_for_the_repair_of_its_losses() {
    const COUNT: u64 = 6_000;
    let network = Network::new();
    // The store turns over many times in a round trip. The long interval gives a busy machine time to answer.
    let config = Config { gossip_interval: Duration::from_millis(500), ..Config::new(Profile::Lan) };
    let limits = Limits { rumors: 256, ..Limits::default() };
    let params = Params::new(&config, &limits).expect("consistent");
    let [a, b] = ["a", "b"].map(|name| joined(network.builder(name).params(params.clone())));
    b.subscribe(None, Order::Origin).expect("room");
    until("both are up", || a.members().len() == 2);
    a.publish(Topic::new("t"), Class::Urgent, &[0; 64]).expect("room");
    expect(&b, 1..=1);
    network.delay(Duration::from_millis(2));
    network.loss_between("a", "b", 0.01);
    (0..COUNT).for_each(|_| _ = a.publish(Topic::new("t"), Class::Urgent, &[0; 64]).expect("it waits"));
    expect(&b, 2..=COUNT + 1);
}

#[test]
fn fast_streams_cost_each_other_no_rumors() {
    const COUNT: u64 = 2_000;
    let network = Network::new();
    let config = Config { gossip_interval: Duration::from_millis(500), ..Config::new(Profile::Lan) };
    let params = Params::new(&config, &Limits { rumors: 256, ..Limits::default() }).expect("consistent");
    let nodes = ["a", "b", "c", "d"].map(|name| joined(network.builder(name).params(params.clone())));
    nodes.iter().for_each(|node| node.subscribe(None, Order::Origin).expect("room"));
    until("all are up", || nodes.iter().all(|node| node.members().len() == 4));
    let publish = |node: &Handle, count| {
        (0..count).for_each(|_| _ = node.publish(Topic::new("t"), Class::Urgent, &[0; 64]).expect("it waits"))
    };
    let expect_all = |node: &Handle, count| {
        for _ in 0..3 * count {
            let next = node.next_rumor(PATIENCE);
            assert!(matches!(next, Some(Delivery::Rumor(_))), "{}: {next:?}", node.name());
        }
    };
    nodes.iter().for_each(|node| publish(node, 1));
    nodes.iter().for_each(|node| expect_all(node, 1));
    network.delay(Duration::from_millis(1));
    [("a", "b"), ("b", "c"), ("c", "d"), ("d", "a")].into_iter().for_each(|(x, y)| network.loss_between(x, y, 0.02));
    std::thread::scope(|scope| nodes.iter().for_each(|node| drop(scope.spawn(|| publish(node, COUNT)))));
    nodes.iter().for_each(|node| expect_all(node, COUNT));
}

#[test]
fn a_paused_member_holds_no_stream_up() {
    const COUNT: u64 = 12_000;
    let network = Network::new();
    // Nobody is declared dead within the test, and a wait for each store's worth of rumors would outlast it.
    let config = Config { pause_to_forgive: Duration::from_secs(60), ..Config::new(Profile::Lan) };
    let limits = Limits { rumors: 64, ..Limits::default() };
    let params = Params::new(&config, &limits).expect("consistent");
    let [a, _b, _c] = ["a", "b", "c"].map(|name| joined(network.builder(name).params(params.clone())));
    until("all are up", || a.members().len() == 3);
    network.pause("b");
    std::thread::scope(|scope| {
        scope.spawn(|| (0..COUNT).all(|_| a.publish(Topic::new("t"), Class::Urgent, b"x").is_ok()));
        until("all are published", || io(&a.stats(), "rumors_taken") == COUNT);
    });
    network.resume("b");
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

#[test]
fn members_report_the_rumors_that_a_hasty_leave_has_not_sent() {
    const COUNT: u64 = 4_000;
    // The retention is the longest wait for a report.
    let config =
        Config { bytes_per_second: 100_000, rumor_retention: Duration::from_secs(10), ..Config::new(Profile::Lan) };
    let [a, b] = pair(&config, &Options { publications: COUNT as usize, rumors: 8_192, ..defaults() });
    (0..COUNT).for_each(|_| _ = a.try_publish(Topic::new("t"), Class::Urgent, &[0; 64]).expect("room"));
    drop(a);
    // A report can come before earlier rumors that were held back.
    let (mut open, mut delivered): (std::collections::BTreeSet<u64>, _) = ((2..=COUNT + 1).collect(), Vec::new());
    while !open.is_empty() {
        let mut sequences = match b.next_rumor(PATIENCE) {
            Some(Delivery::Rumor(rumor)) => *delivered.push_mut(rumor.id.sequence)..=rumor.id.sequence,
            Some(Delivery::Lost { from, to, .. }) => from..=to,
            other => panic!("{} are open: {other:?}", open.len()),
        };
        assert!(sequences.all(|sequence| open.remove(&sequence)), "each one counts once");
    }
    assert!(delivered.is_sorted() && delivered.len() < COUNT as usize);
}
