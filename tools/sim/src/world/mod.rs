//! The virtual world: hosts, the network between them, and the order in which things happen.

mod accuse;
mod form;
pub(crate) mod host;
mod inputs;
mod inspect;
mod install;
mod moving;
#[cfg(test)]
mod old_age;
mod rumor_loops;
mod running;
pub(crate) mod shortage;
mod storage;
#[cfg(test)]
mod tests;
mod transit;
pub(crate) mod work;

use core::net::SocketAddr;
use std::collections::VecDeque;

use bruit::internals::{NodeHooks, Rng};
use bruit::wire::MAX_MAX_DATAGRAM;
use bruit::{ConfigError, Input, Instant, Node, Span};
use xxhash_rust::xxh3::Xxh3;

use super::addresses::{AddressOwner, Addresses};
use super::build::Build;
use super::cable::Cable;
use super::flights::{Flight, FlightKind, Flights};
use super::link::Latency;
use super::network::Network;
use super::observe::{AnyObserver, Observer};
use super::passing::{Fate, Passing};
use super::schedule::Schedule;
use super::spec::{Death, HostId, Spec};
use super::tally::Tally;
use host::{Clock, Host, Process, Starvation};
use shortage::Shortage;
use storage::Storage;

/// The interval at which [`World::run_until`] checks its condition.
const CHECK_EVERY: Span = Span::millis(5);

/// The capacities of a [`World`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The most hosts that the world can have. Default: 1,024. Starting one more host panics; raise this limit if a
    /// test needs more hosts.
    pub hosts: u32,
    /// The most datagrams that can be under way at the same time. Default: 65,536. Any further datagram is lost and
    /// counted.
    pub in_flight: u32,
    /// The most datagrams that can wait in the socket of a process that is paused, blocked or starved. Default: 256,
    /// about as many small datagrams as a Linux socket holds by default. Any further datagram is lost and counted.
    pub inbox: u32,
    /// The most events that are kept for each host. Default: 4,096. Each further event replaces the oldest one, which
    /// is counted as dropped. With 0, events are neither kept nor counted.
    pub events: u32,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { hosts: 1_024, in_flight: 65_536, inbox: 256, events: 4_096 }
    }
}

/// A function of the test that decides the fate of each datagram.
type FateRule = Box<dyn FnMut(&Passing<'_>) -> Fate>;

/// A virtual network of real nodes. The [module](super) describes its purpose.
///
/// The world calls each [`Node`](bruit::Node) as an event loop must: it passes one input, then takes all datagrams,
/// then all events, and then asks for the next timeout. If a datagram and a timer are due at the same time, the
/// datagram comes first. If a test panics while the world exists, the world prints its seed.
pub struct World<O: ?Sized = ()> {
    seed: u64,
    pub(super) rng: Rng,
    pub(super) now: Instant,
    pub(super) bounds: Bounds,
    pub(super) hosts: Vec<Host>,
    /// The host at each address.
    pub(super) addresses: Addresses,
    /// The network between the hosts. Use it to set links, cut them and heal them.
    pub network: Network,
    /// The datagrams that are under way.
    pub(super) flights: Flights,
    /// The time at which each host has to run next.
    pub(super) schedule: Schedule,
    pub(super) fate_rule: Option<FateRule>,
    /// The datagrams that wait for [`World::release`], each with its sender.
    pub(super) held_back: VecDeque<(HostId, Flight)>,
    pub(super) tally: Tally,
    /// How often each capacity was too small, summed over the nodes that have died. [`World::shortage`] adds the counts
    /// of the running nodes.
    pub(super) shortage: Shortage,
    /// The hash over all datagrams sent so far.
    pub(super) trace: Xxh3,
    /// The buffer into which nodes write their datagrams.
    pub(super) transmit_buf: Box<[u8]>,
    /// Whether the datagrams stay in the node for now, see [`World::in_one_round`].
    pub(super) is_amid_round: bool,
    /// Whether the nodes that start get views. This needs an observer that follows the changes of members.
    pub(super) builds_views: bool,
    /// `Some` if a call that touches too many entries is an error.
    pub(super) checked_calls: Option<work::CheckedCalls>,
    /// The observer, which is called for everything that happens in the world.
    // The last field, because only this one may be of a type whose size is not known.
    pub observer: O,
}

impl World {
    /// Creates an empty world without an observer. All randomness comes from `seed`.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::watched(seed, Bounds::default(), ())
    }

    /// Creates an empty world with these capacities and without an observer. All randomness comes from `seed`.
    #[must_use]
    pub fn with_bounds(seed: u64, bounds: Bounds) -> Self {
        Self::watched(seed, bounds, ())
    }
}

impl<O: Observer> World<O> {
    /// Creates an empty world with an observer.
    #[must_use]
    pub fn watched(seed: u64, bounds: Bounds, observer: O) -> Self {
        Self {
            observer,
            seed,
            rng: Rng::from_seed(seed),
            now: Instant::ZERO,
            bounds,
            hosts: Vec::new(),
            addresses: Addresses::default(),
            network: Network::default(),
            flights: Flights::new(bounds.in_flight),
            schedule: Schedule::new(bounds.hosts),
            fate_rule: None,
            held_back: VecDeque::new(),
            tally: Tally::default(),
            shortage: Shortage::default(),
            trace: Xxh3::new(),
            builds_views: false,
            checked_calls: None,
            is_amid_round: false,
            transmit_buf: vec![0; MAX_MAX_DATAGRAM].into_boxed_slice(),
        }
    }

    /// Builds the views of all nodes that start from now on, if the observer follows the changes of members.
    #[must_use]
    pub fn with_views(mut self) -> Self {
        self.builds_views = O::CHANGES;
        self
    }
}

impl<O: ?Sized> World<O> {
    /// Returns the seed of the world.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the virtual time since the world was created.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// Returns the XXH3-64 hash over time, sender, receiver and bytes of every datagram sent so far. Two worlds with
    /// the same seed and the same calls return the same hash.
    #[must_use]
    pub fn trace(&self) -> u64 {
        self.trace.digest()
    }

    /// Returns the numbers of datagrams that were sent, delivered and lost since the world was created.
    #[must_use]
    pub const fn tally(&self) -> Tally {
        self.tally
    }

    /// Returns the world's random generator. A test that makes its own random choices with it can be repeated with the
    /// seed of the world alone.
    pub const fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }
}

impl<O: Observer> World<O> {
    /// Returns the same world with an observer of any type. The largest functions are written for this type, so that
    /// they are compiled only once.
    pub(super) fn erased(&mut self) -> &mut World<dyn AnyObserver + '_> {
        self
    }

    // The following methods start, stop and change hosts.

    /// Starts a node on a new host and lets it join through `seeds`. Without seeds, the node founds a cluster.
    ///
    /// # Errors
    /// If the node cannot be created, for example because of a bad name or a profile that is too long.
    ///
    /// # Panics
    /// If there are already [`Bounds::hosts`] hosts, if another process already listens at the address, or if there are
    /// more seeds than [`Limits::seeds`](bruit::Limits::seeds).
    pub fn start(&mut self, spec: &Spec, seeds: &[SocketAddr]) -> Result<HostId, ConfigError> {
        self.start_build(spec, Build::default(), seeds)
    }

    /// Does the same as [`World::start`], but the host runs the program `build`.
    ///
    /// # Errors
    /// If the node cannot be created.
    ///
    /// # Panics
    /// In the same cases as [`World::start`].
    pub fn start_build(&mut self, spec: &Spec, build: Build, seeds: &[SocketAddr]) -> Result<HostId, ConfigError> {
        let id = self.erased().add_host(spec, build, Storage::default())?;
        self.join(id, seeds);
        Ok(id)
    }

    /// Lets a node join through `seeds`, in addition to the seeds that it already has. A node without any seeds founds
    /// a cluster.
    ///
    /// # Panics
    /// If the process does not run, or if the node refuses the seeds.
    pub fn join(&mut self, host: HostId, seeds: &[SocketAddr]) {
        self.hosts[host.index()].seeds.extend(seeds);
        self.erased().command(host, Input::Join(seeds)).expect("a node takes as many seeds as its limits say");
    }

    /// Kills a process, which sends no leave message. Datagrams that wait in its socket are lost, and so are those that
    /// arrive while it is down. `death` decides whether the senders of the latter get an error report. Datagrams that
    /// the process has sent still arrive.
    pub fn crash(&mut self, host: HostId, death: Death) {
        self.erased().close_folder(host, death);
        let h = &mut self.hosts[host.index()];
        h.process = Process::Down;
        h.rumor_loops = None;
        h.inbox.clear();
        h.seeds.clear();
        h.runs_at = None;
        self.schedule.cancel(host.0);
        let addr = h.addr;
        // If the process was down already, another host may have got its address since. That host keeps it.
        if self.addresses.get(&addr).is_none_or(|owner| owner.host == host) {
            self.addresses.insert(addr, AddressOwner { host, death: Some(death) });
        }
        if let Some(node) = h.node.take() {
            self.shortage.add(&node);
            self.observer.crashed(self.now, host, &node);
        }
    }

    /// Starts the node of a host again, with the same name and a new boot id. The node gets the address `addr`, or
    /// keeps its old one with `None`. A process that still runs is killed first. [`World::events`] still returns the
    /// events of earlier processes of the host.
    ///
    /// # Errors
    /// If the node cannot be created.
    ///
    /// # Panics
    /// If another process already listens at the address, or if there are more seeds than
    /// [`Limits::seeds`](bruit::Limits::seeds).
    pub fn restart(&mut self, host: HostId, addr: Option<SocketAddr>, seeds: &[SocketAddr]) -> Result<(), ConfigError> {
        if self.hosts[host.index()].process != Process::Down {
            self.crash(host, Death::Refusing);
        }
        let addr = addr.unwrap_or(self.hosts[host.index()].addr);
        self.erased().start_process(host, addr)?;
        self.join(host, seeds);
        Ok(())
    }

    /// Pauses a process, like SIGSTOP. Its timers stop, and its socket holds up to [`Bounds::inbox`] datagrams.
    pub fn pause(&mut self, host: HostId) {
        // A pause ends a block, so the node first sends the datagrams that it has queued.
        if self.hosts[host.index()].process == Process::Blocked {
            self.resume(host);
        }
        let h = &mut self.hosts[host.index()];
        match h.process {
            Process::Up | Process::Starved(_) | Process::Blocked => {
                h.process = Process::Paused;
                h.runs_at = None;
                self.schedule.cancel(host.0);
            }
            Process::Paused | Process::Down => {}
        }
    }

    /// Makes a process unable to use its socket until [`World::resume`]. Has no effect if the process is paused or
    /// down. Datagrams that the process wants to send wait inside it. Arriving datagrams wait in the socket, up to
    /// [`Bounds::inbox`]. The timers of the process continue. The slow members of the Lifeguard paper behave like this.
    pub fn block(&mut self, host: HostId) {
        let h = &mut self.hosts[host.index()];
        match h.process {
            Process::Up | Process::Starved(_) => {
                h.process = Process::Blocked;
                h.runs_at = None;
            }
            Process::Blocked | Process::Paused | Process::Down => {}
        }
    }

    /// Lets a paused, starved or blocked process continue, like SIGCONT. It first reads the datagrams in its socket,
    /// then handles its timers.
    pub fn resume(&mut self, host: HostId) {
        match self.hosts[host.index()].process {
            Process::Paused | Process::Starved(_) => {
                self.hosts[host.index()].process = Process::Up;
                self.erased().catch_up(host);
            }
            Process::Blocked => {
                // While the process reads the waiting datagrams, it is still blocked. So it sends nothing before it has
                // read all of them.
                self.erased().read_socket(host);
                self.hosts[host.index()].process = Process::Up;
                self.erased().catch_up(host);
                // A node works off a long queue in several ticks.
                while self.node(host).is_some_and(Node::has_queued_messages) {
                    self.erased().catch_up(host);
                }
            }
            Process::Up | Process::Down => {}
        }
    }

    /// Gives a process too little processor time until [`World::resume`]. Has no effect if the process is paused,
    /// blocked or down. When a timer is due or a datagram arrives, the process runs only after a delay drawn from
    /// `delay`. Until then its socket holds arriving datagrams, up to [`Bounds::inbox`].
    pub fn starve(&mut self, host: HostId, delay: Latency) {
        self.limit(host, Starvation::Late(delay));
    }

    /// Gives a process a quota that it uses up, as in a busy container: it runs only for `runs` in every 100 ms. Otherwise
    /// like [`World::starve`].
    pub fn throttle(&mut self, host: HostId, runs: Span) {
        self.limit(host, Starvation::Quota { runs, since: self.now });
    }

    fn limit(&mut self, host: HostId, starvation: Starvation) {
        let h = &mut self.hosts[host.index()];
        match h.process {
            Process::Up | Process::Starved(_) => h.process = Process::Starved(starvation),
            Process::Blocked | Process::Paused | Process::Down => {}
        }
    }

    /// Makes a host send through an uplink of limited speed. `None` removes the limit.
    pub fn set_cable(&mut self, host: HostId, cable: Option<Cable>) {
        self.hosts[host.index()].uplink.cable = cable;
    }

    /// Makes a host's monotonic clock gain `gains_ppm` microseconds per second, or lose them if the number is negative.
    /// The clock keeps this rate when the process is started again.
    ///
    /// # Panics
    /// If the clock would stand still or go back: if `gains_ppm` is -1,000,000 or less.
    pub fn set_clock_rate(&mut self, host: HostId, gains_ppm: i32) {
        assert!(gains_ppm > -1_000_000, "a clock must advance");
        self.observer.clock_rate_changed(host, gains_ppm);
        let h = &mut self.hosts[host.index()];
        h.clock = Clock { at: self.now, showed: h.clock_time(self.now).since(Instant::ZERO), gains_ppm };
        // The timers of the node are due at other virtual times now, so schedule the host again.
        match (h.process, h.runs_at) {
            (Process::Up | Process::Blocked, _) => {
                self.erased().drive(host, Input::Tick).expect("a tick is never refused")
            }
            // A starved process does not run now. When its next timer is due, it waits for processor time.
            (Process::Starved(_), None) => self.erased().schedule_next_timer(host),
            // A starved process that already waits for processor time gets it at a virtual time, which does not depend
            // on the host's clock. So it stays scheduled as it is.
            (Process::Starved(_), Some(_)) | (Process::Paused | Process::Down, _) => {}
        }
    }

    /// Moves a host's wall clock forwards by `by_s` seconds, or backwards if the number is negative. No node reads this
    /// clock. A test reads it with [`World::wall_clock_ms`], and passes the time to [`World::write_shared`].
    pub fn step_wall_clock(&mut self, host: HostId, by_s: i64) {
        let offset = &mut self.hosts[host.index()].wall_offset_s;
        *offset = offset.saturating_add(by_s);
    }

    // The following methods manipulate datagrams.

    /// Sets a function that is called for every datagram sent from now on. It decides the fate of the datagram before
    /// the network does. `None` removes the function.
    pub fn meddle(&mut self, fate_rule: Option<FateRule>) {
        self.fate_rule = fate_rule;
    }

    /// Returns the number of datagrams that are held back until [`World::release`].
    #[must_use]
    pub fn held(&self) -> usize {
        self.held_back.len()
    }

    /// Sends all datagrams that were held back, in the order in which nodes sent them, and returns their number. The
    /// function set by [`World::meddle`] is not called for them again.
    pub fn release(&mut self) -> usize {
        let held = core::mem::take(&mut self.held_back);
        let n = held.len();
        for (from, flight) in held {
            self.erased().transmit(from, flight.from, flight.to, Span::ZERO, &flight.bytes);
        }
        n
    }

    /// Lets a forged datagram arrive at a host now, with `from` as the sender's address. The host receives it when the
    /// world runs next.
    pub fn inject(&mut self, from: SocketAddr, to: HostId, bytes: &[u8]) {
        let to = self.hosts[to.index()].addr;
        if !self.flights.push(self.now, from, to, FlightKind::Datagram, bytes) {
            self.tally.overflowed += 1;
        }
    }

    // The following methods let virtual time pass.

    /// Lets time pass until the next datagram arrives or the next timer is due, and runs the host that this concerns.
    /// Returns false if no datagram is under way and no timer is set.
    pub fn step(&mut self) -> bool {
        self.erased().run_next()
    }

    /// Does the same as [`World::step`] if something is due until `end`. Otherwise lets time pass until then, and returns
    /// false.
    pub fn step_until(&mut self, end: Instant) -> bool {
        let is_due = self.erased().next_due().is_some_and(|at| at <= end);
        if !is_due {
            self.now = self.now.max(end);
        }
        is_due && self.step()
    }

    /// Lets `span` of virtual time pass.
    pub fn run_for(&mut self, span: Span) {
        let end = self.now + span;
        self.erased().run_to(end);
    }

    /// Lets virtual time pass until `holds` returns true, which is checked every 5 ms. Returns how long that took, or
    /// `None` if `limit` was reached first.
    pub fn run_until(&mut self, limit: Span, mut holds: impl FnMut(&Self) -> bool) -> Option<Span> {
        let begin = self.now;
        loop {
            if holds(self) {
                return Some(self.now.since(begin));
            }
            if self.now.since(begin) >= limit {
                return None;
            }
            self.run_for(CHECK_EVERY);
        }
    }
}

impl<O: ?Sized> Drop for World<O> {
    /// Prints the seed if a test fails while this world exists, so that the run can be repeated.
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "the world above: seed {}, at {} ms, {:?}",
                self.seed,
                self.now.as_nanos() / 1_000_000,
                self.tally
            );
        }
    }
}
