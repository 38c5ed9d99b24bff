//! Runs the fuzz script for folds on random bytes, without a fuzzer, and tests single pages that no writer would send.

use bruit::internals::wire::{MIN_MAX_DATAGRAM, Nature, StateHead};
use bruit::internals::{NodeHooks, Rng};
use bruit::{Class, Config, Input, Limits, Node, NodeId, Profile, SharedOp, SharedValue, SharedWrite, Span, Stamp};

use super::anna::{NOW, feed, founder_with, from, introduce, node_with, with_one_member};
use super::node::folds::{Reached, run};
use crate::common::cast::CAST;
use crate::common::params::params_with;
use crate::common::record::{Record, Written};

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

/// Returns a contribution to the key `k` that overwrites the writes `names`.
fn contribution(stamp: Stamp, names: &[Stamp], ttl_ms: u32) -> Written {
    let mut value = vec![0, 0, names.len() as u8, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    value.extend(names.iter().flat_map(|named| named.to_bytes()));
    let Stamp { owner, life: generation, version } = stamp;
    let nature = Nature { class: Class::Normal, durable: true, shared: true, removed: false };
    let entry = Written { version, check: 0, nature, ttl_ms, age_ms: Some(0), key: b"k".to_vec(), value };
    Written { check: entry.entry().draft.hash(owner, generation), ..entry }
}

/// Sends the node a [`contribution`].
fn contribute(node: &mut Node, stamp: Stamp, names: &[Stamp], ttl_ms: u32) {
    let Stamp { owner, life: generation, version } = stamp;
    let entries = vec![contribution(stamp, names, ttl_ms)];
    let head = StateHead { owner, life: generation, base: version - 1, upto: version, floor: 0, beyond: 0 };
    feed(node, &from(CAST[1]).seal(&[Record::StatePage { head, entries }], MIN_MAX_DATAGRAM).0);
}

fn set(node: &mut Node, key: &[u8]) -> Stamp {
    let write = SharedWrite { key, op: SharedOp::Set(b"v"), rule: None, class: Class::Normal, wall_ms: 0 };
    node.write_shared(NOW, write).expect("there is room")
}

#[test]
fn a_log_that_another_process_has_written_is_finished() {
    let mut node = with_one_member();
    let first = set(&mut node, b"a");
    contribute(&mut node, Stamp { version: first.version + 2, ..first }, &[], 0);
    for key in [b"b", b"c"] {
        assert!(!set(&mut node, key).has_same_generation(&first));
        assert!(matches!(node.shared(key), Some((_, SharedValue::Bytes(b"v")))));
    }
}

/// The accounts in a finished log would stay while its writer runs, since only the writer removes them.
#[test]
fn a_stale_copy_of_an_own_write_finishes_no_log() {
    let limits = Limits { state_keys: 16, ..Limits::for_members(8) };
    let mut node = founder_with(params_with(&Config::new(Profile::Local), &limits), "");
    introduce(&mut node, CAST[1]);
    set(&mut node, b"a");
    let own = set(&mut node, b"k");
    for writer in 1..100 {
        contribute(&mut node, Stamp { owner: NodeId::from_u64(writer), life: 0xf8000, version: 1 }, &[], 0);
    }
    assert!(node.lacks_room());
    let me = node.me().id;
    let has_own = |node: &Node| node.shared_contributions(b"k").any(|held| held.stamp.owner == me);
    let (base, upto) = (own.version - 1, own.version);
    let head = StateHead { owner: own.owner, life: own.life, base, upto, floor: upto, beyond: 0 };
    feed(&mut node, &from(CAST[1]).seal(&[Record::StatePage { head, entries: Vec::new() }], MIN_MAX_DATAGRAM).0);
    assert!(!has_own(&node), "the page shows that the write is gone");

    let stale = Record::StatePage { head: StateHead { floor: 1, ..head }, entries: vec![contribution(own, &[], 0)] };
    let later = NOW + node.settle_time() * 2;
    node.receive(later, CAST[1].addr, &from(CAST[1]).seal(&[stale], MIN_MAX_DATAGRAM).0);
    assert!(!has_own(&node));
    let unset = SharedWrite { key: b"a", op: SharedOp::Unset, rule: None, class: Class::Normal, wall_ms: 0 };
    assert!(node.write_shared(later, unset).expect("an unset has room").has_same_generation(&own));
}

#[test]
fn contributions_that_name_each_other_expire_once() {
    let mut node = with_one_member();
    let expiring = Stamp { owner: NodeId::from_u64(1), life: 0xf8000, version: 1 };
    let own = set(&mut node, b"a");
    contribute(&mut node, expiring, &[Stamp { version: own.version + 1, ..own }], 1);
    set(&mut node, b"k");
    let later = NOW + Span::millis(5);
    node.handle_input(later, Input::Tick).expect("no command");
    assert_eq!(node.shared_contributions(b"k").count(), 0);
    assert_eq!(node.state_root(), node.state_root_anew());
}

#[test]
fn a_contribution_that_names_its_successor_is_replaced_by_it() {
    let mut node = with_one_member();
    let at = |version| Stamp { owner: NodeId::from_u64(1), life: 0xf8000, version };
    contribute(&mut node, at(1), &[at(3)], 0);
    contribute(&mut node, at(3), &[], 0);
    let Stamp { owner, life: generation, .. } = at(2);
    let head = StateHead { owner, life: generation, base: 1, upto: 2, floor: 0, beyond: 0 };
    feed(&mut node, &from(CAST[1]).seal(&[Record::StatePage { head, entries: Vec::new() }], MIN_MAX_DATAGRAM).0);
    assert_eq!((node.watermark(owner, generation), node.shared_contributions(b"k").count()), (3, 1));
    // It is the same without a gap.
    let mut in_order = with_one_member();
    contribute(&mut in_order, at(1), &[at(2)], 0);
    contribute(&mut in_order, at(2), &[], 0);
    assert_eq!(in_order.shared_contributions(b"k").count(), 1);
}

/// Returns the node `anna` with a small store, before its start.
fn small() -> Node {
    let limits = Limits { state_keys: 16, state_bytes: 2_400, state_value: 100, ..Limits::for_members(8) };
    let params = params_with(&Config::new(Profile::Local), &limits);
    let mut node = node_with(params, "");
    node.keep_snapshots();
    node
}

fn store(node: &mut Node, now: bruit::Instant) -> Vec<u8> {
    let mut buf = vec![0; 1 << 16];
    node.request_last_snapshot();
    let mut snapshot = Vec::new();
    while let Some(part) = node.poll_snapshot(now, 0, &mut buf) {
        snapshot.extend_from_slice(&buf[..part.len]);
    }
    node.snapshot_stored(now);
    snapshot
}

#[test]
fn every_entry_that_is_accepted_is_restored() {
    let accepted = (208..238).filter(|len| {
        let mut node = small();
        node.note_new_address();
        node.join(NOW, &[]).expect("a fresh node may join");
        super::anna::introduce(&mut node, CAST[1]);
        let (owner, generation) = (CAST[2].id(), 1);
        let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
        let entry =
            Written { version: 1, check: 0, nature, ttl_ms: 0, age_ms: None, key: vec![1], value: vec![1; *len] };
        let entries = vec![Written { check: entry.entry().draft.hash(owner, generation), ..entry }];
        let head = StateHead { owner, life: generation, base: 0, upto: 1, floor: 0, beyond: 0 };
        feed(&mut node, &from(CAST[1]).seal(&[Record::StatePage { head, entries }], MIN_MAX_DATAGRAM).0);
        let mut restored = small();
        restored.restore(NOW, 0, &store(&mut node, NOW)).expect("its own snapshot");
        assert_eq!(restored.watermark(owner, generation), node.watermark(owner, generation));
        node.watermark(owner, generation) == 1
    });
    assert!((1..30).contains(&accepted.count()), "the lengths lie on both sides of the limit");
}
