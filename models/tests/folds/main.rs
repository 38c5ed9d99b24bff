//! Runs the engine's votes on a fold in every state of three nodes, within some bounds. `README.md` in this package has
//! the promises, the bounds, and what the nodes around the votes leave out.

mod cluster;
mod node;
mod search;
mod stand_ins;
#[allow(dead_code, unused_imports, reason = "the checker needs no reports and no pacing")]
#[path = "../../../src/state/checkpoints/votes/mod.rs"]
mod votes;

use bruit as types;
use cluster::{Cluster, Folds, Step};
use node::{Node, up_to};
use search::{Bounds, Fault};
use stand_ins::{bounded, state};
use stateright::{Checker, HasDiscoveries, Model, Property};

const CONTAINED: &str = "a checkpoint contains each write of its eras that a process holds";
const PLEDGED: &str = "each member has pledged a checkpoint, or has gone beyond it";
const FOLDS: &str = "a checkpoint with all writes is made";

fn is_contained(_: &Folds, cluster: &Cluster) -> bool {
    let held = cluster.nodes.iter().fold(0, |all, node| all | node.store.writes);
    cluster.made.iter().all(|(id, writes)| held & up_to(id.era()) & !writes == 0)
}

fn is_pledged(_: &Folds, cluster: &Cluster) -> bool {
    cluster.made.iter().all(|(id, _)| {
        let has_pledged = |node: &Node| {
            let mut pledges = node.votes.pledges().iter().map(|pledge| pledge.proposal);
            pledges.any(|other| other == *id || other.era > id.era) || node.store.installed >= Some(*id)
        };
        cluster.nodes.iter().filter(|node| node.is_member).all(has_pledged)
    })
}

impl Model for Folds {
    type State = Cluster;
    type Action = Step;

    fn init_states(&self) -> Vec<Cluster> {
        self.starts()
    }

    fn actions(&self, cluster: &Cluster, steps: &mut Vec<Step>) {
        self.list_steps(cluster, steps);
    }

    fn next_state(&self, cluster: &Cluster, step: Step) -> Option<Cluster> {
        self.after(cluster, step)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(CONTAINED, is_contained),
            Property::always(PLEDGED, is_pledged),
            Property::sometimes(FOLDS, |folds: &Self, cluster: &Cluster| {
                cluster.made.iter().any(|(_, writes)| writes.count_ones() == u32::from(folds.bounds.writes))
            }),
        ]
    }
}

/// One write and one proposal, among members that keep running and see each other.
const CALM: Bounds = Bounds { writes: 1, proposals: 1, eras: 1, verdicts: 0, restarts: 0, has_disk: false };
const VERDICT: Bounds = Bounds { verdicts: 1, ..CALM };
const RESTART: Bounds = Bounds { restarts: 1, ..CALM };
const DISK: Bounds = Bounds { has_disk: true, ..RESTART };

/// Visits every state. Fails with the steps that break a promise.
fn explore(bounds: Bounds) {
    let checker = Folds { bounds, fault: None }.checker();
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    checker.assert_properties();
    println!("{} states with {bounds:?}", checker.unique_state_count());
}

/// Demands a history in which a checkpoint lacks a write, and prints it.
fn find_loss(folds: Folds) {
    let checker = folds.checker().finish_when(HasDiscoveries::AnyOf([CONTAINED].into())).spawn_bfs().join();
    let path = checker.discovery(CONTAINED).unwrap_or_else(|| panic!("no write is lost in {folds:?}"));
    println!("a write is lost with {:?}:", folds.fault);
    path.into_actions().iter().for_each(|step| println!("    {step:?}"));
}

#[test]
fn promises_hold_with_rival_leaders_and_wrong_verdicts() {
    explore(Bounds { writes: 2, proposals: 2, eras: 2, ..CALM });
    explore(Bounds { verdicts: 2, ..CALM });
}

#[test]
fn promises_hold_through_restarts() {
    explore(DISK);
    explore(Bounds { proposals: 2, ..RESTART });
}

#[test]
#[ignore = "takes minutes; `.ci/slow models` runs it"]
fn promises_hold_within_wider_bounds() {
    explore(Bounds { proposals: 3, ..CALM });
    explore(Bounds { proposals: 2, ..VERDICT });
    explore(Bounds { verdicts: 1, ..RESTART });
    explore(Bounds { writes: 2, ..RESTART });
    explore(Bounds { restarts: 2, ..CALM });
    explore(Bounds { writes: 0, verdicts: 1, ..DISK });
    explore(Bounds { writes: 0, verdicts: 1, restarts: 2, ..CALM });
    explore(Bounds { writes: 0, restarts: 2, ..DISK });
    explore(Bounds { proposals: 2, ..DISK });
}

/// The tests above show that the promises hold within these bounds if nothing is planted.
#[test]
fn each_planted_fault_loses_a_write() {
    for (fault, bounds) in [
        (Fault::LogsNotCompared, CALM),
        (Fault::EraNotEnded, CALM),
        (Fault::AbsencesHidden, Bounds { verdicts: 2, ..CALM }),
        (Fault::MembersNotCompared, RESTART),
        (Fault::NothingInherited, RESTART),
        (Fault::NewProcessIgnored, RESTART),
        (Fault::FormerVoteAssumed, RESTART),
        (Fault::SuccessorUnnoticed, RESTART),
        (Fault::DiskNotAwaited, DISK),
    ] {
        find_loss(Folds { bounds, fault: Some(fault) });
    }
}
