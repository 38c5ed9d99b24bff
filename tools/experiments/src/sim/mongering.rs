//! `bruit sim mongering`: compares rules about when a node stops forwarding a rumor. Measures how many nodes never
//! receive the rumor, and how many copies are sent.

use std::path::PathBuf;

use bruit::plan::Calls;
use bruit::sim::experiment::mongering::{self, Printed, Report, Rule, Setup};
use bruit::sim::experiment::trace_of;
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{Paint, Table, three_digits};
use bruit_terminal::progress::Line;
use libm::exp;
use serde::Serialize;

use super::common::{Common, setup_failure};
use super::document::{DistributionFigures, Document};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::HelpDefaults;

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
        let setup = Setup { rule: name.rule(), k, ..setup.clone() };
        let line = Line::new(&format!("mongering, {}, k {k}", name.label()));
        let report = mongering::run(&setup, &|done, of| line.runs(done, of)).map_err(setup_failure)?;
        let printed = name.rule().printed(k).filter(|_| setup.base.nodes == 1_000);
        rows.push(Row { name, k, report, printed });
    }
    Ok(Results { setup, rows })
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    rows: Vec<RowFigures>,
}

#[derive(Serialize)]
struct RowFigures {
    engine: &'static str,
    calls: &'static str,
    counts: &'static str,
    stops: &'static str,
    k: u32,
    residue: DistributionFigures,
    traffic: DistributionFigures,
    t_avg: DistributionFigures,
    t_last: DistributionFigures,
    paper: Option<Paper>,
}

#[derive(Serialize)]
struct Paper {
    table: u32,
    residue: f64,
    traffic: f64,
    t_avg: f64,
    t_last: f64,
}

/// Returns the results as a JSON document.
pub fn document(results: &Results) -> Document<'static, Figures> {
    let Results { setup, rows } = results;
    let figures = |row: &Row| {
        let rule = row.name.rule();
        RowFigures {
            engine: row.report.engine.name(),
            calls: rule.calls.name(),
            counts: rule.counts.name(),
            stops: rule.stops.name(),
            k: row.k,
            residue: row.report.residue.into(),
            traffic: row.report.traffic.into(),
            t_avg: row.report.average.into(),
            t_last: row.report.last.into(),
            paper: row.printed.map(|p| Paper {
                table: p.table,
                residue: p.residue,
                traffic: p.traffic,
                t_avg: p.average,
                t_last: p.last,
            }),
        }
    };
    let hash = hash(rows);
    Document::new("mongering", &setup.base, setup.runs, Figures { rows: rows.iter().map(figures).collect() }, hash)
        .with_engine_by_row()
}

fn hash(rows: &[Row]) -> u64 {
    trace_of(rows.iter().map(|row| row.report.trace_hash))
}

/// Returns the results as text for people.
pub fn text(Results { setup, rows }: &Results, paint: Paint) -> String {
    let title = heading("mongering", [nodes(&setup.base), loss(&setup.base), runs(setup.runs)]);
    format!("{title}{}trace hash {:016x}\n", table(rows).render(paint), hash(rows))
}

fn table(rows: &[Row]) -> Table {
    let paper = ">paper";
    let titles =
        ["rule", ">k", ">residue", paper, ">traffic", paper, ">t_avg", paper, ">t_last", paper, "law", "engine"];
    let mut table = Table::new(&titles);
    for row in rows {
        let (report, printed) = (&row.report, row.printed);
        let paper = |of: fn(&Printed) -> f64, show: fn(f64) -> String| {
            printed.as_ref().map_or_else(|| "-".to_owned(), |p| show(of(p)))
        };
        let law = match row.name.rule().calls {
            Calls::Push => format!("e^-traffic = {}", small(exp(-report.traffic.mean))),
            Calls::Pull => String::new(),
        };
        let cells = [
            row.name.label().to_owned(),
            row.k.to_string(),
            small(report.residue.mean),
            paper(|p| p.residue, small),
            three_digits(report.traffic.mean),
            paper(|p| p.traffic, three_digits),
            three_digits(report.average.mean),
            paper(|p| p.average, three_digits),
            three_digits(report.last.mean),
            paper(|p| p.last, three_digits),
            law,
            report.engine.name().to_owned(),
        ];
        table.row(cells.map(Into::into));
    }
    table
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
