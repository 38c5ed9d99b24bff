//! `bruit sim churn`: nodes join and leave at increasing rates.

use std::path::PathBuf;
use std::time::Duration;

use bruit::sim::experiment::churn::{self, Report, Setup};
use bruit::{Profile, Span};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{BAD, Cell, GOOD, Paint, Table, bytes, three_digits};
use serde::Serialize;

use super::common::Common;
use super::document::{DistributionFigures, Document, MemoryFigures};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed, list};
use super::rows::time;
use super::runner;

/// Nodes join and leave at increasing rates, until the members' views lag behind
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs),
    flag_default("rate", list(Setup::new(Profile::Lan).rates)),
    flag_default("watch", as_typed(Setup::new(Profile::Lan).watch))
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// Joins per second, and as many departures; several rates are run in order until the members' views lag behind
    #[arg(long, value_name = "RATE", value_delimiter = ',')]
    rate: Vec<f64>,
    /// How long each rate lasts
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    watch: Option<Duration>,
    /// Plot the times and the bytes over the rate of joins and departures, and save this as an SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

#[derive(Serialize)]
struct Row {
    rate: f64,
    join_known_ms: DistributionFigures,
    leave_known_ms: DistributionFigures,
    unknown: u64,
    skipped: u64,
    bytes_per_node_s: f64,
    false_deaths: u64,
    lags: bool,
    #[serde(flatten)]
    memory: MemoryFigures,
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    rates: Vec<Row>,
    ceiling: Option<f64>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    if !args.rate.is_empty() {
        setup.rates.clone_from(&args.rate);
    }
    setup.watch = args.watch.map_or(setup.watch, Span::from);
    runner::simulate_timed("churn", &args.common, setup, churn::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Document<'static, Figures> {
    let rates = report.rows.iter().map(|row| Row {
        rate: row.rate,
        join_known_ms: row.join_known_ms.into(),
        leave_known_ms: row.leave_known_ms.into(),
        unknown: row.unknown,
        skipped: row.skipped,
        bytes_per_node_s: row.bytes_per_node_s,
        false_deaths: row.false_deaths,
        lags: row.lags,
        memory: row.memory.into(),
    });
    let figures = Figures { rates: rates.collect(), ceiling: report.ceiling };
    Document::new("churn", &setup.base, setup.runs, figures, report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {} at each rate", as_typed(setup.watch));
    let title = heading("churn", [nodes(&setup.base), watch, loss(&setup.base), runs(setup.runs)]);
    let titles = [
        ">joins/s",
        ">known p50",
        ">known p99",
        ">gone p50",
        ">gone p99",
        ">unknown",
        ">skipped",
        ">sent/node/s",
        ">false deaths",
        ">memory/node",
        "",
    ];
    let mut table = Table::new(&titles);
    for row in &report.rows {
        table.row([
            three_digits(row.rate).into(),
            time(row.join_known_ms, |d| d.p50).into(),
            time(row.join_known_ms, |d| d.p99).into(),
            time(row.leave_known_ms, |d| d.p50).into(),
            time(row.leave_known_ms, |d| d.p99).into(),
            row.unknown.to_string().into(),
            row.skipped.to_string().into(),
            bytes(row.bytes_per_node_s.round() as u64).into(),
            row.false_deaths.to_string().into(),
            bytes(row.memory.node_bytes).into(),
            if row.lags { Cell::new(BAD, "lags") } else { Cell::new(GOOD, "keeps up") },
        ]);
    }
    let mut text = title + &table.render(paint);
    text += "known, gone: until 99 % of the nodes see a new member as up, or a departed one as gone; skipped: \
             departures of nodes that had not joined yet\n";
    text + &format!("trace hash {:016x}\n", report.trace_hash)
}
