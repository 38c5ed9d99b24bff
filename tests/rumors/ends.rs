//! A member is away for longer than rumors are retained, and their origin ends meanwhile. It must still be told.

use core::time::Duration;

use bruit::{Class, Config, Notice, Order, Span};
use bruit_sim::{Bounds, Build, Death, HostId, Spec, World};

use super::publishers::{outcome, run_job, three_of};
use super::support::{Cluster, Receipts, publish, subscribers};
use crate::common::params::{params_with, small_limits};

/// Returns a cluster of six that retains rumors for 5 s and forgets dead members after 30 s.
fn forgetful(seed: u64) -> (Cluster, Vec<HostId>) {
    let (rumor_retention, down_retention) = (Duration::from_secs(5), Duration::from_secs(30));
    subscribers(seed, 6, &Config { rumor_retention, down_retention, ..Config::default() }, 0)
}

#[test]
fn losses_of_a_departed_origin_are_reported_once() {
    // The absence ends after the digests, after the record of the origin, or after the member was forgotten.
    for (seed, away_s) in [(1, 8), (2, 20), (3, 600)] {
        for (received, is_paused, restarts) in [(0, false, true), (2, false, false), (2, true, true), (0, true, false)]
        {
            let (mut world, hosts) = forgetful(seed);
            let (away, origin) = (hosts[0], hosts[1]);
            (0..received).for_each(|_| _ = publish(&mut world, origin, Class::Urgent));
            world.run_for(Span::secs(1));
            world.network.partition(&[&hosts[..1], &hosts[1..]]);
            if is_paused {
                world.pause(away);
            }
            (0..3).for_each(|_| _ = publish(&mut world, origin, Class::Urgent));
            world.run_for(Span::secs(1));
            world.crash(origin, Death::Silent);
            if restarts {
                world.restart(origin, None, &[world.addr(hosts[2])]).expect("a good spec");
            }
            world.run_for(Span::secs(away_s));
            world.network.heal();
            if is_paused {
                world.resume(away);
            }
            world.run_for(Span::secs(120));
            let case = format!("away for {away_s} s, {received} received, paused: {is_paused}, restart: {restarts}");
            assert_eq!(world.observer.lost, [(away, received + 1, received + 3)], "{case}");
        }
    }
}

#[test]
fn a_later_member_is_told_of_no_end() {
    let (mut world, hosts) = forgetful(4);
    publish(&mut world, hosts[1], Class::Urgent);
    world.run_for(Span::secs(1));
    world.crash(hosts[1], Death::Silent);
    world.crash(hosts[0], Death::Silent);
    world.run_for(Span::secs(20));
    world.restart(hosts[0], None, &[world.addr(hosts[2])]).expect("a good spec");
    world.subscribe(hosts[0], None, Order::Arrival).expect("room");
    world.run_for(Span::secs(120));
    assert_eq!(world.observer.lost, []);
}

#[test]
fn an_end_outlives_a_rolling_restart() {
    for members in [3, 6] {
        let (mut world, hosts) = subscribers(5, members, &Config::default(), 0);
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        (0..3).for_each(|_| _ = publish(&mut world, hosts[1], Class::Urgent));
        world.run_for(Span::from(Config::default().rumor_retention) + Span::secs(10));
        let seeds: Vec<_> = hosts.iter().map(|host| world.addr(*host)).collect();
        for host in hosts[1..].repeat(2) {
            world.restart(host, None, &seeds).expect("a good spec");
            world.subscribe(host, None, Order::Arrival).expect("room");
            world.run_for(Span::secs(3));
        }
        world.network.heal();
        world.run_for(Span::secs(120));
        assert_eq!(world.observer.lost, [(hosts[0], 1, 3)], "{members} members");
    }
}

#[test]
fn an_end_outlives_the_restart_of_all_that_have_the_rumor() {
    // How they end, for how many seconds, and by how many seconds the wall clock of the publisher jumps meanwhile.
    for (death, down_s, jump_s) in [(Death::Refusing, 0, 0), (Death::Silent, 300, 0), (Death::Refusing, 0, -86_400)] {
        let mut world = World::watched(1, Bounds::default(), Receipts::default());
        let (params, mut seeds) = (params_with(&Config::default(), &small_limits(8)), Vec::new());
        let [a, b, away] = ["a", "b", "away"].map(|name| {
            let started =
                world.start_build(&Spec::new(name, params.clone()), Build::default().with_folder(true), &seeds);
            let host = started.expect("a good spec");
            seeds.push(world.addr(host));
            host
        });
        world.run_for(Span::secs(10));
        world.network.partition(&[&[away]]);
        publish(&mut world, a, Class::Normal);
        world.run_for(Span::secs(1));
        [a, b].into_iter().for_each(|host| world.crash(host, death));
        world.run_for(Span::secs(down_s));
        world.step_wall_clock(a, jump_s);
        [a, b].into_iter().for_each(|host| world.restart(host, None, &seeds).expect("a good spec"));
        world.run_for(Span::secs(3));
        world.network.heal();
        world.run_for(Span::secs(30));
        assert_eq!(world.observer.lost, [(away, 1, 1)], "{death:?}, {down_s} s, {jump_s} s");
    }
}

#[test]
fn an_end_has_no_time_limit() {
    let config = Config { probe_interval: Duration::from_secs(30), ..Config::default() };
    let (mut world, hosts) = subscribers(1, 3, &config, 0);
    world.network.partition(&[&hosts[..1]]);
    publish(&mut world, hosts[1], Class::Urgent);
    world.run_for(Span::secs(1));
    world.restart(hosts[1], None, &[world.addr(hosts[2])]).expect("a good spec");
    world.run_for(Span::secs(26 * 3_600));
    world.network.heal();
    world.run_for(Span::secs(600));
    assert_eq!(world.observer.lost, [(hosts[0], 1, 1)]);
}

#[test]
fn many_ends_arrive_at_once_and_old_ones_make_room() {
    let config = Config { rumor_retention: Duration::from_secs(5), ..Config::default() };
    let (mut world, hosts) = three_of(512, &config, &small_limits(16));
    for nth in 0..500 {
        if nth == 300 {
            world.network.partition(&[&hosts[..1]]);
        }
        run_job(&mut world, &Spec::new(&format!("job{nth}"), params_with(&config, &small_limits(16))), hosts[1]);
    }
    world.run_for(Span::secs(20));
    world.network.heal();
    world.run_until(Span::secs(60), |world| outcome(world, hosts[0]).1 > 0).expect("it returns");
    world.run_for(Span::secs(1));
    assert_eq!(outcome(&world, hosts[0]), (300, 200));
    world.run_for(Span::secs(120));
    assert_eq!(world.observer.lost.len(), 200, "none is reported twice");
    assert_eq!(told_of_more(&world, &hosts), [0; 3]);
}

fn told_of_more(world: &Cluster, hosts: &[HostId]) -> Vec<usize> {
    let count = |host: &HostId| world.notices(*host).filter(|(_, notice)| *notice == Notice::MoreRumorsLost).count();
    hosts.iter().map(count).collect()
}

#[test]
fn a_member_is_told_if_it_has_missed_more_ends_than_the_others_remember() {
    let config = Config { rumor_retention: Duration::from_secs(5), ..Config::default() };
    let (mut world, hosts) = three_of(512, &config, &small_limits(16));
    world.network.partition(&[&hosts[..1]]);
    for nth in 0..500 {
        run_job(&mut world, &Spec::new(&format!("job{nth}"), params_with(&config, &small_limits(16))), hosts[1]);
    }
    world.run_for(Span::secs(20));
    world.network.heal();
    world.run_for(Span::secs(120));
    assert!((256..500).contains(&outcome(&world, hosts[0]).1), "the oldest are forgotten");
    assert_eq!(told_of_more(&world, &hosts)[0], 1);
}

#[test]
fn a_side_that_has_forgotten_later_ends_is_told_that_it_may_have_missed_one() {
    let config = Config { rumor_retention: Duration::from_secs(5), ..Config::default() };
    let (mut world, hosts) = three_of(512, &config, &small_limits(16));
    let spec = |name: &str| Spec::new(name, params_with(&config, &small_limits(16)));
    run_job(&mut world, &spec("first"), hosts[0]);
    world.network.partition(&[&hosts[1..]]);
    run_job(&mut world, &spec("unheard"), hosts[0]);
    world.run_for(Span::secs(20));
    world.network.partition(&[&hosts[..1]]);
    (0..400).for_each(|nth| run_job(&mut world, &spec(&format!("job{nth}")), hosts[1]));
    world.run_for(Span::secs(20));
    world.network.heal();
    world.run_for(Span::secs(120));
    assert_eq!(outcome(&world, hosts[1]), (401, 0), "nobody can name the rumor of `unheard`");
    assert_eq!(told_of_more(&world, &hosts), [1; 3]);
}
