//! Tests clusters in which more nodes want to join at the same time than the member table has room for. The nodes join
//! through different members. All members must agree which nodes they accept, and the others must be refused.

use std::collections::BTreeSet;

use bruit::{Config, Event, JoinRefusal, Limits, Phase, Span};
use bruit_sim::{HostId, Latency, Link, Spec, World};

use crate::common::clusters::join_all;
use crate::common::params::params_with;

const PLACES: usize = 12;
const MEMBERS: usize = 10;
const NEWCOMERS: usize = 5;
/// How often the test compares the member lists: every 100 ms, 600 times.
const STEP: Span = Span::millis(100);
const STEPS: u32 = 600;
/// The maximum time from the start of the new nodes until all member lists are equal. They must stay so from then on.
const WITHIN: Span = Span::secs(10);

/// Returns the names of the members that a host sees as up.
fn seen_by(world: &World, host: HostId) -> BTreeSet<String> {
    let node = world.node(host).expect("it runs");
    node.members().filter(|member| member.state.is_up()).map(|member| member.name.to_owned()).collect()
}

/// Returns the names of all nodes that have joined, if the cluster is full and all of these nodes see exactly each
/// other. Otherwise returns `None`.
fn who_is_in(world: &World, members: &[HostId], newcomers: &[HostId]) -> Option<BTreeSet<String>> {
    let is_in = |host: &&HostId| world.node(**host).is_some_and(|node| node.phase() == Phase::Joined);
    let all: Vec<HostId> = members.iter().chain(newcomers).filter(is_in).copied().collect();
    let names: BTreeSet<String> = all.iter().map(|host| world.name(*host).to_owned()).collect();
    let agree = names.len() == PLACES && all.iter().all(|host| seen_by(world, *host) == names);
    agree.then_some(names)
}

#[test]
fn surplus_joiners_are_refused() {
    for seed in 1..=20 {
        let mut world = World::new(seed);
        let latency = Latency::Uniform(Span::micros(100), Span::millis(5));
        world.network.set_all(Link { latency, loss_permille: 20, ..Link::default() });
        let limits = Limits::for_members(PLACES as u32);
        let params = params_with(&Config::default(), &limits);
        let spec = |n: usize| Spec::new(&format!("n{n}"), params.clone());
        let members = join_all(&mut world, (0..MEMBERS).map(spec), Span::secs(30));
        world.run_for(Span::secs(2));
        let through = |n: usize| [world.addr(members[n])];
        let seeds: Vec<_> = (0..NEWCOMERS).map(|n| through(2 * n)).collect();
        let newcomers: Vec<HostId> =
            (0..NEWCOMERS).map(|n| world.start(&spec(MEMBERS + n), &seeds[n]).expect("a good spec")).collect();
        let began = world.now();
        let mut settled = Span::ZERO;
        for _ in 0..STEPS {
            world.run_for(STEP);
            if who_is_in(&world, &members, &newcomers).is_none() {
                settled = world.now().since(began) + STEP;
            }
        }
        println!("seed {seed}: equal lists after {settled:?}");
        assert!(settled <= WITHIN, "seed {seed}: the lists differed {settled:?} after the start");
        let all = who_is_in(&world, &members, &newcomers).expect("it has lasted");
        let refused = newcomers.into_iter().filter(|host| !all.contains(world.name(*host)));
        for host in refused {
            let told = |event: &Event| matches!(event, Event::JoinRefused { reason: JoinRefusal::Full, .. });
            assert!(world.events(host).any(|(_, event)| told(&event)), "seed {seed}: {}", world.name(host));
        }
    }
}
