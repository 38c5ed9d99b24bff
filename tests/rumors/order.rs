//! Tests subscriptions that ask for rumors in the order in which they were published.

use bruit::{Class, Config, Limits, Order, RumorId, Span};
use bruit_sim::{Latency, Link};

use super::support::{Cluster, publish, subscribers_with};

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
