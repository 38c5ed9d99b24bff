//! Finds the cheapest probe interval, gossip interval, fanout and number of helpers with which a cluster meets a
//! demand.
//!
//! A demand says that a failure must be noticed in time, that an update must reach the members in time, or both. It
//! also says how many members must know, with which confidence, and how much traffic is allowed. The cost is the
//! traffic of a node in bytes per second: the traffic while nothing happens, plus the expected updates.
//!
//! Fanout and gossip interval do not change the cost of an update, only how soon it is sent. To prefer plans with fewer
//! gossip rounds among equally cheap ones, a hundredth of the traffic of rounds with updates is added to the cost. More
//! frequent gossip rounds allow less frequent probes, because a suspicion lasts at least twice as long as an update
//! takes to reach all members.
//!
//! [`pause_to_forgive`](bruit::Config::pause_to_forgive) is never changed, because operators rely on it: a process that
//! pauses for a shorter time remains a member. If the demand could be met with a shorter pause, the answer contains
//! that pause.
//!
//! `grid` lists the intervals that are tried. `requirements` checks whether a plan meets the demand. `search` finds the
//! cheapest plan that does, and `binding` finds the requirement that decides the answer.

mod binding;
mod grid;
mod requirements;
mod search;
#[cfg(test)]
mod tests;

pub use binding::Binding;

use core::time::Duration;

use super::cost::{Rates, Traffic};
use super::detection::{Detection, Milestone, Watch};
use super::error::{PlanError, within};
use super::model::{Model, Scenario};
use requirements::Requirements;
use search::{Until, search};

/// The requirements that a cluster must meet. Set `detect`, `know_within` or both.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Demand {
    /// The time limit for noticing a failure, and the event that counts as noticing it.
    pub detect: Option<Detect>,
    /// The time in which an update must reach the required share of members.
    pub know_within: Option<Duration>,
    /// The share of the living members that must receive an update, above 0 and at most 1. If `detect` requires that a
    /// death is [known](Milestone::Known), this share of the members must know of it.
    pub coverage: f64,
    /// The probability with which the time limits must be kept, above 0 and below 1.
    pub confidence: f64,
    /// The maximum traffic that each member may send, in bytes per second. It also applies while updates are spreading.
    pub bytes_max: Option<f64>,
    /// The maximum number of living members that may be suspected because of lost datagrams, per member and hour.
    pub false_positives_max: Option<f64>,
}

/// The demand that a failure is noticed in time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Detect {
    /// The time limit.
    pub within: Duration,
    /// The event that must have happened within the time limit.
    pub milestone: Milestone,
}

/// The cluster for which the planner searches parameters.
#[derive(Clone, Debug)]
pub struct Ground {
    /// The members and their configuration. The search varies its parameters, except for those in `fixed`.
    pub watch: Watch,
    /// The model of how updates spread. Its fanout is taken from the configuration.
    pub scenario: Scenario,
    /// The size of an update, in bytes.
    pub payload: u32,
    /// The number of updates per second in the whole cluster.
    pub news_per_second: f64,
    /// The time that a datagram travels, if each node gossips at its own moment. `None` if all nodes gossip in
    /// synchronous rounds.
    pub latency: Option<Duration>,
    /// The parameters that the search must not change.
    pub fixed: Fixed,
}

/// The parameters that keep their configured values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fixed {
    /// Whether [`Config::probe_interval`](bruit::Config::probe_interval) keeps its value.
    pub probe_interval: bool,
    /// Whether [`Config::gossip_interval`](bruit::Config::gossip_interval) keeps its value.
    pub gossip_interval: bool,
    /// Whether [`Config::fanout`](bruit::Config::fanout) keeps its value.
    pub fanout: bool,
    /// Whether [`Config::helpers`](bruit::Config::helpers) keeps its value.
    pub helpers: bool,
}

/// The parameters that were found, and their effect.
#[derive(Clone, Debug)]
pub struct Answer {
    /// Whether the demand is met. If not, the parameters are those that come nearest to the demand.
    pub met: bool,
    /// The requirement that decided the answer.
    pub binding: Binding,
    /// The cluster with the parameters that were found.
    pub watch: Watch,
    /// The times in which this cluster detects a failure. A death counts as known when the requested share of members
    /// has heard of it.
    pub detection: Detection,
    /// The time in which a failure is detected with the requested confidence, in seconds; `None` if the demand has no
    /// [`Demand::detect`].
    pub detected: Option<f64>,
    /// The time in which an update reaches the requested share of members with the requested confidence, in seconds;
    /// `None` if the demand has no [`Demand::know_within`].
    pub known: Option<f64>,
    /// The traffic that each member sends per second while nothing happens. It consists of probes and, if the mode
    /// pulls, of requests for updates.
    pub quiet: Traffic,
    /// The additional traffic that each member sends per second while updates are spreading.
    pub rounds: Traffic,
    /// The traffic that each member sends in total for one update.
    pub piece: Traffic,
    /// The average traffic per second that each member sends for updates, at the expected number of updates.
    pub news: Traffic,
    /// The number of living members that are suspected because of lost datagrams, per member and hour.
    pub false_positives: f64,
}

impl Answer {
    /// Returns what each member sends per second on average.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.quiet.plus(self.news)
    }

    /// Returns what each member sends per second while updates are spreading.
    #[must_use]
    pub fn busy(&self) -> Traffic {
        self.quiet.plus(self.rounds)
    }
}

/// Returns the same cluster with another probe interval. The ack timeouts and the gossip interval are lowered if they
/// would be too long for a valid configuration.
#[must_use]
pub fn with_probe_interval(watch: &Watch, interval: Duration) -> Watch {
    let mut watch = watch.clone();
    let c = &mut watch.config;
    c.probe_interval = interval;
    c.ack_ceiling = c.ack_ceiling.min(interval);
    c.ack_prior = c.ack_prior.min(c.ack_ceiling);
    c.ack_floor = c.ack_floor.min(c.ack_prior);
    c.lag_tolerance = c.lag_tolerance.min(c.ack_ceiling);
    c.gossip_interval = c.gossip_interval.min(interval).min(c.pause_to_forgive);
    watch
}

/// Finds the cheapest parameters that meet the demand, or the nearest ones if none do. Only intervals with two
/// significant digits are tried. The result costs at most a thousandth more than the cheapest plan with such intervals.
/// If no parameters meet the demand, the times of the result are at most 1 % longer than the shortest possible ones, or
/// 5 % if traffic is not limited.
///
/// # Errors
/// If a value is out of range, or the fixed parameters contradict each other.
pub fn solve(ground: &Ground, demand: &Demand) -> Result<Answer, PlanError> {
    let mut ground = ground.clone();
    if demand.detect.is_none() {
        // If no failure has to be detected, the search need not change the probes.
        (ground.fixed.probe_interval, ground.fixed.helpers) = (true, true);
    }
    check(&ground, demand)?;
    let requirements = Requirements::new(&ground, demand);
    let (met, plan, binding) = match search(&requirements, f64::INFINITY, Until::Cheapest)? {
        Some(best) => (true, best.plan, binding::of_met(&requirements, best)?),
        None => (false, binding::nearest(&requirements)?, binding::of_unmet(&requirements)?),
    };
    let watch = requirements.watch(plan);
    let detection = Detection::among(watch.clone(), demand.coverage)?;
    let model = Model::try_from(ground.scenario_of(plan.fanout))?;
    let rates = Rates::of(&model, &detection, plan.gossip_interval, ground.payload, ground.news_per_second);
    Ok(Answer {
        met,
        binding,
        detected: demand.detect.map(|d| detection.quantile(d.milestone, demand.confidence)),
        known: demand.know_within.map(|_| requirements.spread_seconds(plan)).transpose()?,
        quiet: rates.quiet,
        rounds: rates.rounds,
        piece: rates.piece,
        news: rates.news,
        false_positives: detection.false_suspicions_per_hour(),
        watch,
        detection,
    })
}

fn check(ground: &Ground, demand: &Demand) -> Result<(), PlanError> {
    within("confidence", demand.confidence, 0.000_001, 0.999_999_999)?;
    within("coverage", demand.coverage, 0.000_001, 1.0)?;
    let time = |field, time: Option<Duration>| time.map_or(Ok(0.0), |t| within(field, t.as_secs_f64(), 0.001, 1e6));
    time("detect_within, in seconds,", demand.detect.map(|d| d.within))?;
    time("know_within, in seconds,", demand.know_within)?;
    within("news_per_second", ground.news_per_second, 0.0, 1e6)?;
    within("max_bytes_per_node", demand.bytes_max.unwrap_or(1.0), 0.0, f64::INFINITY)?;
    within("max_false_positives", demand.false_positives_max.unwrap_or(1.0), 0.0, f64::INFINITY)?;
    // The fixed parameters may contradict each other. To check only these, give all other parameters values that cannot
    // contradict them.
    let mut watch = ground.watch.clone();
    if !ground.fixed.probe_interval {
        watch.config.probe_interval = search::PROBE_INTERVAL_MAX;
    }
    if !ground.fixed.gossip_interval {
        watch = with_probe_interval(&watch, watch.config.probe_interval);
    }
    Detection::of(watch).map(|_| ())
}
