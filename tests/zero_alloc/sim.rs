//! Tests that nodes allocate no memory during random histories of faults and use. The test counts allocations only
//! while a node handles a call, because the simulation around the nodes may allocate.

use bruit_histories::check::Check;
use bruit_histories::swarm::{History, Plan, Size};

use crate::common::allocations::tally;

#[test]
fn random_histories_never_allocate() {
    let _cores = crate::CORES.read();
    for seed in 0..30 {
        let played = History::draw(seed, Size { nodes: 8, acts: 20 }).play(Some(|| tally().allocations));
        assert_eq!(played.found, [], "seed {seed}");
        assert!(played.coverage.counters().datagrams_sent > 20, "seed {seed} did nothing");
    }
}

#[test]
fn fast_suspicion_never_allocates() {
    let _cores = crate::CORES.read();
    let histories = (0..1_000).map(|seed| History::draw(seed, Size { nodes: 6, acts: 12 }));
    let mut counters = bruit::Counters::default();
    for history in histories.filter(|history| history.features.has_fast_suspicion()).take(5) {
        let played = history.play(Some(|| tally().allocations));
        assert_eq!(played.found, [], "seed {}", history.plan.seed);
        counters += played.coverage.counters();
    }
    assert!(counters.fast_suspicions > 0 && counters.fast_false_alarms > 0 && counters.fast_pushes > 0, "{counters:?}");
}

#[test]
fn allocations_are_detected() {
    // Check the test itself: this closure is called while a node handles a call, and allocates memory. The test must
    // notice that.
    let played = History::from(Plan::draw(0, Size { nodes: 3, acts: 3 })).play(Some(|| {
        std::hint::black_box(Box::new(1_u8));
        tally().allocations
    }));
    assert!(played.found.iter().all(|violation| violation.check == Check::Allocation) && !played.found.is_empty());
}
