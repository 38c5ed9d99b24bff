//! Calculates the speed and the cost of fast suspicion, for the profile `realtime`.

use bruit::FastSuspicion;
use bruit::internals::wire::{OVERHEAD, RawPing, SECTION_HEADER};
use bruit_sim::plan::Watch;
use bruit_sim::plan::cost::Traffic;
use serde::Serialize;

/// A helper reports the silence after this share of an interval.
const NACK_AFTER: f64 = 0.7;

/// The figures of fast suspicion. Times assume that no datagram is lost.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct FastFigures {
    /// The median time until all members suspect a silent host.
    pub all_suspect_p50_s: f64,
    pub all_suspect_p99_s: f64,
    /// The pings and acks that each node sends in a second.
    datagrams_per_node_s: f64,
    bytes_per_node_s: f64,
}

impl FastFigures {
    /// Returns the figures for these settings. Returns `None` if the round trip is longer than the interval, so
    /// that nodes do not watch their neighbours.
    pub fn of(watch: &Watch, settings: &FastSuspicion) -> Option<Self> {
        let (interval, round_trip) = (settings.interval.as_secs_f64(), watch.round_trip.as_secs_f64());
        let fanout = f64::from(watch.config.fanout.max(2));
        let hops = (libm::log(f64::from(watch.members)) / libm::log(fanout)).ceil();
        let told = if watch.members > 2 { NACK_AFTER * interval + round_trip * (1.0 + hops / 2.0) } else { 0.0 };
        // Each of the two neighbours has last heard the host at a random moment of an interval. The earlier one counts.
        let quantile = |share: f64| settings.silence.as_secs_f64() - interval * (1.0 - share).sqrt() + told;
        let datagrams = (2.0 - watch.loss) / interval;
        (round_trip <= interval).then(|| Self {
            all_suspect_p50_s: quantile(0.5),
            all_suspect_p99_s: quantile(0.99),
            datagrams_per_node_s: datagrams,
            bytes_per_node_s: datagrams * (OVERHEAD + SECTION_HEADER + size_of::<RawPing>()) as f64,
        })
    }

    /// Returns what each node sends in a second.
    pub const fn traffic(&self) -> Traffic {
        Traffic { datagrams: self.datagrams_per_node_s, bytes: self.bytes_per_node_s }
    }
}
