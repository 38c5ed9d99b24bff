//! Measures rumor mongering: how many nodes never receive a rumor, and how many copies of it are sent.
//!
//! The setup is that of Demers et al. (PODC 1987) §1.4, tables 1 to 3. In each cycle, sites contact one other site at
//! random. A site that receives the rumor spreads it from the next cycle on. It stops after k contacts (*counter*), or
//! with a chance of 1/k after each contact (*coin*). With *blind*, all contacts count. With *feedback*, only contacts
//! with a site that already had the rumor count, and any other contact resets the counter.
//!
//! If sites push, real nodes run the experiment ([`Engine::Node`]). They send the rumor to one peer per gossip round,
//! and all rounds begin at the same moments. [`Config::rumor_rule`](bruit::Config::rumor_rule) decides when a node
//! stops. Unlike a site of the paper, a node never sends a rumor back to the node from which it has received it. This
//! concerns one contact in a thousand.
//!
//! If sites pull, the model in [`plan`](crate::plan) runs the experiment ([`Engine::Model`]), because real nodes do not
//! request rumors in this way.
//!
//! The cycles are numbered. [`Report::average`] is the number of the cycle in which a site receives the rumor, averaged
//! over the sites. The paper's t_ave agrees with this mean in table 3, but is up to a quarter higher in tables 1 and 2.

use bruit::Profile;
use bruit::internals::{Rng, SENDS_MAX};
use libm::{floor, log10, pow};

use super::distribution::Distribution;
use super::quiet_cluster::{ClusterSetup, QuietCluster, Timing, UpdateKind};
use super::runs::{Progress, Runs, trace_of};
use super::{Base, Engine, SetupError, check_range};
use crate::plan::{Calls, Counts, Mongering, Outcome, Stops};

/// The maximum number of rumors that spread in one simulated cluster, one after the other, each published by a
/// different node. The cluster is used again because its creation takes longer than the spread of some rumors. More
/// rumors would need more memory, because each node remembers all publishers.
const RUNS_A_CLUSTER: u32 = 200;

/// The rule by which sites spread a rumor, and by which they stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// Whether sites contact others to send the rumor (push) or to request it (pull).
    pub calls: Calls,
    /// The contacts that count towards stopping: all of them, or only those with a site that already had the rumor.
    pub counts: Counts,
    /// Whether a site stops spreading the rumor after k contacts, or with a chance of 1/k after each contact.
    pub stops: Stops,
}

impl Rule {
    /// The rule of table 1 in Demers et al. 1987: sites push, and stop after k contacts in a row with sites that
    /// already had the rumor.
    pub const PUSH_FEEDBACK_COUNTER: Self =
        Self { calls: Calls::Push, counts: Counts::Feedback, stops: Stops::Counter };
    /// The rule of table 2 in Demers et al. 1987: sites push, and stop with a chance of 1/k after each contact.
    pub const PUSH_BLIND_COIN: Self = Self { calls: Calls::Push, counts: Counts::Blind, stops: Stops::Coin };
    /// The rule of table 3 in Demers et al. 1987: sites pull, and stop after k contacts in a row with sites that
    /// already had the rumor.
    pub const PULL_FEEDBACK_COUNTER: Self =
        Self { calls: Calls::Pull, counts: Counts::Feedback, stops: Stops::Counter };
    /// The simplest rule, which is in no table of Demers et al. 1987: each site pushes the rumor to exactly k others.
    pub const PUSH_BLIND_COUNTER: Self = Self { calls: Calls::Push, counts: Counts::Blind, stops: Stops::Counter };

    /// Returns whether real nodes or a model run this rule.
    #[must_use]
    pub const fn engine(self) -> Engine {
        match self.calls {
            Calls::Push => Engine::Node,
            Calls::Pull => Engine::Model,
        }
    }

    /// Returns the results in Demers et al. 1987 for this rule and this `k` among 1,000 sites; `None` if the paper has
    /// none.
    #[must_use]
    pub fn printed(self, k: u32) -> Option<Printed> {
        let row = (k as usize).checked_sub(1)?;
        let (table, rows): (u32, &[(f64, f64, f64, f64)]) = if self == Self::PUSH_FEEDBACK_COUNTER {
            const ROWS: [(f64, f64, f64, f64); 5] = [
                (0.18, 1.7, 11.0, 16.8),
                (0.037, 3.3, 12.1, 16.9),
                (0.011, 4.5, 12.5, 17.4),
                (0.0036, 5.6, 12.7, 17.5),
                (0.0012, 6.7, 12.8, 17.7),
            ];
            (1, &ROWS)
        } else if self == Self::PUSH_BLIND_COIN {
            const ROWS: [(f64, f64, f64, f64); 5] = [
                (0.96, 0.04, 19.0, 38.0),
                (0.20, 1.6, 17.0, 33.0),
                (0.060, 2.8, 15.0, 32.0),
                (0.021, 3.9, 14.1, 32.0),
                (0.008, 4.9, 13.8, 32.0),
            ];
            (2, &ROWS)
        } else if self == Self::PULL_FEEDBACK_COUNTER {
            (3, &[(3.1e-2, 2.7, 9.97, 17.6), (5.8e-4, 4.5, 10.07, 15.4), (4.0e-6, 6.1, 10.08, 14.0)])
        } else {
            return None;
        };
        let (residue, traffic, average, last) = *rows.get(row)?;
        Some(Printed { table, residue, traffic, average, last })
    }
}

/// A row of the tables in Demers et al. 1987, for comparison with the results of the experiment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Printed {
    /// The number of the table in the paper: 1, 2 or 3.
    pub table: u32,
    /// The share of sites that never receive the rumor.
    pub residue: f64,
    /// The number of copies of the rumor that were sent, divided by the number of sites.
    pub traffic: f64,
    /// The number of the cycle in which a site received the rumor, averaged over the sites (t_ave).
    pub average: f64,
    /// The number of the cycle in which the last site received the rumor.
    pub last: f64,
}

impl Printed {
    /// Returns the largest rounding error of [`Printed::residue`], which the paper gives with two significant digits.
    #[must_use]
    pub fn residue_rounded(&self) -> f64 {
        0.5 * pow(10.0, floor(log10(self.residue)) - 1.0)
    }

    /// Returns the largest rounding error of [`Printed::traffic`], which the paper gives with one decimal place, or two
    /// for values below one.
    #[must_use]
    pub const fn traffic_rounded(&self) -> f64 {
        if self.traffic < 1.0 { 0.005 } else { 0.05 }
    }
}

/// The parameters of the experiment, which measures rumor mongering.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration and their links. The links matter only if real nodes run the rule.
    pub base: Base,
    /// The rule by which the rumor spreads.
    pub rule: Rule,
    /// The parameter k of the rule: a site stops spreading the rumor after k contacts, or with a chance of 1/k after
    /// each contact. At most 63 if real nodes run the rule.
    pub k: u32,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of 1,000 nodes with their default links, and 100 runs.
    #[must_use]
    pub fn new(rule: Rule, k: u32) -> Self {
        Self { base: Base::new(1_000, Profile::Lan), rule, k, runs: Runs { count: 100, seed: 1 } }
    }
}

/// The measured spread by rumor mongering. Each [`Distribution`] summarizes the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The engine that ran the experiment: real nodes or a model.
    pub engine: Engine,
    /// The share of sites that never received the rumor.
    pub residue: Distribution,
    /// The number of copies of the rumor that were sent, divided by the number of sites.
    pub traffic: Distribution,
    /// The number of the cycle in which a site received the rumor, averaged over all sites that received it from
    /// another site.
    pub average: Distribution,
    /// The number of the cycle in which the last site received the rumor.
    pub last: Distribution,
    /// A hash over all datagrams that were sent, or over the results of the model. Equal hashes mean identical
    /// executions.
    pub trace_hash: u64,
}

/// Measures how many nodes never receive a rumor, and how many copies of it are sent.
///
/// # Errors
/// If the setup is not valid.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    let Setup { base, rule, k, runs } = setup;
    base.check_nodes(3)?;
    runs.check()?;
    let mongering = Mongering { sites: base.nodes, calls: rule.calls, counts: rule.counts, stops: rule.stops, k: *k };
    mongering.check()?;
    let (outcomes, trace_hash) = match rule.engine() {
        Engine::Node => play_nodes(setup, progress)?,
        Engine::Model if base.link.loss_permille > 0 => {
            return Err(SetupError::Together(
                "rules that pull are simulated by a model without loss; leave the loss at 0, or choose a rule that pushes",
            ));
        }
        Engine::Model => {
            let outcomes = runs.play(progress, |seed| mongering.run(&mut Rng::from_seed(seed)));
            let hash = trace_of(outcomes.iter().flat_map(|o| [o.residue.to_bits(), o.traffic.to_bits()]));
            (outcomes, hash)
        }
    };
    let of = |figure: fn(&Outcome) -> f64| outcomes.iter().map(figure).collect();
    Ok(Report {
        engine: rule.engine(),
        residue: of(|o| o.residue),
        traffic: of(|o| o.traffic),
        average: of(|o| o.average),
        last: of(|o| f64::from(o.last)),
        trace_hash,
    })
}

/// Runs the experiment with real nodes. Returns the outcome of each run, and the hash over all datagrams.
fn play_nodes(setup: &Setup, progress: Progress<'_>) -> Result<(Vec<Outcome>, u64), SetupError> {
    let mut base = setup.base.clone();
    base.config.fanout = 1;
    check_range("k", setup.k, 1..=SENDS_MAX)?;
    let sites = f64::from(base.nodes);
    let (feedback, coin) = (setup.rule.counts == Counts::Feedback, setup.rule.stops == Stops::Coin);
    let rule = bruit::Rule { feedback, coin, k: setup.k };
    let runs_a_cluster = RUNS_A_CLUSTER.min(base.nodes);
    let cluster_setup = ClusterSetup {
        base,
        dead: 0,
        timing: Timing::Rounds,
        update: UpdateKind::Rumor(rule, runs_a_cluster),
        eager: false,
    };
    let played =
        setup.runs.play_in_clusters(runs_a_cluster, cluster_setup.memory_need()?, progress, |seed, count, ended| {
            let mut cluster = cluster_setup.create(seed)?;
            let one = |cluster: &mut QuietCluster| {
                let spread = cluster.spread_until_quiet();
                let last = spread.receipts.last().copied().unwrap_or(0.0) as u32;
                let residue = (sites - spread.receipts.len() as f64) / sites;
                // The first entry is the source itself, which does not count as a receiver.
                let receivers = spread.receipts.len().saturating_sub(1).max(1) as f64;
                let average = spread.receipts.iter().skip(1).sum::<f64>() / receivers;
                Outcome { residue, traffic: spread.datagrams as f64 / sites, average, last, cycles: spread.rounds }
            };
            let outcomes: Vec<_> = (0..count).map(|_| one(&mut cluster)).inspect(|_| ended()).collect();
            Ok((outcomes, cluster.world.trace()))
        })?;
    let trace_hash = trace_of(played.iter().map(|(_, trace)| *trace));
    Ok((played.into_iter().flat_map(|(outcomes, _)| outcomes).collect(), trace_hash))
}
