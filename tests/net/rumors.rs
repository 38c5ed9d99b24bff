//! Tests that a rumor that one program publishes reaches the others. All nodes run on loopback, and every wait has a
//! time limit.

use std::net::SocketAddr;
use std::time::Duration;

use bruit::net::{CommandError, Delivery, Handle, Loop, Options, Rumor, Stats};
use bruit::wire::{Kind, State};
use bruit::{Class, Config, Event, Limits, NodeId, Order, Params, Phase, Profile, Refusal, RumorId, Topic};

use crate::common::params::params_with;
use crate::common::real::{counter, fresh_identity, io, loopback, on_loopback, until_all_see, up};
use crate::common::waiting::{PATIENCE, until};

/// The longest payload that the nodes accept. It is short, so that the test can cheaply exceed it.
const PAYLOAD_MAX: u32 = 100;

fn params() -> Params {
    let limits = Limits { rumor_payload: PAYLOAD_MAX, ..Limits::for_members(8) };
    params_with(&Config::new(Profile::Local), &limits)
}

fn looped(name: &str, seeds: &[SocketAddr], options: &Options) -> (Loop, Handle) {
    let identity = fresh_identity(name, "net_rumors", loopback());
    Loop::new(params(), &identity, seeds, options).expect("a free port")
}

fn start(name: &str, seeds: &[SocketAddr], options: &Options) -> Handle {
    let (looped, handle) = looped(name, seeds, options);
    std::thread::spawn(move || looped.run().expect("the selector works"));
    handle
}

/// Starts `N` nodes, and waits until all see each other.
fn with_options<const N: usize>(options: [Options; N]) -> [Handle; N] {
    let mut seeds = Vec::new();
    let nodes = std::array::from_fn(|i| {
        let node = start(&format!("n{i}"), &seeds, &options[i]);
        seeds.truncate(1);
        seeds.push(node.addr());
        node
    });
    until_all_see(&nodes, up);
    nodes
}

fn count<K: PartialEq>(counts: &[(K, u64)], of: &K) -> u64 {
    counts.iter().find(|(what, _)| what == of).expect("it is counted").1
}

fn next(node: &Handle) -> Delivery {
    node.next_rumor(PATIENCE).unwrap_or_else(|| panic!("nothing within {PATIENCE:?}"))
}

fn next_rumor(node: &Handle) -> Rumor {
    match next(node) {
        Delivery::Rumor(rumor) => rumor,
        other => panic!("a rumor was to come: {other:?}"),
    }
}

#[test]
fn subscribers_receive_each_rumor_once() {
    let [a, b, c] = with_options([on_loopback(), on_loopback(), on_loopback()]);
    let (prices, other) = (Topic::new("prices"), Topic::new("other"));
    b.subscribe(Some(prices), Order::Origin).expect("room");
    c.subscribe(None, Order::Arrival).expect("room");
    let longest = vec![0xfe; PAYLOAD_MAX as usize];
    let payloads: [&[u8]; 3] = [b"one", b"", &longest];
    for (i, payload) in (1..).zip(payloads) {
        let id = a.publish(prices, Class::Urgent, payload).expect("a member publishes");
        assert_eq!(id, RumorId { origin: a.id(), boot: a.boot().tag(), sequence: i });
        for node in [&b, &c] {
            let rumor = next_rumor(node);
            assert_eq!((rumor.id, rumor.topic, rumor.class, &*rumor.payload), (id, prices, Class::Urgent, payload));
            assert!(rumor.hops >= 1 && rumor.age < PATIENCE, "{rumor:?}");
        }
    }
    a.publish(other, Class::Normal, b"not for b").expect("a member publishes");
    assert_eq!(next_rumor(&c).payload, b"not for b");
    c.unsubscribe(None).expect("the loop runs");
    a.publish(prices, Class::Bulk, b"last").expect("a member publishes");
    assert_eq!(next_rumor(&b).payload, b"last");
    until("c has it too, and does not want it", || {
        c.stats().counters.iter().any(|(name, n)| *name == "rumors_new" && *n == 5)
    });
    assert_eq!(
        (a.next_rumor(Duration::ZERO), b.next_rumor(Duration::ZERO), c.next_rumor(Duration::ZERO)),
        (None, None, None),
        "nothing twice, none of one's own"
    );
    assert!(
        b.next_event(Duration::ZERO).is_some()
            && std::iter::from_fn(|| b.next_event(Duration::ZERO)).all(|e| !matches!(e, Event::Rumor(_)))
    );
}

#[test]
fn refused_publications_say_why() {
    let topic = Topic::new("t");
    let nobody: SocketAddr = "127.0.0.1:9".parse().expect("an address");
    let waits = start("waits", &[nobody], &on_loopback());
    let refused = |refusal| Err(CommandError::Refused(refusal));
    assert_eq!(waits.publish(topic, Class::Urgent, b"x"), refused(Refusal::NotJoined));
    let (got, max) = (PAYLOAD_MAX as usize + 1, PAYLOAD_MAX as usize);
    let long = vec![0; got];
    assert_eq!(waits.publish(topic, Class::Urgent, &long), refused(Refusal::PayloadTooLong { got, max }));
    let too_long = CommandError::Refused(Refusal::PayloadTooLong { got, max });
    assert_eq!(waits.try_publish(topic, Class::Urgent, &long), Err(too_long));
    until("it is joining", || waits.phase() == Phase::Joining);
    assert_eq!(waits.try_publish(topic, Class::Urgent, b"x"), refused(Refusal::NotJoined));
    waits.stop();
    assert!(waits.wait_stopped(PATIENCE));
    assert_eq!(waits.publish(topic, Class::Urgent, b"x"), Err(CommandError::Stopped));
    assert_eq!(waits.try_publish(topic, Class::Urgent, b"x"), Err(CommandError::Stopped));
    assert_eq!(waits.next_rumor(PATIENCE), None, "at once");
}

#[test]
fn a_full_queue_refuses_publications() {
    let topic = Topic::new("t");
    let (looped, a) = looped("a", &[], &Options { publications: 3, ..on_loopback() });
    let longest = &[7; PAYLOAD_MAX as usize];
    for _ in 0..3 {
        assert_eq!(a.try_publish(topic, Class::Normal, longest).map(drop), Ok(()));
    }
    assert_eq!(a.try_publish(topic, Class::Normal, longest), Err(CommandError::QueueFull));
    assert_eq!(a.publish(topic, Class::Normal, longest), Err(CommandError::NoAnswer));
    std::thread::spawn(move || looped.run().expect("the selector works"));
    until("the founder publishes what waits", || io(&a.stats(), "rumors_taken") == 3);
    assert_eq!(a.publish(topic, Class::Normal, b"x").map(|id| id.sequence), Ok(4));
    a.leave().expect("it is a member");
    until("it has left", || a.phase() == Phase::Left);
    assert_eq!(a.publish(topic, Class::Normal, b"x"), Err(CommandError::Refused(Refusal::NotRunning)));
}

#[test]
fn batches_of_any_length_wake_the_event_loop() {
    let [a, b] = with_options([Options { publications: 1_024, ..on_loopback() }, on_loopback()]);
    let topic = Topic::new("t");
    b.subscribe(Some(topic), Order::Origin).expect("room");
    // The event loop takes 256 publications in a round.
    for len in [1, 255, 256, 257] {
        let ids: Vec<_> = (0..len).map(|_| a.publish(topic, Class::Urgent, b"x").expect("published")).collect();
        let (mut read, mut spare) = (Vec::new(), Vec::with_capacity(8));
        let memory = spare.as_ptr();
        until("all rumors are read", || {
            while let Some(Delivery::Rumor(rumor)) = b.next_rumor_reusing(Duration::ZERO, &mut spare) {
                read.push(rumor.id);
                spare = rumor.payload;
            }
            read.len() >= len
        });
        assert_eq!((read, spare.as_slice(), spare.as_ptr()), (ids, &b"x"[..], memory));
    }
}

#[test]
fn batches_may_exceed_the_queue() {
    let [a, b] = with_options([Options { publications: 3, ..on_loopback() }, on_loopback()]);
    let topic = Topic::new("t");
    b.subscribe(Some(topic), Order::Origin).expect("room");
    let too_long = [0; PAYLOAD_MAX as usize + 1];
    let payloads: Vec<&[u8]> = (0..20).map(|n| if n == 7 { &too_long[..] } else { b"x" }).collect();
    let sequences: Vec<_> =
        payloads.iter().map(|it| a.publish(topic, Class::Normal, it).map(|id| id.sequence)).collect();
    let (got, max) = (too_long.len(), PAYLOAD_MAX as usize);
    let refused = Err(CommandError::Refused(Refusal::PayloadTooLong { got, max }));
    let expected: Vec<_> = (1..8).map(Ok).chain([refused]).chain((8..20).map(Ok)).collect();
    assert_eq!(sequences, expected);
    assert_eq!([(); 19].map(|()| next_rumor(&b).id.sequence).to_vec(), (1..20).collect::<Vec<u64>>());
}

#[test]
fn publishers_that_are_too_fast_wait_and_lose_nothing() {
    const EACH: u64 = 6_000;
    let [a, b] = with_options([on_loopback(), Options { rumors: 1 << 15, ..on_loopback() }]);
    let topic = Topic::new("t");
    b.subscribe(Some(topic), Order::Origin).expect("room");
    a.publish(topic, Class::Urgent, b"").expect("a member publishes");
    assert_eq!(next_rumor(&b).id.sequence, 1);
    // A bulk rumor evicts none that is still queued, so the node is soon without room.
    let publish = |class: Class| {
        let payloads = (0..EACH).map(|nth| [nth.to_le_bytes(), [class as u8; 8]].concat());
        payloads.map(|payload| (a.publish(topic, class, &payload).expect("it waits"), payload)).collect::<Vec<_>>()
    };
    let mut published = std::thread::scope(|scope| {
        let threads = [Class::Bulk, Class::Urgent].map(|class| scope.spawn(move || publish(class)));
        threads.map(|thread| thread.join().expect("no panic")).concat()
    });
    published.sort_by_key(|(id, _)| id.sequence);
    until("the node has taken all", || io(&a.stats(), "rumors_taken") == 2 * EACH + 1);
    let mut published = published.into_iter().peekable();
    while let Some((id, _)) = published.peek() {
        match next(&b) {
            Delivery::Rumor(rumor) => assert_eq!(Some((rumor.id, rumor.payload)), published.next()),
            other => panic!("{id} was to come: {other:?}"),
        }
    }
}

#[test]
fn a_rumor_leaves_even_if_the_node_is_stopped_at_once() {
    for _ in 0..10 {
        let [a, b] = with_options([on_loopback(), on_loopback()]);
        b.subscribe(None, Order::Arrival).expect("room");
        assert!(b.wait_ready(PATIENCE));
        let id = a.publish(Topic::new("t"), Class::Urgent, b"last").expect("a member publishes");
        a.stop();
        assert_eq!(next_rumor(&b).id, id);
    }
}

#[test]
fn slow_readers_can_reread_lost_rumors() {
    const N: u64 = 100;
    let payload = |sequence: u64| [sequence as u8; PAYLOAD_MAX as usize];
    let [a, b] = with_options([on_loopback(), Options { rumors: 4, ..on_loopback() }]);
    let topic = Topic::new("t");
    b.subscribe(Some(topic), Order::Origin).expect("room");
    // Node `b` has just joined. It never delivers rumors that `a` published before the first one that `b` receives. So
    // `b` must receive rumor 1 before `a` publishes the others.
    a.publish(topic, Class::Urgent, &[1]).expect("a member publishes");
    assert_eq!(next_rumor(&b).id.sequence, 1);
    for i in 2..=N {
        a.publish(topic, Class::Urgent, &payload(i)).expect("a member publishes");
    }
    let has_lost = |stats: Stats| counter(&stats, "rumors_delivered") == N && io(&stats, "rumors_unread") > 0;
    until("the reader is left behind", || has_lost(b.stats()));
    let lost = io(&b.stats(), "rumors_unread");
    let sequence = |delivery| match delivery {
        Delivery::Rumor(rumor) => {
            assert_eq!(rumor.payload, payload(rumor.id.sequence));
            rumor.id.sequence
        }
        other => panic!("a rumor was to come: {other:?}"),
    };
    assert!((2..=N - lost).all(|expected| sequence(next(&b)) == expected));
    // Before the next rumor, the reader learns how many rumors it has lost.
    a.publish(topic, Class::Urgent, &payload(N + 1)).expect("a member publishes");
    assert_eq!(next(&b), Delivery::Resync { lost });
    assert_eq!(sequence(next(&b)), N + 1);

    let (origin, boot) = (a.id(), a.boot().tag());
    b.reread(origin, boot, 6).expect("room");
    for i in 6..=N + 1 {
        assert_eq!(sequence(next(&b)), i);
    }
    assert_eq!(next(&b), Delivery::Reread { origin, boot, to: N + 1 });
    b.reread(NodeId::from_name("nobody"), 7, u64::MAX).expect("room");
    assert_eq!(next(&b), Delivery::Reread { origin: NodeId::from_name("nobody"), boot: 7, to: 0 });
    assert_eq!(
        (b.next_rumor(Duration::ZERO), io(&b.stats(), "rumors_unread")),
        (None, lost),
        "reading again loses nothing"
    );
}

/// A program that does not read its rumors does not stop its node, so the node stays a member (R24, R25).
#[test]
fn a_sleeping_reader_harms_no_member() {
    // The test lasts for this many probes of the node. A few unanswered probes would be enough to declare it dead.
    const PROBES: u64 = 16;
    // The maximum number of rumors. The nodes can store all of them, so none is dropped to make room.
    const MOST: u64 = 3_000;
    let nodes = with_options([on_loopback(), Options { rumors: 16, ..on_loopback() }, on_loopback(), on_loopback()]);
    let [a, asleep] = [&nodes[0], &nodes[1]];
    let topic = Topic::new("t");
    asleep.subscribe(Some(topic), Order::Origin).expect("room");
    a.publish(topic, Class::Urgent, &1_u64.to_le_bytes()).expect("a member publishes");
    assert_eq!(next_rumor(asleep).id.sequence, 1);
    let pinged = || count(&asleep.stats().received, &Kind::Ping);
    let (before, mut last) = (pinged(), 1);
    until("it is probed again and again", || {
        if last < MOST {
            last += 1;
            a.publish(topic, Class::Urgent, &last.to_le_bytes()).expect("a member publishes");
        }
        pinged() >= before + PROBES
    });
    assert!(last > 100, "{last} rumors: its queue of 16 was to overflow many times");
    for node in &nodes {
        until("all are alive to all", || {
            node.members().iter().filter(|member| member.state == State::Alive).count() == nodes.len()
        });
        let dead = |event: &Event| matches!(event, Event::Failed(_));
        assert_eq!(std::iter::from_fn(|| node.next_event(Duration::ZERO)).find(dead), None);
    }

    let has_all = || count(&asleep.stats().counters, &"rumors_new") >= last;
    until("its node has them all", has_all);
    let (mut read, mut lost) = (vec![1], 0);
    while read.len() as u64 + lost < last {
        match next(asleep) {
            Delivery::Rumor(rumor) => read.push(rumor.id.sequence),
            Delivery::Resync { lost: more } => lost += more,
            other => panic!("a rumor or a marker was to come: {other:?}"),
        }
    }
    let kept = read.len() as u64;
    assert_eq!((read, lost), ((1..=kept).collect(), last - kept), "what it did not lose, in order");
    asleep.reread(a.id(), a.boot().tag(), kept + 1).expect("room");
    for sequence in kept + 1..=last {
        assert_eq!(next_rumor(asleep).id.sequence, sequence);
    }
    assert_eq!(next(asleep), Delivery::Reread { origin: a.id(), boot: a.boot().tag(), to: last });
}

#[test]
fn memory_for_rumors_is_declared() {
    let bytes = |options: &Options| looped("a", &[], options).1.info().memory_bytes;
    let (few, more) = (on_loopback(), Options { rumors: 8_192 + 100, publications: 256 + 10, ..on_loopback() });
    let grown = bytes(&more) - bytes(&few);
    assert!((110 * PAYLOAD_MAX as usize..110 * (PAYLOAD_MAX as usize + 200)).contains(&grown), "{grown}");
}
