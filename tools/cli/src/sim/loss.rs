//! `bruit sim loss`: measures how many members are never declared failed if a tenth of all datagrams is lost.

use std::path::PathBuf;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, Table, three_digits};
use bruit_sim::experiment::loss::{self, Report, Setup};

use super::common::Common;
use super::document::{Object, seconds};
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

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    runner::simulate("loss", setup, loss::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let row = |row: &loss::RowReport| {
        Object::new()
            .with("name", row.row.name())
            .with("stable", row.stable)
            .with("suspicions", row.suspicions)
            // The number of members that have not been declared failed, every 5 s.
            .list("members_every_5s", row.course.iter().copied())
            .with("paper_stable", printed(setup, row.row))
    };
    Object::on_nodes("loss", &setup.base, setup.runs)
        .with("watch_s", seconds(setup.watch))
        .list("rows", report.rows.iter().map(row))
        .trace_hash(report.trace_hash)
}

/// Returns how many members were left in the SWIM paper, if the setup is that of the paper.
fn printed(setup: &Setup, row: loss::Row) -> Option<u32> {
    if setup.is_printed() { row.printed() } else { None }
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let watch = format!("watched {}", as_typed(setup.watch));
    let title = heading("loss", [nodes(&setup.base), lost(&setup.base), watch, runs(setup.runs)]);
    let mut table = Table::new(&["", ">left", ">least", ">most", ">SWIM's", ">suspicions"]);
    for row in &report.rows {
        table.text_row([
            row.row.name().to_owned(),
            three_digits(row.stable.mean),
            three_digits(row.stable.min),
            three_digits(row.stable.max),
            printed(setup, row.row).map_or_else(|| "-".to_owned(), |n| n.to_string()),
            three_digits(row.suspicions.mean),
        ]);
    }
    table.row(["trace hash".into(), format!("{:016x}", report.trace_hash).into()]);
    title + &table.render(paint)
}
