//! Runs the engine's own agreement on the seats of voters in every state within some bounds. See `models/seats.md`.

// The included files find the stand-in for their hash under the name of the real crate.
extern crate self as xxhash_rust;

mod cluster;
mod network;
mod promises;
#[allow(dead_code, reason = "the model calls only a part of the included files")]
#[path = "../../../../src/fences/seats/mod.rs"]
mod seats;
mod types;

mod xxh3 {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    pub fn xxh3_64_with_seed(bytes: &[u8], seed: u64) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((bytes, seed))
    }
}

use cluster::{Design, Flaw, Search};
use network::{Hosts, NAMESAKE};
use promises::{DECISION, ONE_LIST, QUORUMS_MEET, RELEASES_END};
use stateright::{Checker, HasDiscoveries, Model};

const ABC: Hosts = Hosts(0b111);
const AB: Hosts = Hosts(0b011);
const B: Hosts = Hosts(0b010);

/// Three voters without folders, which may propose any list.
const SEATED: Design = Design {
    hosts: ABC,
    seated: ABC,
    with_folders: Hosts(0),
    sizes: [1, 3],
    ballots: 2,
    restarts: 0,
    resignations: 0,
    has_releases: false,
    forgets_senders: true,
    flaw: None,
};
/// The first agreement. Any two lists have a voter in common.
const NEW_CLUSTER: Design = Design { seated: Hosts(0), sizes: [2, 3], ..SEATED };
/// B restarts from its folder.
const RESTART: Design = Design { with_folders: B, restarts: 1, ballots: 1, ..SEATED };
/// A second process has the name of B.
const NAME_TWICE: Design = Design { hosts: Hosts(ABC.0 | 1 << NAMESAKE), sizes: [3, 3], ..SEATED };
/// One of two voters leaves, and the other goes on.
const RESIGNATION: Design = Design { seated: AB, sizes: [1, 2], resignations: 1, ballots: 1, ..SEATED };

/// Visits every state of a search. Fails with the steps that break a promise, or if no decision can be reached.
fn explore(design: Design) {
    let checker = Search(design).checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    let mut discoveries = checker.discoveries();
    let decision = discoveries.remove(DECISION);
    if let Some((promise, path)) = discoveries.into_iter().next() {
        panic!("\"{promise}\" is broken in {design:?} by {:#?}", path.into_actions());
    }
    assert!(decision.is_some(), "no decision is reached in {design:?}");
    println!("{} states with {design:?}", checker.unique_state_count());
}

/// Demands a history that breaks the promise, and prints it.
fn refute(flaw: Flaw, design: Design, promise: &'static str) {
    let design = Design { flaw: Some(flaw), ..design };
    let checker = Search(design).checker().finish_when(HasDiscoveries::AnyOf([promise].into())).spawn_bfs().join();
    let path = checker.discovery(promise).unwrap_or_else(|| panic!("\"{promise}\" holds in {design:?}"));
    println!("these steps break \"{promise}\" in {design:?}:");
    for (host, step) in path.into_actions() {
        println!("  {}: {step:?}", char::from(b'A' + host));
    }
}

#[test]
fn promises_hold_with_two_leaders() {
    explore(Design { forgets_senders: false, ..SEATED });
    explore(NEW_CLUSTER);
}

#[test]
fn promises_hold_through_restarts() {
    explore(Design { forgets_senders: false, ..RESTART });
    explore(Design { has_releases: true, ..RESTART });
    explore(Design { with_folders: ABC, sizes: [2, 2], ..RESTART });
    explore(Design { seated: Hosts(0), sizes: [2, 3], ..RESTART });
}

#[test]
fn promises_hold_while_a_name_runs_twice() {
    explore(NAME_TWICE);
}

#[test]
fn promises_hold_through_resignations() {
    explore(Design { has_releases: true, ..RESIGNATION });
    explore(Design { seated: ABC, resignations: 2, has_releases: true, ..RESIGNATION });
    explore(Design { hosts: AB, ballots: 2, ..RESIGNATION });
}

#[test]
#[ignore = "takes minutes; `.ci/slow models` runs it"]
fn promises_hold_within_wider_bounds() {
    explore(Design { ballots: 3, sizes: [2, 3], ..SEATED });
    explore(Design { has_releases: true, ..SEATED });
    explore(Design { ballots: 2, sizes: [2, 2], ..RESTART });
    explore(Design { seated: ABC, sizes: [2, 2], ballots: 2, ..RESIGNATION });
}

#[test]
fn each_flaw_is_found() {
    refute(Flaw::SameDraws, SEATED, ONE_LIST);
    refute(Flaw::AnyVoteCounts, SEATED, QUORUMS_MEET);
    refute(Flaw::HidesReleases, Design { has_releases: true, ..SEATED }, RELEASES_END);
    refute(Flaw::AnswersBeforeStoring, RESTART, QUORUMS_MEET);
    refute(Flaw::KeepsIdOfBackup, RESTART, QUORUMS_MEET);
    refute(Flaw::VotesCountByName, NAME_TWICE, QUORUMS_MEET);
    let three = Design { seated: ABC, resignations: 2, has_releases: true, ..RESIGNATION };
    refute(Flaw::HeedsResignationsAtOnce, three, RELEASES_END);
}
