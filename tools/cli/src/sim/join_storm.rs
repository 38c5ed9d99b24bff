//! `bruit sim join-storm`: all nodes join at once.

use std::path::PathBuf;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Paint;
use bruit_sim::experiment::join_storm::{self, Report, Setup};

use super::common::Common;
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;
use super::rows::Rows;
use super::runner;

/// All nodes start at once and join through one seed; then one more node joins
#[derive(Debug, clap::Args)]
#[command(common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs))]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// Draw the share of the cluster that a node knows, by time, into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    runner::simulate_timed("join-storm", &args.common, setup, join_storm::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    Object::on_nodes("join-storm", &setup.base, setup.runs)
        .with("half_joined_ms", report.half_joined_ms)
        .with("all_joined_ms", report.all_joined_ms)
        .with("all_know_all_ms", report.all_know_all_ms)
        .list("known", &report.known)
        .with("unfinished", report.unfinished)
        .with("bytes_per_node", report.bytes_per_node)
        .with("datagrams_per_node", report.datagrams_per_node)
        .with("late_knows_all_ms", report.late_knows_all_ms)
        .with("late_known_by_half_ms", report.late_known_by_half_ms)
        .with("late_known_by_all_ms", report.late_known_by_all_ms)
        .with("suspicions", report.suspicions)
        .memory(report.memory)
        .trace_hash(report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let title = heading("join-storm", [nodes(&setup.base), loss(&setup.base), runs(setup.runs)]);
    let mut rows = Rows::new("from the start of all");
    rows.millis("half are members", report.half_joined_ms);
    rows.millis("all are members", report.all_joined_ms);
    rows.millis("all know all", report.all_know_all_ms);
    rows.bytes("sent by a node until then", report.bytes_per_node);
    rows.number("datagrams of a node until then", report.datagrams_per_node);
    rows.millis("a late node knows all", report.late_knows_all_ms);
    rows.millis("half know the late node", report.late_known_by_half_ms);
    rows.millis("all know the late node", report.late_known_by_all_ms);
    rows.count("runs that did not end in time", u64::from(report.unfinished));
    rows.count("suspicions in all", report.suspicions);
    rows.memory(report.memory);
    rows.hash(report.trace_hash);
    title + &rows.render(paint)
}
