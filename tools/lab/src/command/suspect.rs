//! Measures fast suspicion with real agents that encrypt: the cost and the false suspicions of a quiet cluster, and the
//! time from SIGSTOP until all others suspect an agent.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bruit::wire::State;
use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::progress::Line;
use nix::sys::signal::Signal;

use super::strangers::make_key;
use super::{join_all, millis_of, nodes, or_never, runs, seconds, settling};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::binary;
use crate::figures::{Spread, rounded};
use crate::folder::Folder;
use crate::machine::Machine;
use crate::report::Report;
use crate::usage;
use crate::views::{ViewChange, ViewReport};
use crate::watch::Watch;

/// How long each agent is stopped, and how long the others are observed after that. It is below `pause_to_forgive`.
const STOPPED: Duration = Duration::from_millis(600);

/// The arguments of `bruit-lab suspect`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents
    #[arg(long, default_value_t = 16, value_parser = nodes())]
    nodes: usize,
    /// How long the quiet cluster is observed, in seconds
    #[arg(long, default_value_t = 60, value_parser = seconds())]
    seconds: u64,
    /// The number of agents to stop, one after the other. Each is stopped at most once
    #[arg(long, default_value_t = 16, value_parser = runs())]
    runs: usize,
    /// The real-time priority of the agents, or 0 for none
    #[arg(long, default_value_t = 0, value_name = "N")]
    realtime_priority: u32,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

/// The results of observing the quiet cluster.
struct Quiet {
    /// The processor time of each agent, in percent of a core. `None` if the kernel does not report it.
    core_percent: Option<Spread>,
    /// How often any agent came under suspicion, however many others suspected it.
    suspicions: u64,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let (machine, progress) = (Machine::describe(), Line::direct());
    let binary = binary::find(args.bin.as_deref())?;
    let folder = Folder::make("lab-keys")?;
    let settings = vec![
        ("BRUIT_KEY_FILE", make_key(&binary, &folder.path().join("key"), &[])?.0),
        ("BRUIT_FAST_SUSPICION", true.to_string()),
        ("BRUIT_REALTIME_PRIORITY", args.realtime_priority.to_string()),
    ];
    let setup = Setup { binary, profile: Profile::Lan, kernel_evidence: true, settings };
    let mut watch = Watch::new(Agents::start(setup, vec![Location::loopback(); args.nodes])?);
    join_all(&mut watch, settling(Config::default().probe_interval), &progress)?;
    progress.show(format_args!("watching the quiet cluster for {} s", args.seconds));
    let quiet = watch_quiet(&mut watch, args)?;
    let mut stops = Vec::new();
    for member in 0..args.runs.min(args.nodes) {
        progress.show(format_args!("stopping agent {member}"));
        stops.push(stop(&mut watch, member, args.nodes - 1)?);
    }
    let mut report = report(args, &machine, &quiet, &stops);
    report.add_view_errors(&watch.view_errors()?);
    Ok(report)
}

fn watch_quiet(watch: &mut Watch<Agents>, args: &Args) -> Result<Quiet, Failure> {
    let pids = (0..args.nodes).map(|member| watch.cluster.pid(member)).collect::<Result<Vec<_>, _>>()?;
    let (began, before) = (Instant::now(), pids.iter().map(|pid| usage::of_process(*pid)).collect::<Vec<_>>());
    let (mut is_suspected, mut suspicions) = (vec![false; args.nodes], 0);
    watch.during(Duration::from_secs(args.seconds), |views, report| {
        if let ViewChange::State(of, _) = report.change {
            let by_any = (0..args.nodes).any(|by| views.state(by, of) == Some(State::Suspect));
            suspicions += u64::from(by_any && !is_suspected[of]);
            is_suspected[of] = by_any;
        }
    })?;
    let percent = |(pid, before): (&u32, Duration)| {
        let used = usage::of_process(*pid).saturating_sub(before);
        (!before.is_zero()).then(|| used.div_duration_f64(began.elapsed()) * 100.0)
    };
    Ok(Quiet { core_percent: Spread::of(pids.iter().zip(before).filter_map(percent)), suspicions })
}

/// Stops an agent and continues it. Returns the milliseconds until all `others` suspect it, and until all take it back.
fn stop(watch: &mut Watch<Agents>, member: usize, others: usize) -> Result<[Option<f64>; 2], Failure> {
    let until_all_see = |watch: &mut Watch<Agents>, signal, state| {
        let (began, mut seen) = (Instant::now(), BTreeMap::new());
        watch.cluster.signal(member, signal)?;
        watch.during(STOPPED, |_, ViewReport { at, by, change }| {
            if by != member && change == ViewChange::State(member, Some(state)) {
                seen.entry(by).or_insert(at);
            }
        })?;
        let last = seen.values().max().filter(|_| seen.len() == others);
        Ok::<_, Failure>(last.map(|at| millis_of(at.saturating_duration_since(began))))
    };
    watch.views.on_pause(member);
    let suspected = until_all_see(watch, Signal::SIGSTOP, State::Suspect)?;
    let refuted = until_all_see(watch, Signal::SIGCONT, State::Alive)?;
    watch.views.on_resume(member);
    Ok([suspected, refuted])
}

fn report(args: &Args, machine: &Machine, quiet: &Quiet, stops: &[[Option<f64>; 2]]) -> Report {
    let title = format!("{} agents on loopback with fast suspicion, encrypted", args.nodes);
    let mut report = Report::new("suspect", &title, machine);
    let kinds = [("all suspect, after SIGSTOP", "suspected_ms"), ("all take it back, after SIGCONT", "refuted_ms")];
    for (nth, (name, key)) in kinds.into_iter().enumerate() {
        let times = Spread::of(stops.iter().filter_map(|stop| stop[nth]));
        let [median, most] = [times.map(|times| times.median), times.map(|times| times.max)].map(or_never);
        let (count, of, limit) = (times.map_or(0, |times| times.count), stops.len(), STOPPED.as_millis());
        report.line(&format!("{name}: median {median}, most {most}; within {limit} ms in {count} of {of} runs"));
        report.key(key, times.map(|times| times.json()));
    }
    if let Some(Spread { median, max, .. }) = quiet.core_percent {
        report.line(&format!("processor time of a quiet agent: median {median:.2} % of a core, most {max:.2} %"));
    }
    let per_hour = quiet.suspicions as f64 * 3_600.0 / args.seconds as f64;
    report
        .line(&format!("false suspicions: {} in {} s, which is {per_hour:.0} an hour", quiet.suspicions, args.seconds));
    report.line("goal: all suspect within 100 ms, for at most 2 % of a core");
    report.key("nodes", args.nodes);
    report.key("seconds", args.seconds);
    report.key("runs", stops.len());
    report.key("core_percent", quiet.core_percent.map(|percent| percent.json()));
    report.key("false_suspicions", quiet.suspicions);
    report.key("false_suspicions_per_hour", rounded(per_hour));
    report
}
