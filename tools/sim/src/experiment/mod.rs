//! Experiments on whole clusters. Some repeat the experiments of published papers.
//!
//! Each experiment has its own module. `Setup` contains the parameters, `run` plays the experiment, and `Report`
//! contains the results. All experiments share the code that plays the runs in several threads, summarizes their
//! results, and computes a hash that shows whether two executions were identical.

pub mod aggregate;
pub mod detect;
mod distribution;
mod false_death_count;
pub mod fast_suspicion;
pub mod join_storm;
pub mod lifeguard;
pub mod loss;
pub mod mongering;
pub mod partition;
mod quiet_cluster;
pub mod rumors;
mod runs;
pub mod spread;
pub mod steady;
pub mod stream;
mod swim;
mod timeline;
pub mod zones;

pub use distribution::Distribution;
pub use quiet_cluster::Timing;
pub use runs::{Progress, Runs, trace_of};
pub use timeline::Moment;

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bruit::wire::MIN_MAX_DATAGRAM;
use bruit::{Config, ConfigError, Instant, Limits, Node, Params, Profile, Span};

use super::link::Link;
use super::observe::Observer;
use super::spec::Spec;
use super::world::{Bounds, World};
use crate::plan::PlanError;
use runs::MemoryNeed;

/// The most suspicions for which all nodes of a cluster together reserve memory. Without this limit, a cluster of
/// 10,000 nodes would need too much memory.
const SUSPICIONS_MAX: u32 = 3_200_000;

/// The average number of bytes that a node reserves for the name, zone and tags of a member. Nodes keep an eighth of
/// them free. The rest is enough, since the longest name is `n99999` and there are no zones and tags.
const TEXT_BYTES: u32 = 8;

/// The way in which an experiment runs: with real nodes, or with a simpler model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// Real nodes in a [`World`].
    Node,
    /// A simple model of the protocol in a paper, without real nodes. It is used if real nodes do not have the
    /// mechanism that is measured.
    Model,
}

impl Engine {
    /// Returns the name of the engine for printed reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Model => "model",
        }
    }
}

/// The memory that nodes allocate at their start, as [`Node::memory_bytes`] computes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// The bytes of one node.
    pub node_bytes: u64,
    /// The bytes of all nodes that exist from the beginning.
    pub all_bytes: u64,
}

/// The capacities of each node for rumors. They become the fields of the same or a similar name in [`Limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retained {
    /// The number of nodes whose rumors a node can receive.
    pub origins: u32,
    /// The number of rumors of one publisher that can arrive out of order: how far the sequence number of a rumor may
    /// be ahead of the rumors that have arrived without a gap. It must be a multiple of 64.
    pub window: u32,
    /// The number of rumors that a node keeps.
    pub rumors: u32,
    /// The bytes that a node reserves for the payloads of the rumors that it keeps.
    pub bytes: u32,
}

/// The parameters that all experiments have in common.
#[derive(Clone, Debug, PartialEq)]
pub struct Base {
    /// The number of nodes.
    pub nodes: u32,
    /// The configuration of all nodes.
    pub config: Config,
    /// The properties of the network between any two nodes, such as latency and loss.
    pub link: Link,
    /// The most bytes that the nodes of a cluster may allocate. A setup that needs more is refused. `None` for no
    /// limit.
    ///
    /// If several clusters are simulated at the same time, the limit applies to all of them together. Several clusters
    /// together never use more than 16 GiB, whatever this limit says.
    pub room: Option<u64>,
}

impl Base {
    /// Creates the parameters for this many nodes, with the default configuration of a profile and the default links.
    #[must_use]
    pub fn new(nodes: u32, profile: Profile) -> Self {
        Self { nodes, config: Config::new(profile), link: Link::default(), room: None }
    }

    /// Returns the parameters of each node, with room for [`Base::nodes`] members and `spare` more, all with short
    /// names. The nodes have hardly any room for rumors, so that large clusters fit into the memory of the machine.
    ///
    /// # Errors
    /// If the configuration contradicts itself.
    pub fn params(&self, spare: u32) -> Result<Params, ConfigError> {
        let bytes = 2 * MIN_MAX_DATAGRAM as u32;
        self.publishing(spare, Retained { origins: 1, window: 64, rumors: 64, bytes })
    }

    /// Returns the parameters of each node, with room for [`Base::nodes`] members and `spare` more, and with the
    /// capacities for rumors in `retained`.
    ///
    /// # Errors
    /// If the configuration contradicts itself.
    pub fn publishing(&self, spare: u32, retained: Retained) -> Result<Params, ConfigError> {
        let Retained { origins, window, rumors, bytes } = retained;
        let default = Limits::for_members(self.nodes.saturating_add(spare));
        let limits = Limits {
            suspects: default.suspects.min((SUSPICIONS_MAX / self.nodes.max(1)).max(1)),
            text_bytes: TEXT_BYTES,
            origins,
            rumor_window: window,
            rumors,
            rumor_bytes: bytes,
            // No node writes keys in these experiments, so the smallest capacities are enough.
            state_owners: 2,
            state_keys: 16,
            state_bytes: 2_400,
            state_value: 8,
            averages: 1,
            ..default
        };
        Params::new(&self.config, &limits).map(Params::without_questions)
    }

    /// Returns the memory that one node and all nodes with these parameters allocate.
    #[must_use]
    pub fn memory(&self, params: &Params) -> Memory {
        let node_bytes = Node::memory_bytes(params) as u64;
        Memory { node_bytes, all_bytes: node_bytes * u64::from(self.nodes) }
    }

    /// Returns the memory that a cluster with these parameters needs. The result decides how many clusters can be
    /// simulated at the same time.
    ///
    /// # Errors
    /// If the cluster needs more memory than [`Base::room`] allows.
    fn memory_need(&self, params: &Params) -> Result<MemoryNeed, SetupError> {
        let (cluster_bytes, limit_bytes) = (self.memory(params).all_bytes, self.room.unwrap_or(u64::MAX));
        if cluster_bytes > limit_bytes {
            return Err(SetupError::TooLarge { nodes: self.nodes, need: cluster_bytes, room: limit_bytes });
        }
        Ok(MemoryNeed { cluster_bytes, limit_bytes })
    }

    /// Returns the specifications of all nodes, with the names `n0`, `n1`, and so on.
    #[must_use]
    pub fn specs(&self, params: &Params) -> Vec<Spec> {
        let params = Arc::new(params.clone());
        (0..self.nodes).map(|n| Spec::new(&format!("n{n}"), params.clone())).collect()
    }

    /// Creates a [`World`] without nodes, in which all links have the properties [`Base::link`]. It has room for all
    /// nodes and `spare` more, and does not keep the events of the nodes.
    #[must_use]
    pub fn world(&self, seed: u64, spare: u32) -> World {
        self.watched(seed, spare, ())
    }

    /// Creates a [`World`] without nodes, in which all links have the properties [`Base::link`], and with an observer.
    /// It has room for all nodes and `spare` more, and does not keep the events of the nodes.
    pub fn watched<O: Observer>(&self, seed: u64, spare: u32, observer: O) -> World<O> {
        let hosts = self.nodes.saturating_add(spare);
        let bounds = Bounds { hosts, events: 0, in_flight: 1 << 22, ..Bounds::default() };
        let mut world = World::watched(seed, bounds, observer);
        world.network.set_all(self.link);
        world.network.keep_latencies(seed);
        world
    }

    /// Checks the number of nodes and of runs, and the time for which each run is observed.
    fn check_watched(&self, nodes_min: u32, runs: Runs, watch: Span) -> Result<(), SetupError> {
        self.check_nodes(nodes_min)?;
        runs.check()?;
        check_watch(watch)
    }

    /// Checks the number of nodes.
    ///
    /// # Errors
    /// If there are fewer than `min` nodes, or more than 100,000.
    pub fn check_nodes(&self, min: u32) -> Result<(), SetupError> {
        check_range("nodes", self.nodes, min..=100_000)
    }
}

/// Returns an error if the setting `field` is outside its range.
fn check_range<T: Copy + PartialOrd + Into<f64>>(
    field: &'static str,
    got: T,
    range: RangeInclusive<T>,
) -> Result<(), SetupError> {
    if range.contains(&got) {
        return Ok(());
    }
    let [got, min, max] = [got, *range.start(), *range.end()].map(T::into);
    Err(SetupError::OutOfRange { field, got, min, max })
}

/// Returns an error if an observation time is shorter than a millisecond or longer than 31 days.
fn check_watch(watch: Span) -> Result<(), SetupError> {
    const MIN: Span = Span::millis(1);
    const MAX: Span = Span::secs(31 * 86_400);
    if (MIN..=MAX).contains(&watch) {
        return Ok(());
    }
    let [got, min, max] = [watch, MIN, MAX].map(|span| span.as_nanos() as f64 / 1e9);
    Err(SetupError::OutOfRange { field: "watch in s", got, min, max })
}

/// Runs the simulation until `holds` returns true, but at most until `begin + limit`. Returns the milliseconds since
/// `begin`, or `None` if `holds` has not returned true.
fn run_until_ms<O: Observer>(
    world: &mut World<O>,
    begin: Instant,
    limit: Span,
    holds: impl FnMut(&World<O>) -> bool,
) -> Option<f64> {
    let left = (begin + limit).since(world.now());
    world.run_until(left, holds).map(|_| millis(world.now().since(begin)))
}

/// Returns an error if a capacity of a node or of the network was too small during the simulation, because the results
/// are then not valid. Do not call this if hosts were blocked: a blocked node cannot send, so its outbox overflows.
fn check_capacities<O: Observer>(world: &World<O>) -> Result<(), SetupError> {
    world.shortage().first().map_or(Ok(()), |(of, times)| Err(SetupError::Shortage { of, times }))
}

/// Returns a time in milliseconds.
fn millis(span: Span) -> f64 {
    span.as_micros() as f64 / 1e3
}

/// The reason why an experiment cannot be run, or why its results are not valid.
#[derive(Clone, Debug, PartialEq)]
pub enum SetupError {
    /// A number is out of its range.
    OutOfRange {
        /// The name of the setting.
        field: &'static str,
        /// The refused value.
        got: f64,
        /// The smallest allowed value.
        min: f64,
        /// The largest allowed value.
        max: f64,
    },
    /// The nodes need more memory than there is room for.
    TooLarge {
        /// The number of nodes.
        nodes: u32,
        /// The bytes that the nodes need.
        need: u64,
        /// The bytes that are allowed; see [`Base::room`].
        room: u64,
    },
    /// Two settings cannot be used together. The text says why, and what to do.
    Together(&'static str),
    /// The configuration or the limits of the nodes are not valid.
    Config(ConfigError),
    /// The expected results cannot be computed, because a number is out of range.
    Plan(PlanError),
    /// The experiment has run, but a capacity of a node or of the network was too small. So the results are not valid.
    Shortage {
        /// The capacity that was too small.
        of: &'static str,
        /// How often the capacity was too small.
        times: u64,
    },
}

impl fmt::Display for SetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange { field, got, min, max } => write!(f, "{field} is {got}; it may be {min} to {max}"),
            Self::TooLarge { nodes, need, room } => {
                let [need, room] = [need, room].map(|bytes| *bytes as f64 / 1e9);
                write!(
                    f,
                    "{nodes} nodes need {need:.2} GB of memory, but only {room:.2} GB may be used; choose fewer nodes, or allow more memory"
                )
            }
            Self::Together(why) => why.fmt(f),
            Self::Config(error) => error.fmt(f),
            Self::Plan(error) => error.fmt(f),
            Self::Shortage { of, times } => write!(f, "{of} was too small {times} times, so the results are not valid"),
        }
    }
}

impl std::error::Error for SetupError {}

impl From<ConfigError> for SetupError {
    fn from(error: ConfigError) -> Self {
        Self::Config(error)
    }
}

impl From<PlanError> for SetupError {
    fn from(error: PlanError) -> Self {
        Self::Plan(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_thousand_nodes_fit_20_gib() {
        let base = Base::new(10_000, Profile::Lan);
        let memory = base.memory(&base.params(0).expect("the profile agrees with itself"));
        assert!(memory.all_bytes < 20 << 30, "{memory:?}");
    }

    #[test]
    fn ranges_include_both_ends() {
        assert_eq!([1, 2, 50, 51].map(|got| check_range("zones", got, 2..=50).is_ok()), [false, true, true, false]);
        let error = check_range("rate", f64::NAN, 0.01..=10.0).expect_err("no range contains it");
        assert_eq!(error.to_string(), "rate is NaN; it may be 0.01 to 10");
    }

    #[test]
    fn longest_names_fit_their_text_budget() {
        let names: u32 = (0..100_000_u32).map(|n| 2 + n.checked_ilog10().unwrap_or(0)).sum();
        assert!(names <= 100_000 * TEXT_BYTES / 8 * 7, "{names} bytes of names");
    }
}
