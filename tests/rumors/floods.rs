//! Tests flow control: members publish as fast as they may, and all datagrams share one wire.

use bruit::{Class, Config, Input, Instant, Limits, Node, Order, Publication, Span, Topic};
use bruit_sim::{Bounds, Fate, HostId, Spec};

use super::support::{Cluster, TOPIC, publish, subscribers_with, times};
use crate::common::clusters::{formed, in_zone, short_link};
use crate::common::params::params_with;

const MEMBERS: u32 = 9;
/// The bytes that can wait for the wire. Further datagrams are lost.
const QUEUE_BYTES: usize = 200_000;
/// The headers of Ethernet, IP and UDP.
const HEADER_BYTES: usize = 42;

/// Returns a cluster with the default room for rumors, whose members deliver them in this order.
fn cluster(config: &Config, order: Order) -> (Cluster, Vec<HostId>) {
    subscribers_with(1, MEMBERS, config, &Limits::for_members(MEMBERS), 0, order)
}

fn share_one_wire(world: &mut Cluster, megabits_per_second: u64) {
    let time_for = move |bytes: usize| Span::nanos(bytes as u64 * 8_000 / megabits_per_second);
    let mut busy_until = Instant::ZERO;
    world.meddle(Some(Box::new(move |passing| {
        let wait = busy_until.since(passing.at);
        if wait > time_for(QUEUE_BYTES) {
            return Fate::Drop;
        }
        busy_until = passing.at + wait + time_for(passing.bytes.len() + HEADER_BYTES);
        Fate::Delay(busy_until.since(passing.at))
    })));
}

/// The rumors of each publisher. They take the classes in turn.
struct Flood<'a> {
    classes: &'a [Class],
    count: usize,
    payload: &'a [u8],
}

impl Flood<'_> {
    /// Publishes until the node refuses, as an event loop does.
    fn publish_some(&self, node: &mut Node, now: Instant) {
        for nth in node.counters().rumors_published as usize..self.count {
            let class = self.classes[nth % self.classes.len()];
            let publication = Publication { topic: Topic::new(TOPIC), class, payload: self.payload };
            if node.handle_input(now, Input::Publish(publication)).is_err() {
                return;
            }
        }
    }

    /// Runs until all members have all rumors, but at most for the time `within`. Returns how many deliveries are missing.
    fn run(&self, world: &mut Cluster, publishers: &[HostId], within: Span) -> usize {
        let (all, end) = (publishers.len() * self.count * (MEMBERS as usize - 1), world.now() + within);
        loop {
            let missing = all - world.observer.order.values().map(Vec::len).sum::<usize>();
            if missing == 0 || world.now() >= end {
                return missing;
            }
            for host in publishers {
                world.call(*host, |node, now| self.publish_some(node, now));
                world.input(*host, Input::Tick).expect("a tick is never refused");
            }
            world.run_for(Span::micros(500));
        }
    }
}

#[test]
fn floods_of_any_class_lose_nothing_on_a_shared_wire() {
    for classes in [&[Class::Urgent][..], &[Class::Normal], &[Class::Bulk], Class::ALL] {
        let (mut world, hosts) = cluster(&Config::default(), Order::Origin);
        share_one_wire(&mut world, 100);
        // One copy for each member takes 2.5 s on the wire.
        let missing = Flood { classes, count: 500, payload: &[7; 900] }.run(&mut world, &hosts[..8], Span::secs(10));
        assert_eq!((missing, world.observer.lost.len(), world.observer.suspicions), (0, 0, 0), "{classes:?}");
    }
}

#[test]
fn a_full_window_waits_for_no_gossip_round() {
    for class in [Class::Normal, Class::Bulk] {
        let (mut world, hosts) = cluster(&Config::default(), Order::Origin);
        // These are more than ten of the first windows. Only the first and the last rumors may wait for a round.
        let flood = Flood { classes: &[class], count: 2_000, payload: &[7; 64] };
        assert_eq!(flood.run(&mut world, &hosts[..1], Span::millis(400)), 0, "{class:?}");
    }
}

#[test]
fn urgent_rumors_overtake_a_backlog_of_bulk_ones() {
    let (mut world, hosts) = cluster(&Config { bytes_per_second: 2_000_000, ..Config::default() }, Order::Arrival);
    // The budget needs about two seconds for these.
    let bulk = Publication { topic: Topic::new(TOPIC), class: Class::Bulk, payload: &[7; 900] };
    (0..800).for_each(|_| _ = world.publish(hosts[0], bulk).expect("the store has room"));
    world.run_for(Span::millis(600));
    let (begin, id) = (world.now(), publish(&mut world, hosts[0], Class::Urgent));
    world.run_for(Span::millis(20));
    assert_eq!(times(&world, id, begin).len(), MEMBERS as usize - 1);
}

#[test]
fn urgent_rumors_overtake_a_burst_of_bulk_ones_in_a_cluster_with_zones() {
    let params =
        params_with(&Config { bytes_per_second: 2_000_000, ..Config::default() }, &Limits::for_members(MEMBERS));
    let zone = |n| if n + 1 < MEMBERS { "eu" } else { "us" };
    let specs: Vec<Spec> = (0..MEMBERS).map(|n| in_zone(&format!("n{n}"), zone(n), &params)).collect();
    let (mut world, hosts): (Cluster, _) = formed(1, Bounds { events: 0, ..Bounds::default() }, short_link(0), &specs);
    hosts.iter().for_each(|host| world.subscribe(*host, None, Order::Arrival).expect("room"));
    let bulk = Publication { topic: Topic::new(TOPIC), class: Class::Bulk, payload: &[7; 900] };
    (0..800).for_each(|_| _ = world.publish(hosts[0], bulk).expect("the store has room"));
    let (begin, id) = (world.now(), publish(&mut world, hosts[0], Class::Urgent));
    world.run_for(Span::millis(20));
    assert_eq!(times(&world, id, begin).len(), MEMBERS as usize - 1);
    world.run_for(Span::secs(10));
    assert!(hosts[1..].iter().all(|host| world.observer.order[host].len() == 801));
}
