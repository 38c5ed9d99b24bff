//! Tests clusters with many publishers, and with publishers that come and go.

use core::time::Duration;

use bruit::{Class, Config, Event, Limits, Order, Phase, Span};
use bruit_sim::{Bounds, HostId, Spec};

use super::support::{Cluster, publish, subscribers_with};
use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::{params_with, small_limits};

/// Returns how many rumors a host has received, and how many it has reported as lost.
pub fn outcome(world: &Cluster, host: HostId) -> (usize, u64) {
    let lost = world.observer.lost.iter().filter(|(at, ..)| *at == host).map(|(_, from, to)| to - from + 1);
    (world.observer.order.get(&host).map_or(0, Vec::len), lost.sum())
}

/// Returns a cluster with room for `hosts` hosts, of which three run and subscribe.
pub fn three_of(hosts: u32, config: &Config, limits: &Limits) -> (Cluster, Vec<HostId>) {
    let bounds = Bounds { hosts, events: 64, ..Bounds::default() };
    let (mut world, hosts): (Cluster, _) = formed(1, bounds, short_link(0), &numbered(3, params_with(config, limits)));
    hosts.iter().for_each(|host| world.subscribe(*host, None, Order::Arrival).expect("room"));
    (world, hosts)
}

/// Starts a process that joins through `seed`, publishes one rumor and leaves.
pub fn run_job(world: &mut Cluster, spec: &Spec, seed: HostId) {
    let job = world.start(spec, &[world.addr(seed)]).expect("a good spec");
    let is_in = |phase| move |world: &Cluster| world.node(job).is_none_or(|node| node.phase() == phase);
    world.run_until(Span::secs(20), is_in(Phase::Joined)).expect("it joins");
    publish(world, job, Class::Urgent);
    world.run_for(Span::millis(100));
    world.leave(job).expect("it is a member");
    world.run_until(Span::secs(20), is_in(Phase::Left)).expect("it leaves");
}

#[test]
fn by_default_every_member_can_publish() {
    let limits = Limits { rumors: 512, ..small_limits(264) };
    let (mut world, hosts) = subscribers_with(1, 264, &Config::default(), &limits, 0, Order::Arrival);
    hosts.iter().for_each(|host| _ = publish(&mut world, *host, Class::Urgent));
    world.run_for(Span::secs(3));
    assert!(hosts.iter().all(|host| outcome(&world, *host) == (263, 0)));
}

#[test]
fn departed_jobs_keep_nobody_out_and_cause_no_warning() {
    for is_one_name in [false, true] {
        let config = Config { rumor_retention: Duration::from_secs(10), ..Config::default() };
        let limits = Limits { origins: 32, ..small_limits(40) };
        let (mut world, hosts) = three_of(128, &config, &limits);
        for nth in 0..100 {
            let name = format!("job{}", if is_one_name { 0 } else { nth });
            run_job(&mut world, &Spec::new(&name, params_with(&config, &limits)), hosts[nth % 3]);
            world.run_for(Span::secs(if nth == 31 { 12 } else { 0 }));
        }
        publish(&mut world, hosts[0], Class::Normal);
        world.run_for(Span::secs(1));
        let usage = world.node(hosts[1]).expect("it runs").usage();
        assert_eq!(usage[..2], [("members", 3, 40), ("text_bytes", 6, 40 * 64)]);
        world.run_for(Span::secs(40));
        assert_eq!([0, 1, 2].map(|nth| outcome(&world, hosts[nth])), [(100, 0), (101, 0), (101, 0)]);
        let is_warning = |event: &&Event| matches!(event, Event::TableFilling { .. } | Event::TableFull { .. });
        assert_eq!(world.observer.events.iter().find(is_warning), None);
        assert_eq!(world.observer.lost, [], "no job reports the rumors of earlier ones");
    }
}

#[test]
fn publishers_restart_faster_than_their_rumors_expire() {
    let (mut world, hosts) = subscribers_with(1, 8, &Config::default(), &small_limits(8), 0, Order::Arrival);
    for host in hosts[1..].repeat(4) {
        world.restart(host, None, &[world.addr(hosts[0])]).expect("a good spec");
        world.run_for(Span::secs(2));
        publish(&mut world, host, Class::Normal);
        world.run_for(Span::secs(1));
    }
    assert_eq!(outcome(&world, hosts[0]), (28, 0));
}

#[test]
fn beyond_the_limit_each_rumor_arrives_or_is_reported() {
    for (origins, class, pause_ms) in [(1, Class::Urgent, 0), (2, Class::Normal, 10), (2, Class::Urgent, 1_000)] {
        let limits = Limits { origins, ..Limits::for_members(8) };
        let (mut world, hosts) = subscribers_with(1, 6, &Config::default(), &limits, 0, Order::Origin);
        for host in hosts.repeat(20) {
            publish(&mut world, host, class);
            world.run_for(Span::millis(pause_ms));
        }
        world.run_for(Span::secs(90));
        let root = |host| world.node(host).expect("it runs").rumor_root();
        for host in &hosts {
            let (received, lost) = outcome(&world, *host);
            assert_eq!((received as u64 + lost, root(*host)), (100, root(hosts[0])), "{origins}, {pause_ms} ms");
            assert!(pause_ms < 1_000 || lost == 0, "publishers that take turns lose nothing");
        }
        assert!(world.observer.events.iter().any(|event| matches!(event, Event::TableFull { .. })));
    }
}
