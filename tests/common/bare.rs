//! A network of bare nodes, for the tests that cannot use the simulator's `World`: they measure each call of a node, or choose
//! the order of all datagrams and timers.
//!
//! A [`BareNetwork`] holds the nodes and the datagrams on their way. A [`Driver`] moves them. A test implements that trait
//! to see the calls, the datagrams or the events. The network allocates only outside of [`Driver::call`].

use core::net::SocketAddr;
use core::ops::{Index, IndexMut};
use std::collections::VecDeque;

use bruit::wire::MAX_MAX_DATAGRAM;
use bruit::{Instant, Node};

/// A node that has this many datagrams to send at once will never stop.
const SENT_MAX: usize = 100_000;

/// Returns the usual address of a host.
pub fn addr(host: usize) -> SocketAddr {
    bruit_sim::address(host as u32)
}

/// A datagram that a node has sent.
#[derive(Clone, Debug)]
pub struct Letter {
    pub sent_at: Instant,
    pub from: SocketAddr,
    pub to: SocketAddr,
    pub bytes: Vec<u8>,
}

/// The nodes that run, by the numbers of their hosts. An index panics if the host has none.
#[derive(Default)]
pub struct Nodes(Vec<Option<(SocketAddr, Box<Node>)>>);

impl Nodes {
    /// Puts a node on a host, in place of the one that runs there. The host gets the address of the node.
    pub fn insert(&mut self, host: usize, node: Node) {
        self.0.resize_with(self.0.len().max(host + 1), || None);
        self.0[host] = Some((node.me().addr, Box::new(node)));
    }

    pub fn remove(&mut self, host: usize) -> Option<Node> {
        self.0.get_mut(host)?.take().map(|(_, node)| *node)
    }

    pub fn get(&self, host: usize) -> Option<&Node> {
        self.0.get(host)?.as_ref().map(|(_, node)| &**node)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Node> {
        self.0.iter().flatten().map(|(_, node)| &**node)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.0.iter_mut().flatten().map(|(_, node)| &mut **node)
    }

    /// Returns the hosts on which a node runs.
    pub fn hosts(&self) -> Vec<usize> {
        (0..self.0.len()).filter(|host| self.0[*host].is_some()).collect()
    }

    /// Returns the host whose node runs at an address.
    pub fn host_at(&self, addr: SocketAddr) -> Option<usize> {
        self.0.iter().position(|slot| slot.as_ref().is_some_and(|(own, _)| *own == addr))
    }

    /// Returns the time of the next timer, and its host.
    pub fn next_timer(&self) -> Option<(Instant, usize)> {
        (0..self.0.len()).filter_map(|host| Some((self.get(host)?.poll_timeout()?, host))).min()
    }

    fn addr(&self, host: usize) -> SocketAddr {
        self.0[host].as_ref().expect("it runs").0
    }
}

impl Index<usize> for Nodes {
    type Output = Node;

    fn index(&self, host: usize) -> &Node {
        self.get(host).expect("it runs")
    }
}

impl IndexMut<usize> for Nodes {
    fn index_mut(&mut self, host: usize) -> &mut Node {
        &mut self.0[host].as_mut().expect("it runs").1
    }
}

/// Nodes, their common clock, and the datagrams between them.
pub struct BareNetwork {
    pub nodes: Nodes,
    pub now: Instant,
    /// The datagrams on their way, oldest first.
    pub flying: VecDeque<Letter>,
    buf: Vec<u8>,
}

impl BareNetwork {
    pub fn new(now: Instant) -> Self {
        Self { nodes: Nodes::default(), now, flying: VecDeque::new(), buf: vec![0; MAX_MAX_DATAGRAM] }
    }
}

impl Driver for BareNetwork {
    fn net(&mut self) -> &mut BareNetwork {
        self
    }
}

/// Runs the nodes of a [`BareNetwork`]. A test can replace [`call`](Self::call), [`carries`](Self::carries) and
/// [`read`](Self::read). The other methods use these.
pub trait Driver {
    fn net(&mut self) -> &mut BareNetwork;

    /// Calls the method of a node that has the name `method`.
    fn call<T>(&mut self, host: usize, _method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let net = self.net();
        call(&mut net.nodes[host], net.now)
    }

    /// Returns whether a datagram that a host has just sent gets on its way.
    fn carries(&mut self, _host: usize, _letter: &Letter) -> bool {
        true
    }

    /// Takes the events of a node.
    fn read(&mut self, host: usize) {
        while self.net().nodes[host].poll_event().is_some() {}
    }

    /// Takes the next datagram from a node.
    fn transmit(&mut self, host: usize) -> Option<Letter> {
        let mut buf = core::mem::take(&mut self.net().buf);
        let sent = self.call(host, "poll_transmit", |node, now| node.poll_transmit(now, &mut buf));
        let net = self.net();
        net.buf = buf;
        sent.map(|sent| Letter {
            sent_at: net.now,
            from: net.nodes.addr(host),
            to: sent.to,
            bytes: net.buf[..sent.len].to_vec(),
        })
    }

    /// Puts all datagrams of a node on their way, and then takes its events, as every driver must after an input.
    fn drain(&mut self, host: usize) {
        for _ in 0..SENT_MAX {
            let Some(letter) = self.transmit(host) else { return self.read(host) };
            if self.carries(host, &letter) {
                self.net().flying.push_back(letter);
            }
        }
        panic!("the node of host {host} never stops sending");
    }

    /// Calls a method of a node, and then takes its output.
    fn command<T>(&mut self, host: usize, method: &'static str, call: impl FnOnce(&mut Node, Instant) -> T) -> T {
        let result = self.call(host, method, call);
        self.drain(host);
        result
    }

    /// Gives a datagram to the node at its address, and takes the output of that node. Returns whether there is one.
    fn deliver(&mut self, letter: &Letter) -> bool {
        let Some(host) = self.net().nodes.host_at(letter.to) else { return false };
        self.command(host, "receive", |node, now| node.receive(now, letter.from, &letter.bytes));
        true
    }

    /// Lets each datagram arrive as soon as it is sent, until no node has another one. Calls `sent` with the sender and the
    /// bytes of each.
    fn exchange(&mut self, mut sent: impl FnMut(usize, &[u8])) {
        let hosts = self.net().nodes.hosts();
        while let Some((from, letter)) = hosts.iter().find_map(|from| Some((*from, self.transmit(*from)?))) {
            sent(from, &letter.bytes);
            if let Some(to) = self.net().nodes.host_at(letter.to)
                && self.carries(from, &letter)
            {
                self.call(to, "receive", |node, now| node.receive(now, letter.from, &letter.bytes));
            }
        }
        hosts.into_iter().for_each(|host| self.read(host));
    }

    /// Runs the timers of all nodes that are due by now, and then [exchanges](Self::exchange) their datagrams.
    fn tick(&mut self, sent: impl FnMut(usize, &[u8])) {
        for host in self.net().nodes.hosts() {
            self.call(host, "tick", Node::tick);
        }
        self.exchange(sent);
    }

    /// Advances the time to the next timer of any node, and [ticks](Self::tick).
    fn step(&mut self, sent: impl FnMut(usize, &[u8])) {
        let net = self.net();
        net.now = net.now.max(net.nodes.next_timer().expect("members probe").0);
        self.tick(sent);
    }
}
