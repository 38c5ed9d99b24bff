//! The document with the counters and measurements of an agent.

use serde::{Deserialize, Serialize};

use super::Pairs;

/// The answer to `bruit stat --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stat {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// Seconds since the agent started.
    pub uptime_s: f64,
    /// The seconds that the counters and distributions cover. Missing if they count from the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over_s: Option<f64>,
    /// Microseconds of processor time that the agent's process has used.
    pub cpu_us: u64,
    /// The node's counters.
    pub counters: Pairs<u64>,
    /// The counters of the node's event loop.
    pub io: Pairs<u64>,
    /// The number of dropped datagrams, by reason.
    pub drops: Pairs<u64>,
    /// The number of sections in received datagrams, by kind of section.
    pub received: Pairs<u64>,
    /// The number of sections in sent datagrams, by kind of section.
    pub sent: Pairs<u64>,
    /// The distributions of the values that the node measures.
    pub histograms: Pairs<Distribution>,
}

/// A summary of measured values.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Distribution {
    /// The unit of the values below.
    pub unit: String,
    /// How many values were recorded.
    pub count: u64,
    /// The smallest value.
    pub min: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p999: u64,
    /// The largest value.
    pub max: u64,
}

impl Distribution {
    /// Combines a summary with the unit of its values.
    pub fn new(unit: &str, s: bruit::Summary) -> Self {
        Self {
            unit: unit.to_owned(),
            count: s.count,
            min: s.min,
            p50: s.p50,
            p90: s.p90,
            p99: s.p99,
            p999: s.p999,
            max: s.max,
        }
    }
}
