//! `bruit sim mass-restart`: nearly all nodes end and start again.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Paint;
use bruit_sim::experiment::mass_restart::{self, Report, Setup};

use super::common::Common;
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::Rows;
use super::runner;

/// All but a few nodes crash, and start again with the same names
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs),
    flag_default("survivors", Setup::new(Profile::Lan).survivors),
    flag_default("over", as_typed(Setup::new(Profile::Lan).over)),
    flag_default("pause", as_typed(Setup::new(Profile::Lan).pause))
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The number of nodes that keep running
    #[arg(long)]
    survivors: Option<u32>,
    /// The time over which all others crash one after the other, and over which they start again
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    over: Option<Duration>,
    /// The time between the last crash and the first start
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pause: Option<Duration>,
    /// Draw the share of members that are back, by time, into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    setup.survivors = args.survivors.unwrap_or(setup.survivors);
    setup.over = args.over.map_or(setup.over, Span::from);
    setup.pause = args.pause.map_or(setup.pause, Span::from);
    runner::simulate("mass-restart", setup, mass_restart::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    Object::on_nodes("mass-restart", &setup.base, setup.runs)
        .with("survivors", setup.survivors)
        .with("all_back_ms", report.all_back_ms)
        .list("back", &report.back)
        .with("unfinished", report.unfinished)
        .with("false_deaths", report.false_deaths)
        .with("bytes_per_node", report.bytes_per_node)
        .trace_hash(report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let how = format!("{} survivors, over {}, pause {}", setup.survivors, as_typed(setup.over), as_typed(setup.pause));
    let title = heading("mass-restart", [nodes(&setup.base), how, loss(&setup.base), runs(setup.runs)]);
    let mut rows = Rows::new("from the last start");
    rows.millis("all see all new starts", report.all_back_ms);
    rows.bytes("sent by a node until then", report.bytes_per_node);
    rows.count("runs that did not end in time", u64::from(report.unfinished));
    rows.count("new starts declared dead", report.false_deaths);
    rows.hash(report.trace_hash);
    title + &rows.render(paint)
}
