//! `bruit sim steady`: measures the cost of a cluster in which nothing happens.

pub mod picture;

use std::path::PathBuf;
use std::time::Duration;

use bruit::{Profile, Span};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, nanos, three_digits};
use bruit_agent::terminal::{plot, processor};
use bruit_sim::experiment::Progress;
use bruit_sim::experiment::steady::{self, Report, Setup};

use super::common::{Common, Time, setup_failure};
use super::document::Object;
use super::heading::{heading, loss, nodes, runs};
use super::help_defaults::{HelpDefaults, as_typed};
use super::rows::{Column, Rows, size, table};
use super::runner;

/// A quiet cluster: datagrams, bytes and processor time per node and second
#[derive(Debug, clap::Args)]
#[command(common_defaults(&Setup::new(Profile::Lan).base, Setup::new(Profile::Lan).runs))]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// Repeat the experiment with each of these numbers of nodes, as in 10,100,1000
    #[arg(long, value_name = "N,N..", value_delimiter = ',', conflicts_with = "nodes")]
    sizes: Vec<u32>,
    /// How long to observe the cluster
    #[arg(long, value_name = "TIME", default_value_t = Time(Setup::new(Profile::Lan).watch.into()))]
    watch: Time,
    /// Draw bytes and processor time by the number of nodes into this SVG file
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

/// The setup and the results for one size of the cluster.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let (common, svg, all) = (&args.common, args.svg.as_deref(), || simulate(args, &thread_time));
    let picture = |all: &Vec<Results>| plot::stacked(&[picture::idle_bytes(all), picture::idle_work(all)]);
    if args.sizes.is_empty() {
        return runner::run(common, svg, all, |all| document(&all[0]), |all, paint| text(&all[0], paint), picture);
    }
    let documents = |all: &Vec<Results>| Object::scenario("steady").list("sizes", all.iter().map(document));
    runner::run(common, svg, all, documents, |all, paint| text_by_size(all, paint), picture)
}

/// Runs the experiment for each size of the cluster. `clock` returns the processor time that the calling thread has
/// used.
pub fn simulate(args: &Args, clock: &(dyn Fn() -> Duration + Sync)) -> Result<Vec<Results>, Failure> {
    let mut setup = Setup { watch: Span::from(args.watch.0), ..Setup::new(args.common.profile) };
    args.common.apply(&mut setup.base, &mut setup.runs);
    let sizes = if args.sizes.is_empty() { std::slice::from_ref(&setup.base.nodes) } else { &args.sizes };
    let of = |nodes: &u32| {
        let mut setup = setup.clone();
        setup.base.nodes = *nodes;
        setup
    };
    // Check all setups first, so that a mistake in the last one is reported before the first one is run.
    sizes.iter().try_for_each(|nodes| of(nodes).check()).map_err(setup_failure)?;
    let run = |setup: &Setup, progress: Progress<'_>| steady::run(setup, progress, clock);
    let one = |nodes: &u32| runner::simulate_timed(&format!("steady, {nodes} nodes"), &args.common, of(nodes), run);
    sizes.iter().map(one).collect()
}

/// Returns the processor time that this thread has used, or zero if the system does not report it.
pub fn thread_time() -> Duration {
    processor::thread_time().unwrap_or_default()
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    Object::on_nodes("steady", &setup.base, setup.runs)
        .with("datagrams_per_node_s", report.datagrams_per_node_s)
        .with("bytes_per_node_s", report.bytes_per_node_s)
        // The processor time of a node, in nanoseconds per second. Null if it was not measured.
        .with("cpu_ns_per_node_s", (report.cpu_ns_per_node_s.max > 0.0).then_some(report.cpu_ns_per_node_s))
        .with("suspicions", report.suspicions)
        .memory(report.memory)
        .trace_hash(report.trace_hash)
}

fn title(setup: &Setup, nodes: String) -> String {
    let watch = format!("watched {}", as_typed(setup.watch));
    heading("steady", [nodes, loss(&setup.base), watch, runs(setup.runs)])
}

fn text(Results { setup, report }: &Results, paint: Paint) -> String {
    let mut rows = Rows::new("per node and second");
    rows.number("datagrams sent", report.datagrams_per_node_s);
    rows.bytes("payload sent", report.bytes_per_node_s);
    rows.nanos("processor time, the simulator's included", report.cpu_ns_per_node_s);
    rows.count("suspicions in all", report.suspicions);
    rows.memory(report.memory);
    rows.hash(report.trace_hash);
    title(setup, nodes(&setup.base)) + &rows.render(paint)
}

const COLUMNS: [Column<Results>; 6] = [
    (">nodes", |row| row.setup.base.nodes.to_string().into()),
    (">datagrams/node/s", |row| three_digits(row.report.datagrams_per_node_s.mean).into()),
    (">payload/node/s", |row| size(row.report.bytes_per_node_s.mean).into()),
    (">processor time/node/s", |row| nanos(row.report.cpu_ns_per_node_s.mean).into()),
    (">suspicions", |row| row.report.suspicions.to_string().into()),
    ("trace hash", |row| format!("{:016x}", row.report.trace_hash).into()),
];

fn text_by_size(all: &[Results], paint: Paint) -> String {
    title(&all[0].setup, "by size".to_owned()) + &table(&COLUMNS, all).render(paint)
}
