//! Histograms of durations: `hdrhistogram`s with fixed bounds and two significant digits. They are allocated at start
//! and never resized.

use core::fmt;

use hdrhistogram::Histogram as Hdr;

use crate::types::{Class, Span};

/// The longest duration that a histogram distinguishes, in microseconds: one minute. Longer durations are counted as
/// one minute.
const MAX_MICROS: u64 = 60_000_000;
/// The number of significant digits with which durations are distinguished.
const DIGITS: u8 = 2;

/// A distribution of durations in microseconds, from 1 µs to 60 s. Its percentiles begin anew after 2^32 of them.
#[derive(Clone)]
pub struct Histogram {
    counts: Hdr<u32>,
    /// The number of durations that were cleared from `counts`.
    cleared: u64,
    /// Their numbers in each range, and their sum.
    #[cfg(feature = "net")]
    pub(super) cleared_ranges: ([u64; 72], u64),
}

/// Prints the [`Summary`] instead of the hundreds of counts behind it.
impl fmt::Debug for Histogram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.summary().fmt(f)
    }
}

/// A summary of a distribution, in microseconds. All values but `count` have two significant digits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Summary {
    /// The number of recorded durations.
    pub count: u64,
    /// The shortest duration.
    pub min: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p999: u64,
    /// The longest duration.
    pub max: u64,
}

impl Summary {
    /// Adds a summary of further durations. The result has the higher one of each two percentiles, so the true one may
    /// be lower.
    #[cfg(feature = "net")]
    pub(crate) fn add(&mut self, other: &Self) {
        if self.count == 0 || other.count == 0 {
            *self = if self.count == 0 { *other } else { *self };
            return;
        }
        *self = Self {
            count: self.count + other.count,
            min: self.min.min(other.min),
            p50: self.p50.max(other.p50),
            p90: self.p90.max(other.p90),
            p99: self.p99.max(other.p99),
            p999: self.p999.max(other.p999),
            max: self.max.max(other.max),
        };
    }
}

impl Histogram {
    /// Returns an empty histogram.
    ///
    /// # Panics
    /// Never: the bounds are constants that `hdrhistogram` accepts.
    #[must_use]
    pub fn new() -> Self {
        // `Hdr::new` makes a histogram that grows while it records. A histogram with fixed bounds never allocates
        // again.
        Self {
            counts: Hdr::new_with_bounds(1, MAX_MICROS, DIGITS).expect("constant bounds are valid"),
            cleared: 0,
            #[cfg(feature = "net")]
            cleared_ranges: ([0; _], 0),
        }
    }

    /// Returns the number of bytes that the counts of one histogram take.
    #[must_use]
    pub fn memory_bytes() -> usize {
        Self::new().counts.distinct_values() * size_of::<u32>()
    }

    /// Records one duration.
    pub fn record(&mut self, span: Span) {
        self.record_many(span, 1);
    }

    /// Records the same duration `count` times.
    pub(crate) fn record_many(&mut self, span: Span, count: u32) {
        if self.counts.len() + u64::from(count) > u64::from(u32::MAX) {
            self.clear();
        }
        self.counts.saturating_record_n(span.as_micros().max(1), count);
    }

    /// Empties the buckets, since a full one would make all percentiles wrong.
    #[cold]
    fn clear(&mut self) {
        #[cfg(feature = "net")]
        {
            self.cleared_ranges = self.ranges();
        }
        self.cleared += self.counts.len();
        self.counts.reset();
    }

    /// Returns a summary of the durations recorded so far.
    #[must_use]
    pub fn summary(&self) -> Summary {
        if self.counts.is_empty() {
            return Summary::default();
        }
        let at = |q| self.counts.value_at_quantile(q);
        Summary {
            count: self.cleared + self.counts.len(),
            min: self.counts.min(),
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: self.counts.max(),
        }
    }

    /// Iterates over the buckets that are not empty. Each item has the shortest and the longest duration that the
    /// bucket can hold, in microseconds, and the number of recorded durations in the bucket.
    #[cfg(feature = "net")]
    pub(super) fn steps(&self) -> impl Iterator<Item = (u64, u64, u64)> + '_ {
        self.counts.iter_recorded().map(|step| {
            let longest = step.value_iterated_to();
            (self.counts.lowest_equivalent(longest), longest, u64::from(step.count_at_value()))
        })
    }
}

impl Default for Histogram {
    fn default() -> Self {
        Self::new()
    }
}

/// The histograms that a node records itself. The event loop around it records more.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct NodeHistograms {
    /// The time from a direct ping to its ack.
    pub probe_rtt: Histogram,
    /// How late timers ran: the time from the moment at which a timer was due until the node ran it. If several were
    /// due, only the earliest one is recorded.
    pub lateness: Histogram,
    /// The age of rumors at their arrival, for each [`Class`] of rumors. Those that were published before the node
    /// joined are left out.
    pub rumor_age: [Histogram; Class::ALL.len()],
}

const _: () = assert!(size_of::<NodeHistograms>() == NodeHistograms::COUNT * size_of::<Histogram>());

impl NodeHistograms {
    /// The number of histograms.
    pub(crate) const COUNT: usize = 2 + Class::ALL.len();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_hold_after_billions_of_durations() {
        let mut histogram = Histogram::new();
        (0..4).for_each(|_| histogram.record_many(Span::micros(50), u32::MAX));
        assert_eq!((histogram.summary().p50, histogram.summary().p999), (50, 50));
        assert_eq!(histogram.summary().count, 4 * u64::from(u32::MAX));
        #[cfg(feature = "net")]
        assert_eq!(histogram.ranges().0.iter().sum::<u64>(), 4 * u64::from(u32::MAX));
    }
}
