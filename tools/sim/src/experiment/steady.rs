//! Measures the cost of a cluster in which nothing happens: datagrams, bytes and processor time per node and second.
//! The traffic of an idle node must not grow with the cluster.

use core::time::Duration;

use bruit::{Profile, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::{Base, Memory, SetupError, check_capacities};

/// The parameters of the experiment, which measures the cost of an idle cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The time for which the nodes run before the measurement. It must be long enough for all updates to spread.
    pub settle: Span,
    /// The length of the measurement, in virtual time.
    pub watch: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes and one run. The nodes run for 30 s before the measurement, which lasts 60 s.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            settle: Span::secs(30),
            watch: Span::secs(60),
            runs: Runs { count: 1, seed: 1 },
        }
    }
}

impl Setup {
    /// Checks the numbers in the setup. [`run`] calls this too.
    ///
    /// # Errors
    /// If a number is out of its range.
    pub fn check(&self) -> Result<(), SetupError> {
        self.base.check_watched(2, self.runs, self.watch)
    }
}

/// The measured cost of an idle cluster. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Datagrams sent per node and second.
    pub datagrams_per_node_s: Distribution,
    /// Bytes of UDP payload sent per node and second.
    pub bytes_per_node_s: Distribution,
    /// The processor time per node and second of virtual time, in nanoseconds. It includes the work of the simulator.
    pub cpu_ns_per_node_s: Distribution,
    /// The number of times that a node began to suspect another one. All nodes are alive, so every suspicion is wrong.
    pub suspicions: u64,
    /// The memory that the nodes allocate.
    pub memory: Memory,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run.
struct RunResult {
    datagrams_per_node_s: f64,
    bytes_per_node_s: f64,
    cpu_ns_per_node_s: f64,
    suspicions: u64,
    trace: u64,
}

/// Measures the cost of an idle cluster. `clock` must return the processor time that the calling thread has used so
/// far. The simulator itself reads no clock.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>, clock: &(dyn Fn() -> Duration + Sync)) -> Result<Report, SetupError> {
    setup.check()?;
    let params = setup.base.params(0)?;
    let node_seconds = f64::from(setup.base.nodes) * setup.watch.as_micros() as f64 / 1e6;
    let (memory, need) = (setup.base.memory(&params), setup.base.memory_need(&params)?);
    let played = setup.runs.try_play(need, progress, |seed| {
        let mut world = setup.base.world(seed, 0);
        world.form(&setup.base.specs(&params))?;
        world.run_for(setup.settle);
        let (before, began) = (world.tally(), clock());
        world.run_for(setup.watch);
        let (after, took) = (world.tally(), clock() - began);
        check_capacities(&world)?;
        let suspicions: u64 = world.running().map(|(_, node)| node.counters().suspicions).sum();
        let per = |total: u64| total as f64 / node_seconds;
        Ok(RunResult {
            datagrams_per_node_s: per(after.sent - before.sent),
            bytes_per_node_s: per(after.bytes - before.bytes),
            cpu_ns_per_node_s: took.as_nanos() as f64 / node_seconds,
            suspicions,
            trace: world.trace(),
        })
    })?;
    let over_runs = |figure: fn(&RunResult) -> f64| played.iter().map(figure).collect();
    Ok(Report {
        datagrams_per_node_s: over_runs(|run| run.datagrams_per_node_s),
        bytes_per_node_s: over_runs(|run| run.bytes_per_node_s),
        cpu_ns_per_node_s: over_runs(|run| run.cpu_ns_per_node_s),
        suspicions: played.iter().map(|run| run.suspicions).sum(),
        memory,
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}
