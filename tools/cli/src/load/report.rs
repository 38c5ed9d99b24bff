//! The results of a load test: figures of all nodes together, as a document and as a table.

use std::time::Duration;

use bruit_agent::protocol::load::Tally;
use bruit_agent::protocol::view::{Distribution, Pairs};
use bruit_agent::terminal::output::{BAD, BOLD, Cell, DIM, DOUBTFUL, PLAIN, Paint, Table, bytes, micros, three_digits};
use serde::Serialize;

use super::Load;
use super::cluster::Hosts;
use super::{Measured, Outcome};
use crate::figures;

/// The answer to `bruit load --json`.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The schema version: 1.
    pub schema: u32,
    /// The names of the measured agents, with the publisher first. Null if the nodes were in this process.
    pub agents: Option<Vec<String>>,
    /// How many nodes there were.
    pub nodes: usize,
    /// How many of the nodes published rumors.
    pub publishers: usize,
    /// The scheduled rate in rumors a second. Null if there was no schedule.
    pub rate: Option<u32>,
    /// The length of each payload, in bytes.
    pub size: u32,
    /// The class of the rumors: `urgent`, `normal` or `bulk`.
    pub class: &'static str,
    /// Whether the nodes in this process encrypted their datagrams. Null for agents.
    pub encrypted: Option<bool>,
    /// The planned duration of the publishing, in seconds.
    pub duration_s: f64,
    /// The time from the first publication until all rumors had arrived, or until the load test stopped waiting for
    /// them.
    pub elapsed_s: f64,
    /// How many rumors were published.
    pub published: u64,
    /// How many rumors were refused by nodes, or not accepted in time.
    pub refused: u64,
    /// The reason that an agent or node gave for refusing a rumor. Null if no rumor was refused.
    pub refused_because: Option<String>,
    /// The longest delay between a rumor's scheduled time and when it was passed to its node.
    pub latest_us: u64,
    /// How many rumors were read. Like all figures about arrival, this is null if only one agent was measured.
    pub delivered: Option<u64>,
    /// The share of all possible deliveries that arrived. A rumor can be delivered to every node but its origin.
    pub delivered_share: Option<f64>,
    /// How many rumors one reader received per second on average, over the duration of the load test, or until the last
    /// rumor was read if that was later.
    pub arrived_per_s: Option<f64>,
    /// How many rumors all readers together received per second, over the same time as for `arrived_per_s`.
    pub delivered_per_s: Option<f64>,
    /// How many rumors all readers received, divided by the seconds of processor time that all nodes and readers used.
    pub delivered_per_core_s: Option<f64>,
    /// How many rumors each node received, in the order of the nodes. A node does not receive its own rumors.
    pub delivered_by_node: Option<Vec<u64>>,
    /// How many rumors were reported as lost because no node had them any more.
    pub lost: Option<u64>,
    /// How many rumors were lost because a reader was too slow.
    pub unread: Option<u64>,
    /// How often a node received a rumor that it already had, summed over all nodes.
    pub duplicates: u64,
    /// How many copies of a rumor arrived at a node, on average.
    pub copies_per_node: Option<f64>,
    /// The age of rumors, from their scheduled time until they were read.
    pub age_us: Option<Distribution>,
    /// By how much the comparison of the clocks can have changed an age. Null if there are no ages.
    pub age_error_us: Option<u64>,
    /// The age of rumors from publication until arrival, as their nodes estimated it. Null unless several agents were
    /// listed with `--control`.
    pub agent_age_us: Option<Distribution>,
    /// How many datagrams one node sent per second.
    pub datagrams_per_node_s: f64,
    /// How many bytes of UDP payload one node sent per second.
    pub bytes_per_node_s: f64,
    /// The average number of rumors in a datagram that held any. Null if none arrived.
    pub rumors_per_datagram: Option<f64>,
    /// The average number of cores that all nodes together kept busy.
    pub cores_busy: Option<f64>,
    /// The processor time of all nodes and readers for each rumor read.
    pub cpu_us_per_delivery: Option<f64>,
    /// How many datagrams the kernel dropped because the event loop of a node did not read them in time.
    pub kernel_drops: u64,
    /// The 99th percentile of the delays with which a node's timers fired since its start, at the node where it was
    /// highest.
    pub timer_lateness_p99_us: u64,
    /// The longest delay with which a timer of any node fired since that node started.
    pub timer_lateness_max_us: u64,
    /// How many allocations the event loops of the nodes have made: since their start if they were in this process, and
    /// during the load test if agents were listed. Null if allocations were not counted.
    pub allocations_after_start: Option<u64>,
    /// The figures of each host. Missing if the nodes were in this process.
    #[serde(flatten)]
    pub hosts: Option<Hosts>,
    /// How many agents were ready to count, but have not reported.
    #[serde(skip)]
    dropped_out: usize,
}

impl Outcome {
    /// Combines the parameters of a load test with its measurements.
    pub fn new(load: &Load, measured: Measured) -> Self {
        let Measured { agents, elapsed, published, total, by_node, allocations, hosts, dropped_out } = measured;
        let Tally { figures: counted, ages, transit: agent_ages, clock_error_us, .. } = total;
        let (is_heard, delivered) = (load.readers() > 0, counted.delivered);
        let cpu = (counted.cpu_us > 0).then(|| Duration::from_micros(counted.cpu_us));
        let possible = published.published * load.readers();
        let arrived = counted.new + counted.known;
        let per_node_s = |n: u64| n as f64 / elapsed.as_secs_f64() / load.nodes as f64;
        let to_the_last = Duration::from_micros(counted.span_us).max(load.duration).as_secs_f64();
        let report = Report {
            schema: 1,
            nodes: load.nodes,
            publishers: load.publishers,
            rate: (!load.flat_out).then_some(load.rate),
            size: load.size,
            class: bruit::Class::from(load.class).name(),
            encrypted: agents.is_none().then_some(load.encrypt),
            duration_s: load.duration.as_secs_f64(),
            elapsed_s: elapsed.as_secs_f64(),
            published: published.published,
            refused: published.refused + published.given_up,
            refused_because: published.refused_because,
            latest_us: published.latest_us,
            delivered: is_heard.then_some(delivered),
            delivered_share: is_heard.then(|| ratio(delivered, possible)),
            arrived_per_s: is_heard.then(|| ratio(delivered, load.readers()) / to_the_last),
            delivered_per_s: is_heard.then(|| delivered as f64 / to_the_last),
            delivered_per_core_s: cpu.map(|cpu| delivered as f64 / cpu.as_secs_f64()),
            delivered_by_node: is_heard.then_some(by_node),
            lost: is_heard.then_some(counted.lost),
            unread: is_heard.then_some(counted.unread),
            duplicates: counted.known,
            copies_per_node: is_heard.then(|| ratio(arrived, possible)),
            age_us: is_heard.then(|| ages.distribution()),
            age_error_us: is_heard.then_some(clock_error_us),
            agent_age_us: (agent_ages.count() > 0).then(|| agent_ages.distribution()),
            datagrams_per_node_s: per_node_s(counted.datagrams),
            bytes_per_node_s: per_node_s(counted.sent),
            rumors_per_datagram: (counted.with_rumors > 0).then(|| ratio(arrived, counted.with_rumors)),
            cores_busy: cpu.map(|cpu| cpu.as_secs_f64() / elapsed.as_secs_f64()),
            cpu_us_per_delivery: cpu.map(|cpu| cpu.as_secs_f64() * 1e6 / delivered.max(1) as f64),
            kernel_drops: counted.kernel_drops,
            timer_lateness_p99_us: counted.late_p99_us,
            timer_lateness_max_us: counted.late_max_us,
            allocations_after_start: allocations,
            agents,
            hosts,
            dropped_out,
        };
        Self { report, ages, agent_ages }
    }
}

impl Report {
    /// Returns the share of the scheduled deliveries that did not arrive, because the rumor was refused, too late or
    /// lost. Nothing counts as arrived at an agent that has dropped out.
    pub fn loss(&self) -> f64 {
        let asked_for = (self.published + self.refused) * (self.nodes - 1 + self.dropped_out) as u64;
        1.0 - ratio(self.delivered.unwrap_or_default(), asked_for)
    }

    /// Returns the measured nodes as the subject of a sentence, such as `5 nodes, 1 of them`. The verb `publishes`
    /// follows.
    pub fn who(&self) -> String {
        match self.agents.as_deref() {
            None if self.encrypted == Some(false) => {
                format!("{} unsealed nodes, {} of them", self.nodes, self.publishers)
            }
            None => format!("{} nodes, {} of them", self.nodes, self.publishers),
            Some([alone]) => format!("agent {alone}"),
            Some(_) if self.publishers > 1 => format!("{} agents, {} of them", self.nodes, self.publishers),
            Some([publisher, ..]) => format!("{} agents, of which {publisher}", self.nodes),
            Some([]) => "no agent".to_owned(),
        }
    }

    /// Returns a sentence that describes the load test.
    pub fn title(&self) -> String {
        let publish = if self.publishers == 1 { "publishes" } else { "publish" };
        let (size, time) = (bytes(self.size.into()), three_digits(self.duration_s));
        match self.rate {
            Some(rate) => {
                format!("{} {publish} {rate} {} rumors of {size} a second for {time} s", self.who(), self.class)
            }
            None => format!("{} {publish} {} rumors of {size} for {time} s, flat out", self.who(), self.class),
        }
    }

    /// Returns the report as tables.
    pub fn text(&self, paint: Paint) -> String {
        let named = [("age", &self.age_us), ("nodes' estimate", &self.agent_age_us)];
        let named = named.into_iter().filter_map(|(name, ages)| Some((name, ages.clone()?)));
        let ages: Pairs<Distribution> = named.collect();
        let ages = if ages.0.is_empty() { String::new() } else { figures::distributions(&ages).render(paint) + "\n" };
        let figures = self.figures().render(paint);
        let why =
            self.refused_because.as_ref().map_or_else(String::new, |why| format!("\nreason for the refusals: {why}\n"));
        let hosts = self.hosts.as_ref().map_or_else(String::new, |hosts| hosts.text(paint));
        format!("{}\n\n{ages}{figures}{why}{hosts}", paint.paint(BOLD, &self.title()))
    }

    fn figures(&self) -> Table {
        let mut table = Table::new(&["", ">"]);
        let mut row = |name: &str, value: String, style| table.row([Cell::new(DIM, name), Cell::new(style, value)]);
        let none_of = |n: Option<u64>, style| if n.is_none_or(|n| n == 0) { PLAIN } else { style };
        let whole = if self.delivered_share.is_some_and(|share| share < 1.0) { BAD } else { PLAIN };
        let delivered = self.delivered.zip(self.delivered_share);
        if let Some(error) = self.age_error_us.filter(|_| self.hosts.is_some()) {
            let is_large = self.age_us.as_ref().is_some_and(|age| error > age.p50 / 2);
            row("ages are exact to within", micros(error), if is_large { DOUBTFUL } else { PLAIN });
        }
        row("published", self.published.to_string(), PLAIN);
        row("refused", self.refused.to_string(), none_of(Some(self.refused), DOUBTFUL));
        row("longest delay of a publication", micros(self.latest_us), PLAIN);
        row("delivered", or_dash(delivered, |(n, share)| format!("{n} ({:.3} %)", share * 100.0)), whole);
        row("arrived at each reader, per second", or_dash(self.arrived_per_s, three_digits), PLAIN);
        row("delivered by all, per second", or_dash(self.delivered_per_s, whole_number), PLAIN);
        row("delivered by all, per second and core", or_dash(self.delivered_per_core_s, whole_number), BOLD);
        row("reported as lost", or_dash(self.lost, |n| n.to_string()), none_of(self.lost, BAD));
        row("lost to readers that were too slow", or_dash(self.unread, |n| n.to_string()), none_of(self.unread, BAD));
        row("duplicates suppressed", self.duplicates.to_string(), PLAIN);
        row("copies of a rumor that arrive at a node", or_dash(self.copies_per_node, |n| format!("{n:.2}")), PLAIN);
        row("rumors per datagram with rumors", or_dash(self.rumors_per_datagram, three_digits), PLAIN);
        row("datagrams, per node and second", three_digits(self.datagrams_per_node_s), PLAIN);
        row("bytes, per node and second", bytes(self.bytes_per_node_s as u64), PLAIN);
        let cpu = or_dash(self.cpu_us_per_delivery, |us| format!("{} µs", three_digits(us)));
        row("CPU for each delivery, all threads", cpu, PLAIN);
        row("cores busy", or_dash(self.cores_busy, |n| format!("{n:.2}")), PLAIN);
        row("dropped by the kernel", self.kernel_drops.to_string(), none_of(Some(self.kernel_drops), DOUBTFUL));
        row("lateness of timers, p99 of the worst node", micros(self.timer_lateness_p99_us), PLAIN);
        row("lateness of timers, highest since the start", micros(self.timer_lateness_max_us), PLAIN);
        let allocations = self.allocations_after_start;
        row("allocations by the loops", or_dash(allocations, |n| n.to_string()), none_of(allocations, BAD));
        if let Some(hosts) = &self.hosts {
            let missing = hosts.missing();
            row("neither delivered nor reported as lost", missing.to_string(), none_of(Some(missing), BAD));
            for (name, (mean, most)) in ["bytes sent, per host", "bytes received, per host"].iter().zip(hosts.traffic())
            {
                row(name, format!("{}, at most {}", bytes(mean), bytes(most)), PLAIN);
            }
            let (cost, took) = (bytes(hosts.overhead.bytes), micros((hosts.overhead.took_ms * 1e3) as u64));
            row("bytes for questions and reports, publisher", format!("{cost} in {took}"), PLAIN);
        }
        table
    }
}

/// Returns the text for a value, or a dash if it is not known.
fn or_dash<T>(value: Option<T>, text: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| "-".to_owned(), text)
}

fn whole_number(n: f64) -> String {
    format!("{n:.0}")
}

fn ratio(part: u64, of: u64) -> f64 {
    part as f64 / of.max(1) as f64
}
