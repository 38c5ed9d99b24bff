//! A publisher or subscriber that embeds bruit, for `bruit-lab race`, which starts it and sends it commands. The program
//! in `benches/zenoh` does the same with Zenoh.
#![forbid(unsafe_code)]

mod harness;

use std::sync::Arc;
use std::time::Duration;

use bruit::net::{Builder, Delivery, Handle};
use bruit::{Class, Order, Topic};
use harness::{Result, Setup, Subscriber};

const TOPIC: &str = "race";

fn main() -> Result<()> {
    harness::main(concat!("bruit ", env!("CARGO_PKG_VERSION")), |setup| {
        let (node, topic) = (start(setup)?, Topic::new(TOPIC));
        if setup.own != setup.publisher {
            subscribe(&node, topic)
        } else {
            let publish = |payload: &&[u8]| node.publish(topic, Class::Urgent, payload).map(drop);
            harness::publish(|payloads| Ok(payloads.iter().try_for_each(publish)?))
        }
    })
}

/// Starts a node with the default settings.
fn start(setup: &Setup) -> Result<Handle> {
    let mut builder = Builder::new(&setup.own.ip().to_string())?.unsealed().bind(setup.own).seed(setup.publisher);
    if let Some(folder) = &setup.secrets {
        builder = builder.key(std::fs::read_to_string(folder.join("cluster.key"))?.trim().parse()?);
    }
    let node = builder.start()?;
    if node.wait_joined(Duration::from_secs(60)) { Ok(node) } else { Err("the node has not joined".into()) }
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
