//! The state that the test and the event loops of one network share: the hosts, their nodes, and the links.
//!
//! One lock guards it all, as the kernel does for real sockets. Event loops allocate nothing under it.

use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;

use super::inbox::Inbox;
use super::links::Links;
use crate::net::Shared;
use crate::seal::Key;
use crate::types::{BootId, Phase, Rng};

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
}

impl Instance {
    /// Whether the node was told to end.
    pub(super) fn is_ending(&self) -> bool {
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
