//! Checks that a simulation depends only on its seeds. The test compares a hash of the times, addresses and bytes of all
//! datagrams in several busy clusters. `.ci/slow trace` compares a debug build with an optimized one.

use std::ops::Range;

use bruit_histories::swarm::{Setup, Size, run};

fn trace_of(seeds: Range<u64>) -> u64 {
    run(&Setup { seeds, size: Size { nodes: 8, acts: 20 } }, &|_, _| ()).trace_hash
}

#[test]
fn the_same_seeds_give_the_same_trace() {
    assert_eq!(trace_of(1..21), trace_of(1..21), "a run depends on a clock, an address in memory or an earlier run");
}

#[test]
fn another_seed_gives_another_trace() {
    assert_ne!(trace_of(1..2), trace_of(2..3));
}
