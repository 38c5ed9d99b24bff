//! Runs a few real nodes on a simple simulated network, with one queue for all datagrams. The nodes start, stop and
//! pause at random.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use bruit::internals::Rng;
use bruit::internals::extensions::ExtensionKind;
use bruit::internals::wire::{Datagram, Kind, OVERHEAD, OVERHEAD_INTRO, Sections};
use bruit::{
    BootId, Config, DropReason, Event, FastSuspicion, Identity, Incarnation, Input, Instant, Limits, Mode, Name, Node,
    NodeId, Order, Params, Phase, Profile, Refusal, Span, Voters,
};

use super::forge::{LABEL, Party};
use crate::common::allocations::counted;
use crate::common::params::{params_with, smallest_limits};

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

/// A host, with its node if it runs one at present.
pub struct Host {
    name: Name,
    addr: SocketAddr,
    node: Option<Node>,
    /// Until this time the host is paused: its node receives neither datagrams nor timers.
    deaf_until: Instant,
    /// Until this time the host does not take datagrams and events from its node, although it should.
    idle_until: Instant,
}

struct Packet {
    at: Instant,
    from: SocketAddr,
    to: SocketAddr,
    len: usize,
    bytes: [u8; DATAGRAM],
}

/// The simulated network with all hosts.
pub struct Hosts {
    pub now: Instant,
    pub dice: Rng,
    pub hosts: Vec<Host>,
    /// All nodes that forged datagrams can mention: first the real ones, then the members that do not run.
    pub parties: Vec<Party>,
    queue: VecDeque<Packet>,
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

impl Hosts {
    pub fn new(seed: u64) -> Self {
        Self::with(seed, None)
    }

    pub fn with(seed: u64, fast: Option<FastSuspicion>) -> Self {
        let mut dice = Rng::from_seed(seed);
        let hosts: Vec<Host> = (0..HOSTS)
            .map(|i| {
                // The last two hosts have the same name.
                let name = Name::new(&format!("host-{}", i.min(HOSTS - 2))).expect("a name");
                Host { name, addr: addr_of(i, 4_000), node: None, deaf_until: Instant::ZERO, idle_until: Instant::ZERO }
            })
            .collect();
        let real = hosts.iter().map(|h| (h.name.as_str().to_owned(), h.addr));
        let ghosts = (0..GHOSTS).map(|i| (format!("ghost-{i}"), addr_of(100 + i, 4_000)));
        let parties = real
            .chain(ghosts)
            .map(|(name, addr)| Party {
                id: NodeId::from_name(&name),
                name,
                boot: BootId::from_u64(dice.next_u64()),
                addr,
                incarnation: Incarnation::FIRST,
                counter: 0,
            })
            .collect();
        let mut all = Self {
            now: Instant::from_nanos(1_000_000_000),
            dice,
            hosts,
            parties,
            queue: VecDeque::new(),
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
        self.hosts[host].node.is_some()
    }

    pub fn any_host(&mut self) -> usize {
        self.dice.below(HOSTS as u32) as usize
    }

    /// Starts a node on a host that has none, with a new boot id.
    pub fn start(&mut self, host: usize, seeds: &[SocketAddr]) {
        let boot = BootId::from_u64(self.dice.next_u64());
        let h = &mut self.hosts[host];
        let identity =
            Identity { name: h.name, cluster: LABEL, addr: h.addr, boot, zone: "z", tags: &[("role", "db")] };
        let params = match self.fast {
            Some(fast) => params(host).with_fast_suspicion(fast).expect("in range"),
            None => params(host),
        };
        let node = Node::new(params, &identity, self.dice.next_u64(), self.now).expect("a usable identity");
        h.node = Some(node);
        (h.deaf_until, h.idle_until) = (self.now, self.now);
        self.parties[host] = Party { boot, addr: h.addr, counter: 0, ..self.parties[host].clone() };
        self.give(host, Input::Join(seeds)).expect("the first join of a node");
        let order = if host.is_multiple_of(2) { Order::Arrival } else { Order::Origin };
        self.give(host, Input::Subscribe { topic: None, order }).expect("whoever wants all needs no place");
        self.drain(host);
    }

    /// Starts a node again on a host that has none, sometimes at another port.
    pub fn restart(&mut self, host: usize) {
        if self.dice.below(4) == 0 {
            let port = 4_000 + self.dice.below(50) as u16;
            self.hosts[host].addr = addr_of(host, port);
            self.saw("restarts on another address");
        }
        let seeds = [self.any_host(), self.any_host()].map(|seed| self.hosts[seed].addr);
        self.start(host, &seeds);
        self.saw("restarts");
    }

    /// Stops a node at once, without an announcement to the other members.
    pub fn kill(&mut self, host: usize) {
        if let Some(node) = self.hosts[host].node.take() {
            self.keep_counts(&node);
        }
    }

    /// Pauses a host for a while: its node receives neither datagrams nor timers.
    pub fn pause(&mut self, host: usize, span: Span) {
        self.hosts[host].deaf_until = self.now + span;
    }

    /// Makes a host leave the datagrams and events of its node untouched for a while, although it should take them.
    pub fn idle(&mut self, host: usize, span: Span) {
        self.hosts[host].idle_until = self.now + span;
    }

    /// Gives a node one input. Fails if the node allocates memory.
    pub fn give(&mut self, host: usize, input: Input<'_>) -> Result<(), Refusal> {
        let Some(node) = &mut self.hosts[host].node else { return Ok(()) };
        let now = self.now;
        let (tally, result) = counted(|| node.handle_input(now, input));
        self.inputs += 1;
        assert_eq!(tally.allocations, 0, "input {} allocated at {now:?}: {input:02x?}", self.inputs);
        let incarnation = node.me().incarnation;
        if incarnation > Incarnation::default() {
            self.parties[host].incarnation = incarnation;
        }
        result
    }

    /// Calls methods of a node, if its host has one. Fails if that allocates memory.
    pub fn call<T>(&mut self, host: usize, call: impl FnOnce(&mut Node, Instant) -> T) -> Option<T> {
        let (node, now) = (self.hosts[host].node.as_mut()?, self.now);
        let (tally, result) = counted(|| call(node, now));
        assert_eq!(tally.allocations, 0, "a call allocated after input {}", self.inputs);
        self.drain(host);
        Some(result)
    }

    /// Takes all datagrams and events from a node. Fails if the node allocates memory.
    pub fn drain(&mut self, host: usize) {
        let (now, from) = (self.now, self.hosts[host].addr);
        if now < self.hosts[host].idle_until {
            return;
        }
        let mut buf = [0; DATAGRAM];
        // An input causes far fewer datagrams than this. The limit ends the loop if the node never stops sending.
        for _ in 0..1_000 {
            let Some(node) = &mut self.hosts[host].node else { return };
            let (tally, transmit) = counted(|| node.poll_transmit(now, &mut buf));
            assert_eq!(tally.allocations, 0, "a transmit allocated after input {}", self.inputs);
            let Some(transmit) = transmit else { break };
            let counter = buf[24..].first_chunk().map_or(0, |bytes| u32::from_le_bytes(*bytes));
            self.parties[host].counter = counter;
            self.note_extensions(&buf[..transmit.len]);
            if transmit.len > NARROW && self.is_narrow(transmit.to) {
                self.drop_too_long(host, transmit.to);
                continue;
            }
            if self.queue.len() < QUEUE_MAX && self.dice.below(50) > 0 {
                let packet = Packet { at: now + LATENCY, from, to: transmit.to, len: transmit.len, bytes: buf };
                self.queue.push_back(packet);
            }
        }
        // Sometimes leave the events in the node, so that its queue overflows.
        if self.dice.below(200) < 199 {
            self.read(host);
        }
    }

    /// Counts the sections of kinds above 30 in a datagram.
    fn note_extensions(&mut self, bytes: &[u8]) {
        const CHECK: usize = 8;
        let has_intro = Datagram::parse(bytes).expect("a header of a node").header.intro.is_some();
        let sections = &bytes[if has_intro { OVERHEAD_INTRO } else { OVERHEAD } - CHECK..bytes.len() - CHECK];
        for section in Sections::check(sections).unwrap_or_else(|why| panic!("{why:?}: {sections:02x?}")).extensions() {
            self.saw(format!("sent {}", ExtensionKind::from_code(section.code).expect("a known kind").name()));
        }
    }

    /// Lets a node ask all members whether they hold its writes.
    pub fn survey_last_write(&mut self, host: usize) {
        let Some((owner, generation, version)) = self.hosts[host].node.as_ref().map(Node::last_write) else { return };
        let _may_be_refused = self.give(host, Input::Survey { owner, life: generation, version });
        self.drain(host);
    }

    /// Drops a datagram that is too long for the path to its receiver. In half of the cases, the sender learns the
    /// maximum length.
    fn drop_too_long(&mut self, host: usize, to: SocketAddr) {
        let (now, tells) = (self.now, self.dice.below(2) == 0);
        self.saw(if tells { "too long for a path, and told" } else { "too long for a path, without a word" });
        if let (Some(node), true) = (&mut self.hosts[host].node, tells) {
            let (tally, ()) = counted(|| node.set_path_limit(now, to.ip(), NARROW));
            assert_eq!(tally.allocations, 0, "what a router says allocated after input {}", self.inputs);
        }
    }

    /// Whether the network drops long datagrams to this address.
    fn is_narrow(&self, to: SocketAddr) -> bool {
        self.hosts.iter().position(|host| host.addr == to).is_some_and(|host| host % 2 == 0)
    }

    /// Reads everything that a program can read from its node. Fails if the node allocates memory.
    fn read(&mut self, host: usize) {
        let Some(node) = &mut self.hosts[host].node else { return };
        let mut events = Vec::new();
        loop {
            let (tally, event) = counted(|| node.poll_event());
            assert_eq!(tally.allocations, 0, "an event allocated after input {}", self.inputs);
            let Some(event) = event else { break };
            if let Event::Changed(changed) = &event {
                let now = self.now;
                let (tally, _read) = counted(|| node.state_at(now, changed).map(|view| view.value.len()));
                assert_eq!(tally.allocations, 0, "reading a key allocated after input {}", self.inputs);
            }
            if let Event::Rumor(rumor) = &event {
                let now = self.now;
                let (tally, _read) = counted(|| (node.rumor(rumor).is_some(), node.retained(now, rumor.id).is_some()));
                assert_eq!(tally.allocations, 0, "reading a rumor allocated after input {}", self.inputs);
            }
            events.push(format!("event {}", event.name()));
        }
        loop {
            let (tally, notice) = counted(|| node.poll_notice());
            assert_eq!(tally.allocations, 0, "a notice allocated after input {}", self.inputs);
            let Some(notice) = notice else { break };
            events.push(format!("notice {}", notice.name()));
        }
        let now = self.now;
        let (tally, _changed) = counted(|| {
            let changed = (0..64).take_while(|_| node.poll_changed().is_some()).count();
            let keys = (0..64).filter(|place| node.next_state_from(now, *place).is_some()).count();
            let shared = node.shared(b"hits").iter().count() + node.shared_elements(b"tags").count();
            changed + keys + shared + node.members().count() + node.usage().len() + node.counters().named().count()
        });
        assert_eq!(tally.allocations, 0, "reading allocated after input {}", self.inputs);
        events.into_iter().for_each(|event| self.saw(event));
    }

    /// Lets the nodes run for a while.
    pub fn run_for(&mut self, span: Span) {
        let end = self.now + span;
        while self.now < end {
            self.advance();
        }
    }

    /// Advances the time to the next event: the arrival of a datagram, or a timer of a node.
    pub fn advance(&mut self) {
        let arrival = self.queue.front().map(|packet| packet.at);
        let deadline = (0..HOSTS).filter_map(|host| self.wakes(host).map(|at| (at, host))).min();
        match (arrival, deadline) {
            (Some(at), Some((due, host))) if due < at => self.wake(due, host),
            (Some(_), _) => self.arrive(),
            (None, Some((due, host))) => self.wake(due, host),
            (None, None) => self.now += Span::millis(1),
        }
    }

    fn wakes(&self, host: usize) -> Option<Instant> {
        let h = &self.hosts[host];
        let due = h.node.as_ref()?.poll_timeout()?;
        Some(due.max(h.deaf_until))
    }

    fn wake(&mut self, due: Instant, host: usize) {
        self.now = self.now.max(due);
        self.give(host, Input::Tick).expect("a tick is never refused");
        self.drain(host);
    }

    fn arrive(&mut self) {
        let Some(packet) = self.queue.pop_front() else { return };
        self.now = self.now.max(packet.at);
        let receiver = (0..HOSTS).find(|host| self.hosts[*host].addr == packet.to && self.is_up(*host));
        if let Some(host) = receiver {
            if self.hosts[host].deaf_until <= self.now {
                let input = Input::Datagram { from: packet.from, bytes: &packet.bytes[..packet.len] };
                self.give(host, input).expect("a datagram is never an error");
                self.drain(host);
            }
            return;
        }
        // No node runs at the receiver's address. In half of the cases the sender learns that, as from an ICMP message.
        let Some(host) = (0..HOSTS).find(|host| self.hosts[*host].addr == packet.from) else { return };
        if self.dice.below(2) == 0 {
            self.give(host, Input::Unreachable { to: packet.to }).expect("evidence is never an error");
            self.drain(host);
            self.saw("nobody listens there");
        }
    }

    /// Returns the phase of the node on a host, or `None` if no node runs there.
    pub fn phase(&self, host: usize) -> Option<Phase> {
        self.hosts[host].node.as_ref().map(Node::phase)
    }

    /// Returns a member that the node on a host has declared dead.
    pub fn dead_at(&self, host: usize) -> Option<NodeId> {
        let node = self.hosts[host].node.as_ref()?;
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
