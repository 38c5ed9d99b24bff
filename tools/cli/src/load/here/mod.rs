//! Measures nodes in this process. Each node reads what the others publish, and one clock measures the ages.

mod flat_out;
mod nodes;
mod reader;

use std::time::{Duration, Instant};

use bruit::{Class, Publication, Topic};
use bruit_agent::allocations;
use bruit_agent::nodes::Nodes;
use bruit_agent::protocol::load::{STAMP, TOPIC, Tally};
use bruit_agent::protocol::measuring::{Due, Pacer, Published, counters};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;

use super::Load;
use super::{Measured, Outcome};
use reader::Readers;

/// The time limit for the nodes to join and to receive a first rumor from each other.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// How often to update the progress line, and to check whether everything has arrived.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Starts the nodes, runs the load test and ends the nodes. Meanwhile shows a progress line with this name.
pub fn measure(load: &Load, name: &str) -> Result<Outcome, Failure> {
    // Allocations are counted for the whole process, which may have run other nodes before.
    let allocated_before = allocations::counted();
    let nodes = nodes::start(load)?;
    nodes::get_ready(&nodes, READY_WITHIN)?;
    let (before, readers) = (nodes::counted(&nodes), Readers::new());
    let (published, tallies) = std::thread::scope(|scope| {
        let reading: Vec<_> = nodes.iter().map(|node| scope.spawn(|| readers.read(node))).collect();
        let line = Line::new(name);
        let published = if load.flat_out {
            Ok(flat_out::publish(load, &nodes, &readers, &line))
        } else {
            publish(load, &nodes, readers.start, &line)
        };
        let deliveries = published.as_ref().map_or(0, |done| done.published * load.readers());
        let end = Instant::now() + load.patience;
        while readers.settled() < deliveries && Instant::now() < end {
            std::thread::sleep(LOOK_EVERY);
        }
        readers.end();
        let tallies: Vec<Tally> = reading.into_iter().map(|one| one.join().expect("a reader does not panic")).collect();
        (published, tallies)
    });
    let elapsed = readers.start.elapsed();
    let mut total = Tally { figures: counters::since(nodes::counted(&nodes), before), ..Tally::default() };
    tallies.iter().for_each(|tally| total.merge(tally));
    let measured = Measured {
        agents: None,
        elapsed,
        published: published?,
        total,
        by_node: tallies.iter().map(|tally| tally.figures.delivered).collect(),
        allocations: allocations::counted().zip(allocated_before).map(|(after, before)| after - before),
        hosts: None,
        dropped_out: 0,
    };
    Ok(Outcome::new(load, measured))
}

/// Publishes rumors on schedule. The publishers take turns.
fn publish(load: &Load, nodes: &Nodes, start: Instant, line: &Line) -> Result<Published, Failure> {
    let (topic, class, mut payload) = (topic(), Class::from(load.class), vec![b'*'; load.size as usize]);
    let mut publish_one = |due: Due| {
        stamp(&mut payload, due.at);
        let node = &nodes[due.number as usize % load.publishers];
        node.publish_within(&Publication { topic, class, payload: &payload }, LOOK_EVERY)
    };
    let mut pacer = Pacer::new(load.schedule(), start);
    while !pacer.done.over {
        pacer.publish_for(LOOK_EVERY, &mut publish_one).map_err(Failure::because)?;
        super::tell(line, pacer.done.offered(), load.schedule().rumors);
    }
    Ok(pacer.done)
}

/// Begins a payload with the time from which its age counts, in nanoseconds since the start of the load test.
fn stamp(payload: &mut [u8], time: Duration) {
    payload[..STAMP].copy_from_slice(&(time.as_nanos() as u64).to_le_bytes());
}

fn topic() -> Topic {
    Topic::new(TOPIC)
}
