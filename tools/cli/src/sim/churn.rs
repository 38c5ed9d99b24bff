//! `bruit sim churn`: nodes join and leave at increasing rates.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{BAD, Cell, GOOD, Paint, bytes, three_digits};
use bruit_sim::experiment::churn::{self, Report, Row, Setup};

use super::common::Common;
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed, list};
use super::rows::{Column, hash_line, size, table, time};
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
pub fn document(Results { setup, report }: &Results) -> Object {
    let row = |row: &Row| {
        Object::new()
            .with("rate", row.rate)
            .with("join_known_ms", row.join_known_ms)
            .with("leave_known_ms", row.leave_known_ms)
            .with("unknown", row.unknown)
            .with("skipped", row.skipped)
            .with("bytes_per_node_s", row.bytes_per_node_s)
            .with("false_deaths", row.false_deaths)
            .with("lags", row.lags)
            .memory(row.memory)
    };
    Object::on_nodes("churn", &setup.base, setup.runs)
        .list("rates", report.rows.iter().map(row))
        .with("ceiling", report.ceiling)
        .trace_hash(report.trace_hash)
}

const COLUMNS: [Column<Row>; 11] = [
    (">joins/s", |row| three_digits(row.rate).into()),
    (">known p50", |row| time(row.join_known_ms, |d| d.p50).into()),
    (">known p99", |row| time(row.join_known_ms, |d| d.p99).into()),
    (">gone p50", |row| time(row.leave_known_ms, |d| d.p50).into()),
    (">gone p99", |row| time(row.leave_known_ms, |d| d.p99).into()),
    (">unknown", |row| row.unknown.to_string().into()),
    (">skipped", |row| row.skipped.to_string().into()),
    (">sent/node/s", |row| size(row.bytes_per_node_s).into()),
    (">false deaths", |row| row.false_deaths.to_string().into()),
    (">memory/node", |row| bytes(row.memory.node_bytes).into()),
    ("", |row| if row.lags { Cell::new(BAD, "lags") } else { Cell::new(GOOD, "keeps up") }),
];

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {} at each rate", as_typed(setup.watch));
    let title = heading("churn", [nodes(&setup.base), watch, loss(&setup.base), runs(setup.runs)]);
    let mut text = title + &table(&COLUMNS, &report.rows).render(paint);
    text += "known, gone: until 99 % of the nodes see a new member as up, or a departed one as gone; skipped: \
             departures of nodes that had not joined yet\n";
    text + &hash_line(report.trace_hash)
}
