//! Tests values that are too long for one datagram. They travel in pieces.

use bruit::{Class, Config, Limits, Profile, Publication, SharedOp, SharedValue, SharedWrite, Span, Topic, Write};
use bruit_sim::{Bounds, Death, Fate, HostId, Spec};

use crate::common::clusters::{formed, numbered, short_link};
use crate::common::params::params_with;
use crate::state::support::{Cluster, converged, write};

const NODES: u32 = 8;

/// Returns a running cluster in which values may have 64,000 bytes.
fn long_values(seed: u64, nodes: u32, loss_permille: u32) -> (Cluster, Vec<HostId>) {
    let limits = Limits { state_value: 64_000, state_bytes: 4 << 20, ..Limits::for_members(nodes + 2) };
    let params = params_with(&Config::new(Profile::Lan), &limits);
    formed(seed, Bounds::default(), short_link(loss_permille), &numbered(nodes, params))
}

/// Returns a value whose bytes differ from those of other values.
fn value(nth: u32, len: u32) -> Vec<u8> {
    (0..len).map(|at| (at.wrapping_mul(nth + 3) >> 3) as u8).collect()
}

fn has(world: &Cluster, key: &[u8], value: &[u8]) -> bool {
    let found = |node: &bruit::Node| node.shared(key).map(|(_, found)| found == SharedValue::Bytes(value));
    world.running().all(|(_, node)| found(node) == Some(true))
}

#[test]
fn long_values_reach_all_members_whole() {
    for (seed, loss, within) in [(1, 0, 200), (2, 10, 1_000), (3, 100, 5_000)] {
        let (mut world, hosts) = long_values(seed, NODES, loss);
        for (nth, len) in [1_025, 1_200, 5_000, 63_000].into_iter().enumerate() {
            let (value, begin) = (value(nth as u32, len), world.tally().bytes);
            let op = SharedOp::Set(&value);
            let set = SharedWrite { key: b"tokens", op, rule: None, class: Class::Urgent, wall_ms: 0 };
            world.write_shared(hosts[nth], set).expect("room");
            let took = world.run_until(Span::secs(20), |world| has(world, b"tokens", &value));
            let bytes = world.tally().bytes - begin;
            println!("{len} bytes, loss {loss}: {took:?}, {bytes} bytes sent");
            assert!(took.is_some_and(|took| took < Span::millis(within)), "{len} bytes, loss {loss}: {took:?}");
            assert!(bytes < u64::from(NODES * len) * 3 + 100_000, "{len} bytes, loss {loss}: {bytes}");
        }
        assert!(world.run_until(Span::secs(20), |world| converged(world, &hosts)).is_some(), "loss {loss}");
    }
}

#[test]
fn long_values_spread_by_gossip_beside_rumors() {
    for len in [1_024, 2_000] {
        let (mut world, hosts) = long_values(1, NODES, 0);
        let set = |world: &mut Cluster, key: &[u8], value: &[u8]| {
            let set = SharedWrite { key, op: SharedOp::Set(value), rule: None, class: Class::Normal, wall_ms: 0 };
            world.write_shared(hosts[0], set).expect("room");
        };
        (0..500).for_each(|n| set(&mut world, format!("k{n}").as_bytes(), b"1"));
        world.run_for(Span::secs(30));
        for round in 0..16 {
            if round == 10 {
                set(&mut world, b"long", &value(0, len));
            }
            for host in &hosts[..5] {
                let publication = Publication { topic: Topic::new("t"), class: Class::Urgent, payload: b"" };
                world.publish(*host, publication).expect("room");
            }
            world.run_for(Span::millis(100));
        }
        assert!(has(&world, b"long", &value(0, len)), "{len} bytes");
    }
}

#[test]
fn a_piece_that_never_arrives_is_requested_less_and_less() {
    let (mut world, hosts) = long_values(5, 3, 0);
    // The network drops the only piece that has these bytes. All others arrive twice, so each request seems to be
    // answered in full.
    let (mark, mut value) = (b"never arrives", vec![0; 63_000]);
    value[40_000..][..mark.len()].copy_from_slice(mark);
    let has_mark = move |bytes: &[u8]| bytes.windows(mark.len()).any(|part| part == mark);
    let twice = Fate::Twice(Span::ZERO);
    world.meddle(Some(Box::new(move |passing| if has_mark(passing.bytes) { Fate::Drop } else { twice })));
    let set = SharedWrite { key: b"tokens", op: SharedOp::Set(&value), rule: None, class: Class::Urgent, wall_ms: 0 };
    world.write_shared(hosts[0], set).expect("room");
    let mut requests_in = |seconds| {
        let requests = |world: &Cluster| world.running().map(|(_, node)| node.counters().state_fetches).sum::<u64>();
        let before = requests(&world);
        world.run_for(Span::secs(seconds));
        requests(&world) - before
    };
    let (early, late) = (requests_in(60), requests_in(60));
    assert!(early < 2_000 && late < early / 2, "{early} requests in the first minute, {late} in the second");
    world.meddle(None);
    assert!(world.run_until(Span::secs(600), |world| has(world, b"tokens", &value)).is_some());
}

#[test]
fn several_long_values_arrive_together() {
    let (mut world, hosts) = long_values(4, NODES, 10);
    let values: Vec<Vec<u8>> = (0..NODES).map(|nth| value(nth, 20_000)).collect();
    for (host, value) in hosts.iter().zip(&values) {
        let own = Write { key: b"ranges", value: Some(value), class: Class::Normal, durable: false, ttl: None };
        write(&mut world, *host, own).expect("room");
    }
    let newcomer = Spec::new("late", world.node(hosts[0]).expect("it runs").params().clone());
    let seed = world.addr(hosts[0]);
    let late = world.start(&newcomer, &[seed]).expect("a good name");
    let all: Vec<_> = hosts.iter().copied().chain([late]).collect();
    let took = world.run_until(Span::secs(60), |world| {
        let count = |node: &bruit::Node| node.members().count();
        world.running().all(|(_, node)| count(node) == all.len()) && converged(world, &all)
    });
    assert!(took.is_some_and(|took| took < Span::secs(10)), "{took:?}");
}

#[test]
fn restarted_members_get_their_long_durable_values_back() {
    let (mut world, hosts) = long_values(5, NODES, 0);
    let value = value(1, 5_000);
    let own = Write { key: b"ranges", value: Some(&value), class: Class::Normal, durable: true, ttl: None };
    write(&mut world, hosts[4], own).expect("room");
    assert!(world.run_until(Span::secs(20), |world| converged(world, &hosts)).is_some());
    world.run_for(Span::secs(5));
    world.crash(hosts[4], Death::Refusing);
    world.run_for(Span::secs(5));
    world.restart(hosts[4], None, &[world.addr(hosts[0])]).expect("as before");
    let took = world.run_until(Span::secs(60), |world| {
        let (now, node) = (bruit::Instant::ZERO + world.clock(hosts[4]), world.node(hosts[4]).expect("it runs"));
        node.own_state(now, b"ranges").map(|view| view.value) == Some(&value[..]) && converged(world, &hosts)
    });
    assert!(took.is_some(), "the value is missing at its owner");
}

fn set(world: &mut Cluster, host: HostId, key: &[u8], value: &[u8]) {
    let write = SharedWrite { key, op: SharedOp::Set(value), rule: None, class: Class::Normal, wall_ms: 0 };
    world.write_shared(host, write).expect("room");
}

/// While a writer is cut off, so many members overwrite its value that the last write does not name it any more. The
/// writer learns that the value was dropped only when the others send its own log back.
#[test]
fn returning_writers_give_up_overwritten_values_beside_long_ones() {
    for lens @ [before, overwritten, after] in [[9, 9, 9], [5_000, 9, 9], [9, 5_000, 9], [9, 9, 5_000], [5_000; 3]] {
        let (mut world, hosts) = long_values(1, 24, 0);
        set(&mut world, hosts[0], b"before", &value(1, before));
        set(&mut world, hosts[0], b"key", &value(2, overwritten));
        set(&mut world, hosts[0], b"after", &value(3, after));
        world.run_for(Span::secs(10));
        world.network.partition(&[&hosts[..1], &hosts[1..]]);
        world.run_for(Span::secs(30));
        for host in &hosts[1..] {
            set(&mut world, *host, b"key", b"early");
            world.run_for(Span::secs(10));
        }
        set(&mut world, hosts[1], b"key", b"final");
        world.run_for(Span::secs(30));
        world.network.heal();
        let took = world.run_until(Span::secs(10), |world| has(world, b"key", b"final") && converged(world, &hosts));
        assert!(took.is_some(), "values of {lens:?} bytes");
    }
}

#[test]
fn a_long_value_ages_while_its_pieces_are_on_their_way() {
    let (mut world, hosts) = long_values(1, 2, 0);
    // Only the first piece gets through for a while.
    let (until, has_first) = (world.now() + Span::secs(3), core::cell::Cell::new(false));
    world.meddle(Some(Box::new(move |passing| {
        let is_piece = passing.bytes.len() > 1_024;
        if is_piece && has_first.replace(true) && passing.at < until { Fate::Drop } else { Fate::Pass }
    })));
    let value = value(0, 5_000);
    let set = SharedWrite { key: b"lease", op: SharedOp::Set(&value), rule: None, class: Class::Urgent, wall_ms: 0 };
    world.write_shared_with_ttl(hosts[0], &set, Span::secs(20)).expect("room");
    world.run_for(Span::secs(19));
    assert!(has(&world, b"lease", &value));
    world.run_for(Span::millis(1_100));
    assert!(world.running().all(|(_, node)| node.shared(b"lease").is_none()));
}
