//! Measures how one update reaches all nodes: the number of rounds, the share of informed nodes after each round, and
//! the datagrams and bytes.
//!
//! *The model* is that of simple epidemics (Demers et al., PODC 1987 §1.3). Some nodes may be dead, but are still on
//! every member list. At first, one living node has the update. In each round, nodes contact `fanout` distinct other
//! nodes at random. In push mode, the nodes that have the update send it. In pull mode, the living nodes that lack the
//! update request it, and both request and reply must arrive. Push-pull does both. An update that arrives in one round
//! is forwarded from the next round on. Datagrams are lost independently of each other. No node ever stops sending.
//!
//! *The experiment* uses real nodes in a cluster where nothing else happens. There are no probes and no repair, and
//! nodes forward updates at first receipt only if [`Setup::eager`] is set. For push, the update is a claim about a
//! member. For pull and push-pull, it is a write of a key. A node that pulls sends a ping to `fanout` members in each
//! round, and each ack brings the updates that the other node has. Nodes that already have the update send requests
//! too, because they cannot know that there is no other update.
//!
//! *The results are compared with* the exact recurrence of the model ([`Rounds`](crate::plan::Rounds)). For
//! fanout 1 there are also two
//! proven formulas: log2 N + ln N + 1.17 rounds for push (Pittel 1987), and log3 N + log2 ln N rounds for push-pull
//! (Karp et al. 2000). If each node begins its rounds at its own moment ([`Timing::Event`]), the results are compared
//! with [`EventTime`] instead. There is no theory for updates that are forwarded at first receipt.

mod theory;

pub use theory::{Closed, Theory};

use super::distribution::Distribution;
use super::quiet_cluster::{ClusterSetup, SpreadRecord, Timing, UpdateKind};
use super::runs::{Progress, Runs, trace_of};
use super::{Base, SetupError};
#[cfg(doc)]
use crate::plan::EventTime;
#[cfg(doc)]
use bruit::Config;
use bruit::Span;
use bruit::internals::wire::Mode;
use bruit::{Profile, Sends};

use crate::Latency;
use crate::plan::{GOALS, Model, Scenario};

/// The maximum number of updates that spread in one simulated cluster, one after the other. The cluster is used again
/// because its creation takes longer than the spread of an update.
const RUNS_A_CLUSTER: u32 = 50;
/// The number of values that [`Report::coverage`] has for each gossip interval, if each node begins its rounds at its
/// own moment.
const STEPS_AN_INTERVAL: u32 = 4;

/// The parameters of the experiment, which measures how an update reaches all nodes.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration and their links. The latency matters only with [`Timing::Event`], and
    /// there only as a share of the gossip interval.
    pub base: Base,
    /// Whether nodes send updates to others (push), request them (pull), or both.
    pub mode: Mode,
    /// Whether all nodes begin their gossip rounds at the same moments, or each node at its own.
    pub timing: Timing,
    /// The share of nodes that are dead, in thousandths.
    pub dead_permille: u32,
    /// Whether each node also forwards the update at first receipt, in addition to its rounds. This is allowed only
    /// with [`Timing::Event`].
    pub eager: bool,
    /// The number of runs, and the random seed of the first simulated cluster. Each cluster plays 50 runs. The next
    /// cluster uses the next number as its seed.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 living nodes without loss, and 100 runs. The nodes push to 3 others in each round. All
    /// rounds begin at the same moments.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        let mut base = Base::new(1_000, profile);
        base.config.fanout = 3;
        let runs = Runs { count: 100, seed: 1 };
        Self { base, mode: Mode::Push, timing: Timing::Rounds, dead_permille: 0, eager: false, runs }
    }

    /// Returns the mathematical model of this setup.
    ///
    /// # Errors
    /// If a number or a share is out of range.
    pub fn model(&self) -> Result<Model, SetupError> {
        self.base.check_nodes(2)?;
        self.runs.check()?;
        let share = |permille: u32| f64::from(permille) / 1_000.0;
        Ok(Model::try_from(Scenario {
            nodes: self.base.nodes,
            mode: self.mode,
            fanout: self.base.config.fanout,
            loss: share(self.base.link.loss_permille),
            dead: share(self.dead_permille),
        })?)
    }

    /// Returns the latency as a multiple of the gossip interval; `None` if it is not constant.
    fn latency_intervals(&self) -> Option<f64> {
        match self.base.link.latency {
            Latency::Constant(span) => {
                Some(span.as_nanos() as f64 / Span::from(self.base.config.gossip_interval).as_nanos() as f64)
            }
            Latency::Uniform(..) | Latency::LogNormal { .. } => None,
        }
    }

    /// Checks the setup. Returns its mathematical model.
    ///
    /// # Errors
    /// If settings exclude each other, or a value is out of range.
    pub fn check(&self) -> Result<Model, SetupError> {
        let in_rounds = self.timing == Timing::Rounds;
        if self.eager && in_rounds {
            return Err(SetupError::Together("forwarding at first receipt needs no rounds; choose event timing"));
        }
        if self.eager && self.mode.pulls() {
            return Err(SetupError::Together("pulled updates are not forwarded at first receipt; choose push"));
        }
        self.model()
    }
}

/// The share of the living nodes that have the update at one moment, summarized over all runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Coverage {
    /// The time since the update began to spread, in gossip intervals.
    pub round: f64,
    /// The mean share over all runs.
    pub mean: f64,
    /// The 5th percentile: in 95 of 100 runs, at least this share of the nodes has the update.
    pub p5: f64,
    /// The 95th percentile: in 95 of 100 runs, at most this share of the nodes has the update.
    pub p95: f64,
}

/// The measured spread of an update. All times are in gossip intervals. A round lasts one interval.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The number of living nodes.
    pub living: u32,
    /// The time until 99 %, 99.9 % and all of the living nodes had the update. These are the shares in [`GOALS`].
    pub rounds_to: [Distribution; 3],
    /// The share of informed nodes over time, from the beginning until all nodes had the update in the longest run.
    pub coverage: Vec<Coverage>,
    /// The number of datagrams with the update, and their bytes of payload. Both are divided by the number of living
    /// nodes, and counted until all of them had the update.
    pub sent_per_node: (Distribution, Distribution),
    /// The number of requests for updates that a living node sent on average until all had the update.
    pub asked_per_node: Distribution,
    /// The expected results. `None` if nodes forward updates at first receipt, because there is no theory for this.
    pub theory: Option<Theory>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Measures how an update reaches all nodes.
///
/// # Errors
/// If the setup is not valid.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    let model = setup.check()?;
    let theory = Theory::of(setup, &model)?;
    let (courses, trace_hash) = play(setup, &model, progress)?;
    Ok(report(setup, &model, &courses, theory, trace_hash))
}

/// Lets the updates spread. Returns the record of each, and the hash over all datagrams.
fn play(setup: &Setup, model: &Model, progress: Progress<'_>) -> Result<(Vec<SpreadRecord>, u64), SetupError> {
    let Setup { base, mode, timing, eager, .. } = setup.clone();
    let dead = base.nodes - model.living();
    let update = if mode.pulls() { UpdateKind::Write(mode) } else { UpdateKind::Claim(Sends::Endless) };
    let cluster_setup = ClusterSetup { base, dead, timing, update, eager };
    let played =
        setup.runs.play_in_clusters(RUNS_A_CLUSTER, cluster_setup.memory_need()?, progress, |seed, count, ended| {
            let mut cluster = cluster_setup.create(seed)?;
            let records: Vec<_> = (0..count).map(|_| cluster.spread_to_all()).inspect(|_| ended()).collect();
            Ok((records, cluster.world.trace()))
        })?;
    let trace_hash = trace_of(played.iter().map(|(_, trace)| *trace));
    Ok((played.into_iter().flat_map(|(records, _)| records).collect(), trace_hash))
}

/// Summarizes the runs.
fn report(setup: &Setup, model: &Model, runs: &[SpreadRecord], theory: Option<Theory>, trace_hash: u64) -> Report {
    let living = f64::from(model.living());
    // If the update has reached fewer nodes than the goal demands, the time at which the last of them received it is
    // used.
    let last = |run: &SpreadRecord| run.receipts.last().copied().unwrap_or(0.0);
    let rounds_to = GOALS.map(|goal| {
        let nth = model.share_of_living(goal) as usize - 1;
        runs.iter().map(|run| run.receipts.get(nth).copied().unwrap_or(last(run))).collect()
    });
    let steps = match setup.timing {
        Timing::Rounds => 1,
        Timing::Event => STEPS_AN_INTERVAL,
    };
    let end = (runs.iter().map(last).fold(0.0, f64::max) * f64::from(steps)).ceil() as u32;
    let coverage = (0..=end).map(|step| {
        let round = f64::from(step) / f64::from(steps);
        let informed = |run: &SpreadRecord| run.receipts.partition_point(|at| *at <= round) as f64 / living;
        let d: Distribution = runs.iter().map(informed).collect();
        Coverage { round, mean: d.mean, p5: d.p5, p95: d.p95 }
    });
    let per_node = |total: fn(&SpreadRecord) -> u64| runs.iter().map(|run| total(run) as f64 / living).collect();
    Report {
        living: model.living(),
        rounds_to,
        coverage: coverage.collect(),
        sent_per_node: (per_node(|run| run.datagrams), per_node(|run| run.bytes)),
        asked_per_node: per_node(|run| run.requests),
        theory,
        trace_hash,
    }
}
