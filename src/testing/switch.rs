//! The state that the test and the event loops of one network share: the hosts, their nodes, and the links.
//!
//! One lock guards it all, as the kernel does for real sockets. Event loops allocate nothing under it.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use crate::net::{Arrived, Shared};
use crate::seal::Key;
use crate::types::{BootId, Instant, Phase, Rng, Span};

/// The address of the first host. The range 198.18.0.0/15 is reserved for tests (RFC 2544), so no real seed is in it.
const FIRST_IP: u32 = Ipv4Addr::new(198, 18, 0, 1).to_bits();
/// The port of all nodes. It is the port of the discard service, which no real node of the process uses.
const PORT: u16 = 9;
/// The longest wait for an event loop to end. Only a loop that hangs takes that long.
const ENDS_WITHIN: Duration = Duration::from_secs(60);

/// Returns the address of the host with this number.
pub(super) fn addr_of(host: usize) -> SocketAddr {
    (Ipv4Addr::from_bits(FIRST_IP + host as u32), PORT).into()
}

/// Whether a node may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Activity {
    Running,
    /// The node shall pause, but its event loop has not noticed that yet.
    Pausing,
    Paused,
}

/// The instance of a node that runs on a host.
#[derive(Debug)]
pub(super) struct Instance {
    pub node: Arc<Shared>,
    pub cluster: String,
    pub inbox: Inbox,
    pub activity: Activity,
    /// Whether the node is a driver. It runs on a thread of the test, which a pause must not block.
    pub is_driven: bool,
}

impl Instance {
    /// Whether the node was told to end.
    fn is_ending(&self) -> bool {
        self.node.is_stopping() || self.node.departure.is_requested()
    }

    /// Whether a new node of `cluster` can expect to join through this one.
    fn can_be_seed(&self, cluster: &str) -> bool {
        let has_left = matches!(self.node.vitals.phase(), Phase::Leaving | Phase::Left);
        self.cluster == cluster && !self.is_ending() && !has_left
    }
}

/// The place of one name in the network.
#[derive(Debug)]
pub(super) struct HostState {
    pub instance: Option<Instance>,
    /// Whether the host reports its closed port while no node runs on it.
    pub is_on: bool,
    /// Decides which datagrams of this host are lost.
    pub rng: Rng,
}

/// Everything that the lock of a [`Switch`] guards.
#[derive(Debug)]
pub(super) struct State {
    /// The number of each name's host.
    pub names: BTreeMap<String, usize>,
    pub hosts: Vec<HostState>,
    pub links: Links,
    pub threads: Vec<JoinHandle<()>>,
    /// Whether the network was dropped.
    pub is_closed: bool,
    /// Seeds the generators of the hosts.
    rng: Rng,
}

impl State {
    /// Returns the number of the host with this name. Adds the host if it is new.
    pub(super) fn add_host(&mut self, name: &str) -> usize {
        *self.names.entry(name.to_owned()).or_insert_with(|| {
            self.hosts.push(HostState { instance: None, is_on: false, rng: Rng::from_seed(self.rng.next_u64()) });
            self.hosts.len() - 1
        })
    }

    /// Returns the number of the host that has this address.
    pub(super) fn host_at(&self, addr: SocketAddr) -> Option<usize> {
        let SocketAddr::V4(addr) = addr else { return None };
        let host = addr.ip().to_bits().checked_sub(FIRST_IP)? as usize;
        (addr.port() == PORT && host < self.hosts.len()).then_some(host)
    }

    /// Returns the instance on a host if it has this boot id. An instance that has crashed is no longer found.
    pub(super) fn instance(&mut self, host: usize, boot: BootId) -> Option<&mut Instance> {
        self.hosts[host].instance.as_mut().filter(|instance| instance.node.fixed.boot == boot)
    }

    /// Returns up to `max` seeds for a node that starts on `host`: the nodes of its cluster that are running.
    pub(super) fn seeds_for(&self, host: usize, cluster: &str, max: usize) -> Vec<SocketAddr> {
        let is_seed = |other: &usize| self.hosts[*other].instance.as_ref().is_some_and(|one| one.can_be_seed(cluster));
        let is_near = |other: &usize| !self.links.is_cut(host, *other) && !self.links.is_cut(*other, host);
        let (near, far): (Vec<_>, Vec<_>) = (0..self.hosts.len()).filter(is_seed).partition(is_near);
        // The node joins through the near ones. The far ones merge two clusters that were founded during a partition.
        let (first, rest) = near.split_at(near.len().min(max.div_ceil(2)));
        first.iter().chain(&far).chain(rest).take(max).map(|other| addr_of(*other)).collect()
    }

    /// Passes a datagram to the node at `to`, unless it is lost on the way.
    pub(super) fn deliver(&mut self, from: usize, boot: BootId, to: SocketAddr, datagram: &[u8]) {
        let Some(now) = self.instance(from, boot).map(|sender| sender.node.now()) else { return };
        let Some(host) = self.host_at(to) else { return };
        let Some(delay) = self.links.transit(from, host, &mut self.hosts[from].rng) else { return };
        if let Some(receiver) = &mut self.hosts[host].instance {
            receiver.inbox.push(addr_of(from), now + delay, datagram);
            receiver.node.wake();
        } else if self.hosts[host].is_on && !self.links.is_cut(host, from) {
            let Some(sender) = self.instance(from, boot) else { return };
            sender.inbox.push_closed_port(to);
            sender.node.wake();
        }
    }
}

/// Connects the hosts of one network.
#[derive(Debug)]
pub(super) struct Switch {
    state: Mutex<State>,
    /// Notified when an instance ends, or its [`Activity`] changes.
    pub changed: Condvar,
    /// The key of the nodes that are given no other.
    pub key: Key,
}

impl Switch {
    pub(super) fn new(seed: u64) -> Self {
        let state = State {
            names: BTreeMap::new(),
            hosts: Vec::new(),
            links: Links::new(),
            threads: Vec::new(),
            is_closed: false,
            rng: Rng::from_seed(seed),
        };
        Self {
            state: Mutex::new(state),
            changed: Condvar::new(),
            key: Key::random().expect("the system has random bytes"),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Releases the lock until [`Switch::changed`] is notified.
    pub(super) fn wait<'a>(&self, state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
        self.changed.wait(state).unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the node off a host, so that it sends and receives nothing more. Waits until it has ended and has freed its
    /// data folder. `is_on` says whether the host reports the closed port.
    pub(super) fn crash(&self, host: usize, is_on: bool) {
        let mut state = self.lock();
        state.hosts[host].is_on = is_on;
        if let Some(instance) = state.hosts[host].instance.take() {
            self.end(&instance.node, state);
        }
    }

    /// Lets the node on a host end in good order, if it was told to end. Waits for that.
    pub(super) fn finish_ending(&self, host: usize) {
        let mut state = self.lock();
        let Some(instance) = state.hosts[host].instance.as_mut().filter(|instance| instance.is_ending()) else {
            return;
        };
        instance.activity = Activity::Running;
        let node = Arc::clone(&instance.node);
        self.end(&node, state);
    }

    /// Stops a node, releases the lock, and waits for the end of the node.
    fn end(&self, node: &Shared, state: MutexGuard<'_, State>) {
        node.stop();
        drop(state);
        self.changed.notify_all();
        if node.wait_stopped(ENDS_WITHIN) {
            node.wait_closed(ENDS_WITHIN);
        }
    }
}

/// A property that all links share, except those that have their own.
#[derive(Debug)]
pub(super) struct PerLink<T> {
    all: T,
    own: BTreeMap<(usize, usize), T>,
}

impl<T: Copy> PerLink<T> {
    pub(super) const fn new(all: T) -> Self {
        Self { all, own: BTreeMap::new() }
    }

    /// Sets the property of both directions between two hosts.
    pub(super) fn set_between(&mut self, a: usize, b: usize, value: T) {
        self.own.extend([((a, b), value), ((b, a), value)]);
    }

    fn get(&self, from: usize, to: usize) -> T {
        self.own.get(&(from, to)).copied().unwrap_or(self.all)
    }
}

/// The state of all links.
#[derive(Debug)]
pub(super) struct Links {
    /// The pairs of sender and receiver between which nothing arrives.
    pub cuts: BTreeSet<(usize, usize)>,
    /// The groups of hosts that are cut off from all others.
    pub sides: Vec<BTreeSet<usize>>,
    pub delay: PerLink<Span>,
    /// The probability that a datagram is lost.
    pub loss: PerLink<f64>,
}

impl Links {
    pub(super) const fn new() -> Self {
        Self { cuts: BTreeSet::new(), sides: Vec::new(), delay: PerLink::new(Span::ZERO), loss: PerLink::new(0.0) }
    }

    fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts.contains(&(from, to)) || self.sides.iter().any(|side| side.contains(&from) != side.contains(&to))
    }

    /// Returns the time that a datagram takes, or `None` if it is lost. `rng` belongs to the sender.
    fn transit(&self, from: usize, to: usize, rng: &mut Rng) -> Option<Span> {
        let loss = self.loss.get(from, to);
        let is_lost = loss > 0.0 && f64::from(rng.next_u32()) < loss * (f64::from(u32::MAX) + 1.0);
        (!is_lost && !self.is_cut(from, to)).then(|| self.delay.get(from, to))
    }
}

/// An inbox has room for one datagram for each this many of its bytes. The kernel has a similar overhead.
const BYTES_PER_DATAGRAM: usize = 512;
/// The number of reports of closed ports that may wait. Further ones are lost.
const CLOSED_PORTS_MAX: usize = 64;

/// A datagram without its payload.
#[derive(Debug)]
struct Envelope {
    from: SocketAddr,
    arrives_at: Instant,
    len: usize,
}

/// The receive buffer of a node.
#[derive(Debug)]
pub(super) struct Inbox {
    /// The datagrams in the order in which they were sent.
    envelopes: VecDeque<Envelope>,
    /// Their payloads, in the same order.
    bytes: VecDeque<u8>,
    /// The number of datagrams that found no room.
    drops: u32,
    closed_ports: VecDeque<SocketAddr>,
}

impl Inbox {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            envelopes: VecDeque::with_capacity(bytes / BYTES_PER_DATAGRAM),
            bytes: VecDeque::with_capacity(bytes),
            drops: 0,
            closed_ports: VecDeque::with_capacity(CLOSED_PORTS_MAX),
        }
    }

    /// Adds a datagram, or counts it as dropped if there is no room.
    pub(super) fn push(&mut self, from: SocketAddr, arrives_at: Instant, datagram: &[u8]) {
        let is_full = self.envelopes.len() == self.envelopes.capacity();
        if is_full || self.bytes.len() + datagram.len() > self.bytes.capacity() {
            self.drops = self.drops.saturating_add(1);
            return;
        }
        self.envelopes.push_back(Envelope { from, arrives_at, len: datagram.len() });
        self.bytes.extend(datagram);
    }

    /// Moves the first datagram that has arrived by `now` into `buffer`. Bytes that do not fit are cut off.
    pub(super) fn pop(&mut self, now: Instant, buffer: &mut [u8]) -> Option<Arrived> {
        let nth = self.envelopes.iter().position(|envelope| envelope.arrives_at <= now)?;
        let start: usize = self.envelopes.range(..nth).map(|envelope| envelope.len).sum();
        let Envelope { from, len, .. } = self.envelopes.remove(nth)?;
        for (to, byte) in buffer.iter_mut().zip(self.bytes.drain(start..start + len)) {
            *to = byte;
        }
        if self.envelopes.is_empty() {
            // Begin at the front again, so that an idle node touches only the first page of its buffers.
            self.envelopes.clear();
            self.bytes.clear();
        }
        Some(Arrived { from: Some(from), len: len.min(buffer.len()), segment: None, drops: Some(self.drops) })
    }

    /// Returns the earliest time of arrival.
    pub(super) fn next_arrival(&self) -> Option<Instant> {
        self.envelopes.iter().map(|envelope| envelope.arrives_at).min()
    }

    /// Adds the report that nobody listens at an address, if there is room.
    fn push_closed_port(&mut self, addr: SocketAddr) {
        if self.closed_ports.len() < CLOSED_PORTS_MAX {
            self.closed_ports.push_back(addr);
        }
    }

    pub(super) fn pop_closed_port(&mut self) -> Option<SocketAddr> {
        self.closed_ports.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_follow_the_share_and_the_seed() {
        let losses = |share, to, seed| {
            let (mut links, mut rng) = (Links::new(), Rng::from_seed(seed));
            links.loss.set_between(1, 0, share);
            (0..10_000).filter(|_| links.transit(0, to, &mut rng).is_none()).collect::<Vec<_>>()
        };
        assert_eq!([losses(0.0, 1, 7).len(), losses(1.0, 1, 7).len(), losses(1.0, 2, 7).len()], [0, 10_000, 0]);
        assert!((2_800..3_200).contains(&losses(0.3, 1, 7).len()));
        assert_eq!(losses(0.3, 1, 7), losses(0.3, 1, 7));
        assert_ne!(losses(0.3, 1, 7), losses(0.3, 1, 8));
    }

    #[test]
    fn cuts_and_partitions_add_up() {
        let mut links = Links::new();
        links.sides.extend([BTreeSet::from([0, 1, 2]), BTreeSet::from([2])]);
        links.cuts.insert((0, 1));
        let pairs = (0..5).flat_map(|from| (0..5).map(move |to| (from, to)));
        let open: Vec<_> = pairs.filter(|(from, to)| from != to && !links.is_cut(*from, *to)).collect();
        assert_eq!(open, [(1, 0), (3, 4), (4, 3)]);
    }

    fn from() -> SocketAddr {
        ([198, 18, 0, 1], 9).into()
    }

    fn pop(inbox: &mut Inbox, now: u64) -> Option<(Vec<u8>, Option<u32>)> {
        let mut buffer = [0; 2_000];
        let arrived = inbox.pop(Instant::from_nanos(now), &mut buffer)?;
        Some((buffer[..arrived.len].to_vec(), arrived.drops))
    }

    #[test]
    fn a_fast_datagram_overtakes_a_slow_one() {
        let mut inbox = Inbox::new(4_096);
        for (at, datagram) in [(20, "slow"), (10, "quick"), (10, ""), (20, "last")] {
            inbox.push(from(), Instant::from_nanos(at), datagram.as_bytes());
        }
        assert_eq!(inbox.next_arrival(), Some(Instant::from_nanos(10)));
        let popped = [9, 10, 10, 19, 20, 20, 20].map(|now| pop(&mut inbox, now).map(|(datagram, _)| datagram));
        let expected = [None, Some("quick"), Some(""), None, Some("slow"), Some("last"), None];
        assert_eq!(popped, expected.map(|text| text.map(Vec::from)));
    }

    #[test]
    fn a_full_inbox_drops_and_counts() {
        for (len, kept, why) in [(1_024, 4, "the bytes are used up"), (1, 8, "the envelopes are used up")] {
            let mut inbox = Inbox::new(4_096);
            (0..10).for_each(|nth| inbox.push(from(), Instant::ZERO, &vec![nth; len]));
            let popped: Vec<_> = (0..10).map_while(|_| pop(&mut inbox, 0)).collect();
            let expected: Vec<_> = (0..kept).map(|nth| (vec![nth; len], Some(10 - u32::from(kept)))).collect();
            assert_eq!(popped, expected, "{why}");
        }
    }
}
