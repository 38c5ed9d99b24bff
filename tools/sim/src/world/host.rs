//! A host of the virtual network. A host has an address, at most one process that runs a node, a socket buffer, an
//! uplink, and a log of the node's events.

use core::net::SocketAddr;
use std::collections::VecDeque;

use bruit::internals::Rng;
use bruit::seal::Sealing;
use bruit::{Event, Instant, Node, Notice, Span};

use super::rumor_loops::RumorLoops;
use super::storage::Storage;
use crate::cable::Bottleneck;
use crate::flights::Flight;
use crate::{Build, Latency, Spec};

/// The monotonic clock of a host.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    /// The virtual time at which the clock was set.
    pub at: Instant,
    /// The time that the clock showed when it was set.
    pub showed: Span,
    /// The number of microseconds that the clock gains per second. Negative if it loses time.
    pub gains_ppm: i32,
}

impl Clock {
    /// Returns by how many microseconds the clock advances in a second of virtual time.
    fn micros_per_s(self) -> u64 {
        MILLION.saturating_add_signed(self.gains_ppm.into())
    }
}

/// The number of microseconds in a second.
const MILLION: u64 = 1_000_000;

/// Returns `span * by / over`, rounded up.
fn scaled(span: Span, by: u64, over: u64) -> Span {
    if by == over {
        return span;
    }
    let nanos = (u128::from(span.as_nanos()) * u128::from(by)).div_ceil(over.max(1).into());
    Span::nanos(nanos.try_into().unwrap_or(u64::MAX))
}

/// The way in which a process lacks processor time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Starvation {
    /// Each run is late by a random delay with this distribution.
    Late(Latency),
    /// The process runs for `runs` in each [`Starvation::PERIOD`], counted from `since`.
    Quota { runs: Span, since: Instant },
}

impl Starvation {
    /// The period of a quota, as in Linux by default.
    const PERIOD: Span = Span::millis(100);

    /// Returns for how long the process has to wait, if it has work now.
    pub fn delay(self, now: Instant, rng: &mut Rng) -> Span {
        match self {
            Self::Late(delay) => delay.draw(rng),
            Self::Quota { runs, since } => {
                let passed = Span::nanos(now.since(since).as_nanos() % Self::PERIOD.as_nanos());
                if passed < runs { Span::ZERO } else { Self::PERIOD.saturating_sub(passed) }
            }
        }
    }
}

/// The state of a host's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Process {
    /// The process runs normally.
    Up,
    /// The process gets processor time late: when a timer is due or a datagram arrives, it may run only after a delay.
    Starved(Starvation),
    /// The process neither reads nor sends datagrams, but its timers run.
    Blocked,
    /// The process does nothing until it is resumed.
    Paused,
    /// The process has died.
    Down,
}

/// A host. The fields that every event uses come first, so that they share cache lines.
#[derive(Debug)]
#[repr(C, align(64))]
pub(crate) struct Host {
    /// The node. `None` while the process is down, and while the simulator calls the node.
    pub node: Option<Box<Node>>,
    /// The other event loops of the node, if it has several.
    pub rumor_loops: Option<Box<RumorLoops>>,
    pub clock: Clock,
    /// The last instant at which the node was called for a timer, and how often it was called at that instant. A very
    /// high number means that the node asks for the next call again and again without letting time pass.
    pub last_ticks: (Instant, u32),
    pub process: Process,
    /// The time at which a process with too little processor time runs next. `None` if it has neither a datagram to
    /// read nor a due timer to handle.
    pub runs_at: Option<Instant>,
    pub addr: SocketAddr,
    pub uplink: Bottleneck,
    /// The description from which each process of this host is created.
    pub spec: Box<Spec>,
    /// The program that the next process of this host runs.
    pub build: Build,
    /// The addresses through which the present process was told to join.
    pub seeds: Vec<SocketAddr>,
    pub storage: Box<Storage>,
    /// The views of the node, if the world builds them.
    pub views: Option<Box<bruit::internals::Follower>>,
    /// The seconds by which the host's wall clock has been moved. No node reads this clock.
    pub wall_offset_s: i64,
    /// The datagrams that wait in the socket because the process is paused, blocked or starved.
    pub inbox: VecDeque<Flight>,
    /// The last events of the node, with the virtual time of each.
    pub events: VecDeque<(Instant, Event)>,
    /// The number of events that were removed from `events` to make room.
    pub events_forgotten: u64,
    /// The first notices that the node has reported, with the virtual time of each. A notice is a condition that an
    /// operator should know about. Unlike events, old notices are not replaced by later ones.
    pub notices: VecDeque<(Instant, Notice)>,
}

impl Host {
    pub fn new(spec: Spec, build: Build, addr: SocketAddr) -> Self {
        Self {
            spec: Box::new(spec),
            build,
            seeds: Vec::new(),
            storage: Box::default(),
            views: None,
            rumor_loops: None,
            addr,
            process: Process::Down,
            node: None,
            clock: Clock::default(),
            wall_offset_s: 0,
            inbox: VecDeque::new(),
            runs_at: None,
            uplink: Bottleneck::default(),
            events: VecDeque::new(),
            events_forgotten: 0,
            notices: VecDeque::new(),
            last_ticks: (Instant::ZERO, 0),
        }
    }

    /// Returns the time that the host's monotonic clock shows at the virtual time `now`.
    pub fn clock_time(&self, now: Instant) -> Instant {
        Instant::ZERO + self.clock.showed + scaled(now.since(self.clock.at), self.clock.micros_per_s(), MILLION)
    }

    /// Returns the virtual time at which the host's monotonic clock shows `local`.
    pub fn virtual_time(&self, local: Instant) -> Instant {
        self.clock.at + scaled(local.since(Instant::ZERO + self.clock.showed), MILLION, self.clock.micros_per_s())
    }

    /// Gives all event loops of the running node other keys.
    pub fn set_sealing(&mut self, now: Instant, sealing: Sealing) {
        let local = self.clock_time(now);
        self.rumor_loops.iter_mut().for_each(|loops| loops.set_sealing(local, &sealing));
        assert!(self.node.as_mut().expect("it runs").set_sealing(local, sealing), "it was created with keys");
    }

    /// Stores an event of the node. Removes the oldest stored event if there are already `max`.
    pub fn keep_event(&mut self, now: Instant, event: Event, max: usize) {
        if max == 0 {
            return;
        }
        if self.events.len() == max {
            self.events.pop_front();
            self.events_forgotten += 1;
        }
        self.events.push_back((now, event));
    }
}
