//! Measures how soon a new member holds the whole replicated state. All other members write their keys. Then a node
//! without any state joins, several times.

use std::time::{Duration, Instant};

use bruit::net::Handle;
use bruit::{Class, Config, Limits, Phase, Profile, Write};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::{Table, three_digits};
use bruit_agent::terminal::progress::Line;
use serde_json::{Value, json};

use super::{join_all, millis_of, nodes, or_never, profile, runs, settling};
use crate::cluster::Cluster;
use crate::cluster::loops::{Location, Loops};
use crate::figures::{Spread, rounded};
use crate::machine::Machine;
use crate::report::Report;
use crate::watch::Watch;

/// The lengths of each value and of each key, such as `key00000`, in bytes.
const VALUE: usize = 64;
const KEY: usize = 8;
/// How long the new member may take to receive all keys before the run counts as failed.
const HELD_WITHIN: Duration = Duration::from_secs(30);
/// The pause between two checks of how many keys the new member holds.
const CHECK_EVERY: Duration = Duration::from_millis(1);
/// How long the members may take to exchange the keys that they write at the beginning. After that the measurement
/// gives up.
const WRITTEN_WITHIN: Duration = Duration::from_secs(60);

/// The arguments of `bruit-lab newcomer`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of nodes in this process, including the new one
    #[arg(long, default_value_t = 51, value_parser = nodes())]
    nodes: usize,
    /// The number of keys that each of the other nodes writes
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    keys: u32,
    /// The number of joins to measure
    #[arg(long, default_value_t = 10, value_parser = runs())]
    runs: usize,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
}

/// The result of one join.
#[derive(Debug)]
struct Run {
    /// The time from the start of the node until it was a member and held all keys.
    held_ms: Option<f64>,
    /// The bytes that the node sent and received until it held all keys.
    bytes: u64,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let config = Config::new(args.profile);
    let total = args.keys as usize * (args.nodes - 1);
    let members = u32::try_from(args.nodes).map_err(Failure::doing("counting the members"))?;
    let all = u32::try_from(total).map_err(Failure::doing("counting the keys"))?;
    let bytes = u32::try_from(total * (KEY + VALUE)).map_err(Failure::doing("counting the bytes"))?;
    // Allow a quarter more keys and bytes than the members write.
    let limits = Limits { state_keys: all + all / 4, state_bytes: bytes + bytes / 4, ..Loops::limits(members) };
    let progress = Line::direct();
    let mut watch =
        Watch::new(Loops::start_with(&config, &limits, vec![Location::loopback(); args.nodes], args.nodes)?);
    join_all(&mut watch, settling(config.probe_interval), &progress)?;
    let writers: Vec<Handle> = watch.cluster.handles().take(args.nodes - 1).cloned().collect();
    write(&writers, args.keys)?;
    progress.show(format_args!("writing {total} keys"));
    let began = Instant::now();
    while !writers.iter().all(|handle| holds(handle, total)) {
        if began.elapsed() > WRITTEN_WITHIN {
            return Err(Failure::because(format_args!(
                "not all members hold the {total} keys after {} s",
                WRITTEN_WITHIN.as_secs()
            )));
        }
        watch.during(Duration::from_millis(100), |_, _| {})?;
    }
    watch.during(settling(config.probe_interval), |_, _| {})?;
    let mut runs = Vec::new();
    for run in 1..=args.runs {
        progress.show(format_args!("join {run} of {}", args.runs));
        watch.cluster.crash(args.nodes - 1)?;
        watch.during(config.probe_interval * 2, |_, _| {})?;
        runs.push(join(&mut watch, total)?);
    }
    Ok(report(args, &machine, (total, bytes), &runs))
}

fn write(writers: &[Handle], keys: u32) -> Result<(), Failure> {
    for handle in writers {
        for n in 0..keys {
            let key = format!("key{n:05}");
            let (key, value) = (key.as_bytes(), Some(&[b'v'; VALUE][..]));
            let write = Write { key, value, class: Class::Bulk, durable: false, ttl: None };
            handle.write(&write).map_err(Failure::doing("writing a key"))?;
        }
    }
    Ok(())
}

fn holds(handle: &Handle, keys: usize) -> bool {
    let info = handle.info();
    let held = info.limits.iter().find(|usage| usage.name == "state_keys").map_or(0, |usage| usage.used as usize);
    info.phase == Phase::Joined && held >= keys
}

/// Restarts the last member, and waits until it holds all keys.
fn join(watch: &mut Watch<Loops>, total: usize) -> Result<Run, Failure> {
    let member = watch.cluster.members() - 1;
    let began = Instant::now();
    watch.cluster.restart(member)?;
    let newcomer = watch.cluster.handles().last().cloned().ok_or_else(|| Failure::because("no member is running"))?;
    let mut held_ms = None;
    while held_ms.is_none() && began.elapsed() < HELD_WITHIN {
        std::thread::sleep(CHECK_EVERY);
        held_ms = holds(&newcomer, total).then(|| millis_of(began.elapsed()));
    }
    let stats = newcomer.stats();
    let of = |name| stats.counters.iter().find(|(counter, _)| *counter == name).map_or(0, |(_, n)| *n);
    Ok(Run { held_ms, bytes: of("bytes_received") + of("bytes_sent") })
}

fn report(args: &Args, machine: &Machine, (total, own): (usize, u32), runs: &[Run]) -> Report {
    let title = format!(
        "a newcomer to {} nodes with {} keys of {KEY} + {VALUE} bytes each, on loopback, one process, profile {}",
        args.nodes - 1,
        args.keys,
        args.profile.name()
    );
    let mut report = Report::new("newcomer", &title, machine);
    let mut table = Table::new(&["run", ">time to hold all keys", ">bytes", ">times the state"]);
    let times = |bytes: u64| bytes as f64 / f64::from(own);
    for (run, number) in runs.iter().zip(1..) {
        table.text_row([
            i32::to_string(&number),
            or_never(run.held_ms),
            run.bytes.to_string(),
            three_digits(times(run.bytes)),
        ]);
    }
    report.table(&table);
    let held = Spread::of(runs.iter().filter_map(|run| run.held_ms));
    let bytes = runs.iter().map(|run| run.bytes).max().unwrap_or(0);
    if let Some(held) = held {
        let [median, most] = [held.median, held.max].map(|ms| or_never(Some(ms)));
        report.line(&format!(
            "median {median}, most {most}; at most {} times the {own} bytes of keys and values",
            three_digits(times(bytes))
        ));
    }
    report.line("goal: 10,000 keys within 1 s, for at most 1.3 times the state");
    let came = runs.iter().filter(|run| run.held_ms.is_some()).count();
    report.require(came == runs.len(), format_args!("{came} of {} held all {total} keys", runs.len()));
    report.key("nodes", args.nodes);
    report.key("profile", args.profile.name());
    report.key("keys", total);
    report.key("state_bytes", own);
    let one = |run: &Run| json!({ "held_ms": run.held_ms.map(rounded), "bytes": run.bytes });
    report.key("runs", runs.iter().map(one).collect::<Value>());
    report.key("held_ms", held.map(|held| held.json()));
    report.key("times_the_state", rounded(times(bytes)));
    report
}
