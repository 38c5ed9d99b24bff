//! Tests that the neighbours of a member in the order of ids notice its crash, and that members which die together are
//! found too.

use std::collections::{BTreeMap, BTreeSet};

use bruit::wire::Kind;
use bruit::{Config, Event, Instant, Limits, NodeId, Span};
use bruit_sim::{Death, HostId, Latency, Link, Observer, Passing, World};

use crate::common::clusters::{busy, form, numbered};
use crate::common::large_cluster;
use crate::common::params::{params_with, small_limits};

/// The probe interval of the default configuration.
const INTERVAL: Span = Span::secs(1);

/// Notes when crashed members are first pinged, and who knows of their deaths.
#[derive(Default)]
struct Watch {
    crashed_at: BTreeMap<HostId, Instant>,
    /// For some crashed members, the only members whose pings count.
    watchers: BTreeMap<HostId, [HostId; 2]>,
    /// The hosts of the members in `watchers`.
    watched_hosts: BTreeMap<NodeId, HostId>,
    first_pings: Vec<Span>,
    knows: BTreeMap<NodeId, BTreeSet<HostId>>,
}

impl Observer for Watch {
    fn sent(&mut self, passing: &Passing<'_>) {
        let Some(to) = passing.to.filter(|to| self.crashed_at.contains_key(to)) else { return };
        if passing.has(Kind::Ping) && self.watchers.get(&to).is_none_or(|watchers| watchers.contains(&passing.from)) {
            let crashed_at = self.crashed_at.remove(&to);
            self.first_pings.extend(crashed_at.map(|crashed_at| passing.at.since(crashed_at)));
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        if let Event::Suspected(member) = event {
            // A random probe has found the member first. A neighbour that knows this need not ping it any more.
            let watched = self.watched_hosts.get(&member.id).filter(|watched| self.watchers[*watched].contains(&host));
            let crashed_at = watched.and_then(|watched| self.crashed_at.remove(watched));
            self.first_pings.extend(crashed_at.map(|crashed_at| at.since(crashed_at)));
        }
        if let Event::Failed(member) = event {
            self.knows.entry(member.id).or_default().insert(host);
        }
    }
}

/// Returns a running cluster, and its hosts in the order of the ring.
fn formed_ring(seed: u64, nodes: u32) -> (World<Watch>, Vec<HostId>) {
    formed_ring_with(
        seed,
        nodes,
        &Config::default(),
        &Limits { origins: 8, state_owners: 8, ..small_limits(nodes + 8) },
    )
}

/// Returns a running cluster, and its hosts in the order of the ring.
fn formed_ring_with(seed: u64, nodes: u32, config: &Config, limits: &Limits) -> (World<Watch>, Vec<HostId>) {
    let params = std::sync::Arc::new(params_with(config, limits));
    let mut world = World::watched(seed, busy(nodes), Watch::default());
    let mut hosts = form(&mut world, numbered(nodes, params), Span::secs(10));
    hosts.sort_by_key(|host| world.id(*host));
    (world, hosts)
}

fn crash(world: &mut World<Watch>, host: HostId) {
    world.crash(host, Death::Silent);
    let now = world.now();
    world.observer.crashed_at.insert(host, now);
}

#[test]
fn crashes_are_noticed_within_an_interval() {
    let _turn = large_cluster::wait_for_turn();
    let cases: &[(u32, usize)] = if cfg!(debug_assertions) { &[(100, 40)] } else { &[(100, 1_000), (1_000, 200)] };
    for (nodes, crashes) in cases {
        let (mut world, hosts) = formed_ring(1, *nodes);
        // A crashed host is back before its neighbours crash.
        let steps = (0..*crashes).map(|nth| hosts[nth * 37 % hosts.len()]);
        let mut down = std::collections::VecDeque::new();
        let gap = Span::secs(if *nodes == 100 { 3 } else { 1 });
        for host in steps {
            let phase = Span::nanos(world.rng().next_u64() % INTERVAL.as_nanos());
            world.run_for(gap + phase);
            crash(&mut world, host);
            down.push_back(host);
            if down.len() > 5 {
                let back = down.pop_front().expect("several are down");
                let seed = world.addr(hosts[(back.index() + 1) % hosts.len()]);
                world.restart(back, None, &[seed]).expect("it ran before");
            }
        }
        world.run_for(Span::secs(5));
        let pings = &world.observer.first_pings;
        assert_eq!(pings.len(), *crashes);
        let latest = pings.iter().max();
        assert!(latest.is_some_and(|latest| *latest <= INTERVAL), "{latest:?} among {nodes}");
    }
}

/// The crashes follow each other quickly, so that a large cluster need not run for long. The suspicions lead to more
/// random probes than usual. These could hide a late neighbour, so a crash counts as noticed only when one of
/// the two neighbours pings the member, or hears that it is suspected.
///
/// `BRUIT_TEST_NODES=10000` plays the crashes in a cluster of that size, which needs up to 20 GB of memory.
#[test]
fn neighbours_notice_a_thousand_crashes_within_an_interval() {
    let _turn = large_cluster::wait_for_turn();
    let (default, crashes) = if cfg!(debug_assertions) { (100, 25) } else { (1_000, 1_000) };
    let nodes = std::env::var("BRUIT_TEST_NODES").map_or(default, |nodes| nodes.parse().expect("a number of nodes"));
    let (mut first_pings, mut seed) = (Vec::new(), 0);
    while first_pings.len() < crashes {
        seed += 1;
        let (mut world, hosts) = formed_ring(seed, nodes);
        let victims = hosts.as_chunks::<4>().0.iter().take(crashes - first_pings.len());
        let expected = victims.len();
        for four in victims {
            let pause = Span::nanos(world.rng().next_u64() % (Span::secs(20) / nodes).as_nanos());
            world.run_for(pause);
            world.observer.watchers.insert(four[1], [four[0], four[2]]);
            let id = world.id(four[1]);
            world.observer.watched_hosts.insert(id, four[1]);
            crash(&mut world, four[1]);
        }
        world.run_for(INTERVAL);
        assert_eq!(world.observer.first_pings.len(), expected, "seed {seed}");
        first_pings.append(&mut world.observer.first_pings);
    }
    first_pings.sort_unstable();
    let (median, latest) = (first_pings[crashes / 2], first_pings[crashes - 1]);
    println!("{crashes} crashes among {nodes}: noticed after {median} in the median, and {latest} at most");
    assert!(latest <= INTERVAL, "{latest} among {nodes}");
}

/// The host of a killed process reports its closed port, so the time until the first ping is most of the whole time.
#[test]
fn all_know_of_a_killed_process_after_a_third_of_an_interval() {
    let mut times = Vec::new();
    for seed in 0..10 {
        let (mut world, hosts) = formed_ring(seed, 32);
        for _ in 0..60 {
            let nth = world.rng().below(32) as usize;
            let host = &hosts[nth];
            let phase = Span::nanos(world.rng().next_u64() % INTERVAL.as_nanos());
            world.run_for(Span::secs(4) + phase);
            let id = world.id(*host);
            world.observer.knows.remove(&id);
            world.crash(*host, Death::Refusing);
            let knowing = |world: &World<Watch>| world.observer.knows.get(&id).map_or(0, BTreeSet::len);
            let first = world.run_until(INTERVAL * 2, |world| knowing(world) > 0).expect("a neighbour notices it");
            // The push reaches every member: none has to wait for a gossip round.
            let rest = world.run_until(Span::millis(20), |world| knowing(world) == hosts.len() - 1);
            times.push(first + rest.unwrap_or_else(|| panic!("seed {seed}: the push has missed a member")));
            let seed = world.addr(hosts[(nth + 1) % hosts.len()]);
            world.restart(*host, None, &[seed]).expect("it ran before");
        }
    }
    times.sort_unstable();
    let (median, latest) = (times[times.len() / 2], times[times.len() - 1]);
    println!("{} crashes: all know after {median} in the median, and {latest} at most", times.len());
    assert!(times[0] >= Span::millis(50), "a suspect has time to refute: {}", times[0]);
    assert!(median <= Span::millis(335) && latest <= Span::millis(1_200), "median {median}, at most {latest}");
}

/// A node probes its predecessor if a ping is late. So it must wait longer if the latency varies.
#[test]
fn jitter_causes_hardly_any_probes() {
    let probes_with = |latency| {
        let (mut world, _) = formed_ring(1, 32);
        world.network.set_all(Link { latency, ..Link::default() });
        world.run_for(Span::secs(300));
        world.running().map(|(_, node)| node.counters().probes).sum::<u64>()
    };
    let without_jitter = probes_with(Link::default().latency);
    for latency in [
        Latency::Uniform(Span::ZERO, Span::millis(10)),
        Latency::Uniform(Span::ZERO, Span::millis(40)),
        Latency::LogNormal { median: Span::millis(5), sigma_permille: 500 },
    ] {
        let probes = probes_with(latency);
        println!("{latency:?}: {probes} probes, and {without_jitter} without jitter");
        assert!(probes * 100 <= without_jitter * 102);
    }
}

#[test]
fn a_successor_misses_a_punctual_ping_after_5_ms() {
    let (mut world, hosts) = formed_ring(1, 2);
    let victim = hosts[0];
    let probes = |world: &World<Watch>| world.node(victim).expect("it runs").counters().probes;
    let before = probes(&world);
    let has_probed = (0..2_000).any(|_| {
        world.run_for(Span::millis(1));
        probes(&world) > before
    });
    assert!(has_probed);
    // The victim crashes 10 ms before its next ping.
    world.run_for(Span::millis(990));
    crash(&mut world, victim);
    world.run_for(INTERVAL);
    let margin = world.observer.first_pings[0].saturating_sub(Span::millis(10));
    assert!((Span::millis(4)..=Span::millis(6)).contains(&margin), "{margin}");
}

#[test]
fn a_death_is_pushed_on_with_a_fanout_of_one() {
    let config = Config { fanout: 1, ..Config::default() };
    let mut most = 0;
    for seed in 0..5 {
        let (mut world, hosts) = formed_ring_with(seed, 32, &config, &Limits::for_members(40));
        let id = world.id(hosts[0]);
        world.crash(hosts[0], Death::Refusing);
        let knowing = |world: &World<Watch>| world.observer.knows.get(&id).map_or(0, BTreeSet::len);
        world.run_until(INTERVAL * 2, |world| knowing(world) > 0).expect("a neighbour notices it");
        world.run_for(Span::millis(20));
        most = most.max(knowing(&world));
    }
    // In the graph of urgent rumors, the push would end at the first receiver.
    assert!(most > 6, "{most}");
}

#[test]
fn half_of_all_members_may_die_at_once() {
    let _turn = large_cluster::wait_for_turn();
    let nodes: u32 = if cfg!(debug_assertions) { 120 } else { 1_000 };
    for (seed, neighbours) in [(2, false), (2, true), (3, false), (3, true)] {
        let (mut world, hosts) = formed_ring(seed, nodes);
        let (mut dying, mut left): (Vec<HostId>, Vec<HostId>) = (hosts.clone(), Vec::new());
        if neighbours {
            left = dying.split_off(hosts.len() / 2);
        } else {
            dying.retain(|host| {
                let dies = world.rng().below(2) == 0;
                left.extend((!dies).then_some(*host));
                dies
            });
        }
        dying.iter().for_each(|host| crash(&mut world, *host));
        let (dead, left) = (dying.len(), left.len());
        let all_know = |world: &World<Watch>| {
            let known: usize = world.observer.knows.values().map(BTreeSet::len).sum();
            known >= dead * left
        };
        let took = world.run_until(Span::secs(60), all_know);
        // In small clusters, the datagrams about the dead are not full, and are sent less often. With 60
        // seeds, 120 nodes took 9.2 to 12.3 s.
        let within = Span::secs(if nodes < 1_000 { 13 } else { 8 });
        assert!(took.is_some_and(|took| took <= within), "seed {seed}, neighbours {neighbours}: {took:?}");
        assert!(world.observer.crashed_at.is_empty(), "each was pinged");
        assert_eq!(world.observer.knows.len(), dead, "nobody else was declared dead");
    }
}

/// If half of the members die, the survivors probe many members, and probes of dead members take long.
#[test]
fn random_probes_leave_room_for_others() {
    let limits = Limits { probes: 8, ..Limits::for_members(64) };
    let (mut world, hosts) = formed_ring_with(5, 60, &Config::default(), &limits);
    let (dying, left) = hosts.split_at(30);
    dying.iter().for_each(|host| crash(&mut world, *host));
    world.run_for(Span::secs(4));
    let nodes = left.iter().filter_map(|host| world.node(*host));
    let skipped: u64 = nodes.map(|node| node.counters().probes_skipped).sum();
    assert_eq!(skipped, 0);
}
