//! Keeps samples of the counters and histograms of the last minute, so that the first request can already look back.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use bruit::internals::net::Ranges;
use bruit::net::{Handle, Stats};

use crate::protocol::view::Distribution;
use crate::running::threads::locked;

/// The time for which samples are kept.
pub const KEPT_FOR: Duration = Duration::from_secs(60);
/// The time between two samples.
const EVERY: Duration = Duration::from_secs(10);

/// The samples, the oldest first.
#[derive(Debug, Default)]
pub struct Minute(Mutex<VecDeque<Sample>>);

/// The counters and histograms at one moment.
#[derive(Clone, Debug)]
pub struct Sample {
    pub at: Instant,
    pub stats: Stats,
    pub ranges: Vec<Ranges>,
}

impl Minute {
    /// Takes a sample if that is due. Returns when it is due again.
    pub fn sample(&self, handle: &Handle) -> Instant {
        let last = locked(&self.0).back().map(|last| last.at);
        if let Some(due) = last.map(|at| at + EVERY).filter(|due| Instant::now() < *due) {
            return due;
        }
        let (stats, ranges, at) = (handle.stats(), handle.ranges(), Instant::now());
        let mut samples = locked(&self.0);
        while samples.get(1).is_some_and(|second| at - second.at >= KEPT_FOR) {
            samples.pop_front();
        }
        samples.push_back(Sample { at, stats, ranges });
        at + EVERY
    }

    /// Returns the sample whose age is nearest to `age`.
    pub fn before(&self, age: Duration) -> Option<Sample> {
        locked(&self.0).iter().min_by_key(|sample| sample.at.elapsed().abs_diff(age)).cloned()
    }
}

/// Summarizes the durations that a histogram has recorded since `before`, or else since the start. Each value is the
/// upper bound of its range.
pub fn between(before: Option<&Ranges>, now: &Ranges) -> Distribution {
    let counts = |ranges: &Ranges| ranges.counts.iter().map(|(_, n)| *n).chain([ranges.longer]).collect::<Vec<u64>>();
    let earlier = before.map(counts).unwrap_or_default().into_iter().chain(std::iter::repeat(0));
    let recent: Vec<u64> = counts(now).into_iter().zip(earlier).map(|(n, earlier)| n.saturating_sub(earlier)).collect();
    let count: u64 = recent.iter().sum();
    let quantile = |share: f64| {
        let (rank, mut below) = ((share * count as f64).ceil().max(1.0) as u64, 0);
        let range = recent.iter().position(|n| {
            below += n;
            below >= rank
        });
        // The last range has no bound, and shows that of the one before it.
        let bound = range.and_then(|at| now.counts.get(at).or(now.counts.last()));
        bound.map_or(0, |(bound, _)| bound.as_micros() as u64)
    };
    let [min, p50, p90, p99, p999, max] = [0.0, 0.5, 0.9, 0.99, 0.999, 1.0].map(quantile);
    Distribution { unit: "us".to_owned(), count, min, p50, p90, p99, p999, max }
}
