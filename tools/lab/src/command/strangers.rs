//! Sends an agent of a sealed cluster datagrams from strangers: everybody who can reach its port, but has no key. None of
//! them may change anything, and the agent must go on with its work.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bruit::internals::Rng;
use bruit::seal::{Key, Keyring};
use bruit::{Config, Profile};
use bruit_agent::terminal::failure::Failure;
use bruit_agent::terminal::output::Table;
use bruit_agent::terminal::progress::Line;
use clap::builder::RangedU64ValueParser;
use serde_json::{Value, json};

use super::{JOIN_WITHIN, join_all, profile, settling};
use crate::cluster::agents::{Agents, Location, Setup};
use crate::cluster::{LABEL, binary};
use crate::figures::rounded;
use crate::folder::Folder;
use crate::guest::Guest;
use crate::interrupt;
use crate::machine::Machine;
use crate::process::{command, output};
use crate::report::Report;
use crate::usage::Status;
use crate::views::ViewErrors;
use crate::watch::Watch;

/// How long a member's datagrams are recorded.
const RECORD: Duration = Duration::from_secs(2);
/// The strangers have this many addresses.
const ADDRESSES: u8 = 64;
/// The strangers send this many datagrams, and then wait until the agent has read them. More would overflow its socket,
/// and the kernel would drop them, and those of members too.
const BATCH: u64 = 1_000;
/// How long the strangers wait for the agent to read a batch.
const READ_WITHIN: Duration = Duration::from_secs(10);
/// How much the resident memory of the agent may grow: by what it had not used before, but has had from its start.
const GROWTH_KIB: u64 = 1_024;
/// The longest random datagram.
const RANDOM_LEN: u32 = 1_500;

/// The arguments of `bruit-lab strangers`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct Args {
    /// The number of agents, all in one cluster
    #[arg(long, default_value_t = 8, value_parser = RangedU64ValueParser::<usize>::new().range(2..=100))]
    pub nodes: usize,
    /// How many datagrams the strangers send
    #[arg(long, default_value_t = 1_000_000, value_parser = RangedU64ValueParser::<u64>::new().range(1_000..=1_000_000_000))]
    pub datagrams: u64,
    /// The profile that provides the protocol's parameters: lan, wan or local
    #[arg(long, default_value = "lan", value_parser = profile)]
    pub profile: Profile,
    /// The program `bruit` [default: the one beside this program]
    #[arg(long, value_name = "PATH")]
    pub bin: Option<PathBuf>,
}

/// How the strangers make a datagram. They take turns.
#[derive(Clone, Copy, Debug)]
enum Kind {
    /// Random bytes.
    Random,
    /// The beginning of a recorded datagram.
    Shortened,
    /// A recorded datagram in which one bit is changed: each bit of each datagram in turn.
    Changed,
    /// A recorded datagram as it was.
    Repeated,
    /// A datagram from a member of another cluster, which has another key.
    Foreign,
}

const KINDS: [(Kind, &str); 5] = [
    (Kind::Random, "random bytes"),
    (Kind::Shortened, "recorded, and shortened"),
    (Kind::Changed, "recorded, with one bit changed"),
    (Kind::Repeated, "recorded, and repeated"),
    (Kind::Foreign, "of another cluster"),
];

/// Makes the datagrams of the strangers.
struct Strangers {
    recorded: Vec<Vec<u8>>,
    foreign: Vec<Vec<u8>>,
    rng: Rng,
    /// The datagram of `recorded` whose bits are changed, and the next bit.
    next_bit: (usize, usize),
}

impl Strangers {
    fn write(&mut self, kind: Kind, out: &mut Vec<u8>) {
        out.clear();
        let any = |of: &[Vec<u8>], rng: &mut Rng| rng.below(of.len() as u32) as usize;
        match kind {
            Kind::Random => {
                let len = self.rng.below(RANDOM_LEN) as usize;
                while out.len() < len {
                    out.extend(self.rng.next_u64().to_le_bytes());
                }
                out.truncate(len);
            }
            Kind::Shortened => {
                let whole = &self.recorded[any(&self.recorded, &mut self.rng)];
                out.extend(&whole[..self.rng.below(whole.len() as u32) as usize]);
            }
            Kind::Changed => {
                let (at, bit) = self.next_bit;
                out.extend(&self.recorded[at]);
                out[bit / 8] ^= 1 << (bit % 8);
                self.next_bit =
                    if bit + 1 < out.len() * 8 { (at, bit + 1) } else { ((at + 1) % self.recorded.len(), 0) };
            }
            Kind::Repeated => out.extend(&self.recorded[any(&self.recorded, &mut self.rng)]),
            Kind::Foreign => out.extend(&self.foreign[any(&self.foreign, &mut self.rng)]),
        }
    }
}

/// The answers of one agent about itself.
#[derive(Debug)]
struct Reading {
    /// The fingerprints of its members and of its replicated state.
    fingerprints: Value,
    resident_kib: u64,
    allocations: u64,
    cpu: Duration,
    received: u64,
    overflowed: u64,
    /// The number of datagrams that it has dropped for each reason.
    drops: BTreeMap<String, u64>,
}

impl Reading {
    fn of(agents: &Agents, member: usize) -> Result<Self, Failure> {
        let (info, stat) = (agents.request(member, "info")?, agents.request(member, "stat")?);
        let count = |value: &Value| value.as_u64().unwrap_or_default();
        let seals = stat["counters"].as_object().into_iter().flatten().filter(|(name, _)| name.starts_with("seal_"));
        let drops = stat["drops"].as_object().into_iter().flatten().chain(seals);
        Ok(Self {
            fingerprints: info["fingerprints"].clone(),
            resident_kib: Status::of(agents.pid(member)?)?.figure("VmRSS")?,
            allocations: count(&info["allocations_after_start"]),
            cpu: Duration::from_micros(count(&stat["cpu_us"])),
            received: count(&stat["io"]["received"]),
            overflowed: count(&stat["io"]["kernel_drops"]),
            drops: drops.map(|(reason, n)| (reason.clone(), count(n))).collect(),
        })
    }
}

/// The results of the measurement.
#[derive(Debug)]
struct Measured {
    sent: u64,
    before: Reading,
    after: Reading,
    /// The numbers of all agents whose members or state are not as before.
    changed: Vec<usize>,
    view_errors: ViewErrors,
}

/// Runs the measurement.
///
/// # Errors
/// If the agents do not start or do not answer, or on Ctrl-C.
pub fn run(args: &Args) -> Result<Report, Failure> {
    let machine = Machine::describe();
    let measured = measure(args)?;
    Ok(report(args, &machine, &measured))
}

fn measure(args: &Args) -> Result<Measured, Failure> {
    let progress = Line::direct();
    let config = Config::new(args.profile);
    let binary = binary::find(args.bin.as_deref())?;
    let folder = Folder::make("lab-keys")?;
    let (file, keys) = make_key(&binary, &folder.path().join("own"), &[])?;
    let (_, other_keys) = make_key(&binary, &folder.path().join("other"), &["--beside", &file])?;
    let settings = vec![("BRUIT_KEY_FILE", file)];
    let setup = Setup { binary, profile: args.profile, kernel_evidence: true, settings };
    let mut watch = Watch::new(Agents::start(setup, vec![Location::loopback(); args.nodes])?);
    join_all(&mut watch, Duration::ZERO, &progress)?;

    let to: SocketAddr = watch.cluster.addr(0)?.parse().map_err(Failure::doing("reading an agent's address"))?;
    progress.show(format_args!("recording a member for {} s", RECORD.as_secs()));
    let foreign = Guest::new("another", &config, other_keys, to)?.record(RECORD);
    let mut guest = Guest::new(LABEL, &config, keys, to)?;
    if !guest.joins(JOIN_WITHIN) || foreign.is_empty() {
        return Err(Failure::because("the member to record has not joined"));
    }
    let recorded = guest.record(RECORD);
    let mut strangers = Strangers { recorded, foreign, rng: Rng::from_seed(1), next_bit: (0, 0) };
    let ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // The guest stays, so that the repeated datagrams are those of a living member.
        scope.spawn(|| guest.run(&ended));
        let measured = trouble(args, &mut watch, to, &mut strangers, &progress, settling(config.probe_interval));
        ended.store(true, Ordering::Relaxed);
        measured
    })
}

/// Makes a file with a new key, and returns its path and the key. `options` are those of `bruit keygen`.
pub(super) fn make_key(binary: &Path, file: &Path, options: &[&str]) -> Result<(String, Keyring), Failure> {
    output(command(None, binary).arg("keygen").arg(file).args(options)).map_err(Failure::doing("making a key"))?;
    let text = fs::read_to_string(file).map_err(Failure::doing(file.display()))?;
    let key: Key = text.lines().last().unwrap_or_default().parse().map_err(Failure::doing(file.display()))?;
    Ok((file.display().to_string(), Keyring::new([key]).map_err(Failure::doing(file.display()))?))
}

/// Lets the strangers send, and reads the agents before and after.
fn trouble(
    args: &Args,
    watch: &mut Watch<Agents>,
    to: SocketAddr,
    strangers: &mut Strangers,
    progress: &Line,
    settle: Duration,
) -> Result<Measured, Failure> {
    let bind = |n| UdpSocket::bind((Ipv4Addr::new(127, 0, n, 1), 0)).map_err(Failure::doing("making sockets"));
    let sockets = (1..=ADDRESSES).map(bind).collect::<Result<Vec<_>, _>>()?;
    let read_all = |agents: &Agents| (0..args.nodes).map(|m| Reading::of(agents, m)).collect::<Result<Vec<_>, _>>();
    let began = Instant::now();
    let mut before = loop {
        watch.during(settle, |_, _| progress.show(format_args!("settling")))?;
        let all = read_all(&watch.cluster)?;
        // On a busy machine, the last keys of the recorded member may still be spreading.
        if all.iter().all(|one| one.fingerprints == all[0].fingerprints) || began.elapsed() > JOIN_WITHIN {
            break all;
        }
    };
    let (mut sent, mut datagram) = (0_u64, Vec::new());
    while sent < args.datagrams {
        let batch = sent..(sent + BATCH).min(args.datagrams);
        sent = batch.end;
        for n in batch {
            strangers.write(KINDS[n as usize % KINDS.len()].0, &mut datagram);
            let socket = &sockets[n as usize / KINDS.len() % sockets.len()];
            socket.send_to(&datagram, to).map_err(Failure::doing("sending to the agent"))?;
        }
        let began = Instant::now();
        while arrived(&watch.cluster, &before[0])? < sent && began.elapsed() < READ_WITHIN {}
        watch.during(Duration::ZERO, |_, _| {})?;
        progress.show(format_args!("strangers: {sent} of {} datagrams", args.datagrams));
    }
    interrupt::check()?;
    let mut after = read_all(&watch.cluster)?;
    watch.during(settle, |_, _| progress.show(format_args!("settling")))?;
    let finally = read_all(&watch.cluster)?;
    let differs = |m: &usize| finally[*m].fingerprints != before[*m].fingerprints;
    let changed = (0..args.nodes).filter(differs).collect();
    let view_errors = watch.view_errors()?;
    Ok(Measured { sent, before: before.swap_remove(0), after: after.swap_remove(0), changed, view_errors })
}

/// Returns how many datagrams have arrived at the first agent since `before`, including those that its full socket
/// dropped.
fn arrived(agents: &Agents, before: &Reading) -> Result<u64, Failure> {
    let stat = agents.request(0, "stat")?;
    let count = |name: &str| stat["io"][name].as_u64().unwrap_or_default();
    Ok(count("received") + count("kernel_drops") - before.received - before.overflowed)
}

fn report(args: &Args, machine: &Machine, m: &Measured) -> Report {
    let title = format!(
        "{} datagrams from {ADDRESSES} addresses without a key to one of {} agents, profile {}",
        m.sent,
        args.nodes,
        args.profile.name()
    );
    let mut report = Report::new("strangers", &title, machine);
    let since = |reason: &String, n: &u64| n - m.before.drops.get(reason).copied().unwrap_or_default();
    let drops: BTreeMap<&String, u64> =
        m.after.drops.iter().map(|(reason, n)| (reason, since(reason, n))).filter(|(_, n)| *n > 0).collect();
    let mut table = Table::new(&["dropped because", ">datagrams"]);
    for (reason, n) in &drops {
        table.text_row([(*reason).clone(), n.to_string()]);
    }
    report.table(&table);
    let (received, dropped) = (m.after.received - m.before.received, drops.values().sum::<u64>());
    let overflowed = m.after.overflowed - m.before.overflowed;
    let cpu_ns = (m.after.cpu - m.before.cpu).as_nanos() as f64 / received.max(1) as f64;
    let grown = m.after.resident_kib.saturating_sub(m.before.resident_kib);
    report.line(&format!("kinds, in equal parts: {}", KINDS.map(|(_, name)| name).join("; ")));
    report.line(&format!(
        "the agent received {received} datagrams, members' included; its socket was too full for {overflowed}"
    ));
    report.line(&format!("processor time of the agent: {cpu_ns:.0} ns for each, the kernel's part included"));
    report.line(&format!("resident memory: {} kB, {grown} kB more than before", m.after.resident_kib));
    let (allocations, changed) = (m.after.allocations - m.before.allocations, m.changed.len());
    report.require(allocations == 0, format_args!("the agent's loop has allocated {allocations} times"));
    report.require(grown <= GROWTH_KIB, format_args!("the resident memory grew by {grown} kB"));
    report.require(changed == 0, format_args!("members or state changed at {changed} agents: {:?}", m.changed));
    let suspicions = m.view_errors.suspicions;
    report.require(suspicions == 0, format_args!("{suspicions} suspicions against living members"));
    report.add_view_errors(&m.view_errors);
    report.key("nodes", args.nodes);
    report.key("profile", args.profile.name());
    report.key("datagrams", m.sent);
    report.key("received", received);
    report.key("kernel_drops", overflowed);
    report.key("dropped", dropped);
    report.key("drops", json!(drops));
    report.key("cpu_ns_per_datagram", rounded(cpu_ns));
    report.key("resident_bytes", json!([m.before.resident_kib * 1_024, m.after.resident_kib * 1_024]));
    report.key("allocations", allocations);
    report.key("changed", changed);
    report
}
