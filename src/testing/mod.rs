//! A cluster for the tests of your program: real nodes in one process, on a network in memory.
//!
//! The nodes have their usual event loop and [`Handle`](crate::net::Handle), and run in real time. They open no socket
//! and no other file descriptor, so any number of tests can run side by side.
//!
//! ```
//! use std::time::Duration;
//!
//! use bruit::testing::Network;
//! use bruit::{Event, net::Incoming};
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! const TIMEOUT: Duration = Duration::from_secs(60);
//!
//! let network = Network::new();
//! let a = network.builder("a").start()?;
//! let b = network.builder("b").tag("role", "cache").start()?;
//! assert!(a.incoming_within(TIMEOUT).any(|item| matches!(item, Incoming::Event(Event::Up(up)) if up.id == b.id())));
//!
//! network.crash("b");
//! assert!(a.incoming_within(TIMEOUT).any(|item| matches!(item, Incoming::Event(Event::Failed(_)))));
//!
//! let b = network.builder("b").start()?;
//! assert!(b.wait_ready(TIMEOUT));
//! # Ok(())
//! # }
//! ```
//!
//! [`Builder::driver`] works here too, and opens two descriptors. On tokio, pass the builder to `bruit_tokio::start`. `docs/guide.md` has an overview.

mod host;
mod switch;

use core::fmt;
use core::net::SocketAddr;
use core::time::Duration;
use std::sync::Arc;

use self::host::HostRef;
use self::switch::{Activity, PerLink, Switch, addr_of};
use crate::config::{Config, Params, Profile};
use crate::net::Builder;

/// Returns the settings of the nodes of a [`Network`]: those of [`Profile::Lan`], with shorter timers.
///
/// A new cluster is ready within half a second, and a crash is noticed within about two. As with `Lan`, a node may
/// stall for 1 s without being declared dead.
#[must_use]
pub const fn config() -> Config {
    Config {
        probe_interval: Duration::from_millis(250),
        ack_prior: Duration::from_millis(100),
        ack_ceiling: Duration::from_millis(250),
        suspicion_factor: 1,
        health_max: 2,
        gossip_interval: Duration::from_millis(25),
        claims_per_second: 20,
        revive_interval: Duration::from_millis(200),
        hello_interval: Duration::from_millis(20),
        cold_start_wait: Duration::from_millis(300),
        conflict_wait: Duration::from_millis(250),
        ..Config::new(Profile::Lan)
    }
}

/// Returns [`config`] with the default limits. Add keys or voters to it, and pass it to [`Builder::params`].
#[must_use]
pub fn params() -> Params {
    Params::try_from(config()).expect("the settings for tests are consistent")
}

/// A network in memory, with one host for each name that [`Network::builder`] was called with.
///
/// Changes of the links affect the datagrams that are sent after the call. Dropping the network ends all its nodes as
/// [`Network::crash`] does, and waits for the threads of their event loops.
///
/// # Panics
/// Each method that takes the name of a node panics if `builder` was never called with that name.
pub struct Network {
    switch: Arc<Switch>,
}

impl Network {
    /// Makes a network without nodes, on which every datagram arrives at once.
    #[must_use]
    pub fn new() -> Self {
        Self::with_seed(0)
    }

    /// Like [`Network::new`], with another seed for the random [losses](Network::loss). The seed does not make a test
    /// deterministic, since the nodes run on threads and in real time.
    #[must_use]
    pub fn with_seed(seed: u64) -> Self {
        Self { switch: Arc::new(Switch::new(seed)) }
    }

    /// Returns a builder for the node with this name. To restart a node that has ended, start that builder again or ask
    /// for a new one. The name keeps its address and its links.
    ///
    /// The seeds of a node are the nodes with its cluster label that are running when it starts. If there is none, it
    /// founds the cluster. So nodes can start in any order, or all at once.
    ///
    /// All settings of the builder work as usual, except these:
    ///
    /// | setting | on this network |
    /// |---|---|
    /// | [`bind`](Builder::bind), [`advertise`](Builder::advertise) | ignored: the node has the address [`Network::addr`] |
    /// | [`seed`](Builder::seed) | addresses of this network replace the automatic seeds; others are ignored, and so is [`seed_name`](Builder::seed_name) |
    /// | [`key`](Builder::key) | default: a key of this network; no file is read or made |
    /// | [`loops`](Builder::loops) | ignored: the node has one event loop |
    /// | [`params`](Builder::params), [`profile`](Builder::profile) | replace the short timers; begin with [`params()`] or [`config()`] to keep them |
    ///
    /// # Panics
    /// If [`Builder::new`] refuses the name.
    #[track_caller]
    pub fn builder(&self, name: &str) -> Builder {
        let mut builder = match Builder::new(name) {
            Ok(builder) => builder.params(params()),
            Err(error) => panic!("{name:?} cannot be the name of a node: {error}"),
        };
        let index = self.switch.lock().add_host(name);
        builder.host = Some(Arc::new(HostRef { switch: Arc::clone(&self.switch), index }));
        builder
    }

    /// Returns the address of a node. It means nothing outside of this network.
    #[must_use]
    #[track_caller]
    pub fn addr(&self, name: &str) -> SocketAddr {
        addr_of(self.host(name))
    }

    /// Cuts the link between two nodes, in both directions. They can still hear of each other through other nodes.
    #[track_caller]
    pub fn cut(&self, a: &str, b: &str) {
        let (a, b) = (self.host(a), self.host(b));
        self.switch.lock().links.cuts.extend([(a, b), (b, a)]);
    }

    /// Drops the datagrams from one node to another, but not those in the other direction.
    #[track_caller]
    pub fn cut_one_way(&self, from: &str, to: &str) {
        let link = (self.host(from), self.host(to));
        self.switch.lock().links.cuts.insert(link);
    }

    /// Cuts a node off from all others, including those that start later.
    ///
    /// The others declare it dead as after a crash. In a cluster of four or more, the node itself only suspects them for
    /// several seconds longer, since no member confirms its suspicions.
    #[track_caller]
    pub fn isolate(&self, name: &str) {
        self.partition([name]);
    }

    /// Cuts a group of nodes off from all others, including those that start later. Each call adds a further group.
    #[track_caller]
    pub fn partition(&self, side: impl IntoIterator<Item = impl AsRef<str>>) {
        // A closure would hide the caller from the message of a panic.
        let mut hosts = Vec::new();
        for name in side {
            hosts.push(self.host(name.as_ref()));
        }
        self.switch.lock().links.sides.push(hosts.into_iter().collect());
    }

    /// Ends all cuts, isolations and partitions. Delays, losses, pauses and crashes stay.
    pub fn heal(&self) {
        let links = &mut self.switch.lock().links;
        links.cuts.clear();
        links.sides.clear();
    }

    /// Sets the time that a datagram takes, one way, on all links. Default: none.
    pub fn delay(&self, delay: Duration) {
        self.switch.lock().links.delay = PerLink::new(delay.into());
    }

    /// Sets the time that a datagram takes between two nodes, in each direction, until the next [`Network::delay`].
    #[track_caller]
    pub fn delay_between(&self, a: &str, b: &str, delay: Duration) {
        let (a, b) = (self.host(a), self.host(b));
        self.switch.lock().links.delay.set_between(a, b, delay.into());
    }

    /// Sets the share of datagrams that are lost at random, on all links. Default: 0.
    ///
    /// # Panics
    /// Unless the share is between 0 and 1.
    #[track_caller]
    pub fn loss(&self, share: f64) {
        check_share(share);
        self.switch.lock().links.loss = PerLink::new(share);
    }

    /// Sets the share of datagrams that are lost between two nodes, in each direction, until the next
    /// [`Network::loss`].
    ///
    /// # Panics
    /// Unless the share is between 0 and 1.
    #[track_caller]
    pub fn loss_between(&self, a: &str, b: &str, share: f64) {
        check_share(share);
        let (a, b) = (self.host(a), self.host(b));
        self.switch.lock().links.loss.set_between(a, b, share);
    }

    /// Ends a node as a failure of its host does: it says no farewell, writes no last snapshot, and its address falls
    /// silent. Returns when the node has ended. Its handles then behave as after
    /// [`Handle::stop`](crate::net::Handle::stop).
    #[track_caller]
    pub fn crash(&self, name: &str) {
        self.switch.crash(self.host(name), false);
    }

    /// Ends a node as `kill -9` does. This is like [`Network::crash`], but its host reports the closed port to each
    /// sender, without delay. So the others notice it sooner.
    #[track_caller]
    pub fn kill(&self, name: &str) {
        self.switch.crash(self.host(name), true);
    }

    /// Halts the event loop of a node, as SIGSTOP does, and returns when it stands still. Its clock goes on, and
    /// datagrams wait in its receive buffer. Calls of its handles that need the event loop time out. The next steps of a
    /// [`Driver`](crate::net::Driver) do nothing.
    ///
    /// # Panics
    /// If the node is not running.
    #[track_caller]
    pub fn pause(&self, name: &str) {
        let host = self.set_activity(name, Activity::Pausing);
        let mut state = self.switch.lock();
        while state.hosts[host].instance.as_ref().is_some_and(|it| it.activity == Activity::Pausing && !it.is_driven) {
            state = self.switch.wait(state);
        }
    }

    /// Lets a paused node go on.
    ///
    /// # Panics
    /// If the node has ended, or was never started.
    #[track_caller]
    pub fn resume(&self, name: &str) {
        self.set_activity(name, Activity::Running);
    }

    /// Changes the activity of a node, and tells its event loop. Returns the number of its host.
    #[track_caller]
    fn set_activity(&self, name: &str, activity: Activity) -> usize {
        let host = self.host(name);
        let mut state = self.switch.lock();
        let Some(instance) = &mut state.hosts[host].instance else {
            panic!("the node {name:?} is not running; start it first");
        };
        instance.activity = activity;
        instance.node.wake();
        self.switch.changed.notify_all();
        host
    }

    /// Returns the number of the host with this name.
    #[track_caller]
    fn host(&self, name: &str) -> usize {
        let state = self.switch.lock();
        let Some(host) = state.names.get(name) else {
            let names = state.names.keys();
            panic!("the network has no node {name:?}, only {names:?}; `Network::builder` adds a name");
        };
        *host
    }
}

#[track_caller]
fn check_share(share: f64) {
    assert!((0.0..=1.0).contains(&share), "a loss of {share} is not between 0 and 1; for 10 %, pass 0.1");
}

impl Default for Network {
    fn default() -> Self {
        Self::new()
    }
}

/// Prints the names of the nodes.
impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").field("names", &self.switch.lock().names.keys()).finish_non_exhaustive()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let hosts = {
            let mut state = self.switch.lock();
            state.is_closed = true;
            state.hosts.len()
        };
        (0..hosts).for_each(|host| self.switch.crash(host, false));
        let threads = core::mem::take(&mut self.switch.lock().threads);
        let panicked = threads.into_iter().filter_map(|thread| thread.join().err()).count();
        assert!(
            panicked == 0 || std::thread::panicking(),
            "{panicked} event loops have panicked; see the messages above"
        );
    }
}
