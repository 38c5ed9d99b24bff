//! Measures how long the two sides of a partitioned cluster need to become one cluster again after the network is
//! repaired.
//!
//! If the partition lasts longer than nodes remember dead members, both sides forget each other. With memberlist they
//! then never find each other again. With bruit they do, because nodes never stop trying the addresses of forgotten
//! members and of their seeds.

use bruit::{Params, Profile, Span};

use super::distribution::Distribution;
use super::false_death_count::FalseDeathCount;
use super::runs::{Progress, Runs, trace_of};
use super::timeline::{Moment, Timeline};
use super::{Base, SetupError, check_capacities, check_range, run_until_ms};
use crate::{HostId, World};

/// The time for which the experiment goes on counting false deaths after all nodes see each other again.
const WATCH_AFTER: Span = Span::secs(30);

/// The interval at which the sizes of the member lists are recorded after the beginning of the partition.
const SAMPLE_PARTING_EVERY: Span = Span::millis(100);
/// The interval at which the sizes of the member lists are recorded after the end of the partition.
const SAMPLE_JOINING_EVERY: Span = Span::millis(10);

/// The parameters of the experiment, which measures how a partitioned cluster becomes one again.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration, and the network links between them.
    pub base: Base,
    /// The share of the nodes that are on the first side of the partition, in percent.
    pub side_percent: u32,
    /// The length of the partition.
    pub held: Span,
    /// Whether all nodes of the first side restart during the partition, with seeds on both sides.
    pub restart: bool,
    /// A run is given up if some node still does not see all others this long after the end of the partition.
    pub limit: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 100 nodes and 3 runs. The nodes are partitioned into halves for an hour. A run is given up
    /// 300 s after the end of the partition.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(100, profile),
            side_percent: 50,
            held: Span::secs(3_600),
            restart: false,
            limit: Span::secs(300),
            runs: Runs { count: 3, seed: 1 },
        }
    }
}

/// The measured times for the partition and the reunion. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Milliseconds from the beginning of the partition until every node saw only the nodes of its own side as up.
    pub apart_ms: Distribution,
    /// Milliseconds from the end of the partition until every node saw every other one as up.
    pub one_view_ms: Distribution,
    /// The number of members that a node sees as up, averaged over the nodes of each side. It is recorded from the
    /// beginning of the partition until every node sees only its own side as up.
    pub parting: [Vec<Moment>; 2],
    /// The number of members that a node sees as up, averaged over the nodes of each side. It is recorded from the end
    /// of the partition until every node sees all others.
    pub joining: [Vec<Moment>; 2],
    /// The number of runs that were given up before every node saw all others again. They have no value in
    /// `one_view_ms`.
    pub unfinished: u32,
    /// The number of times that a node declared a running process dead after the end of the partition, or believed such
    /// a claim.
    pub false_deaths: u64,
    /// Bytes of UDP payload that a node sent, on average, from the end of the partition until every node saw all
    /// others.
    pub bytes_per_node: Distribution,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The results of one run.
struct RunResult {
    apart_ms: Option<f64>,
    one_view_ms: Option<f64>,
    parting: [Timeline; 2],
    joining: [Timeline; 2],
    false_deaths: u64,
    bytes_per_node: f64,
    trace: u64,
}

/// Measures how long the two sides of a partitioned cluster need to become one cluster again.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_nodes(2)?;
    setup.runs.check()?;
    check_range("split", setup.side_percent, 1..=99)?;
    if side_size(setup) == 0 {
        let why = "one side of the split would have no node; take more nodes, or a share nearer to 50/50";
        return Err(SetupError::Together(why));
    }
    let params = setup.base.params(0)?;
    let need = setup.base.memory_need(&params)?;
    let played = setup.runs.try_play(need, progress, |seed| play(setup, &params, seed))?;
    Ok(Report {
        apart_ms: played.iter().filter_map(|p| p.apart_ms).collect(),
        one_view_ms: played.iter().filter_map(|p| p.one_view_ms).collect(),
        parting: both_sides(&played, |p| &p.parting),
        joining: both_sides(&played, |p| &p.joining),
        unfinished: played.iter().filter(|p| p.one_view_ms.is_none()).count() as u32,
        false_deaths: played.iter().map(|p| p.false_deaths).sum(),
        bytes_per_node: played.iter().map(|p| p.bytes_per_node).collect(),
        trace_hash: trace_of(played.iter().map(|p| p.trace)),
    })
}

/// Summarizes how many members the nodes of each side saw as up over time, over all runs.
fn both_sides(played: &[RunResult], timelines: fn(&RunResult) -> &[Timeline; 2]) -> [Vec<Moment>; 2] {
    [0, 1].map(|side| Timeline::over(&played.iter().map(|p| &timelines(p)[side]).collect::<Vec<_>>()))
}

/// Returns the number of nodes on the first side.
fn side_size(setup: &Setup) -> usize {
    (u64::from(setup.base.nodes) * u64::from(setup.side_percent.min(100)) / 100) as usize
}

fn play(setup: &Setup, params: &Params, seed: u64) -> Result<RunResult, SetupError> {
    let mut world = setup.base.watched(seed, 0, FalseDeathCount::default());
    let hosts = world.form(&setup.base.specs(params))?;
    world.run_for(Span::secs(20));
    let (side, other) = hosts.split_at(side_size(setup));
    world.network.partition(&[side, other]);
    let cut = world.now();
    let sees = |w: &World<FalseDeathCount>, of: &[HostId]| of.iter().all(|host| w.up_at(*host) == of.len());
    let timelines = |w: &World<FalseDeathCount>, every: Span| [0, 1].map(|_| Timeline::new(w.now(), every));
    let up = |w: &World<FalseDeathCount>, of: &[HostId]| {
        of.iter().map(|host| w.up_at(*host)).sum::<usize>() as f64 / of.len() as f64
    };
    let record = |w: &World<FalseDeathCount>, timelines: &mut [Timeline; 2]| {
        timelines
            .iter_mut()
            .zip([side, other])
            .for_each(|(timeline, of)| timeline.record_if_due(w.now(), || up(w, of)));
    };
    let end = |w: &World<FalseDeathCount>, timelines: &mut [Timeline; 2]| {
        timelines.iter_mut().zip([side, other]).for_each(|(timeline, of)| timeline.end(up(w, of)));
    };
    let mut parting = timelines(&world, SAMPLE_PARTING_EVERY);
    let apart_ms = run_until_ms(&mut world, cut, setup.held, |w| {
        record(w, &mut parting);
        sees(w, side) && sees(w, other)
    });
    end(&world, &mut parting);
    world.run_for((cut + setup.held).since(world.now()));
    if setup.restart {
        let seeds = [world.addr(side[0]), world.addr(other[0])];
        for host in side {
            let seeds: Vec<_> = seeds.iter().copied().filter(|seed| *seed != world.addr(*host)).collect();
            world.restart(*host, None, &seeds)?;
        }
        world.run_for(Span::secs(20));
    }
    world.network.heal();
    let (healed, sent) = (world.now(), world.tally().bytes);
    world.observer.false_deaths = 0;
    let nodes = hosts.len();
    let mut joining = timelines(&world, SAMPLE_JOINING_EVERY);
    let one_view_ms = run_until_ms(&mut world, healed, setup.limit, |w| {
        record(w, &mut joining);
        w.all_see(nodes)
    });
    end(&world, &mut joining);
    let bytes_per_node = (world.tally().bytes - sent) as f64 / nodes as f64;
    world.run_for(WATCH_AFTER);
    check_capacities(&world)?;
    let false_deaths = world.observer.false_deaths;
    Ok(RunResult { apart_ms, one_view_ms, parting, joining, false_deaths, bytes_per_node, trace: world.trace() })
}
