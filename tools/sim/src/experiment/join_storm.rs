//! Measures how long it takes until all nodes know each other if they all start at once and have the same single seed.
//!
//! One node founds the cluster. All others start at the same moment and know only its address. When all nodes know each
//! other, the cluster runs for some more time. Then one more node joins through a random member.
//!
//! For comparison, Akka published a time of 255 s for 1,000 nodes (2013).

use bruit::wire::State;
use bruit::{Params, Phase, Profile, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::timeline::{Moment, Timeline};
use super::{Base, Memory, SetupError, check_capacities, millis, run_until_ms};
use crate::{Spec, World};

/// The interval of virtual time at which the experiment records how many others each node knows.
const SAMPLE_EVERY: Span = Span::millis(50);

/// The parameters of the experiment, which measures how soon nodes that start together know each other.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The time after which a run is given up if some nodes still do not know each other, counted from the common
    /// start. The node that joins last has the same time, counted from its own start.
    pub limit: Span,
    /// The time for which the cluster runs after all nodes know each other, and before the last node joins.
    pub settle: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes and 3 runs. A run is given up after 120 s. The last node joins 20 s after all
    /// others know each other.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            limit: Span::secs(120),
            settle: Span::secs(20),
            runs: Runs { count: 3, seed: 1 },
        }
    }
}

/// The measured times until all nodes know each other. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Milliseconds from the common start until half of the nodes were members.
    pub half_joined_ms: Distribution,
    /// Milliseconds from the common start until all nodes were members.
    pub all_joined_ms: Distribution,
    /// Milliseconds from the common start until every node saw every other one as up.
    pub all_know_all_ms: Distribution,
    /// The share of the cluster that a node sees as up, on average over all nodes. It is sampled from the start until
    /// every node sees every other one as up.
    pub known: Vec<Moment>,
    /// The number of runs that were given up before every node saw every other one as up. Their times are not in the
    /// distributions.
    pub unfinished: u32,
    /// Bytes of UDP payload that each node had sent on average when all knew each other.
    pub bytes_per_node: Distribution,
    /// Datagrams that each node had sent on average when all knew each other.
    pub datagrams_per_node: Distribution,
    /// Milliseconds from the start of the node that joined last until it knew all others.
    pub late_knows_all_ms: Distribution,
    /// Milliseconds from the start of the node that joined last until half of the others knew it.
    pub late_known_by_half_ms: Distribution,
    /// Milliseconds from the start of the node that joined last until all others knew it.
    pub late_known_by_all_ms: Distribution,
    /// The number of times that a node began to suspect another one. All suspicions are wrong, since no node is ever
    /// down.
    pub suspicions: u64,
    /// The memory that the nodes allocate.
    pub memory: Memory,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run. A time is `None` if the run was given up before the event happened.
struct RunResult {
    half_joined_ms: Option<f64>,
    all_joined_ms: Option<f64>,
    all_know_all_ms: Option<f64>,
    known: Timeline,
    late: LateNode,
    bytes_per_node: f64,
    datagrams_per_node: f64,
    suspicions: u64,
    trace: u64,
}

/// The times for the node that joins last, counted from its start. A time is `None` if the run was given up before the
/// event happened.
struct LateNode {
    knows_all_ms: Option<f64>,
    known_by_half_ms: Option<f64>,
    known_by_all_ms: Option<f64>,
}

/// Measures how long it takes until all nodes know each other if they start at the same time.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(2)?;
    setup.runs.check()?;
    let params = setup.base.params(1)?;
    let (memory, need) = (setup.base.memory(&params), setup.base.memory_need(&params)?);
    let played = setup.runs.try_play(need, progress, |seed| play(setup, &params, seed))?;
    let over_runs = |figure: fn(&RunResult) -> Option<f64>| played.iter().filter_map(figure).collect();
    Ok(Report {
        half_joined_ms: over_runs(|p| p.half_joined_ms),
        all_joined_ms: over_runs(|p| p.all_joined_ms),
        all_know_all_ms: over_runs(|p| p.all_know_all_ms),
        known: Timeline::over(&played.iter().map(|p| &p.known).collect::<Vec<_>>()),
        unfinished: played.iter().filter(|p| p.all_know_all_ms.is_none()).count() as u32,
        bytes_per_node: over_runs(|p| Some(p.bytes_per_node)),
        datagrams_per_node: over_runs(|p| Some(p.datagrams_per_node)),
        late_knows_all_ms: over_runs(|p| p.late.knows_all_ms),
        late_known_by_half_ms: over_runs(|p| p.late.known_by_half_ms),
        late_known_by_all_ms: over_runs(|p| p.late.known_by_all_ms),
        suspicions: played.iter().map(|p| p.suspicions).sum(),
        memory,
        trace_hash: trace_of(played.iter().map(|p| p.trace)),
    })
}

fn play(setup: &Setup, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let nodes = setup.base.nodes;
    let mut world = setup.base.world(seed, 1);
    let specs = setup.base.specs(params);
    let first = world.start(&specs[0], &[])?;
    let seeds = [world.addr(first)];
    for spec in &specs[1..] {
        world.start(spec, &seeds)?;
    }
    let members = |world: &World| world.running().filter(|(_, node)| node.phase() == Phase::Joined).count();
    let begin = world.now();
    let mut known = Timeline::new(begin, SAMPLE_EVERY);
    let mut measure_until = |world: &mut World, holds: &dyn Fn(&World) -> bool| {
        run_until_ms(world, begin, setup.limit, |w| {
            known.record_if_due(w.now(), || share_known(w, nodes));
            holds(w)
        })
    };
    let half_joined_ms = measure_until(&mut world, &|w| members(w) * 2 >= nodes as usize);
    let all_joined_ms = measure_until(&mut world, &|w| members(w) == nodes as usize);
    let all_know_all_ms = measure_until(&mut world, &|w| w.all_see(nodes as usize));
    known.end(share_known(&world, nodes));
    let tally = world.tally();
    let late = join_one_more(setup, params, &mut world)?;
    check_capacities(&world)?;
    Ok(RunResult {
        half_joined_ms,
        all_joined_ms,
        all_know_all_ms,
        known,
        late,
        bytes_per_node: tally.bytes as f64 / f64::from(nodes),
        datagrams_per_node: tally.sent as f64 / f64::from(nodes),
        suspicions: world.running().map(|(_, node)| node.counters().suspicions).sum(),
        trace: world.trace(),
    })
}

/// Returns the share of the cluster that a node sees as up, on average over all nodes.
fn share_known(world: &World, nodes: u32) -> f64 {
    let known: u64 = world.running().map(|(_, node)| u64::from(node.members_up())).sum();
    known as f64 / f64::from(nodes).powi(2)
}

/// Starts one more node, and measures until it knows all others and all others know it.
fn join_one_more(setup: &Setup, params: &Params, world: &mut World) -> Result<LateNode, SetupError> {
    let nodes = setup.base.nodes as usize;
    world.run_for(setup.settle);
    let seed_addr = world.hosts().nth(world.rng().below(setup.base.nodes) as usize).map(|host| world.addr(host));
    let begin = world.now();
    let late = world.start(&Spec::new("late", params.clone()), seed_addr.as_slice())?;
    let id = world.id(late);
    let nodes_that_know = |w: &World| w.hosts().filter(|host| w.sees(*host, id) == Some(State::Alive)).count() - 1;
    let mut times = LateNode { knows_all_ms: None, known_by_half_ms: None, known_by_all_ms: None };
    let limit = begin + setup.limit;
    while (times.knows_all_ms.is_none() || times.known_by_all_ms.is_none()) && world.now() < limit {
        world.run_for(Span::millis(1));
        let now_ms = millis(world.now().since(begin));
        let (up, known_by) = (world.up_at(late), nodes_that_know(world));
        times.knows_all_ms = times.knows_all_ms.or((up == nodes + 1).then_some(now_ms));
        times.known_by_half_ms = times.known_by_half_ms.or((known_by * 2 >= nodes).then_some(now_ms));
        times.known_by_all_ms = times.known_by_all_ms.or((known_by == nodes).then_some(now_ms));
    }
    Ok(times)
}
