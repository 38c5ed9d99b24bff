//! `bruit sim fast-suspicion`: measures the profile `realtime`.

use std::time::Duration;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Paint;
use bruit_sim::experiment::fast_suspicion::{self, Report, Setup};

use super::common::{Common, Time};
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::Rows;
use super::runner;

/// All nodes have fast suspicion: how soon a stopped host is suspected, and how often a starved one
#[derive(Debug, clap::Args)]
#[command(common_defaults(&defaults().base, defaults().runs))]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// The time between two pings to a neighbour
    #[arg(long, value_name = "TIME", default_value_t = Time(defaults().fast.interval))]
    fast_interval: Time,
    /// The silence after which a node asks helpers
    #[arg(long, value_name = "TIME", default_value_t = Time(defaults().fast.silence))]
    fast_silence: Time,
    /// The number of hosts that are short of processor time at the end of the first run [default: a tenth]
    #[arg(long, value_name = "N")]
    starved: Option<u32>,
    /// The longest time for which such a host waits whenever it has work
    #[arg(long, value_name = "TIME", default_value_t = Time(defaults().delay.into()))]
    delay: Time,
    /// How long to observe these hosts
    #[arg(long, value_name = "TIME", default_value_t = Time(defaults().watch.into()))]
    watch: Time,
}

fn defaults() -> Setup {
    Setup::new(Profile::Lan)
}

/// The setup of the experiment and its results.
type Results = runner::Results<Setup, Report>;

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    (setup.fast.interval, setup.fast.silence) = (args.fast_interval.0, args.fast_silence.0);
    setup.starved = args.starved.unwrap_or(setup.base.nodes.div_ceil(10));
    (setup.delay, setup.watch) = (args.delay.0.into(), args.watch.0.into());
    let results = runner::simulate_timed("fast-suspicion", &args.common, setup, fast_suspicion::run)?;
    runner::show(&args.common, &results, document, text)
}

/// Returns the results as a JSON document.
fn document(Results { setup, report }: &Results) -> Object {
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    Object::on_nodes("fast-suspicion", &setup.base, setup.runs)
        .with("fast_interval_ms", ms(setup.fast.interval))
        .with("fast_silence_ms", ms(setup.fast.silence))
        .with("starved", setup.starved)
        .with("delay_ms", ms(setup.delay.into()))
        .with("watch_s", Duration::from(setup.watch).as_secs_f64())
        .with("suspected_ms", report.suspected_ms)
        .with("refuted_ms", report.refuted_ms)
        .with("missed", report.missed)
        .with("datagrams_per_node_s", report.datagrams_per_node_s)
        .list("false_suspicions", report.false_suspicions.iter().copied())
        .with("false_deaths", report.false_deaths)
        .trace_hash(report.trace_hash)
}

fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let starved = format!("{} wait up to {} for {}", setup.starved, as_typed(setup.delay), as_typed(setup.watch));
    let title = heading("fast-suspicion", [nodes(&setup.base), loss(&setup.base), starved, runs(setup.runs)]);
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
    title + &rows.render(paint)
}
