//! Tests that at most one side of a partition holds valid fences, and that no member is released while it holds one.
//!
//! The test plays every connected directed graph of five nodes: first all links work, then only those of the graph. All
//! the time nodes are paused, leave or are started again, datagrams are delayed, and the clocks are as fast or
//! as slow as Linux permits. These are 9,364 histories in a release build, and every 47th of them in a debug build.
//!
//! - `changes`: the same graphs while the voters change.
//! - `identity`: a seat belongs to a folder or a process, and only a majority or an operator gives it to another.
//! - `long_work`: no call passes over the voters.
//! - `resizing`: the procedures of the manual, in which nobody may lose a fence.

mod changes;
mod checker;
mod identity;
#[cfg(debug_assertions)]
mod long_work;
mod resizing;

use std::sync::Arc;

use bruit::internals::Rng;
use bruit::{Config, Params, Phase, Profile, Span, Voters};
use bruit_sim::{Bounds, Fate, HostId, Spec};

use crate::common::params::{params_with, small_limits};
use crate::rules::graphs::{Graph, NODES, shapes};
use checker::{Checker, Cluster};

const TTL: Span = Span::secs(3);
/// The most that Linux lets a clock gain or lose, in parts per million.
const SLEW_PPM: i32 = 100_500;

fn params(voters: Voters, ttl: Span) -> Arc<Params> {
    let params = params_with(&Config::new(Profile::Local), &small_limits(8));
    Arc::new(params.with_fence(voters, ttl.into()).expect("long enough"))
}

fn all_vote() -> Voters {
    Voters::new(NODES as u32).expect("not 0")
}

/// Returns a new cluster. `params` returns the parameters of each node.
fn tagged_nodes(seed: u64, params: impl Fn(usize) -> Arc<Params>) -> (Cluster, Vec<HostId>) {
    let bounds = Bounds { hosts: NODES as u32, in_flight: 4_096, ..Bounds::default() };
    let mut world = Cluster::watched(seed, bounds, checker::Answers::default());
    let tags = |n| vec![("n".to_owned(), format!("{n}"))];
    let specs: Vec<Spec> =
        (0..NODES).map(|n| Spec { tags: tags(n), ..Spec::new(&format!("n{n}"), params(n)) }).collect();
    let hosts = world.form(&specs).expect("good specs");
    (world, hosts)
}

fn all_valid(world: &Cluster) -> bool {
    world.hosts().all(|host| {
        let deadline = world.node(host).map_or(Span::ZERO, |node| node.fence_deadline().since(bruit::Instant::ZERO));
        world.clock(host) < deadline
    })
}

/// Makes each clock as slow as possible, right, or as fast as possible.
fn slew_clocks(world: &mut Cluster, hosts: &[HostId]) {
    for host in hosts {
        let gains = (world.rng().below(3) as i32 - 1) * SLEW_PPM;
        world.set_clock_rate(*host, gains);
    }
}

/// Starts the node of a host again.
fn restart(world: &mut Cluster, checker: &mut Checker, host: HostId) {
    let seeds: Vec<_> = world.hosts().filter(|other| *other != host).map(|other| world.addr(other)).collect();
    world.restart(host, None, &seeds).expect("the same spec");
    checker.restarted(host);
}

/// Disturbs a random host: pauses it, lets it leave, or starts it again. If two hosts are disturbed already, one of them
/// continues instead.
fn disturb(world: &mut Cluster, checker: &mut Checker) {
    let running: Vec<HostId> = world.running().map(|(host, _)| host).collect();
    if running.len() <= NODES - 2 {
        let host = world.hosts().find(|host| !running.contains(host)).expect("two do not run");
        resume(world, checker, host);
        return;
    }
    let host = running[world.rng().below(running.len() as u32) as usize];
    match world.rng().below(4) {
        0 => restart(world, checker, host),
        // A program may still hold a fence when its node leaves. The others learn of the departure at once, and must not
        // release the node before that fence has expired.
        1 => drop(world.leave(host)),
        _ => world.pause(host),
    }
}

/// Lets a paused host continue, or starts its node again if it has left.
fn resume(world: &mut Cluster, checker: &mut Checker, host: HostId) {
    world.resume(host);
    if world.node(host).is_none_or(|node| matches!(node.phase(), Phase::Leaving | Phase::Left)) {
        restart(world, checker, host);
    }
}

/// Forces new seats if a node lacks a majority although all nodes see each other. No node has a folder, so each restart ends
/// a voter. Returns whether that was needed.
fn force_if_lost(world: &mut Cluster) -> bool {
    let are_together = world.running().all(|(_, node)| node.members_up() as usize == NODES);
    are_together && world.hosts().collect::<Vec<_>>().into_iter().any(|host| world.force_voters_gone(host).is_ok())
}

/// Plays the history of one graph. Returns the number of releases, and whether the majority was lost.
fn play(seed: u64, graph: Graph, params: &Arc<Params>) -> (u32, bool) {
    let (mut world, hosts) = tagged_nodes(seed, |_| Arc::clone(params));
    slew_clocks(&mut world, &hosts);
    let mut checker = Checker::default();
    checker.run(&mut world, TTL, TTL * 2);
    assert!(all_valid(&world), "seed {seed}: a healthy cluster lacks fences");

    let mut dice = Rng::from_seed(seed);
    world.meddle(Some(Box::new(move |_| match dice.below(16) {
        0 => Fate::Delay(Span::millis(dice.below(3_000).into())),
        _ => Fate::Pass,
    })));
    for nth in 0..12 {
        if nth == 6 {
            graph.cut_others(&mut world.network, &hosts);
        }
        let span = Span::millis(world.rng().below(2_000).into());
        checker.run(&mut world, TTL, span);
        disturb(&mut world, &mut checker);
    }
    checker.run(&mut world, TTL, TTL);

    world.network.heal();
    world.meddle(None);
    hosts.iter().for_each(|host| resume(&mut world, &mut checker, *host));
    let mut was_lost = false;
    for nth in 0..90 {
        was_lost |= nth == 60 && force_if_lost(&mut world);
        checker.run(&mut world, TTL, Span::millis(500));
        if all_valid(&world) {
            break;
        }
    }
    let Checker { releases, lonely, split, early, .. } = checker;
    assert_eq!((lonely, split, early), (None, None, None), "seed {seed}, graph {:#b}", graph.0);
    assert!(all_valid(&world), "seed {seed}, graph {:#b}: not all nodes have fences again", graph.0);
    (releases, was_lost)
}

#[test]
fn one_side_holds_fences() {
    let step = if cfg!(debug_assertions) { 47 } else { 1 };
    let params = params(all_vote(), TTL);
    let shapes = shapes().into_iter().enumerate().step_by(step);
    let played: Vec<_> = shapes.map(|(nth, graph)| play(nth as u64, graph, &params)).collect();
    let (releases, lost) = played.iter().fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + usize::from(one.1)));
    println!("{} histories, {releases} releases, {lost} lost majorities", played.len());
    assert!(releases > 0 && lost < played.len() / 2);
}

/// Isolates the first of five nodes after some time, and returns what the checker has found in the next 20 s. The
/// clocks of the other nodes gain as much as Linux permits.
fn isolate(params: impl Fn(usize) -> Arc<Params>, gains_ppm: i32, after: Span) -> Checker {
    let (mut world, hosts) = tagged_nodes(1, params);
    hosts.iter().for_each(|host| world.set_clock_rate(*host, if *host == hosts[0] { gains_ppm } else { SLEW_PPM }));
    let mut checker = Checker::default();
    checker.run(&mut world, TTL, after);
    world.network.partition(&[&hosts[..1]]);
    checker.run(&mut world, TTL, Span::secs(20));
    checker
}

#[test]
fn the_slowest_clock_ends_its_fence_before_the_release() {
    for tenths in 120..132 {
        let found = isolate(|_| params(all_vote(), TTL), -SLEW_PPM, Span::millis(100) * tenths);
        assert_eq!((found.lonely, found.split, found.early, found.releases), (None, None, None, 4));
    }
}

#[test]
fn the_checker_finds_planted_bugs() {
    let finds_all = |found: Checker| [found.lonely, found.split, found.early].map(|fault| fault.is_some());

    // The clock of the isolated node runs at a third of the right speed, so its fence lasts three times as long.
    assert_eq!(finds_all(isolate(|_| params(all_vote(), TTL), -666_667, Span::secs(12))), [true; 3]);

    // The isolated node takes itself for the only voter, and never hears of the seats of the others.
    let alone = || Voters::new(1).expect("not 0").with_tag("n", "0");
    let wrong = |n| params(if n == 0 { alone() } else { Voters::new(NODES as u32 - 1).expect("not 0") }, TTL);
    assert_eq!(finds_all(isolate(wrong, 0, Span::secs(1))), [true; 3]);
}
