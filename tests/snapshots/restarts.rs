//! Tests how restored nodes find their cluster and catch up with it.

use bruit::seal::{Key, Keyring, Sealing};
use bruit::{Limits, MergeRule, Phase, SharedOp, Span, Write};

use super::support::{Files, Net, Setup, attribute, durable, shared, value};
use crate::common::bare::addr;

fn add(net: &mut Net, host: usize) {
    net.write_shared(host, shared("hits", MergeRule::Counter, SharedOp::Add(1)));
}

#[test]
fn a_node_finds_its_cluster_without_seeds() {
    for seeds in [vec![], vec![addr(0)]] {
        let mut net = Net::all_ready(4);
        net.crash(0);
        net.crash(3);
        net.run_for(Span::secs(20));
        add(&mut net, 1);
        // Members greet the former address, so the node gets another one.
        net.hosts[3].setup = Setup { seeds, addr: addr(9), ..Setup::of(3) };
        net.start(3);
        net.run_until("ready", Span::secs(1), |net| net.node(3).is_ready());
        assert_eq!((net.node(3).members_up(), value(net.node(3), "hits").as_deref()), (3, Some("1")));
    }
}

#[test]
fn all_unite_after_a_power_cut() {
    let sealing = Sealing::new(Keyring::new([Key::from_bytes(&[7; 32])]).expect("one key"));
    for (hosts, has_seeds, is_seed_gone, is_sealed, gap_ms) in [
        (3, true, false, false, 0),
        (3, false, false, true, 0),
        (5, true, true, false, 0),
        (5, true, true, true, 1_300),
        (4, false, true, false, 7_000),
        (24, false, false, false, 0),
        (24, true, true, false, 30),
    ] {
        let setup = |host| {
            let setup = Setup::of(host);
            let sealed = setup.params.clone().with_sealing(sealing.clone()).expect("consistent");
            if is_sealed { Setup { params: sealed, ..setup } } else { setup }
        };
        let mut net = Net::new((0..hosts).map(setup)).started();
        let back: Vec<usize> = (usize::from(is_seed_gone)..hosts).rev().collect();
        for round in 1..=2 {
            back.iter().for_each(|host| add(&mut net, *host));
            net.run_for(Span::secs(2));
            let running: Vec<usize> = (0..hosts).filter(|host| net.bare.nodes.get(*host).is_some()).collect();
            running.into_iter().for_each(|host| net.crash(host));
            net.run_for(Span::secs(1));
            for host in &back {
                net.hosts[*host].setup.seeds.retain(|_| has_seeds);
                net.start(*host);
                net.run_for(Span::millis(gap_ms));
            }
            let case = format!("{hosts} hosts, {has_seeds}, {is_seed_gone}, {gap_ms} ms, round {round}");
            let took = net.run_until(&case, Span::secs(8), |net| net.are_united(&back));
            println!("{case}: {took:?}");
            for host in &back {
                assert_eq!(value(net.node(*host), "hits"), Some((round * back.len()).to_string()), "{case}");
            }
        }
    }
}

#[test]
fn members_that_are_still_down_are_remembered_through_restarts() {
    let mut net = Net::all_ready(2);
    net.crash(0);
    net.hosts[1].setup.seeds.clear();
    for wait in [1, 30, 700] {
        net.crash(1);
        net.start(1);
        net.run_for(Span::secs(wait));
    }
    net.crash(1);
    net.hosts[0].files = Some(Files::default());
    net.start(0);
    net.start(1);
    net.run_until("united", Span::secs(8), |net| net.are_united(&[0, 1]));
}

#[test]
fn a_node_does_not_join_another_cluster_at_a_stored_address() {
    // The other cluster has the same label, and even the same names.
    for (is_joining, has_folder) in [(false, false), (false, true), (true, false), (true, true)] {
        let other = |name, host, seeds| Setup { addr: addr(host), seeds, ..Setup::of(name) };
        let setups = [Setup::of(0), Setup::of(1), other(0, 2, vec![]), other(7, 3, vec![addr(2)])];
        let mut net = Net::new(setups).started();
        add(&mut net, 1);
        net.run_for(Span::secs(2));
        [0, 1, 3].into_iter().for_each(|host| net.crash(host));
        if is_joining {
            net.crash(2);
        }
        net.hosts[3].setup.addr = addr(0);
        if !has_folder {
            net.hosts[3].files = None;
        }
        net.start(3);
        net.run_for(Span::millis(if is_joining { 0 } else { 3_000 }));
        net.hosts[1].setup.seeds.clear();
        net.start(1);
        net.run_for(Span::secs(30));
        assert_eq!((net.node(1).phase(), net.node(1).members_up()), (Phase::Joined, 1), "{is_joining} {has_folder}");
        assert_eq!(value(net.node(3), "hits"), None);
    }
}

#[test]
fn a_cloned_folder_does_not_found_a_second_cluster() {
    let mut net = Net::new([Setup::of(0), Setup::of(1)]).started();
    let (mut clone, files) = (Net::new([Setup { addr: addr(5), ..Setup::of(1) }]), net.disk(1).clone());
    clone.hosts[0].files = Some(files);
    net.hosts.append(&mut clone.hosts);
    net.start(2);
    net.run_for(Span::secs(40));
    assert_eq!(net.node(2).phase(), Phase::Joining);
    assert!(net.are_united(&[0, 1]));
}

#[test]
fn removals_and_ephemeral_keys_arrive_before_the_node_is_ready() {
    let mut net = Net::all_ready(3);
    net.write(0, durable("gone", "v"));
    net.write(0, Write { durable: false, ..durable("load", "1") });
    net.write(0, durable("stays", "v"));
    net.run_for(Span::secs(3));
    net.crash(2);
    net.write(0, Write { value: None, ..durable("gone", "") });
    net.run_for(Span::secs(3));
    net.start(2);
    net.run_until("ready", Span::secs(1), |net| net.node(2).is_ready());
    let now = net.now();
    let held = ["gone", "load", "stays"].map(|key| attribute(net.node(2), now, "n0", key).is_some());
    assert_eq!(held, [false, true, true]);
}

#[test]
fn a_value_that_an_expired_write_has_overwritten_stays_gone() {
    let mut net = Net::all_ready(2);
    net.write_shared(0, shared("k", MergeRule::Latest, SharedOp::Set(b"old")));
    net.run_for(Span::secs(3));
    let (now, write) = (net.now(), shared("k", MergeRule::Latest, SharedOp::Set(b"new")));
    net.node(1).write_shared_with_ttl(now, &write, Span::secs(5)).expect("room");
    net.run_for(Span::millis(5));
    net.crash(0);
    net.crash(1);
    net.run_for(Span::secs(6));
    net.start(1);
    assert_eq!(value(net.node(1), "k"), None);
}

#[test]
fn a_node_with_100_000_keys_fetches_only_what_has_changed() {
    let limits = Limits { state_keys: 110_000, state_bytes: 16 << 20, ..Limits::for_members(8) };
    let mut net = Net::new((0..2).map(|host| Setup::of(host).with_limits(&limits)));
    let set = |net: &mut Net, nth: u32, value: &[u8]| {
        net.write_shared(0, shared(&format!("service/{nth}"), MergeRule::Latest, SharedOp::Set(value)));
    };
    net.start(0);
    net.run_until("the founder", Span::secs(1), |net| net.node(0).is_ready());
    (0..100_000).for_each(|nth| set(&mut net, nth, b"10.0.0.1:8080"));
    net.run_for(Span::secs(4));
    net.start(1);
    let is_current = |net: &mut Net| net.node(1).snapshot_status().is_some_and(|status| status.is_current);
    net.run_until("the first copy", Span::secs(120), |net| net.node(1).is_ready() && is_current(net));
    net.crash(1);
    (0..100).for_each(|nth| set(&mut net, nth * 1_000, b"changed"));
    net.run_for(Span::secs(10));

    let began = std::time::Instant::now();
    net.start(1);
    let restoring = began.elapsed();
    let joining = net.run_until("ready", Span::millis(800), |net| net.node(1).is_ready());
    assert_eq!(value(net.node(1), "service/99000").as_deref(), Some("changed"));
    net.run_for(Span::secs(5));
    let (counters, status) = (net.node(1).counters().clone(), net.node(1).snapshot_status().expect("it has a folder"));
    let traffic = [net.hosts[1].traffic, status.bytes as usize];
    println!("restored in {restoring:?}, ready after {joining:?} more; bytes received and stored: {traffic:?}");
    assert!(status.restored_keys >= 100_000);
    assert_eq!((counters.state_new, counters.state_walks), (100, 0));
    assert!(traffic[0] < 50_000 && net.node(0).counters().state_known < 10, "nothing is sent again");
}
