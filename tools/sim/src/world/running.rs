//! Runs the nodes of a [`World`]: starts them, passes them inputs, and takes their datagrams, events and timers.

use core::net::SocketAddr;

use bruit::internals::{MemberEntry, NodeHooks};
use bruit::{BootId, ConfigError, Input, Instant, Node, Refusal, Span};

use super::World;
use super::host::{Clock, Host, Process, Starvation};
use super::rumor_loops::RumorLoops;
use super::storage::Storage;
use crate::addresses::{AddressOwner, address};
use crate::observe::AnyObserver;
use crate::{Build, FolderEvent, HostId, Observer, Spec, Written};

/// The world panics if it calls one node this many times for a timer at the same virtual instant. Such a node asks for
/// the next call again and again without letting time pass. A fold of 100,000 keys takes some thousand steps.
const TICKS_PER_INSTANT_MAX: u32 = 100_000;
/// The world panics if a node sends this many datagrams after a single input, because the node would probably never
/// stop.
const TRANSMITS_PER_INPUT_MAX: u32 = 100_000;

impl<O: Observer> World<O> {
    /// Calls methods of a host's node, such as [`Node::ask`], with the time by the host's clock. The node sends nothing
    /// until time passes. Returns `None` unless the process runs normally.
    pub fn call<T>(&mut self, host: HostId, call: impl FnOnce(&mut Node, Instant) -> T) -> Option<T> {
        let running = Some(&mut self.hosts[host.index()]).filter(|host| host.process == Process::Up)?;
        let local = running.clock_time(self.now);
        let result = call(running.node.as_mut()?, local);
        self.erased().schedule_next_timer(host);
        Some(result)
    }
}

impl World<dyn AnyObserver + '_> {
    /// Creates a host and starts its node, which does not join yet.
    pub(crate) fn add_host(&mut self, spec: &Spec, build: Build, storage: Storage) -> Result<HostId, ConfigError> {
        assert!(self.hosts.len() < self.bounds.hosts as usize, "more hosts than Bounds::hosts; raise it");
        let id = HostId(self.hosts.len() as u32);
        let addr = spec.addr.unwrap_or_else(|| address(id.0));
        self.hosts.push(Host { storage: Box::new(storage), ..Host::new(spec.clone(), build, addr) });
        self.network.place_in_zone(id, &spec.zone);
        if let Err(error) = self.start_process(id, addr) {
            self.hosts.pop();
            return Err(error);
        }
        Ok(id)
    }

    /// Starts a process on a host whose last process has died, or that never had one. The process runs a new node with
    /// a new boot id, which listens at `addr`.
    pub(crate) fn start_process(&mut self, id: HostId, addr: SocketAddr) -> Result<(), ConfigError> {
        let taken = self.addresses.get(&addr).is_some_and(|owner| owner.death.is_none());
        assert!(!taken, "seed {}: another process already listens at {addr}", self.seed());
        let (boot, node_seed) = (BootId::from_u64(self.rng.next_u64()), self.rng.next_u64());
        // Draw this number even if `spec.clock` makes it unnecessary, so that this setting changes no later random
        // number.
        let clock_s = self.rng.below(400 * 86_400);
        let host = &mut self.hosts[id.index()];
        let gains_ppm = host.clock.gains_ppm;
        host.clock = match host.spec.clock {
            Some(showed) => Clock { at: Instant::ZERO, showed, gains_ppm },
            None if clock_s.is_multiple_of(2) => Clock { at: self.now, showed: Span::ZERO, gains_ppm },
            None => Clock { at: Instant::ZERO, showed: Span::secs(clock_s.into()), gains_ppm },
        };
        let (local, loops) = (host.clock_time(self.now), host.build.loops());
        let mut node = host.spec.create_node(host.build.apply(&host.spec.params), addr, boot, node_seed, local)?;
        let build = host.build;
        build.pace(&mut node);
        if build.has_folder() {
            self.open_folder(id, &mut node, local);
        }
        let host = &mut self.hosts[id.index()];
        let others = (loops > 1).then(|| RumorLoops::beside(&mut node, &host.spec, loops, &mut self.rng, local));
        host.rumor_loops = others.transpose()?.map(Box::new);
        node.skip_packets(build.packets_sent());
        self.observer.started(self.now, id, &node);
        self.observer.equipped(id, build);
        if build.has_folder() {
            self.observer.folder(self.now, id, FolderEvent::Opened);
            if host.storage.was_opened_late {
                self.observer.folder(self.now, id, FolderEvent::OpenedLate);
            }
        }
        if self.builds_views {
            host.views = Some(Box::new(bruit::internals::Follower::new(&node)));
        }
        host.node = Some(node);
        host.addr = addr;
        host.process = Process::Up;
        self.addresses.insert(addr, AddressOwner { host: id, death: None });
        Ok(())
    }

    /// Passes an input to the node of a running host. Panics if the process is blocked, paused or down.
    pub(crate) fn command(&mut self, host: HostId, input: Input<'_>) -> Result<(), Refusal> {
        match self.hosts[host.index()].process {
            Process::Up | Process::Starved(_) => self.drive(host, input),
            Process::Blocked | Process::Paused | Process::Down => {
                panic!("seed {}: {} is not running", self.seed(), self.name(host))
            }
        }
    }

    /// Passes the write `input` to a node, and tells the observer before and after it. `written` describes the same
    /// write to the observer.
    pub(crate) fn write_observed(
        &mut self,
        host: HostId,
        written: &Written<'_>,
        input: Input<'_>,
    ) -> Result<(), Refusal> {
        if let Some(node) = &self.hosts[host.index()].node {
            self.observer.writing(self.now, host, node, written);
        }
        self.command(host, input)?;
        if let Some(node) = &self.hosts[host.index()].node {
            self.observer.wrote(self.now, host, node);
        }
        Ok(())
    }

    /// Passes an input to a node. Then takes all its datagrams and events, and schedules the host for the node's next
    /// timer. If the process is blocked, its datagrams stay in the node.
    pub(crate) fn drive(&mut self, id: HostId, input: Input<'_>) -> Result<(), Refusal> {
        let at = id.index();
        let Some(mut node) = self.hosts[at].node.take() else {
            return Err(Refusal::NotRunning);
        };
        let local = self.hosts[at].clock_time(self.now);
        self.write_parts(id, &mut node, local);
        let result = if let Some(mut others) = self.hosts[at].rumor_loops.take() {
            let result = self.drive_loops(id, (&mut node, &mut others), local, input);
            self.hosts[at].rumor_loops = Some(others);
            result
        } else {
            let result = self.observe_input(id, &mut node, local, input);
            self.take_output(id, &mut node, local);
            result
        };
        let now = self.now;
        if self.observer.wants_changes() {
            while let Some((slot, entry)) = node.poll_changed_entry() {
                self.note_member(id, slot, entry.as_ref());
            }
        }
        if let Some(views) = &mut self.hosts[at].views {
            views.follow(local, &mut node);
        }
        self.observer.stepped(now, id, &node);
        self.take_parts(id, &mut node, local);
        let host = &mut self.hosts[at];
        host.node = Some(node);
        if host.runs_at.is_none() {
            self.schedule_next_timer(id);
        }
        result
    }

    /// Passes a change of a node's member table to the observer, and to the node's views.
    pub(crate) fn note_member(&mut self, id: HostId, slot: u32, entry: Option<&MemberEntry<'_>>) {
        self.observer.changed(self.now, id, slot, entry.map(|entry| &entry.member));
        if let Some(views) = &mut self.hosts[id.index()].views {
            views.note_member(slot, entry);
        }
    }

    /// Takes all datagrams, events and notices from a node, or from one of its event loops.
    pub(crate) fn take_output(&mut self, id: HostId, node: &mut Node, local: Instant) {
        let at = id.index();
        let mut buf = core::mem::take(&mut self.transmit_buf);
        let mut transmits = 0;
        let blocked = self.hosts[at].process == Process::Blocked || self.is_amid_round;
        while let Some(transmit) = (!blocked)
            .then(|| {
                self.observe_work(id, node, node.params().max_datagram(), |node| node.poll_transmit(local, &mut buf))
            })
            .flatten()
        {
            self.send(id, transmit.to, &buf[..transmit.len]);
            transmits += 1;
            assert!(transmits < TRANSMITS_PER_INPUT_MAX, "{} does not stop sending", self.hosts[at].spec.name);
        }
        self.transmit_buf = buf;
        let (now, events_max) = (self.now, self.bounds.events as usize);
        while let Some(event) = self.observe_call(id, || node.poll_event()) {
            self.observer.event(now, id, &event);
            self.hosts[at].keep_event(now, event, events_max);
        }
        while let Some(notice) = node.poll_notice() {
            self.observer.noticed(now, id, &notice);
            let notices = &mut self.hosts[at].notices;
            if notices.len() < events_max {
                notices.push_back((now, notice));
            }
        }
    }

    /// Schedules a host for the next timer of its node, or the next work of its disk.
    pub(crate) fn schedule_next_timer(&mut self, id: HostId) {
        let host = &self.hosts[id.index()];
        let first = host.node.as_ref().and_then(|node| node.poll_timeout());
        let others = host.rumor_loops.as_ref().and_then(|loops| loops.poll_timeout());
        match first.into_iter().chain(others).map(|local| host.virtual_time(local)).chain(self.folder_due(id)).min() {
            Some(at) => self.schedule.set(id.0, at.max(self.now)),
            None => self.schedule.cancel(id.0),
        }
    }

    /// Runs `call`, which calls a method of a node. Tells the observer before and after it.
    pub(crate) fn observe_call<T>(&mut self, id: HostId, call: impl FnOnce() -> T) -> T {
        self.observer.calling();
        let result = call();
        self.observer.called(self.now, id);
        result
    }

    /// Runs a host at the time for which it was scheduled: because a timer of its node is due, or because a starved
    /// process gets processor time. If a timer is due on a starved process, schedules the process to run after a delay.
    pub(crate) fn on_timer_due(&mut self, id: HostId) {
        let host = &mut self.hosts[id.index()];
        let (at, n) = host.last_ticks;
        host.last_ticks = if at == self.now { (at, n + 1) } else { (self.now, 1) };
        assert!(
            host.last_ticks.1 < TICKS_PER_INSTANT_MAX,
            "{} asks for more and more ticks at one instant",
            host.spec.name
        );
        match (host.process, host.runs_at) {
            (Process::Starved(delay), None) => self.schedule_run(id, delay),
            (Process::Starved(_), Some(_)) => self.catch_up(id),
            (Process::Up | Process::Blocked, _) => self.drive(id, Input::Tick).expect("a tick is never refused"),
            (Process::Paused | Process::Down, _) => {}
        }
    }

    /// Schedules a starved process to run after its delay, because a timer is due or a datagram has arrived.
    pub(crate) fn schedule_run(&mut self, id: HostId, starvation: Starvation) {
        let at = self.now + starvation.delay(self.now, &mut self.rng);
        self.hosts[id.index()].runs_at = Some(at);
        self.schedule.set(id.0, at);
    }

    /// Lets a process that was paused, blocked or starved read the datagrams in its socket, and then handle its timers.
    pub(crate) fn catch_up(&mut self, id: HostId) {
        self.hosts[id.index()].runs_at = None;
        self.read_socket(id);
        self.drive(id, Input::Tick).expect("a tick is never refused");
    }

    /// Passes all datagrams that wait in the socket of a host to its node.
    pub(crate) fn read_socket(&mut self, id: HostId) {
        while let Some(flight) = self.hosts[id.index()].inbox.pop_front() {
            self.deliver(id, flight);
        }
    }

    /// Lets time pass until the next datagram arrives or the next timer is due, and runs the host that this concerns.
    /// Returns false if no datagram is under way and no timer is set.
    pub(crate) fn run_next(&mut self) -> bool {
        let tick = self.schedule.next_due();
        let (at, tick) = match (self.flights.next_arrival(), tick) {
            (None, None) => return false,
            (Some(flight), None) => (flight, None),
            (None, Some((due, key))) => (due, Some(key)),
            // Datagrams come first: one of them may be the answer that the timer waits for.
            (Some(flight), Some((due, _))) if flight <= due => (flight, None),
            (Some(_), Some((due, key))) => (due, Some(key)),
        };
        self.now = self.now.max(at);
        match tick {
            Some(key) => {
                self.on_timer_due(HostId(key));
            }
            None => self.deliver_next(),
        }
        true
    }

    /// Runs everything that is due until `end`, and lets virtual time pass until then.
    pub(crate) fn run_to(&mut self, end: Instant) {
        while self.next_due().is_some_and(|at| at <= end) {
            self.run_next();
        }
        self.now = end;
    }

    pub(crate) fn next_due(&self) -> Option<Instant> {
        let tick = self.schedule.next_due().map(|(at, _)| at);
        [self.flights.next_arrival(), tick].into_iter().flatten().min()
    }
}
