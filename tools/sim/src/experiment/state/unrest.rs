//! Measures how often two healthy nodes have the same fingerprint of their replicated state while keys are written all
//! the time.
//!
//! The header of each datagram contains a part of the sender's fingerprint. Like the nodes themselves, the experiment
//! compares it with the fingerprint of the receiver.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bruit::internals::wire::{Datagram, Header};
use bruit::{Class, Instant, Node, Profile, Span, Write};

use super::writer_params;
use crate::experiment::{Base, Distribution, Progress, Runs, SetupError, check_capacities, trace_of};
use crate::{HostId, Observer, World};

/// The number of keys that are written.
const KEYS: u32 = 4;

/// The parameters of the experiment, which measures how often healthy nodes agree while keys are written.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The number of writes per second, in the whole cluster.
    pub writes_per_second: u32,
    /// The length of the measurement, in virtual time.
    pub watch: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes, 10 writes per second and one run. The measurement lasts 30 s. It begins 30 s
    /// after the first write.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            writes_per_second: 10,
            watch: Span::secs(30),
            runs: Runs { count: 1, seed: 1 },
        }
    }
}

/// The results of the experiment, which measures how often healthy nodes agree while keys are written.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The percentage of datagrams whose sender and receiver had the same fingerprint. Only the part of it that the
    /// header contains is compared.
    pub agree_percent: Distribution,
    /// The number of fingerprints that were compared in all runs.
    pub compared: u64,
    /// The number of detailed comparisons of keys that a node began per minute. Nodes do this if their fingerprints
    /// differ for some time.
    pub repairs: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that compares the fingerprint in each received datagram with that of the receiver.
#[derive(Debug, Default)]
struct FingerprintComparison {
    /// For each node, two fields from the header of the datagram that it is handling: the packet counter, and a part of
    /// the sender's fingerprint. The counter determines which part this is.
    handled: BTreeMap<HostId, (u32, u16)>,
    /// The number of fingerprints that were compared.
    compared: u64,
    /// The number of compared fingerprints that were equal.
    equal: u64,
}

impl Observer for FingerprintComparison {
    fn received(&mut self, _at: Instant, host: HostId, _from: SocketAddr, bytes: &[u8]) {
        if let Ok(datagram) = Datagram::parse(bytes) {
            self.handled.insert(host, (datagram.header.counter, datagram.header.state));
        }
    }

    fn stepped(&mut self, _at: Instant, host: HostId, node: &Node) {
        let Some((counter, theirs)) = self.handled.remove(&host) else { return };
        self.compared += 1;
        self.equal += u64::from(Header::part(node.state_root(), counter) == theirs);
    }
}

/// The results of one run.
struct RunResult {
    compared: u64,
    equal: u64,
    repairs_per_node_minute: f64,
    trace: u64,
}

/// Measures how often healthy nodes have the same fingerprint while keys are written.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_watched(2, setup.runs, setup.watch)?;
    let params = writer_params(&setup.base)?;
    let need = setup.base.memory_need(&params)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, seed))?;
    Ok(Report {
        agree_percent: played.iter().map(|run| run.equal as f64 / run.compared.max(1) as f64 * 100.0).collect(),
        compared: played.iter().map(|run| run.compared).sum(),
        repairs: played.iter().map(|run| run.repairs_per_node_minute).collect(),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

fn play(setup: &Setup, seed: u64) -> Result<RunResult, SetupError> {
    let params = writer_params(&setup.base)?;
    let mut world = setup.base.watched(seed, 0, FingerprintComparison::default());
    let hosts = world.form(&setup.base.specs(&params))?;
    world.run_for(Span::secs(10));
    write_all_the_time(&mut world, &hosts, setup, Span::secs(30));
    world.observer = FingerprintComparison::default();
    let repairs = |world: &World<FingerprintComparison>| -> u64 {
        world.running().map(|(_, node)| node.counters().state_repairs).sum()
    };
    let before = repairs(&world);
    write_all_the_time(&mut world, &hosts, setup, setup.watch);
    check_capacities(&world)?;
    let node_minutes = f64::from(setup.base.nodes) * setup.watch.as_micros() as f64 / 60e6;
    let repairs_per_node_minute = (repairs(&world) - before) as f64 / node_minutes;
    let FingerprintComparison { compared, equal, .. } = world.observer;
    Ok(RunResult { compared, equal, repairs_per_node_minute, trace: world.trace() })
}

/// Lets random nodes write random keys for the length of `span`.
fn write_all_the_time(world: &mut World<FingerprintComparison>, hosts: &[HostId], setup: &Setup, span: Span) {
    let every = Span::secs(1) / setup.writes_per_second.max(1);
    let mut left = span;
    while left > Span::ZERO {
        let writer = hosts[world.rng().below(hosts.len() as u32) as usize];
        let (key, value) = (format!("key{}", world.rng().below(KEYS)), world.rng().next_u64().to_le_bytes());
        let write = Write { key: key.as_bytes(), value: Some(&value), class: Class::Normal, durable: false, ttl: None };
        world.write(writer, write).expect("a member may write");
        world.run_for(every);
        left = left.saturating_sub(every);
    }
}
