//! `bruit sim false-death`: counts living members that are declared dead because datagrams are lost.

use std::path::PathBuf;
use std::time::Duration;

use bruit::sim::experiment::false_death::{self, Report, Setup};
use bruit::{Profile, Span};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{Paint, Table, bytes, three_digits};
use serde::Serialize;

use super::common::Common;
use super::document::{DistributionFigures, Document, MemoryFigures};
use super::heading::{heading, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed, list};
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
    #[arg(long, value_name = "TIME", default_value = "600s", value_parser = humantime::parse_duration)]
    watch: Duration,
    /// Draw suspicions and verdicts by loss into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    watch_s: f64,
    losses: Vec<f64>,
    rows: Vec<Row>,
    #[serde(flatten)]
    memory: MemoryFigures,
}

#[derive(Serialize)]
struct Row {
    loss: f64,
    verdicts: DistributionFigures,
    suspicions: DistributionFigures,
    accusations: DistributionFigures,
    datagrams_per_node_s: DistributionFigures,
    bytes_per_node_s: DistributionFigures,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup { watch: Span::from(args.watch), ..Setup::new(args.common.profile) };
    args.common.apply(&mut setup.base, &mut setup.runs);
    if let Some(loss) = args.common.loss {
        setup.losses_permille = vec![loss];
    }
    runner::simulate_timed("false-death", &args.common, setup, false_death::run)
}

/// Returns the loss rates to try, as shares between 0 and 1.
fn losses(setup: &Setup) -> Vec<f64> {
    setup.losses_permille.iter().map(|permille| f64::from(*permille) / 1e3).collect()
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Document<'static, Figures> {
    let row = |row: &false_death::Row| Row {
        loss: f64::from(row.loss_permille) / 1e3,
        verdicts: row.verdicts.into(),
        suspicions: row.suspicions.into(),
        accusations: row.accusations.into(),
        datagrams_per_node_s: row.datagrams_per_node_s.into(),
        bytes_per_node_s: row.bytes_per_node_s.into(),
    };
    let watch_s = setup.watch.as_millis() as f64 / 1e3;
    let figures = Figures {
        watch_s,
        losses: losses(setup),
        rows: report.rows.iter().map(row).collect(),
        memory: report.memory.into(),
    };
    Document::new("false-death", &setup.base, setup.runs, figures, report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {} at each loss", as_typed(setup.watch));
    let title = heading("false-death", [nodes(&setup.base), watch, runs(setup.runs)]);
    let mut table = Table::new(&[
        "loss",
        ">false verdicts",
        ">most",
        ">own suspicions",
        ">suspicions",
        ">datagrams/node/s",
        ">payload/node/s",
    ]);
    for row in &report.rows {
        let cells = [
            format!("{} %", f64::from(row.loss_permille) / 10.0),
            three_digits(row.verdicts.mean),
            three_digits(row.verdicts.max),
            three_digits(row.accusations.mean),
            three_digits(row.suspicions.mean),
            three_digits(row.datagrams_per_node_s.mean),
            bytes(row.bytes_per_node_s.mean.round() as u64),
        ];
        table.row(cells.map(Into::into));
    }
    let [node, all] = [report.memory.node_bytes, report.memory.all_bytes].map(bytes);
    let mut text = title + &table.render(paint);
    text += &format!("memory allocated: {node} by a node, {all} by all\n");
    text + &format!("trace hash {:016x}\n", report.trace_hash)
}
