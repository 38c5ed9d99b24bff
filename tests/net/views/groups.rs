//! Tests that several attributes change at once.

use std::collections::BTreeSet;
use std::time::Duration;

use bruit::Refusal;
use bruit::net::{CommandError, Handle, View};
use bruit::testing::Network;

use super::{ready, wait, with_keys, with_views};
use crate::common::real::counter;

/// A change of this many keys takes several datagrams.
const KEYS: usize = 12;
const ROUNDS: u8 = 12;

/// Sets all keys to the number of the round, except for one, which it removes. Then writes two of them again.
fn write_round(node: &Handle, round: u8) {
    let absent = usize::from(round) % KEYS;
    let changes = (0..KEYS).map(|key| (key.to_string(), (key != absent).then_some([round; 300])));
    node.set_attributes(changes).expect("room");
    for key in [absent + 1, absent + 5] {
        node.set_attribute((key % KEYS).to_string(), [round; 301]).expect("room");
    }
}

/// Returns the round that a view shows for a member. Panics if it shows a part of one.
fn round_of(view: &View, name: &str) -> Option<u8> {
    let rounds: Vec<_> = view.member(name)?.attributes().map(|(_, value)| value.as_bytes()[0]).collect();
    let is_whole = rounds.len() == KEYS - 1 && rounds.iter().collect::<BTreeSet<_>>().len() == 1;
    assert!(rounds.is_empty() || is_whole, "{} sees {rounds:?} at {name}", view.me().name());
    rounds.first().copied()
}

#[test]
fn no_view_shows_a_part_of_a_change() {
    let (network, names) = (Network::with_seed(1), ["a", "b", "c", "d", "e"]);
    let nodes = with_views(&network, names);
    network.loss(0.2);
    // Others relay between the first two nodes, and overtake the datagrams between the next two.
    network.cut("a", "b");
    network.delay_between("c", "d", Duration::from_millis(30));
    std::thread::scope(|scope| {
        for node in &nodes {
            let is_done = move |view: &View| names.map(|name| round_of(view, name)) == [Some(ROUNDS); 5];
            scope.spawn(move || wait(node, "the last round arrives", is_done));
        }
        for round in 1..=ROUNDS {
            nodes.iter().for_each(|node| write_round(node, round));
            if round % 4 == 0 {
                nodes[usize::from(round / 4)].set_tags([("round", &*round.to_string())]).expect("short");
            }
            std::thread::sleep(Duration::from_millis(u64::from(round % 3) * 60));
        }
        // On a busy machine, the last round would take long with these faults.
        std::thread::sleep(Duration::from_secs(1));
        network.loss(0.0);
        network.heal();
    });
    let values = nodes[0].values(b"").expect("it runs");
    assert!(values.iter().any(|value| value.owner == nodes[1].id()) && values.iter().all(|value| value.key[0] != 0));
}

#[test]
fn a_change_is_refused_as_a_whole() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(16)));
    let set =
        |keys: usize, len: usize| a.set_attributes((0..keys).map(|key| (key.to_string(), Some(vec![0; len + key]))));
    let full = Refusal::StateFull { what: "limits.state_keys", max: 16 };
    assert_eq!(set(15, 1), Err(CommandError::Refused(full)), "two keys are needed for the change itself");
    assert!(matches!(set(3, 1_023), Err(CommandError::Refused(Refusal::ValueTooLong { got: 1_025, .. }))));
    assert_eq!(a.values(b""), Ok(Vec::new()));
    assert_eq!([set(14, 1), set(14, 2)], [Ok(()); 2], "a full store takes new values");
    a.set_attributes([("0", Some("first")), ("1", None), ("0", Some("last"))]).expect("room");
    assert_eq!(a.view().me().attributes().count(), 13);
    assert_eq!(a.attribute("a", "0").expect("set"), "last");
}

/// Each change takes dozens of steps, between which the node takes new generations.
#[test]
fn no_view_shows_a_part_of_a_change_in_steps() {
    const MANY: usize = 1_500;
    let network = Network::new();
    let nodes = with_views(&network, ["a", "b"]);
    let round_in = |view: &View| {
        let rounds: Vec<_> = view.member("a")?.attributes().map(|(_, value)| value.as_bytes()[0]).collect();
        assert!(rounds.is_empty() || rounds == [rounds[0]; MANY], "{} sees a part", view.me().name());
        rounds.first().copied()
    };
    std::thread::scope(|scope| {
        for node in &nodes {
            scope.spawn(move || wait(node, "the last round arrives", |view| round_in(view) == Some(4)));
        }
        for round in 1..=4 {
            let writer = &nodes[0];
            let written =
                scope.spawn(move || writer.set_attributes((0..MANY).map(|key| (key.to_string(), Some([round])))));
            std::thread::sleep(Duration::from_millis(round.into()));
            writer.set_tags([("round", &*round.to_string())]).expect("short");
            assert_eq!(written.join().expect("no panic"), Ok(()));
        }
    });
}

#[test]
fn a_large_change_takes_the_room_of_tombstones() {
    let network = Network::new();
    let a = ready(network.builder("a").params(with_keys(1_024)));
    let set = |keys: core::ops::Range<u32>, value| a.set_attributes(keys.map(|key| (key.to_string(), value)));
    assert_eq!([set(0..1_000, Some("old")), set(0..900, None)], [Ok(()); 2]);
    let full = Refusal::StateFull { what: "limits.state_keys", max: 1_024 };
    assert_eq!(set(450..1_500, Some("too many")), Err(CommandError::Refused(full)));
    assert_eq!(a.values(b"").expect("it runs").len(), 100);
    assert_eq!(set(500..1_500, Some("new")), Ok(()));
    assert!(a.view().me().attributes().map(|(_, value)| value.as_str()).eq([Some("new"); 1_000]));
}

#[test]
fn a_node_that_leaves_writes_all_of_a_change_or_none() {
    for pause in [0, 300, 1_000, 3_000].map(Duration::from_micros) {
        let network = Network::new();
        let a = ready(network.builder("a"));
        let written = std::thread::scope(|scope| {
            let written = scope.spawn(|| a.set_attributes((0..3_000).map(|key| (key.to_string(), Some("x")))));
            std::thread::sleep(pause);
            a.leave().expect("it is a member");
            written.join().expect("no panic")
        });
        assert_eq!(counter(&a.stats(), "state_written") > 0, written.is_ok(), "{written:?}");
    }
}
