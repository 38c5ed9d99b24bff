//! Tests that nodes allocate no memory during random histories of faults and use. The test counts allocations only
//! while a node handles a call, because the simulation around the nodes may allocate.

#[path = "../benches/support/mod.rs"]
mod support;

use bruit::sim::check::Check;
use bruit::sim::swarm::{History, Plan, Size, play};
use support::allocations::{Counting, tally};

#[global_allocator]
static COUNTING: Counting = Counting;

#[test]
fn random_histories_never_allocate() {
    for seed in 0..30 {
        let played = History::draw(seed, Size { nodes: 8, acts: 20 }).play(Some(|| tally().allocations));
        assert_eq!(played.found, [], "seed {seed}");
        assert!(played.coverage.counters().datagrams_sent > 20, "seed {seed} did nothing");
    }
}

#[test]
fn allocations_are_detected() {
    // Check the test itself: this closure is called while a node handles a call, and allocates memory. The test must
    // notice that.
    let played = play(
        &Plan::draw(0, Size { nodes: 3, acts: 3 }),
        Some(|| {
            std::hint::black_box(Box::new(1_u8));
            tally().allocations
        }),
    );
    assert!(played.found.iter().all(|violation| violation.check == Check::Allocation) && !played.found.is_empty());
}
