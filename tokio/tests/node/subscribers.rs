//! Tests subscribers, with the pipe and with the helper thread.

use std::future::poll_fn;
use std::pin::Pin;

use bruit::net::{Delivery, Subscription};
use bruit::{Class, Order, Topic};
use bruit_tokio::{Node, Subscriber};
use futures_core::Stream;
use tokio::time::timeout;

use crate::{PATIENCE, Way, cancelled, publish, run, start, two, until};

in_both_ways! {
    each_subscriber_gets_its_own_topics,
    a_cancelled_wait_loses_nothing,
    a_subscriber_that_is_dropped_while_it_waits_frees_its_topic,
}

async fn subscriber(node: &Node, topic: &str) -> Subscriber {
    let subscription = Subscription::to([Topic::new(topic)]).order(Order::Origin).with_own_rumors();
    node.subscriber(subscription).await.expect("room")
}

async fn payload(subscriber: &mut Subscriber) -> Vec<u8> {
    match timeout(PATIENCE, subscriber.next()).await.expect("in time") {
        Some(Delivery::Rumor(rumor)) => rumor.payload.to_vec(),
        other => panic!("{other:?}"),
    }
}

async fn each_subscriber_gets_its_own_topics(way: Way) {
    const RUMORS: u32 = 20_000;
    let [speaker, listener] = two(way).await;
    let (mut borrowing, mut streaming) = (subscriber(&listener, "many").await, subscriber(&listener, "t").await);
    let mut own = subscriber(&speaker, "t").await;
    let reading = tokio::spawn(async move {
        for nth in 0..RUMORS {
            assert_eq!(payload(&mut borrowing).await, nth.to_be_bytes());
        }
    });
    for nth in 0..RUMORS {
        speaker.publish(Topic::new("many"), Class::Urgent, nth.to_be_bytes()).await.expect("a member may publish");
    }
    publish(&speaker, 7).await;
    reading.await.expect("all arrive in order");
    assert_eq!(payload(&mut own).await, [7]);

    let mut streamed = async || timeout(PATIENCE, poll_fn(|cx| Pin::new(&mut streaming).poll_next(cx))).await;
    assert!(matches!(streamed().await, Ok(Some(Delivery::Rumor(rumor))) if rumor.payload == [7]));
    let (end, _) = tokio::join!(streamed(), listener.shutdown(PATIENCE));
    assert!(matches!(end, Ok(None)), "{end:?}");
}

async fn a_cancelled_wait_loses_nothing(way: Way) {
    let node = start(way, "a", &[]).await;
    let mut subscriber = subscriber(&node, "t").await;
    for byte in 0..100 {
        assert!(cancelled(subscriber.next()).await.is_none());
        publish(&node, byte).await;
        assert_eq!(payload(&mut subscriber).await, [byte]);
    }
}

async fn a_subscriber_that_is_dropped_while_it_waits_frees_its_topic(way: Way) {
    let node = start(way, "a", &[]).await;
    let topics = || node.handle().info().limits.iter().find(|limit| limit.name == "topics").expect("a limit").used;
    let mut subscriber = subscriber(&node, "t").await;
    until("it has its topic", || topics() == 1).await;
    assert!(cancelled(subscriber.next()).await.is_none());
    drop(subscriber);
    until("the topic is free", || topics() == 0).await;
}
