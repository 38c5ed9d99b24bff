//! A publisher or subscriber that embeds bruit, for `bruit-lab race`, which starts it and sends it commands. The program
//! in `benches/zenoh` does the same with Zenoh.
#![forbid(unsafe_code)]

mod flood;
mod harness;

use std::sync::Arc;
use std::time::Duration;

use bruit::net::{Builder, Delivery, Handle};
use bruit::{Class, Order, Topic};
use harness::{Result, Setup, Subscriber};

const TOPIC: &str = "race";

fn main() -> Result<()> {
    if let Some(setup) = flood::Setup::of_process()? {
        return take_part_in_floods(&setup);
    }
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

fn take_part_in_floods(setup: &flood::Setup) -> Result<()> {
    let node = start(&Setup { own: setup.own(), publisher: setup.addrs[0], secrets: setup.secrets.clone() })?;
    let (topic, counter) = (Topic::new(TOPIC), Arc::new(flood::Counter::new(setup)));
    if setup.receives() {
        let counter = Arc::clone(&counter);
        // The lab finds losses by the counts.
        read(&node, topic, move |payload| counter.count(payload), |_| {})?;
    }
    flood::serve(setup, &counter, |payload: &[u8]| Ok(node.publish(topic, Class::Urgent, payload).map(drop)?))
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

fn subscribe(node: &Handle, topic: Topic) -> Result<()> {
    let subscriber = Arc::new(Subscriber::new());
    let (of_rumors, of_losses) = (Arc::clone(&subscriber), Arc::clone(&subscriber));
    read(node, topic, move |payload| of_rumors.count(payload), move |lost| of_losses.tally().heard.lost += lost)?;
    subscriber.serve()
}

/// Starts threads that read the rumors in the order of their publication, as TCP delivers those of Zenoh.
fn read(
    node: &Handle,
    topic: Topic,
    on_rumor: impl Fn(&[u8]) + Clone + Send + 'static,
    on_loss: impl Fn(u64) + Clone + Send + 'static,
) -> Result<()> {
    node.subscribe(Some(topic), Order::Origin)?;
    for reader in node.rumor_readers() {
        let (on_rumor, on_loss, mut spare) = (on_rumor.clone(), on_loss.clone(), Vec::new());
        std::thread::spawn(move || {
            while let Some(delivery) = reader.next_reusing(Duration::MAX, &mut spare) {
                match delivery {
                    Delivery::Rumor(rumor) => {
                        on_rumor(&rumor.payload);
                        spare = rumor.payload;
                    }
                    Delivery::Lost { from, to, .. } => on_loss(to + 1 - from),
                    Delivery::Resync { lost } => on_loss(lost),
                    Delivery::Reread { .. } => {}
                }
            }
        });
    }
    Ok(())
}
