//! Measures how long an agent in a large cluster takes to answer a request for its metrics. The agent is a process of its
//! own, and all other members run in this process.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;

use super::{JOIN_WITHIN, join_all, loops, millis_of, nodes, runs};
use crate::cluster::agents::{self, Agents, Setup};
use crate::cluster::binary;
use crate::cluster::loops::{Location, Loops};
use crate::figures::{Spread, millis};
use crate::interrupt;
use crate::machine::Machine;
use crate::report::Report;
use crate::watch::Watch;

/// The pause before each scrape. The agent's threads fall asleep meanwhile, as they do between real scrapes.
const PAUSE: Duration = Duration::from_millis(50);
/// How long the agent may take for one scrape.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);

/// The arguments of `bruit-lab scrape`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of members, including the agent
    #[arg(long, default_value_t = 1_000, value_parser = nodes())]
    pub nodes: usize,
    /// The number of threads that run the other members
    #[arg(long, default_value_t = 1, value_parser = loops())]
    pub loops: usize,
    /// The number of scrapes
    #[arg(long, default_value_t = 200, value_parser = runs())]
    pub runs: usize,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    pub bin: Option<PathBuf>,
}

/// Starts the cluster, and fetches the metrics of the agent again and again.
///
/// # Errors
/// If the cluster does not start, or the agent does not answer.
pub fn run(args: &Args) -> Result<Report, Failure> {
    let (machine, progress) = (Machine::describe(), Line::direct());
    let binary = binary::find(args.bin.as_deref())?;
    let others = args.nodes - 1;
    let locations = vec![Location::loopback(); others];
    let mut watch = Watch::new(Loops::start_sharing(&Config::new(Profile::Lan), locations, args.loops.min(others))?);
    join_all(&mut watch, Duration::ZERO, &progress)?;
    let seed = watch.cluster.handles().next().ok_or_else(|| Failure::because("no node runs"))?.addr();
    let settings = vec![("BRUIT_JOIN", seed.to_string()), ("BRUIT_HTTP", "127.0.0.1:0".to_owned())];
    let setup = Setup { binary, profile: Profile::Lan, kernel_evidence: true, settings };
    let agent = Agents::start_named(setup, vec![agents::Location::loopback()], others)?;
    let http = wait_for_members(&agent, args.nodes, &progress)?;

    let (mut times, mut bytes) = (Vec::new(), 0);
    for run in 1..=args.runs {
        interrupt::sleep(PAUSE, |_| progress.show(format_args!("scrape {run} of {}", args.runs)))?;
        let began = Instant::now();
        let answer = scrape(&http).map_err(Failure::doing(format_args!("fetching the metrics from {http}")))?;
        times.push(millis_of(began.elapsed()));
        if !answer.ends_with("# EOF\n") {
            return Err(Failure::because(format_args!("the agent has answered with {answer:.100}")));
        }
        bytes = answer.len();
    }
    let allocations = agent.request(0, "info")?["allocations_after_start"].as_u64();
    Ok(report(args, &machine, times, bytes, allocations))
}

/// Waits until the agent sees all members alive. Returns its HTTP address.
fn wait_for_members(agent: &Agents, members: usize, progress: &Line) -> Result<String, Failure> {
    let began = Instant::now();
    loop {
        let info = agent.request(0, "info")?;
        let alive = info["members"]["alive"].as_u64().unwrap_or_default();
        if alive == members as u64 {
            return Ok(info["http"].as_str().unwrap_or_default().to_owned());
        }
        if began.elapsed() > JOIN_WITHIN {
            return Err(Failure::because(format_args!("the agent sees only {alive} of {members} members alive")));
        }
        interrupt::sleep(PAUSE, |_| progress.show(format_args!("the agent sees {alive} of {members} members")))?;
    }
}

/// Connects, asks for the metrics in the format that Prometheus prefers, and returns the whole response.
fn scrape(addr: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(addr)?;
    stream.set_read_timeout(Some(ANSWER_WITHIN))?;
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nAccept: application/openmetrics-text\r\n\r\n")?;
    let mut answer = String::with_capacity(128 << 10);
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

fn report(args: &Args, machine: &Machine, mut times: Vec<f64>, bytes: usize, allocations: Option<u64>) -> Report {
    let title = format!("{} scrapes of an agent in a cluster of {} members", args.runs, args.nodes);
    let mut report = Report::new("scrape", &title, machine);
    times.sort_by(f64::total_cmp);
    if let Some(spread) = Spread::of(times.iter().copied()) {
        let p90 = times[times.len() * 9 / 10];
        let mut table = Table::new(&["", ">fastest", ">median", ">90 %", ">slowest"]);
        let figures = [spread.min, spread.median, p90, spread.max].map(millis);
        table.text_row(["from connecting to the last byte".to_owned()].into_iter().chain(figures));
        report.table(&table);
        report.key("scrape_ms", spread.json());
        report.key("scrape_p90_ms", crate::figures::rounded(p90));
    }
    let counted = allocations.map_or_else(|| "not counted by this build".to_owned(), |n| n.to_string());
    report.line(&format!("{bytes} bytes in each answer; allocations of the agent's event loop: {counted}"));
    report.line("goal: below 5 ms with 1,000 members, without an allocation");
    report.require(allocations.unwrap_or(0) == 0, format_args!("the event loop has allocated {counted} times"));
    report.key("nodes", args.nodes);
    report.key("bytes", bytes);
    report.key("allocations", allocations);
    report
}
