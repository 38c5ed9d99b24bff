//! Measures how much memory an agent takes: the resident memory of its process, as the kernel counts it.

use std::path::PathBuf;
use std::time::Duration;

use bruit::Profile;
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::{Value, json};

use super::{JOIN_WITHIN, profile, seconds};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::binary;
use crate::machine::Machine;
use crate::report::Report;
use crate::usage::Status;
use crate::watch::Watch;

/// The arguments of `bruit-lab rss`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents, all in one cluster
    #[arg(long, default_value_t = 1, value_parser = RangedU64ValueParser::<usize>::new().range(1..=100))]
    nodes: usize,
    /// How long the agents run after joining before their memory is read, in seconds
    #[arg(long, default_value_t = 3, value_parser = seconds())]
    seconds: u64,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    profile: Profile,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    bin: Option<PathBuf>,
}

/// The memory of one agent. All sizes but `declared_bytes` are in units of 1,024 bytes.
#[derive(Debug)]
struct Memory {
    resident: u64,
    peak: u64,
    /// The part of the resident memory that belongs to this process alone.
    anonymous: u64,
    /// The part of the resident memory that maps the program's file, which all its processes share.
    file: u64,
    threads: u64,
    /// The number of bytes that the node allocated at its start, according to its own report.
    declared_bytes: u64,
}

pub(super) fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let progress = Line::direct();
    let setup = Setup {
        binary: binary::find(args.bin.as_deref())?,
        profile: args.profile,
        kernel_evidence: true,
        settings: Vec::new(),
    };
    let mut watch = Watch::new(Agents::start(setup, vec![Location::loopback(); args.nodes])?);
    let joined = watch.until(JOIN_WITHIN, |views| views.all_alive())?;
    watch.during(Duration::from_secs(args.seconds), |_, _| progress.show(format_args!("running")))?;
    let memory = (0..args.nodes).map(|member| memory(&watch.cluster, member)).collect::<Result<Vec<_>, _>>()?;
    let mut report = report(args, &machine, &memory);
    report.require(joined.is_some(), "the agents have not joined");
    Ok(report)
}

fn memory(agents: &Agents, member: usize) -> Result<Memory, Failure> {
    // Read the memory before sending any request, because an agent starts a thread and builds documents to answer.
    let status = Status::of(agents.pid(member)?)?;
    let figure = |key| status.figure(key);
    let info = agents.request(member, "info")?;
    Ok(Memory {
        resident: figure("VmRSS")?,
        peak: figure("VmHWM")?,
        anonymous: figure("RssAnon")?,
        file: figure("RssFile")?,
        threads: figure("Threads")?,
        declared_bytes: info["memory_bytes"].as_u64().unwrap_or_default(),
    })
}

fn report(args: &Args, machine: &Machine, memory: &[Memory]) -> Report {
    let title = format!("{} agent process(es), profile {}, default limits", args.nodes, args.profile.name());
    let mut report = Report::new("rss", &title, machine);
    let mut table = Table::new(&[
        "agent",
        ">resident",
        ">at most",
        ">own pages",
        ">program file",
        ">threads",
        ">allocated by the node",
    ]);
    let mb = |bytes: u64| format!("{:.2} MB", bytes as f64 / 1e6);
    for (m, member) in memory.iter().zip(0..) {
        let sizes = [m.resident, m.peak, m.anonymous, m.file].map(|kib| mb(kib * 1_024));
        let rest = [m.threads.to_string(), mb(m.declared_bytes)];
        table.text_row([u64::to_string(&member)].into_iter().chain(sizes).chain(rest));
    }
    report.table(&table);
    report.key("nodes", args.nodes);
    report.key("profile", args.profile.name());
    report.key("agents", memory.iter().map(json_of).collect::<Value>());
    // This key stays for the programs that read it.
    report.key("memberlist_mb", Value::Null);
    report
}

fn json_of(m: &Memory) -> Value {
    json!({
        "resident_bytes": m.resident * 1_024, "resident_max_bytes": m.peak * 1_024,
        "anonymous_bytes": m.anonymous * 1_024, "file_bytes": m.file * 1_024,
        "threads": m.threads, "declared_bytes": m.declared_bytes,
    })
}
