//! Tests that the event loop reports what it cannot pass on.

use bruit::Notice;
use bruit::internals::net::Tap;

use crate::common::in_memory::in_memory;
use crate::common::waiting::PATIENCE;

/// Reads notices until `count_of` has added up to `total`.
fn expect_total(total: u64, next: impl Fn() -> Option<Notice>, count_of: impl Fn(Notice) -> u64) {
    let mut sum = 0;
    while sum < total {
        sum += count_of(next().expect("the rest is reported"));
    }
    assert_eq!(sum, total);
}

#[test]
fn slow_readers_learn_how_many_notices_they_have_lost() {
    let (_network, nodes) = in_memory(["a"]);
    let tap = Tap::open(&nodes[0]).expect("it is the only one");
    for nth in 0..300 {
        nodes[0].set_tags([("n", &*nth.to_string())]).expect("a short tag");
    }
    let count_of = |notice| match notice {
        Notice::NoticesLost { count } => count,
        other => u64::from(other == Notice::TagsChanged),
    };
    expect_total(300, || nodes[0].next_notice(PATIENCE), count_of);
    expect_total(300, || tap.next_notice(PATIENCE), count_of);
}
