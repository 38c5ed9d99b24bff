//! `bruit sim mongering`: compares rules about when a node stops forwarding a rumor. Measures how many nodes never
//! receive the rumor, and how many copies are sent.

use std::path::PathBuf;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, three_digits};
use bruit_sim::experiment::mongering::{self, Printed, Report, Rule, Setup};
use bruit_sim::experiment::trace_of;
use bruit_sim::plan::Calls;
use libm::exp;

use super::common::Common;
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;
use super::rows::{Column, hash_line, table};
use super::runner;

/// Rumor mongering: nodes stop forwarding a rumor after a while, as in the tables of Demers et al. 1987
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Rule::PUSH_BLIND_COUNTER, 1).base, Setup::new(Rule::PUSH_BLIND_COUNTER, 1).runs),
    after_help = "The push rules run on real nodes, with rumors of class normal. Nodes do not pull rumors, so the pull \
                  rule runs on the model of the paper. The model has no loss: use --loss only with push rules."
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The rule; may be repeated [default: all]
    #[arg(long, value_enum)]
    rule: Vec<RuleName>,
    /// The values of k, as in 1,2,3
    #[arg(short, value_name = "K,K..", value_delimiter = ',', default_value = "1,2,3,4,5")]
    k: Vec<u32>,
    /// Draw the residue against the traffic of each rule into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The rules about when to stop forwarding a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum RuleName {
    /// Table 1: push, stop after k useless contacts in a row
    PushFeedbackCounter,
    /// Table 2: push, stop after each contact with a probability of 1/k
    PushBlindCoin,
    /// Table 3: pull, stop after k useless contacts in a row
    PullFeedbackCounter,
    /// Not in the paper: push, stop after k contacts
    PushBlindCounter,
}

impl RuleName {
    /// All rules about when to stop forwarding a rumor: those of Demers et al. 1987 in the order of its tables, and one
    /// that this paper does not have.
    pub const ALL: [Self; 4] =
        [Self::PushFeedbackCounter, Self::PushBlindCoin, Self::PullFeedbackCounter, Self::PushBlindCounter];

    const fn rule(self) -> Rule {
        match self {
            Self::PushFeedbackCounter => Rule::PUSH_FEEDBACK_COUNTER,
            Self::PushBlindCoin => Rule::PUSH_BLIND_COIN,
            Self::PullFeedbackCounter => Rule::PULL_FEEDBACK_COUNTER,
            Self::PushBlindCounter => Rule::PUSH_BLIND_COUNTER,
        }
    }

    /// Returns the name of this stop rule in tables and plots.
    pub const fn label(self) -> &'static str {
        match self {
            Self::PushFeedbackCounter => "push, feedback, counter",
            Self::PushBlindCoin => "push, blind, coin",
            Self::PullFeedbackCounter => "pull, feedback, counter",
            Self::PushBlindCounter => "push, blind, counter",
        }
    }
}

/// The results of one stop rule, which says when a node stops forwarding a rumor, with one value of its parameter k.
pub struct Row {
    pub name: RuleName,
    pub k: u32,
    pub report: Report,
    pub printed: Option<Printed>,
}

/// The setup of the experiment, and its results: one row for each stop rule and each value of its parameter k.
pub struct Results {
    /// The setup that all rows share. Only the stop rule and k differ from row to row.
    pub setup: Setup,
    pub rows: Vec<Row>,
}

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let names = if args.rule.is_empty() { &RuleName::ALL[..] } else { &args.rule };
    let mut setup = Setup::new(Rule::PUSH_BLIND_COUNTER, 1);
    args.common.apply(&mut setup.base, &mut setup.runs);
    let mut rows = Vec::new();
    for (name, k) in names.iter().flat_map(|name| args.k.iter().map(move |k| (*name, *k))) {
        let task = format!("mongering, {}, k {k}", name.label());
        let report = runner::simulate(&task, Setup { rule: name.rule(), k, ..setup.clone() }, mongering::run)?.report;
        let printed = if setup.base.nodes == 1_000 { name.rule().printed(k) } else { None };
        rows.push(Row { name, k, report, printed });
    }
    Ok(Results { setup, rows })
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, rows }: &Results) -> Object {
    let paper = |paper: Printed| {
        Object::new()
            .with("table", paper.table)
            .with("residue", paper.residue)
            .with("traffic", paper.traffic)
            .with("t_avg", paper.average)
            .with("t_last", paper.last)
    };
    let row = |Row { name, k, report, printed }: &Row| {
        Object::new()
            .with("engine", report.engine.name())
            .with("calls", name.rule().calls.name())
            .with("counts", name.rule().counts.name())
            .with("stops", name.rule().stops.name())
            .with("k", *k)
            .with("residue", report.residue)
            .with("traffic", report.traffic)
            .with("t_avg", report.average)
            .with("t_last", report.last)
            .with("paper", printed.map(paper))
    };
    Object::experiment("mongering", &setup.base, setup.runs).list("rows", rows.iter().map(row)).trace_hash(hash(rows))
}

fn hash(rows: &[Row]) -> u64 {
    trace_of(rows.iter().map(|row| row.report.trace_hash))
}

/// Returns the results as text for people.
pub fn text(Results { setup, rows }: &Results, paint: Paint) -> String {
    let title = heading("mongering", [nodes(&setup.base), loss(&setup.base), runs(setup.runs)]);
    title + &table(&COLUMNS, rows).render(paint) + &hash_line(hash(rows))
}

const COLUMNS: [Column<Row>; 12] = [
    ("rule", |row| row.name.label().into()),
    (">k", |row| row.k.to_string().into()),
    (">residue", |row| small(row.report.residue.mean).into()),
    (">paper", |row| paper(row, |p| small(p.residue)).into()),
    (">traffic", |row| three_digits(row.report.traffic.mean).into()),
    (">paper", |row| paper(row, |p| three_digits(p.traffic)).into()),
    (">t_avg", |row| three_digits(row.report.average.mean).into()),
    (">paper", |row| paper(row, |p| three_digits(p.average)).into()),
    (">t_last", |row| three_digits(row.report.last.mean).into()),
    (">paper", |row| paper(row, |p| three_digits(p.last)).into()),
    ("law", |row| law(row).into()),
    ("engine", |row| row.report.engine.name().into()),
];

/// Formats a figure of the paper. Returns a dash if the paper has none for this row.
fn paper(row: &Row, show: fn(Printed) -> String) -> String {
    row.printed.map_or_else(|| "-".to_owned(), show)
}

/// Returns the residue that theory predicts from the traffic, for a rule that pushes.
fn law(row: &Row) -> String {
    match row.name.rule().calls {
        Calls::Push => format!("e^-traffic = {}", small(exp(-row.report.traffic.mean))),
        Calls::Pull => String::new(),
    }
}

/// Formats a small share with two digits. Uses an exponent only for very small shares.
pub fn small(share: f64) -> String {
    match share {
        0.0 => "0".to_owned(),
        s if s >= 0.1 => format!("{s:.2}"),
        s if s >= 0.01 => format!("{s:.3}"),
        s if s >= 0.001 => format!("{s:.4}"),
        s => format!("{s:.1e}"),
    }
}
