//! A cluster in which one update after the other spreads and nothing else happens, as in the models of epidemic
//! algorithms (Demers et al. 1987).
//!
//! All nodes know each other. They probe only once a day, and do not compare their data with that of other nodes. They
//! send updates in gossip rounds, and forward nothing at first receipt unless [`ClusterSetup::eager`] is set. Some
//! nodes may be dead. They die before the first update, but stay on the member lists of the others, which go on sending
//! to them.
//!
//! There are three kinds of updates:
//!
//! - A claim about a member. [`World::accuse`] accuses a node, which refutes with a higher incarnation. This refutation
//!   spreads.
//! - A rumor of the class normal. The living nodes publish in turn. No node requests a rumor that it has missed.
//! - A write of a key. It is always the same key. All nodes push the write, pull it or do both, in every round and
//!   without an end ([`Sends::Endless`]). In other clusters, nodes pull only if they know that their data differs.
//!
//! A round lasts a millisecond of virtual time, whatever the configuration says. Only the ratio of the latency to the
//! length of a round matters, and no probe is due in such a short time. If all rounds begin at the same moment, a node
//! must answer a pull with the updates that it had at the beginning of the round. So datagrams with the write are
//! delayed until all requests of the round have arrived. The network drops the announcements with which new nodes
//! introduce themselves.

use core::time::Duration;

use bruit::internals::SENDS_MAX;
use bruit::internals::wire::{Kind, MIN_MAX_DATAGRAM, Mode, Section, rumor_ids};
use bruit::{
    Class, Config, Event, Incarnation, Instant, Limits, MemberView, NodeId, Order, Params, Publication, Rule, RumorId,
    Sends, Span, Topic, Write,
};

use super::runs::MemoryNeed;
use super::{Base, SetupError};
use crate::passing::has_kind;
use crate::{Bounds, Death, Fate, HostId, Latency, Link, Observer, Passing, Spec, World};

/// The length of a gossip round.
const INTERVAL: Span = Span::millis(1);
/// The latency of a datagram if all rounds begin at the same moment. It is so short that each answer arrives long
/// before the next round.
const ROUNDS_LATENCY: Span = Span::micros(1);
/// The key whose writes spread through the cluster.
const KEY: &[u8] = b"news";
/// The number of rounds after which the spread of an update is given up.
const ROUNDS_MAX: u32 = 10_000;
/// A time that is longer than any experiment with this cluster.
const DAY: Duration = Duration::from_secs(86_400);
/// The number of rounds without a datagram after which an update counts as no longer spreading. A single round is not
/// enough: a node sends nothing if it happens to pick the peer from which it has received the update.
///
/// The pause also keeps successive rumors independent of each other. If rumors of one publisher follow each other
/// closely, nodes forward them in a different way.
const QUIET_ROUNDS: u32 = 12;

/// The moments at which the nodes of an experiment begin their gossip rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// All nodes begin their rounds at the same moments, and datagrams arrive almost at once. A node that receives an
    /// update in one round sends it in the next.
    Rounds,
    /// Each node begins its rounds at its own random moment. The rounds are shorter than the gossip interval in
    /// [`Base`], and the latency is shortened in proportion.
    Event,
}

impl Timing {
    /// Both ways of timing the gossip rounds.
    pub const ALL: [Self; 2] = [Self::Rounds, Self::Event];

    /// Returns the name by which the command line selects this way of timing the gossip rounds.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rounds => "rounds",
            Self::Event => "event",
        }
    }
}

/// The kind of the updates that spread, and how nodes send them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UpdateKind {
    /// A claim about a member, such as a refutation. Each node sends it as often as the field says.
    Claim(Sends),
    /// A rumor. Each node sends it until this rule makes the node stop. The second field is the number of nodes that
    /// may publish rumors.
    Rumor(Rule, u32),
    /// A write of a key. All nodes push it, pull it or do both in every round.
    Write(Mode),
}

/// The parameters of a cluster.
#[derive(Clone, Debug)]
pub(super) struct ClusterSetup {
    /// The number of nodes, their configuration and their links.
    pub base: Base,
    /// The number of dead nodes, which must be smaller than the number of all nodes. The nodes with the highest numbers
    /// are dead.
    pub dead: u32,
    pub timing: Timing,
    pub update: UpdateKind,
    /// Whether each node also forwards an update at first receipt, in addition to its rounds.
    pub eager: bool,
}

/// The spread of one update, from its source to the other nodes.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct SpreadRecord {
    /// The times at which nodes received the update, in rounds since the beginning, in ascending order. The first
    /// is that of the source, which is 0.
    pub receipts: Vec<f64>,
    /// The number of datagrams with the update.
    pub datagrams: u64,
    /// The bytes of UDP payload in all datagrams that contained the update.
    pub bytes: u64,
    /// The number of requests for updates (pulls) that nodes sent during the spread.
    pub requests: u64,
    /// The number of rounds for which the spread was observed.
    pub rounds: u32,
}

/// The simulated cluster.
pub(super) struct QuietCluster {
    pub world: World<SpreadWatch>,
    timing: Timing,
    /// The number of living nodes, which are the first ones in `hosts`.
    living: usize,
    update: UpdateKind,
    hosts: Vec<HostId>,
    /// The number of updates that have begun to spread so far.
    updates: usize,
}

impl ClusterSetup {
    /// Creates the cluster.
    pub fn create(&self, seed: u64) -> Result<QuietCluster, SetupError> {
        let nodes = self.base.nodes;
        let bounds = Bounds { hosts: nodes, events: 0, in_flight: 1 << 24, ..Bounds::default() };
        let mut world = World::watched(seed, bounds, SpreadWatch::new(nodes));
        let params = (0..nodes).map(|_| self.params(self.draw_phase(&mut world))).collect::<Result<Vec<_>, _>>()?;
        let specs: Vec<_> =
            (0..).zip(params).map(|(n, params): (u32, _)| Spec::new(&format!("n{n}"), params)).collect();
        world.network.set_all(Link { loss_permille: 1_000, ..Link::default() });
        let hosts = world.form(&specs)?;
        let living = (nodes - self.dead) as usize;
        hosts[living..].iter().for_each(|host| world.crash(*host, Death::Silent));
        self.prepare_writes(&mut world, &hosts[..living]);
        // Wait until the nodes have stopped announcing that they have joined, and no longer treat each other as new
        // members.
        world.run_for(INTERVAL * 64);
        world.network.set_all(self.link());
        for host in &hosts[..living] {
            world.subscribe(*host, None, Order::Arrival).expect("a subscription to all topics needs no room");
        }
        Ok(QuietCluster { world, timing: self.timing, living, update: self.update, hosts, updates: 0 })
    }

    /// Returns the memory that the cluster needs. The result decides how many clusters can be simulated at the same
    /// time.
    ///
    /// # Errors
    /// If the configuration contradicts itself, or if the cluster needs more memory than allowed.
    pub fn memory_need(&self) -> Result<MemoryNeed, SetupError> {
        self.base.memory_need(&self.params(Span::ZERO)?)
    }

    /// If the updates are writes, makes all nodes report the writes that they receive. If all rounds also begin at the
    /// same moment, delays the datagrams with a write, so that they arrive after all requests of the round.
    fn prepare_writes(&self, world: &mut World<SpreadWatch>, hosts: &[HostId]) {
        if !matches!(self.update, UpdateKind::Write(_)) {
            return;
        }
        hosts.iter().for_each(|host| world.watch(*host, KEY).expect("there is room for one watch"));
        if self.timing == Timing::Rounds {
            world.meddle(Some(Box::new(|passing| {
                let has_write = has_kind(passing.bytes, Kind::StatePage);
                if has_write { Fate::Delay(ROUNDS_LATENCY * 2) } else { Fate::Pass }
            })));
        }
    }

    /// Returns the delay with which a node begins its gossip rounds: 0 if all nodes begin them at the same moment,
    /// otherwise a random part of a round.
    fn draw_phase(&self, world: &mut World<SpreadWatch>) -> Span {
        match self.timing {
            Timing::Rounds => Span::ZERO,
            Timing::Event => Span::nanos(u64::from(world.rng().below(INTERVAL.as_nanos() as u32))),
        }
    }

    /// Returns the parameters of a node whose rounds begin later by `phase`.
    fn params(&self, phase: Span) -> Result<Params, SetupError> {
        let rule = self.base.config.rumor_rule;
        let (sends, rumor_rule, origins, state_mode) = match self.update {
            UpdateKind::Claim(sends) => (sends, rule, 1, Mode::Push),
            UpdateKind::Write(mode) => (Sends::Endless, rule, 1, mode),
            // Only the rule may decide when a node stops sending the rumor, so set the limit on sends as high as
            // possible.
            UpdateKind::Rumor(rule, origins) => (Sends::Times(SENDS_MAX), rule, origins, Mode::Push),
        };
        let config = Config {
            probe_interval: DAY,
            revive_interval: DAY,
            gossip_interval: Duration::from_nanos(INTERVAL.as_nanos()),
            gossip_phase: Some(Duration::from_nanos(phase.as_nanos())),
            sends,
            state_mode,
            rumor_rule,
            rumor_digests: false,
            // With `loud_suspicions` and without `quiet_after`, nodes send a refutation as often as `sends` says. The
            // other settings lift the limits on traffic, and keep nodes from comparing their data.
            loud_suspicions: true,
            quiet_after: 0,
            claims_per_second: u32::MAX,
            eager_per_second: if self.eager { u32::MAX } else { 0 },
            repair_per_second: 0,
            datagrams_per_second: u32::MAX,
            bytes_per_second: u32::MAX,
            ..self.base.config.clone()
        };
        // Small capacities let large clusters fit into the memory of the machine.
        let limits = Limits {
            profile_bytes: 64,
            outbox: 64,
            events: 16,
            origins,
            rumors: origins.max(64),
            rumor_bytes: 2 * MIN_MAX_DATAGRAM as u32,
            rumor_window: 64,
            state_owners: 2,
            state_keys: 16,
            state_bytes: 2 * MIN_MAX_DATAGRAM as u32,
            state_value: 8,
            watches: 1,
            ..Limits::for_members(self.base.nodes)
        };
        Ok(Params::new(&config, &limits)?.without_questions())
    }

    /// Returns the link between the nodes. The rounds of this cluster are shorter than the configured gossip interval,
    /// so all times are shortened in proportion. If all rounds begin at the same moment, the latency is
    /// [`ROUNDS_LATENCY`] instead.
    fn link(&self) -> Link {
        let link = self.base.link;
        let interval = Span::from(self.base.config.gossip_interval).as_nanos().max(1);
        let scaled = |span: Span| {
            Span::nanos((u128::from(span.as_nanos()) * u128::from(INTERVAL.as_nanos()) / u128::from(interval)) as u64)
        };
        let latency = match (self.timing, link.latency) {
            (Timing::Rounds, _) => Latency::Constant(ROUNDS_LATENCY),
            (Timing::Event, Latency::Constant(span)) => Latency::Constant(scaled(span)),
            (Timing::Event, Latency::Uniform(least, most)) => Latency::Uniform(scaled(least), scaled(most)),
            (Timing::Event, Latency::LogNormal { median, sigma_permille }) => {
                Latency::LogNormal { median: scaled(median), sigma_permille }
            }
        };
        Link { latency, reorder_by: scaled(link.reorder_by), ..link }
    }
}

impl QuietCluster {
    /// Starts the spread of an update. Runs the simulation until all living nodes have it, or until [`ROUNDS_MAX`]
    /// rounds have passed.
    pub fn spread_to_all(&mut self) -> SpreadRecord {
        let begin = self.start_update();
        let end = begin + INTERVAL * ROUNDS_MAX;
        while self.world.observer.receipts.len() < self.living && self.world.now() < end && self.world.step() {}
        self.record_since(begin)
    }

    /// Starts the spread of an update. Runs the simulation until no node sends it any more.
    pub fn spread_until_quiet(&mut self) -> SpreadRecord {
        let begin = self.start_update();
        let mut datagrams = None;
        while datagrams != Some(self.world.observer.datagrams) {
            datagrams = Some(self.world.observer.datagrams);
            self.world.run_for(INTERVAL * QUIET_ROUNDS);
        }
        self.record_since(begin)
    }

    /// Creates an update, and returns its time. This is a moment between two rounds if all nodes begin their rounds
    /// together, and a random moment otherwise. Rumors come from the living nodes in turn, all other updates from the
    /// first node.
    fn start_update(&mut self) -> Instant {
        let wait = match self.timing {
            // Wait until the middle between two rounds. Wait for at least one round, because datagrams of the last one
            // may still be under way.
            Timing::Rounds => {
                let half = INTERVAL / 2;
                let since_round = self.world.now().as_nanos() % INTERVAL.as_nanos();
                INTERVAL + half + INTERVAL.saturating_sub(Span::nanos(since_round))
            }
            Timing::Event => Span::nanos(u64::from(self.world.rng().below(INTERVAL.as_nanos() as u32))),
        };
        self.world.run_for(wait);
        let source = self.hosts[self.updates % self.living];
        self.updates += 1;
        match self.update {
            UpdateKind::Claim(_) => self.accuse(),
            UpdateKind::Rumor(..) => self.publish(source),
            UpdateKind::Write(_) => self.write(),
        }
        self.world.now()
    }

    /// Makes a refutation spread: sends the first node an accusation in the name of the second, which the first node
    /// refutes.
    fn accuse(&mut self) {
        let [accused, accuser] = [self.hosts[0], self.hosts[1]];
        let incarnation = self.world.accuse(accuser, accused);
        let incarnation = incarnation.expect("a member with incarnations left is accused by another");
        self.world.observer.observe(UpdateId::Claim(self.world.id(accused), incarnation), None);
    }

    /// Lets a node publish a rumor.
    fn publish(&mut self, source: HostId) {
        let publication = Publication { topic: Topic::new("news"), class: Class::Normal, payload: &[] };
        let id = self.world.publish(source, publication).expect("a member with room for its origin publishes");
        let now = self.world.now();
        self.world.observer.observe(UpdateId::Rumor(id), Some((source, now)));
    }

    /// Lets the first node write the key.
    fn write(&mut self) {
        let host = self.hosts[0];
        let write = Write { key: KEY, value: Some(&[0; 8]), class: Class::Normal, durable: false, ttl: None };
        self.world.write(host, write).expect("a member with room for its key writes");
        let now = self.world.now();
        let held = self.world.node(host).and_then(|node| node.next_state_from(now, 0));
        let (_, held) = held.expect("the node holds the key that it has written");
        self.world.observer.observe(UpdateId::Write(held.owner, held.version), Some((host, now)));
    }

    /// Returns the record of the spread that began at `begin`.
    fn record_since(&self, begin: Instant) -> SpreadRecord {
        let watch = &self.world.observer;
        let after = |at: &Instant| match self.timing {
            Timing::Rounds => at.since(begin).as_nanos().div_ceil(INTERVAL.as_nanos()) as f64,
            Timing::Event => at.since(begin).as_nanos() as f64 / INTERVAL.as_nanos() as f64,
        };
        assert_eq!(self.world.tally().overflowed, 0, "seed {}: Bounds::in_flight is too small", self.world.seed());
        let receipts = watch.receipts.iter().map(after).collect();
        let rounds = self.world.now().since(begin).as_nanos() / INTERVAL.as_nanos();
        let (datagrams, bytes, requests) = (watch.datagrams, watch.bytes, watch.requests);
        SpreadRecord { receipts, datagrams, bytes, requests, rounds: rounds as u32 }
    }
}

/// Identifies the update that is spreading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UpdateId {
    /// The claim about the member with this id, at this incarnation.
    Claim(NodeId, Incarnation),
    Rumor(RumorId),
    /// The write with this version, by the node with this id.
    Write(NodeId, u64),
}

impl UpdateId {
    /// Returns whether a section of a datagram contains the update.
    fn is_in(self, section: Section<'_>) -> bool {
        match self {
            Self::Claim(subject, at) => {
                let claims = if let Section::Claims(claims) = section { claims } else { &[] };
                claims.iter().any(|raw| raw.get().is_some_and(|c| (c.subject, c.incarnation) == (subject, at)))
            }
            Self::Rumor(id) => {
                let rumors = if let Section::Rumors(rumors) = section { Some(rumors) } else { None };
                rumors.into_iter().flat_map(rumor_ids).any(|sent| sent == id)
            }
            Self::Write(owner, version) => {
                let page = if let Section::StatePage(page) = section { Some(page) } else { None };
                let page = page.filter(|page| page.head().owner == owner);
                page.is_some_and(|page| page.entries().any(|entry| entry.draft.version == version))
            }
        }
    }
}

/// An observer that notes when nodes receive the update, and counts the datagrams with it.
#[derive(Debug)]
pub(super) struct SpreadWatch {
    update: Option<UpdateId>,
    /// Whether each node has the update, by host index.
    informed: Vec<bool>,
    /// The times at which nodes received the update.
    receipts: Vec<Instant>,
    /// The number of datagrams with the update.
    datagrams: u64,
    /// The bytes of UDP payload in all datagrams that contained the update.
    bytes: u64,
    /// The number of requests for updates.
    requests: u64,
}

impl SpreadWatch {
    fn new(nodes: u32) -> Self {
        Self {
            update: None,
            informed: vec![false; nodes as usize],
            receipts: Vec::new(),
            datagrams: 0,
            bytes: 0,
            requests: 0,
        }
    }

    /// Begins to observe a new update. `source` is the node that already has the update, and the time at which it got
    /// it. `None` if no node has it yet.
    fn observe(&mut self, update: UpdateId, source: Option<(HostId, Instant)>) {
        self.update = Some(update);
        self.informed.fill(false);
        self.receipts.clear();
        (self.datagrams, self.bytes, self.requests) = (0, 0, 0);
        source.into_iter().for_each(|(host, at)| self.note_receipt(at, host));
    }

    /// Notes that a node has the update, unless it already had it.
    fn note_receipt(&mut self, at: Instant, host: HostId) {
        if !std::mem::replace(&mut self.informed[host.index()], true) {
            self.receipts.push(at);
        }
    }
}

impl Observer for SpreadWatch {
    const CHANGES: bool = true;

    fn sent(&mut self, passing: &Passing<'_>) {
        let Some(update) = self.update else { return };
        // Nodes do not probe in this cluster, so each ping is a request for updates.
        self.requests += u64::from(has_kind(passing.bytes, Kind::Ping));
        let sections = passing.sections().into_iter().flatten();
        if sections.into_iter().any(|section| update.is_in(section)) {
            self.datagrams += 1;
            self.bytes += passing.bytes.len() as u64;
        }
    }

    fn event(&mut self, at: Instant, host: HostId, event: &Event) {
        let received = match event {
            Event::Rumor(rumor) => Some(UpdateId::Rumor(rumor.id)),
            Event::Changed(changed) => Some(UpdateId::Write(changed.owner, changed.version)),
            _ => None,
        };
        if received.is_some() && received == self.update {
            self.note_receipt(at, host);
        }
    }

    fn changed(&mut self, at: Instant, host: HostId, _slot: u32, member: Option<&MemberView<'_>>) {
        if member.is_some_and(|m| self.update == Some(UpdateId::Claim(m.id, m.incarnation))) {
            self.note_receipt(at, host);
        }
    }
}
