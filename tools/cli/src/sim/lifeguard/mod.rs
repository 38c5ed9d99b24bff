//! `bruit sim lifeguard`: compares SWIM, each part of Lifeguard, and bruit. Some members are blocked (they stop
//! responding) now and then, and the others are healthy.

pub mod picture;

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, Table, bytes, three_digits};
use bruit_agent::terminal::plot;
use bruit_sim::experiment::Distribution;
use bruit_sim::experiment::lifeguard::{self, Blocks, Figures as Run, Report, RowReport, Setup};

use super::common::Common;
use super::document::{Json, Object, seconds};
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed, list};
use super::rows::time;
use super::runner;

/// Some members are blocked now and then: false positives under SWIM, Lifeguard and bruit
#[derive(Debug, clap::Args)]
#[command(
    common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs),
    flag_default("starved", list(members(&Setup::new(Profile::Lan)))),
    flag_default("pause", list(times(&Setup::new(Profile::Lan), |cell| cell.pause))),
    flag_default("interval", list(times(&Setup::new(Profile::Lan), |cell| cell.interval)))
)]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// The number of blocked members (C); several values may be given: 4,16,32
    #[arg(long, value_name = "C", value_delimiter = ',')]
    starved: Vec<u32>,
    /// The length of each block (D); several values may be given: 2048ms,8192ms
    #[arg(long, value_name = "TIME", value_delimiter = ',', value_parser = humantime::parse_duration)]
    pause: Vec<Duration>,
    /// The time between two blocks (I); several values may be given
    #[arg(long, value_name = "TIME", value_delimiter = ',', value_parser = humantime::parse_duration)]
    interval: Vec<Duration>,
    /// Use all values of the paper for C, D and I where they are not given: 432 combinations, 15 minutes of
    /// processor time
    #[arg(long)]
    whole: bool,
    /// Draw false positives by the number of blocked members, one curve per row, into this SVG file
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Draw detection times against false positives, one dot per row, into this SVG file
    #[arg(long, value_name = "FILE")]
    svg_latency: Option<PathBuf>,
}

/// The columns of the tables in the Lifeguard paper, each as a function that reads the count from a run.
pub const COLUMNS: [fn(&Run) -> u64; 4] =
    [|r| r.false_positives, |r| r.false_positives_at_healthy, |r| r.messages, |r| r.bytes];

/// The setup of the experiment and its results.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    plot::writable(args.svg.as_deref())?;
    plot::writable(args.svg_latency.as_deref())?;
    let results = simulate(args)?;
    let shown = runner::show(&args.common, &results, document, text);
    let saved = plot::save(args.svg.as_deref(), || picture::false_positives(&results));
    plot::save(args.svg_latency.as_deref(), || picture::latency(&results))?;
    saved.and(shown)
}

/// Runs the experiment.
pub fn simulate(args: &Args) -> Result<Results, Failure> {
    runner::simulate("lifeguard", setup(args), lifeguard::run)
}

fn setup(args: &Args) -> Setup {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    let given = |times: &[Duration]| times.iter().copied().map(Span::from).collect::<Vec<_>>();
    let part = |part: Vec<Span>, whole: &[Span], usual: fn(&Blocks) -> Span, cells: &[Blocks]| match part {
        part if !part.is_empty() => part,
        _ if args.whole => whole.to_vec(),
        _ => distinct(cells.iter().map(usual)),
    };
    let starved = match &args.starved[..] {
        [] if args.whole => Setup::MEMBERS.to_vec(),
        [] => members(&setup),
        given => given.to_vec(),
    };
    let pauses = part(given(&args.pause), &Setup::PAUSES, |cell| cell.pause, &setup.cells);
    let intervals = part(given(&args.interval), &Setup::INTERVALS, |cell| cell.interval, &setup.cells);
    setup.cells = Setup::grid(&starved, &pauses, &intervals);
    setup
}

fn distinct<T: PartialEq>(values: impl Iterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for value in values {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }
    distinct
}

/// Returns the false positives, messages and bytes of one protocol in all runs, in the order of [`COLUMNS`]. Each is a
/// percentage of the same count for the first protocol in the report, or `None` if that count is 0.
pub fn percent(report: &Report, row: &RowReport) -> Option<[Option<f64>; 4]> {
    let first = report.rows.first()?;
    Some(COLUMNS.map(|column| match first.total(column) {
        0 => None,
        whole => Some(100.0 * row.total(column) as f64 / whole as f64),
    }))
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let row = |row: &RowReport| {
        with_counts(Object::new().with("name", row.row.name()), |column| row.total(column))
            .with("percent_of_first_row", percent(report, row).map(Json::list))
            .with("paper_percent", row.row.printed().map(Json::list))
            .with("false_positives_per_run", row.spread(|run| run.false_positives))
            .with("false_positives_at_healthy_per_run", row.spread(|run| run.false_positives_at_healthy))
            .with("messages_per_run", row.spread(|run| run.messages))
            .with("bytes_per_run", row.spread(|run| run.bytes))
            .with("first_detected_ms", row.times(|run| &run.first_detected_ms))
            .with("all_detected_ms", row.times(|run| &run.all_detected_ms))
            .list("cells", row.cells.iter().map(cell))
    };
    Object::on_nodes("lifeguard", &setup.base, setup.runs)
        .with("watch_s", seconds(setup.watch))
        .list("rows", report.rows.iter().map(row))
        .trace_hash(report.trace_hash)
}

fn cell(lifeguard::Cell { blocks, runs }: &lifeguard::Cell) -> Object {
    let object = Object::new()
        .with("starved", blocks.members)
        .with("pause_ms", blocks.pause.as_millis())
        .with("interval_ms", blocks.interval.as_millis());
    with_counts(object, |column| runs.iter().map(column).sum())
}

/// Adds the `total` of each of the [`COLUMNS`].
fn with_counts(object: Object, total: impl Fn(fn(&Run) -> u64) -> u64) -> Object {
    let keys = ["false_positives", "false_positives_at_healthy", "messages", "bytes"];
    keys.into_iter().zip(COLUMNS).fold(object, |object, (key, column)| object.with(key, total(column)))
}

fn members(setup: &Setup) -> Vec<u32> {
    distinct(setup.cells.iter().map(|cell| cell.members))
}

/// Returns the distinct values of one time in the setup, such as how long a member is blocked. The values are formatted
/// like those of the flags.
fn times(setup: &Setup, of: fn(&Blocks) -> Span) -> Vec<String> {
    distinct(setup.cells.iter().map(of)).into_iter().map(|time| format!("{}ms", time.as_millis())).collect()
}

fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let blocked = format!("{} blocked", list(members(setup)));
    let pause = format!("for {}", list(times(setup, |cell| cell.pause)));
    let interval = format!("free for {}", list(times(setup, |cell| cell.interval)));
    let watch = format!("watched {}", as_typed(setup.watch));
    let title = heading(
        "lifeguard",
        [nodes(&setup.base), blocked, pause, interval, watch, loss(&setup.base), runs(setup.runs)],
    );
    title + &table(report).render(paint) + "%: relative to the row swim\n"
}

fn table(report: &Report) -> Table {
    let mut table = Table::new(&[
        "",
        ">false positives",
        ">at healthy",
        ">messages",
        ">bytes",
        ">false positives %",
        ">at healthy %",
        ">messages %",
        ">bytes %",
        ">first detected",
        ">by all",
    ]);
    for row in &report.rows {
        let [all, healthy, messages, payload] = COLUMNS.map(|column| row.total(column));
        let [first, everybody] = [row.times(|r| &r.first_detected_ms), row.times(|r| &r.all_detected_ms)].map(detected);
        let counts = [row.row.name().to_owned(), all.to_string(), healthy.to_string(), messages.to_string()];
        let shares = percent(report, row).into_iter().flatten().map(share);
        let cells = counts.into_iter().chain([bytes(payload)]).chain(shares).chain([first, everybody]);
        table.text_row(cells);
    }
    for row in &report.rows {
        let Some(printed) = row.row.printed() else { continue };
        let counts = [format!("{}, paper", row.row.name()), String::new(), String::new(), String::new(), String::new()];
        table.text_row(counts.into_iter().chain(printed.map(|p| share(Some(p)))));
    }
    table.row(["trace hash".into(), format!("{:016x}", report.trace_hash).into()]);
    table
}

/// Formats the median of several detection times and the number of detections, as in `2.10 s of 34`. The table shows
/// this number because it differs between columns: not every detection becomes known to all members.
pub fn detected(d: Distribution) -> String {
    if d.count == 0 { "-".to_owned() } else { format!("{} of {}", time(d, |d| d.p50), d.count) }
}

fn share(percent: Option<f64>) -> String {
    percent.map_or_else(|| "-".to_owned(), three_digits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_values_are_played_once() {
        assert_eq!(distinct([4, 16, 4, 32, 16].into_iter()), [4, 16, 32]);
    }
}
