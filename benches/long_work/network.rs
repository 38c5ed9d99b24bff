//! A few bare nodes on a network in memory. A [`Meter`] sees each call of the first ones.

use bruit::internals::Rng;
use bruit::internals::wire::Writer;
use bruit::{
    BootId, Class, Config, Identity, Instant, Limits, MergeRule, Node, Params, Refusal, SharedOp, SharedWrite, Span,
    Write,
};

use super::puppets::{LABEL, Puppet, addr_of, number_of};
use crate::common::bare::{BareNetwork, Driver, Letter};

/// The number of nodes whose calls are measured.
const MEASURED: usize = 4;
/// A node gets at most this many ticks in a millisecond, as if each took 100 µs.
const TICKS_PER_MS: usize = 10;
/// The length of the buffer for the parts of a snapshot.
const PART_LEN: usize = 4_096;
const WALL_MS: u64 = 1_800_000_000_000;

/// The zone and the tags of all nodes.
type Place = (&'static str, &'static [(&'static str, &'static str)]);

/// Measures calls.
pub trait Meter {
    /// Runs `call`, and returns its cost.
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64;
}

/// Counts the members that a call reads, which only a debug build can.
#[cfg(debug_assertions)]
pub struct Reads;

#[cfg(debug_assertions)]
impl Meter for Reads {
    fn measure(&mut self, node: &mut Node, call: &mut dyn FnMut(&mut Node)) -> u64 {
        let before = node.members_read();
        call(node);
        node.members_read() - before
    }
}

/// One call of a node.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub phase: &'static str,
    pub method: &'static str,
    pub cost: u64,
}

/// The nodes, the datagrams on their way, and the calls so far.
pub struct Network<'a> {
    meter: &'a mut dyn Meter,
    params: Params,
    place: Place,
    /// Its datagrams arrive in the next millisecond.
    net: BareNetwork,
    /// The number of the first puppet. The nodes have lower ones.
    first_puppet: usize,
    pub puppets: Vec<Puppet>,
    /// The parts of the latest snapshot of each measured node.
    snapshots: [Vec<u8>; MEASURED],
    rng: Rng,
    /// The nodes below this number are cut off from the others.
    pub cut: usize,
    pub loss_percent: u32,
    /// The name under which the next calls are recorded.
    pub phase: &'static str,
    pub calls: Vec<Call>,
    pub refused: u64,
}

impl Driver for Network<'_> {
    fn net(&mut self) -> &mut BareNetwork {
        &mut self.net
    }

    fn call<T>(&mut self, number: usize, method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let (node, now) = (&mut self.net.nodes[number], self.net.now);
        if number >= MEASURED {
            return call(node, now);
        }
        let (mut call, mut result) = (Some(call), None);
        let cost = self.meter.measure(node, &mut |node| result = call.take().map(|call| call(node, now)));
        self.calls.push(Call { phase: self.phase, method, cost });
        result.expect("the meter makes the call")
    }

    fn carries(&mut self, number: usize, letter: &Letter) -> bool {
        (number < self.cut) == (number_of(letter.to) < self.cut) && self.rng.below(100) >= self.loss_percent
    }

    fn read(&mut self, number: usize) {
        let node = &mut self.net.nodes[number];
        while node.poll_event().is_some() || node.poll_notice().is_some() {}
    }
}

impl<'a> Network<'a> {
    /// Starts a cluster. Its nodes watch all keys and write snapshots.
    pub fn new(meter: &'a mut dyn Meter, count: usize, config: &Config, limits: &Limits) -> Self {
        Self::with_params(meter, count, Params::new(config, limits).expect("valid limits"), ("", &[]))
    }

    pub fn with_params(meter: &'a mut dyn Meter, count: usize, params: Params, place: Place) -> Self {
        let mut network = Self {
            meter,
            params,
            place,
            puppets: Vec::new(),
            net: BareNetwork::new(Instant::ZERO),
            first_puppet: count,
            snapshots: Default::default(),
            rng: Rng::from_seed(1),
            cut: 0,
            loss_percent: 0,
            phase: "joining",
            calls: Vec::new(),
            refused: 0,
        };
        for number in 0..count {
            network.start(number);
            network.run(2);
        }
        network.run(8_000);
        network
    }

    pub fn node(&self, number: usize) -> &Node {
        &self.net.nodes[number]
    }

    /// Starts a node without keys, in place of the one with this number.
    pub fn start(&mut self, number: usize) {
        self.start_with(number, number, |_, _| {});
    }

    /// Pauses a node until the others hold it as dead, and lets the node `namesake` take its name meanwhile.
    pub fn replace_by_namesake(&mut self, number: usize, namesake: usize) {
        let paused = self.net.nodes.remove(number).expect("it runs");
        self.start_with(namesake, number, |_, _| {});
        self.run(90_000);
        self.net.nodes.insert(number, paused);
        self.run(60_000);
    }

    /// Creates the puppets with these numbers. No node knows them yet.
    pub fn add_puppets(&mut self, numbers: std::ops::Range<usize>) {
        self.first_puppet = numbers.start;
        self.puppets = numbers.map(Puppet::new).collect();
    }

    /// Sends a datagram from a puppet to a node.
    pub fn send_as_puppet(&mut self, from: usize, to: usize, fill: impl FnOnce(&mut Writer<'_>)) {
        let bytes = self.puppets[from - self.first_puppet].datagram(&self.net.nodes[to], fill);
        self.net.flying.push_back(Letter { sent_at: self.net.now, from: addr_of(from), to: addr_of(to), bytes });
    }

    /// Starts a node again from its last snapshot, with a wall clock that is ahead.
    pub fn restore(&mut self, number: usize, ahead_ms: u64) {
        let (wall_ms, snapshot) = (self.wall_ms() + ahead_ms, std::mem::take(&mut self.snapshots[number]));
        self.start_with(number, number, |node, now| {
            node.restore(now, wall_ms, &snapshot).expect("the snapshot has ended")
        });
    }

    fn start_with(&mut self, number: usize, name: usize, prepare: impl FnOnce(&mut Node, Instant)) {
        let (name, boot) = (format!("n{name}").parse().expect("a name"), BootId::from_u64(self.rng.next_u64()));
        let (zone, tags) = self.place;
        let identity = Identity { name, cluster: LABEL, addr: addr_of(number), boot, zone, tags };
        let mut node =
            Node::new(self.params.clone().unsealed(), &identity, self.rng.next_u64(), self.net.now).expect("valid");
        prepare(&mut node, self.net.now);
        node.watch_prefix(self.net.now, b"").expect("the first watch");
        if number < MEASURED {
            node.keep_snapshots();
        }
        self.net.nodes.insert(number, node);
        let seeds = if number == 0 { Vec::new() } else { vec![addr_of(0)] };
        self.command(number, "join", |node, now| node.join(now, &seeds)).expect("it is idle");
    }

    /// Lets time pass.
    pub fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.net.now += Span::millis(1);
            for letter in std::mem::take(&mut self.net.flying) {
                let Some(nth) = number_of(letter.to).checked_sub(self.first_puppet) else {
                    self.deliver(&letter);
                    continue;
                };
                let sender = self.net.nodes.get(number_of(letter.from));
                if let Some(bytes) = sender.and_then(|node| self.puppets[nth].answer(node, &letter.bytes)) {
                    self.net.flying.push_back(Letter {
                        sent_at: self.net.now,
                        from: letter.to,
                        to: letter.from,
                        bytes,
                    });
                }
            }
            for number in 0..self.first_puppet {
                self.run_timers(number);
            }
        }
    }

    fn run_timers(&mut self, number: usize) {
        for _ in 0..TICKS_PER_MS {
            let Some(node) = self.net.nodes.get(number) else { return };
            let [ticks, stores] =
                [node.poll_timeout(), node.snapshot_due()].map(|due| due.is_some_and(|at| at <= self.net.now));
            if !ticks && !stores {
                return;
            }
            if ticks {
                self.command(number, "tick", Node::tick);
            }
            let (wall_ms, mut buf) = (self.wall_ms(), [0; PART_LEN]);
            let part = stores
                .then(|| self.call(number, "poll_snapshot", |node, now| node.poll_snapshot(now, wall_ms, &mut buf)));
            let Some(part) = part.flatten() else { continue };
            if part.is_first {
                self.snapshots[number].clear();
            }
            self.snapshots[number].extend_from_slice(&buf[..part.len]);
            if part.is_last {
                self.command(number, "snapshot_stored", Node::snapshot_stored);
            }
        }
    }

    fn wall_ms(&self) -> u64 {
        WALL_MS + self.net.now.as_nanos() / 1_000_000
    }

    /// Writes a shared key.
    pub fn share(&mut self, number: usize, key: &str, op: SharedOp<'_>) {
        self.share_by(number, key, op, None, Node::write_shared);
    }

    /// Writes a shared key by a method of the node.
    pub fn share_by<'w, T>(
        &mut self,
        number: usize,
        key: &'w str,
        op: SharedOp<'w>,
        rule: Option<MergeRule>,
        method: impl FnOnce(&mut Node, Instant, SharedWrite<'w>) -> Result<T, Refusal>,
    ) {
        let write = SharedWrite { key: key.as_bytes(), op, rule, class: Class::Normal, wall_ms: self.wall_ms() };
        self.refused += u64::from(self.command(number, "write_shared", |node, now| method(node, now, write)).is_err());
    }

    /// Writes or removes an ephemeral attribute.
    pub fn write(&mut self, number: usize, key: &str, value: Option<&[u8]>, ttl: Option<Span>) {
        let write = Write { key: key.as_bytes(), value, class: Class::Normal, durable: false, ttl };
        self.refused += u64::from(self.command(number, "write", |node, now| node.write(now, write)).is_err());
    }

    /// Lets a node hand its keys over and leave, and starts another one under its name.
    pub fn replace(&mut self, number: usize) {
        self.command(number, "hand_over", |node, now| node.hand_over(now, Span::secs(1)));
        self.run(1_000);
        self.command(number, "leave", Node::leave).expect("it is a member");
        self.run(2_000);
        self.start(number);
        self.run(6_000);
    }

    /// Lets time pass until all nodes have the same keys. Panics if that takes five minutes.
    pub fn agree(&mut self) {
        self.run(3_000);
        let has_agreed = (0..3_000).any(|_| {
            self.run(100);
            let first = self.node(0).state_root();
            self.net.nodes.iter().all(|node| node.state_root() == first && node.is_ready())
        });
        assert!(has_agreed, "the nodes do not agree after \"{}\"", self.phase);
    }
}
