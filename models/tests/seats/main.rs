//! Runs the engine's own agreement on the seats of voters in every state within some bounds. See `models/seats.md`.

// The included files find the stand-in for their hash under the name of the real crate.
extern crate self as xxhash_rust;

mod cluster;
mod network;
mod promises;
#[allow(dead_code, reason = "the model calls only a part of the included files")]
#[path = "../../../src/fences/seats/mod.rs"]
mod seats;
mod types;

mod xxh3 {
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    pub fn xxh3_64_with_seed(bytes: &[u8], seed: u64) -> u64 {
        BuildHasherDefault::<DefaultHasher>::new().hash_one((bytes, seed))
    }
}

use cluster::{Design, FIRST_DRAW, Flaw, Search, Step};
use promises::{DECISION, ONE_LIST, QUORUMS_MEET, RELEASES_END};
use stateright::{Checker, HasDiscoveries, Model};

/// The assumptions of the proof by seats: any list may be proposed, and only informed voters vote.
const BY_SEATS: Design = Design {
    hosts: 3,
    is_seated: true,
    sizes: [1, 3],
    ballots: 2,
    restarts: 0,
    has_folders: false,
    has_releases: false,
    has_plain_votes: false,
    forgets_senders: true,
    flaw: None,
};
const RESTART: Design = Design { restarts: 1, has_folders: true, ..BY_SEATS };
/// The first agreement, for which a majority by number decides.
const NEW_CLUSTER: Design = Design { is_seated: false, has_plain_votes: true, ..BY_SEATS };
/// The assumptions of the proof by number: all votes count, and the seats are no fewer than the voters that run.
const BY_NUMBER: Design = Design { sizes: [3, 3], restarts: 1, has_folders: true, ..NEW_CLUSTER };

const A: u8 = 0;
const B: u8 = 1;
const C: u8 = 2;

fn search(design: Design) -> Search {
    Search { design, start: design.start() }
}

/// Begins a search later: A has led a ballot for `wanted`, and has exchanged seatings with each of `peers` in turn. Then B
/// has restarted without a folder.
fn search_after_restart(design: Design, wanted: &[u8], peers: &[u8]) -> Search {
    let wanted = Some(wanted.iter().copied().collect());
    let mut start = design.after(&design.start(), A, Step::Lead { draw: FIRST_DRAW, wanted }).expect("a new ballot");
    for (from, to) in peers.iter().flat_map(|peer| [(A, *peer), (*peer, A)]) {
        let message = design.message(from, &start.hosts[usize::from(from)]);
        start = design.after(&start, to, Step::Receive { message, wanted }).expect("news");
    }
    Search { design, start: design.after(&start, B, Step::Restart { folder: None }).expect("a new process") }
}

/// Visits every state of a search. Fails with the steps that break a promise, or if no decision can be reached.
fn prove(search: Search) {
    let design = search.design;
    let checker = search.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    let mut discoveries = checker.discoveries();
    let decision = discoveries.remove(DECISION);
    if let Some((promise, path)) = discoveries.into_iter().next() {
        panic!("\"{promise}\" is broken in {design:?} by {:#?}", path.into_actions());
    }
    assert!(decision.is_some(), "no decision is reached in {design:?}");
    println!("{} states with {design:?}", checker.unique_state_count());
}

fn explore(design: Design) {
    prove(search(design));
}

/// Demands a history that breaks the promise, and prints it.
fn refute(search: Search, promise: &'static str) {
    let design = search.design;
    let checker = search.checker().finish_when(HasDiscoveries::AnyOf([promise].into())).spawn_bfs().join();
    let path = checker.discovery(promise).unwrap_or_else(|| panic!("\"{promise}\" holds in {design:?}"));
    println!("these steps break \"{promise}\" in {design:?}:");
    for (host, step) in path.into_actions() {
        println!("  {}: {step:?}", char::from(b'A' + host));
    }
}

#[test]
fn promises_hold_with_two_leaders() {
    explore(Design { forgets_senders: false, ..BY_SEATS });
    explore(NEW_CLUSTER);
}

#[test]
fn promises_hold_through_restarts() {
    explore(Design { ballots: 1, forgets_senders: false, ..RESTART });
    explore(Design { ballots: 1, has_releases: true, ..RESTART });
    explore(Design { ballots: 1, ..BY_NUMBER });
    prove(search_after_restart(RESTART, &[A, C], &[B, B]));
}

#[test]
#[ignore = "takes minutes; `.ci/slow models` runs it"]
fn promises_hold_within_wider_bounds() {
    explore(Design { ballots: 3, sizes: [2, 3], ..BY_SEATS });
    explore(Design { ballots: 1, restarts: 2, ..RESTART });
    explore(Design { has_releases: true, ..BY_SEATS });
    explore(RESTART);
    explore(BY_NUMBER);
}

#[test]
fn each_flaw_is_found() {
    let with = |flaw, design| Design { flaw: Some(flaw), ..design };
    refute(search(with(Flaw::SameDraws, BY_SEATS)), ONE_LIST);
    refute(search(with(Flaw::CountsOneVoter, NEW_CLUSTER)), ONE_LIST);
    refute(search(with(Flaw::AnyVoteCounts, BY_SEATS)), QUORUMS_MEET);
    refute(search(with(Flaw::HidesReleases, Design { has_releases: true, ..BY_SEATS })), RELEASES_END);
    refute(search_after_restart(with(Flaw::InformedAtStart, RESTART), &[A, B], &[B, B]), ONE_LIST);
}

/// Neither proof applies here: B forgets the decision, and is then informed by its own vote and that of C.
#[test]
fn plain_votes_are_unsafe_with_fewer_seats_than_voters() {
    let design = Design { has_plain_votes: true, ..RESTART };
    refute(search_after_restart(design, &[A, B], &[B, B]), ONE_LIST);
    refute(search_after_restart(design, &[A], &[B, B]), QUORUMS_MEET);
}

/// B must not be informed while a ballot counts on its former process. That takes a majority without B and the leader, so
/// three hosts cannot show it.
#[test]
fn five_voters_need_a_fence_from_after_the_wait() {
    let five = |flaw| Design { hosts: 5, ballots: 1, flaw, ..RESTART };
    prove(search_after_restart(five(None), &[A, C], &[B, C, B]));
    refute(search_after_restart(five(Some(Flaw::InformedDuringWait)), &[A, C], &[B, C, B]), QUORUMS_MEET);
}
