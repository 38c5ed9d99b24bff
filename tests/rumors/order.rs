//! Tests subscriptions that ask for rumors in the order in which they were published.

use std::net::SocketAddr;

use bruit::{BootId, Class, Config, Event, Identity, Instant, Limits, Node, Order, Publication, RumorId, Span, Topic};
use bruit_sim::{Latency, Link};

use super::support::{Cluster, TOPIC, publish, subscribers_with};
use crate::common::params::params_with;

fn limits() -> Limits {
    Limits { origins: 8, rumors: 1_024, rumor_window: 256, ..Limits::for_members(40) }
}

/// Returns whether every host received the rumors of one publisher in the order of their sequence numbers.
fn in_order(world: &Cluster, id: RumorId) -> bool {
    world.observer.order.values().all(|heard| {
        let from_it: Vec<u64> = heard.iter().filter(|h| h.origin == id.origin).map(|h| h.sequence).collect();
        from_it.is_sorted()
    })
}

#[test]
fn origin_order_survives_reordering_and_loss() {
    for (order, seed) in [(Order::Origin, 1), (Order::Arrival, 1)] {
        let (mut world, hosts) = subscribers_with(seed, 30, &Config::default(), &limits(), 200, order);
        world.network.set_all(Link {
            latency: Latency::Uniform(Span::micros(50), Span::millis(20)),
            loss_permille: 100,
            ..Link::default()
        });
        let mut last = None;
        for n in 0..200 {
            last = Some(publish(&mut world, hosts[n % 2], if n % 3 == 0 { Class::Normal } else { Class::Urgent }));
            world.run_for(Span::millis(3));
        }
        world.run_for(Span::secs(5));
        let receipts: Vec<usize> = world.observer.at.values().map(Vec::len).collect();
        assert_eq!(receipts, vec![29; 200], "each of the 29 others receives each rumor");
        let sorted = in_order(&world, last.expect("some were published"));
        assert_eq!(sorted, order == Order::Origin, "{order:?}: only Order::Origin keeps the order on such links");
    }
}

#[test]
fn a_closed_gap_releases_more_rumors_than_there_is_room_for_events() {
    let (mut world, hosts) =
        subscribers_with(1, 2, &Config::default(), &Limits { events: 16, ..limits() }, 0, Order::Origin);
    world.network.set_link(hosts[0], hosts[1], Link { loss_permille: 1_000, ..Link::default() });
    let first = publish(&mut world, hosts[0], Class::Urgent);
    world.network.set_link(hosts[0], hosts[1], Link::default());
    (0..200).for_each(|_| _ = publish(&mut world, hosts[0], Class::Urgent));
    world.run_for(Span::secs(5));
    assert!(world.observer.at.len() == 201 && in_order(&world, first), "{} arrived", world.observer.at.len());
}

/// Two bare nodes. The first rumor arrives last, and more follow while its successors are released.
#[test]
fn a_closed_gap_is_released_in_steps() {
    const HELD: u64 = 3_000;
    for leaves in [false, true] {
        let mut pair = Pair::new();
        let first = pair.publish();
        for _ in 0..HELD {
            let datagrams = pair.publish();
            assert_eq!(pair.receive(&datagrams), 0);
        }
        assert_eq!(pair.receive(&first), 1 + 256, "the call takes one step");
        let newer = pair.publish();
        assert_eq!(pair.receive(&newer), 2, "a newer rumor waits, and releases two");
        if leaves {
            pair.nodes[1].leave(pair.now).expect("it is a member");
        }
        for _ in 0..HELD / 256 {
            assert!(pair.nodes[1].poll_timeout().is_none_or(|due| due <= pair.now));
            pair.nodes[1].tick(pair.now);
            assert!(pair.receive(&[]) <= 256 || leaves);
        }
        assert_eq!(pair.delivered, (1..=HELD + 2).collect::<Vec<_>>());
    }
}

/// A publisher and a subscriber, with the sequence numbers that it has delivered.
struct Pair {
    nodes: [Node; 2],
    now: Instant,
    delivered: Vec<u64>,
}

fn addr(host: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, 1 + host as u8], 4100))
}

impl Pair {
    fn new() -> Self {
        let (limits, now) = (Limits { rumors: 8_192, ..Limits::default() }, Instant::ZERO);
        let nodes = [0, 1].map(|host| {
            let (name, boot) = (format!("n{host}").parse().expect("a name"), BootId::from_u64(1 + host as u64));
            let identity = Identity { name, cluster: "order", addr: addr(host), boot, zone: "", tags: &[] };
            let mut node = Node::new(params_with(&Config::default(), &limits), &identity, 1, now).expect("valid");
            node.subscribe(now, None, Order::Origin).expect("room");
            node.join(now, &[addr(0)][..host]).expect("it is idle");
            node
        });
        let mut pair = Self { nodes, now, delivered: Vec::new() };
        for host in (0..6_000).map(|turn| turn % 2) {
            pair.now += Span::millis(1);
            pair.nodes[host].tick(pair.now);
            pair.sent_by(host).iter().for_each(|bytes| pair.nodes[1 - host].receive(pair.now, addr(host), bytes));
        }
        pair
    }

    fn sent_by(&mut self, host: usize) -> Vec<Vec<u8>> {
        let mut buf = [0; 1_500];
        std::iter::from_fn(|| self.nodes[host].poll_transmit(self.now, &mut buf).map(|sent| buf[..sent.len].to_vec()))
            .collect()
    }

    /// Returns the datagrams that carry a new rumor.
    fn publish(&mut self) -> Vec<Vec<u8>> {
        self.now += Span::micros(100);
        let publication = Publication { topic: Topic::new(TOPIC), class: Class::Urgent, payload: b"" };
        self.nodes[0].publish(self.now, publication).expect("there is room");
        self.sent_by(0)
    }

    /// Passes datagrams to the subscriber, and returns the number of its new deliveries.
    fn receive(&mut self, datagrams: &[Vec<u8>]) -> usize {
        datagrams.iter().for_each(|bytes| self.nodes[1].receive(self.now, addr(0), bytes));
        let (before, events) = (self.delivered.len(), std::iter::from_fn(|| self.nodes[1].poll_event()));
        let rumors = events.filter_map(|event| if let Event::Rumor(rumor) = event { Some(rumor) } else { None });
        self.delivered.extend(rumors.map(|rumor| rumor.id.sequence));
        self.delivered.len() - before
    }
}
