//! Runs the fuzz script for folds on random bytes, without a fuzzer.

use bruit::Rng;

use crate::node::folds::{Reached, run};

fn play(seed: u64) -> Reached {
    let mut rng = Rng::from_seed(seed);
    run(&(0..1_500).flat_map(|_| rng.next_u64().to_le_bytes()).collect::<Vec<u8>>())
}

#[test]
fn arbitrary_logs_and_folds_cause_no_panic() {
    let reached: Vec<Reached> = (0..300).inspect(|seed| println!("seed {seed}")).map(play).collect();
    let total = |count: fn(&Reached) -> u64| reached.iter().map(count).sum::<u64>();
    let totals = [
        ("checkpoints", total(|reached| reached.checkpoints)),
        ("requests", total(|reached| reached.requests)),
        ("votes", total(|reached| reached.votes)),
        ("restores", total(|reached| reached.restores)),
        ("void pages", total(|reached| reached.counters.state_void)),
        ("dropped writes", total(|reached| reached.counters.state_writes_dropped)),
        ("obsolete writes", total(|reached| reached.counters.state_obsolete)),
        ("refused entries", total(|reached| reached.counters.state_refused)),
    ];
    println!("{totals:?}");
    assert!(totals.iter().all(|(_, total)| *total > 0), "{totals:?}");
    for reason in [bruit::DropReason::BadSection, bruit::DropReason::BadRecord] {
        let dropped: u64 = reached.iter().map(|reached| reached.counters.dropped(reason)).sum();
        assert_eq!(dropped, 0, "the scripts are well-formed: {}", reason.name());
    }
}
