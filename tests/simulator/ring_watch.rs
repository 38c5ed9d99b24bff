//! Tests that the neighbours of a member in the order of ids notice its crash, and that members which die together are
//! found too.

use std::collections::{BTreeMap, BTreeSet};

use bruit::sim::{Bounds, Death, HostId, Observer, Passing, Spec, World};
use bruit::wire::Kind;
use bruit::{Event, Instant, Limits, NodeId, Params, Span};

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
fn cluster(seed: u64, nodes: u32) -> (World<Watch>, Vec<HostId>) {
    cluster_with(seed, nodes, &Limits::for_members(nodes + 8))
}

/// Returns a running cluster, and its hosts in the order of the ring.
fn cluster_with(seed: u64, nodes: u32, limits: &Limits) -> (World<Watch>, Vec<HostId>) {
    let params = std::sync::Arc::new(Params::new(&<_>::default(), limits).expect("consistent"));
    let specs: Vec<Spec> = (0..nodes).map(|n| Spec::new(&format!("n{n}"), params.clone())).collect();
    let bounds = Bounds { hosts: nodes, events: 0, in_flight: 1 << 20, ..Bounds::default() };
    let mut world = World::watched(seed, bounds, Watch::default());
    let mut hosts = world.form(&specs).expect("good specs");
    world.run_for(Span::secs(10));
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
    let cases: &[(u32, usize)] = if cfg!(debug_assertions) { &[(100, 40)] } else { &[(100, 1_000), (1_000, 200)] };
    for (nodes, crashes) in cases {
        let (mut world, hosts) = cluster(1, *nodes);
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
/// `BRUIT_TEST_NODES=10000` plays the crashes in a cluster of that size, which needs about 20 GB of memory.
#[test]
fn neighbours_notice_a_thousand_crashes_within_an_interval() {
    let (default, crashes) = if cfg!(debug_assertions) { (100, 25) } else { (1_000, 1_000) };
    let nodes = std::env::var("BRUIT_TEST_NODES").map_or(default, |nodes| nodes.parse().expect("a number of nodes"));
    let (mut first_pings, mut seed) = (Vec::new(), 0);
    while first_pings.len() < crashes {
        seed += 1;
        let (mut world, hosts) = cluster(seed, nodes);
        let victims = hosts.chunks_exact(4).take(crashes - first_pings.len());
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

#[test]
fn half_of_all_members_may_die_at_once() {
    let nodes: u32 = if cfg!(debug_assertions) { 120 } else { 1_000 };
    for neighbours in [false, true] {
        let (mut world, hosts) = cluster(2, nodes);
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
        // In small clusters, the datagrams about the dead are not full, and are sent less often.
        let within = Span::secs(if nodes < 1_000 { 12 } else { 8 });
        assert!(took.is_some_and(|took| took <= within), "neighbours {neighbours}: {took:?}");
        assert!(world.observer.crashed_at.is_empty(), "each was pinged");
        assert_eq!(world.observer.knows.len(), dead, "nobody else was declared dead");
    }
}

/// If half of the members die, the survivors probe many members, and probes of dead members take long.
#[test]
fn random_probes_leave_room_for_others() {
    let limits = Limits { probes: 8, ..Limits::for_members(64) };
    let (mut world, hosts) = cluster_with(5, 60, &limits);
    let (dying, left) = hosts.split_at(30);
    dying.iter().for_each(|host| crash(&mut world, *host));
    world.run_for(Span::secs(4));
    let nodes = left.iter().filter_map(|host| world.node(*host));
    let skipped: u64 = nodes.map(|node| node.counters().probes_skipped).sum();
    assert_eq!(skipped, 0);
}
