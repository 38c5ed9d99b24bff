//! `bruit sim partition`: a cluster is cut in two for a while, and then connected again.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Paint;
use bruit_sim::experiment::partition::{self, Report, Setup};

use super::common::Common;
use super::document::{Json, Object, seconds};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::Rows;
use super::runner;

/// The cluster is cut in two and healed: the time until all members see each other again
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs),
    flag_default("split", shares(Setup::new(Profile::Lan).side_percent)),
    flag_default("held", as_typed(Setup::new(Profile::Lan).held))
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The shares of the two sides in percent, as in 50/50
    #[arg(long, value_name = "A/B", value_parser = split)]
    split: Option<u32>,
    /// How long the cut lasts, as in 10min or 24h
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    held: Option<Duration>,
    /// Restart all nodes of the first side during the cut
    #[arg(long)]
    restart: bool,
    /// Draw the number of members that each side sees as up, after the cut and after the healing, into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

fn split(text: &str) -> Result<u32, String> {
    let sides = text.split_once('/').and_then(|(a, b)| Some((a.parse::<u32>().ok()?, b.parse::<u32>().ok()?)));
    match sides {
        Some((a, b)) if a.checked_add(b) == Some(100) && a > 0 && b > 0 => Ok(a),
        Some(_) | None => Err("two shares that add up to 100 are expected, as in 50/50".to_owned()),
    }
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup { restart: args.restart, ..Setup::new(args.common.profile) };
    args.common.apply(&mut setup.base, &mut setup.runs);
    setup.side_percent = args.split.unwrap_or(setup.side_percent);
    setup.held = args.held.map_or(setup.held, Span::from);
    runner::simulate("partition", setup, partition::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    Object::on_nodes("partition", &setup.base, setup.runs)
        .with("side_percent", setup.side_percent)
        .with("held_s", seconds(setup.held))
        .with("apart_ms", report.apart_ms)
        .with("one_view_ms", report.one_view_ms)
        .list("parting", report.parting.iter().map(Json::list))
        .list("joining", report.joining.iter().map(Json::list))
        .with("unfinished", report.unfinished)
        .with("false_deaths", report.false_deaths)
        .with("bytes_per_node", report.bytes_per_node)
        .trace_hash(report.trace_hash)
}

/// Returns the shares of the two sides in percent, formatted like the value of `--split`.
fn shares(side_percent: u32) -> String {
    format!("{side_percent}/{}", 100 - side_percent.min(100))
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let restart = if setup.restart { ", one side restarts" } else { "" };
    let cut = format!("cut {}, held {}{restart}", shares(setup.side_percent), as_typed(setup.held));
    let title = heading("partition", [nodes(&setup.base), cut, loss(&setup.base), runs(setup.runs)]);
    let mut rows = Rows::new("cut, and healed");
    rows.millis("each side sees the other as down, after the cut", report.apart_ms);
    rows.millis("all see all as up, after the healing", report.one_view_ms);
    rows.bytes("sent by a node from the healing until then", report.bytes_per_node);
    rows.count("runs that did not end in time", u64::from(report.unfinished));
    rows.count("running nodes declared dead after the healing", report.false_deaths);
    rows.hash(report.trace_hash);
    title + &rows.render(paint)
}
