//! Tests that the event loop reports what it cannot pass on.

use bruit::net::{Handle, Tap};
use bruit::{Class, Notice, Topic};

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

fn queue_rumors(node: &Handle, count: u32) {
    (0..count).for_each(|_| assert_eq!(node.try_publish(Topic::new("t"), Class::Urgent, b"x"), Ok(())));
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

#[test]
fn queued_rumors_that_the_node_refuses_are_reported() {
    let (_network, nodes) = in_memory(["a"]);
    let count_of = |notice| if let Notice::RumorsRefused { count } = notice { count } else { 0 };
    assert_eq!(nodes[0].leave(), Ok(()));
    for count in [1, 5] {
        queue_rumors(&nodes[0], count);
        expect_total(count.into(), || nodes[0].next_notice(PATIENCE), count_of);
    }
}
