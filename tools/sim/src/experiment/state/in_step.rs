//! Measures the traffic and the processor time of two nodes that hold the same replicated keys and values, and only
//! check that they still agree. No key is written during the measurement.

use core::time::Duration;

use bruit::{Config, Profile, Sends, Span};

use super::STATE_KINDS;
use super::feed::{OwnerKeys, feed, params_for_owners};
use crate::experiment::runs::MemoryNeed;
use crate::experiment::{
    Distribution, Progress, Runs, SetupError, check_capacities, check_range, check_watch, trace_of,
};
use crate::{Bounds, Latency, Link, Observer, Passing, Spec, World};

/// The time for which the nodes run before the measurement, after they have received all keys and values. At the end of
/// it, both nodes have the same fingerprint of these data, and no longer exchange any of them.
const SETTLE: Span = Span::secs(60);

/// The parameters of the experiment, which measures the cost of two nodes that agree.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of owners whose keys both nodes hold.
    pub owners: u32,
    /// The share of datagrams that are lost in each direction, in thousandths.
    pub loss_permille: u32,
    /// The length of the measurement, in virtual time.
    pub watch: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Default for Setup {
    /// Returns a setup of 1,000 owners, no loss, a measurement of 60 s, and one run.
    fn default() -> Self {
        Self { owners: 1_000, loss_permille: 0, watch: Span::secs(60), runs: Runs { count: 1, seed: 1 } }
    }
}

/// The measured cost of two nodes that agree. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The number of datagrams that transfer or compare replicated keys and values, sent by both nodes together during
    /// the measurement.
    pub about_state: Distribution,
    /// Datagrams per node and second.
    pub datagrams: Distribution,
    /// Bytes of UDP payload per node and second.
    pub bytes: Distribution,
    /// The number of calls of a node's methods per second. Each datagram that arrives or leaves, each event and each
    /// timer takes at least one call.
    pub calls: Distribution,
    /// The processor time per node and second of virtual time, in nanoseconds. It includes the work of the simulator.
    pub cpu_ns: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// An observer that counts datagrams, bytes, and calls of the nodes.
#[derive(Debug, Default)]
struct IdleTraffic {
    /// The number of datagrams that transfer or compare replicated keys and values.
    about_state: u64,
    datagrams: u64,
    bytes: u64,
    calls: u64,
}

impl Observer for IdleTraffic {
    fn calling(&mut self) {
        self.calls += 1;
    }

    fn sent(&mut self, passing: &Passing<'_>) {
        self.datagrams += 1;
        self.bytes += passing.bytes.len() as u64;
        self.about_state += u64::from(STATE_KINDS.iter().any(|kind| passing.has(*kind)));
    }
}

/// The results of one run.
struct RunResult {
    about_state: f64,
    datagrams_per_node_s: f64,
    bytes_per_node_s: f64,
    calls_per_node_s: f64,
    cpu_ns_per_node_s: f64,
    trace: u64,
}

/// Measures the cost of two nodes that agree. `clock` must return the processor time that the calling thread has used
/// so far. The simulator itself reads no clock.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>, clock: &(dyn Fn() -> Duration + Sync)) -> Result<Report, SetupError> {
    check_range("owners", setup.owners, 0..=super::OWNERS_MAX)?;
    check_watch(setup.watch)?;
    setup.runs.check()?;
    let played = setup.runs.try_play(MemoryNeed::NEGLIGIBLE, progress, |seed| play(setup, seed, clock))?;
    let over_runs = |figure: fn(&RunResult) -> f64| played.iter().map(figure).collect();
    Ok(Report {
        about_state: over_runs(|run| run.about_state),
        datagrams: over_runs(|run| run.datagrams_per_node_s),
        bytes: over_runs(|run| run.bytes_per_node_s),
        calls: over_runs(|run| run.calls_per_node_s),
        cpu_ns: over_runs(|run| run.cpu_ns_per_node_s),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

fn play(setup: &Setup, seed: u64, clock: &(dyn Fn() -> Duration + Sync)) -> Result<RunResult, SetupError> {
    let config =
        Config { pause_to_forgive: Duration::from_secs(60), sends: Sends::Times(1), ..Config::new(Profile::Lan) };
    let params = params_for_owners(&config, 2, setup.owners)?;
    let mut world = World::watched(seed, Bounds { events: 0, ..Bounds::default() }, IdleTraffic::default());
    let link = Link { latency: Latency::Constant(Span::micros(250)), ..Link::default() };
    world.network.set_all(link);
    let hosts = world.form(&["a", "b"].map(|name| Spec::new(name, params.clone())))?;
    world.run_for(Span::secs(10));
    for (host, sender) in [(hosts[0], hosts[1]), (hosts[1], hosts[0])] {
        feed(&mut world, host, sender, (0..setup.owners).map(|nth| (nth, OwnerKeys::All)));
    }
    world.run_for(SETTLE);
    let root = |host| world.node(host).map(|node| node.state_root());
    assert_eq!(root(hosts[0]), root(hosts[1]), "seed {seed}: both nodes hold the same keys");
    world.network.set_all(Link { loss_permille: setup.loss_permille, ..link });
    world.observer = IdleTraffic::default();
    let began = clock();
    world.run_for(setup.watch);
    let took = clock() - began;
    check_capacities(&world)?;
    let node_seconds = hosts.len() as f64 * setup.watch.as_micros() as f64 / 1e6;
    let IdleTraffic { about_state, datagrams, bytes, calls } = world.observer;
    let per = |total: u64| total as f64 / node_seconds;
    Ok(RunResult {
        about_state: about_state as f64,
        datagrams_per_node_s: per(datagrams),
        bytes_per_node_s: per(bytes),
        calls_per_node_s: per(calls),
        cpu_ns_per_node_s: took.as_nanos() as f64 / node_seconds,
        trace: world.trace(),
    })
}
