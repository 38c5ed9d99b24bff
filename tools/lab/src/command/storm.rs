//! Measures how long it takes until all members know all others when they join through one seed at the same time. The
//! nodes run in one process, which can be limited to one core: too little processor time must not cause suspicions.

use std::time::Duration;

use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use super::{JOIN_WITHIN, loops, loops_or, millis_of, nodes, or_never, profile, runs, seconds};
use crate::cluster::loops::{Location, Loops};
use crate::figures::{Spread, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::views::ViewErrors;
use crate::watch::Watch;

/// The arguments of `bruit-lab storm`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of nodes in this process
    #[arg(long, default_value_t = 64, value_parser = nodes())]
    nodes: usize,
    /// The number of loops, each with its own thread [default: one for each node]
    #[arg(long, value_parser = loops())]
    loops: Option<usize>,
    /// The number of runs
    #[arg(long, default_value_t = 10, value_parser = runs())]
    runs: usize,
    /// Limit the whole process to one core
    #[arg(long)]
    pin: bool,
    /// How long to observe each cluster after all members see all others, in seconds; a suspicion needs that time to
    /// become a death
    #[arg(long, default_value_t = 5, value_parser = seconds())]
    watch: u64,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
}

/// The result of one run, in which all nodes join at once.
#[derive(Debug)]
struct Run {
    /// The time until all members saw all others, or `None` if that never happened.
    all_ms: Option<f64>,
    /// The time until half of all pairs of members saw each other.
    half_ms: Option<f64>,
    suspicions: u64,
    accusations: u64,
    datagrams: u64,
    kernel_drops: u64,
    view_errors: ViewErrors,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    if args.pin {
        crate::cores::limit_to(0..1)?;
    }
    let progress = Line::direct();
    let run = |number| storm(args, number, &progress);
    let runs = (1..=args.runs).map(run).collect::<Result<Vec<_>, _>>()?;
    Ok(report(args, &machine, &runs))
}

fn storm(args: &Args, number: usize, progress: &Line) -> Result<Run, Failure> {
    let config = Config::new(args.profile);
    let locations = vec![Location::loopback(); args.nodes];
    let mut watch = Watch::new(Loops::start_sharing(&config, locations, loops_or(args.loops, args.nodes, args.nodes))?);
    let began = watch.cluster.began();
    let mut half = None;
    let all = watch.until(JOIN_WITHIN, |views| {
        let (alive, all) = views.pairs_alive();
        progress.show(format_args!("storm {number} of {}: {alive} of {all} pairs see each other", args.runs));
        if half.is_none() && alive * 2 >= all {
            half = Some(began.elapsed());
        }
        alive == all
    })?;
    watch.during(Duration::from_secs(args.watch), |_, _| {})?;
    let view_errors = watch.view_errors()?;
    let sum = |counter| watch.cluster.sum(counter);
    Ok(Run {
        all_ms: all.map(|at| millis_of(at - began)),
        half_ms: half.map(millis_of),
        suspicions: sum("suspicions"),
        accusations: sum("accusations"),
        datagrams: sum("datagrams_sent"),
        kernel_drops: sum("kernel_drops"),
        view_errors,
    })
}

fn report(args: &Args, machine: &Machine, runs: &[Run]) -> Report {
    let cores = if args.pin { "one core" } else { "all cores" };
    let profile = args.profile.name();
    let loops = loops_or(args.loops, args.nodes, args.nodes);
    let title = format!(
        "{} nodes on {loops} loop(s) join through one seed at once, one process, {cores}, profile {profile}",
        args.nodes
    );
    let mut report = Report::new("storm", &title, machine);
    let mut table = Table::new(&[
        "run",
        ">half of pairs",
        ">all see all",
        ">suspicions",
        ">accusations",
        ">false deaths",
        ">datagrams",
        ">kernel drops",
    ]);
    for (run, number) in runs.iter().zip(1..) {
        let counts = [run.suspicions, run.accusations, run.view_errors.deaths, run.datagrams, run.kernel_drops];
        let times = [number.to_string(), or_never(run.half_ms), or_never(run.all_ms)];
        table.text_row(times.into_iter().chain(counts.map(|n| n.to_string())));
    }
    report.table(&table);
    let all = Spread::of(runs.iter().filter_map(|run| run.all_ms));
    let (joined, of) = (all.map_or(0, |all| all.count), runs.len());
    if let Some(all) = all {
        let text = |ms| or_never(Some(ms));
        let (median, min, max) = (text(all.median), text(all.min), text(all.max));
        report.line(&format!("all see all in {joined} of {of} runs: median {median}, least {min}, most {max}"));
    }
    report.line("goal: 64 within 2 s, 200 within 10 s, in every run, also on one core, and nobody declared dead");
    report.require(joined == of, format_args!("all saw all in {joined} of {of} runs"));
    report.add_view_errors(&runs.iter().fold(ViewErrors::default(), |all, run| all.and(&run.view_errors)));
    report.key("nodes", args.nodes);
    report.key("loops", loops);
    report.key("pinned", args.pin);
    report.key("profile", profile);
    report.key("runs", runs.iter().map(json_of).collect::<Value>());
    report.key("all_see_all_ms", all.map(|all| all.json()));
    // This key stays for the programs that read it.
    report.key("memberlist_s", Value::Null);
    report
}

fn json_of(run: &Run) -> Value {
    json!({
        "half_of_pairs_ms": run.half_ms.map(rounded), "all_see_all_ms": run.all_ms.map(rounded),
        "suspicions": run.suspicions, "accusations": run.accusations, "wrong": run.view_errors.json(),
        "datagrams_sent": run.datagrams, "kernel_drops": run.kernel_drops,
    })
}
