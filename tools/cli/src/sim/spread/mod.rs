//! `bruit sim spread`: measures how fast one update reaches all nodes, and compares the result with theory.

pub mod picture;

use std::path::PathBuf;

use bruit::Profile;
use bruit_agent::config::named;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Paint, Table, three_digits};
use bruit_sim::experiment::spread::{self, Report, Setup};
use bruit_sim::experiment::{Distribution, Engine, Timing};
use bruit_sim::plan::Mode;

use super::common::{Common, engine_description, permille, setup_failure};
use super::document::{Json, Object, share};
use super::heading::{heading, loss, nodes, percent, runs};
use super::help_defaults::HelpDefaults;
use super::rows::size;
use super::runner;

/// One update spreads: the number of rounds until all nodes know it, and the cost
#[derive(Debug, clap::Args)]
#[command(common_defaults(&defaults().base, defaults().runs))]
pub struct Args {
    #[command(flatten)]
    common: Common,
    /// The mode of gossip: push, pull or push-pull. It sets the nodes' state_mode
    #[arg(long, default_value = defaults().mode.name(), value_parser = named(&Mode::ALL, Mode::name), hide_possible_values = true)]
    mode: Mode,
    /// The number of distinct peers that a node contacts in each round
    #[arg(long, value_name = "N", default_value_t = defaults().base.config.fanout)]
    fanout: u32,
    /// The share of nodes that are dead but still in all member lists, in steps of 0.001
    #[arg(long, value_name = "SHARE", default_value = "0", value_parser = permille)]
    dead: u32,
    /// rounds: all nodes gossip at the same time, and the latency has no effect; event: each node gossips in its own
    /// phase
    #[arg(long, default_value = defaults().timing.name(), value_parser = named(&Timing::ALL, Timing::name), hide_possible_values = true)]
    timing: Timing,
    /// Also forward the update at first receipt; only with event timing
    #[arg(long)]
    eager: bool,
    /// Repeat the experiment with each of these numbers of nodes, as in 10,100,1000
    #[arg(long, value_name = "N,N..", value_delimiter = ',', conflicts_with = "nodes")]
    sizes: Vec<u32>,
    /// Draw the share of informed nodes by round into this SVG file; with --sizes, the rounds by the number of nodes
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

fn defaults() -> Setup {
    Setup::new(Profile::Lan)
}

/// The setup and the results for one size of the cluster.
pub type Results = runner::Results<Setup, Report>;

/// Runs the experiment and shows the results.
pub fn run(args: &Args) -> Result<(), Failure> {
    let (common, svg) = (&args.common, args.svg.as_deref());
    if args.sizes.is_empty() {
        let one = || simulate_one(setup(args, common.nodes));
        return runner::run(common, svg, one, document, text, |one| picture::coverage(one).svg());
    }
    let documents = |all: &Vec<Results>| Object::scenario("spread").list("sizes", all.iter().map(document));
    let text = |all: &Vec<Results>, paint| title(&all[0].setup, "by size".to_owned()) + &sizes_table(all).render(paint);
    runner::run(common, svg, || simulate(args), documents, text, |all| picture::by_size(all).svg())
}

/// Runs the experiment once for each requested number of nodes.
pub fn simulate(args: &Args) -> Result<Vec<Results>, Failure> {
    let one = [setup(args, args.common.nodes)];
    let many: Vec<_> = args.sizes.iter().map(|n| setup(args, Some(*n))).collect();
    let setups = if many.is_empty() { &one[..] } else { &many };
    // Check all setups first, so that a mistake in the last one is reported before the first one is run.
    setups.iter().try_for_each(|setup| setup.check().map(|_| ())).map_err(setup_failure)?;
    setups.iter().cloned().map(simulate_one).collect()
}

fn setup(args: &Args, nodes: Option<u32>) -> Setup {
    let mut setup = Setup::new(args.common.profile);
    args.common.apply(&mut setup.base, &mut setup.runs);
    setup.base.nodes = nodes.unwrap_or(setup.base.nodes);
    setup.base.config.fanout = args.fanout;
    (setup.mode, setup.timing, setup.dead_permille, setup.eager) = (args.mode, args.timing, args.dead, args.eager);
    setup
}

fn simulate_one(setup: Setup) -> Result<Results, Failure> {
    runner::simulate(&format!("spread, {} nodes", setup.base.nodes), setup, spread::run)
}

/// Returns one value for each goal, which is a share of the living nodes that must know the update.
fn by_goal([most, nearly, all]: [impl Into<Json>; 3]) -> Object {
    Object::new().with("0.99", most).with("0.999", nearly).with("1", all)
}

/// Returns the results as a JSON document.
pub fn document(Results { setup, report }: &Results) -> Object {
    let theory = report.theory.as_ref().map(|theory| {
        let rounds_to = theory.rounds_to.map(|(mean, p99)| Object::new().with("mean", mean).with("p99", p99));
        let closed = theory.closed.map(|closed| Object::new().with("name", closed.name).with("mean", closed.rounds));
        Object::new().with("name", theory.name).with("rounds_to", by_goal(rounds_to)).with("closed", closed)
    });
    let point = |at: &spread::Coverage| {
        Object::new().with("round", at.round).with("mean", at.mean).with("p5", at.p5).with("p95", at.p95)
    };
    Object::on_nodes("spread", &setup.base, setup.runs)
        .with("fanout", setup.base.config.fanout)
        .with("mode", setup.mode.name())
        .with("timing", setup.timing.name())
        .with("eager", setup.eager)
        .with("dead", share(setup.dead_permille))
        .with("living", report.living)
        .with("rounds_to", by_goal(report.rounds_to))
        .list("coverage", report.coverage.iter().map(point))
        .with("datagrams_per_node", report.sent_per_node.0.mean)
        .with("bytes_per_node", report.sent_per_node.1.mean)
        .with("questions_per_node", report.asked_per_node.mean)
        .with("theory", theory)
        .trace_hash(report.trace_hash)
}

/// Returns the unit of the time that an update needs to spread: gossip rounds or gossip intervals.
pub const fn unit(timing: Timing) -> &'static str {
    match timing {
        Timing::Rounds => "rounds",
        Timing::Event => "intervals",
    }
}

fn title(setup: &Setup, nodes: String) -> String {
    let eager = if setup.eager { ", eager" } else { "" };
    let how = format!("{}, {}{eager}, fanout {}", setup.mode.name(), setup.timing.name(), setup.base.config.fanout);
    let dead = format!("{} dead", percent(setup.dead_permille));
    heading("spread", [nodes, how, dead, loss(&setup.base), runs(setup.runs)])
}

fn text(results: &Results, paint: Paint) -> String {
    title(&results.setup, nodes(&results.setup.base)) + &table(results).render(paint) + &notes(results).render(paint)
}

fn table(Results { setup, report }: &Results) -> Table {
    let first = match setup.timing {
        Timing::Rounds => "rounds until",
        Timing::Event => "intervals until",
    };
    let mut table = Table::new(&[first, ">mean", ">p50", ">p99", ">most", ">theory", ">its p99"]);
    let names = ["99 % know", "99.9 % know", "all know"];
    for (goal, (name, d)) in names.into_iter().zip(report.rounds_to).enumerate() {
        let mut cells = vec![name.to_owned()];
        cells.extend([d.mean, d.p50, d.p99, d.max].map(three_digits));
        let theory = report.theory.as_ref().map(|theory| theory.rounds_to[goal]);
        cells.extend(theory.into_iter().flat_map(|(mean, p99)| [three_digits(mean), three_digits(p99)]));
        table.text_row(cells);
    }
    table
}

fn notes(results: &Results) -> Table {
    let report = &results.report;
    let mut table = Table::new(&["", ""]);
    let mut row = |name: &str, value: String| table.row([name.into(), value.into()]);
    match &report.theory {
        Some(theory) => row("theory", theory.name.to_owned()),
        None => row("theory", "none for forwarding at first receipt".to_owned()),
    }
    if let Some(closed) = report.theory.as_ref().and_then(|theory| theory.closed) {
        row("proved for all", format!("{} = {}", closed.name, three_digits(closed.rounds)));
    }
    let (datagrams, sent) = report.sent_per_node;
    row("datagrams of a node", three_digits(datagrams.mean));
    row("payload of a node", size(sent.mean));
    if results.setup.mode.pulls() {
        row("requests of a node", three_digits(report.asked_per_node.mean));
    }
    row("engine", engine_description(Engine::Node).to_owned());
    row("trace hash", format!("{:016x}", report.trace_hash));
    table
}

fn sizes_table(results: &[Results]) -> Table {
    let mut table =
        Table::new(&[">nodes", ">99 %", ">all", ">p99 of all", ">theory", ">its p99", "", "engine", "trace hash"]);
    for Results { setup, report } in results {
        let [most, _, all]: [Distribution; 3] = report.rounds_to;
        let theory = report.theory.as_ref().map(|theory| theory.rounds_to[2]);
        let theory = theory.map_or_else(Default::default, |(mean, p99)| [three_digits(mean), three_digits(p99)]);
        let hash = format!("{:016x}", report.trace_hash);
        let mut cells = vec![setup.base.nodes.to_string()];
        cells.extend([most.mean, all.mean, all.p99].map(three_digits));
        cells.extend(theory);
        cells.extend([unit(setup.timing).to_owned(), engine_description(Engine::Node).to_owned(), hash]);
        table.text_row(cells);
    }
    table
}
