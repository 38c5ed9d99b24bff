//! Runs short soak tests of real agents, with the same checks as in a long soak test.

use std::path::Path;
use std::time::Duration;

use bruit_agent::terminal::progress::Line;
use bruit_lab::soak::features::{Feature, Features, Layout};
use bruit_lab::soak::{Outcome, Plan, run};

fn soak(features: Features, has_churn: bool) -> Outcome {
    let plan = Plan {
        binary: Path::new(env!("CARGO_BIN_EXE_bruit")).to_owned(),
        agents: 4,
        time: Duration::from_secs(6),
        rumors: 20,
        fault_every: 1,
        seed: 3,
        features,
        has_churn,
        journal: None,
    };
    let outcome = run(&plan, &Line::direct()).expect("the agents run");
    let rumors = &outcome.rumors;
    assert!(rumors.published > 100 && rumors.received > 0, "{outcome:?}");
    assert_eq!((rumors.repeated, rumors.missing, rumors.false_losses), (0, 0, 0), "{outcome:?}");
    assert!(outcome.differences.is_empty() && outcome.kept_keys > 0, "{outcome:?}");
    assert!(outcome.counted.iter().all(|n| (outcome.counter.0..=outcome.counter.1).contains(n)), "{outcome:?}");
    outcome
}

#[test]
fn short_soak_finds_no_faults() {
    let outcome = soak(Features::default(), false);
    assert!(outcome.rumors.received > outcome.rumors.published, "{outcome:?}");
}

#[test]
fn short_soak_restarts_resizes_and_rekeys_at_once() {
    let on = [Feature::Encryption, Feature::Fences, Feature::Loops, Feature::Rolling, Feature::Resizing];
    let outcome = soak(Features::new(&on, Some(Layout::Small)), false);
    for act in ["restart", "replace the key", "add a "] {
        assert!(outcome.acts.iter().any(|(done, _)| done.starts_with(act)), "{act}: {outcome:?}");
    }
}

#[test]
fn short_soak_with_churn_refuses_nothing() {
    let outcome = soak(Features::default(), true);
    assert!(outcome.refusals.is_empty(), "{outcome:?}");
    for act in ["insert", "add to a window", "job"] {
        assert!(outcome.acts.iter().any(|(done, _)| *done == act), "{act}: {outcome:?}");
    }
}
