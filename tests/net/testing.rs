//! Tests the network in memory that programs use for their own tests.

use std::panic::catch_unwind;
use std::time::Duration;

use bruit::net::{CommandError, Handle, Loops, Merged};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::testing::{self, Network};
use bruit::{Class, Phase, SharedOp, SharedWrite, Voters};

use crate::common::in_memory::{agree, in_memory, start};
use crate::common::real::io;
use crate::common::waiting::{PATIENCE, until};

const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];

fn add(node: &Handle, n: i64) {
    let write = SharedWrite { key: b"hits", op: SharedOp::Add(n), rule: None, class: Class::Urgent, wall_ms: 0 };
    node.write_shared(&write).expect("a member writes");
}

fn has_hits(node: &Handle, n: i64) -> bool {
    node.shared(b"hits").is_ok_and(|key| key.is_some_and(|key| key.value == Merged::Number(n)))
}

#[test]
fn a_partition_heals() {
    let (network, nodes) = in_memory(FIVE);
    network.partition(["a", "b"]);
    agree(&nodes[..2]);
    agree(&nodes[2..]);
    add(&nodes[0], 2);
    add(&nodes[4], 3);
    until("each side has its own sum", || has_hits(&nodes[1], 2) && has_hits(&nodes[2], 3));
    network.heal();
    agree(&nodes);
    until("all have the sum", || nodes.iter().all(|node| has_hits(node, 5)));
}

#[test]
fn calls_wait_for_a_founder_and_views_say_whether_it_was_ready() {
    let network = Network::new();
    let founder = network.builder("a").start().expect("it starts");
    assert_eq!(founder.set("color", "red"), Ok(()));
    assert!(founder.view().is_ready());

    let _never_started = network.builder("absent");
    let joiner = network.builder("b").seed(network.addr("absent")).start().expect("it starts");
    assert_eq!(joiner.shared(b"color").err(), Some(CommandError::Refused(bruit::Refusal::NotJoined)));
    assert!(!joiner.view().is_ready());
}

#[test]
fn clusters_founded_during_a_partition_merge() {
    let network = Network::new();
    let builders: Vec<_> = (0..20).map(|nth| network.builder(&format!("n{nth}"))).collect();
    network.partition((10..20).map(|nth| format!("n{nth}")));
    let nodes: Vec<_> = builders.iter().map(|builder| builder.start().expect("it starts")).collect();
    agree(&nodes[..10]);
    agree(&nodes[10..]);
    network.heal();
    agree(&nodes);
}

#[test]
fn nodes_start_at_once_without_the_first_name() {
    let network = Network::new();
    let builders = FIVE.map(|name| network.builder(name));
    let nodes: Vec<_> = std::thread::scope(|scope| {
        let starts: Vec<_> = builders[1..].iter().rev().map(|builder| scope.spawn(|| builder.start())).collect();
        starts.into_iter().map(|start| start.join().expect("no panic").expect("it starts")).collect()
    });
    agree(&nodes);
}

#[test]
fn the_founder_crashes_in_silence_and_returns() {
    let (network, mut nodes) = in_memory(FIVE);
    add(&nodes[0], 7);
    until("the write has spread", || has_hits(&nodes[1], 7));
    network.crash("a");
    assert!(nodes[0].wait_stopped(Duration::ZERO));
    agree(&nodes[1..]);
    assert!(nodes.iter().all(|node| io(&node.stats(), "port_unreachable") == 0));
    nodes[0] = start(&network, "a");
    agree(&nodes);
    until("it has the key again", || has_hits(&nodes[0], 7));
}

#[test]
fn the_port_of_a_killed_node_is_closed() {
    let (network, nodes) = in_memory(["a", "b", "c"]);
    network.kill("c");
    agree(&nodes[..2]);
    until("the closed port is reported", || io(&nodes[0].stats(), "port_unreachable") > 0);
}

#[test]
fn a_name_restarts_as_soon_as_its_handle_is_dropped() {
    let (network, [a, mut b]) = in_memory(["a", "b"]);
    for _ in 0..3 {
        drop(b);
        b = start(&network, "b");
        agree([&a, &b]);
    }
}

#[test]
fn a_paused_node_is_declared_dead_and_returns() {
    let (network, nodes) = in_memory(["a", "b", "c"]);
    network.pause("c");
    assert!(matches!(nodes[2].shared(b"hits"), Err(CommandError::NoAnswer)));
    agree(&nodes[..2]);
    network.resume("c");
    agree(&nodes);
}

#[test]
fn a_one_way_cut_passes_the_other_way() {
    let network = Network::new();
    let builders = ["a", "b"].map(|name| network.builder(name));
    network.cut_one_way("a", "b");
    let [a, b] = builders.map(|builder| builder.start().expect("it starts"));
    until("a has answered hellos", || io(&a.stats(), "received") >= 3 && io(&a.stats(), "sent") >= 3);
    assert_eq!((io(&b.stats(), "received"), b.phase()), (0, Phase::Joining));
    network.heal();
    agree([&a, &b]);
    network.cut("a", "b");
    agree([&a]);
    agree([&b]);
}

#[test]
fn delay_shows_in_round_trips_and_loss_is_repaired() {
    let network = Network::with_seed(7);
    network.delay(Duration::from_millis(15));
    network.loss(0.1);
    let nodes = FIVE.map(|name| start(&network, name));
    agree(&nodes);
    let round_trips =
        || nodes[0].members().into_iter().filter(|member| !member.is_self).filter_map(|member| member.rtt);
    until("a round trip is measured", || round_trips().count() > 0);
    assert!(round_trips().all(|rtt| rtt >= Duration::from_millis(29)));
    nodes.iter().for_each(|node| add(node, 1));
    until("all have the sum", || nodes.iter().all(|node| has_hits(node, 5)));
    network.loss(1.0);
    agree([&nodes[0]]);
}

#[test]
fn a_sealed_minority_loses_its_fence() {
    let network = Network::new();
    let key: Key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d".parse().expect("a key");
    let params = testing::params().with_sealing(Sealing::new(Keyring::new([key]).expect("one key"))).expect("it fits");
    let params = params.with_fence(Voters::new(3).expect("not 0"), Duration::from_secs(1)).expect("long enough");
    let nodes = ["a", "b", "c"].map(|name| network.builder(name).params(params.clone()).start().expect("it starts"));
    until("all have a fence", || nodes.iter().all(|node| node.fence().is_valid()));
    network.isolate("a");
    until("only the majority has one", || nodes.each_ref().map(|node| node.fence().is_valid()) == [false, true, true]);
}

#[test]
fn a_crash_keeps_the_data_folder_but_writes_no_last_snapshot() {
    let dir = std::env::temp_dir().join(format!("bruit-testing-{}", std::process::id()));
    let network = Network::new();
    let builder = network.builder("a").data_dir(&dir);
    let a = builder.start().expect("it starts");
    agree([&a]);
    add(&a, 7);
    assert_eq!(a.wait_stored(1.0, PATIENCE).expect("it runs").coverage.held, 1);
    let stored = |node: &Handle| node.storage().expect("it has a folder").stored;
    network.pause("a");
    let before = stored(&a);
    network.crash("a");
    // One snapshot may have been under way. An orderly end writes two more.
    assert!(stored(&a) <= before + 1);
    let a = builder.start().expect("the folder is free");
    until("the key is restored", || has_hits(&a, 7));
    drop(network);
    std::fs::remove_dir_all(dir).expect("the folder exists");
}

#[test]
fn settings_for_real_networks_are_ignored() {
    let network = Network::new();
    let real = "127.0.7.250:4100".parse().expect("an address");
    let loops = Loops::new(2).expect("few");
    let start = |name| network.builder(name).bind(real).advertise(real).seed(real).loops(loops).start();
    let nodes = ["a", "b"].map(|name| start(name).expect("it starts"));
    agree(&nodes);
    assert_eq!(nodes.each_ref().map(Handle::addr), [network.addr("a"), network.addr("b")]);
}

#[test]
fn own_seeds_and_labels_make_separate_clusters() {
    let (network, first) = in_memory(["a", "b"]);
    let c = network.builder("c").seed(network.addr("c")).start().expect("it starts");
    let d = network.builder("d").seed(c.addr()).start().expect("it starts");
    let e = network.builder("e").cluster("other").start().expect("it starts");
    agree([&c, &d]);
    agree([&e]);
    agree(&first);
}

#[test]
fn dropping_the_network_ends_all_nodes() {
    let (network, nodes) = in_memory(["a", "b"]);
    let builder = network.builder("c");
    network.pause("b");
    drop(network);
    assert!(nodes.iter().all(|node| node.wait_stopped(Duration::ZERO)));
    assert!(builder.start().expect_err("no network").to_string().contains("the `Network` was dropped"));
}

#[test]
fn mistakes_are_explained() {
    let (network, [a]) = in_memory(["a"]);
    let _never_started = network.builder("b");
    type Mistake = fn(&Network);
    let cases: [(Mistake, &str); 5] = [
        (|network| network.crash("x"), r#"the network has no node "x", only ["a", "b"]"#),
        (|network| network.partition(["a", "x"]), r#"no node "x""#),
        (|network| network.pause("b"), r#"the node "b" is not running"#),
        (|network| network.loss(10.0), "a loss of 10 is not between 0 and 1"),
        (|network| drop(network.builder("")), r#""" cannot be the name of a node"#),
    ];
    for (mistake, expected) in cases {
        let message = catch_unwind(|| mistake(&network)).expect_err(expected).downcast::<String>().expect("a text");
        assert!(message.contains(expected), "{message}");
    }
    let error = network.builder("a").start().expect_err("it runs");
    assert!(error.to_string().contains("`a` is running already"), "{error}");
    agree([&a, &start(&network, "b")]);
}
