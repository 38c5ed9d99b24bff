//! Collects the measurements of one benchmark task.

use crate::side::{Cost, Sent};

/// The measurements of one benchmark task. A task is repeated in samples, and each sample consists of many units of
/// work, such as pings.
#[derive(Default)]
pub struct Series {
    /// For each sample, the time for one unit of work (such as one ping) in nanoseconds.
    ns: Vec<f64>,
    allocations: f64,
    sent: Sent,
    units: f64,
}

impl Series {
    /// Adds the cost of one sample, in which `units` units of work (such as pings) were done.
    pub fn add(&mut self, cost: Cost, units: usize) {
        self.ns.push(cost.spent.as_nanos() as f64 / units as f64);
        self.allocations += cost.tally.allocations as f64;
        self.sent = self.sent.and(cost.sent);
        self.units += units as f64;
    }

    /// Returns the number of units of work, such as pings, in all samples.
    pub fn units(&self) -> f64 {
        self.units
    }

    /// Returns the time for one unit of work (such as one ping) in nanoseconds: the median over all samples.
    pub fn median(&self) -> f64 {
        let mut ns = self.ns.clone();
        ns.sort_by(f64::total_cmp);
        ns[ns.len() / 2]
    }

    /// Returns the average number of allocations for one unit of work, such as one ping.
    pub fn allocations(&self) -> f64 {
        self.allocations / self.units
    }

    /// Returns the average number of bytes sent for one unit of work, such as one ping.
    pub fn sent_bytes(&self) -> f64 {
        self.sent.bytes as f64 / self.units
    }

    /// Returns the average number of datagrams sent for one unit of work, such as one ping.
    pub fn datagrams(&self) -> f64 {
        self.sent.datagrams as f64 / self.units
    }

    /// Returns the length of the longest datagram in bytes.
    pub fn longest(&self) -> f64 {
        self.sent.longest as f64
    }
}
