//! Measures how many rumors a cluster can handle. Rumors are published at a given rate. Except with [`cluster`], this
//! process also reads them, so that one clock measures their ages.
//!
//! The rate is a schedule. If a rumor is published late, the delay counts as part of its age (no coordinated omission).
//! [`flat_out`] has no schedule: it publishes the next rumors when earlier ones have been read. [`here`] runs the load
//! test among nodes in this process, and [`agents`] among running agents through their control sockets. With
//! [`cluster`], all agents of a cluster count the rumors themselves, on any number of hosts. A [`job`] also starts those
//! agents. [`find_max`] runs the load test again and again to find the highest rate that the cluster can handle.

pub mod agents;
mod ages;
pub mod cluster;
pub mod find_max;
mod flat_out;
mod here;
pub mod job;
mod nodes;
mod picture;
mod publisher;
mod reader;
mod report;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use bruit::Topic;
use bruit::net::Loops;
use bruit_agent::config::RumorClass;
use bruit_agent::protocol::load::TOPIC;
use bruit_agent::protocol::measuring::Schedule;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{self, Paint};
use bruit_agent::terminal::plot;
use bruit_agent::terminal::progress::Line;

use report::Outcome;

/// The length of a timestamp in bytes. Nodes in this process begin each payload with one. It is the scheduled time of
/// the rumor (with [`flat_out`], the time of publication) in nanoseconds since the start of the load test.
pub const STAMP: usize = size_of::<u64>();
/// How long to wait for the last rumors to arrive after all have been published.
pub const PATIENCE: Duration = Duration::from_secs(10);
/// How often to update the progress line, and to check whether everything has arrived.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The parameters of a load test.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// How many nodes there are.
    pub nodes: usize,
    /// How many of the nodes publish. They take turns.
    pub publishers: usize,
    /// The rate of all publishers together, in rumors a second.
    pub rate: u32,
    /// Whether to ignore the rate, and publish the next rumors as soon as enough earlier ones have been read.
    pub flat_out: bool,
    /// The length of each payload, in bytes.
    pub size: usize,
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

    /// Returns the time limit for publishing, counted from the start of the load test. Rumors that no node has accepted
    /// by then are given up.
    fn given_up_after(&self) -> Duration {
        self.duration * 2
    }

    /// Returns the rate of the schedule, or `None` if there is no schedule.
    fn scheduled(&self) -> Option<u32> {
        (!self.flat_out).then_some(self.rate)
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

impl Show {
    /// Prints the results of one load test, and draws them if a plot is wanted.
    fn show(&self, outcome: &Outcome) -> Result<(), Failure> {
        let report = &outcome.report;
        if self.json { output::print_json(report) } else { output::print(&report.text(Paint::stdout())) }?;
        plot::save(self.svg.as_deref(), || picture::ages(outcome))
    }
}

/// The data shared between the threads of a load test.
#[derive(Debug, Default)]
struct Progress {
    published: AtomicU64,
    /// How many deliveries are settled, which means that they have arrived or are known to be lost.
    settled: AtomicU64,
    /// Whether all threads must end, because everything has arrived, the time limit has passed, or something has
    /// failed.
    over: AtomicBool,
}

impl Progress {
    fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    fn end(&self) {
        self.over.store(true, Ordering::Relaxed);
    }

    /// Counts `n` more deliveries as settled, which means that they have arrived or are known to be lost.
    fn settle(&self, n: u64) {
        self.settled.fetch_add(n, Ordering::Relaxed);
    }

    /// Counts `more` further rumors as published, if this leaves at most `most` deliveries unsettled. A delivery is
    /// settled when the rumor has arrived at a reader or is known to be lost. Returns whether the rumors were counted.
    fn publish_within(&self, load: &Load, more: u64, most: u64) -> bool {
        let settled = self.settled.load(Ordering::Relaxed);
        let fits = |published: u64| ((published + more) * load.readers()).saturating_sub(settled) <= most;
        let next = |published: u64| fits(published).then(|| published + more);
        self.published.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }

    /// Waits for the publisher and returns its result. Meanwhile shows how many rumors
    /// have been published. Without a schedule, shows how many milliseconds have passed.
    fn follow<T>(&self, publisher: ScopedJoinHandle<'_, T>, line: &Line, load: &Load, start: Instant) -> T {
        let number = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
        let millis = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        while !publisher.is_finished() {
            std::thread::sleep(LOOK_EVERY);
            match load.scheduled() {
                Some(_) => line.tell(number(self.published.load(Ordering::Relaxed)), number(load.schedule().rumors)),
                None => line.tell(millis(start.elapsed()), millis(load.duration)),
            }
        }
        publisher.join().expect("a publisher does not panic")
    }

    /// Waits until all deliveries of the `taken` rumors are settled, or the time limit for the last rumors has passed.
    /// Then ends the load test.
    fn finish(&self, load: &Load, taken: u64) {
        let end = Instant::now() + load.patience;
        let is_settled = || taken * load.readers() <= self.settled.load(Ordering::Relaxed);
        while Instant::now() < end && !self.is_over() && !is_settled() {
            std::thread::sleep(LOOK_EVERY);
        }
        self.end();
    }
}

fn topic() -> Topic {
    Topic::new(TOPIC)
}

/// Runs the load test in this process and shows the results.
pub fn play(load: &Load, show: &Show) -> Result<(), Failure> {
    show.show(&here::play(load, "load")?)
}
