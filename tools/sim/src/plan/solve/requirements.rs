//! Checks whether a plan meets a demand. [`Requirements`] are the demand in the form that the search uses. They also
//! cache the spreading times that they have computed.

use core::cell::RefCell;
use core::time::Duration;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::{Demand, Ground, with_probe_interval};
use crate::plan::{Arrival, Detection, EventTime, Milestone, Model, PlanError, Probe, Scenario, Watch};

/// The parameters that the search varies, with one value each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    pub probe_interval: Duration,
    pub gossip_interval: Duration,
    pub fanout: u32,
    pub helpers: u32,
}

/// A demand in the form that the search uses. Single requirements can be left out or eased, to find out which one
/// decides the answer.
#[derive(Clone, Debug)]
pub struct Requirements<'a> {
    /// The cluster for which a plan is searched, and the parameters that the search must not change.
    pub ground: &'a Ground,
    /// The time limit for detecting a failure in seconds, and the event that must have happened by then.
    pub detect: Option<(f64, Milestone)>,
    /// The time in which an update must reach enough members, in seconds.
    pub know_within: Option<f64>,
    /// The share of the living members that must receive an update, as in [`Demand::coverage`].
    pub coverage: f64,
    /// The probability with which the time limits must be kept, as in [`Demand::confidence`].
    pub confidence: f64,
    /// The limit on traffic while updates are spreading, in bytes per second; infinite if there is none.
    pub bytes_max: f64,
    /// The limit on living members that are falsely suspected, per member and hour; infinite if there is none.
    pub false_positives_max: f64,
    /// The value of [`Config::pause_to_forgive`](bruit::Config::pause_to_forgive) in all plans. The search does not
    /// vary it.
    pub pause_to_forgive: Duration,
    /// Cached times that an update takes to spread, in gossip intervals. The key is the fanout and, if the latency is
    /// taken into account, the gossip interval. All variants of the requirements share this cache, because these times
    /// take far longer to compute than all the rest.
    spread_intervals: Rc<RefCell<BTreeMap<(u32, Duration), f64>>>,
}

impl<'a> Requirements<'a> {
    pub fn new(ground: &'a Ground, demand: &Demand) -> Self {
        Self {
            ground,
            detect: demand.detect.map(|d| (d.within.as_secs_f64(), d.milestone)),
            know_within: demand.know_within.map(|t| t.as_secs_f64()),
            coverage: demand.coverage,
            confidence: demand.confidence,
            bytes_max: demand.bytes_max.unwrap_or(f64::INFINITY),
            false_positives_max: demand.false_positives_max.unwrap_or(f64::INFINITY),
            pause_to_forgive: ground.watch.config.pause_to_forgive,
            spread_intervals: Rc::default(),
        }
    }

    /// Returns the same requirements with all time limits multiplied by `factor`.
    pub fn with_longer_time_limits(&self, factor: f64) -> Self {
        let detect = self.detect.map(|(within, milestone)| (within * factor, milestone));
        Self { detect, know_within: self.know_within.map(|within| within * factor), ..self.clone() }
    }

    pub fn without_detect(&self) -> Self {
        Self { detect: None, ..self.clone() }
    }

    pub fn without_know_within(&self) -> Self {
        Self { know_within: None, ..self.clone() }
    }

    pub fn without_bytes_max(&self) -> Self {
        Self { bytes_max: f64::INFINITY, ..self.clone() }
    }

    pub fn without_false_positives_max(&self) -> Self {
        Self { false_positives_max: f64::INFINITY, ..self.clone() }
    }

    pub fn with_pause_to_forgive(&self, pause_to_forgive: Duration) -> Self {
        Self { pause_to_forgive, ..self.clone() }
    }

    /// Returns how many living members are suspected because of lost datagrams, per member and hour.
    pub fn false_suspicions_per_hour(&self, helpers: u32, probe_interval: Duration) -> f64 {
        let watch = with_probe_interval(&self.ground.watch, probe_interval);
        Probe::of(watch.loss, helpers).accuses * watch.probes_per_second() * 3600.0
    }

    /// Whether a plan keeps the time limits of the demand.
    pub fn keeps_time_limits(&self, plan: Plan) -> Result<bool, PlanError> {
        if let Some((within, milestone)) = self.detect {
            let detection = Detection::among(self.watch(plan), self.coverage)?;
            if detection.not_yet(milestone, within) > 1.0 - self.confidence {
                return Ok(false);
            }
        }
        self.know_within.map_or(Ok(true), |seconds| self.spreads_within(seconds, plan))
    }

    /// Whether an update reaches enough members within this time, in seconds. An update never spreads more slowly with
    /// a shorter gossip interval. So nothing has to be computed if the cache shows that a longer interval is fast
    /// enough, or that a shorter one is too slow.
    fn spreads_within(&self, within: f64, plan: Plan) -> Result<bool, PlanError> {
        let seconds = |((_, interval), intervals): (&(u32, Duration), &f64)| interval.as_secs_f64() * intervals;
        if self.ground.latency.is_some() {
            let cached = self.spread_intervals.borrow();
            let key = |interval: Duration| (plan.fanout, interval);
            let longer = cached.range(key(plan.gossip_interval)..=key(Duration::MAX)).next().map(seconds);
            let shorter = cached.range(key(Duration::ZERO)..=key(plan.gossip_interval)).next_back().map(seconds);
            if longer.is_some_and(|t| t <= within) || shorter.is_some_and(|t| t > within) {
                return Ok(longer.is_some_and(|t| t <= within));
            }
        }
        Ok(self.spread_seconds(plan)? <= within)
    }

    /// Returns the time until an update has reached enough members, in seconds; infinite if it never does.
    pub fn spread_seconds(&self, plan: Plan) -> Result<f64, PlanError> {
        let interval = plan.gossip_interval.as_secs_f64();
        let key = (plan.fanout, self.ground.latency.map_or(Duration::ZERO, |_| plan.gossip_interval));
        let cached = self.spread_intervals.borrow().get(&key).copied();
        let intervals = cached.map_or_else(|| self.compute_spread_intervals(plan), Ok)?;
        self.spread_intervals.borrow_mut().insert(key, intervals);
        Ok(intervals * interval)
    }

    fn compute_spread_intervals(&self, plan: Plan) -> Result<f64, PlanError> {
        let model = Model::try_from(self.ground.scenario_of(plan.fanout))?;
        Ok(match self.ground.latency {
            None => Arrival::of(&model, self.coverage).quantile(self.confidence).map_or(f64::INFINITY, f64::from),
            // `EventTime` returns an error if hardly any call informs a node. Then the update counts as one that never
            // reaches enough members.
            Some(latency) => EventTime::of(&model, latency.as_secs_f64() / plan.gossip_interval.as_secs_f64())
                .map_or(f64::INFINITY, |event| event.time_to(self.coverage, self.confidence)),
        })
    }

    /// Returns the cluster with the parameters of a plan.
    pub fn watch(&self, plan: Plan) -> Watch {
        let mut watch = with_probe_interval(&self.ground.watch, plan.probe_interval);
        watch.config.gossip_interval = plan.gossip_interval;
        watch.config.fanout = plan.fanout;
        watch.config.helpers = plan.helpers;
        watch.config.pause_to_forgive = self.pause_to_forgive;
        watch
    }
}

impl Ground {
    /// Returns the scenario with this fanout.
    pub(super) fn scenario_of(&self, fanout: u32) -> Scenario {
        Scenario { fanout, ..self.scenario }
    }
}
