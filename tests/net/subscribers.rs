//! Tests subscribers: each has its own topics, order and queue, and floods lose nothing for one that reads.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use bruit::net::{CommandError, Delivery, Handle, Loops, Subscriber, Subscription};
use bruit::{Class, Config, Order, Params, Refusal, Topic};

use crate::common::real::{io, join_all, joined, keyed_builder, loopback};
use crate::common::waiting::{PATIENCE, until};

/// A flood is longer than all queues and stores together.
const FLOOD: u64 = 200_000;

/// Starts members with the default limits. Their long gossip interval gives a reader on a busy machine two seconds.
fn members<const N: usize>(event_loops: usize) -> [Handle; N] {
    let params =
        Params::try_from(Config { gossip_interval: Duration::from_secs(1), ..Config::default() }).expect("consistent");
    let nodes = join_all(N, |n, seeds| {
        let builder = keyed_builder(&format!("n{n}"))
            .cluster("subscribers")
            .params(params.clone())
            .loops(Loops::new(event_loops).expect("few"));
        joined(builder.bind(loopback()).seeds(seeds.iter().copied()))
    });
    until("all are ready", || nodes.iter().all(|node| node.is_ready() && node.members().len() == N));
    nodes.try_into().expect("so many")
}

fn to(node: &Handle, topic: &str) -> Subscriber {
    node.subscriber(Subscription::to([Topic::new(topic)]).order(Order::Origin)).expect("room")
}

fn publish(node: &Handle, topic: &str, class: Class, payload: &[u8]) {
    let publication = bruit::Publication { topic: Topic::new(topic), class, payload };
    node.publish_within(&publication, PATIENCE).expect("the members go on");
}

fn next_payload(subscriber: &mut Subscriber) -> Vec<u8> {
    match subscriber.next(PATIENCE) {
        Some(Delivery::Rumor(rumor)) => rumor.payload.to_vec(),
        other => panic!("{other:?}"),
    }
}

/// Publishes numbered rumors of 8 to 135 bytes.
fn flood(node: &Handle, class: Class) {
    let mut payload = [0; 136];
    for number in 0..FLOOD {
        payload[..8].copy_from_slice(&number.to_le_bytes());
        publish(node, "flood", class, &payload[..8 + number as usize % 128]);
    }
}

/// Reads floods until each rumor has come or is reported, in order. Returns the number of lost ones.
fn read_floods(subscriber: &mut Subscriber, floods: u64) -> u64 {
    let (mut last, mut got, mut lost) = (std::collections::BTreeMap::new(), 0, 0);
    while got + lost < floods * FLOOD {
        match subscriber.next(PATIENCE).expect("the flood goes on") {
            Delivery::Rumor(rumor) => {
                let number = u64::from_le_bytes(*rumor.payload.first_chunk().expect("a number"));
                assert!(last.insert(rumor.id.origin, number) < Some(number), "{number} is out of order");
                assert_eq!(rumor.payload.len(), 8 + number as usize % 128);
                got += 1;
            }
            Delivery::Lost { from, to, .. } => lost += to - from + 1,
            Delivery::Resync { lost: count } => lost += count,
            other => panic!("{other:?}"),
        }
    }
    lost
}

#[test]
fn each_subscriber_gets_its_own_copy_of_its_topics() {
    for event_loops in [1, 3] {
        let [a, b] = members(event_loops);
        let own = b.subscriber(Subscription::to_all().with_own_rumors()).expect("room");
        let mut subscribers = [to(&b, "x"), to(&b, "x"), to(&b, "y"), own];
        publish(&b, "x", Class::Urgent, b"own");
        assert_eq!(next_payload(&mut subscribers[3]), b"own");
        ["x", "y", "z", "x"].iter().zip(b"1234").for_each(|(topic, byte)| publish(&a, topic, Class::Urgent, &[*byte]));
        for (subscriber, expected) in subscribers.iter_mut().zip([&b"14"[..], b"14", b"2", b"1234"]) {
            let mut got: Vec<u8> = expected.iter().flat_map(|_| next_payload(subscriber)).collect();
            got.sort_unstable();
            assert_eq!(got, expected);
        }
        assert!(subscribers.iter_mut().all(|subscriber| subscriber.try_next().is_none()));
        assert_eq!(b.next_rumor(Duration::ZERO), None, "the node itself has no subscription");
        b.shutdown(PATIENCE);
        assert!(subscribers.iter_mut().all(|it| it.next(PATIENCE).is_none() && it.has_ended()));
    }
}

#[cfg(unix)]
#[test]
fn a_poll_reports_a_subscriber_for_each_new_rumor() {
    let [a, b] = members(1);
    let (mut subscriber, mut poll) = (to(&b, "x"), mio::Poll::new().expect("a selector"));
    poll.registry().register(&mut subscriber, mio::Token(7), mio::Interest::READABLE).expect("it registers");
    let mut events = mio::Events::with_capacity(4);
    for byte in 0..20 {
        assert!(subscriber.try_next().is_none());
        publish(&a, "x", Class::Urgent, &[byte]);
        until("the rumor is reported", || {
            poll.poll(&mut events, Some(PATIENCE)).expect("it polls");
            assert!(events.iter().any(|event| event.token() == mio::Token(7)));
            subscriber.is_ready()
        });
        assert_eq!(next_payload(&mut subscriber), [byte]);
    }
}

#[test]
fn a_dropped_subscriber_makes_room() {
    let [node] = members(1);
    let next = |_| node.subscriber(Subscription::to_all().queue_bytes(0));
    let mut all: Vec<Subscriber> = (0..10_000).map_while(|n| next(n).ok()).collect();
    let max = all.len() as u32;
    assert_eq!(next(0).err(), Some(CommandError::Refused(Refusal::TooManySubscribers { max })));
    all.pop();
    assert!(next(0).is_ok());
}

#[test]
fn readers_lose_nothing_when_all_flood() {
    let nodes: [Handle; 3] = members(1);
    let subscribers = nodes.each_ref().map(|node| to(node, "flood"));
    thread::scope(|scope| {
        for ((node, mut subscriber), class) in nodes.iter().zip(subscribers).zip(Class::ALL) {
            scope.spawn(move || flood(node, *class));
            scope.spawn(move || assert_eq!(read_floods(&mut subscriber, 2), 0));
        }
    });
}

#[test]
fn a_stuck_subscriber_of_a_flood_harms_only_itself() {
    let [a, b] = members(1);
    let mut stuck =
        b.subscriber(Subscription::to([Topic::new("flood")]).order(Order::Origin).queue_bytes(1 << 16)).expect("room");
    let (mut reading, mut other, has_ended) = (to(&b, "flood"), to(&b, "other"), AtomicBool::new(false));
    thread::scope(|scope| {
        scope.spawn(|| flood(&a, Class::Bulk));
        scope.spawn(|| {
            let lost = read_floods(&mut reading, 1);
            has_ended.store(true, Ordering::Relaxed);
            assert_eq!(lost, 0);
        });
        for number in (0..100_000_u32).take_while(|_| !has_ended.load(Ordering::Relaxed)) {
            publish(&a, "other", Class::Urgent, &number.to_le_bytes());
            assert_eq!(next_payload(&mut other), number.to_le_bytes());
        }
    });
    assert!(read_floods(&mut stuck, 1) > FLOOD / 2);
    assert!(io(&b.stats(), "subscribers_left_behind") >= 1);
}

#[test]
fn an_urgent_rumor_passes_the_bulk_that_a_subscriber_has_not_read() {
    let [a, b] = members(1);
    b.subscribe(None, Order::Arrival).expect("room");
    let [mut as_arrived, mut as_published, mut last] = [Order::Arrival, Order::Origin, Order::Origin]
        .map(|order| b.subscriber(Subscription::to_all().order(order)).expect("room"));
    (0..200).for_each(|_| publish(&a, "bulk", Class::Bulk, &[0; 1_000]));
    (0..200).for_each(|_| assert_eq!(next_payload(&mut last).len(), 1_000));
    [b"first", b"later"].iter().for_each(|payload| publish(&a, "alarm", Class::Urgent, *payload));
    assert_eq!([(); 2].map(|()| next_payload(&mut last)), [b"first", b"later"]);

    assert_eq!([(); 2].map(|()| next_payload(&mut as_arrived).len()), [5, 5]);
    assert!(matches!(b.next_rumor(PATIENCE), Some(Delivery::Rumor(rumor)) if rumor.class == Class::Urgent));
    (0..200)
        .for_each(|_| assert_eq!([&mut as_arrived, &mut as_published].map(|it| next_payload(it).len()), [1_000; 2]));
    assert_eq!(next_payload(&mut as_published), b"first");
}
