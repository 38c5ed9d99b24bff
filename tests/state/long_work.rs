//! No call grows with the store, and all calls together grow no faster than the job. Both are counted in the entries that
//! the calls touch.

#[path = "../../benches/long_work/mod.rs"]
mod histories;

use bruit::{Config, Limits, SharedOp};
use histories::{Entries, HISTORIES, Network};

const SMALL: u32 = 1_024;
/// The entries that one step of a job may touch.
const STEP: u64 = 512;

/// Returns each phase of a history with its longest call and the sum of all its calls.
fn phases(name: &str, keys: u32) -> Vec<(&'static str, u64, u64)> {
    let (_, history) = HISTORIES.into_iter().find(|(other, _)| *other == name).expect("there is such a history");
    let calls = history(&mut Entries, keys).calls;
    let costs = |phase: &[histories::Call]| phase.iter().map(|call| call.cost).collect::<Vec<_>>();
    let phases = calls.chunk_by(|a, b| a.phase == b.phase).map(|phase| (phase[0].phase, costs(phase)));
    phases.map(|(phase, costs)| (phase, costs.iter().copied().max().unwrap_or(0), costs.iter().sum())).collect()
}

fn is_bounded(name: &str) {
    let (small, large) = (phases(name, SMALL), phases(name, 10 * SMALL));
    let longest = small.iter().map(|(_, longest, _)| *longest).max().unwrap_or(0);
    assert!(longest > 100, "the calls are counted");
    // A small store may never fill a datagram, or a step of a job.
    let longest = longest.max(STEP);
    for ((phase, _, all), (_, large_longest, large_all)) in small.into_iter().zip(large) {
        assert!(
            large_longest <= 2 * longest,
            "{phase}: a call touches {large_longest} entries, and {longest} in a small store"
        );
        assert!(large_all <= 20 * all, "{phase}: the calls touch {large_all} entries, and {all} in a small store");
    }
}

#[test]
fn folds_take_steps() {
    is_bounded("folds");
}

#[test]
fn the_attributes_of_an_owner_take_steps() {
    is_bounded("attributes");
}

#[test]
fn removals_take_steps() {
    is_bounded("removals");
}

#[test]
fn an_element_costs_the_same_in_a_large_set() {
    is_bounded("sets");
}

#[test]
fn a_refused_element_costs_the_same_in_a_large_set() {
    let [small, large] = [SMALL, 10 * SMALL].map(|keys| {
        let (mut meter, limits) = (Entries, Limits { state_keys: keys, state_bytes: keys * 64, ..Limits::default() });
        let mut network = Network::new(&mut meter, 1, &Config::default(), &limits);
        for nth in 0..keys {
            network.share(0, "set", SharedOp::Insert(format!("{nth:0200}").as_bytes()));
        }
        assert!(network.refused > 0);
        network.calls.last().expect("there are calls").cost
    });
    assert!(large <= 2 * small, "{large} entries, and {small} in a small store");
}
