//! `bruit sim detect`: measures how long it takes until a crash is noticed, and until all members know of it.

use std::path::PathBuf;

use bruit::Profile;
use bruit::sim::experiment::Distribution;
use bruit::sim::experiment::detect::{self, Report, Setup};
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{Paint, Table, bytes, micros, three_digits};
use libm::log;
use serde::Serialize;

use super::common::Common;
use super::document::{DistributionFigures, Document, MemoryFigures};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;
use super::rows::figure;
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

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    first_pinged_ms: DistributionFigures,
    first_pinged_periods: DistributionFigures,
    first_detected_ms: DistributionFigures,
    declared_ms: DistributionFigures,
    all_detected_ms: DistributionFigures,
    missed: u32,
    false_positives: u64,
    false_suspicions: u64,
    theory: Theory,
    #[serde(flatten)]
    memory: MemoryFigures,
}

#[derive(Serialize)]
struct Theory {
    first_pinged_periods: f64,
    first_pinged_ms: f64,
    first_pinged_ms_p99: f64,
    first_detected_ms_p50: f64,
    first_detected_ms_p99: f64,
    all_detected_ms_p50: f64,
    all_detected_ms_p99: f64,
}

impl From<detect::Theory> for Theory {
    fn from(theory: detect::Theory) -> Self {
        Self {
            first_pinged_periods: theory.periods,
            first_pinged_ms: theory.first_pinged_ms,
            first_pinged_ms_p99: theory.first_pinged_ms * log(100_f64),
            first_detected_ms_p50: theory.first_detected_ms.0,
            first_detected_ms_p99: theory.first_detected_ms.1,
            all_detected_ms_p50: theory.all_detected_ms.0,
            all_detected_ms_p99: theory.all_detected_ms.1,
        }
    }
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
pub fn document(Results { setup, report }: &Results) -> Document<'static, Figures> {
    let figures = Figures {
        first_pinged_ms: report.first_pinged_ms.into(),
        first_pinged_periods: report.first_pinged_periods.into(),
        first_detected_ms: report.first_detected_ms.into(),
        declared_ms: report.declared_ms.into(),
        all_detected_ms: report.all_detected_ms.into(),
        missed: report.missed,
        false_positives: report.false_positives,
        false_suspicions: report.false_suspicions,
        theory: report.theory.into(),
        memory: report.memory.into(),
    };
    Document::new("detect", &setup.base, setup.runs, figures, report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let title = heading("detect", [nodes(&setup.base), loss(&setup.base), runs(setup.runs)]);
    let theory = Theory::from(report.theory);
    let show = |ms: f64| micros((ms * 1e3).round() as u64);
    let mut table = Table::new(&["from the crash", ">mean", ">p50", ">p99", ">most", "expected"]);
    let mut row = |name: &str, d: Distribution, show: &dyn Fn(f64) -> String, expected: String| {
        let columns: [fn(Distribution) -> f64; 4] = [|d| d.mean, |d| d.p50, |d| d.p99, |d| d.max];
        let [mean, p50, p99, max] = columns.map(|of| figure(d, of, show));
        table.row([name.into(), mean.into(), p50.into(), p99.into(), max.into(), expected.into()]);
    };
    let planned = |p50: f64, p99: f64| format!("plan: p50 {}, p99 {}", show(p50), show(p99));
    let swim = format!("SWIM: mean {}, p99 {}", show(theory.first_pinged_ms), show(theory.first_pinged_ms_p99));
    row("first pinged", report.first_pinged_ms, &show, swim);
    let periods = format!("SWIM: mean e/(e-1) = {}", three_digits(theory.first_pinged_periods));
    row("  in whole periods", report.first_pinged_periods, &three_digits, periods);
    let first = planned(theory.first_detected_ms_p50, theory.first_detected_ms_p99);
    row("first suspected", report.first_detected_ms, &show, first);
    row("first declared dead", report.declared_ms, &show, String::new());
    let all = planned(theory.all_detected_ms_p50, theory.all_detected_ms_p99);
    row("known to be dead by all", report.all_detected_ms, &show, all);
    let mut count = |name: &str, n: u64| table.row([name.into(), n.to_string().into()]);
    count("crashes", report.first_pinged_ms.count);
    count("not known to all in time", u64::from(report.missed));
    count("declared dead although alive", report.false_positives);
    count("suspected although alive", report.false_suspicions);
    table.row(["memory allocated, by a node".into(), bytes(report.memory.node_bytes).into()]);
    table.row(["  by all".into(), bytes(report.memory.all_bytes).into()]);
    table.row(["trace hash".into(), format!("{:016x}", report.trace_hash).into()]);
    title + &table.render(paint)
}
