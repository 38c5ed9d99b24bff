//! `bruit sim storm`: all nodes publish rumors at once.

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::config::RumorClass;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{BAD, Cell, GOOD, Paint, bytes, micros};
use bruit_agent::terminal::progress::Line;
use bruit_sim::experiment::storm::{self, Far, Report, Row, Setup};

use super::common::{Common, setup_failure};
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::{Column, hash_line, size, table, time};
use super::runner;

/// All nodes publish at once while other nodes join and leave: losses, suspicions and budgets
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&defaults().base, defaults().runs),
    flag_default("rate", defaults().rate),
    flag_default("watch", as_typed(defaults().watch)),
    flag_default("retained", defaults().retained),
    after_help = "One seed gives three clusters: with the storm of rumors, with nodes that join and leave, and with \
                  both. 1,000 nodes with 100 rumors each take some minutes."
)]
pub struct Args {
    #[command(flatten)]
    pub common: Common,
    /// The number of rumors that each node publishes
    #[arg(long, value_name = "N", default_value_t = defaults().rumors)]
    rumors: u32,
    /// The length of each payload in bytes, at most 1024
    #[arg(long, value_name = "N", default_value_t = defaults().payload, value_parser = clap::value_parser!(u32).range(..=1_024))]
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

fn defaults() -> Setup {
    Setup::new(Profile::Lan)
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

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let row = |row: &Row| {
        Object::new()
            .with("part", row.part.name())
            .with("delivered", row.delivered)
            .with("lost", row.lost)
            .with("missing", row.missing)
            .with("refused", row.refused)
            .with("over_ms", row.over_ms)
            .with("bytes_per_node", row.bytes_per_node)
            .with("ahead_ms", row.ahead_ms)
            .with("suspicions", row.suspicions)
            .with("join_known_ms", row.known_ms[0])
            .with("leave_known_ms", row.known_ms[1])
            .with("unknown", row.unknown)
            .list("course", &row.course)
    };
    Object::on_nodes("storm", &setup.base, setup.runs)
        .with("class", setup.class.name())
        .with("rumors", setup.rumors)
        .with("bytes", setup.payload)
        .with("retained", setup.retained)
        .with("rate", setup.rate)
        .list("rows", report.rows.iter().map(row))
        .memory(report.memory)
        .trace_hash(report.trace_hash)
}

const COLUMNS: [Column<Row>; 13] = [
    ("", |row| row.part.name().into()),
    (">delivered", |row| row.delivered.to_string().into()),
    (">lost", |row| row.lost.to_string().into()),
    (">missing", |row| Cell::new(if row.missing > 0 { BAD } else { GOOD }, row.missing.to_string())),
    (">over after", |row| time(row.over_ms, |d| d.mean).into()),
    (">sent/node", |row| size(row.bytes_per_node.mean).into()),
    (">ahead of cap", |row| time(row.ahead_ms, |d| d.max).into()),
    (">suspicions", |row| Cell::new(if row.suspicions > 0 { BAD } else { GOOD }, row.suspicions.to_string())),
    (">known p50", |row| time(row.known_ms[0], |d| d.p50).into()),
    (">known p99", |row| time(row.known_ms[0], |d| d.p99).into()),
    (">gone p50", |row| time(row.known_ms[1], |d| d.p50).into()),
    (">gone p99", |row| time(row.known_ms[1], |d| d.p99).into()),
    (">unknown", |row| row.unknown.to_string().into()),
];

/// Returns the results as text for people.
pub fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let what = format!("{} {} rumors of {} B each", setup.rumors, setup.class.name(), setup.payload);
    let others = format!("{} more nodes a second join and leave for {}", setup.rate, as_typed(setup.watch));
    let title = heading("storm", [nodes(&setup.base), what, others, loss(&setup.base), runs(setup.runs)]);
    let mut text = title + &table(&COLUMNS, &report.rows).render(paint);
    text += "known, gone: until 99 % of the nodes see one of these nodes as up, or as gone after its departure; ahead of \
             cap: how far a node was ahead of its limit of bytes per second, up to 200 ms are allowed\n";
    text += &format!(
        "memory allocated, by a node: {}, by all: {}\n",
        bytes(report.memory.node_bytes),
        bytes(report.memory.all_bytes)
    );
    text + &hash_line(report.trace_hash)
}
