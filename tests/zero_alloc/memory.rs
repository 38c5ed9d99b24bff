//! Checks that `Node::memory_bytes` predicts exactly how much memory a node allocates.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::{BootId, Config, Identity, Instant, Limits, Name, Node, Params, Profile, Voters};

use crate::common::allocations::counted;
use crate::common::params::{members_alone, params_with, smallest_limits};

fn identity() -> Identity<'static> {
    Identity {
        name: Name::new("counted").expect("a name"),
        cluster: "memory",
        addr: SocketAddr::from(([127, 0, 0, 1], 4_100)),
        boot: BootId::from_u64(9),
        zone: "z",
        tags: &[("role", "db")],
    }
}

#[test]
fn node_memory_equals_its_declared_size() {
    let smallest = smallest_limits();
    let cases = [
        smallest.clone(),
        // Raise one limit at a time. If the predicted memory did not include this limit, the test would fail.
        Limits { members: 1_000, ..smallest.clone() },
        Limits { profile_bytes: 1_000, ..smallest.clone() },
        Limits { text_bytes: 1_000, ..smallest.clone() },
        Limits { suspects: 60_000, ..smallest.clone() },
        Limits { probes: 64, ..smallest.clone() },
        Limits { relays: 4_096, ..smallest.clone() },
        Limits { outbox: 1 << 16, ..smallest.clone() },
        Limits { events: 10_000, ..smallest.clone() },
        Limits { seeds: 64, ..smallest.clone() },
        Limits { book: 1 << 16, ..smallest.clone() },
        Limits { origins: 3_000, ..smallest.clone() },
        Limits { rumor_window: 1 << 16, ..smallest.clone() },
        Limits { rumors: 10_000, ..smallest.clone() },
        Limits { rumor_bytes: 1 << 20, ..smallest.clone() },
        Limits { rumor_payload: 1_024, ..smallest.clone() },
        Limits { topics: 1_000, ..smallest.clone() },
        Limits { state_owners: 3_000, ..smallest.clone() },
        Limits { state_keys: 10_000, ..smallest.clone() },
        Limits { state_bytes: 1 << 20, ..smallest.clone() },
        Limits { state_value: 1_024, ..smallest.clone() },
        Limits { watches: 1_000, ..smallest.clone() },
        Limits { averages: 16, ..smallest.clone() },
        // None of these limits is a power of two. If a container rounded its capacity up, the test would fail.
        Limits {
            members: 1_237,
            profile_bytes: 173,
            text_bytes: 37,
            suspects: 59,
            probes: 13,
            relays: 71,
            outbox: 257,
            events: 1_021,
            seeds: 11,
            book: 67,
            origins: 83,
            rumor_window: 192,
            rumors: 1_033,
            rumor_bytes: 10_007,
            rumor_payload: 509,
            topics: 17,
            state_owners: 1_549,
            state_keys: 2_003,
            state_bytes: 30_011,
            state_value: 311,
            watches: 19,
            averages: 5,
        },
        Limits::default(),
        Limits::for_members(10_000),
    ];
    for profile in Profile::ALL {
        for limits in &cases {
            let params = params_with(&Config::new(profile), limits);
            let fence = Voters::new(2).map(|voters| params.clone().with_fence(voters, Duration::from_secs(6)));
            for params in [params, fence.expect("not 0").expect("longer than a probe interval")] {
                let said = Node::memory_bytes(&params) as u64;
                let copy = params.clone();
                let (bought, node) = counted(|| Node::new(copy, &identity(), 7, Instant::ZERO));
                let node = node.expect("a usable identity");
                assert_eq!(bought.held(), said, "{} {params:?}", profile.name());
                let (returned, ()) = counted(|| drop(node));
                assert_eq!(returned.returned, said, "{} {params:?}", profile.name());
            }
        }
    }
}

fn bytes(limits: &Limits) -> usize {
    Node::memory_bytes(&params_with(&Config::default(), limits))
}

#[test]
fn questions_take_their_declared_memory() {
    let default = Params::try_from(Config::default()).expect("agrees with itself").unsealed();
    let mut odd = bruit::QuestionLimits::default();
    (odd.asked, odd.awaited, odd.handled, odd.topics, odd.bytes) = (7, 3_001, 13, 3, 100_001);
    let all = [default.clone().without_questions(), default.clone(), default.with_questions(odd).expect("in range")];
    let [none, usual, _] = all.map(|params| {
        let said = Node::memory_bytes(&params) as u64;
        let (tally, _node) = counted(|| Node::new(params, &identity(), 1, Instant::ZERO));
        assert_eq!(tally.held(), said);
        said
    });
    println!("questions take {} bytes", usual - none);
    assert!(usual - none < 768 << 10);
}

#[test]
fn members_cost_149_bytes_plus_texts() {
    // Up to 1,024 members, each also adds 40 bytes to the list of absent processes.
    for (members, most) in [(1_000, 149.0 + 40.0), (10_000, 149.0), (100_000, 149.0)] {
        // Compare two tables with the same total room for text: one has half as many slots, but twice the text for each
        // slot. The difference is the cost of the slots.
        // The number of suspicions follows the size in steps, so it is fixed here.
        let limits = |members, text_bytes| Limits { text_bytes, suspects: 512, ..members_alone(members) };
        let place = (bytes(&limits(members, 64)) - bytes(&limits(members / 2, 128))) as f64 / f64::from(members / 2);
        println!("{members} members: {place:.1} bytes for each");
        assert!(place <= most, "{place:.1} bytes for each of {members} members");
        // One byte in 32 is kept free, so that texts can be moved when they change.
        let text = (bytes(&limits(members, 128)) - bytes(&limits(members, 64))) as f64 / f64::from(members * 64);
        assert!(text < 32.0 / 31.0 + 0.001, "{text:.3} bytes for each byte of text");
    }
}

/// With the default limits, the owners of keys share the room that the default number of keys needs in any case.
/// Each member can publish, and 65 bytes are for the number of its last rumor.
#[test]
fn members_cost_282_bytes_by_default() {
    let (some, more) = (Limits::default(), Limits::for_members(3_000));
    let member = (bytes(&more) - bytes(&some)) as f64 / f64::from(more.members - some.members);
    println!("{member:.1} bytes for a member, with the default limits");
    assert!(member <= 217.0 + 65.0, "{member:.1} bytes for each member");
}

#[test]
fn origins_and_rumors_cost_little_memory() {
    let base = Limits { origins: 100, rumors: 1_000, ..Limits::default() };
    // The maximum number of bytes for each publisher of rumors. They share the bitmaps of their windows.
    for (window, most) in [(64, 330.0), (4_096, 330.0)] {
        let limits = |origins| Limits { origins, rumor_window: window, ..base.clone() };
        let origin = (bytes(&limits(1_000)) - bytes(&limits(500))) as f64 / 500.0;
        println!("{origin:.1} bytes for an origin with a window of {window}");
        assert!(origin <= most, "{origin:.1} bytes for an origin with a window of {window}");
    }
    let limits = |rumors| Limits { rumors, ..base.clone() };
    let rumor = (bytes(&limits(100_000)) - bytes(&limits(50_000))) as f64 / 50_000.0;
    println!("{rumor:.1} bytes for a batch of up to 64 rumors, without their payloads");
    assert!(rumor <= 230.0, "{rumor:.1} bytes for each batch");
    let limits = |rumor_bytes| Limits { rumor_bytes, ..base.clone() };
    assert_eq!(bytes(&limits(1 << 21)) - bytes(&limits(1 << 20)), 1 << 20, "each payload takes its length once");
}

#[test]
fn keys_and_owners_cost_little_memory() {
    // The room for text grows with the number of keys: 128 bytes for each key and its value together.
    const TEXT: u32 = 128;
    let limits = |state_keys| Limits { state_keys, state_bytes: state_keys * TEXT, ..Limits::default() };
    let key = (bytes(&limits(100_000)) - bytes(&limits(50_000))) as f64 / 50_000.0 - f64::from(TEXT);
    println!("{key:.1} bytes for a key, beside itself and its value of {TEXT} bytes together");
    // The store has three slots of 64 bytes for each permitted key, and room for two more keys with their values. Other
    // data, such as the records of two logs, may take 260 bytes more, and the indexes that keep each call short 210.
    // The index of names has 32 bytes and four thirds of a cell for each 10 bytes that the store can hold.
    let names = 3.0 * (32.0 + 16.0 / 3.0) / 10.0;
    // Each slot has 28 bytes more, by which its entry may grow when an old data folder is converted.
    let most = f64::from(3 * (64 + 28) + 2 * TEXT + 260 + 210) + f64::from(TEXT) * names;
    assert!(key <= most, "{key:.1} bytes for each key");
    let limits = |state_bytes| Limits { state_keys: 1_000, state_bytes, ..Limits::default() };
    let text = (bytes(&limits(1 << 21)) - bytes(&limits(1 << 20))) as f64 / f64::from(1 << 20);
    println!("{text:.3} bytes for a byte of key and value");
    // The store allocates three times the permitted bytes. One byte in 32 is kept free, so that entries can be moved.
    assert!(text < 3.0 * 32.0 / 31.0 + names + 0.001, "{text:.3} bytes for each byte of key and value");
    let limits = |state_owners| Limits { state_owners, ..Limits::default() };
    let owner = (bytes(&limits(20_000)) - bytes(&limits(10_000))) as f64 / 10_000.0;
    println!("{owner:.1} bytes for a life of an owner");
    // The store has two logs for each permitted owner. Each is in two search trees, and has a list of chores and a
    // number for surveys.
    assert!(owner <= 2.0 * (115.0 + 2.0 * 12.0 + 9.0 + 8.0), "{owner:.1} bytes for each life of an owner");
}

#[test]
fn ten_thousand_nodes_take_about_21_gb() {
    // The limits suit a simulation: names such as `node-01234`, a short zone, and short queues, because the simulation
    // takes events and datagrams at once. Its experiments ask no questions.
    let limits = Limits { text_bytes: 20, events: 64, outbox: 64, relays: 16, ..members_alone(10_000) };
    let params = params_with(&Config::default(), &limits).without_questions();
    let all = 10_000 * Node::memory_bytes(&params);
    println!("{} bytes for each node", all / 10_000);
    assert!(all <= 21_200_000_000, "{all} bytes");
}

#[test]
fn allocation_counter_sees_growth_and_frees() {
    let (tally, kept) = counted(|| {
        let mut bytes = vec![7_u8; 100];
        bytes.reserve_exact(200);
        drop(String::from("fifty"));
        bytes
    });
    assert_eq!((tally.allocations, tally.held()), (3, kept.capacity() as u64));
}
