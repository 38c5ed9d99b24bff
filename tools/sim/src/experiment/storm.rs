//! Measures a storm of rumors: all nodes publish at once while other nodes join and leave.
//!
//! All nodes publish their rumors at the same instant. Meanwhile other nodes, the *guests*, join and leave without
//! publishing anything. The experiment has three parts, each in its own cluster: only the rumors (*storm*), only the
//! guests (*churn*), and both. The results show whether these statements are true:
//!
//! - Every rumor is delivered to every node, or reported as lost at that node.
//! - No node exceeds its limit on bytes per second by more than the burst that the limit allows.
//! - No living member is suspected.
//! - Rumors do not hinder the membership, and the membership does not hinder rumors. This is seen by comparing the
//!   three parts.

use std::collections::BTreeSet;

use bruit::{BootId, Class, Event, Instant, Order, Params, Phase, Profile, Publication, Span, Topic};

use super::distribution::Distribution;
use super::known_changes::{KnownChanges, SpreadingChange};
use super::runs::{Runs, trace_of};
use super::timeline::{Moment, Timeline};
use super::{Base, Memory, Retained, SetupError, check_range, millis};
use crate::inserted::Inserted;
use crate::{HostId, Observer, Passing, Spec, World};

/// The interval of virtual time at which the experiment checks whether all rumors have arrived.
const CHECK_EVERY: Span = Span::millis(100);
/// The interval of virtual time at which progress is reported. It is short, because the simulation of 100 ms can take
/// minutes if all nodes of a large cluster have rumors to send.
const REPORT_EVERY: Span = Span::millis(5);
/// The time for which the simulation continues after the end of a part in which nodes join and leave. A join or
/// departure that fewer than 99 % of the nodes know by then counts as unknown.
const KNOWN_WITHIN: Span = Span::secs(5);

/// The parameters of the experiment, which measures a storm of rumors.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The nodes that publish and stay, their configuration and their links.
    pub base: Base,
    /// The number of rumors that each node publishes.
    pub rumors: u32,
    /// The payload of each rumor, in bytes.
    pub payload: u32,
    /// The priority class of the rumors, such as urgent or normal.
    pub class: Class,
    /// The number of rumors that a node retains.
    pub retained: u32,
    /// The number of guests that join per second. As many leave. Guests are nodes that publish nothing. With 0, only
    /// the part without guests runs.
    pub rate: f64,
    /// The time for which guests join and leave.
    pub watch: Span,
    /// The longest time that each part of the experiment may take.
    pub limit: Span,
    /// The number of runs, and the random seed of the first run.
    pub runs: Runs,
}

impl Setup {
    /// Returns a setup of one run with 1,000 nodes. Each publishes 100 urgent rumors of 64 bytes, and retains up to
    /// 16,384 rumors of all nodes. For 10 s, five other nodes join and five leave per second.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self {
            base: Base::new(1_000, profile),
            rumors: 100,
            payload: 64,
            class: Class::Urgent,
            retained: 16_384,
            rate: 5.0,
            watch: Span::secs(10),
            limit: Span::secs(120),
            runs: Runs { count: 1, seed: 1 },
        }
    }

    /// Returns how many nodes join in total during a part in which nodes join and leave. The same number leaves.
    fn changes(&self) -> u32 {
        (self.rate * self.watch.as_micros() as f64 / 1e6).ceil() as u32
    }

    /// Returns how many rumors each node must receive, if no node refuses to publish.
    fn expected_per_node(&self) -> u64 {
        u64::from(self.rumors) * u64::from(self.base.nodes - 1)
    }

    /// Checks the setup. Returns the parameters of the nodes.
    fn check(&self) -> Result<Params, SetupError> {
        self.base.check_watched(10, self.runs, self.watch)?;
        check_range("rumors", self.rumors, 1..=10_000)?;
        check_range("retained", self.retained, 64..=1 << 20)?;
        check_range("rate", self.rate, 0.0..=1_000.0)?;
        let retained = Retained {
            origins: self.base.nodes,
            // The rumors of one node may arrive in any order, so the window must have room for all of them.
            window: self.rumors.next_multiple_of(64),
            rumors: self.retained,
            bytes: self.retained.saturating_mul(self.payload.max(64)),
        };
        Ok(self.base.publishing(2 * self.changes() + 64, retained)?)
    }
}

/// A part of the experiment. Each part runs in its own cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// All nodes publish rumors.
    Storm,
    /// Nodes that publish nothing join and leave.
    Churn,
    /// All nodes publish rumors while other nodes join and leave.
    Both,
}

impl Part {
    /// All parts of the experiment, in the order in which they run.
    pub const ALL: [Self; 3] = [Self::Storm, Self::Churn, Self::Both];

    /// Returns the name of this part of the experiment for printed reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Storm => "storm",
            Self::Churn => "churn",
            Self::Both => "storm and churn",
        }
    }

    /// Returns whether nodes publish rumors in this part of the experiment.
    #[must_use]
    pub const fn publishes(self) -> bool {
        matches!(self, Self::Storm | Self::Both)
    }

    /// Returns whether other nodes join and leave in this part of the experiment.
    const fn churns(self) -> bool {
        matches!(self, Self::Churn | Self::Both)
    }
}

/// The results of one part, over all runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The part of the experiment.
    pub part: Part,
    /// Deliveries of rumors: each rumor counts once for every node that received it.
    pub delivered: u64,
    /// Reports of lost rumors: each rumor counts once for every node that reported it as lost.
    pub lost: u64,
    /// Rumors that were neither delivered nor reported as lost by the end. Each counts once for every node that lacks
    /// it.
    pub missing: u64,
    /// The number of rumors that a node refused to publish.
    pub refused: u64,
    /// Milliseconds from the publication until every rumor was delivered or reported as lost.
    pub over_ms: Distribution,
    /// Bytes of UDP payload sent per node until every rumor was delivered or reported as lost. In the part without
    /// rumors, the bytes sent while guests joined and left.
    pub bytes_per_node: Distribution,
    /// The most that any node sent beyond its limit on bytes per second, given as a time. For example, 100 ms means
    /// that the node had already sent the bytes that the limit allows for the next 100 ms. Up to 200 ms are permitted.
    pub ahead_ms: Distribution,
    /// The number of times that a node suspected one of the publishing nodes, or considered it dead. These nodes never
    /// leave.
    pub suspicions: u64,
    /// Two times in milliseconds: from the start of a joining node until 99 % of the nodes knew that it had joined, and
    /// from a departure until 99 % knew of it.
    pub known_ms: [Distribution; 2],
    /// The number of joins and departures that fewer than 99 % of the nodes knew at the end.
    pub unknown: u64,
    /// The share of all rumors that has been delivered, over time.
    pub course: Vec<Moment>,
}

/// The results of all parts.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// One row for each part that ran.
    pub rows: Vec<Row>,
    /// The memory that the nodes allocate.
    pub memory: Memory,
    /// A hash over all datagrams that were sent in the experiment. Equal hashes mean identical executions.
    pub trace_hash: u64,
}

/// The number of bytes that a node has sent beyond its limit on bytes per second. It grows with each datagram, and
/// shrinks at the rate of the limit.
#[derive(Clone, Copy, Debug, Default)]
struct ByteDebt {
    bytes: f64,
    /// The time at which `bytes` was computed.
    at: Instant,
    /// The highest value of `bytes` so far.
    most: f64,
}

impl ByteDebt {
    /// Adds a datagram of `bytes` bytes.
    fn sent(&mut self, at: Instant, bytes: usize, per_second: f64) {
        let allowed = at.since(self.at).as_nanos() as f64 / 1e9 * per_second;
        self.bytes = (self.bytes - allowed).max(0.0) + bytes as f64;
        (self.at, self.most) = (at, self.most.max(self.bytes));
    }
}

/// An observer that counts rumors, suspicions and bytes, and notes when nodes learn of joins and departures.
#[derive(Debug, Default)]
struct StormWatch {
    known: KnownChanges,
    /// The number of nodes that publish. These are the first hosts.
    nodes: usize,
    /// The boot ids of the nodes that publish, which stay until the end.
    staying: BTreeSet<BootId>,
    delivered: u64,
    lost: u64,
    /// The time of the last delivery or report of a lost rumor.
    last_at: Instant,
    suspicions: u64,
    /// The number of bytes that each publishing node has sent beyond its limit.
    ahead: Vec<ByteDebt>,
    bytes_per_second: f64,
}

impl Observer for StormWatch {
    fn sent(&mut self, passing: &Passing<'_>) {
        if let Some(ahead) = self.ahead.get_mut(passing.from.index()) {
            ahead.sent(passing.at, passing.bytes.len(), self.bytes_per_second);
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        // Ignore the events of the nodes that join and leave (guests). Only the first hosts stay.
        if host.index() >= self.nodes {
            return;
        }
        self.known.event(at, host, event);
        if let Event::Suspected(member) | Event::Failed(member) = event {
            self.suspicions += u64::from(self.staying.contains(&member.boot));
        }
        if let Event::Rumor(_) = event {
            self.delivered += 1;
            self.last_at = at;
        } else if let Event::RumorsLost { from, to, .. } = event {
            self.lost += to - from + 1;
            self.last_at = at;
        }
    }
}

/// The progress of one part of one run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Far {
    /// The part of the experiment.
    pub part: Part,
    /// The seed of the run.
    pub seed: u64,
    /// The virtual time since the part began.
    pub passed: Span,
    /// The virtual time after which the part ends at the latest.
    pub limit: Span,
    /// The share of all rumors that has been delivered, 0 to 1; 0 if the nodes publish nothing.
    pub delivered: f64,
    /// The share of all rumors that has been reported as lost.
    pub lost: f64,
}

/// A function that reports progress. Several threads call it.
pub type Progress<'a> = &'a (dyn Fn(Far) + Sync);

/// Measures a storm of rumors.
///
/// # Errors
/// If the setup is not valid.
pub fn run(setup: &Setup, progress: Progress<'_>) -> Result<Report, SetupError> {
    let params = setup.check()?;
    let parts: &[Part] = if setup.rate > 0.0 { &Part::ALL } else { &[Part::Storm] };
    let (memory, need) = (setup.base.memory(&params), setup.base.memory_need(&params)?);
    let (mut rows, mut traces) = (Vec::new(), Vec::new());
    for part in parts {
        let played = setup.runs.try_play(need, &|_, _| (), |seed| play(setup, *part, &params, seed, progress))?;
        traces.extend(played.iter().map(|p| p.trace));
        rows.push(row(*part, &played));
    }
    Ok(Report { rows, memory, trace_hash: trace_of(traces) })
}

/// The results of one part of one run.
struct RunResult {
    expected_deliveries: u64,
    delivered: u64,
    lost: u64,
    refused: u64,
    over_ms: Option<f64>,
    bytes_per_node: f64,
    ahead_ms: f64,
    suspicions: u64,
    /// The times of [`KnownChanges::times_ms`] for joins and departures.
    known_ms: [Vec<Option<f64>>; 2],
    course: Timeline,
    trace: u64,
}

/// Summarizes the runs of one part.
fn row(part: Part, played: &[RunResult]) -> Row {
    let sum = |of: fn(&RunResult) -> u64| played.iter().map(of).sum::<u64>();
    let known = |which: usize| played.iter().flat_map(|p| &p.known_ms[which]).copied().collect::<Vec<_>>();
    let known = [known(0), known(1)];
    let (delivered, lost) = (sum(|p| p.delivered), sum(|p| p.lost));
    Row {
        part,
        delivered,
        lost,
        missing: sum(|p| p.expected_deliveries).saturating_sub(delivered + lost),
        refused: sum(|p| p.refused),
        over_ms: played.iter().filter_map(|p| p.over_ms).collect(),
        bytes_per_node: played.iter().map(|p| p.bytes_per_node).collect(),
        ahead_ms: played.iter().map(|p| p.ahead_ms).collect(),
        suspicions: sum(|p| p.suspicions),
        unknown: known.iter().flatten().filter(|time| time.is_none()).count() as u64,
        known_ms: known.map(|times| times.into_iter().flatten().collect()),
        course: Timeline::over(&played.iter().map(|p| &p.course).collect::<Vec<_>>()),
    }
}

/// The simulated cluster during one part of the experiment.
struct StormCluster<'a> {
    setup: &'a Setup,
    part: Part,
    world: World<StormWatch>,
    params: &'a Params,
    nodes: Vec<HostId>,
    /// The guests (nodes that join and leave, and publish nothing) that have not left yet.
    guests: Vec<HostId>,
    begin: Instant,
    /// The number of expected deliveries: each rumor counts once for every node that must receive it. 0 until the nodes
    /// have published.
    expected_deliveries: u64,
    /// The number of guests (nodes that join and leave, and publish nothing) that have joined so far.
    guests_joined: u32,
    /// The share of all rumors that has been delivered, over time.
    course: Timeline,
}

fn play(
    setup: &Setup,
    part: Part,
    params: &Params,
    seed: u64,
    progress: Progress<'_>,
) -> Result<RunResult, SetupError> {
    let mut cluster = StormCluster::create(setup, part, params, seed)?;
    let before = cluster.world.tally().bytes;
    let refused = if part.publishes() { cluster.publish() } else { 0 };
    let changes = if part.churns() { setup.changes() } else { 0 };
    let gap = Span::nanos((1e9 / setup.rate.max(1e-3)) as u64);
    let (mut sent, mut next) = (None, cluster.draw_change_time(gap));
    while cluster.world.now().since(cluster.begin) < setup.limit
        && !(cluster.is_over() && cluster.guests_joined == changes)
    {
        if cluster.guests_joined < changes && cluster.world.now() >= next {
            cluster.change_guests()?;
            next = cluster.draw_change_time(gap);
        }
        let until_next = next.since(cluster.world.now());
        cluster.run(if cluster.guests_joined < changes { until_next.min(CHECK_EVERY) } else { CHECK_EVERY }, progress);
        if part.publishes() && cluster.is_over() && sent.is_none() {
            sent = Some(cluster.world.tally().bytes - before);
        }
    }
    let over_ms =
        (part.publishes() && cluster.is_over()).then(|| millis(cluster.world.observer.last_at.since(cluster.begin)));
    let sent = sent.unwrap_or(cluster.world.tally().bytes - before);
    if part.churns() {
        cluster.world.run_for(KNOWN_WITHIN);
    }
    Ok(cluster.into_result(refused, over_ms, sent))
}

impl<'a> StormCluster<'a> {
    fn create(setup: &'a Setup, part: Part, params: &'a Params, seed: u64) -> Result<Self, SetupError> {
        let changes = setup.changes();
        let mut world = setup.base.watched(seed, 2 * changes + 1, StormWatch::default());
        let guests = (0..changes).map(|n| Spec::new(&format!("g{n}"), params.clone()));
        let specs: Vec<_> = setup.base.specs(params).into_iter().chain(guests).collect();
        let mut nodes = world.form(&specs)?;
        world.run_for(Span::secs(20));
        let guests = nodes.split_off(setup.base.nodes as usize);
        for host in &nodes {
            world.subscribe(*host, None, Order::Arrival).expect("a subscription to all topics needs no room");
        }
        let staying = nodes.iter().filter_map(|host| world.node(*host)).map(|node| node.me().boot).inserted();
        let begin = world.now();
        world.observer = StormWatch {
            known: KnownChanges::default(),
            nodes: nodes.len(),
            staying,
            ahead: vec![ByteDebt { at: begin, ..ByteDebt::default() }; nodes.len()],
            bytes_per_second: f64::from(setup.base.config.bytes_per_second),
            ..StormWatch::default()
        };
        let course = Timeline::new(begin, CHECK_EVERY);
        Ok(Self { setup, part, world, params, nodes, guests, begin, expected_deliveries: 0, guests_joined: 0, course })
    }

    /// Lets all nodes publish all their rumors. Returns how many were refused.
    fn publish(&mut self) -> u64 {
        let payload = vec![7; self.setup.payload as usize];
        let publication = Publication { topic: Topic::new("storm"), class: self.setup.class, payload: &payload };
        let mut refused = 0;
        for host in &self.nodes {
            for _ in 0..self.setup.rumors {
                refused += u64::from(self.world.publish(*host, publication).is_err());
            }
        }
        let others = u64::from(self.setup.base.nodes - 1);
        self.expected_deliveries = u64::from(self.setup.base.nodes) * self.setup.expected_per_node() - refused * others;
        refused
    }

    /// Returns whether every node has received each rumor of the others, or has reported it as lost.
    fn is_over(&self) -> bool {
        self.world.observer.delivered + self.world.observer.lost >= self.expected_deliveries
    }

    /// Returns the share of the expected deliveries that have taken place.
    fn delivered_share(&self) -> f64 {
        self.world.observer.delivered as f64 / self.expected_deliveries.max(1) as f64
    }

    /// Runs the simulation for the length of `span`, and reports progress.
    fn run(&mut self, span: Span, progress: Progress<'_>) {
        let share = self.delivered_share();
        self.course.record_if_due(self.world.now(), || share);
        let end = self.world.now() + span;
        while self.world.now() < end {
            self.world.run_for(end.since(self.world.now()).min(REPORT_EVERY));
            progress(self.progress());
        }
    }

    /// Returns the progress of this part.
    fn progress(&self) -> Far {
        Far {
            part: self.part,
            seed: self.world.seed(),
            passed: self.world.now().since(self.begin),
            limit: self.setup.limit,
            delivered: self.delivered_share(),
            lost: self.world.observer.lost as f64 / self.expected_deliveries.max(1) as f64,
        }
    }

    /// Returns the time at which the next guest joins and another one leaves. There is one such change in each span of
    /// length `gap`, at a random moment. Changes at regular intervals could all fall into the same phase of the gossip
    /// rounds, which would distort the measured times.
    fn draw_change_time(&mut self, gap: Span) -> Instant {
        let within = self.world.rng().below((gap.as_micros() as u32).max(1));
        self.begin + gap * self.guests_joined + Span::micros(u64::from(within))
    }

    /// Starts one guest (a node that publishes nothing), which joins through a random node, and lets another guest
    /// leave.
    fn change_guests(&mut self) -> Result<(), SetupError> {
        let seed = self.world.rng().below(self.nodes.len() as u32) as usize;
        let seed = self.world.addr(self.nodes[seed]);
        let change = SpreadingChange::among(self.nodes.iter().copied(), self.world.now());
        self.guests_joined += 1;
        let newcomer =
            self.world.start(&Spec::new(&format!("c{}", self.guests_joined), self.params.clone()), &[seed])?;
        let boot = |world: &World<StormWatch>, host| world.node(host).map(|node| node.me().boot);
        let joins = boot(&self.world, newcomer);
        self.world.observer.known.joins.extend(joins.map(|boot| (boot, change.clone())));
        let Some(leaver) = self.guests.pop() else { return Ok(()) };
        let leaves = boot(&self.world, leaver);
        let is_in = self.world.node(leaver).is_some_and(|node| node.phase() == Phase::Joined);
        if is_in && self.world.leave(leaver).is_ok() {
            self.world.observer.known.leaves.extend(leaves.map(|boot| (boot, change)));
        }
        Ok(())
    }

    /// Ends this part, and returns its results.
    fn into_result(mut self, refused: u64, over_ms: Option<f64>, bytes: u64) -> RunResult {
        self.course.end(self.delivered_share());
        let watch = &self.world.observer;
        let most = watch.ahead.iter().map(|ahead| ahead.most).fold(0.0, f64::max);
        RunResult {
            expected_deliveries: self.expected_deliveries,
            delivered: watch.delivered,
            lost: watch.lost,
            refused,
            over_ms,
            bytes_per_node: bytes as f64 / f64::from(self.setup.base.nodes),
            ahead_ms: most / watch.bytes_per_second * 1e3,
            suspicions: watch.suspicions,
            known_ms: [KnownChanges::times_ms(&watch.known.joins), KnownChanges::times_ms(&watch.known.leaves)],
            course: self.course,
            trace: self.world.trace(),
        }
    }
}
