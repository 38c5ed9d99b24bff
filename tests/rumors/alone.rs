//! Tests a node that publishes while no other member can hear it.

use bruit::{Class, Config, Limits, Order, Span};
use bruit_sim::{Death, Spec};

use super::support::{publish, publish_waiting, subscribers_with};
use crate::common::params::params_with;

fn limits() -> Limits {
    Limits { rumors: 256, ..Limits::for_members(8) }
}

#[test]
fn a_founder_accepts_any_number_of_rumors() {
    for &class in Class::ALL {
        let (mut world, hosts) = subscribers_with(1, 1, &Config::default(), &limits(), 0, Order::Arrival);
        for n in 0..2_000 {
            publish(&mut world, hosts[0], class);
            // The first half comes at once.
            world.run_for(Span::millis(if n < 1_000 { 0 } else { 5 }));
        }
        world.run_for(Span::secs(1));
        let spec = Spec::new("late", params_with(&Config::default(), &limits()));
        let late = world.start(&spec, &[world.addr(hosts[0])]).expect("a good spec");
        world.subscribe(late, None, Order::Origin).expect("room");
        let joined = world.run_until(Span::secs(5), |world| world.running().all(|(_, node)| node.members_up() == 2));
        assert!(joined.is_some(), "it joins");
        let next = publish(&mut world, hosts[0], class);
        world.run_for(Span::secs(5));
        assert_eq!((&world.observer.order[&late][..], &world.observer.lost[..]), (&[next][..], &[][..]), "{class:?}");
    }
}

#[test]
fn the_last_survivor_accepts_any_number_of_rumors() {
    for &class in Class::ALL {
        let (mut world, hosts) = subscribers_with(1, 3, &Config::default(), &limits(), 0, Order::Arrival);
        world.leave(hosts[1]).expect("it leaves");
        world.crash(hosts[2], Death::Refusing);
        world.run_for(Span::secs(30));
        let last = (0..2_000).map(|_| publish(&mut world, hosts[0], class)).last();
        assert_eq!(last.map(|id| id.sequence), Some(2_000));
    }
}

#[test]
fn rumors_of_a_node_that_was_cut_off_are_delivered_or_reported() {
    let (mut world, hosts) = subscribers_with(1, 3, &Config::default(), &limits(), 0, Order::Origin);
    world.network.partition(&[&hosts[..1], &hosts[1..]]);
    for _ in 0..2_000 {
        publish_waiting(&mut world, hosts[0], Class::Bulk);
        world.run_for(Span::millis(20));
    }
    world.network.heal();
    world.run_for(Span::secs(20));
    for host in &hosts[1..] {
        let lost: u64 =
            world.observer.lost.iter().filter(|(at, ..)| at == host).map(|(_, from, to)| to - from + 1).sum();
        assert_eq!((lost, world.observer.order[host].len()), (2_000 - 256, 256));
    }
}
