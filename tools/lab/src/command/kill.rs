//! Measures how long it takes until all members know of a crash. One member after another is killed, and restarted when
//! all others know of its crash.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use super::one_by_one::{Measured, Plan, random_member};
use super::{millis_of, nodes, or_never, profile, runs, settling};
use crate::cluster::agents::{self, Agents};
use crate::cluster::loops::{self, Loops};
use crate::cluster::{Cluster, binary};
use crate::figures::{Spread, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::views::Views;
use crate::watch::{TICK, Watch};

/// How long a crash or a restart may stay unknown to some member before the run counts as failed.
const KNOWN_WITHIN: Duration = Duration::from_secs(120);

/// The arguments of `bruit-lab kill`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of nodes
    #[arg(long, default_value_t = 32, value_parser = nodes())]
    nodes: usize,
    /// The number of members to kill, one after the other; each is restarted before the next
    #[arg(long, default_value_t = 20, value_parser = runs())]
    runs: usize,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// Ignore the kernel's reports of closed ports, so that a crash looks like that of a whole host
    #[arg(long)]
    no_evidence: bool,
    /// Use agent processes that are ended by SIGKILL, instead of loops in this process that end without a message
    #[arg(long)]
    processes: bool,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
    /// The seed that determines which members are killed, and at which moments between two probes
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// How soon the members knew of one crash, and of the restart after it.
#[derive(Debug)]
struct Run {
    victim: usize,
    /// The time until the first other member knew of the crash.
    first_ms: Option<f64>,
    /// The time until all other members knew of the crash.
    all_ms: Option<f64>,
    /// The time from the restart until all members saw all others alive.
    back_ms: Option<f64>,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let progress = Line::direct();
    let config = Config { kernel_evidence: !args.no_evidence, ..Config::new(args.profile) };
    let plan = Plan { what: "crash", runs: args.runs, seed: args.seed, probe_interval: config.probe_interval };
    let mut moments = Moments::new(args.runs);
    let measured = if args.processes {
        let binary = binary::find(args.bin.as_deref())?;
        let setup = agents::Setup {
            binary,
            profile: args.profile,
            kernel_evidence: config.kernel_evidence,
            settings: Vec::new(),
        };
        let locations = vec![agents::Location::loopback(); args.nodes];
        plan.carry_out(Agents::start(setup, locations)?, &progress, |watch, rng| {
            crash(watch, &config, &mut moments, rng)
        })?
    } else {
        let locations = vec![loops::Location::loopback(); args.nodes];
        plan.carry_out(Loops::start(&config, locations)?, &progress, |watch, rng| {
            crash(watch, &config, &mut moments, rng)
        })?
    };
    Ok(report(args, &config, &machine, &measured))
}

/// The moments of the crashes within the probe intervals of their victims.
///
/// The time until a crash is noticed depends mostly on this moment. For n runs, the interval is therefore divided into n
/// equal parts, and each part gets one crash, in random order (stratified sampling). All moments are still equally likely,
/// but the median varies less than with independent ones.
#[derive(Debug)]
struct Moments {
    runs: usize,
    /// The parts that have had no crash yet.
    unused: Vec<usize>,
}

impl Moments {
    fn new(runs: usize) -> Self {
        Self { runs, unused: (0..runs).collect() }
    }

    /// Returns the moment of the next crash, as a fraction of the interval. May be called once for each run.
    fn draw(&mut self, rng: &mut Rng) -> f64 {
        let part = self.unused.swap_remove(rng.below(self.unused.len() as u32) as usize);
        let within_part = f64::from(rng.next_u32()) / (f64::from(u32::MAX) + 1.0);
        (part as f64 + within_part) / self.runs as f64
    }
}

/// Waits until a member begins its next probe, but not longer than `limit`.
fn wait_for_probe<C: Cluster>(watch: &mut Watch<C>, member: usize, limit: Duration) -> Result<(), Failure> {
    let (began, before) = (Instant::now(), watch.cluster.probes(member)?);
    while watch.cluster.probes(member)? == before && began.elapsed() < limit {
        watch.during(TICK, |_, _| {})?;
    }
    Ok(())
}

fn crash<C: Cluster>(
    watch: &mut Watch<C>,
    config: &Config,
    moments: &mut Moments,
    rng: &mut Rng,
) -> Result<Run, Failure> {
    let victim = random_member(watch, rng);
    wait_for_probe(watch, victim, config.probe_interval * 2)?;
    watch.during(config.probe_interval.mul_f64(moments.draw(rng)), |_, _| {})?;
    let killed = Instant::now();
    watch.cluster.crash(victim)?;
    watch.views.on_crash(victim);
    let since = |at: Option<Instant>, from: Instant| at.map(|at| millis_of(at.saturating_duration_since(from)));
    let first = watch.until(KNOWN_WITHIN, |views| views.count_seeing_down(victim) > 0)?;
    let all = watch.until(KNOWN_WITHIN, |views| views.all_see_down(victim))?;
    let restarted = Instant::now();
    watch.cluster.restart(victim)?;
    watch.views.on_start(victim);
    let back = watch.until(KNOWN_WITHIN, Views::all_alive)?;
    watch.during(settling(config.probe_interval), |_, _| {})?;
    Ok(Run { victim, first_ms: since(first, killed), all_ms: since(all, killed), back_ms: since(back, restarted) })
}

fn report(args: &Args, config: &Config, machine: &Machine, m: &Measured<Run>) -> Report {
    let how = if args.processes { "agents, SIGKILL" } else { "loops in one process, ended without a message" };
    let evidence = if args.no_evidence { "off" } else { "on" };
    let probe_s = config.probe_interval.as_secs_f64();
    let title = format!(
        "crash of one of {} on loopback ({how}), profile {} (probe interval {probe_s} s), kernel evidence {evidence}",
        args.nodes,
        args.profile.name(),
    );
    let mut report = Report::new("kill", &title, machine);
    let mut table = Table::new(&["run", ">killed", ">first knows", ">all know", ">restarted, all see all"]);
    for (run, number) in m.runs.iter().zip(1..) {
        let times = [run.first_ms, run.all_ms, run.back_ms].map(or_never);
        table.text_row([number.to_string(), run.victim.to_string()].into_iter().chain(times));
    }
    report.table(&table);
    let spread = |of: fn(&Run) -> Option<f64>| Spread::of(m.runs.iter().filter_map(of));
    let (first, all, back) = (spread(|run| run.first_ms), spread(|run| run.all_ms), spread(|run| run.back_ms));
    let mut table = Table::new(&["", ">median", ">least", ">most"]);
    for (what, spread) in [("first knows", first), ("all know", all), ("restarted, all see all", back)] {
        let times = [spread.map(|s| s.median), spread.map(|s| s.min), spread.map(|s| s.max)].map(or_never);
        table.text_row([what.to_owned()].into_iter().chain(times));
    }
    report.table(&table);
    report.add_view_errors(&m.view_errors);
    report.line("goal: 32 nodes with evidence: median at most 350 ms");
    report.line(&format!("read from each node's events, every {} ms at the latest", TICK.as_millis()));
    let (known, of) = (all.map_or(0, |all| all.count), m.runs.len());
    report.require(known == of, format_args!("all knew in {known} of {of} runs"));
    let returned = back.map_or(0, |back| back.count);
    report.require(returned == of, format_args!("all saw all after the restart in {returned} of {of} runs"));
    report.key("nodes", args.nodes);
    report.key("processes", args.processes);
    report.key("profile", args.profile.name());
    report.key("probe_interval_ms", rounded(millis_of(config.probe_interval)));
    report.key("kernel_evidence", config.kernel_evidence);
    report.key("seed", args.seed);
    report.key("runs", m.runs.iter().map(json_of).collect::<Value>());
    report.key("first_knows_ms", first.map(|first| first.json()));
    report.key("all_know_ms", all.map(|all| all.json()));
    report.key("back_ms", back.map(|back| back.json()));
    // This key stays for the programs that read it.
    report.key("memberlist_s", Value::Null);
    report
}

fn json_of(run: &Run) -> Value {
    let (first, all, back) = (run.first_ms.map(rounded), run.all_ms.map(rounded), run.back_ms.map(rounded));
    json!({ "killed": run.victim, "first_knows_ms": first, "all_know_ms": all, "back_ms": back })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_the_interval_gets_one_crash() {
        for runs in [1, 2, 50] {
            let (mut moments, mut rng) = (Moments::new(runs), Rng::from_seed(1));
            let mut parts: Vec<usize> = (0..runs).map(|_| (moments.draw(&mut rng) * runs as f64) as usize).collect();
            assert!(runs < 50 || !parts.is_sorted(), "the order is random");
            parts.sort_unstable();
            assert!(parts.into_iter().eq(0..runs), "{runs} runs");
        }
    }

    #[test]
    fn a_single_crash_can_come_at_any_moment() {
        let (mut tenths, mut rng) = ([0; 10], Rng::from_seed(1));
        for _ in 0..10_000 {
            tenths[(Moments::new(1).draw(&mut rng) * 10.0) as usize] += 1;
        }
        assert!(tenths.iter().all(|count| (900..1_100).contains(count)), "{tenths:?}");
    }
}
