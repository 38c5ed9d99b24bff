//! Runs a few real nodes on a bare network, and fails if one of their calls allocates memory. The nodes start, stop and
//! pause at random.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bruit::internals::Rng;
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{Datagram, Kind, Sections};
use bruit::{
    BootId, Config, DropReason, Event, FastSuspicion, Identity, Incarnation, Input, Instant, Limits, Mode, Node,
    NodeId, Order, Params, Phase, Profile, Refusal, Span, Voters,
};

use super::forge::Party;
use crate::common::allocations::counted;
use crate::common::bare::{BareNetwork, Driver, Letter};
use crate::common::cast::{Actor, LABEL};
use crate::common::params::{identity, params_with, smallest_limits};

/// The number of real nodes. Two of them have the same name.
pub const HOSTS: usize = 9;
/// The number of members that do not run and are only mentioned in forged datagrams.
const GHOSTS: usize = 30;
const QUEUE_MAX: usize = 4_096;
/// The maximum length in bytes of the datagrams that some of the hosts send. The other hosts send shorter ones.
const DATAGRAM: usize = 2_000;
/// The maximum length in bytes of the datagrams that can reach every second host. The network drops longer ones.
const NARROW: usize = 1_400;
/// The length in bytes of the longest rumor. Only hosts that send long datagrams publish such a rumor.
pub const LONG_RUMOR: usize = 1_600;
const LATENCY: Span = Span::micros(300);

/// The simulated network with all hosts.
pub struct Hosts {
    pub net: BareNetwork,
    pub dice: Rng,
    /// Until these times the hosts are paused: their nodes receive neither datagrams nor timers.
    deaf_until: [Instant; HOSTS],
    /// Until these times the hosts do not take datagrams and events from their nodes, although they should.
    idle_until: [Instant; HOSTS],
    /// All nodes that forged datagrams can mention: first the real ones, then the members that do not run.
    pub parties: Vec<Party>,
    /// The fast suspicion of all nodes, if they have it.
    fast: Option<FastSuspicion>,
    /// The number of inputs that all nodes have received.
    pub inputs: u64,
    /// How often each kind of event, fault, command and dropped datagram has occurred, by its description.
    pub seen: BTreeMap<String, u64>,
}

/// Whether a host sends long datagrams.
pub const fn is_long(host: usize) -> bool {
    host % 4 == 1
}

/// Returns the parameters of a host. Half of the hosts both push and pull changes of the replicated state. The others
/// do only one of the two.
fn params(host: usize) -> Params {
    // The limits are so small that the test reaches each of them.
    let limits = Limits {
        members: 16,
        text_bytes: 24,
        suspects: 2,
        relays: 2,
        seeds: 4,
        book: 4,
        origins: 3,
        rumor_bytes: if is_long(host) { 6_000 } else { 2_400 },
        rumor_payload: if is_long(host) { LONG_RUMOR as u32 } else { 64 },
        topics: 2,
        state_owners: 12,
        state_keys: if is_long(host) { 16 } else { 128 },
        state_bytes: 8_000,
        state_value: 64,
        watches: 2,
        averages: 2,
        ..smallest_limits()
    };
    // The rates are so low that the nodes sometimes exceed them. The retention times are so short that they end during
    // the test.
    let config = Config {
        eager_per_second: 100,
        strangers_per_second: 100,
        repair_per_second: 100,
        datagrams_per_second: 400,
        bytes_per_second: 400_000,
        down_retention: std::time::Duration::from_secs(10),
        tombstone_retention: std::time::Duration::from_secs(3),
        state_mode: [Mode::PushPull, Mode::Pull, Mode::PushPull, Mode::Push][host % 4],
        max_datagram: if is_long(host) { DATAGRAM as u32 } else { 1_200 },
        ..Config::new(Profile::Local)
    };
    let params = params_with(&config, &limits);
    let voters = Voters::new(5).expect("not 0");
    params.with_fence(voters, std::time::Duration::from_secs(1)).expect("longer than a probe interval")
}

fn addr_of(host: usize, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host as u8], port))
}

impl Driver for Hosts {
    fn net(&mut self) -> &mut BareNetwork {
        &mut self.net
    }

    /// Fails if the node allocates memory.
    fn call<T>(&mut self, host: usize, method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let (tally, result) = counted(|| self.net.call(host, method, call));
        assert_eq!(tally.allocations, 0, "{method} allocated at {:?}, after {} inputs", self.net.now, self.inputs);
        result
    }

    fn carries(&mut self, host: usize, letter: &Letter) -> bool {
        let datagram = Datagram::parse(&letter.bytes).expect("a header of a node");
        self.parties[host].counter = datagram.header.counter;
        for section in Sections::check(datagram.body()).expect("the sections of a node").extensions() {
            self.saw(format!("sent {}", ExtensionKind::from_code(section.code).expect("a known kind").name()));
        }
        if letter.bytes.len() > NARROW && self.is_narrow(letter.to) {
            self.drop_too_long(host, letter.to);
            return false;
        }
        self.net.flying.len() < QUEUE_MAX && self.dice.below(50) > 0
    }

    /// Reads everything that a program can read from its node.
    fn read(&mut self, host: usize) {
        // Sometimes leave the events in the node, so that its queue overflows.
        if self.dice.below(200) == 0 {
            return;
        }
        while let Some(event) = self.call(host, "poll_event", |node, _| node.poll_event()) {
            self.call(host, "reading an event", |node, now| match &event {
                Event::Changed(changed) => node.state_at(now, changed).is_some(),
                Event::Rumor(rumor) => node.rumor(rumor).is_some() | node.retained(now, rumor.id).is_some(),
                _ => false,
            });
            self.saw(format!("event {}", event.name()));
        }
        while let Some(notice) = self.call(host, "poll_notice", |node, _| node.poll_notice()) {
            self.saw(format!("notice {}", notice.name()));
        }
        self.call(host, "reading", |node, now| {
            let changed = (0..64).take_while(|_| node.poll_changed().is_some()).count();
            let keys = (0..64).filter(|place| node.next_state_from(now, *place).is_some()).count();
            let shared = node.shared(b"hits").iter().count() + node.shared_elements(b"tags").count();
            changed + keys + shared + node.members().count() + node.usage().len() + node.counters().named().count()
        });
    }
}

impl Hosts {
    pub fn new(seed: u64) -> Self {
        Self::with(seed, None)
    }

    pub fn with(seed: u64, fast: Option<FastSuspicion>) -> Self {
        let (mut dice, now) = (Rng::from_seed(seed), Instant::from_nanos(1_000_000_000));
        // The last two hosts have the same name.
        let real = (0..HOSTS).map(|i| (format!("host-{}", i.min(HOSTS - 2)), addr_of(i, 4_000)));
        let ghosts = (0..GHOSTS).map(|i| (format!("ghost-{i}"), addr_of(100 + i, 4_000)));
        let party = |(name, addr): (String, _)| {
            let actor = Actor { name: name.leak(), boot: BootId::from_u64(dice.next_u64()), addr };
            Party { actor, incarnation: Incarnation::FIRST, counter: 0 }
        };
        let mut all = Self {
            net: BareNetwork::new(now),
            parties: real.chain(ghosts).map(party).collect(),
            dice,
            deaf_until: [now; HOSTS],
            idle_until: [now; HOSTS],
            fast,
            inputs: 0,
            seen: BTreeMap::new(),
        };
        all.start(0, &[]);
        for host in 1..HOSTS - 1 {
            all.start(host, &[addr_of(0, 4_000), addr_of(1, 4_000)]);
        }
        all
    }

    pub fn saw(&mut self, what: impl Into<String>) {
        *self.seen.entry(what.into()).or_default() += 1;
    }

    pub fn is_up(&self, host: usize) -> bool {
        self.net.nodes.get(host).is_some()
    }

    pub fn any_host(&mut self) -> usize {
        self.dice.below(HOSTS as u32) as usize
    }

    /// Starts a node on a host that has none, with a new boot id.
    pub fn start(&mut self, host: usize, seeds: &[SocketAddr]) {
        let boot = BootId::from_u64(self.dice.next_u64());
        let Actor { name, addr, .. } = self.parties[host].actor;
        let identity = Identity { zone: "z", tags: &[("role", "db")], ..identity(name, LABEL, addr, boot) };
        let params = match self.fast {
            Some(fast) => params(host).with_fast_suspicion(fast).expect("in range"),
            None => params(host),
        };
        let node = Node::new(params, &identity, self.dice.next_u64(), self.net.now).expect("a usable identity");
        self.net.nodes.insert(host, node);
        (self.deaf_until[host], self.idle_until[host]) = (self.net.now, self.net.now);
        (self.parties[host].actor.boot, self.parties[host].counter) = (boot, 0);
        self.give(host, Input::Join(seeds)).expect("the first join of a node");
        let order = if host.is_multiple_of(2) { Order::Arrival } else { Order::Origin };
        self.give(host, Input::Subscribe { topic: None, order }).expect("whoever wants all needs no place");
        self.attend(host);
    }

    /// Starts a node again on a host that has none, sometimes at another port.
    pub fn restart(&mut self, host: usize) {
        if self.dice.below(4) == 0 {
            let port = 4_000 + self.dice.below(50) as u16;
            self.parties[host].actor.addr = addr_of(host, port);
            self.saw("restarts on another address");
        }
        let seeds = [self.any_host(), self.any_host()].map(|seed| self.parties[seed].actor.addr);
        self.start(host, &seeds);
        self.saw("restarts");
    }

    /// Stops a node at once, without an announcement to the other members.
    pub fn kill(&mut self, host: usize) {
        if let Some(node) = self.net.nodes.remove(host) {
            self.keep_counts(&node);
        }
    }

    /// Pauses a host for a while: its node receives neither datagrams nor timers.
    pub fn pause(&mut self, host: usize, span: Span) {
        self.deaf_until[host] = self.net.now + span;
    }

    /// Makes a host leave the datagrams and events of its node untouched for a while, although it should take them.
    pub fn idle(&mut self, host: usize, span: Span) {
        self.idle_until[host] = self.net.now + span;
    }

    /// Gives a node one input, if its host has one.
    pub fn give(&mut self, host: usize, input: Input<'_>) -> Result<(), Refusal> {
        if !self.is_up(host) {
            return Ok(());
        }
        let result = self.call(host, "handle_input", |node, now| node.handle_input(now, input));
        self.inputs += 1;
        let incarnation = self.net.nodes[host].me().incarnation;
        if incarnation > Incarnation::default() {
            self.parties[host].incarnation = incarnation;
        }
        result
    }

    /// Calls methods of a node, if its host has one, and takes its output.
    pub fn operate<T>(&mut self, host: usize, call: impl FnOnce(&mut Node, Instant) -> T) -> Option<T> {
        let result = self.is_up(host).then(|| self.call(host, "a call", call));
        self.attend(host);
        result
    }

    /// Takes all datagrams and events from the node of a host, unless the host is down or idle.
    pub fn attend(&mut self, host: usize) {
        if self.is_up(host) && self.net.now >= self.idle_until[host] {
            self.drain(host);
        }
    }

    /// Lets a node ask all members whether they hold its writes.
    pub fn survey_last_write(&mut self, host: usize) {
        let Some((owner, generation, version)) = self.net.nodes.get(host).map(Node::last_write) else { return };
        let _may_be_refused = self.give(host, Input::Survey { owner, life: generation, version });
        self.attend(host);
    }

    /// Drops a datagram that is too long for the path to its receiver. In half of the cases, the sender learns the
    /// maximum length.
    fn drop_too_long(&mut self, host: usize, to: SocketAddr) {
        let tells = self.dice.below(2) == 0;
        self.saw(if tells { "too long for a path, and told" } else { "too long for a path, without a word" });
        if tells {
            self.call(host, "set_path_limit", |node, now| node.set_path_limit(now, to.ip(), NARROW));
        }
    }

    /// Whether the network drops long datagrams to this address.
    fn is_narrow(&self, to: SocketAddr) -> bool {
        self.parties[..HOSTS].iter().step_by(2).any(|party| party.actor.addr == to)
    }

    /// Lets the nodes run for a while.
    pub fn run_for(&mut self, span: Span) {
        let end = self.net.now + span;
        while self.net.now < end {
            self.advance();
        }
    }

    /// Advances the time to the next event: the arrival of a datagram, or a timer of a node.
    pub fn advance(&mut self) {
        let arrival = self.net.flying.front().map(|letter| letter.sent_at + LATENCY);
        let deadline = (0..HOSTS).filter_map(|host| self.wakes(host).map(|at| (at, host))).min();
        match (arrival, deadline) {
            (Some(at), Some((due, host))) if due < at => self.wake(due, host),
            (Some(at), _) => self.arrive(at),
            (None, Some((due, host))) => self.wake(due, host),
            (None, None) => self.net.now += Span::millis(1),
        }
    }

    fn wakes(&self, host: usize) -> Option<Instant> {
        Some(self.net.nodes.get(host)?.poll_timeout()?.max(self.deaf_until[host]))
    }

    fn wake(&mut self, due: Instant, host: usize) {
        self.net.now = self.net.now.max(due);
        self.give(host, Input::Tick).expect("a tick is never refused");
        self.attend(host);
    }

    fn arrive(&mut self, at: Instant) {
        let Some(Letter { from, to, bytes, .. }) = self.net.flying.pop_front() else { return };
        self.net.now = self.net.now.max(at);
        match (self.net.nodes.host_at(to), self.net.nodes.host_at(from)) {
            (Some(host), _) if self.deaf_until[host] <= self.net.now => {
                self.give(host, Input::Datagram { from, bytes: &bytes }).expect("a datagram is never an error");
                self.attend(host);
            }
            // No node runs at the receiver's address. In half of the cases the sender learns that, as from an ICMP message.
            (None, Some(sender)) if self.dice.below(2) == 0 => {
                self.give(sender, Input::Unreachable { to }).expect("evidence is never an error");
                self.attend(sender);
                self.saw("nobody listens there");
            }
            _ => {}
        }
    }

    /// Returns the phase of the node on a host, or `None` if no node runs there.
    pub fn phase(&self, host: usize) -> Option<Phase> {
        self.net.nodes.get(host).map(Node::phase)
    }

    /// Returns a member that the node on a host has declared dead.
    pub fn dead_at(&self, host: usize) -> Option<NodeId> {
        let node = self.net.nodes.get(host)?;
        node.members().find(|m| m.state == bruit::wire::State::Dead).map(|m| m.id)
    }

    /// Adds the counters of a node to `seen`, because they are lost when the node stops.
    fn keep_counts(&mut self, node: &Node) {
        let counters = node.counters();
        let mut add = |what: String, n: u64| *self.seen.entry(what).or_default() += n;
        add("checkpoints".into(), node.folding().checkpoints);
        counters.named().for_each(|(name, n)| add(format!("counter {name}"), n));
        DropReason::ALL.iter().for_each(|r| add(format!("drop {}", r.name()), counters.dropped(*r)));
        Kind::ALL.iter().for_each(|k| {
            add(format!("received {}", k.name()), counters.received(*k));
            add(format!("sent {}", k.name()), counters.sent(*k));
        });
    }
}
