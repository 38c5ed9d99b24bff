//! `bruit sim loss`: measures how many members are never declared failed if a tenth of all datagrams is lost.

use std::path::PathBuf;

use bruit::Profile;
use bruit::sim::experiment::loss::{self, Report, Setup};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{Paint, Table, three_digits};
use serde::Serialize;

use super::common::Common;
use super::document::{DistributionFigures, Document};
use super::heading::{heading, loss as lost, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::runner;

/// A tenth of all datagrams is lost: how many members remain, with and without suspicion
#[derive(Debug, clap::Args)]
#[command(common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs))]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// Draw the size of the group by time into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    watch_s: f64,
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    name: &'static str,
    stable: DistributionFigures,
    suspicions: DistributionFigures,
    /// The number of members that have not been declared failed, every 5 s.
    members_every_5s: Vec<f64>,
    paper_stable: Option<u32>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    runner::simulate("loss", setup, loss::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Document<'static, Figures> {
    let row = |row: &loss::RowReport| Row {
        name: row.row.name(),
        stable: row.stable.into(),
        suspicions: row.suspicions.into(),
        members_every_5s: row.course.clone(),
        paper_stable: row.row.printed().filter(|_| setup.is_printed()),
    };
    let watch_s = setup.watch.as_millis() as f64 / 1e3;
    let figures = Figures { watch_s, rows: report.rows.iter().map(row).collect() };
    Document::new("loss", &setup.base, setup.runs, figures, report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {}", as_typed(setup.watch));
    let title = heading("loss", [nodes(&setup.base), lost(&setup.base), watch, runs(setup.runs)]);
    let mut table = Table::new(&["", ">left", ">least", ">most", ">SWIM's", ">suspicions"]);
    for row in &report.rows {
        let printed = row.row.printed().filter(|_| setup.is_printed());
        let cells = [
            row.row.name().to_owned(),
            three_digits(row.stable.mean),
            three_digits(row.stable.min),
            three_digits(row.stable.max),
            printed.map_or_else(|| "-".to_owned(), |n| n.to_string()),
            three_digits(row.suspicions.mean),
        ];
        table.row(cells.map(Into::into));
    }
    table.row(["trace hash".into(), format!("{:016x}", report.trace_hash).into()]);
    title + &table.render(paint)
}
