//! Measures [fast suspicion](bruit::FastSuspicion): how soon all members suspect a silent host, how soon they take it
//! back, and how often hosts that are short of processor time are suspected. The nodes encrypt if the library has the
//! feature `seal`.

use std::collections::BTreeSet;

use bruit::internals::ParamsFields;
use bruit::wire::State;
use bruit::{Counters, Event, FastSuspicion, Instant, NodeId, Params, Profile, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::{Base, SetupError, check_range, millis};
use crate::keys::numbered_keys;
use crate::{HostId, Latency, Observer, World};

/// The most hosts that one run stops, one after the other. Each is stopped once, since its neighbours then wait longer.
const STOPS: usize = 20;
/// The longest wait for all members to join, to suspect a host, or to take it back.
const LIMIT: Span = Span::secs(60);
/// The number of equal parts of the observation for which suspicions are counted.
const PARTS: u32 = 10;

/// The parameters of the experiment.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Setup {
    /// The number of nodes, their configuration and their links.
    pub base: Base,
    /// The settings of all nodes.
    pub fast: FastSuspicion,
    /// The number of hosts that are short of processor time at the end of the first run.
    pub starved: u32,
    /// The longest time for which such a host waits whenever it has work. Each wait is uniformly distributed.
    pub delay: Span,
    /// The time for which these hosts are observed.
    pub watch: Span,
    /// The number of runs, each of which stops up to 20 hosts, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 100 nodes and 25 runs. Ten hosts wait up to 200 ms for the processor, for ten minutes.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(100, profile),
            fast: FastSuspicion::default(),
            starved: 10,
            delay: Span::millis(200),
            watch: Span::secs(600),
            runs: Runs { count: 25, seed: 1 },
        }
    }
}

/// The results of the experiment.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Report {
    /// The milliseconds from the stop of a host until all other members suspect it.
    pub suspected_ms: Distribution,
    /// The milliseconds from the moment at which it continues until no member suspects it.
    pub refuted_ms: Distribution,
    /// The number of stops after which one of these did not happen within a minute.
    pub missed: u64,
    /// The datagrams that a node of the quiet cluster sends in a second.
    pub datagrams_per_node_s: Distribution,
    /// The fast suspicions that all nodes began in each tenth of the observation of the starved hosts.
    pub false_suspicions: Vec<u64>,
    /// The number of times that a node declared a member dead. All of them are alive.
    pub false_deaths: u64,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Runs the experiment.
///
/// # Errors
/// If the setup is not valid, or the nodes do not form a cluster.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_watched(2, setup.runs, setup.watch)?;
    check_range("starved", setup.starved, 0..=setup.base.nodes)?;
    let mut params = setup.base.params(0)?.with_fast_suspicion(setup.fast)?;
    if let Some(keys) = numbered_keys(&[1]) {
        params = params.with_sealing(keys)?;
    }
    let need = setup.base.memory_need(&params)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, &params, seed))?;
    let stops = || played.iter().flat_map(|run| &run.stops);
    Ok(Report {
        suspected_ms: stops().filter_map(|(suspected, _)| *suspected).collect(),
        refuted_ms: stops().filter_map(|(_, refuted)| *refuted).collect(),
        missed: stops().filter(|(suspected, refuted)| suspected.and(*refuted).is_none()).count() as u64,
        datagrams_per_node_s: played.iter().map(|run| run.datagrams_per_node_s).collect(),
        false_suspicions: played.iter().flat_map(|run| run.false_suspicions.iter().copied()).collect(),
        false_deaths: played.iter().map(|run| run.false_deaths).sum(),
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

/// The results of one run.
struct RunResult {
    /// For each stop, the milliseconds until all suspect the host, and until all have taken it back.
    stops: Vec<(Option<f64>, Option<f64>)>,
    datagrams_per_node_s: f64,
    false_suspicions: Vec<u64>,
    false_deaths: u64,
    trace: u64,
}

fn play(setup: &Setup, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let mut world = form(setup, params, seed)?;
    let before = world.tally().sent;
    world.run_for(Span::secs(1));
    let datagrams_per_node_s = (world.tally().sent - before) as f64 / f64::from(setup.base.nodes);
    let hosts: Vec<HostId> = world.hosts().collect();
    let stops = hosts.iter().take(STOPS).map(|host| stop(&mut world, *host)).collect();
    let mut false_suspicions = Vec::new();
    if seed == setup.runs.seed {
        for host in hosts.iter().rev().take(setup.starved as usize) {
            world.starve(*host, Latency::Uniform(Span::ZERO, setup.delay));
        }
        for _ in 0..PARTS {
            let before = sum(&world, |counters| counters.fast_suspicions);
            world.run_for(setup.watch / PARTS);
            false_suspicions.push(sum(&world, |counters| counters.fast_suspicions) - before);
        }
    }
    let false_deaths = sum(&world, |counters| counters.deaths_declared);
    Ok(RunResult { stops, datagrams_per_node_s, false_suspicions, false_deaths, trace: world.trace() })
}

/// Lets all nodes join through the first one, and waits until the cluster is quiet. [`World::form`] cannot admit
/// nodes that encrypt.
fn form(setup: &Setup, params: &Params, seed: u64) -> Result<World<Suspecting>, SetupError> {
    let mut world = setup.base.watched(seed, 0, Suspecting::default());
    let mut seeds = Vec::new();
    for spec in setup.base.specs(params) {
        let host = world.start(&spec, &seeds)?;
        if seeds.is_empty() {
            seeds.push(world.addr(host));
        }
    }
    while !world.all_see(setup.base.nodes as usize) {
        if world.now() >= Instant::ZERO + LIMIT {
            return Err(SetupError::Together(
                "the nodes have not joined within a minute; lower the loss or the latency",
            ));
        }
        world.run_for(params.gossip_interval());
    }
    world.run_for(params.probe_interval() * 2);
    Ok(world)
}

/// Stops a host at a random moment, and continues it once all others suspect it.
fn stop(world: &mut World<Suspecting>, host: HostId) -> (Option<f64>, Option<f64>) {
    let wait = Span::micros(u64::from(200_000 + world.rng().below(100_000)));
    world.run_for(wait);
    let (id, others) = (world.id(host), world.hosts().count() - 1);
    let members = world.hosts().filter(|other| world.sees(*other, id) == Some(State::Suspect)).collect();
    world.observer = Suspecting { subject: Some(id), members };
    world.pause(host);
    let suspected = until_suspected_by(world, others);
    world.resume(host);
    (suspected, until_suspected_by(world, 0))
}

/// Runs step by step until this many members suspect the observed host. Returns the milliseconds that this took.
fn until_suspected_by(world: &mut World<Suspecting>, members: usize) -> Option<f64> {
    let began = world.now();
    while world.observer.members.len() != members {
        if world.now() >= began + LIMIT || !world.step() {
            return None;
        }
    }
    Some(millis(world.now().since(began)))
}

fn sum(world: &World<Suspecting>, counter: fn(&Counters) -> u64) -> u64 {
    world.hosts().filter_map(|host| world.node(host)).map(|node| counter(node.counters())).sum()
}

/// An observer that knows which members suspect one host, or hold it dead.
#[derive(Debug, Default)]
struct Suspecting {
    subject: Option<NodeId>,
    members: BTreeSet<HostId>,
}

impl Observer for Suspecting {
    fn event(&mut self, _at: Instant, host: HostId, event: &Event) {
        if matches!(event, Event::Suspected(member) | Event::Failed(member) if Some(member.id) == self.subject) {
            self.members.insert(host);
        } else if matches!(event, Event::Refuted(member) if Some(member.id) == self.subject) {
            self.members.remove(&host);
        }
    }
}
