//! Measures how soon all members have a rumor. An urgent rumor is forwarded at once by every member. For comparison,
//! its publisher also publishes a normal rumor, which travels in gossip rounds only.

use std::time::Duration;

use bruit::internals::Rng;
use bruit::net::Handle;
use bruit::{Class, Config, Order, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, three_digits};
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use super::{join_all, loops, loops_or, millis_of, nodes, or_never, profile, runs, settling};
use crate::cluster::Cluster;
use crate::cluster::loops::{Location, Loops};
use crate::figures::{Spread, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::rumor_spread::{BYTES, CHECK_EVERY, RumorSpread};
use crate::views::ViewErrors;
use crate::watch::Watch;

/// How long a rumor may take to reach all members before the run counts as failed.
const HEARD_WITHIN: Duration = Duration::from_secs(30);
/// After this many gossip intervals, no member sends a rumor any more, even in the largest possible cluster.
const ROUNDS_MAX: u32 = 20;
/// The compared classes: an urgent rumor, and a normal one, which travels in rounds only.
const CLASSES: [Class; 2] = [Class::Urgent, Class::Normal];

/// The arguments of `bruit-lab rumor`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of nodes in this process
    #[arg(long, default_value_t = 100, value_parser = nodes())]
    nodes: usize,
    /// The number of loops, each with its own thread [default: one for each node]
    #[arg(long, value_parser = loops())]
    loops: Option<usize>,
    /// The number of rumors of each class, one after the other
    #[arg(long, default_value_t = 50, value_parser = runs())]
    runs: usize,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// The seed that determines which members publish, and at which moments between two gossip rounds
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// How soon one rumor reached the members, and how many copies of it arrived.
#[derive(Debug)]
struct Run {
    half_ms: Option<f64>,
    /// The time until all members had the rumor, or `None` if some of them never received it.
    all_ms: Option<f64>,
    hops: u8,
    /// How many copies of the rumor arrived at all members together, divided by the number of members other than the
    /// publisher.
    copies: f64,
    strays: u64,
}

/// The results of all runs.
struct Measured {
    origins: Vec<usize>,
    runs: [Vec<Run>; CLASSES.len()],
    view_errors: ViewErrors,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let config = Config::new(args.profile);
    let measured = measure(args, &config)?;
    Ok(report(args, &config, &machine, &measured))
}

fn measure(args: &Args, config: &Config) -> Result<Measured, Failure> {
    let progress = Line::direct();
    let locations = vec![Location::loopback(); args.nodes];
    let mut watch = Watch::new(Loops::start_sharing(config, locations, loops_or(args.loops, args.nodes, args.nodes))?);
    let handles: Vec<Handle> = watch.cluster.handles().cloned().collect();
    for handle in &handles {
        handle.subscribe(None, Order::Arrival).map_err(Failure::doing("subscribing"))?;
    }
    join_all(&mut watch, settling(config.probe_interval), &progress)?;
    let mut rng = Rng::from_seed(args.seed);
    let (mut origins, mut runs) = (Vec::new(), [const { Vec::new() }; CLASSES.len()]);
    let mut numbers = 0..;
    for run in 1..=args.runs {
        let origin = rng.below(u32::try_from(args.nodes).unwrap_or(u32::MAX)) as usize;
        progress.show(format_args!("rumor {run} of {}", args.runs));
        for ((class, runs), number) in CLASSES.into_iter().zip(&mut runs).zip(&mut numbers) {
            let micros = u32::try_from(config.gossip_interval.as_micros()).unwrap_or(u32::MAX);
            watch.during(Duration::from_micros(rng.below(micros).into()), |_, _| {})?;
            runs.push(spread(&mut watch, &handles, config, (origin, class, number))?);
        }
        origins.push(origin);
    }
    Ok(Measured { origins, runs, view_errors: watch.view_errors()? })
}

/// Publishes one rumor and waits until no member sends it any more.
fn spread(
    watch: &mut Watch<Loops>,
    handles: &[Handle],
    config: &Config,
    (origin, class, number): (usize, Class, u64),
) -> Result<Run, Failure> {
    let copies = |loops: &Loops| loops.sum("rumors_new") + loops.sum("rumors_known");
    let before = copies(&watch.cluster);
    let mut rumor_spread = RumorSpread::publish(handles, origin, class, number)?;
    rumor_spread.watch(handles, HEARD_WITHIN)?;
    watch.during(config.gossip_interval * ROUNDS_MAX, |_, _| {})?;
    rumor_spread.finish(handles);
    let members = watch.cluster.members();
    let after = |members| rumor_spread.after(members).map(millis_of);
    Ok(Run {
        half_ms: after(members.div_ceil(2)),
        all_ms: after(members),
        hops: rumor_spread.hops,
        copies: (copies(&watch.cluster) - before) as f64 / (members - 1) as f64,
        strays: rumor_spread.strays,
    })
}

fn report(args: &Args, config: &Config, machine: &Machine, m: &Measured) -> Report {
    let loops = loops_or(args.loops, args.nodes, args.nodes);
    let title = format!(
        "rumors of {BYTES} bytes among {} nodes on {loops} loop(s) on loopback, one process, profile {}",
        args.nodes,
        args.profile.name()
    );
    let mut report = Report::new("rumor", &title, machine);
    let mut table = Table::new(&["run", ">from", ">half have it", ">all have it", ">by rounds: half", ">all"]);
    let [urgent, rounds] = &m.runs;
    for (((u, r), origin), number) in urgent.iter().zip(rounds).zip(&m.origins).zip(1..) {
        let times = [u.half_ms, u.all_ms, r.half_ms, r.all_ms].map(or_never);
        table.text_row([i32::to_string(&number), origin.to_string()].into_iter().chain(times));
    }
    report.table(&table);
    let sums = [Summary::of(urgent), Summary::of(rounds)];
    report.table(&summary_table(&sums));
    let interval = millis_of(config.gossip_interval);
    let ratio = match sums.map(|sum| sum.all) {
        [Some(urgent), Some(rounds)] => Some(rounds.median / urgent.median),
        [None, _] | [_, None] => None,
    };
    if let Some(ratio) = ratio {
        let ratio = three_digits(ratio);
        report.line(&format!(
            "by rounds, one every {interval} ms, it takes {ratio} times as long (medians, all have it)"
        ));
    }
    report.line("goal: 100 nodes on two cores have an urgent one within 10 ms (median)");
    report.line(&format!("read by one thread, every {} us and a wake-up at the latest", CHECK_EVERY.as_micros()));
    for (name, runs) in [("urgent", urgent), ("normal", rounds)] {
        let (came, of) = (runs.iter().filter(|run| run.all_ms.is_some()).count(), runs.len());
        report.require(came == of, format_args!("all had the {name} rumor in {came} of {of} runs"));
        let strays: u64 = runs.iter().map(|run| run.strays).sum();
        report.require(
            strays == 0,
            format_args!("{strays} deliveries in addition to one of each {name} rumor to each member"),
        );
    }
    report.add_view_errors(&m.view_errors);
    report.key("nodes", args.nodes);
    report.key("loops", loops);
    report.key("profile", args.profile.name());
    report.key("gossip_interval_ms", rounded(interval));
    report.key("seed", args.seed);
    report.key("payload_bytes", BYTES);
    let pairs = urgent.iter().zip(rounds).zip(&m.origins);
    let pair =
        |((u, r), origin): ((&Run, &Run), &usize)| json!({ "from": origin, "urgent": u.json(), "rounds": r.json() });
    report.key("runs", pairs.map(pair).collect::<Value>());
    report.key("urgent", sums[0].json());
    report.key("rounds", sums[1].json());
    report.key("times_as_long_by_rounds", ratio.map(rounded));
    report
}

fn summary_table(sums: &[Summary; CLASSES.len()]) -> Table {
    let mut table = Table::new(&["all have it", ">median", ">least", ">most", ">hops at most", ">copies a node"]);
    for (what, sum) in ["urgent, by eager push", "normal, by gossip rounds alone"].into_iter().zip(sums) {
        let times = [sum.all.map(|s| s.median), sum.all.map(|s| s.min), sum.all.map(|s| s.max)].map(or_never);
        let counts = [sum.hops.to_string(), format!("{:.2}", sum.copies)];
        table.text_row([what.to_owned()].into_iter().chain(times).chain(counts));
    }
    table
}

/// The summary of the runs with rumors of one class, such as urgent.
#[derive(Clone, Copy)]
struct Summary {
    all: Option<Spread>,
    hops: u8,
    copies: f64,
}

impl Summary {
    fn of(runs: &[Run]) -> Self {
        Self {
            all: Spread::of(runs.iter().filter_map(|run| run.all_ms)),
            hops: runs.iter().map(|run| run.hops).max().unwrap_or(0),
            copies: runs.iter().map(|run| run.copies).sum::<f64>() / runs.len() as f64,
        }
    }

    fn json(&self) -> Value {
        let all = self.all.map(|all| all.json());
        json!({ "all_have_it_ms": all, "hops_max": self.hops, "copies_per_node": rounded(self.copies) })
    }
}

impl Run {
    fn json(&self) -> Value {
        let (half, all) = (self.half_ms.map(rounded), self.all_ms.map(rounded));
        json!({ "half_have_it_ms": half, "all_have_it_ms": all, "hops": self.hops, "copies_per_node": rounded(self.copies) })
    }
}
