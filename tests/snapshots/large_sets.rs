//! Tests sets that fill hundreds of logs: the waits for their writes, and their unsets, which take several steps.

use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::{Class, Limits, MergeRule, Node, SharedOp, SharedValue, Span, Stamp, Write};

use super::support::{Net, Setup, WALL_MS, durable, shared};

/// Four of these fill a log.
fn element(nth: u32) -> Vec<u8> {
    format!("{nth:0200}").into_bytes()
}

fn cluster(hosts: usize) -> Net {
    let limits = Limits { state_bytes: 2 << 20, ..Limits::default() };
    Net::new((0..hosts).map(|host| Setup::of(host).with_limits(&limits))).started()
}

fn insert(net: &mut Net, host: usize, key: &str, nth: u32) -> Stamp {
    net.write_shared(host, shared(key, MergeRule::Set, SharedOp::Insert(&element(nth))))
}

fn elements(node: &Node, key: &str) -> BTreeSet<Vec<u8>> {
    node.shared_elements(key.as_bytes()).map(<[u8]>::to_vec).collect()
}

/// Waits until all members confirm a write of the first host. Returns the number of questions.
fn wait(net: &mut Net, write: Stamp, asks_for_disk: bool) -> u64 {
    let (survey, now) = (if asks_for_disk { Node::survey_stored } else { Node::survey }, net.now());
    survey(net.node(0), now, write).expect("it is a member");
    let coverage = |net: &mut Net| net.node(0).coverage().expect("there is a survey");
    net.run_until("confirmed", Span::secs(30), |net| coverage(net).held == coverage(net).of);
    coverage(net).asked
}

#[test]
fn a_wait_covers_all_logs() {
    for asks_for_disk in [false, true] {
        let mut net = cluster(2);
        (0..1_000).for_each(|nth| _ = insert(&mut net, 0, "set", nth));
        // The last logs overtake the others.
        for nth in 1_000..1_100 {
            let element = element(nth);
            let write = shared("set", MergeRule::Set, SharedOp::Insert(&element));
            net.write_shared(0, bruit::SharedWrite { class: Class::Urgent, ..write });
        }
        let last = net.write(0, Write { class: Class::Urgent, ..durable("k", "v") });
        assert!(wait(&mut net, last, asks_for_disk) >= 1_100 / 5 / 16);
        if asks_for_disk {
            net.crash(1);
            net.start(1);
        }
        assert_eq!(elements(net.node(1), "set").len(), 1_100);
    }
}

#[test]
fn a_member_confirms_old_logs_once_in_each_start() {
    let mut net = cluster(2);
    let last = (0..1_000).map(|nth| insert(&mut net, 0, "set", nth)).last().expect("there are some");
    wait(&mut net, last, false);
    assert_eq!(wait(&mut net, last, false), 1);
    net.crash(1);
    net.hosts[1].files = None;
    net.start(1);
    net.run_until("it is back", Span::secs(10), |net| net.are_united(&[0, 1]));
    assert!(wait(&mut net, last, false) >= 1_000 / 5 / 16);
}

/// Two sets are unset at once. Each seed chooses who inserts during the steps, and when.
#[test]
fn an_unset_in_steps_removes_what_it_has_seen() {
    const KEYS: [&str; 2] = ["a", "b"];
    for seed in 1..=6 {
        let (mut net, mut rng) = (cluster(3), Rng::from_seed(seed));
        for nth in 0..1_200 + rng.below(12) {
            KEYS.iter().for_each(|key| _ = insert(&mut net, nth as usize % 3, key, nth));
            net.run_for(Span::millis(1));
        }
        net.run_for(Span::secs(3));
        let last = KEYS.map(|key| net.write_shared(0, shared(key, MergeRule::Set, SharedOp::Unset)))[1];
        let now = net.now();
        assert!(net.node(0).poll_timeout() <= Some(now), "the next step is due");
        assert!(matches!(net.node(0).shared(b"a"), Some((MergeRule::Set, SharedValue::Absent))));
        net.node(0).survey(now, last).expect("it is a member");
        let (mut later, mut is_confirmed) = (BTreeSet::new(), false);
        for nth in 10_000..10_300 {
            if nth < 10_000 + 12 && rng.below(2) == 0 {
                let (host, element) = (rng.below(3) as usize, element(nth));
                let write = shared("b", MergeRule::Set, SharedOp::Insert(&element));
                net.write_shared(host, bruit::SharedWrite { class: Class::Urgent, ..write });
                later.insert(element);
            }
            if !is_confirmed {
                assert!(elements(net.node(0), "b").is_subset(&later), "seed {seed}: the writer reads none of them");
                is_confirmed = net.node(0).coverage().is_some_and(|coverage| coverage.held == 3);
                let has_none = |host| elements(net.node(host), "b").is_subset(&later);
                assert!(!is_confirmed || (1..3).all(has_none), "seed {seed}: confirmed too early");
            }
            net.run_for(Span::millis(if nth < 10_020 { 1 } else { 20 }));
        }
        assert!(is_confirmed, "seed {seed}");
        for host in 0..3 {
            assert_eq!(KEYS.map(|key| elements(net.node(host), key)), [BTreeSet::new(), later.clone()], "seed {seed}");
        }
    }
}

#[test]
fn neither_a_snapshot_nor_a_departure_has_half_of_an_unset() {
    for leaves in [false, true] {
        let mut net = cluster(2);
        (0..2_000).for_each(|nth| _ = insert(&mut net, 1, "set", nth));
        net.run_until("arrived", Span::secs(10), |net| net.node(0).state_used() == net.node(1).state_used());
        net.write_shared(0, shared("set", MergeRule::Set, SharedOp::Unset));
        let now = net.now();
        if leaves {
            net.node(0).hand_over(now, Span::secs(5));
            net.run_until("handed over", Span::secs(5), |net| net.node(0).handover() == Some(bruit::Handover::Done));
            assert_eq!(elements(net.node(1), "set").len(), 0);
        } else {
            let (mut stored, mut buf) = (Vec::new(), vec![0; 1 << 20]);
            net.node(0).request_last_snapshot();
            let is_whole = (0..100).any(|_| {
                let part = net.node(0).poll_snapshot(now, WALL_MS, &mut buf).expect("it was requested");
                stored.truncate(if part.is_first { 0 } else { stored.len() });
                stored.extend(&buf[..part.len]);
                part.is_last
            });
            assert!(is_whole);
            assert_eq!(elements(&net.hosts[0].setup.restored(&stored, Span::ZERO), "set").len(), 0);
        }
    }
}

/// Two entries have the same removal, and a fold finds that one of them is enough. All members must keep the same one,
/// whatever the order of their slots, which restarts and earlier folds mix up.
#[test]
fn restarts_bring_no_removed_element_back() {
    let limits = Limits { state_keys: 512, state_bytes: 512 << 10, ..Limits::default() };
    let mut net = Net::new((0..3).map(|host| Setup::of(host).with_limits(&limits))).started();
    let (mut rng, mut kept) = (Rng::from_seed(4), BTreeSet::new());
    for round in 0..24 {
        let absent = 1 + rng.below(2) as usize;
        net.crash(absent);
        for batch in 0..3 {
            let all: Vec<_> = (0..300 + rng.below(100)).map(|nth| format!("{round}-{batch}-{nth}")).collect();
            let inserts = all.iter().map(|element| SharedOp::Insert(element.as_bytes()));
            for op in inserts.chain(all[2..].iter().map(|element| SharedOp::Remove(element.as_bytes()))) {
                net.write_shared(0, shared("set", MergeRule::Set, op));
            }
            kept.extend(all[..2].iter().map(|element| element.clone().into_bytes()));
        }
        net.run_for(Span::secs(2));
        net.start(absent);
        net.run_for(Span::secs(12));
        (0..3).for_each(|host| assert!(elements(net.node(host), "set") == kept, "round {round}"));
    }
    assert!(net.node(0).state_used().1 < 24, "the writer uses its logs again");
}
