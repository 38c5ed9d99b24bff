//! Checks the design of shared keys in every state within some bounds, and that it needs each of its rules.

use bruit_models::{Bounds, Cluster, Design, Promise, Rule};
use stateright::{Checker, HasDiscoveries, Model};

/// Two writes and two checkpoints, in a cluster whose members keep running.
const RUNNING: Bounds =
    Bounds { writes: 2, checkpoints: 2, leaders: 1, restarts: 0, has_disk: false, has_accidents: false };
/// A member restarts, with its disk or without.
const RESTART: Bounds = Bounds { restarts: 1, has_disk: true, ..RUNNING };

/// Visits every state within the bounds. Fails with the steps that break a promise.
fn explore(bounds: Bounds) {
    let checker = Design::new(bounds).checker().finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.symmetry_fn(Cluster::in_standard_order).spawn_dfs().join();
    println!("{} states with {bounds:?}", checker.unique_state_count());
    if let Some((promise, path)) = checker.discoveries().into_iter().next() {
        panic!("\"{promise}\" is broken with {bounds:?} by {:#?}", path.into_actions());
    }
}

#[test]
fn promises_hold_over_three_checkpoints() {
    explore(Bounds { checkpoints: 3, ..RUNNING });
}

#[test]
fn promises_hold_with_two_leaders() {
    explore(Bounds { leaders: 2, ..RUNNING });
}

#[test]
fn promises_hold_through_restarts() {
    explore(RESTART);
    explore(Bounds { writes: 1, restarts: 2, ..RESTART });
}

#[test]
fn promises_hold_through_accidents() {
    explore(Bounds { has_accidents: true, ..RUNNING });
    explore(Bounds { has_accidents: true, checkpoints: 1, ..RESTART });
}

#[test]
#[ignore = "takes minutes; `.ci/run models` runs it"]
fn promises_hold_within_wider_bounds() {
    explore(Bounds { writes: 3, has_accidents: true, ..RUNNING });
    explore(Bounds { checkpoints: 3, has_disk: false, ..RESTART });
    explore(Bounds { has_accidents: true, ..RESTART });
    explore(Bounds { checkpoints: 1, restarts: 2, ..RESTART });
}

#[test]
fn each_rule_is_needed() {
    use Promise::{NoNeedlessNotice, NothingBack, NothingLost, NothingTwice};
    let one_fold = Bounds { checkpoints: 1, ..RESTART };
    for rule in Rule::ALL {
        let (bounds, promise) = match rule {
            Rule::WriterIsInstance => (one_fold, NothingLost),
            Rule::FoldedErasAreVoid => (RUNNING, NothingTwice),
            Rule::RemovalsStay | Rule::HighestEra | Rule::UnsetReachesChild => (RUNNING, NothingBack),
            Rule::TellLateUnsets => (Bounds { has_accidents: true, ..RUNNING }, NothingBack),
            Rule::LaterCheckpointWins
            | Rule::AllConfirm
            | Rule::ConfirmationEndsEra
            | Rule::ConfirmOldUnsets
            | Rule::KeepStampsOnce
            | Rule::CheckpointBeforeUnset => (RUNNING, NoNeedlessNotice),
            Rule::FounderUsesClock
            | Rule::ConfirmSameInstances
            | Rule::ConfirmOnlyStored
            | Rule::RefuseFormerInstances
            | Rule::TellByStamps => (one_fold, NoNeedlessNotice),
        };
        let checker = Design::new(bounds).without(rule).checker();
        let checker = checker.finish_when(HasDiscoveries::AnyOf([promise.name()].into())).spawn_bfs().join();
        let path = checker.discovery(promise.name()).unwrap_or_else(|| panic!("{promise:?} holds without {rule:?}"));
        println!("without {rule:?}, these steps break {promise:?}: {:?}", path.into_actions());
    }
}
