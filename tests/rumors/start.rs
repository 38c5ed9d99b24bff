//! Tests which rumor of each publisher is the first that a new member delivers.

use bruit::{Class, Config, Order, Phase, RumorStart, Span};
use bruit_sim::Spec;

use super::support::{Cluster, publish, subscribers};
use crate::common::params::params_with;

#[test]
fn joiners_start_where_configured() {
    for (start, expected) in [(RumorStart::Now, 60), (RumorStart::Retained, 110)] {
        let config = Config { rumor_start: start, ..Config::default() };
        let (mut world, hosts) = subscribers(1, 30, &config, 0);
        for n in 0..50 {
            publish(&mut world, hosts[n % 3], Class::Urgent);
            world.run_for(Span::millis(50));
        }
        world.run_for(Span::secs(4));
        let params = params_with(&config, world.node(hosts[0]).expect("it runs").params().limits());
        let seeds = [world.addr(hosts[9])];
        let joiner = world.start(&Spec::new("late", params), &seeds).expect("a good spec");
        world.subscribe(joiner, None, Order::Origin).expect("room");
        let joined = world.run_until(Span::secs(5), |world| world.node(joiner).is_some_and(|n| n.members_up() == 31));
        assert!(joined.is_some(), "it joins");
        for n in 0..60 {
            publish(&mut world, hosts[n % 3], Class::Urgent);
            world.run_for(Span::millis(20));
        }
        world.run_for(Span::secs(10));
        assert_eq!(world.observer.order.get(&joiner).map(Vec::len), Some(expected), "{start:?}");
        assert!(world.observer.lost.is_empty(), "{:?}", world.observer.lost);
    }
}

#[test]
fn members_that_join_together_miss_nothing_of_the_first_burst() {
    for seed in 1..=10 {
        let (mut world, hosts) = subscribers(seed, 1, &Config::default(), 0);
        let params = world.node(hosts[0]).expect("it runs").params().clone();
        let seeds = [world.addr(hosts[0])];
        let joiners = ["a", "b", "c", "d", "e"].map(|name| {
            let joiner = world.start(&Spec::new(name, params.clone()), &seeds).expect("a good spec");
            world.subscribe(joiner, None, Order::Arrival).expect("room");
            joiner
        });
        let is_joined = |world: &Cluster, host: &_| world.node(*host).is_some_and(|node| node.phase() == Phase::Joined);
        assert!(world.run_until(Span::secs(5), |world| joiners.iter().all(|host| is_joined(world, host))).is_some());
        // A round trip takes 200 µs.
        world.run_for(Span::micros(250));
        for _ in 0..200 {
            publish(&mut world, hosts[0], Class::Bulk);
        }
        world.run_for(Span::secs(10));
        assert_eq!(joiners.map(|host| world.observer.order.get(&host).map_or(0, Vec::len)), [200; 5], "seed {seed}");
    }
}

#[test]
fn rumors_from_before_the_join_are_not_late() {
    for start in [RumorStart::Now, RumorStart::Retained] {
        let config = Config { rumor_start: start, ..Config::default() };
        let (mut world, hosts) = subscribers(1, 5, &config, 0);
        for _ in 0..20 {
            publish(&mut world, hosts[0], Class::Urgent);
            world.run_for(Span::secs(1));
        }
        let params = world.node(hosts[0]).expect("it runs").params().clone();
        let seeds = [world.addr(hosts[1])];
        let joiner = world.start(&Spec::new("late", params), &seeds).expect("a good spec");
        for _ in 0..10 {
            world.run_for(Span::secs(1));
            publish(&mut world, hosts[0], Class::Urgent);
        }
        world.run_for(Span::secs(10));
        let node = world.node(joiner).expect("it runs");
        assert!(node.counters().rumors_new > 10, "{start:?}: it has fetched earlier rumors");
        assert_eq!(node.histograms().rumor_age[Class::Urgent as usize].summary().count, 10, "{start:?}");
    }
}
