//! Starts clusters on the simulated network. Their nodes either join as real ones do, or are *formed*: they know each
//! other from the start.

use std::sync::Arc;

use bruit::{Node, Params, Span};
use bruit_sim::{Bounds, Build, HostId, Latency, Link, Observer, Spec, World};

/// Returns the name of a node of [`cluster`].
pub fn name(n: usize) -> String {
    format!("n{n:03}")
}

/// Returns the descriptions of `nodes` nodes with the names `n0`, `n1` and so on.
pub fn numbered(nodes: u32, params: impl Into<Arc<Params>> + Clone) -> Vec<Spec> {
    (0..nodes).map(|n| Spec::new(&format!("n{n}"), params.clone())).collect()
}

/// Returns the description of a node in a zone.
pub fn in_zone(name: &str, zone: &str, params: &Params) -> Spec {
    Spec { zone: zone.to_owned(), ..Spec::new(name, params.clone()) }
}

/// Returns a link with a one-way latency of 100 µs, and this loss in thousandths.
pub fn short_link(loss_permille: u32) -> Link {
    Link { latency: Latency::Constant(Span::micros(100)), loss_permille, ..Link::default() }
}

/// Returns bounds for `hosts` hosts with many datagrams in flight. The world keeps no events.
pub fn busy(hosts: u32) -> Bounds {
    Bounds { hosts, events: 0, in_flight: 1 << 20, ..Bounds::default() }
}

/// Forms a cluster, and runs it for the time `rest`.
pub fn form<O: Observer>(world: &mut World<O>, specs: impl IntoIterator<Item = Spec>, rest: Span) -> Vec<HostId> {
    let hosts = world.form(&Vec::from_iter(specs)).expect("good specs");
    world.run_for(rest);
    hosts
}

/// Returns a formed cluster that has run for 5 s, with `link` between all hosts.
pub fn formed<O: Observer + Default>(seed: u64, bounds: Bounds, link: Link, specs: &[Spec]) -> (World<O>, Vec<HostId>) {
    let mut world = World::watched(seed, bounds, O::default());
    world.network.set_all(link);
    let hosts = form(&mut world, specs.to_vec(), Span::secs(5));
    (world, hosts)
}

/// Starts another node, which joins through the first host.
pub fn join_one(world: &mut World, name: &str, params: &Params) -> HostId {
    let seeds: Vec<_> = world.hosts().next().map(|first| world.addr(first)).into_iter().collect();
    world.start(&Spec::new(name, params.clone()), &seeds).expect("a good spec")
}

/// Starts nodes at the same moment. The first of them founds a cluster, and is the seed of the others.
pub fn start_all<O: Observer>(
    world: &mut World<O>,
    build: Build,
    specs: impl IntoIterator<Item = Spec>,
) -> Vec<HostId> {
    let mut hosts: Vec<HostId> = Vec::new();
    for spec in specs {
        let seeds: Vec<_> = hosts.first().map(|first| world.addr(*first)).into_iter().collect();
        hosts.push(world.start_build(&spec, build, &seeds).expect("a good spec"));
    }
    hosts
}

/// Starts nodes with data folders at the same moment. The seeds of each node are all nodes before it.
pub fn start_with_folders<O: Observer, const N: usize>(
    world: &mut World<O>,
    names: [&str; N],
    params: &Params,
) -> [HostId; N] {
    let mut seeds = Vec::new();
    names.map(|name| {
        let started = world.start_build(&Spec::new(name, params.clone()), Build::default().with_folder(true), &seeds);
        let host = started.expect("a good spec");
        seeds.push(world.addr(host));
        host
    })
}

/// Starts nodes as [`start_all`] does, and runs until all see each other.
pub fn join_all(world: &mut World, specs: impl IntoIterator<Item = Spec>, within: Span) -> Vec<HostId> {
    let hosts = start_all(world, Build::default(), specs);
    run_until_all_see(world, hosts.len(), within);
    hosts
}

/// Starts a cluster of `n` nodes and waits until all see each other. The first node founds the cluster, and the others
/// join through this node.
pub fn cluster(world: &mut World, n: usize, params: &Params) -> Vec<HostId> {
    let hosts: Vec<HostId> = (0..n).map(|i| join_one(world, &name(i), params)).collect();
    run_until_all_see(world, n, Span::secs(60));
    hosts
}

/// Returns a new world with a [`cluster`] of `n` nodes that have just seen each other.
pub fn joined(seed: u64, n: usize, params: &Params) -> (World, Vec<HostId>) {
    let mut world = World::new(seed);
    let hosts = cluster(&mut world, n, params);
    (world, hosts)
}

/// Returns a [`joined`] cluster that has then run for the time `rest`.
pub fn settled(seed: u64, n: usize, params: &Params, rest: Span) -> (World, Vec<HostId>) {
    let (mut world, hosts) = joined(seed, n, params);
    world.run_for(rest);
    (world, hosts)
}

/// Runs until every running node sees `n` members up. Returns how long that took.
pub fn run_until_all_see(world: &mut World, n: usize, within: Span) -> Span {
    world.run_until(within, |w| w.all_see(n)).unwrap_or_else(|| {
        let seen: Vec<_> = world.running().map(|(host, _)| world.up_at(host)).collect();
        panic!("seed {}: not all see {n} within {within:?}: {seen:?}", world.seed())
    })
}

/// Runs until every running node is ready.
pub fn run_until_ready<O: Observer>(world: &mut World<O>) {
    let is_ready = |world: &World<O>| world.running().all(|(_, node)| node.is_ready());
    assert!(world.run_until(Span::secs(60), is_ready).is_some(), "seed {}: not all are ready", world.seed());
}

/// Returns whether `of` is the same for all running nodes.
pub fn all_agree<O: Observer, T: PartialEq>(world: &World<O>, of: impl Fn(&Node) -> T) -> bool {
    let mut all = world.running().map(|(_, node)| of(node));
    let first = all.next();
    all.all(|one| Some(one) == first)
}
