//! Tests new members that learn of an origin only after their first walk. They must report the losses from after their
//! start, and none from before it.

use std::time::Duration;

use bruit::extensions::ExtensionKind;
use bruit::sim::{Fate, HostId, Passing, Spec};
use bruit::wire::Section;
use bruit::{Class, Config, Limits, Order, Params, RumorStart, Span};

use super::support::{Cluster, cluster_with, publish};

fn config(rumor_start: RumorStart) -> Config {
    Config { rumor_retention: Duration::from_secs(5), rumor_start, ..Config::default() }
}

fn limits() -> Limits {
    Limits { rumors: 256, rumor_window: 256, ..Limits::for_members(8) }
}

/// Publishes `count` rumors with a pause after each. Returns the sequence number of the last.
fn publish_many(world: &mut Cluster, host: HostId, count: u64, pause_ms: u64) -> u64 {
    let publish_one = |_| {
        let id = publish(world, host, Class::Urgent);
        world.run_for(Span::millis(pause_ms));
        id.sequence
    };
    (0..count).map(publish_one).fold(0, u64::max)
}

/// Returns the sequence numbers above `after` that a host has delivered, and all that it has reported as lost.
fn outcome(world: &Cluster, host: HostId, after: u64) -> (Vec<u64>, Vec<u64>) {
    let delivered = world.observer.order.get(&host).into_iter().flatten().map(|id| id.sequence).filter(|n| *n > after);
    let lost = world.observer.lost.iter().filter(|(at, ..)| *at == host).flat_map(|(_, from, to)| *from..=*to);
    (delivered.collect(), lost.collect())
}

/// Makes members look like earlier builds, which never say where the rumors of an origin begin.
fn drop_answers(passing: &Passing<'_>) -> Fate {
    let is_answer = |section| matches!(section, Section::Unknown(code) if code == ExtensionKind::RumorStart.code());
    if passing.sections().into_iter().flatten().any(is_answer) { Fate::Drop } else { Fate::Pass }
}

#[test]
fn a_founder_that_meets_its_cluster_reports_nothing_from_before_its_start() {
    // Rumors before the start, the pause after each in milliseconds, and the silence after the last in seconds.
    for (count, pause_ms, silence) in [(20, 100, 10), (60, 200, 0), (1_000, 10, 10), (1_000, 20, 0)] {
        for (rumor_start, are_older) in
            [(RumorStart::Now, false), (RumorStart::Retained, false), (RumorStart::Now, true)]
        {
            let (mut world, hosts) = cluster_with(1, 3, &config(rumor_start), &limits(), 0, Order::Arrival);
            if are_older {
                world.meddle(Some(Box::new(drop_answers)));
            }
            let before = publish_many(&mut world, hosts[0], count, pause_ms);
            world.run_for(Span::secs(silence) + Span::millis(200));
            let spec = Spec::new("late", Params::new(&config(rumor_start), &limits()).expect("consistent"));
            let late = world.start(&spec, &[]).expect("a good spec");
            world.subscribe(late, None, Order::Origin).expect("room");
            world.run_for(Span::millis(200));
            world.join(late, &[world.addr(hosts[1])]);
            let last = publish_many(&mut world, hosts[0], 30, 100);
            world.run_for(Span::secs(10));
            let expected = ((before + 1..=last).collect(), Vec::new());
            assert_eq!(outcome(&world, late, before), expected, "{count}, {silence} s, {rumor_start:?}, {are_older}");
        }
    }
}

#[test]
fn a_node_that_joins_during_a_partition_reports_only_later_losses() {
    // With 1,000 rumors, those from the time of the join have left the store of the origin.
    for (during, loss_permille) in [(0, 0), (40, 0), (1_000, 0), (40, 100)] {
        let config = config(RumorStart::Now);
        let (mut world, hosts) = cluster_with(2, 3, &config, &limits(), loss_permille, Order::Arrival);
        publish_many(&mut world, hosts[0], 10, 100);
        let spec = Spec::new("late", Params::new(&config, &limits()).expect("consistent"));
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        let before = publish_many(&mut world, hosts[0], 500, 20);
        world.run_for(Span::secs(1));
        let late = world.start(&spec, &[world.addr(hosts[1])]).expect("a good spec");
        world.network.partition(&[&hosts[..1], &[hosts[1], hosts[2], late]]);
        world.subscribe(late, None, Order::Origin).expect("room");
        world.run_for(Span::secs(3));
        publish_many(&mut world, hosts[0], during, 20);
        world.run_for(Span::secs(10));
        world.network.heal();
        world.run_for(Span::secs(40));
        let next = publish_many(&mut world, hosts[0], 1, 3_000);
        assert_eq!(outcome(&world, late, 0), (vec![next], (before + 1..next).collect()), "{during}, {loss_permille}");
    }
}
