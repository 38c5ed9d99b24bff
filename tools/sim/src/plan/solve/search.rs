//! Finds the cheapest parameters that meet a demand, by branch and bound.
//!
//! A plan consists of a fanout, a number of helpers, a probe interval and a gossip interval. All fanouts and numbers of
//! helpers are tried one by one. The intervals are those of [`grid`](super::grid). The search relies only on these
//! facts: A longer interval of either kind costs less, also while updates are spreading, and makes the cluster slower
//! to notice failures or to spread updates. A longer probe interval also leads to fewer false suspicions.
//!
//! The search examines ranges of probe intervals. The longest interval of a range has the cheapest probes, and so
//! leaves the most traffic for gossip. This gives the shortest gossip interval with which a plan in the range can still
//! be cheaper than the best plan so far. If even this gossip interval, with the shortest probe interval of the range,
//! is too slow for the demand, the whole range is discarded. Otherwise the range is halved. The result costs at most
//! [`EQUAL_COST`] more than the cheapest possible plan. Of some millions of plans, about five hundred are computed.

use core::time::Duration;

use bruit::internals::{FANOUT_MAX, HELPERS_MAX};

use super::requirements::{Plan, Requirements};
use super::{Ground, grid};
use crate::plan::cost::Traffic;
use crate::plan::{Model, PlanError, Probe, Watch, cost};

/// The assumed share of the time during which updates are spreading. The cost of a plan includes this share of the
/// extra traffic of gossip rounds, even if no updates are expected. So of two plans with otherwise equal cost, the
/// search prefers the one with fewer gossip rounds.
pub const BUSY_SHARE: f64 = 0.01;
/// Two plans count as equally cheap if their costs differ by less than this share. This saves much work in the search.
pub const EQUAL_COST: f64 = 0.001;
/// The longest probe interval that is tried. The shortest one is [`Config::ack_floor`](bruit::Config::ack_floor).
pub const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The smallest number of helpers that is tried. Helpers protect against a single broken link between two members,
/// which the model does not contain: it has the same share of lost datagrams for all links.
const HELPERS_MIN: u32 = 1;
/// The number of probe intervals that are tried before the branch and bound. The cheapest plan among them allows the
/// branch and bound to discard many ranges at once.
const FIRST_PROBE_INTERVALS: usize = 12;

/// A plan and its cost.
#[derive(Clone, Copy, Debug)]
pub struct PricedPlan {
    pub plan: Plan,
    /// The average traffic that each node sends, in bytes per second, with a surcharge for frequent gossip rounds
    /// ([`BUSY_SHARE`]).
    pub cost: f64,
}

/// The condition on which a search ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// The search has found the cheapest plan that meets the demand.
    Cheapest,
    /// The search has found any plan that meets the demand.
    Any,
}

/// All combinations of parameters that the search may try.
struct SearchSpace {
    probe_intervals: Vec<Duration>,
    gossip_intervals: Vec<Duration>,
    peer_counts: Vec<PeerCounts>,
}

/// A fanout and a number of helpers, with the costs that follow from them.
struct PeerCounts {
    fanout: u32,
    helpers: u32,
    /// The bytes that each node sends for probes in one probe interval.
    probe_bytes: f64,
    /// The bytes that each node sends in one gossip round without updates.
    poll_bytes: f64,
    /// The additional bytes that each node sends in a gossip round with updates.
    round_bytes: f64,
    /// The traffic that each node sends in total for one update.
    update: Traffic,
    updates_per_second: f64,
    /// The length of the longest datagram, in bytes.
    max_datagram: u32,
    /// The index of the shortest probe interval that keeps the limit on false suspicions.
    first_probe_interval: usize,
}

/// Returns how many members each member probes per probe interval. It does not depend on the length of the interval.
fn probes_per_interval(watch: &Watch) -> f64 {
    watch.probes_per_second() * watch.config.probe_interval.as_secs_f64()
}

impl PeerCounts {
    fn of(ground: &Ground, model: &Model, helpers: u32, first_probe_interval: usize) -> Self {
        let max_datagram = ground.watch.config.max_datagram;
        let one_probe = cost::one_probe(&Probe::of(ground.watch.loss, helpers));
        Self {
            fanout: model.scenario().fanout,
            helpers,
            probe_bytes: one_probe.bytes * probes_per_interval(&ground.watch),
            poll_bytes: cost::one_poll(model).bytes,
            round_bytes: cost::one_round(model, ground.payload, max_datagram).bytes,
            update: cost::one_piece(model, ground.watch.sends(), ground.payload, max_datagram),
            updates_per_second: ground.news_per_second,
            max_datagram,
            first_probe_interval,
        }
    }

    /// Returns the cost of a plan with these intervals, as in [`PricedPlan::cost`].
    fn cost(&self, probe_interval: Duration, gossip_interval: Duration) -> f64 {
        let rounds_per_second = 1.0 / gossip_interval.as_secs_f64();
        let calls_per_second = f64::from(self.fanout) * rounds_per_second;
        let updates = cost::news(self.update, self.updates_per_second, calls_per_second, self.max_datagram).bytes;
        let quiet = self.probe_bytes / probe_interval.as_secs_f64() + self.poll_bytes * rounds_per_second;
        quiet + updates + BUSY_SHARE * self.round_bytes * rounds_per_second
    }

    /// Returns what each node sends per second while updates are spreading, in bytes.
    fn busy_bytes_per_second(&self, probe_interval: Duration, gossip_interval: Duration) -> f64 {
        self.probe_bytes / probe_interval.as_secs_f64()
            + (self.poll_bytes + self.round_bytes) / gossip_interval.as_secs_f64()
    }
}

/// Returns a plan that meets the demand and costs less than `below`, or `None` if there is none. `until` says whether
/// the plan must be the cheapest one.
pub fn search(requirements: &Requirements<'_>, below: f64, until: Until) -> Result<Option<PricedPlan>, PlanError> {
    let space = SearchSpace::of(requirements)?;
    let mut search = Search { space: &space, requirements, below, until, best: None };
    if until == Until::Cheapest {
        search.try_some_probe_intervals()?;
    }
    for counts in &space.peer_counts {
        search.improve(counts, counts.first_probe_interval, space.probe_intervals.len())?;
    }
    Ok(search.best)
}

/// Returns the lowest number of false suspicions per member and hour that any plan reaches.
pub fn fewest_false_suspicions(requirements: &Requirements<'_>) -> Result<f64, PlanError> {
    let space = SearchSpace::of(requirements)?;
    let per_hour = |counts: &PeerCounts| {
        space.probe_intervals.last().map(|t| requirements.false_suspicions_per_hour(counts.helpers, *t))
    };
    Ok(space.peer_counts.iter().filter_map(per_hour).fold(f64::INFINITY, f64::min))
}

/// Returns the lowest traffic per node while updates are spreading, in bytes per second. Only plans that keep the limit
/// on false suspicions are considered.
pub fn least_bytes_per_second(requirements: &Requirements<'_>) -> Result<f64, PlanError> {
    let space = SearchSpace::of(requirements)?;
    let longest = space.probe_intervals.last().zip(space.gossip_intervals.last());
    let keeps_limit = |counts: &&PeerCounts| counts.first_probe_interval < space.probe_intervals.len();
    let bytes = |counts: &PeerCounts| longest.map(|(t, g)| counts.busy_bytes_per_second(*t, *g));
    Ok(space.peer_counts.iter().filter(keeps_limit).filter_map(bytes).fold(f64::INFINITY, f64::min))
}

/// Returns the shortest gossip interval that is tried: a round trip, or the delay with which a timer may fire, if that
/// is longer. It is also the shortest `pause_to_forgive` that is tried.
pub fn shortest_interval(ground: &Ground) -> Duration {
    ground.watch.config.lag_tolerance.max(ground.watch.round_trip)
}

impl SearchSpace {
    fn of(requirements: &Requirements<'_>) -> Result<Self, PlanError> {
        let ground = requirements.ground;
        let config = &ground.watch.config;
        let fixed = ground.fixed;
        let probe_intervals = match fixed.probe_interval {
            true => vec![config.probe_interval],
            false => grid::between(config.ack_floor, PROBE_INTERVAL_MAX),
        };
        let most = probe_intervals.last().map_or(Duration::ZERO, |t| *t).min(requirements.pause_to_forgive);
        let least = shortest_interval(ground).min(most);
        let gossip_intervals = match (fixed.gossip_interval, grid::between(least, most)) {
            (true, _) => [config.gossip_interval].into_iter().filter(|g| *g <= most).collect(),
            (false, none) if none.is_empty() => vec![most],
            (false, some) => some,
        };
        let (own_fanout, own_helpers) = (config.fanout, config.helpers);
        let others = ground.scenario.nodes.saturating_sub(1).clamp(1, FANOUT_MAX as u32);
        let fanouts = if fixed.fanout { own_fanout..=own_fanout } else { 1..=others };
        let helpers = if fixed.helpers { own_helpers..=own_helpers } else { HELPERS_MIN..=HELPERS_MAX as u32 };
        let mut peer_counts = Vec::new();
        for fanout in fanouts {
            let model = Model::try_from(ground.scenario_of(fanout))?;
            for helpers in helpers.clone() {
                let too_many = |t: &Duration| {
                    requirements.false_suspicions_per_hour(helpers, *t) > requirements.false_positives_max
                };
                let first = probe_intervals.partition_point(too_many);
                peer_counts.push(PeerCounts::of(ground, &model, helpers, first));
            }
        }
        // If two plans cost the same, the search keeps the first one. So begin with the fanouts and numbers of helpers
        // that are nearest to the configured ones.
        peer_counts.sort_by_key(|p| (p.helpers.abs_diff(own_helpers), p.fanout.abs_diff(own_fanout)));
        Ok(Self { probe_intervals, gossip_intervals, peer_counts })
    }

    /// Returns the gossip intervals that are not longer than this probe interval. Longer ones are not allowed.
    fn gossip_intervals(&self, probe_interval: Duration) -> &[Duration] {
        &self.gossip_intervals[..self.gossip_intervals.partition_point(|g| *g <= probe_interval)]
    }
}

struct Search<'a, 'b> {
    space: &'a SearchSpace,
    requirements: &'a Requirements<'b>,
    /// The plan that is searched for must cost less than this.
    below: f64,
    until: Until,
    best: Option<PricedPlan>,
}

impl Search<'_, '_> {
    /// Returns the cost that the next plan must stay below. It is 0 if any plan suffices and one was found, so that the
    /// search ends.
    fn cost_limit(&self) -> f64 {
        match (self.best, self.until) {
            (Some(_), Until::Any) => 0.0,
            (Some(best), Until::Cheapest) => best.cost * (1.0 - EQUAL_COST),
            (None, Until::Any | Until::Cheapest) => self.below,
        }
    }

    /// Tries a few probe intervals, so that the search begins with a good plan. Uses the first pair of fanout and
    /// number of helpers that can keep the limit on false suspicions.
    fn try_some_probe_intervals(&mut self) -> Result<(), PlanError> {
        let all = self.space.probe_intervals.len();
        let Some(counts) = self.space.peer_counts.iter().find(|counts| counts.first_probe_interval < all) else {
            return Ok(());
        };
        for at in (counts.first_probe_interval..all).rev().step_by((all / FIRST_PROBE_INTERVALS).max(1)) {
            self.improve(counts, at, at + 1)?;
        }
        Ok(())
    }

    /// Updates `best` if a plan with this fanout and number of helpers is cheaper. `from` and `to` are a range of
    /// indices of probe intervals; `to` is excluded.
    fn improve(&mut self, counts: &PeerCounts, from: usize, to: usize) -> Result<(), PlanError> {
        if from >= to {
            return Ok(());
        }
        let (shortest, longest) = (self.space.probe_intervals[from], self.space.probe_intervals[to - 1]);
        let candidates = self.space.gossip_intervals(longest);
        let limit = self.cost_limit();
        let bytes_max = self.requirements.bytes_max;
        let too_expensive =
            |g: &Duration| counts.cost(longest, *g) >= limit || counts.busy_bytes_per_second(longest, *g) > bytes_max;
        let affordable = candidates.partition_point(too_expensive);
        let Some(needed) = candidates.get(affordable) else { return Ok(()) };
        debug_assert!(counts.cost(longest, *needed) <= counts.cost(shortest, *needed), "longer intervals cost less");
        let plan = |probe_interval: Duration, gossip_interval: Duration| Plan {
            probe_interval,
            gossip_interval: gossip_interval.min(probe_interval),
            fanout: counts.fanout,
            helpers: counts.helpers,
        };
        if !self.requirements.keeps_time_limits(plan(shortest, *needed))? {
            return Ok(());
        }
        if to - from > 1 {
            let middle = from + (to - from) / 2;
            // To find the cheapest plan, begin with the half of the longer probe intervals, which cost less. To find
            // any plan, begin with the shorter ones, which notice failures sooner.
            let (first, then) = match self.until {
                Until::Cheapest => ((middle, to), (from, middle)),
                Until::Any => ((from, middle), (middle, to)),
            };
            self.improve(counts, first.0, first.1)?;
            return self.improve(counts, then.0, then.1);
        }
        // Find the longest gossip interval that meets the demand by bisection. The interval at index `affordable` is
        // already known to meet it.
        let (mut met, mut missed) = (affordable, candidates.len());
        while missed - met > 1 {
            let middle = met + (missed - met) / 2;
            if self.requirements.keeps_time_limits(plan(shortest, candidates[middle]))? {
                met = middle
            } else {
                missed = middle
            }
        }
        let (plan, cost) = (plan(shortest, candidates[met]), counts.cost(shortest, candidates[met]));
        debug_assert!(cost < limit, "each plan found is cheaper than the one before");
        self.best = Some(PricedPlan { plan, cost });
        Ok(())
    }
}
