//! Histories in which nodes have work that grows with their stores. `longest_call.rs` measures the time of each call,
//! `instructions.rs` the instructions of the worst ones, and `tests/state/long_work.rs` the entries that they touch.
//!
//! Each history is deterministic, and checks that its work was done.
#![allow(dead_code, unused_imports, reason = "every program that includes this uses another part of it")]

mod concurrent;
mod large_cluster;
mod network;
mod played_writers;
mod puppets;
mod tables;

use std::time::Duration;

use bruit::{Class, Config, Limits, Node, SharedOp, SharedValue, Span, Write};
pub use concurrent::{chain, crowd, elements};
pub use large_cluster::zones;
#[cfg(debug_assertions)]
pub use network::Reads;
pub use network::{Call, Meter, Network};
pub use played_writers::{changed_rule, late_chain, longest_value, many_generations, played_writers};
pub use tables::tables;

use crate::common::bare::Driver;

/// Plays a history of a size, and returns its network.
pub type History = fn(&mut dyn Meter, u32) -> Network<'_>;

/// The histories about keys, by name. Their size is `limits.state_keys`.
pub const HISTORIES: [(&str, History); 6] = [
    ("folds", folds),
    ("attributes", attributes),
    ("generations", generations),
    ("removals", removals),
    ("sets", sets),
    ("values", concurrent::values),
];

/// Counts the entries that a call touches.
pub struct Entries;

impl Meter for Entries {
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
        let before = node.entries_touched();
        call(node);
        node.entries_touched() - before
    }
}

/// Counts the rumors that a call delivers.
pub struct Rumors;

impl Meter for Rumors {
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
        let before = node.counters().rumors_delivered;
        call(node);
        node.counters().rumors_delivered - before
    }
}

fn cluster(meter: &mut dyn Meter, nodes: usize, keys: u32) -> Network<'_> {
    let limits = Limits { state_keys: keys, state_bytes: (keys * 128).max(512 << 10), ..Limits::default() };
    let config = Config { tombstone_retention: Duration::from_secs(40), ..Config::default() };
    Network::new(meter, nodes, &config, &limits)
}

/// Calls `write` with each number below `count`, eight times in a millisecond.
fn steadily(network: &mut Network<'_>, count: u32, mut write: impl FnMut(&mut Network<'_>, u32)) {
    for nth in 0..count {
        write(network, nth);
        network.run((nth % 8 == 0).into());
    }
}

fn attribute_count(node: &Node) -> u32 {
    let first = |from| node.next_state_from(bruit::Instant::ZERO, from).map(|(slot, _)| slot);
    std::iter::successors(first(0), |slot| first(slot + 1)).count() as u32
}

/// Members join, half of them are cut off, and the cut heals. The size is their number.
pub fn members(meter: &mut dyn Meter, count: u32) -> Network<'_> {
    let limits = Limits { rumors: 256, rumor_bytes: 1 << 16, ..Limits::for_members(count + 24) };
    let mut network = Network::new(meter, count as usize, &Config::default(), &limits);
    (network.phase, network.cut) = ("half of the members are cut off", count as usize / 2);
    network.run(40_000);
    (network.phase, network.cut) = ("the cut heals", 0);
    network.run(20_000);
    assert_eq!(network.node(1).members_up(), count);
    network
}

/// Writers of counters come and go, so that the members fold.
fn folds(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    const WRITERS: i64 = 4;
    let mut network = cluster(meter, 4, keys);
    network.phase = "writers of counters come and go";
    for _ in 0..WRITERS {
        steadily(&mut network, keys / 2, |network, nth| network.share(3, &format!("hits/{nth}"), SharedOp::Add(1)));
        network.agree();
        network.replace(3);
    }
    network.phase = "a newcomer copies all";
    network.start(2);
    network.agree();
    let (newcomer, last) = (network.node(2), format!("hits/{}", keys / 2 - 1));
    assert!(network.node(0).folding().checkpoints >= 2 && newcomer.folding().checkpoints >= 1);
    assert!(matches!(newcomer.merged(last.as_bytes()), Some((_, SharedValue::Number(WRITERS)))));
    assert_eq!(network.refused, 0, "a fold refuses no write");
    network
}

/// One member has many attributes.
fn attributes(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    let (mut network, count) = (cluster(meter, 4, keys), keys / 2);
    (network.phase, network.loss_percent) = ("a burst of attributes meets loss", 5);
    (0..count).for_each(|nth| network.write(3, &format!("service/{nth}"), Some(b"0123456789"), None));
    network.agree();
    (network.phase, network.loss_percent) = ("their owner changes a tag", 0);
    network.command(3, "set_tags", |node, now| node.set_tags(now, [("version", "2")])).expect("a short tag");
    let (owner, last) = (network.node(3), format!("service/{}", count - 1));
    assert!(owner.own_state(bruit::Instant::ZERO, last.as_bytes()).is_some(), "the owner reads them all the time");
    network.agree();
    assert_eq!(attribute_count(network.node(0)), count);
    network.phase = "the state is reset";
    network.command(0, "reset_state", Node::reset_state).expect("it is a member");
    network.agree();
    assert_eq!(attribute_count(network.node(1)), count);
    network.phase = "their owner restarts";
    network.start(3);
    network.agree();
    assert_eq!(attribute_count(network.node(0)), 0);
    network
}

/// An owner of attributes changes a tag once for every sixteenth key that the store may have.
fn generations(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    let (mut network, mut version) = (cluster(meter, 4, keys), 0);
    let mut retag = |network: &mut Network<'_>, times: u32, pause_ms: u64| {
        for _ in 0..times {
            version += 1;
            let set = |node: &mut Node, now| node.set_tags(now, [("version", version.to_string().as_str())]);
            network.command(3, "set_tags", set).expect("a short tag");
            network.run(pause_ms);
        }
    };
    let write = |network: &mut Network<'_>, key: &str, value| {
        let write = Write { key: key.as_bytes(), value, class: Class::Normal, durable: true, ttl: None };
        network.command(3, "write", |node, now| node.write(now, write)).expect("there is room");
        network.run(3_000);
    };
    network.phase = "an owner changes a tag again and again";
    ["kept", "removed"].into_iter().for_each(|key| write(&mut network, key, Some(b"x")));
    retag(&mut network, keys / 16, 200);
    (network.phase, network.cut) = ("a member returns that has missed a removal and many changes", 1);
    write(&mut network, "removed", None);
    retag(&mut network, 20, 200);
    network.cut = 0;
    retag(&mut network, 40, 1_000);
    assert!((0..4).all(|number| attribute_count(network.node(number)) == 1));
    network.phase = "a newcomer copies all logs, and the owner restarts";
    network.start(2);
    network.agree();
    assert!(network.node(2).state_used().1 < 8, "former generations leave no logs");
    network.start(3);
    network.agree();
    assert_eq!(attribute_count(network.node(3)), 1);
    network
}

/// Many keys go at once.
fn removals(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    let (mut network, count) = (cluster(meter, 3, keys), keys * 3 / 4);
    network.phase = "attributes expire together";
    (0..count).for_each(|nth| network.write(2, &format!("lease/{nth}"), Some(b"x"), Some(Span::secs(20))));
    network.run(25_000);
    assert_eq!(network.node(0).state_used().0, 0);
    network.phase = "tombstones give way to new keys";
    steadily(&mut network, count, |network, nth| network.write(2, &format!("old/{nth}"), Some(b"x"), None));
    network.agree();
    network.cut = 1;
    steadily(&mut network, count, |network, nth| network.write(2, &format!("old/{nth}"), None, None));
    steadily(&mut network, count, |network, nth| network.write(2, &format!("new/{nth}"), Some(b"x"), None));
    network.run(45_000);
    (network.phase, network.cut) = ("a member returns that has missed the removals", 0);
    network.run(20_000);
    network.agree();
    assert_eq!((attribute_count(network.node(0)), network.refused), (count, 0));
    network
}

/// One set has half as many elements as the store has keys.
fn sets(meter: &mut dyn Meter, keys: u32) -> Network<'_> {
    let (mut network, count) = (cluster(meter, 3, keys), keys / 2);
    let element = |nth: u32| format!("10.{}.{}.{}", nth >> 16, nth >> 8 & 255, nth & 255);
    network.phase = "a set grows";
    steadily(&mut network, count, |network, nth| {
        network.share(nth as usize % 3, "blocked", SharedOp::Insert(element(nth).as_bytes()));
    });
    network.agree();
    network.phase = "it shrinks";
    steadily(&mut network, count / 2, |network, nth| {
        network.share((nth as usize + 1) % 3, "blocked", SharedOp::Remove(element(nth).as_bytes()));
    });
    network.agree();
    assert_eq!(network.node(0).shared_elements(b"blocked").count() as u32, count - count / 2);
    network.phase = "another set meets a concurrent value, grows, and is replaced";
    network.share(1, "mixed", SharedOp::Set(b"plain"));
    steadily(&mut network, count, |network, nth| network.share(0, "mixed", SharedOp::Insert(element(nth).as_bytes())));
    network.agree();
    assert!(matches!(network.node(2).merged(b"mixed"), Some((_, SharedValue::Conflict))));
    network.share(2, "mixed", SharedOp::Set(b"settled"));
    network.agree();
    assert!(matches!(network.node(0).merged(b"mixed"), Some((_, SharedValue::Bytes(b"settled")))));
    network.phase = "the first is unset, and again before its entries are dropped";
    network.share(0, "blocked", SharedOp::Unset);
    network.run(100);
    network.share(1, "blocked", SharedOp::Unset);
    network.run(10_000);
    network.agree();
    assert_eq!((network.node(1).shared_elements(b"blocked").count(), network.refused), (0, 0));
    network
}
