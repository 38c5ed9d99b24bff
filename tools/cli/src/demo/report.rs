//! The results of the demo: figures of all nodes together, as a document and as tables.

use bruit::net::Handle;
use bruit_agent::protocol::view::{Distribution, Pairs};
use bruit_agent::terminal::output::{BAD, BOLD, Cell, DIM, GOOD, Paint, Table, bytes, micros, three_digits};
use serde::Serialize;

use crate::figures;

/// One step of the demo and its result.
#[derive(Debug, Serialize)]
pub struct Step {
    /// The name of this step of the demo, such as `crash_detected`.
    pub name: &'static str,
    /// Whether the condition that this step waits for became true in time.
    pub ok: bool,
    /// How long it took until the condition was true at all nodes.
    pub took_ms: f64,
}

/// The counters and measurements of several nodes. Counters are summed. Each quantile of a distribution is the highest
/// of the nodes' quantiles, so the true quantile of all measurements together is not higher.
#[derive(Debug, Default)]
pub struct Snapshot {
    counters: Vec<(String, u64)>,
    drops: Vec<(String, u64)>,
    figures: Vec<(String, Distribution)>,
}

impl Snapshot {
    /// Adds the counters and measurements of a node.
    pub fn add(&mut self, node: &Handle) {
        let stats = node.stats();
        for (name, n) in stats.counters {
            count(&mut self.counters, name, n);
        }
        for (reason, n) in stats.drops {
            count(&mut self.drops, reason.name(), n);
        }
        for figure in stats.histograms {
            worsen(&mut self.figures, figure.name, Distribution::new(figure.unit, figure.summary));
        }
    }

    /// Adds the counters and measurements of another snapshot.
    pub fn merge(&mut self, other: &Self) {
        other.counters.iter().for_each(|(name, n)| count(&mut self.counters, name, *n));
        other.drops.iter().for_each(|(reason, n)| count(&mut self.drops, reason, *n));
        other.figures.iter().for_each(|(name, d)| worsen(&mut self.figures, name, d.clone()));
    }

    fn counter(&self, name: &str) -> u64 {
        self.counters.iter().find(|(n, _)| n == name).map_or(0, |(_, n)| *n)
    }

    fn figure(&self, name: &str) -> Option<&Distribution> {
        self.figures.iter().find(|(n, _)| n == name).map(|(_, d)| d)
    }
}

fn count(into: &mut Vec<(String, u64)>, name: &str, n: u64) {
    match into.iter_mut().find(|(known, _)| known == name) {
        Some((_, sum)) => *sum += n,
        None => into.push((name.to_owned(), n)),
    }
}

fn worsen(into: &mut Vec<(String, Distribution)>, name: &str, d: Distribution) {
    let Some((_, worst)) = into.iter_mut().find(|(known, _)| known == name) else {
        into.push((name.to_owned(), d));
        return;
    };
    if d.count == 0 {
        return;
    }
    worst.min = if worst.count == 0 { d.min } else { worst.min.min(d.min) };
    worst.count += d.count;
    let pairs = [
        (&mut worst.p50, d.p50),
        (&mut worst.p90, d.p90),
        (&mut worst.p99, d.p99),
        (&mut worst.p999, d.p999),
        (&mut worst.max, d.max),
    ];
    for (worst, other) in pairs {
        *worst = other.max(*worst);
    }
}

/// The answer to `bruit demo --json`.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The schema version: 1.
    pub schema: u32,
    /// The steps in the order in which they were run.
    pub steps: Vec<Step>,
    /// How long it took until all other nodes had declared the crashed node dead.
    pub crash_detected_ms: Option<f64>,
    /// The time from the call that published the rumor until a reader received it, at every other node.
    pub rumor_age_us: Option<Distribution>,
    /// The time from a ping to its ack.
    pub probe_rtt_us: Option<Distribution>,
    /// The time from the moment the event loop of a node wakes until it sleeps again.
    pub round_us: Option<Distribution>,
    /// Datagrams sent by all nodes in the whole run.
    pub datagrams: u64,
    /// Bytes of UDP payload sent by all nodes in the whole run.
    pub bytes: u64,
    /// The traffic of the cluster after the last step, while nothing happened.
    pub quiet: Quiet,
    /// The datagrams dropped in the whole run, by reason. Reasons with a count of zero are left out.
    pub drops: Pairs<u64>,
    /// The distributions of all measured times, by name.
    pub histograms: Pairs<Distribution>,
    /// How many allocations the event loops of the nodes have made since they began. Null if allocations are not
    /// counted.
    pub allocations_after_start: Option<u64>,
}

/// The traffic of a node while nothing happens.
#[derive(Debug, Serialize)]
pub struct Quiet {
    /// How many nodes were running.
    pub nodes: usize,
    /// The length of the measurement.
    pub seconds: f64,
    /// Datagrams that one node sends a second.
    pub datagrams_per_node_s: f64,
    /// Bytes of UDP payload that one node sends a second.
    pub bytes_per_node_s: f64,
}

impl Report {
    /// Builds the report. `whole` has the counters and measurements of the whole run. The tuple after it describes the
    /// time at the end in which nothing happened: the counters before and after it, its length in seconds, and the
    /// number of nodes.
    pub fn new(
        (steps, rumor_age_us): (Vec<Step>, Option<Distribution>),
        whole: &Snapshot,
        (before, after, seconds, nodes): (&Snapshot, &Snapshot, f64, usize),
        allocations_after_start: Option<u64>,
    ) -> Self {
        let grown = |name: &str| after.counter(name).saturating_sub(before.counter(name)) as f64;
        let rate = |name: &str| grown(name) / seconds / nodes.max(1) as f64;
        Self {
            schema: 1,
            crash_detected_ms: steps.iter().find(|s| s.name == "crash_detected" && s.ok).map(|s| s.took_ms),
            steps,
            rumor_age_us,
            probe_rtt_us: whole.figure("probe_rtt").cloned(),
            round_us: whole.figure("round").cloned(),
            datagrams: whole.counter("datagrams_sent"),
            bytes: whole.counter("bytes_sent"),
            quiet: Quiet {
                nodes,
                seconds,
                datagrams_per_node_s: rate("datagrams_sent"),
                bytes_per_node_s: rate("bytes_sent"),
            },
            drops: whole.drops.iter().filter(|(_, n)| *n > 0).cloned().collect(),
            histograms: whole.figures.iter().cloned().collect(),
            allocations_after_start,
        }
    }

    /// Returns the report as tables.
    pub fn text(&self, paint: Paint) -> String {
        let mut out = String::from("\n");
        let mut section = |title: &str, body: String| {
            out.push_str(&format!("{}\n{body}\n", paint.paint(BOLD, title)));
        };
        let steps = self.steps_table().render(paint);
        section("steps", steps);
        section("times, each of the worst node", figures::distributions(&self.measured()).render(paint));
        section("traffic", self.traffic_table().render(paint));
        section("datagrams dropped, in the whole run", figures::drops(&self.drops, paint));
        let allocations = match self.allocations_after_start {
            Some(0) => paint.paint(GOOD, "0"),
            Some(n) => paint.paint(BAD, &n.to_string()),
            None => "not counted in this build".to_owned(),
        };
        out.push_str(&format!("allocations by the loops after their start: {allocations}\n"));
        out
    }

    /// Returns how long the rumor took to reach the readers, and all other measurements that have values.
    fn measured(&self) -> Pairs<Distribution> {
        let rumor = self.rumor_age_us.iter().map(|d| ("rumor to readers", d));
        // Leave out the nodes' own estimates of the ages of rumors and changes. They are much too low as long as no
        // round trip has been measured.
        let estimated = |name: &str| name.starts_with("rumor_age") || name == "change_age";
        let shown = |name: &str, d: &Distribution| d.count > 0 && !estimated(name);
        let measured = self.histograms.0.iter().filter(|(name, d)| shown(name, d)).map(|(name, d)| (name.as_str(), d));
        rumor.chain(measured).map(|(name, d)| (name, d.clone())).collect()
    }

    fn steps_table(&self) -> Table {
        let mut table = Table::new(&["", "", ">"]);
        for step in &self.steps {
            let verdict = if step.ok { Cell::new(GOOD, "ok") } else { Cell::new(BAD, "FAILED") };
            let took = micros((step.took_ms * 1e3) as u64);
            table.row([verdict, step.name.replace('_', " ").into(), took.into()]);
        }
        table
    }

    fn traffic_table(&self) -> Table {
        let mut table = Table::new(&["", ">datagrams", ">bytes"]);
        let quiet = &self.quiet;
        table.row([
            Cell::new(DIM, "one node, per second while quiet"),
            three_digits(quiet.datagrams_per_node_s).into(),
            bytes(quiet.bytes_per_node_s as u64).into(),
        ]);
        table.row([
            Cell::new(DIM, "all nodes, the whole run"),
            self.datagrams.to_string().into(),
            bytes(self.bytes).into(),
        ]);
        table
    }
}
