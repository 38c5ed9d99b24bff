//! Measures how many members remain in a group that loses a tenth of all datagrams, with and without suspicion.
//!
//! The experiment repeats one from the SWIM paper (Das, Gupta, Motivala 2002, §5). 17 processes join one after the
//! other, and each receiver loses 10 % of its datagrams. The probe period is T = 2 s, with one helper. Each member
//! sends an update 3·⌈ln(N+1)⌉ times (9 times at 17 members), and a suspicion lasts for the same number of periods. The
//! number of members after 175 s depends on the protocol:
//!
//! - A member is declared failed after one failed probe, and all members are informed by multicast: 2 are left.
//! - The same, but this information is piggybacked on other datagrams: 4 are left.
//! - The member is suspected before it is declared failed: 12 are left.
//!
//! In SWIM a member that was declared failed is never listed again, so the experiment stops its process. For
//! comparison, it does the same with bruit, although bruit's nodes would refute and stay.
//!
//! The protocols of the paper run on bruit's nodes, with parts switched off. *Differences from the paper*:
//!
//! - One process joins per period.
//! - Nodes send updates not only with probes and their answers, but also in five gossip rounds per period, to one peer
//!   each. The rounds are needed because nodes derive the length of a suspicion from them.
//! - There is no multicast. Instead each member sends a declaration of failure to all others when it first receives it.
//!
//! So the results should have the same order as in the paper, but not the same numbers. In this experiment, a probe of
//! a living member fails with probability 0.19 · 0.34. The first factor is the chance that the ping or its ack is lost.
//! The second is the chance that one of the four datagrams through the helper is lost. Without suspicion, each failed
//! probe means that a member is declared failed. In a group of 17 this happens about once per period, until hardly any
//! member is left.

use core::time::Duration;

use bruit::internals::{FANOUT_MAX, Spread};
use bruit::{Config, Event, Instant, NodeId, Profile, Sends, Span};

use super::distribution::Distribution;
use super::runs::{Progress, Runs, trace_of};
use super::swim::plain_swim;
use super::{Base, SetupError, check_capacities};
use crate::{Death, HostId, Observer, World};

/// SWIM's probe period T.
const PERIOD: Duration = Duration::from_secs(2);
/// SWIM's ack time-out. The ping through the helper gets the same time again, so a probe ends within its period.
const ACK: Duration = Duration::from_millis(400);
/// The number of gossip rounds per period.
const ROUNDS: u32 = 5;
/// The interval at which members that were declared failed are stopped.
const STOP_FAILED_EVERY: Span = Span::millis(5);
/// The interval at which the running members are counted.
pub const SAMPLE_EVERY: Span = Span::secs(5);
/// The largest number of seeds that a joining node has.
const SEEDS: usize = 8;

/// The protocols that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// SWIM without suspicion: after one failed probe, a member is declared failed. All members are informed at once.
    Basic,
    /// SWIM without suspicion: after one failed probe, a member is declared failed. The declaration spreads by gossip.
    Infection,
    /// SWIM with suspicion: after a failed probe, the member has some time to refute before it is declared failed.
    Suspicion,
    /// Bruit (this crate), with its usual configuration.
    Bruit,
}

impl Row {
    /// All protocols, in the order of the SWIM paper. Bruit comes last, since the paper does not have it.
    pub const ALL: [Self; 4] = [Self::Basic, Self::Infection, Self::Suspicion, Self::Bruit];

    /// Returns the name of the protocol for printed reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Basic => "basic",
            Self::Infection => "infection",
            Self::Suspicion => "suspicion + infection",
            Self::Bruit => "bruit",
        }
    }

    /// Returns how many members were left at the end of this experiment in the SWIM paper; `None` for bruit.
    #[must_use]
    pub const fn printed(self) -> Option<u32> {
        match self {
            Self::Basic => Some(2),
            Self::Infection => Some(4),
            Self::Suspicion => Some(12),
            Self::Bruit => None,
        }
    }

    /// Returns the configuration of this protocol for a cluster of `nodes`. It is derived from the configuration of
    /// bruit.
    #[must_use]
    pub fn config(self, bruit: &Config, nodes: u32) -> Config {
        let infection = || Config { suspect_first: false, ..swim(bruit, nodes) };
        match self {
            Self::Basic => {
                let everybody = (nodes - 1).clamp(1, FANOUT_MAX as u32);
                let eager = bruit.datagrams_per_second;
                Config { fanout: everybody, sends: Sends::Times(everybody), eager_per_second: eager, ..infection() }
            }
            Self::Infection => infection(),
            Self::Suspicion => swim(bruit, nodes),
            Self::Bruit => bruit.clone(),
        }
    }
}

/// Returns 3·⌈ln(n+1)⌉, the number of times that a member of SWIM sends an update. Uses no logarithm function, since
/// the last digits of its result could differ between machines.
fn send_limit(nodes: u32) -> u32 {
    let mut power = 1.0_f64;
    let folds = (1..).find(|_| {
        power *= core::f64::consts::E;
        power >= f64::from(nodes) + 1.0
    });
    3 * folds.unwrap_or(1)
}

/// Returns the configuration of SWIM with suspicion.
fn swim(bruit: &Config, nodes: u32) -> Config {
    let gossip_interval = PERIOD / ROUNDS;
    let swim = Config {
        probe_interval: PERIOD,
        helpers: 1,
        gossip_interval,
        fanout: 1,
        sends: Sends::Times(send_limit(nodes)),
        repair_per_second: 0,
        ..plain_swim(bruit, ACK)
    };
    // A suspicion lasts for `pause_to_forgive` plus twice the time in which an update reaches all members. Subtract the
    // second part here, so that the sum is the length in the paper.
    let spread =
        Spread { fanout: 1, loss_permille: 0, one_miss_in: swim.one_miss_in, interval: gossip_interval.into() };
    let added = Duration::from_nanos((spread.time_to_all(nodes) * 2).as_nanos());
    let pause_to_forgive = (PERIOD * send_limit(nodes)).saturating_sub(added).max(gossip_interval);
    Config { pause_to_forgive, ..swim }
}

/// The parameters of the experiment, which measures how many members remain under loss.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, their configuration and their links. Bruit runs with this configuration. For the other
    /// protocols, parts of it are switched off.
    pub base: Base,
    /// The length of the experiment, counted from the start of the first node.
    pub watch: Span,
    /// The number of runs for each protocol, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns the setup of the paper: 17 nodes, 10 % loss and 175 s, with 20 runs.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        let mut base = Base::new(17, profile);
        base.link.loss_permille = 100;
        Self { base, watch: Span::secs(175), runs: Runs { count: 20, seed: 1 } }
    }

    /// Returns whether the number of nodes, the loss and the length are those of the paper, so that the results can be
    /// compared.
    #[must_use]
    pub fn is_printed(&self) -> bool {
        let paper = Self::new(Profile::Lan);
        let of = |setup: &Self| (setup.base.nodes, setup.base.link.loss_permille, setup.watch);
        of(self) == of(&paper)
    }
}

/// The results of one protocol. The [`Distribution`]s summarize the values of all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct RowReport {
    /// The protocol.
    pub row: Row,
    /// The number of members that had not been declared failed by the end of the run.
    pub stable: Distribution,
    /// The number of running members every 5 s since the start of the first one, averaged over the runs.
    pub course: Vec<f64>,
    /// The number of times that a member began to suspect another one, because of its own probe or of another member's
    /// claim.
    pub suspicions: Distribution,
}

/// The results of all protocols.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// One report for each protocol, in the order of [`Row::ALL`].
    pub rows: Vec<RowReport>,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// Measures how many members remain with each protocol in [`Row::ALL`]. All protocols use the same random seeds.
///
/// # Errors
/// If the setup is not valid, or if a capacity of a node or of the network was too small.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    setup.base.check_watched(3, setup.runs, setup.watch)?;
    // The memory that a cluster needs limits how many runs can be played at the same time. It is computed for bruit
    // only, because it is about the same for all protocols.
    let need = setup.base.memory_need(&setup.base.params(0)?)?;
    let played = setup.runs.play_cases(&Row::ALL, need, progress, |row, seed| play(setup, row, seed))?;
    let rows = Row::ALL.into_iter().zip(played.chunks(setup.runs.count as usize)).map(|(row, runs)| RowReport {
        row,
        stable: runs.iter().filter_map(|run| run.course.last().copied()).collect(),
        course: mean_course(runs),
        suspicions: runs.iter().map(|run| run.suspicions as f64).collect(),
    });
    Ok(Report { rows: rows.collect(), trace_hash: trace_of(played.iter().map(|run| run.trace)) })
}

/// The results of one run.
struct RunResult {
    /// The number of running members, every 5 s and at the end.
    course: Vec<f64>,
    suspicions: u64,
    trace: u64,
}

fn play(setup: &Setup, row: Row, seed: u64) -> Result<RunResult, SetupError> {
    let config = row.config(&setup.base.config, setup.base.nodes);
    let base = Base { config, ..setup.base.clone() };
    let mut world = base.watched(seed, 0, FailureWatch::default());
    let mut waiting = base.specs(&base.params(0)?).into_iter();
    let (period, end) = (Span::from(PERIOD), world.now() + setup.watch);
    let (mut next_join, mut next_sample, mut course) = (world.now(), world.now() + SAMPLE_EVERY, Vec::new());
    while world.now() < end {
        let joiner = if world.now() >= next_join { waiting.next() } else { None };
        if let Some(spec) = joiner {
            let seeds: Vec<_> = world.running().map(|(host, _)| world.addr(host)).take(SEEDS).collect();
            world.start(&spec, &seeds)?;
            next_join += period;
        }
        world.run_for(STOP_FAILED_EVERY);
        stop_the_failed(&mut world);
        if world.now() >= next_sample.min(end) {
            course.push(world.running().count() as f64);
            next_sample += SAMPLE_EVERY;
        }
    }
    check_capacities(&world)?;
    Ok(RunResult { course, suspicions: world.observer.suspicions, trace: world.trace() })
}

/// Returns the number of running members over time, averaged over the runs.
fn mean_course(runs: &[RunResult]) -> Vec<f64> {
    let points = runs.iter().map(|run| run.course.len()).min().unwrap_or(0);
    (0..points).map(|at| runs.iter().map(|run| run.course[at]).sum::<f64>() / runs.len() as f64).collect()
}

/// Stops the processes of all members that have been declared failed.
fn stop_the_failed(world: &mut World<FailureWatch>) {
    for id in std::mem::take(&mut world.observer.failed) {
        let host = world.running().find(|(_, node)| node.me().id == id).map(|(host, _)| host);
        host.into_iter().for_each(|host| world.crash(host, Death::Silent));
    }
}

/// An observer that notes which members are declared failed.
#[derive(Debug, Default)]
struct FailureWatch {
    failed: Vec<NodeId>,
    suspicions: u64,
}

impl Observer for FailureWatch {
    fn event(&mut self, _at: Instant, _host: HostId, event: &Event) {
        if let Event::Failed(member) = event {
            self.failed.push(member.id);
        } else if let Event::Suspected(_) = event {
            self.suspicions += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_limit_grows_in_steps() {
        assert_eq!([2, 6, 7, 17, 19, 20].map(send_limit), [6, 6, 9, 9, 9, 12]);
        let config = Row::Suspicion.config(&Config::default(), 17);
        assert_eq!(config.sends, Sends::Times(9));
        // In the paper, a suspicion lasts nine periods of 2 s. To `pause_to_forgive`, the node adds twice the time in
        // which an update reaches all members, which is 18 rounds of 400 ms.
        assert_eq!(config.pause_to_forgive, Duration::from_millis(18_000 - 2 * 18 * 400));
    }
}
