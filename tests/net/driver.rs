//! Tests nodes that run in the event loop of the test.

use std::time::{Duration, Instant};

use bruit::net::{CommandError, Delivery, Driver, Incoming, Shutdown};
use bruit::testing::Network;
use bruit::{Class, Event, Order, Phase, Question, Topic};
use mio::{Events, Interest, Poll, Token};

use crate::common::in_memory::{agree, start};
use crate::common::real::{local_builder, ready};
use crate::common::waiting::{PATIENCE, until};

/// Runs a driver as a program does, until `find` accepts something that it reports.
#[track_caller]
fn run_until(node: &mut Driver, mut find: impl FnMut(Incoming) -> bool) {
    let (mut poll, mut events, began) = (Poll::new().expect("a selector"), Events::with_capacity(4), Instant::now());
    poll.registry().register(node, Token(0), Interest::READABLE).expect("it is open");
    while !core::iter::from_fn(|| node.try_next()).any(&mut find) {
        assert!(began.elapsed() < PATIENCE, "waited in vain");
        _ = poll.poll(&mut events, Some(node.timeout().expect("the node runs")));
        node.step().expect("the selector is open");
    }
}

#[test]
fn a_driver_has_the_calls_of_a_handle() {
    let a = ready(local_builder("a", "driver"));
    let mut b = local_builder("b", "driver").seed(a.addr()).attribute("load", "1").driver().expect("it starts");
    assert!(b.wait_ready(PATIENCE));
    b.subscribe(None, Order::Arrival).expect("room");
    b.set("color", "red").expect("room");
    assert_eq!(b.get("color").expect("its own write"), "red");
    assert_eq!(b.wait_held(1.0, PATIENCE).expect("it runs").coverage.held, 2);

    let questions = a.answer("ping").expect("room");
    let answerer = std::thread::spawn(move || questions.next_within(PATIENCE).map(|asked| asked.reply("pong")));
    let answers: Vec<_> = b.ask(Question::new("ping", "").to("a")).expect("it runs").map(|it| it.result).collect();
    assert_eq!((answers, answerer.join().ok()), (vec![Ok(b"pong".to_vec())], Some(Some(Ok(())))));

    a.publish(Topic::new("t"), Class::Urgent, b"x").expect("room");
    run_until(&mut b, |incoming| matches!(incoming, Incoming::Delivery(Delivery::Rumor(_))));
    assert!(b.stats().histograms.iter().any(|it| it.name == "round" && it.summary.count > 0));
    assert_eq!(b.shutdown(PATIENCE), Shutdown::Left { told: 1 });
    b.step().expect("the selector is open");
    assert_eq!(b.timeout(), None);
}

#[test]
fn a_call_of_another_thread_makes_the_descriptor_readable() {
    let mut node = local_builder("a", "driver-wakes").driver().expect("it starts");
    assert!(node.wait_ready(PATIENCE));
    let (mut poll, mut events) = (Poll::new().expect("a selector"), Events::with_capacity(4));
    poll.registry().register(&mut node, Token(7), Interest::READABLE).expect("it is open");
    until("nothing is left to do", || {
        _ = poll.poll(&mut events, Some(Duration::ZERO));
        node.step().is_ok() && node.timeout() > Some(Duration::ZERO)
    });
    let handle = node.handle();
    let publisher = std::thread::spawn(move || handle.try_publish(Topic::new("t"), Class::Urgent, b"x").is_ok());
    until("the selector reports it", || poll.poll(&mut events, Some(PATIENCE)).is_ok());
    assert_eq!(events.iter().map(mio::event::Event::token).collect::<Vec<_>>(), [Token(7)]);
    assert!(publisher.join().expect("no panic"));
}

#[test]
fn a_driver_moves_to_another_thread_and_leaves_when_it_is_dropped() {
    let network = Network::new();
    let a = start(&network, "a");
    let b = network.builder("b").driver().expect("it starts");
    assert!(b.wait_ready(PATIENCE));
    let handle = b.handle();
    std::thread::spawn(move || b.add("n", 1).expect("room")).join().expect("no panic");
    assert_eq!((handle.phase(), handle.set("k", "v")), (Phase::Left, Err(CommandError::Stopped)));
    assert!(a.incoming_within(PATIENCE).any(|it| matches!(it, Incoming::Event(Event::Left(_)))));
    assert_eq!(a.get("n").expect("it was handed over"), "1");
}

#[test]
fn one_thread_can_test_several_drivers() {
    let network = Network::new();
    let [mut a, b, c] = ["a", "b", "c"].map(|name| network.builder(name).driver().expect("it starts"));
    until("they have met", || {
        [&a, &b, &c]
            .iter()
            .all(|it| it.wait_ready(PATIENCE) && it.next(Duration::from_millis(5)).is_none() && it.members().len() == 3)
    });
    agree([&*a, &*b, &*c]);
    network.pause("b");
    assert_eq!(b.set("k", "v"), Err(CommandError::NoAnswer));
    network.resume("b");
    network.kill("c");
    assert!(c.wait_stopped(Duration::ZERO));
    drop(b);
    run_until(&mut a, |incoming| matches!(incoming, Incoming::Event(Event::Failed(member)) if member.id == c.id()));
}

#[test]
fn a_driver_takes_no_priority() {
    let error =
        local_builder("a", "driver-priority").realtime_priority(1).driver().expect_err("the thread is not its own");
    assert!(error.to_string().contains("runs on a thread of the program"), "{error}");
}
