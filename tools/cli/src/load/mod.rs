//! Measures how many rumors a cluster can handle.
//!
//! Rumors are published on a schedule. If one is published late, the delay counts as part of its age (no coordinated
//! omission). Each node keeps a tally of what arrives, and `report` turns the sum of the tallies into figures.
//!
//! Running agents keep their tallies themselves ([`cluster`]), and a [`job`] also starts those agents. Nodes in this
//! process ([`here`]) have readers that share a clock and a counter with the publishers. So their ages need no comparison
//! of clocks. [`find_max`] repeats either test to find the highest rate that holds.

mod cluster;
pub mod find_max;
mod here;
pub mod job;
mod picture;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use bruit::net::Loops;
use bruit_agent::config::RumorClass;
use bruit_agent::protocol::Control;
use bruit_agent::protocol::measuring::Schedule;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, Paint};
use bruit_agent::terminal::plot;
use bruit_agent::terminal::progress::Line;

use bruit_agent::protocol::load::Tally;
use bruit_agent::protocol::measuring::{Ages, Published};
use cluster::Hosts;
use cluster::Listed;
use report::Report;

/// The parameters of a load test.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// How many nodes to start in this process.
    pub nodes: usize,
    /// How many of the nodes publish. They take turns.
    pub publishers: usize,
    /// The rate of all publishers together, in rumors a second.
    pub rate: u32,
    /// Whether to ignore the rate, and publish the next rumors as soon as enough earlier ones have been read.
    pub flat_out: bool,
    /// The length of each payload, in bytes.
    pub size: u32,
    /// How long to publish.
    pub duration: Duration,
    /// The class of the rumors.
    pub class: RumorClass,
    /// How long to wait for the last rumors to arrive after all have been published.
    pub patience: Duration,
    /// How long the event loops of nodes in this process keep looking for datagrams before they sleep.
    pub spin: Duration,
    /// How many event loops work for each node in this process.
    pub loops: Loops,
    /// Whether the nodes in this process encrypt their datagrams.
    pub encrypt: bool,
    /// The length of the intervals about which running agents are asked, if they are.
    pub every: Option<Duration>,
    /// Whether to print a line for each of them.
    pub prints_intervals: bool,
}

impl Load {
    /// Returns how many rumors are scheduled, and when.
    fn schedule(&self) -> Schedule {
        Schedule { rumors: (self.duration.as_secs_f64() * f64::from(self.rate)).round() as u64, rate: self.rate }
    }

    /// Returns how many nodes can read each rumor: all but its origin.
    const fn readers(&self) -> u64 {
        self.nodes as u64 - 1
    }
}

/// The nodes that a load test measures.
#[derive(Debug)]
pub enum Target {
    /// New nodes in this process.
    Here,
    /// All agents in the cluster of this agent, which publishes.
    Cluster(Control),
    /// The agents with these control sockets. The first one publishes.
    Listed(Vec<PathBuf>),
}

impl Target {
    /// Runs one load test. Meanwhile shows a progress line with this name.
    fn measure(&self, load: &Load, name: &str) -> Result<Outcome, Failure> {
        match self {
            Self::Here => here::measure(load, name),
            Self::Cluster(control) => cluster::measure(load, control, None, name),
            Self::Listed(paths) => {
                cluster::measure(load, &Control::at(paths.first().cloned()), Some(Listed::connect(paths)?), name)
            }
        }
    }
}

/// How to show the results.
#[derive(Clone, Debug)]
pub struct Show {
    /// Whether to print one JSON document instead of tables.
    pub json: bool,
    /// The file for a plot, if one is wanted.
    pub svg: Option<PathBuf>,
}

/// Runs one load test, and shows the results.
///
/// # Errors
/// If the test cannot run, or if no agent reports.
pub fn play(load: &Load, target: &Target, show: &Show) -> Result<Report, Failure> {
    let outcome = target.measure(load, "load")?;
    let report = &outcome.report;
    if let Some(hosts) = &report.hosts {
        cluster::check_answers(report.nodes - 1, &hosts.silent)?;
    }
    if show.json { output::print_json(report) } else { output::print(&report.text(Paint::stdout())) }?;
    plot::save(show.svg.as_deref(), || picture::ages(&outcome))?;
    Ok(outcome.report)
}

/// Shows on a progress line how much of the work is done.
fn tell(line: &Line, done: u64, all: u64) {
    let [done, all] = [done, all].map(|n| u32::try_from(n).unwrap_or(u32::MAX));
    line.tell(done, all);
}

/// The measurements of a load test.
#[derive(Debug)]
pub struct Measured {
    /// The names of the agents, if running agents were measured.
    pub agents: Option<Vec<String>>,
    /// The time from the first publication until all rumors had arrived, or until the load test stopped waiting for
    /// them.
    pub elapsed: Duration,
    /// How many rumors were published, refused or given up.
    pub published: Published,
    /// The sum of the tallies of all nodes, for the time of the load test.
    pub total: Tally,
    /// How many rumors each node has received.
    pub by_node: Vec<u64>,
    /// How many allocations the event loops of the nodes made, if allocations were counted.
    pub allocations: Option<u64>,
    /// The figures of each host, if running agents were measured.
    pub hosts: Option<Hosts>,
    /// How many agents were ready to count, but have not reported.
    pub dropped_out: usize,
}

/// The results of a load test: the report, and the ages that it summarizes.
#[derive(Debug)]
pub struct Outcome {
    /// All figures that are printed.
    pub report: Report,
    /// The ages from the scheduled time until a rumor was read.
    pub ages: Ages,
    /// The ages from publication until arrival at an agent, as the nodes estimated them.
    pub agent_ages: Ages,
}
