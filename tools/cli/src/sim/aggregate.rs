//! `bruit sim aggregate`: compares how well methods of averaging by gossip tolerate loss and crashes.

use std::path::PathBuf;

use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, three_digits};
use bruit_sim::experiment::aggregate::{self, Method, Report, Setup};
use bruit_sim::experiment::{Distribution, trace_of};

use super::common::{Common, engine_description, permille};
use super::document::{Json, Object, share};
use super::heading::{heading, nodes, percent, runs};
use super::help_defaults::HelpDefaults;
use super::mongering::small;
use super::rows::{Column, hash_line, table};
use super::runner;

/// Averaging by gossip: the number of rounds until all nodes are accurate to 1 %, under several losses
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Method::Node).base, Setup::new(Method::Node).runs),
    after_help = "Every second node contributes a number between 0 and 100. Mean, sum and count must all be accurate. \
                  Versioned flows run on real nodes; push-sum, push-pull and flow updating run on the models of their \
                  papers. --losses takes precedence over --loss."
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The method of averaging; may be repeated [default: all]
    #[arg(long, value_enum)]
    method: Vec<MethodName>,
    /// The losses to try, as in 0,0.1
    #[arg(long, value_name = "SHARE,SHARE..", value_delimiter = ',', value_parser = permille, default_value = "0,0.1,0.2,0.3")]
    losses: Vec<u32>,
    /// The share of nodes that crash after ten rounds
    #[arg(long, value_name = "SHARE", value_parser = permille, default_value = "0")]
    crashed: u32,
    /// The number of rounds
    #[arg(long, default_value_t = Setup::new(Method::Node).rounds)]
    rounds: u32,
    /// Draw the error of the worst node by round, at the highest loss, into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The methods of averaging that can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MethodName {
    /// Each node sends half of its value to another node in each round: Kempe, Dobra, Gehrke 2003
    PushSum,
    /// Two nodes exchange their values and take the mean: Jelasity, Montresor, Babaoglu 2005
    PushPull,
    /// Each node sends its flows (how much it has passed to each neighbour) to all neighbours in each round: Jesus,
    /// Baquero, Almeida 2009
    FlowUpdating,
    /// The method of bruit: flows with version numbers, sent to one neighbour after the other
    Node,
}

impl MethodName {
    const ALL: [Self; 4] = [Self::PushSum, Self::PushPull, Self::FlowUpdating, Self::Node];

    const fn method(self) -> Method {
        match self {
            Self::PushSum => Method::PushSum,
            Self::PushPull => Method::PushPull,
            Self::FlowUpdating => Method::FlowUpdating,
            Self::Node => Method::Node,
        }
    }

    /// Returns the name of this method of averaging in tables and plots.
    pub const fn label(self) -> &'static str {
        match self {
            Self::PushSum => "push-sum",
            Self::PushPull => "push-pull",
            Self::FlowUpdating => "flow updating",
            Self::Node => "versioned flows",
        }
    }
}

/// The results of one method of averaging at one loss rate.
pub struct Row {
    pub name: MethodName,
    pub loss_permille: u32,
    pub report: Report,
}

/// The setup of the experiment, and its results: one row for each method of averaging and each loss rate.
pub struct Results {
    /// The setup that all rows share. Only the method and the loss rate differ from row to row.
    pub setup: Setup,
    pub rows: Vec<Row>,
}

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let names = if args.method.is_empty() { &MethodName::ALL[..] } else { &args.method };
    let mut setup = Setup::new(Method::Node);
    args.common.apply(&mut setup.base, &mut setup.runs);
    (setup.crashed_permille, setup.rounds) = (args.crashed, args.rounds);
    let mut rows = Vec::new();
    for (name, loss_permille) in names.iter().flat_map(|name| args.losses.iter().map(move |loss| (*name, *loss))) {
        let mut setup = Setup { method: name.method(), ..setup.clone() };
        setup.base.link.loss_permille = loss_permille;
        let task = format!("aggregate, {}, loss {}", name.label(), percent(loss_permille));
        let report = runner::simulate(&task, setup, aggregate::run)?.report;
        rows.push(Row { name, loss_permille, report });
    }
    Ok(Results { setup, rows })
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, rows }: &Results) -> Object {
    let row = |Row { name, loss_permille, report }: &Row| {
        Object::new()
            .with("method", name.label())
            .with("engine", report.engine.name())
            .with("loss", share(*loss_permille))
            .with("right_after", report.right_after)
            .with("never", report.never)
            .with("datagrams", report.datagrams)
            // The relative error of the least accurate node after each round: the mean over all runs, and the highest.
            .list("worst", report.worst.iter().map(|&(mean, most)| Json::list([mean, most])))
    };
    Object::experiment("aggregate", &setup.base, setup.runs)
        .with("crashed", share(setup.crashed_permille))
        .with("rounds", setup.rounds)
        .list("rows", rows.iter().map(row))
        .trace_hash(hash(rows))
}

fn hash(rows: &[Row]) -> u64 {
    trace_of(rows.iter().map(|row| row.report.trace_hash))
}

/// Returns the results as text for people.
pub fn text(Results { setup, rows }: &Results, paint: Paint) -> String {
    let crashed = format!("{} crash", percent(setup.crashed_permille));
    let rounds = format!("{} rounds", setup.rounds);
    let title = heading("aggregate", [nodes(&setup.base), crashed, rounds, runs(setup.runs)]);
    title + &table(&COLUMNS, rows).render(paint) + &hash_line(hash(rows))
}

const COLUMNS: [Column<Row>; 8] = [
    ("method", |row| row.name.label().into()),
    (">loss", |row| percent(row.loss_permille).into()),
    (">right after", |row| right_after(&row.report, |d| d.mean).into()),
    (">most", |row| right_after(&row.report, |d| d.max).into()),
    (">never", |row| row.report.never.to_string().into()),
    (">worst at the end", |row| error_at_end(&row.report).into()),
    (">datagrams", |row| three_digits(row.report.datagrams.mean).into()),
    ("engine", |row| engine_description(row.report.engine).into()),
];

/// Returns one statistic over all runs of the number of rounds until the estimates of all nodes are accurate to 1 %.
/// Returns a dash if some run ended before that.
pub fn right_after(report: &Report, of: fn(Distribution) -> f64) -> String {
    if report.never > 0 { "-".to_owned() } else { three_digits(of(report.right_after)) }
}

/// Returns the relative error of the least accurate node after the last round, in percent, as the mean over all runs.
pub fn error_at_end(report: &Report) -> String {
    let worst = report.worst.last().map_or(0.0, |(mean, _)| *mean);
    if worst >= 1.0 { "100 % or more".to_owned() } else { format!("{} %", small(worst * 100.0)) }
}
