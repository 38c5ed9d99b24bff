//! `bruit sim fast-suspicion`: measures the profile `realtime`.

use std::time::Duration;

use bruit::Profile;
use bruit::sim::experiment::fast_suspicion::{self, Report, Setup};
use bruit_terminal::failure::Failure;
use serde::Serialize;

use super::common::Common;
use super::document::{DistributionFigures, Document};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::Rows;
use super::runner::{self, Results};

/// All nodes have fast suspicion: how soon a stopped host is suspected, and how often a starved one
#[derive(Debug, clap::Args)]
#[command(common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs))]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// The time between two pings to a neighbour
    #[arg(long, value_name = "TIME", default_value = "10ms", value_parser = humantime::parse_duration)]
    fast_interval: Duration,
    /// The silence after which a node asks helpers
    #[arg(long, value_name = "TIME", default_value = "50ms", value_parser = humantime::parse_duration)]
    fast_silence: Duration,
    /// The number of hosts that are short of processor time at the end of the first run [default: a tenth]
    #[arg(long, value_name = "N")]
    starved: Option<u32>,
    /// The longest time for which such a host waits whenever it has work
    #[arg(long, value_name = "TIME", default_value = "200ms", value_parser = humantime::parse_duration)]
    delay: Duration,
    /// How long to observe these hosts
    #[arg(long, value_name = "TIME", default_value = "600s", value_parser = humantime::parse_duration)]
    watch: Duration,
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
struct Figures {
    fast_interval_ms: f64,
    fast_silence_ms: f64,
    starved: u32,
    delay_ms: f64,
    watch_s: f64,
    suspected_ms: DistributionFigures,
    refuted_ms: DistributionFigures,
    missed: u64,
    datagrams_per_node_s: DistributionFigures,
    false_suspicions: Vec<u64>,
    false_deaths: u64,
}

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    (setup.fast.interval, setup.fast.silence) = (args.fast_interval, args.fast_silence);
    setup.starved = args.starved.unwrap_or(setup.base.nodes.div_ceil(10));
    (setup.delay, setup.watch) = (args.delay.into(), args.watch.into());
    let Results { setup, report } = runner::simulate_timed("fast-suspicion", &args.common, setup, fast_suspicion::run)?;
    let millis = |time: Duration| time.as_secs_f64() * 1e3;
    let figures = Figures {
        fast_interval_ms: millis(args.fast_interval),
        fast_silence_ms: millis(args.fast_silence),
        starved: setup.starved,
        delay_ms: millis(args.delay),
        watch_s: args.watch.as_secs_f64(),
        suspected_ms: report.suspected_ms.into(),
        refuted_ms: report.refuted_ms.into(),
        missed: report.missed,
        datagrams_per_node_s: report.datagrams_per_node_s.into(),
        false_suspicions: report.false_suspicions.clone(),
        false_deaths: report.false_deaths,
    };
    let starved = format!("{} wait up to {} for {}", setup.starved, as_typed(setup.delay), as_typed(setup.watch));
    let title = heading("fast-suspicion", [nodes(&setup.base), loss(&setup.base), starved, runs(setup.runs)]);
    let document = Document::new("fast-suspicion", &setup.base, setup.runs, figures, report.trace_hash);
    document.show(args.common.json, &title, &rows(&report))
}

fn rows(report: &Report) -> Rows {
    let mut rows = Rows::new("a host that is stopped");
    rows.millis("is suspected by all after", report.suspected_ms);
    rows.millis("is taken back by all, once it continues, after", report.refuted_ms);
    rows.count("stops with no such result within a minute", report.missed);
    rows.number("datagrams of a quiet node in a second", report.datagrams_per_node_s);
    let (first, later) = report.false_suspicions.split_first().unwrap_or((&0, &[]));
    rows.count("fast suspicions while hosts starve, first tenth", *first);
    rows.count("the same, in the other nine tenths", later.iter().sum());
    rows.count("false deaths", report.false_deaths);
    rows.hash(report.trace_hash);
    rows
}
