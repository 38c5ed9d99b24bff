//! Measures how fast a rumor spreads: from the call that publishes it until a reader receives it at every other node.
//! All nodes run in this process and share one clock, so the measured times are exact. The nodes' own estimates of a
//! rumor's age are not used, because they are too low until the nodes have measured the latency between them.

use std::time::{Duration, Instant};

use bruit::internals::Histogram;
use bruit::net::{CommandError, Delivery, Handle};
use bruit::{Class, Order, Topic};
use bruit_agent::protocol::view::Distribution;

/// How a rumor reached a reader.
#[derive(Clone, Copy, Debug)]
pub struct Heard {
    /// The time from publication until the reader received the rumor.
    pub after: Duration,
    /// How often the rumor was forwarded on its way to the reader.
    pub hops: u8,
}

/// Publishes a rumor at `origin` and waits up to `patience` until the nodes in `others` have received it. Returns for
/// each of them how the rumor reached it, in the order of arrival. Nodes that did not receive it come last.
pub fn spread<'a>(
    origin: &Handle,
    others: &'a [Handle],
    patience: Duration,
) -> Result<Vec<(&'a Handle, Option<Heard>)>, CommandError> {
    let topic = Topic::new("demo");
    for node in others {
        node.subscribe(Some(topic), Order::Arrival)?;
    }
    std::thread::scope(|scope| {
        let readers: Vec<_> = others.iter().map(|node| (node, scope.spawn(move || read(node, patience)))).collect();
        let published_at = Instant::now();
        origin.publish(topic, Class::Urgent, b"to bruit: to spread a report widely")?;
        let mut heard: Vec<(&Handle, Option<Heard>)> = readers
            .into_iter()
            .map(|(node, reader)| {
                let read = reader.join().expect("a reader that only waits does not panic");
                (node, read.map(|(at, hops)| Heard { after: at - published_at, hops }))
            })
            .collect();
        heard.sort_by_key(|(_, heard)| heard.map_or(Duration::MAX, |heard| heard.after));
        Ok(heard)
    })
}

/// Waits for a rumor. Returns the time at which it arrived, and how often it had been forwarded.
fn read(node: &Handle, patience: Duration) -> Option<(Instant, u8)> {
    match node.next_rumor(patience)? {
        Delivery::Rumor(rumor) => Some((Instant::now(), rumor.hops)),
        Delivery::Lost { .. } | Delivery::Resync { .. } | Delivery::Reread { .. } => None,
    }
}

/// Returns the distribution of the times that the rumor took to reach the nodes, or `None` if it reached none.
pub fn distribution(heard: &[(&Handle, Option<Heard>)]) -> Option<Distribution> {
    let mut times = Histogram::default();
    heard.iter().filter_map(|(_, heard)| *heard).for_each(|heard| times.record(heard.after.into()));
    let summary = times.summary();
    (summary.count > 0).then(|| Distribution::new("us", summary))
}
