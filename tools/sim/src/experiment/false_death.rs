//! Counts how often living members are declared dead in a cluster that loses datagrams but has no other fault.
//!
//! No node crashes, joins or pauses, so every declared death is wrong. By the formula of the SWIM paper (Das, Gupta,
//! Motivala 2002, §3), at 20 % loss a detector with one ping and 3 helpers suspects 74 of 1,000 living members per
//! period.

use bruit::{Event, Instant, Profile, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::{Base, Memory, SetupError, check_capacities};
use crate::{HostId, Link, Observer, World};

/// The parameters of the experiment, which measures how often living members are declared dead.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration and their links. The loss of the links is replaced by the values of
    /// `losses_permille`.
    pub base: Base,
    /// The loss rates to try, in lost datagrams per thousand. The report has one row for each.
    pub losses_permille: Vec<u32>,
    /// The time for which the cluster runs without loss before the observation.
    pub settle: Span,
    /// The time for which the cluster is observed under loss.
    pub watch: Span,
    /// The number of runs for each loss rate, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 100 nodes that are observed for 600 s, with one run for each of 0, 10, 20 and 30 % loss.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(100, profile),
            losses_permille: vec![0, 100, 200, 300],
            settle: Span::secs(30),
            watch: Span::secs(600),
            runs: Runs { count: 1, seed: 1 },
        }
    }
}

/// The results for one loss rate. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The number of lost datagrams per thousand.
    pub loss_permille: u32,
    /// The number of times that a member declared another one dead, or believed such a claim. All members are alive, so
    /// all of these deaths are false.
    pub verdicts: Distribution,
    /// The number of times that a member began to suspect another one, because of its own probe or of another member's
    /// claim.
    pub suspicions: Distribution,
    /// The number of times that a member began to suspect another one because its own probe had failed.
    pub accusations: Distribution,
    /// Datagrams sent per node and second.
    pub datagrams_per_node_s: Distribution,
    /// Bytes of UDP payload sent per node and second.
    pub bytes_per_node_s: Distribution,
}

/// The results of the experiment, which measures how often living members are declared dead.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// One row for each loss rate, in the order of [`Setup::losses_permille`].
    pub rows: Vec<Row>,
    /// The memory that the nodes allocate.
    pub memory: Memory,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Measures how often living members are declared dead at each loss rate. All loss rates use the same random seeds.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_watched(2, setup.runs, setup.watch)?;
    let params = setup.base.params(0)?;
    let (memory, need) = (setup.base.memory(&params), setup.base.memory_need(&params)?);
    let played = setup.runs.play_cases(&setup.losses_permille, need, progress, |loss, seed| play(setup, loss, seed))?;
    let rows = setup.losses_permille.iter().zip(played.chunks(setup.runs.count as usize));
    Ok(Report {
        rows: rows.map(|(loss, runs)| row(*loss, runs)).collect(),
        memory,
        trace_hash: trace_of(played.iter().map(|run| run.trace)),
    })
}

/// The results of one run.
struct RunResult {
    counted: VerdictCount,
    accusations: u64,
    datagrams_per_node_s: f64,
    bytes_per_node_s: f64,
    trace: u64,
}

fn play(setup: &Setup, loss_permille: u32, seed: u64) -> Result<RunResult, SetupError> {
    let base = Base { link: Link { loss_permille: 0, ..setup.base.link }, ..setup.base.clone() };
    let mut world = base.watched(seed, 0, VerdictCount::default());
    world.form(&setup.base.specs(&setup.base.params(0)?))?;
    world.run_for(setup.settle);
    world.network.set_all(Link { loss_permille, ..setup.base.link });
    world.observer = VerdictCount::default();
    let (before, accused) = (world.tally(), accusations(&world));
    world.run_for(setup.watch);
    check_capacities(&world)?;
    let after = world.tally();
    let node_seconds = f64::from(setup.base.nodes) * setup.watch.as_micros() as f64 / 1e6;
    let per = |total: u64| total as f64 / node_seconds;
    Ok(RunResult {
        accusations: accusations(&world) - accused,
        datagrams_per_node_s: per(after.sent - before.sent),
        bytes_per_node_s: per(after.bytes - before.bytes),
        trace: world.trace(),
        counted: world.observer,
    })
}

/// Returns how often the nodes have begun to suspect others because of their own probes.
fn accusations(world: &World<VerdictCount>) -> u64 {
    world.running().map(|(_, node)| node.counters().accusations).sum()
}

/// Summarizes the runs with one loss rate.
fn row(loss_permille: u32, runs: &[RunResult]) -> Row {
    let over_runs = |figure: fn(&RunResult) -> f64| runs.iter().map(figure).collect();
    Row {
        loss_permille,
        verdicts: over_runs(|run| run.counted.verdicts as f64),
        suspicions: over_runs(|run| run.counted.suspicions as f64),
        accusations: over_runs(|run| run.accusations as f64),
        datagrams_per_node_s: over_runs(|run| run.datagrams_per_node_s),
        bytes_per_node_s: over_runs(|run| run.bytes_per_node_s),
    }
}

/// An observer that counts how often members suspect others, and how often they consider them dead.
#[derive(Clone, Copy, Debug, Default)]
struct VerdictCount {
    verdicts: u64,
    suspicions: u64,
}

impl Observer for VerdictCount {
    fn event(&mut self, _at: Instant, _host: HostId, event: &Event) {
        if let Event::Failed(_) = event {
            self.verdicts += 1;
        } else if let Event::Suspected(_) = event {
            self.suspicions += 1;
        }
    }
}
