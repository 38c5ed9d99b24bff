//! `bruit sim state`: measures the cost of keeping replicated state the same at all nodes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bruit::{Class, Profile};
use bruit_agent::terminal::failure::{Code, Failure};
use bruit_agent::terminal::output::{Paint, Table, bytes, three_digits};
use bruit_sim::experiment::state::{in_step, newcomer, news, repair, unrest};
use bruit_sim::experiment::{Base, Distribution, Progress, Runs, trace_of};
use clap::ValueEnum as _;

use super::common::{Common, permille};
use super::document::{Object, share};
use super::heading::{heading, nodes, percent, runs};
use super::help_defaults::HelpDefaults;
use super::rows::hash_line;
use super::steady::thread_time;
use super::{picture, runner};

/// Replicated state: the cost of agreement, of repair, of a write, of constant writes and of a new member
#[derive(Debug, clap::Args)]
#[command(
    flag_default("nodes", news::Setup::new(Profile::Lan).base.nodes),
    flag_default("runs", format!("{}; in-step and unrest 1", news::Setup::new(Profile::Lan).runs.count)),
    flag_default("loss", 0),
    after_help = "Each owner has ten keys with values of 64 bytes. in-step, repair and newcomer use two or three nodes \
                  that hold the keys of --owners owners. news and unrest use --nodes nodes. --losses takes precedence \
                  over --loss."
)]
pub struct Args {
    /// The part of the experiment
    #[arg(value_enum)]
    part: Part,
    #[command(flatten)]
    common: Common,
    /// The number of owners of the keys
    #[arg(long, default_value_t = repair::Setup::default().owners)]
    owners: u32,
    /// The numbers of keys in which two nodes differ, as in 1,10
    #[arg(long, value_name = "N,N..", value_delimiter = ',', default_value = "1,10,100,1000")]
    differ: Vec<u32>,
    /// The losses to try, as in 0,0.1
    #[arg(long, value_name = "SHARE,SHARE..", value_delimiter = ',', value_parser = permille, default_value = "0,0.2")]
    losses: Vec<u32>,
    /// Writes per second in the whole cluster
    #[arg(long, default_value_t = unrest::Setup::new(Profile::Lan).writes_per_second)]
    writes: u32,
    /// Draw the bytes of a repair by the number of different keys into this SVG file; only for repair
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

/// The parts of the experiment on replicated state. Each measures the cost of one situation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// Two nodes hold the same keys
    InStep,
    /// Two nodes differ in some keys, and repair this
    Repair,
    /// One node writes a key once, with class normal and with class urgent
    News,
    /// Nodes write all the time: how often do the fingerprints agree?
    Unrest,
    /// A node without any state joins
    Newcomer,
}

/// The results of one case, such as a write of class urgent, at one loss rate.
pub struct Row {
    pub loss_permille: u32,
    /// A short description of the case, such as `10 differ`.
    pub case: String,
    /// The number of keys in which the two nodes differ, for [`Part::Repair`].
    pub differ: u32,
    /// The measured figures with their names.
    pub figures: Vec<(&'static str, Distribution)>,
    trace_hash: u64,
}

impl Row {
    /// Returns the measured figure with this name, or an empty distribution if it was not measured.
    pub fn of(&self, name: &str) -> Distribution {
        self.figures.iter().find(|(known, _)| *known == name).map(|(_, figure)| *figure).unwrap_or_default()
    }
}

/// The setup of the experiment, and its results: one row for each case, such as two nodes that differ in 10 keys, and
/// each loss rate.
pub struct Results {
    pub part: Part,
    pub owners: u32,
    base: Base,
    runs: Runs,
    pub rows: Vec<Row>,
}

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let simulate = || {
        if args.svg.is_some() && args.part != Part::Repair {
            return Err(Failure::new(Code::Usage, "--svg is only available for the part repair"));
        }
        simulate(args, &thread_time)
    };
    runner::run(&args.common, args.svg.as_deref(), simulate, document, text, |all| picture::repair(&[all]).svg())
}

/// Runs the experiment. `clock` returns the processor time that the calling thread has used.
pub fn simulate(args: &Args, clock: &(dyn Fn() -> Duration + Sync)) -> Result<Results, Failure> {
    let mut news = news::Setup::new(Profile::Lan);
    args.common.apply(&mut news.base, &mut news.runs);
    let mut rows = Vec::new();
    for loss_permille in args.losses.iter().copied() {
        news.base.link.loss_permille = loss_permille;
        match args.part {
            Part::InStep => rows.push(run_in_step(args, &news, loss_permille, clock)?),
            Part::Repair => {
                for differ in args.differ.iter().copied() {
                    rows.push(run_repair(args, &news, loss_permille, differ)?);
                }
            }
            Part::News => {
                for class in [Class::Normal, Class::Urgent] {
                    rows.push(run_news(news::Setup { class, ..news.clone() })?);
                }
            }
            Part::Unrest => rows.push(run_unrest(args, &news)?),
            Part::Newcomer => rows.push(run_newcomer(args, &news, loss_permille)?),
        }
    }
    Ok(Results { part: args.part, owners: args.owners, base: news.base, runs: news.runs, rows })
}

fn run_in_step(
    args: &Args,
    news: &news::Setup,
    loss_permille: u32,
    clock: &(dyn Fn() -> Duration + Sync),
) -> Result<Row, Failure> {
    let runs = runs_or_one(args, news);
    let setup = in_step::Setup { owners: args.owners, loss_permille, runs, ..in_step::Setup::default() };
    let case = format!("{} owners", args.owners);
    let run = |setup: &_, progress: Progress<'_>| in_step::run(setup, progress, clock);
    let report = runner::simulate(&task(&case, loss_permille), setup, run)?.report;
    let mut figures = vec![
        ("about_state", report.about_state),
        ("datagrams_per_node_s", report.datagrams),
        ("bytes_per_node_s", report.bytes),
        ("calls_per_node_s", report.calls),
    ];
    figures.extend((report.cpu_ns.max > 0.0).then_some(("cpu_ns_per_node_s", report.cpu_ns)));
    Ok(Row { loss_permille, case, differ: 0, figures, trace_hash: report.trace_hash })
}

/// Returns the name of a case in the progress line.
fn task(case: &str, loss_permille: u32) -> String {
    format!("state, {case}, loss {}", percent(loss_permille))
}

/// Returns the number of runs and the first seed for an experiment that takes long. There is only one run, unless the
/// user asks for more.
fn runs_or_one(args: &Args, news: &news::Setup) -> Runs {
    Runs { count: args.common.runs.unwrap_or(1), ..news.runs }
}

fn run_repair(args: &Args, news: &news::Setup, loss_permille: u32, differ: u32) -> Result<Row, Failure> {
    let setup = repair::Setup { owners: args.owners, differ, loss_permille, runs: news.runs };
    let case = format!("{differ} differ");
    let report = runner::simulate(&task(&case, loss_permille), setup, repair::run)?.report;
    let figures = vec![
        ("bytes", report.bytes),
        ("datagrams", report.datagrams),
        ("round_trips", report.round_trips),
        ("comparisons", report.comparisons),
    ];
    Ok(Row { loss_permille, case, differ, figures, trace_hash: report.trace_hash })
}

fn run_news(setup: news::Setup) -> Result<Row, Failure> {
    let loss_permille = setup.base.link.loss_permille;
    let case = setup.class.name().to_owned();
    let report = runner::simulate(&task(&case, loss_permille), setup, news::run)?.report;
    let mut figures = vec![("most_ms", report.most_ms), ("all_ms", report.all_ms), ("intervals", report.intervals)];
    figures.extend(report.planned.map(|(mean, p99)| ("planned_push_pull", [mean, p99].into_iter().collect())));
    Ok(Row { loss_permille, case, differ: 0, figures, trace_hash: report.trace_hash })
}

fn run_unrest(args: &Args, news: &news::Setup) -> Result<Row, Failure> {
    let runs = runs_or_one(args, news);
    let plain = unrest::Setup::new(Profile::Lan);
    let setup = unrest::Setup { base: news.base.clone(), writes_per_second: args.writes, runs, ..plain };
    let loss_permille = setup.base.link.loss_permille;
    let case = format!("{} writes a second", args.writes);
    let report = runner::simulate(&task(&case, loss_permille), setup, unrest::run)?.report;
    let figures = vec![("agree_percent", report.agree_percent), ("repairs_per_node_min", report.repairs)];
    Ok(Row { loss_permille, case, differ: 0, figures, trace_hash: report.trace_hash })
}

fn run_newcomer(args: &Args, news: &news::Setup, loss_permille: u32) -> Result<Row, Failure> {
    let setup = newcomer::Setup { owners: args.owners, loss_permille, runs: news.runs, ..newcomer::Setup::default() };
    let report = runner::simulate(&task("newcomer", loss_permille), setup, newcomer::run)?.report;
    let figures = vec![
        ("joined_ms", report.joined_ms),
        ("all_ms", report.complete_ms),
        ("bytes", report.bytes),
        ("times_state", report.times_state),
    ];
    let case = format!("{} of state", bytes(report.state_bytes));
    Ok(Row { loss_permille, case, differ: 0, figures, trace_hash: report.trace_hash })
}

/// Returns the results as a JSON document.
pub fn document(results: &Results) -> Object {
    let row = |row: &Row| {
        let by_name: BTreeMap<_, _> = row.figures.iter().copied().collect();
        let figures = by_name.into_iter().fold(Object::new(), |object, (name, figure)| object.with(name, figure));
        Object::new().with("loss", share(row.loss_permille)).with("case", row.case.as_str()).with("figures", figures)
    };
    Object::on_nodes("state", &results.base, results.runs)
        .with("owners", results.owners)
        .list("rows", results.rows.iter().map(row))
        .trace_hash(hash(&results.rows))
}

fn hash(rows: &[Row]) -> u64 {
    trace_of(rows.iter().map(|row| row.trace_hash))
}

fn text(results: &Results, paint: Paint) -> String {
    let of = match results.part {
        Part::InStep | Part::Repair | Part::Newcomer => format!("{} owners", results.owners),
        Part::News | Part::Unrest => nodes(&results.base),
    };
    let part = results.part.to_possible_value().map(|part| part.get_name().to_owned()).unwrap_or_default();
    let title = heading("state", [part, of, runs(results.runs)]);
    title + &table(&results.rows).render(paint) + &hash_line(hash(&results.rows))
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new(&[">loss", "", "", ">mean", ">p50", ">p99", ">most"]);
    for row in rows {
        for (nth, (name, figure)) in row.figures.iter().enumerate() {
            let [loss, case] =
                if nth == 0 { [percent(row.loss_permille), row.case.clone()] } else { Default::default() };
            let numbers = [figure.mean, figure.p50, figure.p99, figure.max].map(three_digits);
            table.text_row([loss, case, name.replace('_', " ")].into_iter().chain(numbers));
        }
    }
    table
}
