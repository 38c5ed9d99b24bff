//! A publisher or subscriber that embeds bruit, for `bruit-lab race`, which starts it and sends it commands. The program
//! in `benches/zenoh` does the same with Zenoh.
#![forbid(unsafe_code)]

mod harness;

use std::sync::Arc;
use std::time::Duration;

use bruit::net::{Builder, CommandError, Delivery, Handle, Options};
use bruit::{Class, Config, Limits, Order, Params, Publication, Refusal, Topic};
use harness::{Result, Setup, Subscriber};

const TOPIC: &str = "race";
/// The payload of a UDP datagram that fills a packet of 1,500 bytes, as a segment of TCP does.
const DATAGRAM: u32 = 1_472;
/// The rumors that a node retains, and that may wait for its reader. An agent retains as many.
const BURST: u32 = 32_768;
/// The publications that may wait for the event loop: as many as the harness hands over at once.
const PUBLICATIONS: usize = 1_024;
/// The pause before the next attempt, if the node has no room.
const TRY_AGAIN: Duration = Duration::from_millis(1);

fn main() -> Result<()> {
    harness::main(concat!("bruit ", env!("CARGO_PKG_VERSION")), |setup| {
        let (node, topic) = (start(setup)?, Topic::new(TOPIC));
        if setup.own != setup.publisher {
            subscribe(&node, topic)
        } else if setup.is_for_latency {
            harness::publish(|payloads| payloads.iter().try_for_each(|payload| publish_one(&node, topic, payload)))
        } else {
            harness::publish(|payloads| publish_many(&node, topic, payloads))
        }
    })
}

/// Starts a node with the profile `lan`, but without budgets, and with room for bursts.
fn start(setup: &Setup) -> Result<Handle> {
    let config = Config {
        max_datagram: DATAGRAM,
        datagrams_per_second: 1_000_000,
        bytes_per_second: 1_000_000_000,
        ..Config::default()
    };
    let limits = Limits { rumors: BURST, rumor_bytes: 64 * BURST, rumor_window: BURST, ..Limits::default() };
    let mut builder = Builder::new(&setup.own.ip().to_string())?
        .params(Params::new(&config, &limits)?.unsealed())
        .options(Options { bind: setup.own, rumors: BURST as usize, publications: PUBLICATIONS, ..Options::default() })
        .seed(setup.publisher);
    if let Some(folder) = &setup.secrets {
        builder = builder.key(std::fs::read_to_string(folder.join("cluster.key"))?.trim().parse()?);
    }
    let node = builder.start()?;
    if node.wait_joined(Duration::from_secs(60)) { Ok(node) } else { Err("the node has not joined".into()) }
}

/// Publishes without waiting for the event loop, unless its queue is full.
fn publish_one(node: &Handle, topic: Topic, payload: &[u8]) -> Result<()> {
    match node.try_publish(topic, Class::Urgent, payload) {
        Err(CommandError::QueueFull) => publish_many(node, topic, &[payload]),
        queued => Ok(queued?),
    }
}

/// Publishes in one call, and waits while the node has no room.
fn publish_many(node: &Handle, topic: Topic, payloads: &[&[u8]]) -> Result<()> {
    let all: Vec<_> = payloads.iter().map(|payload| Publication { topic, class: Class::Urgent, payload }).collect();
    let mut rest = &all[..];
    loop {
        let mut results = node.publish_until_full(rest).into_iter().enumerate();
        match results.find_map(|(at, result)| Some((at, result.err()?))) {
            None => return Ok(()),
            Some((at, CommandError::Refused(Refusal::RumorsWait { .. }))) => rest = &rest[at..],
            Some((_, error)) => return Err(error.into()),
        }
        std::thread::sleep(TRY_AGAIN);
    }
}

/// Reads the rumors in the order of their publication, as TCP delivers those of Zenoh.
fn subscribe(node: &Handle, topic: Topic) -> Result<()> {
    node.subscribe(Some(topic), Order::Origin)?;
    let subscriber = Arc::new(Subscriber::new());
    for reader in node.rumor_readers() {
        let (subscriber, mut spare) = (Arc::clone(&subscriber), Vec::new());
        std::thread::spawn(move || {
            while let Some(delivery) = reader.next_reusing(Duration::MAX, &mut spare) {
                match delivery {
                    Delivery::Rumor(rumor) => {
                        subscriber.count(&rumor.payload);
                        spare = rumor.payload;
                    }
                    Delivery::Lost { from, to, .. } => subscriber.tally().heard.lost += to + 1 - from,
                    Delivery::Resync { lost } => subscriber.tally().heard.lost += lost,
                    Delivery::Reread { .. } => {}
                }
            }
        });
    }
    subscriber.serve()
}
