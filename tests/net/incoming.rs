//! Tests the one source of events, notices, rumors and changes of keys: blocking, without blocking, and with a file
//! descriptor.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::time::Duration;

use bruit::net::{Change, Delivery, Handle, Incoming, Options};
use bruit::{Class, Event, FastSuspicion, Order, Topic, Write};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use crate::common::real::{joined, keyed_builder, local_builder, loopback};
use crate::common::waiting::{PATIENCE, until};

const TOPIC: &str = "incoming";

fn start(name: &str, seeds: &[SocketAddr], options: Options) -> Handle {
    joined(local_builder(name, "incoming").options(options).bind(loopback()).seeds(seeds.iter().copied()))
}

/// Starts a node that publishes and writes, and one that hears and watches.
fn two(options: Options) -> [Handle; 2] {
    let speaker = start("speaker", &[], Options::default());
    let listener = start("listener", &[speaker.addr()], options);
    listener.subscribe(Some(Topic::new(TOPIC)), Order::Origin).expect("room");
    listener.watch_prefix(b"").expect("room");
    until("both see each other", || [&speaker, &listener].iter().all(|node| node.members().len() == 2));
    [speaker, listener]
}

fn publish(node: &Handle, byte: u8) {
    node.publish(Topic::new(TOPIC), Class::Urgent, &[byte]).expect("a member may publish");
}

fn write(node: &Handle, key: &[u8]) {
    let write = Write { key, value: Some(b"x"), class: Class::Urgent, durable: false, ttl: None };
    node.write(&write).expect("a member may write");
}

#[test]
fn one_source_returns_every_kind() {
    let [speaker, listener] = two(Options::default());
    for byte in 0..3 {
        publish(&speaker, byte);
        write(&speaker, &[b'a' + byte]);
    }
    listener.set_addr(([127, 0, 0, 2], listener.addr().port()).into()).expect("a usable address");
    let (mut joined, mut notices, mut payloads, mut keys) = (0, 0, Vec::new(), Vec::new());
    for incoming in listener.incoming_within(PATIENCE) {
        match incoming {
            Incoming::Event(Event::Joined { .. }) => joined += 1,
            Incoming::Event(_) => {}
            Incoming::Notice(_) => notices += 1,
            Incoming::Delivery(Delivery::Rumor(rumor)) => payloads.extend(rumor.payload),
            Incoming::Change(Change::Changed(changed)) => keys.extend_from_slice(changed.key.as_bytes()),
            other => panic!("{other}"),
        }
        if joined == 1 && notices > 0 && payloads.len() == 3 && keys.len() == 3 {
            break;
        }
    }
    assert_eq!((joined, payloads.as_slice(), keys.as_slice()), (1, &[0, 1, 2][..], &b"abc"[..]), "each kind in order");
    assert!(notices > 0, "the address has changed");
}

#[test]
fn losses_are_reported_after_the_end_too() {
    let [_speaker, listener] = two(Options { changes: 2, ..Options::default() });
    (1..=8).for_each(|byte| write(&listener, &[byte]));
    listener.stop();
    assert!(listener.wait_stopped(PATIENCE));
    let changes: Vec<_> = (0..8).map_while(|_| listener.next_change(PATIENCE)).collect();
    assert!(matches!(changes[..], [Change::Changed(_), Change::Changed(_), Change::Resync { lost: 6 }]), "{changes:?}");
}

#[test]
fn a_slow_reader_learns_what_it_missed() {
    let [speaker, listener] = two(Options { rumors: 2, changes: 2, ..Options::default() });
    for byte in 0..8 {
        publish(&speaker, byte);
        write(&speaker, &[byte + 1]);
    }
    let (mut rumors, mut changes) = ((0, 0), (0, 0));
    while rumors.0 + rumors.1 < 8 || changes.0 + changes.1 < 8 {
        match listener.next(PATIENCE).expect("a marker stands for what is lost") {
            Incoming::Delivery(Delivery::Rumor(_)) => rumors.0 += 1,
            Incoming::Delivery(Delivery::Resync { lost }) => rumors.1 += lost,
            Incoming::Change(Change::Changed(_)) => changes.0 += 1,
            Incoming::Change(Change::Resync { lost }) => changes.1 += lost,
            Incoming::Event(_) => {}
            other => panic!("{other}"),
        }
    }
    assert_eq!((rumors.0 + rumors.1, changes.0 + changes.1), (8, 8));
}

#[test]
fn the_end_of_the_node_ends_a_blocking_reader() {
    let node = start("a", &[], Options::default());
    std::thread::scope(|scope| {
        let readers = [(); 2].map(|()| scope.spawn(|| node.incoming().count()));
        node.stop();
        let read: usize = readers.map(|reader| reader.join().expect("no panic")).iter().sum();
        assert_eq!(read, 1, "one of them has read that the node has founded a cluster");
    });
    assert!(node.next(PATIENCE).is_none() && node.try_next().is_none());
}

#[test]
fn several_readers_share_the_source() {
    const RUMORS: u8 = 200;
    let [speaker, listener] = two(Options::default());
    let payloads = std::thread::scope(|scope| {
        let read = || {
            let rumor = |incoming| match incoming {
                Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor.payload[0]),
                _ => None,
            };
            listener.incoming().filter_map(rumor).collect::<Vec<_>>()
        };
        let readers = [(); 3].map(|()| scope.spawn(read));
        (0..RUMORS).for_each(|byte| publish(&speaker, byte));
        until("all have arrived", || {
            let ages = listener.stats().histograms.into_iter().filter(|h| h.name.starts_with("rumor_age"));
            ages.map(|figure| figure.summary.count).sum::<u64>() == u64::from(RUMORS)
        });
        listener.stop();
        readers.map(|reader| reader.join().expect("no panic")).concat()
    });
    assert_eq!(payloads.len(), usize::from(RUMORS), "each rumor went to one reader");
    assert_eq!(payloads.into_iter().collect::<BTreeSet<_>>().len(), usize::from(RUMORS));
}

#[test]
fn the_descriptor_is_readable_while_something_waits() {
    let [speaker, listener] = two(Options::default());
    let readiness = listener.readiness().expect("a pipe");
    let (mut poll, mut events) = (Poll::new().expect("a selector"), Events::with_capacity(1));
    let fd = readiness.as_raw_fd();
    poll.registry().register(&mut SourceFd(&fd), Token(0), Interest::READABLE).expect("it can be watched");
    let mut payloads = Vec::new();
    for byte in 0..50 {
        publish(&speaker, byte);
        // A missed signal would make the reader sleep until the time is over.
        while payloads.last() != Some(&byte) {
            let next = std::iter::from_fn(|| listener.try_next());
            payloads.extend(next.filter_map(|incoming| match incoming {
                Incoming::Delivery(Delivery::Rumor(rumor)) => Some(rumor.payload[0]),
                _ => None,
            }));
            if payloads.last() != Some(&byte) {
                poll.poll(&mut events, Some(PATIENCE)).expect("the selector works");
                assert!(!events.is_empty(), "rumor {byte} was not signalled");
            }
        }
    }
    assert_eq!(payloads, (0..50).collect::<Vec<_>>());
    listener.stop();
    assert!(listener.wait_stopped(PATIENCE));
    for _ in 0..2 {
        while listener.try_next().is_some() {}
        // A new selector reports the present state, and not only changes.
        let mut poll = Poll::new().expect("a selector");
        poll.registry().register(&mut SourceFd(&fd), Token(0), Interest::READABLE).expect("it can be watched");
        poll.poll(&mut events, Some(Duration::ZERO)).expect("the selector works");
        assert!(!events.is_empty(), "the descriptor of a node that has ended stays readable");
    }
}

#[test]
fn pings_do_not_make_the_descriptor_readable() {
    let start = |name: &str, seeds: &[SocketAddr]| {
        let builder = keyed_builder(name).cluster("pings").fast_suspicion(FastSuspicion::default());
        builder.bind(loopback()).seeds(seeds.iter().copied()).start().expect("a free port")
    };
    let a = start("a", &[]);
    let b = start("b", &[a.addr()]);
    let readiness = b.readiness().expect("a pipe");
    let (mut poll, mut events) = (Poll::new().expect("a selector"), Events::with_capacity(1));
    poll.registry().register(&mut SourceFd(&readiness.as_raw_fd()), Token(0), Interest::READABLE).expect("a pipe");
    let (mut wake_ups, mut items) = (0, 0);
    until("many pings are sent", || {
        poll.poll(&mut events, Some(Duration::ZERO)).expect("the selector works");
        wake_ups += usize::from(!events.is_empty());
        items += std::iter::from_fn(|| b.try_next()).count();
        b.stats().counters.iter().any(|(name, count)| *name == "fast_pings" && *count >= 50)
    });
    // The descriptor is readable at first.
    assert!(items > 0 && wake_ups <= 1 + items, "{wake_ups} wake-ups for {items} items");
}

#[test]
fn a_waiter_wakes_and_takes_nothing() {
    let [speaker, listener] = two(Options::default());
    let waiter = listener.waiter();
    let drain = || {
        until("all is read", || {
            while listener.try_next().is_some() {}
            !waiter.wait(Duration::from_millis(20))
        });
    };
    drain();
    publish(&speaker, 1);
    until("the rumor is read", || waiter.wait(PATIENCE) && matches!(listener.try_next(), Some(Incoming::Delivery(_))));
    write(&speaker, b"k");
    until("the change is read", || waiter.wait(PATIENCE) && matches!(listener.try_next(), Some(Incoming::Change(_))));
    drain();

    let closed = listener.waiter();
    closed.close();
    assert!(closed.wait(Duration::MAX) && closed.wait(Duration::MAX), "it stays closed");
    drain();
    drop(listener);
    assert!(waiter.wait(PATIENCE), "a waiter does not keep the node running");
}
