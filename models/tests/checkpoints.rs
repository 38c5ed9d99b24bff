//! Checks the design of shared keys in random histories, and that it needs each of its rules.

use std::ops::Range;

use bruit_models::{Rule, play};

/// How many seeds are tried for a rule whose own seed no longer shows its need.
const SEARCH_MAX: u64 = 50_000;

fn assert_promises_hold(seeds: Range<u64>) {
    let (count, mut accidents) = (seeds.end - seeds.start, 0);
    for seed in seeds {
        let verdict = play(seed, None);
        assert!(verdict.broken.is_empty(), "seed {seed}: {verdict:?}");
        accidents += u64::from(verdict.has_had_accident);
    }
    // Reports are judged only without an accident, and losses occur only with one.
    assert!((count / 4..count * 3 / 4).contains(&accidents), "{accidents} of {count} histories had an accident");
}

#[test]
fn promises_hold() {
    assert_promises_hold(0..2_000);
}

#[test]
#[ignore = "takes minutes; `.ci/slow models` runs it"]
fn promises_hold_in_many_more_histories() {
    assert_promises_hold(2_000..40_000);
}

#[test]
fn each_rule_is_needed() {
    for &(rule, promise, first) in Rule::ALL {
        let seed = (first..first + SEARCH_MAX).find(|&seed| play(seed, Some(rule)).broken.contains(&promise));
        let seed = seed.unwrap_or_else(|| panic!("{promise:?} holds without {rule:?}"));
        assert!(play(seed, None).broken.is_empty(), "seed {seed} fails with all rules");
        println!("without {rule:?}, seed {seed} breaks {promise:?}");
    }
}
