//! A member is away for longer than rumors are retained, and their origin ends meanwhile. It must still be told.

use core::time::Duration;

use bruit::sim::{Death, HostId};
use bruit::{Class, Config, Order, Span};

use super::support::{Cluster, publish, subscribers};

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
