//! Measures how many rumors nodes in this process can handle. Each node reads what the others publish.

use std::time::{Duration, Instant};

use bruit_agent::allocations;
use bruit_agent::nodes::Nodes;
use bruit_agent::protocol::measuring::counters;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::processor;
use bruit_agent::terminal::progress::Line;

use super::reader::{Arrivals, Heard};
use super::report::{Measured, Outcome};
use super::{Load, Progress, flat_out, nodes, publisher, reader};

/// The time limit for the nodes to join and to receive a first rumor from each other.
const READY_WITHIN: Duration = Duration::from_secs(30);

/// Starts the nodes, runs the load test and ends the nodes. Shows a progress line with the name `line` during the load
/// test.
pub fn play(load: &Load, line: &str) -> Result<Outcome, Failure> {
    // Allocations are counted for the whole process, which may have run other nodes before.
    let allocated_before = allocations::counted();
    let nodes = nodes::start(load)?;
    nodes::get_ready(&nodes, READY_WITHIN)?;
    let mut measured = measure(load, &nodes, line);
    measured.allocations = allocations::counted().zip(allocated_before).map(|(after, before)| after - before);
    drop(nodes);
    Ok(Outcome::new(load, measured))
}

fn measure(load: &Load, nodes: &Nodes, name: &str) -> Measured {
    let progress = Progress::default();
    // This is the processor time of the whole process: loops, publishers and readers.
    let (before, cpu_before, start) = (nodes::counted(nodes), processor::process_time(), Instant::now());
    let (published, heard) = std::thread::scope(|scope| {
        let progress = &progress;
        let readers: Vec<_> =
            nodes.iter().map(|node| scope.spawn(move || reader::read(node, start, progress))).collect();
        let publish = if load.flat_out { flat_out::publish } else { publisher::publish };
        let publisher = scope.spawn(move || publish(load, nodes, start, progress));
        let line = Line::new(name);
        let published = progress.follow(publisher, &line, load, start);
        progress.finish(load, published.published);
        let heard: Vec<Heard> = readers.into_iter().map(|r| r.join().expect("a reader does not panic")).collect();
        (published, heard)
    });
    let elapsed = start.elapsed();
    let cpu = processor::process_time().zip(cpu_before).map(|(after, before)| after.saturating_sub(before));
    let counted = counters::since(nodes::counted(nodes), before);
    Measured {
        agents: None,
        elapsed,
        cpu,
        published,
        counted,
        heard: Some(Arrivals::new(heard)),
        allocations: None,
        hosts: None,
    }
}
