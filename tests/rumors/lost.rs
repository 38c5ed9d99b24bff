//! Tests rumors that no member stores any more. A member that missed them must report exactly their sequence numbers as
//! lost.

use bruit::{Class, Config, Limits, Order, Publication, Span, Topic};
use bruit_sim::{Latency, Link, Spec};

use super::support::{TOPIC, publish, subscribers, subscribers_with};
use crate::common::params::params_with;

#[test]
fn short_partitions_lose_nothing() {
    let (mut world, hosts) = subscribers(1, 40, &Config::default(), 0);
    let (alone, others) = (hosts[7], hosts.iter().copied().filter(|h| *h != hosts[7]).collect::<Vec<_>>());
    world.network.partition(&[&[alone], &others]);
    for n in 0..100 {
        publish(&mut world, others[n % 5], Class::Urgent);
        world.run_for(Span::millis(200));
    }
    world.network.heal();
    world.run_for(Span::secs(20));
    assert!(world.observer.lost.is_empty(), "{:?}", world.observer.lost);
    assert_eq!(world.observer.order.get(&alone).map(Vec::len), Some(100), "all rumors of the partition");
}

#[test]
fn long_partitions_report_exact_losses() {
    let config = Config { rumor_retention: std::time::Duration::from_secs(5), ..Config::default() };
    let (mut world, hosts) = subscribers(2, 40, &config, 0);
    let (alone, others) = (hosts[7], hosts.iter().copied().filter(|h| *h != hosts[7]).collect::<Vec<_>>());
    publish(&mut world, others[0], Class::Urgent);
    world.run_for(Span::secs(3));
    world.network.partition(&[&[alone], &others]);
    for _ in 0..30 {
        publish(&mut world, others[0], Class::Urgent);
        world.run_for(Span::millis(500));
    }
    // In these 10 seconds, the other members finish spreading the rumors. They also drop all of them, because they keep
    // rumors for only 5 seconds.
    world.run_for(Span::secs(10));
    world.network.heal();
    world.run_for(Span::secs(60));
    assert_eq!(world.observer.lost, [(alone, 2, 31)]);
    let id = publish(&mut world, others[0], Class::Urgent);
    world.run_for(Span::secs(2));
    assert_eq!((id.sequence, world.observer.at[&id].len()), (32, 39), "the next rumor reaches all");
}

#[test]
fn long_gaps_close_quickly() {
    let limits = Limits { rumors: 8_192, rumor_bytes: 1 << 20, rumor_window: 8_192, ..Limits::for_members(8) };
    let (mut world, hosts) = subscribers_with(4, 4, &Config::default(), &limits, 0, Order::Arrival);
    world.network.partition(&[&[hosts[3]], &hosts[..3]]);
    // The partition lasts only 0.3 s, which is too short for a suspicion.
    for _ in 0..6_000 {
        publish(&mut world, hosts[0], Class::Urgent);
        world.run_for(Span::micros(50));
    }
    world.network.heal();
    // The member lacks 6,000 rumors, and a request names at most 256, so it needs 24 requests. If it sent only one
    // request per gossip interval, this would take 2.4 s.
    world.run_for(Span::millis(800));
    assert_eq!(world.observer.order.get(&hosts[3]).map(Vec::len), Some(6_000));
    assert!(world.observer.lost.is_empty());
}

#[test]
fn a_returning_member_outruns_the_evictions() {
    for (nodes, every_us, rumor_window) in [(2, 1_000, 32_768), (3, 400, 32_768), (8, 1_000, 32_768), (3, 1_000, 8_192)]
    {
        let limits = Limits { rumors: 8_192, rumor_bytes: 1 << 21, rumor_window, ..Limits::for_members(16) };
        let (mut world, hosts) = subscribers_with(4, nodes, &Config::default(), &limits, 0, Order::Arrival);
        world.network.set_all(Link { latency: Latency::Constant(Span::millis(20)), ..Link::default() });
        world.run_for(Span::secs(30));
        world.network.partition(&[&hosts[1..2]]);
        let mut evicted_at_return = None;
        for sequence in 1..=24_000 {
            if sequence == 10_000 {
                world.network.heal();
            }
            publish(&mut world, hosts[0], Class::Urgent);
            world.run_for(Span::micros(every_us));
            if world.observer.order.contains_key(&hosts[1]) {
                evicted_at_return.get_or_insert(sequence - u64::from(limits.rumors));
            }
        }
        world.run_for(Span::secs(5));
        let missed = 24_000 - world.observer.order[&hosts[1]].len() as u64;
        // Rumors that are evicted in the first second may be lost.
        let needless = missed - evicted_at_return.expect("it has returned");
        assert!(
            needless * every_us < 1_000_000,
            "{nodes} nodes, a rumor in {every_us} µs: {needless} stored rumors were missed"
        );
    }
}

#[test]
fn losses_beyond_the_digest_are_reported() {
    let limits = Limits { rumors: 70_000, rumor_bytes: 1 << 23, rumor_window: 1_024, ..Limits::for_members(8) };
    let (mut world, hosts) = subscribers_with(5, 3, &Config::default(), &limits, 0, Order::Arrival);
    let (alone, first) = (hosts[2], publish(&mut world, hosts[0], Class::Urgent));
    world.run_for(Span::secs(1));
    world.network.partition(&[&[alone], &hosts[..2]]);
    for n in 0..72_000 {
        publish(&mut world, hosts[0], Class::Urgent);
        if n % 20 == 0 {
            world.run_for(Span::millis(10));
        }
    }
    // In these 5 seconds, the other members finish spreading the rumors.
    world.run_for(Span::secs(5));
    world.network.heal();
    // Members store rumors for much longer than this. So the loss is reported because the rumors were dropped to make
    // room, not because they are too old.
    world.run_for(Span::secs(20));
    let gone = 72_001 - 70_000;
    let lost: Vec<_> = world.observer.lost.iter().filter(|(host, ..)| *host == alone).collect();
    assert_eq!((first.sequence, lost.first().map(|(_, from, _)| *from)), (1, Some(2)), "{lost:?}");
    let lost: u64 = lost.iter().map(|(_, from, to)| to - from + 1).sum();
    let heard = world.observer.order.get(&alone).map_or(0, Vec::len) as u64;
    assert_eq!((lost, lost + heard), (gone - 1, 72_001));
}

#[test]
fn evicted_rumors_are_reported_lost() {
    let limits = Limits { origins: 8, rumors: 64, rumor_window: 256, ..Limits::for_members(24) };
    let (mut world, hosts) = subscribers_with(3, 20, &Config::default(), &limits, 0, Order::Origin);
    let (alone, others) = (hosts[7], hosts.iter().copied().filter(|h| *h != hosts[7]).collect::<Vec<_>>());
    world.network.partition(&[&[alone], &others]);
    for _ in 0..200 {
        publish(&mut world, others[0], Class::Urgent);
        world.run_for(Span::millis(20));
    }
    world.network.heal();
    world.run_for(Span::secs(20));
    let lost = &world.observer.lost;
    assert!(lost.iter().all(|(host, ..)| *host == alone) && !lost.is_empty(), "{lost:?}");
    let lost: u64 = lost.iter().map(|(_, from, to)| to - from + 1).sum();
    let heard = world.observer.order.get(&alone).map_or(0, Vec::len) as u64;
    assert!(lost + heard == 200 && heard >= 60, "{heard} heard, {lost} reported lost");
}

#[test]
fn oversized_rumors_do_not_block_others() {
    let (mut world, hosts) = subscribers(5, 3, &Config::default(), 0);
    let limits = Limits { rumor_payload: 64, ..Limits::for_members(8) };
    let params = params_with(&Config::default(), &limits);
    let seed = world.addr(hosts[0]);
    let small = world.start(&Spec::new("small", params), &[seed]).expect("a good spec");
    world.subscribe(small, None, Order::Origin).expect("room");
    world.run_for(Span::secs(5));
    // The second rumor is urgent and arrives first. It must wait for the first one, because rumors are delivered in
    // order.
    let long = Publication { topic: Topic::new(TOPIC), class: Class::Bulk, payload: &[7; 100] };
    let long = world.publish(hosts[0], long).expect("taken");
    let next = publish(&mut world, hosts[0], Class::Urgent);
    world.run_for(Span::secs(5));
    assert_eq!(world.observer.lost, [(small, long.sequence, long.sequence)]);
    assert_eq!(world.observer.order.get(&small), Some(&vec![next]));
}
