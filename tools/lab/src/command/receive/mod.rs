//! Measures how fast one node can receive rumors, with one event loop and with several.
//!
//! A second node is the only other member. In its name, this program sends rumors of many publishers, as a member does
//! that forwards them. It writes the datagrams itself, because that takes a fraction of the time that a node needs to
//! receive them.

mod feed;
mod find_max;

use std::time::{Duration, Instant};

use bruit::net::{Handle, Loops, Options};
use bruit::{Config, Limits, Name, Params, Profile};
use bruit_agent::nodes::{LOOPBACK, Nodes, Setup};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, three_digits};
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::{Value, json};

use self::feed::{Feed, RUMORS_IN_MESSAGE};
use super::{runs, seconds};
use crate::figures::rounded;
use crate::machine::Machine;
use crate::report::Report;
use crate::{interrupt, usage};

/// The label of the cluster.
const CLUSTER: &str = "receive";
/// The name of the measured node.
const RECEIVER: &str = "receiver";
/// The name of the member in whose name rumors are sent.
const SENDER: &str = "sender";
/// The length of each payload.
const PAYLOAD: usize = 64;
/// The lowest rate that can be measured, in rumors a second.
const RATE_MIN: u64 = 10_000;
/// The number of rumors of each event loop that may wait for a program that reads all of them. The reader shares its
/// core with the event loop, and must wait for the end of the event loop's time slice.
const QUEUED_MAX: usize = 1 << 15;
/// How long the two nodes may take to join.
const JOIN_WITHIN: Duration = Duration::from_secs(60);
/// How long the node may take to read what waits in its socket at the end.
const READ_WITHIN: Duration = Duration::from_secs(10);

/// The arguments of `bruit-lab receive`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// How many event loops work for the node; may be repeated. Each gets a core of its own [default: 1 and 2]
    #[arg(long, value_name = "N")]
    loops: Vec<Loops>,
    /// How many rumors arrive in a second
    #[arg(long, default_value_t = 1_000_000, value_parser = RangedU64ValueParser::<u64>::new().range(RATE_MIN..=100_000_000))]
    rate: u64,
    /// How many members have published them
    #[arg(long, default_value_t = 128, value_parser = RangedU64ValueParser::<u64>::new().range(1..=256))]
    publishers: u64,
    /// How long they arrive, in seconds
    #[arg(long, default_value_t = 5, value_parser = seconds())]
    seconds: u64,
    /// Search the highest rate at which all rumors arrive in time, beginning with --rate
    #[arg(long)]
    find_max: bool,
    /// With --find-max: the age in milliseconds within which 99 % of the rumors must arrive, such as 10 or 0.5
    #[arg(long, default_value_t = 10.0, requires = "find_max", value_parser = age_ms)]
    age_ms: f64,
    /// With --find-max: how often to search for each number of event loops
    #[arg(long, default_value_t = 5, requires = "find_max", value_parser = runs())]
    runs: usize,
    /// With --find-max: for each --loops N, also measure N nodes with one event loop each, as a bound for this machine
    #[arg(long, requires = "find_max")]
    separate: bool,
    /// With --find-max: subscribe to all rumors and read them, and not only a sample that shows their age
    #[arg(long, requires = "find_max")]
    read_all: bool,
}

fn age_ms(text: &str) -> Result<f64, &'static str> {
    let ms = text.parse().ok().filter(|ms| (0.001..=500.0).contains(ms));
    ms.ok_or("a number of milliseconds from 0.001 to 500 is expected")
}

/// The result of one measurement.
#[derive(Debug)]
struct Received {
    loops: usize,
    sent: u64,
    new: u64,
    /// The processor time of each event loop, the highest first.
    cpu: Vec<Duration>,
}

impl Received {
    /// Returns the processor time of the busiest event loop for each rumor that the node has received, in nanoseconds.
    fn busiest_ns(&self) -> f64 {
        self.cpu.first().map_or(f64::NAN, |cpu| cpu.as_secs_f64() * 1e9 / self.new as f64)
    }

    fn json(&self) -> Value {
        json!({
            "loops": self.loops, "sent": self.sent, "received": self.new,
            "cpu_ms": self.cpu.iter().map(|cpu| rounded(cpu.as_secs_f64() * 1e3)).collect::<Vec<f64>>(),
            "busiest_ns_per_rumor": rounded(self.busiest_ns()),
        })
    }
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let asked = if args.loops.is_empty() {
        [1, 2].into_iter().map(Loops::new).collect::<Result<_, _>>().map_err(Failure::because)?
    } else {
        args.loops.clone()
    };
    if args.find_max {
        return find_max::run(args, &asked, &machine);
    }
    let progress = Line::direct();
    let all = asked.iter().map(|loops| measure(args, *loops, &progress)).collect::<Result<Vec<_>, _>>()?;
    drop(progress);
    Ok(report(args, &machine, &all))
}

fn measure(args: &Args, loops: Loops, progress: &Line) -> Result<Received, Failure> {
    let nodes = start(loops, false)?;
    let (receiver, sender) = (&nodes[0], &nodes[1]);
    let mut feeds = Feed::all(receiver, sender, args.publishers, loops.count())?;
    let before = usage::threads(RECEIVER);
    let (began, lasts) = (Instant::now(), Duration::from_secs(args.seconds));
    let mut sent = 0;
    // If the machine has other work just before the end, the last rumors are sent afterwards.
    let is_late = |sent| sent < args.rate * args.seconds && began.elapsed() < lasts * 2;
    while began.elapsed() < lasts || is_late(sent) {
        interrupt::check()?;
        let due = (began.elapsed().min(lasts).as_secs_f64() * args.rate as f64) as u64;
        if sent >= due {
            std::thread::sleep(Duration::from_micros(200));
            continue;
        }
        let turn = (sent / RUMORS_IN_MESSAGE) as usize % feeds.len();
        feeds[turn].send(None)?;
        sent += RUMORS_IN_MESSAGE;
        progress.show(format_args!("{} event loop(s): {sent} rumors", loops.count()));
    }
    let new = wait_for_rumors(receiver, sent, READ_WITHIN)?;
    let after = usage::threads(RECEIVER);
    let ran = |tid: u32| before.iter().find(|(other, _)| *other == tid).map_or(0, |(_, ran)| *ran);
    let mut cpu: Vec<Duration> = after.iter().map(|(tid, all)| Duration::from_nanos(all - ran(*tid))).collect();
    cpu.sort_unstable_by(|a, b| b.cmp(a));
    Ok(Received { loops: loops.count(), sent, new, cpu })
}

/// Waits until the node has received `sent` rumors, but not longer than `within`. Returns the number that it has.
fn wait_for_rumors(receiver: &Handle, sent: u64, within: Duration) -> Result<u64, Failure> {
    let received = || {
        let counters = receiver.stats().counters;
        counters.iter().find(|(name, _)| *name == "rumors_new").map_or(0, |(_, count)| *count)
    };
    let (began, mut new) = (Instant::now(), received());
    while new < sent && began.elapsed() < within {
        interrupt::check()?;
        std::thread::sleep(Duration::from_millis(10));
        new = received();
    }
    Ok(new)
}

/// Starts the measured node, and the member in whose name the rumors are sent. Waits until both have joined.
/// With `reads_all`, each queue to the program holds [`QUEUED_MAX`] rumors.
fn start(loops: Loops, reads_all: bool) -> Result<Nodes, Failure> {
    let config = Config {
        // Otherwise the other member would learn which rumors it lacks, and request them all.
        rumor_digests: false,
        bytes_per_second: 1 << 30,
        datagrams_per_second: 1 << 20,
        ..Config::new(Profile::Local)
    };
    let limits = Limits { origins: 512, ..Limits::for_members(8) };
    let rumors = if reads_all { QUEUED_MAX } else { Options::default().rumors };
    let setup = Setup {
        cluster: CLUSTER,
        tags: &[],
        params: Params::new(&config, &limits).map_err(Failure::because)?.unsealed(),
        options: Options { recv_buffer: 64 << 20, rumors, ..Options::default() },
        loops: loops.pinned(),
        run: |event_loop| drop(event_loop.run()),
    };
    let mut nodes = Nodes::new(setup);
    for name in [RECEIVER, SENDER] {
        let name = Name::new(name).ok_or_else(|| Failure::because("the name of a node is too long"))?;
        nodes.start(name, LOOPBACK).map_err(Failure::doing("starting a node"))?;
    }
    if !nodes.iter().all(|node| node.wait_joined(JOIN_WITHIN)) {
        return Err(Failure::because("the two nodes have not joined"));
    }
    Ok(nodes)
}

fn report(args: &Args, machine: &Machine, all: &[Received]) -> Report {
    let title = format!(
        "{} rumors of {PAYLOAD} bytes a second, of {} publishers, arrive at one node on loopback for {} s",
        args.rate, args.publishers, args.seconds
    );
    let mut report = Report::new("receive", &title, machine);
    let mut table =
        Table::new(&["event loops", ">received", ">busiest loop, per rumor", ">rumors a second and core", ">ratio"]);
    let first = all.first().map_or(f64::NAN, Received::busiest_ns);
    for received in all {
        let ns = received.busiest_ns();
        table.text_row([
            received.loops.to_string(),
            format!("{:.2} %", 100.0 * received.new as f64 / received.sent as f64),
            format!("{} ns", three_digits(ns)),
            format!("{} million", three_digits(1e3 / ns)),
            three_digits(first / ns),
        ]);
        report.require(received.new > 0, format_args!("no rumor has arrived with {} event loops", received.loops));
    }
    report.table(&table);
    report.line("ratio: how many times as many rumors the node could receive if each event loop had a core for itself");
    report.key("rate", args.rate);
    report.key("publishers", args.publishers);
    report.key("runs", all.iter().map(Received::json).collect::<Value>());
    report
}
