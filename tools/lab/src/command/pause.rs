//! Measures how a node recovers when its process has been stopped. A real agent is stopped and continued, as happens on
//! a machine that is suspended.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::wire::State;
use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::one_by_one::{Measured, Plan, random_member};
use super::{millis_of, nodes, or_never, profile, runs, seconds, settling};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::{Cluster, binary};
use crate::figures::{Spread, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::views::{ViewChange, ViewReport};
use crate::watch::Watch;

/// How long the members may take after a pause until all see all others alive again. After that the run counts as
/// failed.
const BACK_WITHIN: Duration = Duration::from_secs(60);

/// The arguments of `bruit-lab pause`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents
    #[arg(long, default_value_t = 32, value_parser = nodes())]
    nodes: usize,
    /// How long each agent is stopped, in seconds
    #[arg(long, default_value_t = 3, value_parser = seconds())]
    seconds: u64,
    /// The number of agents to stop, one after the other
    #[arg(long, default_value_t = 5, value_parser = runs())]
    runs: usize,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    /// The seed that determines which agents are stopped
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// The result of pausing one agent.
#[derive(Debug)]
struct Run {
    paused: usize,
    /// How many other members suspected the paused one at some time, and how many saw it as dead.
    suspected_by: usize,
    dead_for: usize,
    /// The time from SIGCONT until all members saw all others alive, and continued to do so. It is 0 if all members saw
    /// all others alive the whole time, and `None` if some member did not see all others at the end.
    back_ms: Option<f64>,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let progress = Line::direct();
    let binary = binary::find(args.bin.as_deref())?;
    let setup = Setup { binary, profile: args.profile, kernel_evidence: true, settings: Vec::new() };
    let config = Config::new(args.profile);
    let plan = Plan { what: "pause", runs: args.runs, seed: args.seed, probe_interval: config.probe_interval };
    let agents = Agents::start(setup, vec![Location::loopback(); args.nodes])?;
    let measured = plan.carry_out(agents, &progress, |watch, rng| pause(watch, args, &config, rng))?;
    Ok(report(args, &config, &machine, &measured))
}

fn pause(watch: &mut Watch<Agents>, args: &Args, config: &Config, rng: &mut Rng) -> Result<Run, Failure> {
    let members = watch.cluster.members();
    let paused = random_member(watch, rng);
    let (mut suspected, mut dead) = (vec![false; members], vec![false; members]);
    let mut last_alive: Option<Instant> = None;
    watch.views.on_pause(paused);
    watch.cluster.signal(paused, Signal::SIGSTOP)?;
    let mut note = |report: ViewReport| match report.change {
        ViewChange::State(of, Some(State::Suspect)) if of == paused => suspected[report.by] = true,
        ViewChange::State(of, Some(State::Dead)) if of == paused => dead[report.by] = true,
        ViewChange::State(_, Some(State::Alive)) => last_alive = Some(report.at),
        ViewChange::State(_, Some(State::Suspect | State::Dead | State::Left) | None) | ViewChange::ReportsLost => {}
    };
    watch.during(Duration::from_secs(args.seconds), |_, report| note(report))?;
    let continued = Instant::now();
    watch.cluster.signal(paused, Signal::SIGCONT)?;
    // Members may have declared the agent dead before SIGCONT, which is correct, and may still be spreading that claim.
    // So a death counts as false only after this wait.
    watch.during(settling(config.probe_interval), |_, report| note(report))?;
    watch.views.on_resume(paused);
    watch.until(BACK_WITHIN, |views| views.all_alive())?;
    watch.during(settling(config.probe_interval), |_, report| note(report))?;
    let back = last_alive.map_or(0.0, |at| millis_of(at.saturating_duration_since(continued)));
    Ok(Run {
        paused,
        suspected_by: suspected.iter().filter(|by| **by).count(),
        dead_for: dead.iter().filter(|by| **by).count(),
        back_ms: watch.views.all_alive().then_some(back),
    })
}

fn report(args: &Args, config: &Config, machine: &Machine, m: &Measured<Run>) -> Report {
    let probe_ms = millis_of(config.probe_interval);
    let title = format!(
        "one of {} agents on loopback is stopped for {} s, profile {} (probe interval {probe_ms} ms)",
        args.nodes,
        args.seconds,
        args.profile.name(),
    );
    let mut report = Report::new("pause", &title, machine);
    let mut table =
        Table::new(&["run", ">paused", ">suspected by", ">declared dead by", ">all see all, after SIGCONT"]);
    for (run, number) in m.runs.iter().zip(1..) {
        let counts = [number, run.paused, run.suspected_by, run.dead_for].map(|n| n.to_string());
        table.text_row(counts.into_iter().chain([or_never(run.back_ms)]));
    }
    report.table(&table);
    let back = Spread::of(m.runs.iter().filter_map(|run| run.back_ms));
    if let Some(back) = back {
        let [median, most] = [back.median, back.max].map(|ms| or_never(Some(ms)));
        report.line(&format!("all see all: median {median}, most {most} after SIGCONT"));
    }
    report.add_view_errors(&m.view_errors);
    report.line("goal: never left dead, refuted within a probe interval of resuming");
    let (returned, of) = (back.map_or(0, |back| back.count), m.runs.len());
    report.require(returned == of, format_args!("all saw all again in {returned} of {of} runs"));
    report.key("nodes", args.nodes);
    report.key("seconds", args.seconds);
    report.key("profile", args.profile.name());
    report.key("probe_interval_ms", rounded(probe_ms));
    report.key("seed", args.seed);
    report.key("runs", m.runs.iter().map(json_of).collect::<Value>());
    report.key("all_see_all_ms", back.map(|back| back.json()));
    report
}

fn json_of(run: &Run) -> Value {
    json!({
        "paused": run.paused, "suspected_by": run.suspected_by, "held_dead_by": run.dead_for,
        "all_see_all_ms": run.back_ms.map(rounded),
    })
}
