//! Tests nodes for which several event loops work, beside nodes with one.
#![cfg(target_os = "linux")]

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{Builder, Delivery, Handle, Incoming, Loop, Loops, Options, RumorReader, Shutdown, start_with};
use bruit::seal::{Key, Keyring, Sealing};
use bruit::{Class, Config, Event, Limits, NodeId, Notice, Order, Params, Phase, Profile, Topic};

use crate::common::params::{params_with, sealed_if};
use crate::common::real::{defaults, fresh_identity, io, join_all, loopback, on_loopback, up};
use crate::common::waiting::{PATIENCE, until};

/// The number of rumors that each node publishes.
const RUMORS: u64 = 200;
/// The number of rumors that are published one after the other.
const ALONE: usize = 60;

/// Returns the parameters of all nodes. With `is_sealed`, they seal their datagrams, and demand seals.
fn params(is_sealed: bool) -> Params {
    sealed_if(is_sealed, params_with(&Config::new(Profile::Local), &Limits::for_members(16)))
}

fn start(name: &str, bind: SocketAddr, seeds: &[SocketAddr], params: Params, loops: usize) -> Handle {
    let identity = fresh_identity(name, "several_loops", bind);
    let options = Options { bind, ..defaults() };
    start_with(Loops::new(loops).expect("few"), params, &identity, seeds, &options).expect("a free port")
}

/// Starts nodes with these numbers of event loops, and waits until all see each other. All subscribe to all rumors.
fn with_loops(is_sealed: bool, loops: &[usize]) -> Vec<Handle> {
    let nodes =
        join_all(loops.len(), |i, seeds| start(&format!("node-{i}"), loopback(), seeds, params(is_sealed), loops[i]));
    nodes.iter().for_each(|node| node.subscribe(None, Order::Origin).expect("room"));
    nodes
}

/// Reads the rumors of all other nodes, and checks that each comes once and in the order of its publisher.
fn read_all(node: &Handle, publishers: usize) {
    let mut last: BTreeMap<NodeId, u64> = BTreeMap::new();
    for _ in 0..publishers as u64 * RUMORS {
        match node.next_rumor(PATIENCE) {
            Some(Delivery::Rumor(rumor)) => {
                let before = last.insert(rumor.id.origin, rumor.id.sequence);
                assert_eq!(rumor.id.sequence, before.unwrap_or(0) + 1, "{}", node.name());
                assert_eq!(rumor.payload, rumor.id.sequence.to_le_bytes());
            }
            other => panic!("{}: a rumor was to come: {other:?}, after {last:?}", node.name()),
        }
    }
    assert_eq!((last.len(), node.next_rumor(Duration::ZERO)), (publishers, None), "{}", node.name());
}

/// Publishes one rumor after the other, since datagrams with many rumors may concern several event loops. Returns whether
/// most datagrams have gone straight to the event loop that handles them. Some must be passed on before all senders have
/// learned how many event loops there are.
fn go_straight(nodes: &[Handle]) -> bool {
    let divided: Vec<&Handle> = nodes.iter().filter(|node| io(&node.stats(), "passed_on") > 0).collect();
    let counted =
        || ["passed_on", "received"].map(|name| divided.iter().map(|node| io(&node.stats(), name)).sum::<u64>());
    let before = counted();
    for publisher in nodes.iter().cycle().take(ALONE) {
        let id = publisher.publish(Topic::new("t"), Class::Urgent, b"alone").expect("a member publishes");
        for node in nodes.iter().filter(|node| node.id() != publisher.id()) {
            let heard = node.next_rumor(PATIENCE);
            assert!(matches!(&heard, Some(Delivery::Rumor(rumor)) if rumor.id == id), "{}: {heard:?}", node.name());
        }
    }
    let after = counted();
    (after[0] - before[0]) * 2 < after[1] - before[1]
}

#[test]
fn every_loop_delivers_its_rumors_in_order() {
    publish_and_read(&with_loops(false, &[2, 3, 1, 4, 1]));
}

#[test]
fn sealed_datagrams_count_once_for_all_loops() {
    let nodes = with_loops(true, &[3, 1, 2]);
    publish_and_read(&nodes);
    for node in &nodes {
        let stats = node.stats();
        let refused =
            |name: &str| stats.counters.iter().find(|(counter, _)| *counter == name).expect("it is counted").1;
        assert_eq!((refused("seal_replayed"), refused("seal_forged")), (0, 0), "{}", node.name());
    }
}

/// Makes each node publish rumors, and reads them at all others.
fn publish_and_read(nodes: &[Handle]) {
    for sequence in 1..=RUMORS {
        for node in nodes {
            node.publish(Topic::new("t"), Class::Urgent, &sequence.to_le_bytes()).expect("a member publishes");
        }
    }
    nodes.iter().for_each(|node| read_all(node, nodes.len() - 1));
    until("the first datagrams name no event loop", || nodes.iter().any(|node| io(&node.stats(), "passed_on") > 0));
    assert!(nodes.iter().all(|node| io(&node.stats(), "lost_between_loops") == 0));
    until("most datagrams go straight to the event loop that handles them", || go_straight(nodes));
    for node in nodes {
        let lost = node.stats().counters.iter().find(|(name, _)| *name == "rumors_lost").expect("it is counted").1;
        assert_eq!(lost, 0, "{}", node.name());
    }
}

/// Starts a node with three event loops and short queues, and enough publishers that each event loop has one.
fn receiver_and_publishers() -> (Handle, Vec<Handle>) {
    let builder = |name: &str| {
        Builder::new(name).expect("a name").params(params(false)).options(Options {
            bind: loopback(),
            rumors: 4,
            ..defaults()
        })
    };
    let receiver = builder("receiver").loops(Loops::new(3).expect("few")).start().expect("a free port");
    assert!(receiver.wait_joined(PATIENCE));
    receiver.subscribe(None, Order::Origin).expect("room");
    // The ids from that of the receiver on are divided into equal parts.
    let part_of =
        |name: &str| (u128::from(NodeId::from_name(name).as_u64().wrapping_sub(receiver.id().as_u64())) * 3) >> 64;
    let start_in = |part| {
        let name = (0..1_000).map(|n| format!("node-{n}")).find(|name| part_of(name) == part).expect("ids are spread");
        builder(&name).seed(receiver.addr()).start().expect("a free port")
    };
    let publishers: Vec<Handle> = (0..3).map(start_in).collect();
    until("all see all", || publishers.iter().chain([&receiver]).all(|node| node.members().len() == 4));
    assert!(publishers.iter().all(|node| node.wait_joined(PATIENCE)));
    (receiver, publishers)
}

/// Returns the origin and the sequence of the next delivery, which must be a rumor.
fn next_id(reader: &RumorReader) -> (NodeId, u64) {
    match reader.next(PATIENCE) {
        Some(Delivery::Rumor(rumor)) => (rumor.id.origin, rumor.id.sequence),
        other => panic!("a rumor was to come: {other:?}"),
    }
}

#[test]
fn each_event_loop_has_a_queue_and_a_reader_of_its_own() {
    let (receiver, publishers) = receiver_and_publishers();
    let readers = receiver.rumor_readers();
    assert_eq!((readers.len(), publishers[0].rumor_readers().len()), (3, 1));
    let publish =
        |nth: usize| publishers[nth].publish(Topic::new("t"), Class::Urgent, &[7; 1_024]).expect("a member publishes");
    // Nobody reads the first queue, so it overflows. The others lose nothing.
    (0..10).for_each(|_| _ = publish(0));
    until("six rumors find no room", || io(&receiver.stats(), "rumors_unread") == 6);
    for (nth, sequence) in (1..=10).flat_map(|sequence| [(1, sequence), (2, sequence)]) {
        publish(nth);
        assert_eq!(next_id(&readers[nth]), (publishers[nth].id(), sequence));
    }
    (1..=4).for_each(|sequence| assert_eq!(next_id(&readers[0]), (publishers[0].id(), sequence)));
    assert_eq!(readers[0].next(PATIENCE), Some(Delivery::Resync { lost: 6 }));

    // More rumors are read again than fit into the queue, so the reader has to wake its event loop.
    let (origin, boot) = (publishers[2].id(), publishers[2].boot().tag());
    receiver.reread(origin, boot, 1).expect("room");
    (1..=10).for_each(|sequence| assert_eq!(next_id(&readers[2]), (origin, sequence)));
    assert_eq!(readers[2].next(PATIENCE), Some(Delivery::Reread { origin, boot, to: 10 }));
    assert_eq!(receiver.next_rumor(Duration::ZERO), None, "the handle reads the same queues");

    // The readers do not keep the node running, so all of them see its end.
    drop(receiver);
    assert!(readers.iter().all(|reader| reader.next(Duration::MAX).is_none()));
}

#[test]
fn every_event_loop_wakes_a_waiter() {
    let (receiver, publishers) = receiver_and_publishers();
    let waiter = receiver.waiter();
    for publisher in &publishers {
        let id = publisher.publish(Topic::new("t"), Class::Urgent, b"x").expect("a member publishes");
        loop {
            assert!(waiter.wait(PATIENCE), "the rumor of {} wakes nobody", publisher.name());
            if matches!(receiver.try_next(), Some(Incoming::Delivery(Delivery::Rumor(rumor))) if rumor.id == id) {
                break;
            }
        }
    }
}

#[test]
fn the_port_is_free_when_the_node_has_ended() {
    let first = start("node-0", crate::address_of(5), &[], params(false), 3);
    let addr = first.addr();
    let second = start("node-1", loopback(), &[addr], params(false), 1);
    until("both see both", || [&first, &second].iter().all(|node| node.members().len() == 2));
    assert_eq!(first.shutdown(PATIENCE), Shutdown::Left { told: 1 });
    // Another test may just start a process, which has a copy of the sockets for a moment.
    until("all sockets are closed", || std::net::UdpSocket::bind(addr).is_ok());
    let again = start("node-0", addr, &[second.addr()], params(false), 3);
    assert!(again.wait_joined(PATIENCE));
    again.stop();
    assert!(again.wait_stopped(PATIENCE));
    assert_eq!(again.next_rumor(PATIENCE), None, "at once");
}

#[test]
fn a_refused_pinning_is_reported() {
    let two = Loops::new(2).expect("few");
    let refused = Notice::NotPinned { event_loop: 1, os_error: Some(1) };
    for (loops, expected) in [(two.pinned(), Some(refused)), (two, None)] {
        let identity = fresh_identity("pinned", "several_loops", loopback());
        let options = on_loopback();
        let (all, node) = Loop::divided(loops, params(false), &identity, &[], &options).expect("a free port");
        let only_first = |core| if core == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(1)) };
        let threads: Vec<_> =
            all.into_iter().map(|one| std::thread::spawn(move || one.run_pinned_by(only_first))).collect();
        assert!(node.wait_joined(PATIENCE), "the node runs all the same");
        node.stop();
        for thread in threads {
            thread.join().expect("no panic").expect("the selector works");
        }
        assert_eq!([(); 2].map(|()| node.next_notice(Duration::ZERO)), [expected, None]);
    }
    assert!(refused.to_string().starts_with("event loop 1 runs on any core"), "{refused}");
}

#[test]
fn the_reader_of_joined_may_publish_at_once() {
    let seed = start("seed", loopback(), &[], params(false), 1);
    assert!(seed.wait_joined(PATIENCE));
    for n in 0..14 {
        let node = start(&format!("node-{n}"), loopback(), &[seed.addr()], params(false), 1 + n % 2);
        // Do not sleep, so that the event is read while the event loop is still in the round that has queued it.
        let began = std::time::Instant::now();
        while !matches!(node.try_next(), Some(Incoming::Event(Event::Joined { .. }))) {
            assert!(began.elapsed() < PATIENCE, "node {n} does not join");
        }
        assert_eq!(node.phase(), Phase::Joined, "node {n}");
        for topic in 0..4 {
            node.publish(Topic::from_u64(topic), Class::Urgent, b"at once").expect("a member may publish");
        }
    }
}

#[test]
fn no_loop_reports_losses_from_before_the_start() {
    const RETENTION: Duration = Duration::from_secs(6);
    let config = Config { rumor_retention: RETENTION, ..Config::new(Profile::Local) };
    let params = params_with(&config, &Limits::for_members(16));
    let mut publishers: Vec<Handle> = Vec::new();
    for name in ["anna", "bert", "carla"] {
        let seeds: Vec<SocketAddr> = publishers.iter().take(1).map(Handle::addr).collect();
        let publisher = start(name, loopback(), &seeds, params.clone(), 2);
        assert!(publisher.wait_joined(PATIENCE));
        publisher.publish(Topic::new("t"), Class::Urgent, b"before").expect("a member publishes");
        publishers.push(publisher);
    }
    // A rumor counts as earlier than a start only if clock drift and travel time cannot explain the difference.
    std::thread::sleep(RETENTION / 3);
    let late = start("late", loopback(), &[], params, 4);
    late.subscribe(None, Order::Origin).expect("room");
    // The rumors expire. After so long, only the answers of their origins show that they are older than the node.
    std::thread::sleep(RETENTION + Duration::from_millis(200));
    late.join(&[publishers[0].addr()]).expect("one seed");
    until("it sees all", || up(&late) == 4);
    for publisher in &publishers {
        let id = publisher.publish(Topic::new("t"), Class::Urgent, b"after").expect("a member publishes");
        let heard = late.next_rumor(PATIENCE);
        assert!(matches!(&heard, Some(Delivery::Rumor(rumor)) if rumor.id == id), "{heard:?}");
    }
}

#[test]
fn all_event_loops_take_a_new_label() {
    let nodes = with_loops(true, &[3, 2, 1]);
    for (label, also_accepted) in [("several_loops", Some("new")), ("new", Some("several_loops")), ("new", None)] {
        nodes.iter().for_each(|node| node.set_cluster(label, also_accepted).expect("it runs"));
    }
    for node in &nodes {
        assert_eq!(node.info().cluster, "new");
        for sequence in 1..=RUMORS {
            node.publish(Topic::from_u64(1), Class::Urgent, &sequence.to_le_bytes()).expect("room");
        }
    }
    nodes.iter().for_each(|node| read_all(node, 2));
}

#[test]
fn all_event_loops_seal_with_an_adopted_key() {
    let key = |first: u8| Key::from_bytes(&core::array::from_fn(|n| first + n as u8));
    let sealing = |firsts: &[u8]| Sealing::new(Keyring::new(firsts.iter().copied().map(key)).expect("different ids"));
    let nodes = with_loops(true, &[4, 1, 1, 1, 1]);
    let (late, others) = (&nodes[0], &nodes[1..]);
    nodes.iter().for_each(|node| node.set_sealing(sealing(&[0, 1])).expect("it has keys"));
    for step in [&[1, 0][..], &[1]] {
        others.iter().for_each(|node| node.set_sealing(sealing(step)).expect("it has keys"));
    }
    until("it adopts the key of the others", || late.adopted_key() == Some(key(1).id()));
    let total = |nodes: &[Handle], name: &str| -> u64 {
        let counters = nodes.iter().flat_map(|node| node.stats().counters);
        counters.filter(|(counter, _)| *counter == name).map(|(_, count)| count).sum()
    };
    // The rumor loops forward the rumors of the others. Datagrams with the old key may still be on their way at first.
    until("many datagrams in succession are accepted", || {
        let (refused, sent) = (total(others, "seal_unknown_key"), io(&late.stats(), "sent"));
        until("it sends", || {
            others.iter().for_each(|node| _ = node.publish(Topic::new("t"), Class::Urgent, b"x"));
            io(&late.stats(), "sent") > sent + 100
        });
        total(others, "seal_unknown_key") == refused
    });
}
