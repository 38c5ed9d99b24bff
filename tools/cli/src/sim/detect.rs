//! `bruit sim detect`: measures how long it takes until a crash is noticed, and until all members know of it.

use std::path::PathBuf;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, Table, three_digits};
use bruit_sim::experiment::Distribution;
use bruit_sim::experiment::detect::{self, Report, Setup};
use libm::log;

use super::common::Common;
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;
use super::rows::{Rows, figure, millis};
use super::runner;

/// One host falls silent: the time until it is first suspected, and until all members know
#[derive(Debug, clap::Args)]
#[command(common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs))]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// Draw the times as curves into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    runner::simulate_timed("detect", &args.common, setup, detect::run)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let theory = Object::new()
        .with("first_pinged_periods", report.theory.periods)
        .with("first_pinged_ms", report.theory.first_pinged_ms)
        .with("first_pinged_ms_p99", first_pinged_p99(&report.theory))
        .with("first_detected_ms_p50", report.theory.first_detected_ms.0)
        .with("first_detected_ms_p99", report.theory.first_detected_ms.1)
        .with("all_detected_ms_p50", report.theory.all_detected_ms.0)
        .with("all_detected_ms_p99", report.theory.all_detected_ms.1);
    Object::on_nodes("detect", &setup.base, setup.runs)
        .with("first_pinged_ms", report.first_pinged_ms)
        .with("first_pinged_periods", report.first_pinged_periods)
        .with("first_detected_ms", report.first_detected_ms)
        .with("declared_ms", report.declared_ms)
        .with("all_detected_ms", report.all_detected_ms)
        .with("missed", report.missed)
        .with("false_positives", report.false_positives)
        .with("false_suspicions", report.false_suspicions)
        .with("theory", theory)
        .memory(report.memory)
        .trace_hash(report.trace_hash)
}

/// Returns the 99th percentile of the time until SWIM first pings a crashed member, in milliseconds.
fn first_pinged_p99(theory: &detect::Theory) -> f64 {
    theory.first_pinged_ms * log(100_f64)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let title = heading("detect", [nodes(&setup.base), loss(&setup.base), runs(setup.runs)]);
    let theory = &report.theory;
    let mut table = Table::new(&["from the crash", ">mean", ">p50", ">p99", ">most", "expected"]);
    let mut row = |name: &str, d: Distribution, show: fn(f64) -> String, expected: String| {
        let columns: [fn(Distribution) -> f64; 4] = [|d| d.mean, |d| d.p50, |d| d.p99, |d| d.max];
        let [mean, p50, p99, max] = columns.map(|of| figure(d, of, show));
        table.row([name.into(), mean.into(), p50.into(), p99.into(), max.into(), expected.into()]);
    };
    let planned = |(p50, p99)| format!("plan: p50 {}, p99 {}", millis(p50), millis(p99));
    let swim = format!("SWIM: mean {}, p99 {}", millis(theory.first_pinged_ms), millis(first_pinged_p99(theory)));
    row("first pinged", report.first_pinged_ms, millis, swim);
    let periods = format!("SWIM: mean e/(e-1) = {}", three_digits(theory.periods));
    row("  in whole periods", report.first_pinged_periods, three_digits, periods);
    row("first suspected", report.first_detected_ms, millis, planned(theory.first_detected_ms));
    row("first declared dead", report.declared_ms, millis, String::new());
    row("known to be dead by all", report.all_detected_ms, millis, planned(theory.all_detected_ms));
    let mut rows = Rows(table);
    rows.count("crashes", report.first_pinged_ms.count);
    rows.count("not known to all in time", u64::from(report.missed));
    rows.count("declared dead although alive", report.false_positives);
    rows.count("suspected although alive", report.false_suspicions);
    rows.memory(report.memory);
    rows.hash(report.trace_hash);
    title + &rows.render(paint)
}
