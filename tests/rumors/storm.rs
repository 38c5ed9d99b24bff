//! Lets all members publish at the same time. Each member keeps to its limits for sent traffic, and both rumors and
//! membership updates still spread (R21, R25, M6).

use bruit::internals::extensions::ExtensionKind;
use bruit::{Class, Config, Limits, Order, Span};
use bruit_sim::passing::{body_of, has_code};
use bruit_sim::{Death, Fate, Spec};

use super::support::{Cluster, publish, subscribers_with};

const NODES: u32 = 100;
const EACH: u32 = 20;

fn limits() -> Limits {
    Limits { origins: NODES + 8, rumors: 4_096, rumor_window: 256, ..Limits::for_members(NODES + 8) }
}

/// Returns a configuration with low limits for sent traffic. The rumors of this test would need several times as much.
fn slow() -> Config {
    Config {
        datagrams_per_second: 1_000,
        strangers_per_second: 1_000,
        bytes_per_second: 1_000_000,
        ..Config::default()
    }
}

fn storm(world: &mut Cluster, hosts: &[bruit_sim::HostId]) {
    for host in hosts {
        for _ in 0..EACH {
            publish(world, *host, Class::Urgent);
        }
    }
}

#[test]
fn publish_storm_stays_within_budgets() {
    let config = slow();
    let (mut world, hosts) = subscribers_with(3, NODES, &config, &limits(), 0, Order::Arrival);
    let (begin, before) = (world.now(), world.observer.bytes);
    storm(&mut world, &hosts);
    let all = (NODES * EACH * (NODES - 1)) as usize;
    let receipts = |world: &Cluster| world.observer.at.values().map(Vec::len).sum::<usize>();
    let took = world.run_until(Span::secs(60), |world| receipts(world) == all);
    assert!(took.is_some(), "{} of {all} in a minute", receipts(&world));
    let seconds = world.now().since(begin).as_millis() as f64 / 1e3;
    let sent = (world.observer.bytes - before) as f64 / f64::from(NODES);
    // A node may send 1,000,000 bytes per second, and a burst of a fifth of that at once. Some datagrams do not count
    // towards this limit, and need up to 5 % more.
    assert!(sent <= 1e6 * (seconds + 0.2) * 1.05, "{sent} bytes in {seconds} s");
    assert_eq!((world.observer.suspicions, world.observer.lost.len()), (0, 0));
}

#[test]
fn requests_cover_many_origins() {
    let (mut world, hosts) = subscribers_with(5, NODES, &Config::default(), &limits(), 0, Order::Arrival);
    let (alone, others) = hosts.split_last().expect("a hundred");
    // Polls and reports pass. Otherwise the links would keep the rumors until the member answers again.
    let host = *alone;
    world.meddle(Some(Box::new(move |passing| {
        let codes = [ExtensionKind::Poll.code(), ExtensionKind::Report.code()];
        let is_of_link = has_code(body_of(passing.bytes), |code| codes.contains(&code));
        if !is_of_link && (passing.from == host || passing.to == Some(host)) { Fate::Drop } else { Fate::Pass }
    })));
    storm(&mut world, others);
    world.run_for(Span::millis(300));
    world.meddle(None);
    // The others have grafted their trees by now.
    world.observer.asking = (0, 0);
    let all = (NODES - 1) * EACH;
    let has = |world: &Cluster| world.observer.order.get(alone).map_or(0, Vec::len);
    let took = world.run_until(Span::secs(10), |world| has(world) == all as usize);
    assert!(took.is_some(), "{} of {all} in 10 s", has(&world));
    let (datagrams, origins) = world.observer.asking;
    assert!(origins >= u64::from(NODES - 1) && datagrams * 3 <= origins, "{datagrams} datagrams for {origins} origins");
}

#[test]
fn membership_works_during_a_storm() {
    let config = slow();
    let (mut world, hosts) = subscribers_with(4, NODES, &config, &limits(), 0, Order::Arrival);
    let params = world.node(hosts[0]).expect("it runs").params().clone();
    storm(&mut world, &hosts);
    hosts[90..].iter().for_each(|host| world.crash(*host, Death::Silent));
    let seed = [world.addr(hosts[5])];
    let joiner = world.start(&Spec::new("late", params), &seed).expect("a good spec");
    let up = |world: &Cluster, host| world.node(host).map_or(0, bruit::Node::members_up);
    let joined = world.run_until(Span::secs(2), |world| up(world, joiner) >= 91);
    assert!(joined.is_some(), "it knows {} after 2 s", up(&world, joiner));
    let known = world.run_until(Span::secs(20), |world| hosts[..90].iter().all(|host| up(world, *host) == 91));
    assert!(known.is_some(), "not all know of ten deaths and one join after 20 s");
}
