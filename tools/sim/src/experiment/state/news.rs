//! Measures how long a write needs to reach all nodes. Writes of class normal spread in gossip rounds, and nodes
//! forward urgent ones at first receipt. So the report also contains the lengths of a round and of a hop.

use bruit::internals::wire::Mode;
use bruit::{Class, Instant, Profile, Span, Write};

use super::writer_params;
use crate::experiment::{Base, Distribution, Progress, Runs, SetupError, check_capacities, trace_of};
use crate::plan::{EventTime, Model, Scenario};
use crate::{HostId, Latency, World};

/// A run is given up if some node still lacks the write after this time.
const LIMIT: Span = Span::secs(60);

/// The parameters of the experiment, which measures how long a write needs to reach all nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The priority class of the write, such as urgent or normal.
    pub class: Class,
    /// The number of runs, and the random seed of the first run. Each run has a new cluster, in which a different node
    /// writes.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes, class normal and 20 runs.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self { base: Base::new(1_000, profile), class: Class::Normal, runs: Runs { count: 20, seed: 1 } }
    }
}

/// The measured times until a write has reached all nodes. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Gossip intervals from the write until all nodes had it. Infinite if the run was given up, like the other times.
    pub intervals: Distribution,
    /// Milliseconds from the write until 99 % of the nodes had it.
    pub most_ms: Distribution,
    /// Milliseconds from the write until all nodes had it.
    pub all_ms: Distribution,
    /// The time until all nodes have the write, as the mathematical model of push-pull predicts it: the mean and the
    /// 99th percentile, in gossip intervals. `None` if the class is not normal, or the latency not constant.
    pub planned: Option<(f64, f64)>,
    /// The time that a datagram takes from one node to the next, in milliseconds; `None` if it is not constant.
    pub hop_ms: Option<f64>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run.
struct RunResult {
    most_ms: f64,
    all_ms: f64,
    trace: u64,
}

/// Measures how long a write needs to reach all nodes.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(2)?;
    setup.runs.check()?;
    let interval = Span::from(setup.base.config.gossip_interval);
    let hop = match setup.base.link.latency {
        Latency::Constant(hop) => Some(hop),
        Latency::Uniform(..) | Latency::LogNormal { .. } => None,
    };
    let planned = match (setup.class, hop) {
        (Class::Normal, Some(hop)) => {
            let scenario = Scenario {
                nodes: setup.base.nodes,
                mode: Mode::PushPull,
                fanout: setup.base.config.fanout,
                loss: f64::from(setup.base.link.loss_permille) / 1e3,
                dead: 0.0,
            };
            let latency = hop.as_nanos() as f64 / interval.as_nanos() as f64;
            let model = EventTime::of(&Model::try_from(scenario)?, latency)?;
            Some((model.mean(2), model.quantile(2, 0.99)))
        }
        _ => None,
    };
    let need = setup.base.memory_need(&writer_params(&setup.base)?)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, seed))?;
    let interval_ms = interval.as_nanos() as f64 / 1e6;
    Ok(Report {
        intervals: played.iter().map(|run| run.all_ms / interval_ms).collect(),
        most_ms: played.iter().map(|run| run.most_ms).collect(),
        all_ms: played.iter().map(|run| run.all_ms).collect(),
        planned,
        hop_ms: hop.map(|hop| hop.as_nanos() as f64 / 1e6),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

fn play(setup: &Setup, seed: u64) -> Result<RunResult, SetupError> {
    let params = writer_params(&setup.base)?;
    let mut world = setup.base.world(seed, 0);
    let hosts = world.form(&setup.base.specs(&params))?;
    world.run_for(Span::secs(30));
    let writer = hosts[seed as usize % hosts.len()];
    let write = Write { key: b"key", value: Some(&[7; 64]), class: setup.class, durable: false, ttl: None };
    world.write(writer, write).expect("a member may write");
    let owner = world.id(writer);
    let began = world.now();
    let has = |world: &World, host: &HostId| {
        world.node(*host).is_some_and(|node| node.state(Instant::ZERO, owner, b"key").is_some())
    };
    let mut most_ms = None;
    let mut missing = hosts.clone();
    while !missing.is_empty() && world.now().since(began) < LIMIT {
        world.run_for(Span::micros(100));
        missing.retain(|host| !has(&world, host));
        let took_ms = world.now().since(began).as_nanos() as f64 / 1e6;
        if missing.len() * 100 <= hosts.len() {
            most_ms = most_ms.or(Some(took_ms));
        }
    }
    check_capacities(&world)?;
    let all_ms = if missing.is_empty() { world.now().since(began).as_nanos() as f64 / 1e6 } else { f64::INFINITY };
    Ok(RunResult { most_ms: most_ms.unwrap_or(f64::INFINITY), all_ms, trace: world.trace() })
}
