//! Tests a steady stream of rumors. Its payloads spread along a tree of members, which is repaired when members die
//! and when datagrams are lost.

use bruit::{Class, Config, Profile, Span};
use bruit_sim::experiment::{rumors, stream};
use bruit_sim::{Death, Latency};

use super::support::{publish, subscribers, times};

#[test]
fn steady_streams_need_one_copy_each() {
    let (mut world, hosts) = subscribers(1, 200, &Config::default(), 0);
    let publish_some = |world: &mut _, n: usize| {
        for i in 0..n {
            publish(world, hosts[i % 10], Class::Urgent);
            world.run_for(Span::millis(5));
        }
    };
    publish_some(&mut world, 200);
    let before = world.observer.copies;
    publish_some(&mut world, 400);
    world.run_for(Span::secs(1));
    let per_rumor = (world.observer.copies - before) as f64 / 400.0 / 199.0;
    assert!(per_rumor <= 1.1, "{per_rumor} copies of each at each node");
    assert!(world.observer.at.values().all(|receipts| receipts.len() == 199), "and all have all");
}

#[test]
fn lossy_streams_need_under_two_copies() {
    let (mut world, hosts) = subscribers(3, 200, &Config::default(), 100);
    let mut publish_some = |n: usize| {
        for i in 0..n {
            publish(&mut world, hosts[i % 10], Class::Urgent);
            world.run_for(Span::millis(5));
        }
        world.run_for(Span::secs(1));
        // With about one seed in eight, the last repair takes longer than a second.
        let complete = world.run_until(Span::secs(4), |world| world.observer.at.values().all(|got| got.len() == 199));
        assert!(complete.is_some(), "all members receive all rumors");
        world.observer.copies
    };
    let before = publish_some(200);
    let per_rumor = (publish_some(400) - before) as f64 / 400.0 / 199.0;
    assert!(per_rumor < 2.0, "{per_rumor} copies of each at each node");
}

#[test]
fn cut_branches_are_repaired() {
    let (mut world, hosts) = subscribers(2, 60, &Config::default(), 0);
    let source = hosts[0];
    for _ in 0..60 {
        publish(&mut world, source, Class::Urgent);
        world.run_for(Span::millis(10));
    }
    // A sixth of the members crash without a sign. Most of them have forwarded rumors to others.
    for host in &hosts[50..] {
        world.crash(*host, Death::Silent);
    }
    let begin = world.now();
    let mut ids = Vec::new();
    for _ in 0..100 {
        ids.push((publish(&mut world, source, Class::Urgent), world.now()));
        world.run_for(Span::millis(10));
    }
    world.run_for(Span::secs(2));
    let slowest = |from: usize| ids[from..].iter().map(|(id, at)| *times(&world, *id, *at).last().expect("one")).max();
    for (id, _) in &ids {
        assert_eq!(times(&world, *id, begin).len(), 49, "{id}");
    }
    assert!(slowest(0) <= Some(400_000), "{:?} us at worst", slowest(0));
    assert!(slowest(60) <= Some(3_000), "{:?} us once the tree is repaired", slowest(60));
}

/// Measures `runs` rumors of a stream among 100 members that are 2 ms apart. Without loss, all have a rumor after 8 ms.
fn measure(rate: u32, runs: u32, loss_permille: u32) -> rumors::Row {
    let mut setup = rumors::Setup::new(Class::Urgent, Profile::Lan);
    (setup.base.nodes, setup.runs.count) = (100, runs);
    (setup.base.link.latency, setup.base.link.loss_permille) = (Latency::Constant(Span::millis(2)), loss_permille);
    stream::run_at(&setup, rate, &|_, _| ()).expect("a good setup").0
}

#[test]
fn a_little_loss_at_most_triples_the_tail() {
    for (rate, runs) in [(1, 50), (100, 200), (1_000, 300), (10_000, 1_000)] {
        let row = measure(rate, runs, 10);
        assert!(row.all_ms.p99 <= 24.0 && row.copies.mean <= 1.1 && row.missed == 0, "{rate} a second: {row:?}");
    }
}

#[test]
fn pruning_cuts_nobody_off_a_dense_stream() {
    // A member that is cut off from the tree waits for a digest, which takes about a gossip interval.
    let row = measure(3_000, 900, 0);
    assert!(row.all_ms.max <= 24.0 && row.missed == 0, "{row:?}");
}

#[test]
fn the_last_rumor_is_repaired_within_round_trips() {
    let (mut world, hosts) = subscribers(4, 2, &Config::default(), 0);
    let (source, receiver) = (hosts[0], hosts[1]);
    for burst in 0..20 {
        for _ in 0..10 {
            publish(&mut world, source, Class::Urgent);
            world.run_for(Span::millis(1));
        }
        // The last rumor and the first probe are lost. The second probe leaves after 3.1 ms.
        world.network.cut(source, receiver);
        let (begin, last) = (world.now(), publish(&mut world, source, Class::Urgent));
        world.run_for(Span::millis(2));
        world.network.heal();
        // The first request is lost, and then the answer to the second, which leaves 1.6 ms later.
        world.network.cut(receiver, source);
        world.run_for(Span::millis(2));
        world.network.heal();
        world.network.cut(source, receiver);
        world.run_for(Span::millis(2));
        world.network.heal();
        world.run_for(Span::millis(300));
        let times = times(&world, last, begin);
        assert!(matches!(times[..], [6_000..=10_000]), "burst {burst}: {times:?} us");
    }
}

#[test]
fn only_a_pause_in_a_stream_causes_probes() {
    let datagrams_per_rumor = |gap: Span| {
        let (mut world, hosts) = subscribers(5, 2, &Config::default(), 0);
        let before = world.tally().sent;
        for _ in 0..1_000 {
            publish(&mut world, hosts[0], Class::Urgent);
            world.run_for(gap);
        }
        (world.tally().sent - before) as f64 / 1_000.0
    };
    let (dense, sparse) = (datagrams_per_rumor(Span::millis(1)), datagrams_per_rumor(Span::millis(4)));
    // The dense stream has no probes, but the polls and reports of its link.
    assert!(dense < 1.15 && (2.9..3.2).contains(&sparse), "{dense} and {sparse}");
}
