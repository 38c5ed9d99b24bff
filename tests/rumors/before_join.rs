//! Tests new members that learn of an origin only after their first walk. They must report the losses from after their
//! start, and none from before it.

use std::time::Duration;

use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::Section;
use bruit::{Class, Config, Limits, Order, RumorStart, Span};
use bruit_sim::{Death, Fate, HostId, Passing, Spec};

use super::support::{Cluster, subscribers_with};
use crate::common::params::params_with;

fn config(rumor_start: RumorStart) -> Config {
    Config { rumor_retention: Duration::from_secs(5), rumor_start, ..Config::default() }
}

fn limits() -> Limits {
    Limits { rumors: 256, rumor_window: 256, ..Limits::for_members(8) }
}

/// Publishes `count` rumors with a pause after each. Returns the sequence number of the last.
fn publish_many(world: &mut Cluster, host: HostId, count: u64, pause_ms: u64) -> u64 {
    let publish_one = |_| {
        let id = super::support::publish_waiting(world, host, Class::Urgent);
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

/// Drops the answers that say where the rumors of an origin begin.
fn drop_answers(passing: &Passing<'_>) -> Fate {
    let is_answer = |section| matches!(section, Section::Unknown(code) if code == ExtensionKind::RumorStart.code());
    if passing.sections().into_iter().flatten().any(is_answer) { Fate::Drop } else { Fate::Pass }
}

#[test]
fn a_founder_that_meets_its_cluster_reports_nothing_from_before_its_start() {
    // Rumors before the start, the pause after each in milliseconds, and the silence after the last in seconds.
    for (count, pause_ms, silence) in [(20, 100, 10), (60, 200, 0), (1_000, 10, 10), (1_000, 20, 0)] {
        for (rumor_start, loses_answers) in
            [(RumorStart::Now, false), (RumorStart::Retained, false), (RumorStart::Now, true)]
        {
            let (mut world, hosts) = subscribers_with(1, 3, &config(rumor_start), &limits(), 0, Order::Arrival);
            if loses_answers {
                world.meddle(Some(Box::new(drop_answers)));
            }
            let before = publish_many(&mut world, hosts[0], count, pause_ms);
            world.run_for(Span::secs(silence) + Span::millis(200));
            let spec = Spec::new("late", params_with(&config(rumor_start), &limits()));
            let late = world.start(&spec, &[]).expect("a good spec");
            world.subscribe(late, None, Order::Origin).expect("room");
            world.run_for(Span::millis(200));
            world.join(late, &[world.addr(hosts[1])]);
            let last = publish_many(&mut world, hosts[0], 30, 100);
            world.run_for(Span::secs(10));
            let expected = ((before + 1..=last).collect(), Vec::new());
            assert_eq!(
                outcome(&world, late, before),
                expected,
                "{count}, {silence} s, {rumor_start:?}, {loses_answers}"
            );
        }
    }
}

#[test]
fn a_node_that_joins_during_a_partition_reports_only_later_losses() {
    // With 1,000 rumors, those from the time of the join have left the store of the origin.
    for (during, loss_permille) in [(0, 0), (40, 0), (1_000, 0), (40, 100)] {
        let config = config(RumorStart::Now);
        let (mut world, hosts) = subscribers_with(2, 3, &config, &limits(), loss_permille, Order::Arrival);
        publish_many(&mut world, hosts[0], 10, 100);
        let spec = Spec::new("late", params_with(&config, &limits()));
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

/// Starts a node that founds a cluster of its own. So it learns of all rumors only after its first walk.
fn found(world: &mut Cluster, name: &str, config: &Config, limits: &Limits) -> HostId {
    let spec = Spec::new(name, params_with(config, limits));
    let host = world.start(&spec, &[]).expect("a good spec");
    world.subscribe(host, None, Order::Origin).expect("room");
    host
}

/// Returns a cluster of three and a founder that has not met it. The first member has published rumors 1 to 20 before
/// the start of the founder, and 21 to 25 after it. All have expired.
fn founder_that_has_missed_five(config: &Config, limits: &Limits) -> (Cluster, Vec<HostId>, HostId) {
    let (mut world, hosts) = subscribers_with(3, 3, config, limits, 0, Order::Arrival);
    publish_many(&mut world, hosts[0], 20, 100);
    world.run_for(Span::secs(1));
    let late = found(&mut world, "late", config, limits);
    world.run_for(Span::secs(1));
    publish_many(&mut world, hosts[0], 5, 100);
    world.run_for(Span::from(config.rumor_retention) + Span::secs(1));
    (world, hosts, late)
}

#[test]
fn a_report_waits_for_a_late_answer_and_later_rumors_do_not() {
    // Retention in seconds, size of the store and of the window, and what ends the wait of the missing rumors.
    let cases = [(5, 256, 256, "the refusals"), (60, 64, 256, "an eviction"), (60, 256, 64, "the window")];
    for (retention, rumors, rumor_window, reason) in cases {
        let config = Config { rumor_retention: Duration::from_secs(retention), ..Config::default() };
        let (mut world, hosts, late) =
            founder_that_has_missed_five(&config, &Limits { rumors, rumor_window, ..limits() });
        world.meddle(Some(Box::new(drop_answers)));
        world.join(late, &[world.addr(hosts[1])]);
        world.run_for(Span::secs(1));
        let last = publish_many(&mut world, hosts[0], 100, 200);
        let (delivered, lost) = outcome(&world, late, 0);
        assert_eq!((delivered.last(), lost), (Some(&last), Vec::new()), "{reason}");
        world.meddle(None);
        world.run_for(Span::secs(2));
        let (delivered, lost) = outcome(&world, late, 0);
        assert_eq!([lost, delivered].concat(), Vec::from_iter(21..=last), "{reason}");
    }
}

#[test]
fn evicted_rumors_are_not_taken_for_expired_ones() {
    let config = Config::default();
    let (mut world, hosts) = subscribers_with(6, 3, &config, &Limits { rumors: 64, ..limits() }, 0, Order::Arrival);
    // Its own store has room for all, so it sees no reason for an eviction.
    let late = found(&mut world, "late", &config, &Limits::for_members(8));
    world.run_for(Span::secs(1));
    let last = publish_many(&mut world, hosts[0], 100, 10);
    world.meddle(Some(Box::new(drop_answers)));
    world.join(late, &[world.addr(hosts[1])]);
    world.run_for(Span::from(config.rumor_retention) / 2);
    world.meddle(None);
    world.run_for(Span::secs(10));
    let (delivered, lost) = outcome(&world, late, 0);
    assert!(!lost.is_empty());
    assert_eq!([lost, delivered].concat(), Vec::from_iter(1..=last));
}

#[test]
fn a_pause_does_not_use_up_the_wait_for_the_answer() {
    let (mut world, hosts, late) = founder_that_has_missed_five(&config(RumorStart::Now), &limits());
    world.meddle(Some(Box::new(drop_answers)));
    world.join(late, &[world.addr(hosts[1])]);
    while world.node(late).expect("it runs").counters().rumors_asked == 0 {
        world.run_for(Span::millis(10));
    }
    world.pause(late);
    world.run_for(Span::secs(600));
    world.meddle(None);
    world.resume(late);
    world.run_for(Span::secs(20));
    assert_eq!(outcome(&world, late, 0).1, Vec::from_iter(21..=25));
}

#[test]
fn losses_are_reported_if_the_answer_never_comes() {
    for (crashes, within_s) in [(true, 30), (false, 200)] {
        let (mut world, hosts, late) = founder_that_has_missed_five(&config(RumorStart::Now), &limits());
        world.meddle(Some(Box::new(drop_answers)));
        world.join(late, &[world.addr(hosts[1])]);
        world.run_for(Span::secs(20));
        assert_eq!(outcome(&world, late, 0).1, [0_u64; 0]);
        if crashes {
            world.crash(hosts[0], Death::Silent);
        }
        world.run_for(Span::secs(within_s));
        assert_eq!(outcome(&world, late, 0).1, Vec::from_iter(1..=25), "crashes: {crashes}");
    }
}

#[test]
fn an_end_shows_that_deferred_losses_are_old() {
    let config = config(RumorStart::Now);
    let (mut world, hosts) = subscribers_with(4, 3, &config, &limits(), 0, Order::Arrival);
    publish_many(&mut world, hosts[0], 20, 100);
    publish_many(&mut world, hosts[1], 300, 10);
    let late = found(&mut world, "late", &config, &limits());
    world.run_for(Span::secs(6));
    let origin = hosts[0];
    world
        .meddle(Some(Box::new(move |passing| if passing.from == origin { drop_answers(passing) } else { Fate::Pass })));
    world.join(late, &[world.addr(hosts[1])]);
    world.run_for(Span::secs(20));
    world.crash(origin, Death::Silent);
    world.run_for(Span::secs(60));
    assert_eq!(outcome(&world, late, 0).1, [0_u64; 0]);
}

#[test]
fn a_fast_clock_of_the_origin_hides_no_loss() {
    let config = config(RumorStart::Now);
    let (mut world, hosts) = subscribers_with(5, 3, &config, &limits(), 0, Order::Arrival);
    world.set_clock_rate(hosts[0], 500);
    let late = found(&mut world, "late", &config, &limits());
    world.run_for(Span::millis(100));
    publish_many(&mut world, hosts[0], 1, 600_000);
    world.join(late, &[world.addr(hosts[1])]);
    world.run_for(Span::secs(20));
    assert_eq!(outcome(&world, late, 0).1, [1]);
}

#[test]
fn a_rumor_from_before_the_start_is_not_reported_as_too_long() {
    let config = config(RumorStart::Now);
    let (mut world, hosts) = subscribers_with(6, 3, &config, &limits(), 0, Order::Arrival);
    publish_many(&mut world, hosts[0], 1, 1_000);
    let late = found(&mut world, "late", &config, &Limits { rumor_payload: 32, ..limits() });
    world.run_for(Span::millis(200));
    world.join(late, &[world.addr(hosts[1])]);
    world.run_for(Span::secs(3));
    publish_many(&mut world, hosts[0], 1, 10_000);
    assert_eq!(outcome(&world, late, 0).1, [2]);
}

#[test]
fn a_node_is_told_of_the_rumors_of_a_namesake_that_it_has_never_met() {
    for (is_older, expected) in [(true, vec![1, 2, 3]), (false, vec![])] {
        let config = config(RumorStart::Now);
        let (mut world, hosts) = subscribers_with(7, 2, &config, &limits(), 0, Order::Arrival);
        let older = is_older.then(|| found(&mut world, "n0", &config, &limits()));
        world.run_for(Span::secs(1));
        publish_many(&mut world, hosts[0], 3, 100);
        world.crash(hosts[0], Death::Silent);
        world.run_for(Span::secs(1));
        let namesake = older.unwrap_or_else(|| found(&mut world, "n0", &config, &limits()));
        world.run_for(Span::secs(60));
        world.join(namesake, &[world.addr(hosts[1])]);
        world.run_for(Span::secs(60));
        assert_eq!(outcome(&world, namesake, 0).1, expected);
    }
}

#[test]
fn an_end_speaks_for_an_origin_that_the_newcomer_has_never_met() {
    for seed in 0..8 {
        let config = config(RumorStart::Now);
        let (mut world, hosts) = subscribers_with(seed, 4, &config, &limits(), 0, Order::Arrival);
        let origin = hosts[0];
        publish_many(&mut world, origin, 3, 100);
        world.run_for(Span::secs(10));
        world.network.partition(&[&[origin, hosts[1]]]);
        world.run_for(Span::secs(30));
        let spec = Spec::new("late", params_with(&config, &limits()));
        let late = world.start(&spec, &[world.addr(hosts[2])]).expect("a good spec");
        world.subscribe(late, None, Order::Origin).expect("room");
        world.run_for(Span::secs(30));
        // The member that returns still holds the origin as up, and sends digests of it. It cannot be asked at first.
        let returned = hosts[1];
        world.meddle(Some(Box::new(
            move |passing| if passing.from == returned { drop_answers(passing) } else { Fate::Pass },
        )));
        world.network.heal();
        world.network.partition(&[&[origin]]);
        world.run_for(Span::secs(60));
        assert_eq!(outcome(&world, late, 0).1, [0_u64; 0], "seed {seed}");
    }
}
