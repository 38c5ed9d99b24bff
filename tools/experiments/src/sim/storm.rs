//! `bruit sim storm`: all nodes publish rumors at once.

use std::path::PathBuf;
use std::time::Duration;

use bruit::sim::experiment::storm::{self, Far, Report, Setup};
use bruit::{Profile, Span};
use bruit_config::RumorClass;
use bruit_terminal::failure::Failure;
use bruit_terminal::output::{BAD, Cell, GOOD, Paint, Table, bytes, micros};
use bruit_terminal::progress::Line;
use serde::Serialize;

use super::common::{Common, setup_failure};
use super::document::{DistributionFigures, Document, MemoryFigures, Moment};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::runner;

/// All nodes publish at once while other nodes join and leave: losses, suspicions and budgets
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs),
    flag_default("rate", Setup::new(Profile::Lan).rate),
    flag_default("watch", as_typed(Setup::new(Profile::Lan).watch)),
    flag_default("retained", Setup::new(Profile::Lan).retained),
    after_help = "One seed gives three clusters: with the storm of rumors, with nodes that join and leave, and with \
                  both. 1,000 nodes with 100 rumors each take some minutes."
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The number of rumors that each node publishes
    #[arg(long, value_name = "N", default_value_t = 100)]
    rumors: u32,
    /// The length of each payload in bytes, at most 1024
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(..=1_024))]
    size: u32,
    /// The class of the rumors
    #[arg(long, value_enum, default_value_t = RumorClass::Urgent)]
    class: RumorClass,
    /// The number of rumors that a node retains
    #[arg(long, value_name = "N")]
    retained: Option<u32>,
    /// The number of additional nodes that join, and that leave, per second; 0 runs only the storm
    #[arg(long, value_name = "RATE")]
    rate: Option<f64>,
    /// How long additional nodes join and leave
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    watch: Option<Duration>,
    /// Draw the delivered share by time into this SVG file
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    (setup.rumors, setup.payload, setup.class) = (args.rumors, args.size, args.class.into());
    setup.retained = args.retained.unwrap_or(setup.retained);
    setup.rate = args.rate.unwrap_or(setup.rate);
    setup.watch = args.watch.map_or(setup.watch, Span::from);
    let line = Line::new("storm");
    let report = storm::run(&setup, &|far| line.show_text(|| progress(&far))).map_err(setup_failure)?;
    line.end(args.common.json);
    Ok(Results { setup, report })
}

fn progress(far: &Far) -> String {
    let time = |span: Span| micros(span.as_micros());
    let deliveries = match far.part.publishes() {
        true => format!(", {:.2} % delivered, {:.2} % reported lost", far.delivered * 100.0, far.lost * 100.0),
        false => String::new(),
    };
    format!(
        "{}, seed {}: {} of at most {} virtual time{deliveries}",
        far.part.name(),
        far.seed,
        time(far.passed),
        time(far.limit)
    )
}

/// The results of the experiment, as its JSON document shows them.
#[derive(Serialize)]
pub struct Figures {
    class: &'static str,
    rumors: u32,
    bytes: u32,
    retained: u32,
    rate: f64,
    rows: Vec<Row>,
    #[serde(flatten)]
    memory: MemoryFigures,
}

#[derive(Serialize)]
struct Row {
    part: &'static str,
    delivered: u64,
    lost: u64,
    missing: u64,
    refused: u64,
    over_ms: DistributionFigures,
    bytes_per_node: DistributionFigures,
    ahead_ms: DistributionFigures,
    suspicions: u64,
    join_known_ms: DistributionFigures,
    leave_known_ms: DistributionFigures,
    unknown: u64,
    course: Vec<Moment>,
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Document<'static, Figures> {
    let row = |row: &storm::Row| Row {
        part: row.part.name(),
        delivered: row.delivered,
        lost: row.lost,
        missing: row.missing,
        refused: row.refused,
        over_ms: row.over_ms.into(),
        bytes_per_node: row.bytes_per_node.into(),
        ahead_ms: row.ahead_ms.into(),
        suspicions: row.suspicions,
        join_known_ms: row.known_ms[0].into(),
        leave_known_ms: row.known_ms[1].into(),
        unknown: row.unknown,
        course: Moment::curve(&row.course),
    };
    let figures = Figures {
        class: setup.class.name(),
        rumors: setup.rumors,
        bytes: setup.payload,
        retained: setup.retained,
        rate: setup.rate,
        rows: report.rows.iter().map(row).collect(),
        memory: report.memory.into(),
    };
    Document::new("storm", &setup.base, setup.runs, figures, report.trace_hash)
}

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let what = format!("{} {} rumors of {} B each", setup.rumors, setup.class.name(), setup.payload);
    let others = format!("{} more nodes a second join and leave for {}", setup.rate, as_typed(setup.watch));
    let title = heading("storm", [nodes(&setup.base), what, others, loss(&setup.base), runs(setup.runs)]);
    let titles = [
        "",
        ">delivered",
        ">lost",
        ">missing",
        ">over after",
        ">sent/node",
        ">ahead of cap",
        ">suspicions",
        ">known p50",
        ">known p99",
        ">gone p50",
        ">gone p99",
        ">unknown",
    ];
    let mut table = Table::new(&titles);
    let time = |d: bruit::sim::experiment::Distribution, ms: f64| {
        Cell::from(if d.count > 0 { micros((ms * 1e3).round() as u64) } else { "-".to_owned() })
    };
    for row in &report.rows {
        let [joined, left] = row.known_ms;
        table.row([
            row.part.name().into(),
            row.delivered.to_string().into(),
            row.lost.to_string().into(),
            Cell::new(if row.missing > 0 { BAD } else { GOOD }, row.missing.to_string()),
            time(row.over_ms, row.over_ms.mean),
            bytes(row.bytes_per_node.mean.round() as u64).into(),
            time(row.ahead_ms, row.ahead_ms.max),
            Cell::new(if row.suspicions > 0 { BAD } else { GOOD }, row.suspicions.to_string()),
            time(joined, joined.p50),
            time(joined, joined.p99),
            time(left, left.p50),
            time(left, left.p99),
            row.unknown.to_string().into(),
        ]);
    }
    let mut text = title + &table.render(paint);
    text += "known, gone: until 99 % of the nodes see one of these nodes as up, or as gone after its departure; ahead of \
             cap: how far a node was ahead of its limit of bytes per second, up to 200 ms are allowed\n";
    text += &format!(
        "memory allocated, by a node: {}, by all: {}\n",
        bytes(report.memory.node_bytes),
        bytes(report.memory.all_bytes)
    );
    text + &format!("trace hash {:016x}\n", report.trace_hash)
}
