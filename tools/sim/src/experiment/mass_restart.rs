//! Measures how long it takes until all nodes are back if nearly all restart at once, as after a power failure or a bad
//! rollout.
//!
//! All nodes except a few die and start again with the same names and addresses. Users of memberlist report that
//! clusters of 4,500 nodes do not recover from this. Members declare restarted nodes dead because of old accusations,
//! which these nodes never receive and so cannot refute.

use std::collections::BTreeMap;

use bruit::{BootId, MemberView, Node, NodeId, Params, Profile, Span};

use super::distribution::Distribution;
use super::false_death_count::FalseDeathCount;
use super::runs::{Progress, Runs, trace_of};
use super::timeline::{Moment, Timeline};
use super::{Base, SetupError, check_capacities, check_range, run_until_ms};
use crate::inserted::Inserted;
use crate::{Death, HostId, World};

/// The time for which the experiment goes on counting false deaths after all nodes are back. It is longer than most
/// suspicions.
const WATCH_AFTER: Span = Span::secs(30);
/// The interval at which the experiment measures how many nodes see each other as up again.
const SAMPLE_EVERY: Span = Span::millis(200);
/// The number of seeds that each node has.
const SEEDS: usize = 4;

/// The parameters of the experiment, which measures the recovery from a restart of nearly all nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The number of nodes that keep running.
    pub survivors: u32,
    /// The restarting nodes die one after the other within this time. Later they start again one after the other,
    /// within a time of the same length.
    pub over: Span,
    /// The time between the deaths and the restarts.
    pub pause: Span,
    /// A run is given up if some node still does not see all others this long after the last restart.
    pub limit: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes, 4 of which keep running, and 3 runs. The other nodes die within one second.
    /// After a pause of one second, they start again within one second. A run is given up 120 s after the last restart.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            survivors: 4,
            over: Span::secs(1),
            pause: Span::secs(1),
            limit: Span::secs(120),
            runs: Runs { count: 3, seed: 1 },
        }
    }
}

/// The measured recovery from a restart of nearly all nodes. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Milliseconds from the last restart until every node saw the new process of every other node as up.
    pub all_back_ms: Distribution,
    /// The share of the cluster that a node sees as up, on average over all nodes. A restarted node counts only if its
    /// new process is seen. The share is recorded from the first restart until all nodes see each other.
    pub back: Vec<Moment>,
    /// The number of runs that were given up before all nodes saw each other again. They have no value in
    /// `all_back_ms`.
    pub unfinished: u32,
    /// The number of times that a node declared a running process dead, or believed such a claim.
    pub false_deaths: u64,
    /// Bytes of UDP payload that a node sent, on average, from the first restart until all nodes saw each other again.
    pub bytes_per_node: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run.
struct RunResult {
    all_back_ms: Option<f64>,
    back: Timeline,
    false_deaths: u64,
    bytes_per_node: f64,
    trace: u64,
}

/// Measures how long it takes until all nodes are back after nearly all of them have restarted.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(2)?;
    setup.runs.check()?;
    check_range("survivors", setup.survivors, 0..=setup.base.nodes - 1)?;
    let params = setup.base.params(0)?;
    let need = setup.base.memory_need(&params)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, &params, seed))?;
    Ok(Report {
        all_back_ms: played.iter().filter_map(|p| p.all_back_ms).collect(),
        back: Timeline::over(&played.iter().map(|p| &p.back).collect::<Vec<_>>()),
        unfinished: played.iter().filter(|p| p.all_back_ms.is_none()).count() as u32,
        false_deaths: played.iter().map(|p| p.false_deaths).sum(),
        bytes_per_node: played.iter().map(|p| p.bytes_per_node).collect(),
        trace_hash: trace_of(played.iter().map(|p| p.trace)),
    })
}

fn play(setup: &Setup, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let mut world = setup.base.watched(seed, 0, FalseDeathCount::default());
    let hosts = world.form(&setup.base.specs(params))?;
    world.run_for(Span::secs(20));
    let restarting = shuffled(&mut world, &hosts[setup.survivors as usize..]);
    let gap = setup.over / restarting.len() as u32;
    for host in &restarting {
        world.crash(*host, Death::Refusing);
        world.run_for(gap);
    }
    world.run_for(setup.pause);
    let sent = world.tally().bytes;
    let ids: BTreeMap<NodeId, HostId> = hosts.iter().map(|host| (world.id(*host), *host)).inserted();
    let mut back = Timeline::new(world.now(), SAMPLE_EVERY);
    for (nth, host) in restarting.iter().enumerate() {
        // Wait between two starts, but not after the last one: the measured time begins with the last start.
        if nth > 0 {
            world.run_for(gap);
            back.record_if_due(world.now(), || share_back(&world, &ids));
        }
        let seeds: Vec<_> =
            hosts.iter().filter(|seed| *seed != host).take(SEEDS).map(|seed| world.addr(*seed)).collect();
        world.restart(*host, None, &seeds)?;
    }
    let begin = world.now();
    let all_back_ms = run_until_ms(&mut world, begin, setup.limit, |w| {
        back.record_if_due(w.now(), || share_back(w, &ids));
        all_see_present_processes(w, &ids)
    });
    back.end(share_back(&world, &ids));
    let bytes_per_node = (world.tally().bytes - sent) as f64 / f64::from(setup.base.nodes);
    world.run_for(WATCH_AFTER);
    check_capacities(&world)?;
    Ok(RunResult { all_back_ms, back, false_deaths: world.observer.false_deaths, bytes_per_node, trace: world.trace() })
}

/// Returns the hosts in a random order.
fn shuffled(world: &mut World<FalseDeathCount>, hosts: &[HostId]) -> Vec<HostId> {
    let mut order = hosts.to_vec();
    for i in (1..order.len()).rev() {
        order.swap(i, world.rng().below(i as u32 + 1) as usize);
    }
    order
}

/// Returns whether every node sees all others as up, and lists the new process of each restarted node instead of the
/// earlier one.
fn all_see_present_processes(world: &World<FalseDeathCount>, ids: &BTreeMap<NodeId, HostId>) -> bool {
    let present = present_processes(world, ids);
    world.all_see(ids.len())
        && world.running().all(|(_, node)| node.members().all(|m| present.get(&m.id) == Some(&Some(m.boot))))
}

/// Returns the boot id of the process that each node runs at present.
fn present_processes(
    world: &World<FalseDeathCount>,
    ids: &BTreeMap<NodeId, HostId>,
) -> BTreeMap<NodeId, Option<BootId>> {
    ids.iter().map(|(id, host)| (*id, world.observer.process_on(*host))).inserted()
}

/// Returns the share of the cluster that a node sees as up, on average over all nodes. A restarted node counts only if
/// its new process is seen. A node that is down sees none.
fn share_back(world: &World<FalseDeathCount>, ids: &BTreeMap<NodeId, HostId>) -> f64 {
    let present = present_processes(world, ids);
    let holds = |node: &Node| {
        let back = |m: &MemberView<'_>| m.state.is_up() && present.get(&m.id) == Some(&Some(m.boot));
        node.members().filter(back).count()
    };
    let pairs: usize = world.running().map(|(_, node)| holds(node)).sum();
    pairs as f64 / (ids.len() as f64).powi(2)
}
