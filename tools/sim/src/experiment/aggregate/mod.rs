//! Compares methods to compute averages in a cluster with loss and crashes. The result is the error of the worst node
//! after each round.
//!
//! Half of the nodes contribute a random number from 0 to 100, and so do all nodes that will crash. Each node estimates
//! the mean, the sum and the count of these numbers. An estimate counts as right if none of the three is wrong by more
//! than 1 %.
//!
//! Real nodes ([`Engine::Node`]) use the method that [`Node::estimate`](bruit::Node::estimate) describes. Their rounds
//! are gossip intervals. Each node begins its rounds at its own moment, and detects crashes by itself. The other
//! methods run as simple models, as their papers describe them ([`Engine::Model`]). The nodes of a model learn of
//! crashes immediately.

mod models;

use bruit::internals::Rng;
use bruit::{Profile, Span};

use super::distribution::Distribution;
use super::runs::{MemoryNeed, Progress, Runs, trace_of};
use super::{Base, Engine, SetupError, check_capacities, check_range};
use crate::{Death, HostId, World};
use models::{FlowUpdating, Model, PushPull, PushSum};

/// Nodes can compute several averages, each with a name. This is the name of the one that the experiment measures.
const AVERAGE_NAME: &[u8] = b"load";
/// The largest relative error that the report contains. A node without an estimate also gets this error.
const ERROR_MAX: f64 = 1.0;
/// The round after which nodes crash, if any do.
const CRASH_ROUND: u32 = 10;
/// The largest relative error with which an estimate still counts as right.
const RIGHT_ERROR_MAX: f64 = 0.01;
/// The time for which real nodes run before they contribute numbers.
const RUN_BEFORE: Span = Span::secs(5);

/// The value that a node of a model holds: its part of the sum of all contributed numbers, and its part of their count.
type Share = [f64; 2];

/// A method by which the nodes compute averages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// In each round, each node sends half of its sum and half of its weight to a random node (Kempe, Dobra, Gehrke
    /// 2003).
    PushSum,
    /// Two nodes exchange their values, and both continue with the mean (Jelasity, Montresor, Babaoglu 2005).
    PushPull,
    /// In each round, each node tells each neighbour how much of its value it has given to that neighbour in total.
    /// This amount is called a flow (Jesus, Baquero, Almeida 2009).
    FlowUpdating,
    /// The method of real nodes. It works like flow updating, but a node sends to one neighbour after the other, and
    /// flows have version numbers.
    Node,
}

impl Method {
    /// All methods by which nodes can compute averages.
    pub const ALL: [Self; 4] = [Self::PushSum, Self::PushPull, Self::FlowUpdating, Self::Node];

    /// Returns whether real nodes or a simple model run this method.
    #[must_use]
    pub const fn engine(self) -> Engine {
        match self {
            Self::PushSum | Self::PushPull | Self::FlowUpdating => Engine::Model,
            Self::Node => Engine::Node,
        }
    }
}

/// The parameters of the experiment, which measures how exactly nodes compute averages.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, and the share of datagrams that their network loses.
    pub base: Base,
    /// The way to compute averages.
    pub method: Method,
    /// The share of nodes that crash after ten rounds, in thousandths.
    pub crashed_permille: u32,
    /// The number of rounds.
    pub rounds: u32,
    /// The number of runs, and the seed of the first.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes, 40 rounds and 5 runs.
    #[must_use]
    pub fn new(method: Method) -> Self {
        let base = Base::new(1_000, Profile::Lan);
        Self { base, method, crashed_permille: 0, rounds: 40, runs: Runs { count: 5, seed: 1 } }
    }
}

/// The results of the experiment, which measures how exactly nodes compute averages.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The engine that ran the experiment: real nodes or a model.
    pub engine: Engine,
    /// The relative error of the worst node after each round, at most 1. Each pair has the mean and the maximum over
    /// all runs.
    pub worst: Vec<(f64, f64)>,
    /// The number of rounds until every node knows the mean, the sum and the count of all numbers to within 1 %, and
    /// keeps this precision until the end. Runs in which this never happened are left out.
    pub right_after: Distribution,
    /// The number of runs at whose end the estimate of at least one node was still wrong by more than 1 %.
    pub never: u32,
    /// The number of datagrams that a node sends for averaging per round.
    pub datagrams: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run.
struct RunResult {
    /// The largest error of any node after each round.
    worst: Vec<f64>,
    datagrams_per_node_round: f64,
    trace: u64,
}

/// Measures how exactly the nodes of a cluster compute averages, round by round.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(8)?;
    setup.runs.check()?;
    check_range("rounds", setup.rounds, 1..=10_000)?;
    check_range("crashed", setup.crashed_permille, 0..=500)?;
    let need = match setup.method.engine() {
        Engine::Node => setup.base.memory_need(&setup.base.params(0)?)?,
        Engine::Model => MemoryNeed::NEGLIGIBLE,
    };
    let played = setup.runs.try_play(need, progress, |seed| play(setup, seed))?;
    let right = |run: &RunResult| {
        let wrong = run.worst.iter().rposition(|error| *error > RIGHT_ERROR_MAX).map_or(0, |last| last + 1);
        (wrong < run.worst.len()).then_some(wrong as f64 + 1.0)
    };
    let at = |round: usize| {
        let all = || played.iter().map(|run| run.worst[round]);
        (all().sum::<f64>() / played.len() as f64, all().fold(0.0, f64::max))
    };
    Ok(Report {
        engine: setup.method.engine(),
        worst: (0..setup.rounds as usize).map(at).collect(),
        right_after: played.iter().filter_map(right).collect(),
        never: played.iter().filter(|run| right(run).is_none()).count() as u32,
        datagrams: played.iter().map(|run| run.datagrams_per_node_round).collect(),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

/// Plays one run.
fn play(setup: &Setup, seed: u64) -> Result<RunResult, SetupError> {
    let nodes = setup.base.nodes as usize;
    let mut rng = Rng::from_seed(seed);
    let contributes = |nth: usize| nth.is_multiple_of(2) || nth >= survivors(setup);
    let number = |nth: usize, rng: &mut Rng| contributes(nth).then(|| f64::from(rng.below(1_001)) / 10.0);
    let numbers: Vec<Option<f64>> = (0..nodes).map(|nth| number(nth, &mut rng)).collect();
    let own = numbers.iter().map(|number| number.map_or([0.0; 2], |number| [number, 1.0]));
    match setup.method {
        Method::PushSum => Ok(play_model(setup, &numbers, PushSum(own.map(|share| (share, 1.0)).collect()), rng)),
        Method::PushPull => Ok(play_model(setup, &numbers, PushPull(own.collect()), rng)),
        Method::FlowUpdating => Ok(play_model(setup, &numbers, FlowUpdating::new(own.collect(), &mut rng), rng)),
        Method::Node => play_nodes(setup, &numbers, seed),
    }
}

/// Returns the number of nodes that do not crash.
const fn survivors(setup: &Setup) -> usize {
    let nodes = setup.base.nodes as usize;
    nodes - nodes * setup.crashed_permille as usize / 1_000
}

/// Returns the largest relative error of any node in its estimate of the mean, the sum or the count. `estimates` has
/// these three values for each node.
fn worst_error(estimates: impl Iterator<Item = Option<[f64; 3]>>, numbers: &[Option<f64>]) -> f64 {
    let all: Vec<f64> = numbers.iter().flatten().copied().collect();
    let (sum, count) = (all.iter().sum::<f64>(), all.len() as f64);
    let error_of = |node: Option<[f64; 3]>| {
        let Some(node) = node else { return ERROR_MAX };
        let values = node.into_iter().zip([sum / count, sum, count]);
        values.map(|(estimate, exact)| (estimate / exact - 1.0).abs()).fold(0.0, f64::max)
    };
    // An error of NaN counts as the largest error.
    estimates.map(error_of).map(|error| if error < ERROR_MAX { error } else { ERROR_MAX }).fold(0.0, f64::max)
}

/// Plays one run with a model.
fn play_model(setup: &Setup, numbers: &[Option<f64>], mut model: impl Model, mut rng: Rng) -> RunResult {
    let (mut worst, mut sent) = (Vec::new(), 0);
    let mut living = numbers.len();
    for round in 0..setup.rounds {
        if round == CRASH_ROUND && survivors(setup) < living {
            living = survivors(setup);
            model.crash_all_but(living);
        }
        sent += model.round(&mut rng, setup.base.link.loss_permille);
        let estimates = |node: usize| {
            let ([sum, count], nodes) = (model.estimate(node), living as f64);
            Some([sum / count, sum * nodes, count * nodes])
        };
        worst.push(worst_error((0..living).map(estimates), &numbers[..living]));
    }
    let trace = trace_of(worst.iter().map(|error| error.to_bits()));
    RunResult { worst, datagrams_per_node_round: sent as f64 / numbers.len() as f64 / f64::from(setup.rounds), trace }
}

/// Plays one run with real nodes.
fn play_nodes(setup: &Setup, numbers: &[Option<f64>], seed: u64) -> Result<RunResult, SetupError> {
    let params = setup.base.params(0)?;
    let mut world = setup.base.world(seed, 0);
    let hosts = world.form(&setup.base.specs(&params))?;
    world.run_for(RUN_BEFORE);
    for (host, number) in hosts.iter().zip(numbers) {
        if number.is_some() {
            world.contribute(*host, AVERAGE_NAME, *number).expect("a member has room for one number");
        }
    }
    let interval = Span::from(setup.base.config.gossip_interval);
    let (mut worst, mut living) = (Vec::new(), hosts.len());
    for round in 0..setup.rounds {
        if round == CRASH_ROUND && survivors(setup) < living {
            living = survivors(setup);
            hosts[living..].iter().for_each(|host| world.crash(*host, Death::Silent));
        }
        world.run_for(interval);
        let estimates = hosts[..living].iter().map(|host| estimates_of(&world, *host));
        worst.push(worst_error(estimates, &numbers[..living]));
    }
    check_capacities(&world)?;
    let sent = |host: &HostId| world.node(*host).map_or(0, |node| node.counters().sent(bruit::wire::Kind::Averages));
    let sent: u64 = hosts[..living].iter().map(sent).sum();
    Ok(RunResult {
        worst,
        datagrams_per_node_round: sent as f64 / living as f64 / f64::from(setup.rounds),
        trace: world.trace(),
    })
}

/// Returns a node's estimates of the mean, the sum and the count.
fn estimates_of(world: &World, host: HostId) -> Option<[f64; 3]> {
    let estimate = world.node(host)?.estimate(AVERAGE_NAME)?;
    Some([estimate.mean, estimate.sum, estimate.count])
}
