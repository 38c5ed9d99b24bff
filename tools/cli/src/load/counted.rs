//! The counters of several nodes, summed, and their changes between two moments.

use std::collections::BTreeMap;

use bruit::net::Stats;
use bruit::wire::Kind;
use bruit_agent::protocol::load::Figures;
use bruit_agent::protocol::view::{Distribution, Stat};

/// The summed counters of all nodes, either since their start or between two moments.
#[derive(Debug, Default)]
pub struct Counted {
    counters: BTreeMap<String, u64>,
    io: BTreeMap<String, u64>,
    rumor_sections: u64,
    /// The 99th percentile and the maximum of the delays with which a node's timers fired since its start, in
    /// microseconds. Each of the two comes from the node where it is highest.
    pub lateness_us: (u64, u64),
}

impl Counted {
    /// Adds the counters of a node in this process.
    pub fn add(&mut self, stats: &Stats) {
        stats.counters.iter().for_each(|(name, n)| add(&mut self.counters, name, *n));
        stats.io.iter().for_each(|(name, n)| add(&mut self.io, name, *n));
        self.rumor_sections += stats.received.iter().find(|(kind, _)| *kind == Kind::Rumors).map_or(0, |(_, n)| *n);
        let late = stats.histograms.iter().find(|figure| figure.name == LATENESS);
        self.late(late.map(|figure| (figure.summary.p99, figure.summary.max)));
    }

    /// Adds the counters from an agent's `stat` document.
    pub fn add_document(&mut self, stat: &Stat) {
        stat.counters.0.iter().for_each(|(name, n)| add(&mut self.counters, name, *n));
        stat.io.0.iter().for_each(|(name, n)| add(&mut self.io, name, *n));
        self.rumor_sections += stat.received.get(Kind::Rumors.name()).copied().unwrap_or_default();
        self.late(stat.histograms.get(LATENESS).map(|late: &Distribution| (late.p99, late.max)));
    }

    /// Adds the figures that an agent has reported for a load test.
    pub fn add_figures(&mut self, figures: &Figures) {
        let counters = [
            ("rumors_new", figures.new),
            ("rumors_known", figures.known),
            ("datagrams_sent", figures.datagrams),
            ("bytes_sent", figures.sent),
            ("bytes_received", figures.received),
        ];
        counters.into_iter().for_each(|(name, n)| add(&mut self.counters, name, n));
        add(&mut self.io, "kernel_drops", figures.kernel_drops);
        self.rumor_sections += figures.with_rumors;
        self.late(Some((figures.late_p99_us, figures.late_max_us)));
    }

    fn late(&mut self, of_one: Option<(u64, u64)>) {
        let (p99, max) = of_one.unwrap_or_default();
        self.lateness_us = (self.lateness_us.0.max(p99), self.lateness_us.1.max(max));
    }

    /// Returns how much the counters have grown since an earlier moment.
    pub fn since(mut self, earlier: &Self) -> Self {
        self.counters.iter_mut().for_each(|(name, n)| *n -= earlier.counter(name).min(*n));
        self.io.iter_mut().for_each(|(name, n)| *n -= earlier.io(name).min(*n));
        self.rumor_sections -= earlier.rumor_sections.min(self.rumor_sections);
        self
    }

    /// Returns the sum of one counter over all nodes, or 0 if there is no counter with this name.
    pub fn counter(&self, name: &str) -> u64 {
        self.counters.get(name).copied().unwrap_or_default()
    }

    /// Returns the sum of one counter of the event loops over all nodes, or 0 if there is no counter with this name.
    pub fn io(&self, name: &str) -> u64 {
        self.io.get(name).copied().unwrap_or_default()
    }

    /// Returns how many received datagrams held rumors. The rumors of a datagram normally share one section.
    pub const fn datagrams_with_rumors(&self) -> u64 {
        self.rumor_sections
    }
}

/// The name of the histogram that says how late timers fired.
const LATENESS: &str = "timer_lateness";

fn add(to: &mut BTreeMap<String, u64>, name: &str, n: u64) {
    match to.get_mut(name) {
        Some(sum) => *sum += n,
        None => drop(to.insert(name.to_owned(), n)),
    }
}
