//! Computes recent rates and quantiles from the differences between the counters at two moments.
//!
//! Nothing runs between two requests. Each request stores a sample of the counters, and compares it with the sample of
//! an earlier request.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bruit::internals::net::{Ranges, Zone};

use super::minute;
use super::snapshot::Snapshot;
use crate::protocol::view::Distribution;
use crate::running::threads::locked;

/// Rates are averaged over at least this time, unless all samples are more recent.
const OVER: Duration = Duration::from_secs(5);
/// The shortest time over which rates are averaged if there are only recent samples. It is also the shortest time
/// between two stored samples.
const SHORTEST: Duration = Duration::from_secs(1);

/// Samples of the counters, the oldest first.
#[derive(Debug, Default)]
pub struct Rates(Mutex<VecDeque<Sample>>);

/// The counters at one moment.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The time of the sample. `None` stands for the start of the agent, when all counters were 0.
    at: Option<Instant>,
    counters: Vec<(&'static str, u64)>,
    /// The number of dropped or lost datagrams for each reason, in a fixed order of the reasons.
    pub drops: Vec<u64>,
    ranges: Vec<Ranges>,
    zones: Vec<Zone>,
}

/// The present counters, and those of an earlier moment.
#[derive(Debug)]
pub struct Window {
    before: Sample,
    now: Sample,
    /// The time between the two samples of the counters, in seconds.
    pub seconds: f64,
}

impl Rates {
    /// Adds a sample, and compares it with an earlier one.
    pub fn window(&self, snapshot: &Snapshot, drops: Vec<u64>) -> Window {
        let at = Instant::now();
        let now = Sample {
            at: Some(at),
            counters: snapshot.stats.counters.clone(),
            drops,
            ranges: snapshot.ranges.clone(),
            zones: snapshot.zones.clone(),
        };
        let age = |sample: &Sample| sample.at.map_or(Duration::MAX, |then| at.saturating_duration_since(then));
        let mut samples = locked(&self.0);
        // Of the samples that are at least `OVER` old, keep only the newest.
        while samples.get(1).is_some_and(|second| age(second) >= OVER) {
            samples.pop_front();
        }
        let before = samples.front().filter(|first| age(first) >= SHORTEST).cloned().unwrap_or_default();
        if samples.back().is_none_or(|last| age(last) >= SHORTEST) {
            samples.push_back(now.clone());
        }
        drop(samples);
        let over = before.at.map_or(snapshot.info.uptime, |then| at - then);
        Window { before, now, seconds: over.as_secs_f64().max(1e-3) }
    }
}

impl Window {
    /// Returns by how much a counter has grown per second.
    pub fn counter(&self, name: &str) -> f64 {
        let of = |sample: &Sample| sample.counters.iter().find(|(known, _)| *known == name).map_or(0, |(_, n)| *n);
        self.per_second(of(&self.before), of(&self.now))
    }

    /// Returns how many datagrams were dropped or lost in a second, for the reason at this index in [`Sample::drops`].
    pub fn drops(&self, at: usize) -> f64 {
        let of = |sample: &Sample| sample.drops.get(at).copied().unwrap_or_default();
        self.per_second(of(&self.before), of(&self.now))
    }

    /// Returns how many bytes were sent to a zone in a second, and how many were received from it.
    pub fn zone(&self, name: &str) -> (f64, f64) {
        let of = |sample: &Sample| {
            let zone = sample.zones.iter().find(|zone| zone.name == name);
            zone.map_or((0, 0), |zone| (zone.traffic.sent_bytes, zone.traffic.received_bytes))
        };
        let (before, now) = (of(&self.before), of(&self.now));
        (self.per_second(before.0, now.0), self.per_second(before.1, now.1))
    }

    /// Returns the durations that a histogram has recorded.
    pub fn durations(&self, name: &str) -> Option<Distribution> {
        let is_named = |ranges: &&Ranges| ranges.name == name;
        Some(minute::between(self.before.ranges.iter().find(is_named), self.now.ranges.iter().find(is_named)?))
    }

    fn per_second(&self, before: u64, now: u64) -> f64 {
        now.saturating_sub(before) as f64 / self.seconds
    }
}
