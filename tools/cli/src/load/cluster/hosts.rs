//! The part of the report that names single hosts: what each has received and used, which were the worst, and which
//! have not reported.

use bruit_agent::protocol::load::Tally;
use bruit_agent::protocol::measuring::Figures;
use bruit_agent::protocol::view::Distribution;
use bruit_agent::terminal::output::{BAD, BOLD, Cell, PLAIN, Paint, Table, bytes, micros};
use serde::Serialize;

use super::hindrances::Hindrances;
use super::intervals::Interval;
use super::member::Silent;

/// The most hosts in the table of the worst hosts.
const WORST_MAX: usize = 5;
/// The text names at most this many of the agents that have not reported. The JSON document names all of them.
const SILENT_MAX: usize = 20;

/// The figures of each host.
#[derive(Debug, Serialize)]
pub struct Hosts {
    /// The hosts that have reported, the publisher first.
    pub hosts: Vec<Host>,
    /// The agents that have not reported.
    pub silent: Vec<Silent>,
    /// The members and links that were too slow.
    pub held_back_by: Hindrances,
    /// The traffic that the measurement itself has caused.
    pub overhead: Overhead,
    /// The figures of each interval that has ended while rumors were published.
    pub intervals: Vec<Interval>,
}

/// The cost of the measurement itself: of asking the agents to take part, and of collecting their reports.
#[derive(Debug, Serialize)]
pub struct Overhead {
    /// The bytes that the publisher sent and received while it asked the agents and collected their reports. This
    /// includes the traffic that the cluster has anyway. Every other host exchanges only its own part of it.
    pub bytes: u64,
    /// How long it took to ask the agents and to collect their reports.
    pub took_ms: f64,
}

/// The figures of one host.
#[derive(Debug, Serialize)]
pub struct Host {
    /// The agent's name.
    pub name: String,
    /// How many rumors arrived. Null for the publisher, like all figures about arrival.
    pub delivered: Option<u64>,
    /// How many rumors were reported as lost, because no member had them any more.
    pub lost: Option<u64>,
    /// How many rumors were lost because the agent did not read them from its node in time.
    pub unread: Option<u64>,
    /// How many published rumors had neither arrived nor been reported as lost at the end.
    pub missing: Option<u64>,
    /// How many copies of a rumor arrived, on average.
    pub copies: Option<f64>,
    /// The ages of the rumors that arrived.
    pub age_us: Option<Distribution>,
    /// By how much the host may be wrong about the leader's clock.
    pub clock_error_us: Option<u64>,
    /// Bytes of UDP payload sent.
    pub sent_bytes: u64,
    /// Bytes of UDP payload received.
    pub received_bytes: u64,
    /// Milliseconds of processor time of the agent's process.
    pub cpu_ms: f64,
}

impl Host {
    /// Returns the figures of the publisher, at which nothing arrives.
    pub fn of_publisher(name: &str, figures: &Figures) -> Self {
        Self {
            name: name.to_owned(),
            delivered: None,
            lost: None,
            unread: None,
            missing: None,
            copies: None,
            age_us: None,
            clock_error_us: None,
            sent_bytes: figures.sent,
            received_bytes: figures.received,
            cpu_ms: figures.cpu_us as f64 / 1e3,
        }
    }

    /// Returns the figures of a host that has reported on so many published rumors.
    pub fn of_report(name: &str, Tally { figures, ages, clock_error_us, .. }: &Tally, published: u64) -> Self {
        let settled = figures.delivered + figures.lost + figures.unread;
        Self {
            delivered: Some(figures.delivered),
            lost: Some(figures.lost),
            unread: Some(figures.unread),
            missing: Some(published.saturating_sub(settled)),
            copies: (figures.new > 0).then(|| (figures.new + figures.known) as f64 / figures.new as f64),
            age_us: Some(ages.distribution()),
            clock_error_us: Some(*clock_error_us),
            ..Self::of_publisher(name, figures)
        }
    }

    /// Returns how many published rumors did not arrive at this host.
    pub fn failures(&self) -> u64 {
        [self.lost, self.unread, self.missing].into_iter().flatten().sum()
    }

    fn p99(&self) -> u64 {
        self.age_us.as_ref().map_or(0, |age| age.p99)
    }
}

impl Hosts {
    /// Returns how many deliveries are missing at all hosts together. A delivery is missing if the rumor neither
    /// arrived at a host nor was reported as lost there.
    pub fn missing(&self) -> u64 {
        self.hosts.iter().filter_map(|host| host.missing).sum()
    }

    /// Returns the average and the highest number of bytes that a host has sent, and the same for received bytes.
    pub fn traffic(&self) -> [(u64, u64); 2] {
        let of = |bytes: fn(&Host) -> u64| {
            let (sum, most) = (self.hosts.iter().map(bytes).sum::<u64>(), self.hosts.iter().map(bytes).max());
            (sum / self.hosts.len().max(1) as u64, most.unwrap_or_default())
        };
        [of(|host| host.sent_bytes), of(|host| host.received_bytes)]
    }

    /// Returns a table of the worst hosts, followed by the agents that have not reported. The worst hosts are those
    /// that lost the most rumors, and among equal ones those with the highest p99 age.
    pub fn text(&self, paint: Paint) -> String {
        let mut worst: Vec<&Host> = self.hosts.iter().filter(|host| host.delivered.is_some()).collect();
        let all = worst.len();
        worst.sort_by_key(|host| std::cmp::Reverse((host.failures(), host.p99())));
        worst.truncate(WORST_MAX);
        let title = if all > WORST_MAX { "worst hosts" } else { "host" };
        let mut table = Table::new(&[title, ">not arrived", ">p50", ">p99", ">p99.9", ">sent", ">received", ">CPU"]);
        for host in worst {
            let age = |of: fn(&Distribution) -> u64| {
                Cell::from(
                    host.age_us.as_ref().filter(|age| age.count > 0).map_or("-".to_owned(), |age| micros(of(age))),
                )
            };
            let failures = Cell::new(if host.failures() > 0 { BAD } else { PLAIN }, host.failures().to_string());
            let cpu = micros((host.cpu_ms * 1e3) as u64);
            table.row([
                Cell::from(host.name.clone()),
                failures,
                age(|age| age.p50),
                age(|age| age.p99),
                age(|age| age.p999),
                bytes(host.sent_bytes).into(),
                bytes(host.received_bytes).into(),
                cpu.into(),
            ]);
        }
        let mut text = if all == 0 { String::new() } else { format!("\n{}", table.render(paint)) };
        text += &self.held_back_by.text(paint);
        if !self.silent.is_empty() {
            let title = format!("{} without a report:", self.silent.len());
            text += &format!("\n{}\n", paint.paint(BOLD, &title));
        }
        for silent in self.silent.iter().take(SILENT_MAX) {
            text += &format!("  {}: {}\n", paint.paint(BAD, &silent.name), silent.why);
        }
        if self.silent.len() > SILENT_MAX {
            text += &format!("  and {} more, which --json lists\n", self.silent.len() - SILENT_MAX);
        }
        text
    }
}
