//! `bruit sim false-death`: counts living members that are declared dead because datagrams are lost.

use std::path::PathBuf;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, bytes, three_digits};
use bruit_sim::experiment::false_death::{self, Report, Row, Setup};

use super::common::{Common, Time};
use super::document::{Object, seconds, share};
use super::heading::{heading, nodes, percent, runs};
use super::help_defaults::{HelpDefaults, as_typed, list};
use super::rows::{Column, hash_line, size, table};
use super::runner;

/// Only datagrams are lost: how many living members are suspected or declared dead
#[derive(Debug, clap::Args)]
#[command(
    flag_default("nodes", Setup::new(Profile::Lan).base.nodes),
    flag_default("runs", Setup::new(Profile::Lan).runs.count),
    flag_default("loss", format!("each of {}", list(losses(&Setup::new(Profile::Lan)))))
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// How long to observe the cluster
    #[arg(long, value_name = "TIME", default_value_t = Time(Setup::new(Profile::Lan).watch.into()))]
    watch: Time,
    /// Draw suspicions and verdicts by loss into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup { watch: Span::from(args.watch.0), ..Setup::new(args.common.profile) };
    args.common.apply(&mut setup.base, &mut setup.runs);
    if let Some(loss) = args.common.loss {
        setup.losses_permille = vec![loss];
    }
    runner::simulate_timed("false-death", &args.common, setup, false_death::run)
}

/// Returns the loss rates to try, as shares between 0 and 1.
fn losses(setup: &Setup) -> Vec<f64> {
    setup.losses_permille.iter().copied().map(share).collect()
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let row = |row: &Row| {
        Object::new()
            .with("loss", share(row.loss_permille))
            .with("verdicts", row.verdicts)
            .with("suspicions", row.suspicions)
            .with("accusations", row.accusations)
            .with("datagrams_per_node_s", row.datagrams_per_node_s)
            .with("bytes_per_node_s", row.bytes_per_node_s)
    };
    Object::on_nodes("false-death", &setup.base, setup.runs)
        .with("watch_s", seconds(setup.watch))
        .list("losses", losses(setup))
        .list("rows", report.rows.iter().map(row))
        .memory(report.memory)
        .trace_hash(report.trace_hash)
}

const COLUMNS: [Column<Row>; 7] = [
    ("loss", |row| percent(row.loss_permille).into()),
    (">false verdicts", |row| three_digits(row.verdicts.mean).into()),
    (">most", |row| three_digits(row.verdicts.max).into()),
    (">own suspicions", |row| three_digits(row.accusations.mean).into()),
    (">suspicions", |row| three_digits(row.suspicions.mean).into()),
    (">datagrams/node/s", |row| three_digits(row.datagrams_per_node_s.mean).into()),
    (">payload/node/s", |row| size(row.bytes_per_node_s.mean).into()),
];

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {} at each loss", as_typed(setup.watch));
    let title = heading("false-death", [nodes(&setup.base), watch, runs(setup.runs)]);
    let [node, all] = [report.memory.node_bytes, report.memory.all_bytes].map(bytes);
    let mut text = title + &table(&COLUMNS, &report.rows).render(paint);
    text += &format!("memory allocated: {node} by a node, {all} by all\n");
    text + &hash_line(report.trace_hash)
}
