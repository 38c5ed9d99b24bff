//! Finds the binding part of a demand: the one requirement that decides the answer. To find it, the search is repeated
//! several times, each time without one of the requirements.

use core::time::Duration;

use super::grid;
use super::requirements::{Plan, Requirements};
use super::search::{
    EQUAL_COST, PricedPlan, Until, fewest_false_suspicions, least_bytes_per_second, search, shortest_interval,
};
use crate::plan::PlanError;

/// If no plan keeps the time limits of a demand, the planner tries longer limits, up to this many times as long.
const TIME_FACTOR_MAX: f64 = 1e9;
/// If no plan keeps the time limits of a demand, the planner searches for the shortest limits that a plan can keep. The
/// result may exceed them by this share.
const TIME_TOLERANCE: f64 = 0.01;
/// If no plan keeps the time limits of a demand, and traffic is not limited, the result may be slower than the fastest
/// plan by this share. The fastest plan itself would cost many times as much.
const TIME_TOLERANCE_UNLIMITED: f64 = 0.05;
/// A limit that no plan keeps is raised to the best reachable value times this factor. The factor allows for rounding
/// errors.
const LIMIT_MARGIN: f64 = 1.0 + 1e-6;
const _: () = assert!(LIMIT_MARGIN < 1.0 + TIME_TOLERANCE && TIME_TOLERANCE <= TIME_TOLERANCE_UNLIMITED);

/// The requirement that decides the answer. Without it, a cheaper plan would meet the demand. If no plan meets the
/// demand, this requirement prevents it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Binding {
    /// The time in which a failure must be noticed.
    DetectWithin,
    /// The time in which an update must reach the members.
    KnowWithin,
    /// The limit on traffic.
    Bytes,
    /// The limit on living members that are falsely suspected.
    FalsePositives,
    /// The configured [`pause_to_forgive`](bruit::Config::pause_to_forgive), which delays each death verdict. The value
    /// is the longest pause with which the whole demand would be met, if there is one.
    PauseToForgive(Option<Duration>),
    /// No requirement is binding: even the cheapest possible parameters meet the demand.
    Nothing,
}

impl Binding {
    /// Returns the name of the requirement in printed answers; `None` for [`Nothing`](Self::Nothing).
    #[must_use]
    pub const fn name(self) -> Option<&'static str> {
        match self {
            Self::DetectWithin => Some("detect_within"),
            Self::KnowWithin => Some("know_within"),
            Self::Bytes => Some("max_bytes_per_node"),
            Self::FalsePositives => Some("max_false_positives"),
            Self::PauseToForgive(_) => Some("pause_to_forgive"),
            Self::Nothing => None,
        }
    }
}

impl Requirements<'_> {
    /// Whether any plan meets the demand.
    fn can_be_met(&self) -> Result<bool, PlanError> {
        Ok(search(self, f64::INFINITY, Until::Any)?.is_some())
    }

    /// Returns the longest `pause_to_forgive`, up to the configured one, with which the demand can be met.
    fn longest_pause(&self) -> Result<Option<Duration>, PlanError> {
        let pauses = grid::between(shortest_interval(self.ground), self.pause_to_forgive);
        let (mut met, mut missed) = (None, pauses.len());
        while missed > met.map_or(0, |at: usize| at + 1) {
            let middle = met.map_or(missed / 2, |at| at + (missed - at) / 2);
            if self.with_pause_to_forgive(pauses[middle]).can_be_met()? { met = Some(middle) } else { missed = middle }
        }
        Ok(met.map(|at| pauses[at]))
    }
}

/// Returns the binding requirement of a demand that can be met: the one without which the answer would be cheapest.
/// `best` is the answer with all requirements.
pub fn of_met(requirements: &Requirements<'_>, best: PricedPlan) -> Result<Binding, PlanError> {
    let mut variants = vec![];
    if requirements.detect.is_some() {
        variants.push((Binding::DetectWithin, requirements.without_detect()));
    }
    if requirements.know_within.is_some() {
        variants.push((Binding::KnowWithin, requirements.without_know_within()));
    }
    if requirements.false_positives_max.is_finite() {
        variants.push((Binding::FalsePositives, requirements.without_false_positives_max()));
    }
    let (mut binding, mut cheapest) = (Binding::Nothing, best.cost * (1.0 - EQUAL_COST));
    for (left_out, variant) in variants {
        if let Some(cheaper) = search(&variant, cheapest, Until::Cheapest)? {
            (binding, cheapest) = (left_out, cheaper.cost * (1.0 - EQUAL_COST));
        }
    }
    Ok(binding)
}

/// Returns the binding requirement of a demand that cannot be met: the first one without which it could be met. Limits
/// on traffic and on false suspicions are tried before `pause_to_forgive`, because operators rely on that setting.
pub fn of_unmet(requirements: &Requirements<'_>) -> Result<Binding, PlanError> {
    if requirements.bytes_max.is_finite() && requirements.without_bytes_max().can_be_met()? {
        return Ok(Binding::Bytes);
    }
    if requirements.false_positives_max.is_finite() && requirements.without_false_positives_max().can_be_met()? {
        return Ok(Binding::FalsePositives);
    }
    let unlimited = requirements.without_bytes_max().without_false_positives_max();
    if requirements.detect.is_some() {
        let pause = requirements.longest_pause()?;
        if pause.is_some() || unlimited.longest_pause()?.is_some_and(|pause| pause < requirements.pause_to_forgive) {
            return Ok(Binding::PauseToForgive(pause));
        }
    }
    if unlimited.can_be_met()? {
        return Ok(Binding::Bytes);
    }
    let fails_detection = requirements.detect.is_some() && !unlimited.without_know_within().can_be_met()?;
    Ok(if fails_detection { Binding::DetectWithin } else { Binding::KnowWithin })
}

/// Returns the plan that comes nearest to the requested times, and the cheapest if several do. If no plan keeps a limit
/// on traffic or on false suspicions, that limit is first raised to the best reachable value.
pub fn nearest(requirements: &Requirements<'_>) -> Result<Plan, PlanError> {
    let mut eased = requirements.clone();
    eased.false_positives_max =
        requirements.false_positives_max.max(fewest_false_suspicions(requirements)? * LIMIT_MARGIN);
    eased.bytes_max = requirements.bytes_max.max(least_bytes_per_second(&eased)? * LIMIT_MARGIN);
    if let Some(plan) = nearest_in_time(&eased)? {
        return Ok(plan);
    }
    // No plan meets the demand, even with unlimited time. All parameters are equally good then, so return the
    // configured ones.
    let config = &requirements.ground.watch.config;
    Ok(Plan {
        probe_interval: config.probe_interval,
        gossip_interval: config.gossip_interval,
        fanout: config.fanout,
        helpers: config.helpers,
    })
}

fn nearest_in_time(requirements: &Requirements<'_>) -> Result<Option<Plan>, PlanError> {
    if !requirements.with_longer_time_limits(TIME_FACTOR_MAX).can_be_met()? {
        return Ok(None);
    }
    let (mut missed, mut met) = (1.0, TIME_FACTOR_MAX);
    while met > missed * (1.0 + TIME_TOLERANCE) {
        let middle: f64 = (missed * met).sqrt();
        if requirements.with_longer_time_limits(middle).can_be_met()? { met = middle } else { missed = middle }
    }
    let tolerance = if requirements.bytes_max.is_finite() { 0.0 } else { TIME_TOLERANCE_UNLIMITED };
    let requirements = requirements.with_longer_time_limits(met * (1.0 + tolerance));
    Ok(search(&requirements, f64::INFINITY, Until::Cheapest)?.map(|best| best.plan))
}
