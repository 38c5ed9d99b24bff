//! Checks the design of shared keys in every state within some bounds, and that it needs each of its rules.

use bruit_models::{Bounds, Cluster, Design, Promise, Rule, Step};
use stateright::{Checker, HasDiscoveries, Model};

/// Two writes and one checkpoint, in a cluster whose members keep running.
const ONE_FOLD: Bounds = Bounds {
    writes: 2,
    checkpoints: 1,
    eras: 1,
    leaders: 1,
    restarts: 0,
    has_disk: false,
    has_drops: false,
    has_accidents: false,
};
const TWO_FOLDS: Bounds = Bounds { checkpoints: 2, eras: 2, ..ONE_FOLD };
const THREE_FOLDS: Bounds = Bounds { checkpoints: 3, eras: 3, ..ONE_FOLD };
/// Two leaders may fold the same era.
const RIVALS: Bounds = Bounds { checkpoints: 2, leaders: 2, ..ONE_FOLD };
/// A member restarts without a disk.
const RESTART: Bounds = Bounds { restarts: 1, ..ONE_FOLD };
/// A member restarts, with its disk or without.
const DISK: Bounds = Bounds { has_disk: true, ..RESTART };

/// Visits every state of a design, and returns their number. Fails with the steps that break a promise.
fn count_states(design: Design) -> usize {
    let checker = design.checker().finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.symmetry_fn(Cluster::in_standard_order).spawn_dfs().join();
    if let Some((promise, path)) = checker.discoveries().into_iter().next() {
        panic!("\"{promise}\" is broken in {design:?} by {:#?}", path.into_actions());
    }
    checker.unique_state_count()
}

fn explore(bounds: Bounds) {
    println!("{} states with {bounds:?}", count_states(Design::new(bounds)));
}

#[test]
fn promises_hold_over_three_checkpoints() {
    explore(THREE_FOLDS);
}

#[test]
fn promises_hold_with_two_leaders() {
    explore(Bounds { leaders: 2, ..TWO_FOLDS });
    explore(Bounds { writes: 1, leaders: 2, ..THREE_FOLDS });
}

#[test]
fn promises_hold_through_restarts() {
    explore(Bounds { has_drops: true, ..DISK });
    explore(Bounds { writes: 1, eras: 2, checkpoints: 2, leaders: 2, ..DISK });
    explore(Bounds { restarts: 2, ..RESTART });
}

#[test]
fn promises_hold_through_accidents() {
    explore(Bounds { has_accidents: true, ..RIVALS });
    explore(Bounds { has_accidents: true, has_drops: true, ..DISK });
}

#[test]
#[ignore = "takes minutes; `.ci/slow models` runs it"]
fn promises_hold_within_wider_bounds() {
    explore(Bounds { writes: 4, ..ONE_FOLD });
    explore(Bounds { writes: 3, ..TWO_FOLDS });
    explore(Bounds { writes: 3, ..RIVALS });
    explore(Bounds { writes: 3, ..RESTART });
    explore(Bounds { writes: 3, has_drops: true, has_accidents: true, ..ONE_FOLD });
    explore(Bounds { leaders: 2, has_drops: true, has_accidents: true, ..TWO_FOLDS });
    explore(Bounds { restarts: 1, ..RIVALS });
    explore(Bounds { eras: 2, checkpoints: 2, ..DISK });
    explore(Bounds { restarts: 2, ..DISK });
    explore(Bounds { writes: 1, eras: 2, checkpoints: 3, leaders: 2, ..RESTART });
    explore(Bounds { writes: 1, checkpoints: 2, leaders: 2, has_accidents: true, ..DISK });
}

/// Returns a small design that needs the rule, and the promise that is broken without it.
fn need_for(rule: Rule) -> (Design, Promise) {
    use Promise::{NoNeedlessNotice, NothingBack, NothingLost, NothingTwice};
    let (bounds, promise) = match rule {
        Rule::WriterIsProcess => (Bounds { writes: 3, checkpoints: 0, eras: 0, ..DISK }, NothingLost),
        Rule::UnsetsStay => (Bounds { writes: 3, checkpoints: 0, eras: 0, has_drops: true, ..ONE_FOLD }, NothingBack),
        Rule::FoldedLogsAreVoid => (ONE_FOLD, NothingTwice),
        Rule::CheckpointBeforeUnset | Rule::KeepUnsetsOfLiveLogs => (ONE_FOLD, NothingBack),
        Rule::PledgedUnsetsDropNothing => (Bounds { has_drops: true, ..ONE_FOLD }, NothingBack),
        Rule::SameEntries => (Bounds { has_drops: true, ..RESTART }, NothingBack),
        Rule::NewLogsVoidVotes => (Bounds { writes: 3, ..ONE_FOLD }, NothingLost),
        Rule::HigherCheckpointWins => (Bounds { writes: 1, ..ONE_FOLD }, NoNeedlessNotice),
        Rule::SameUnsets | Rule::UnsetNamesPledges => (ONE_FOLD, NoNeedlessNotice),
        Rule::FounderUsesClock | Rule::RefuseFormerProcesses => (Bounds { writes: 1, ..DISK }, NoNeedlessNotice),
        Rule::PledgesOutliveRivals | Rule::CoveredRivalIsNoLoss => (RIVALS, NoNeedlessNotice),
        Rule::TellBeyondManifest => (Bounds { has_accidents: true, ..ONE_FOLD }, NothingLost),
        Rule::TellLateUnsets => (Bounds { has_accidents: true, ..ONE_FOLD }, NothingBack),
        Rule::TellRivals => (Bounds { writes: 1, has_accidents: true, ..RIVALS }, NothingLost),
        Rule::PledgeEndsLogWithUnset => {
            // It takes four writes. With three of them given, the search is short.
            let design = Design::new(Bounds { writes: 4, ..ONE_FOLD }).beginning_with(&[
                Step::Write { host: 1, unsets: false, new_log: Some(1) },
                Step::Write { host: 0, unsets: false, new_log: Some(1) },
                Step::Write { host: 0, unsets: true, new_log: Some(2) },
            ]);
            return (design, NoNeedlessNotice);
        }
    };
    (Design::new(bounds), promise)
}

#[test]
fn each_rule_is_needed() {
    for rule in Rule::ALL {
        let (design, promise) = need_for(rule);
        // All promises hold with the rule.
        count_states(design);
        let checker = design.without(rule).checker();
        let checker = checker.finish_when(HasDiscoveries::AnyOf([promise.name()].into())).spawn_bfs().join();
        let path = checker.discovery(promise.name()).unwrap_or_else(|| panic!("{promise:?} holds without {rule:?}"));
        println!("without {rule:?}, these steps break {promise:?}: {:?}", path.into_actions());
    }
}
