//! The memory that an event loop shares with the handles of a node: atomics, a snapshot and a waker. Commands and
//! events do not go through this memory, but through bounded queues.

use core::net::SocketAddr;
use core::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64};
use core::time::Duration;
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};

use arrayvec::{ArrayString, ArrayVec};
use crossbeam_channel::Sender;

use super::advertised::Advertised;
use super::data_dir::Board;
use super::error::CommandError;
use super::fence::Fence;
use super::last_heard::LastHeard;
use super::leaving::Departure;
use super::ranges_board::RangesBoard;
use super::readiness::Signal;
use super::snapshot::Snapshot;
use super::stats::IoMode;
use super::stats_board::StatsBoard;
use super::system::{self, Calls};
use super::tags::NewTags;
use super::voters::{NewVoters, VoterCount};
use super::waker::WakeHandle;
use crate::id::{BootId, ClusterKey, Name, NodeId};
use crate::id::{RumorId, Topic};
use crate::node::{Node, Phase};
use crate::rumor::Order;
use crate::seal::{KeyId, Sealing};
use crate::time::{Instant, Span};

/// The highest number of seeds that one command carries. A longer list takes several commands.
pub(super) const SEEDS_PER_COMMAND: usize = 16;

/// A request of an embedder to the event loop.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Join(ArrayVec<SocketAddr, SEEDS_PER_COMMAND>),
    Leave,
    Remove(NodeId),
    RemoveZone(ArrayString<{ u8::MAX as usize }>),
    Subscribe(Option<Topic>, Order),
    Unsubscribe(Option<Topic>),
    Reread(RumorId),
    /// Advertise this address, which the handle has checked.
    SetAddr(SocketAddr),
    SetTags(Arc<NewTags>),
    SetVoters(Arc<NewVoters>),
    ForgetSilentSeeds,
    ForgetSeeds(ArrayVec<SocketAddr, SEEDS_PER_COMMAND>),
    /// Send with the label of the first cluster, and also accept that of the second.
    SetCluster(ClusterKey, Option<ClusterKey>),
    /// Replace the keys with which the node encrypts datagrams. The handle has checked that the node has memory for
    /// them.
    SetSealing(Sealing),
}

/// A request, and the channel for its answer.
#[derive(Debug)]
pub(super) struct Command {
    pub request: Request,
    pub reply: Sender<Result<(), CommandError>>,
}

/// The properties of a node that the event loop never changes.
#[derive(Debug)]
pub(super) struct Fixed {
    pub name: Name,
    pub id: NodeId,
    pub boot: BootId,
    /// The label of the cluster. Only handles take the lock.
    pub cluster: Mutex<String>,
    pub zone: Box<str>,
    pub local_addr: SocketAddr,
    pub recv_buffer: usize,
    pub send_buffer: usize,
    pub memory_bytes: usize,
    /// Whether the node was created with keys to encrypt datagrams.
    pub has_keys: bool,
}

/// The clock that all event loops of this process share. It starts when the process makes its first event loop. Nodes
/// that align their timers to this clock wake up at the same moments, even on different loops.
///
/// The clock goes on while the machine is suspended. So when the machine wakes up, keys of the replicated state have
/// expired if their time to live ended during the suspension. But the selector (epoll) does not count the suspension in
/// its time-outs. So the event loop may sleep for the rest of its last time-out before it notices how late it is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    /// The time from the boot of the machine until this clock began.
    began: Duration,
}

impl Clock {
    pub(super) fn of_process() -> Self {
        static START: OnceLock<Duration> = OnceLock::new();
        Self { began: *START.get_or_init(system::since_boot) }
    }

    pub(super) fn now(self) -> Instant {
        Instant::ZERO + system::since_boot().saturating_sub(self.began).into()
    }

    /// Returns the time from the boot of the machine until `at`.
    fn since_boot(self, at: Instant) -> Duration {
        self.began.saturating_add(Duration::from_nanos(at.as_nanos()))
    }
}

impl Fixed {
    /// Whether the node is told of a seed. A node with keys does not believe its own hello when it comes back, so it
    /// would wait for ever for a seed that is its own socket.
    pub(super) fn needs_seed(&self, seed: SocketAddr) -> bool {
        !self.has_keys || !super::address::is_own(self.local_addr, seed)
    }
}

/// The memory that the event loop and the handles of one node share.
#[derive(Debug)]
pub(super) struct Shared {
    pub fixed: Fixed,
    pub advertised: Advertised,
    clock: Clock,
    started: Instant,
    cord: WakeHandle,
    pub snapshot: Snapshot,
    pub last_heard: LastHeard,
    pub board: StatsBoard,
    pub ranges: RangesBoard,
    pub vitals: Vitals,
    /// The signal to a reader that sleeps on a file descriptor.
    pub signal: Arc<Signal>,
    pub departure: Departure,
    /// The state of the data folder, if the node has one.
    pub folder: OnceLock<Arc<Board>>,
    stop: AtomicBool,
    stopped: Mutex<bool>,
    ended: Condvar,
}

impl Shared {
    pub(super) fn new(
        fixed: Fixed,
        addr: SocketAddr,
        (clock, started): (Clock, Instant),
        cord: WakeHandle,
        (snapshot, last_heard): (Snapshot, LastHeard),
        board: StatsBoard,
    ) -> Self {
        Self {
            fixed,
            advertised: Advertised::new(addr),
            clock,
            started,
            cord,
            snapshot,
            last_heard,
            board,
            ranges: RangesBoard::new(),
            vitals: Vitals::default(),
            signal: Arc::default(),
            departure: Departure::default(),
            folder: OnceLock::new(),
            stop: AtomicBool::new(false),
            stopped: Mutex::new(false),
            ended: Condvar::new(),
        }
    }

    /// Returns the time by the clock of the process.
    pub(super) fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Returns the fence of the node.
    pub(super) fn fence(&self) -> Fence {
        Fence::new(self.clock.since_boot(self.vitals.fence_deadline()))
    }

    /// Returns the time since the node was created.
    pub(super) fn uptime(&self) -> Span {
        self.now().since(self.started)
    }

    /// Wakes the event loop, which then runs a round of this node.
    pub(super) fn wake(&self) {
        self.cord.ring();
    }

    pub(super) fn stop(&self) {
        self.stop.store(true, SeqCst);
        self.wake();
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stop.load(Relaxed)
    }

    /// Notes that the node has ended and its socket is closed.
    pub(super) fn set_stopped(&self) {
        let mut stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner);
        *stopped = true;
        // Do this before anybody can learn of the end, since the descriptor of an ended node is readable.
        self.signal.raise();
        drop(stopped);
        self.ended.notify_all();
    }

    /// Waits until the node has ended, but not longer than `timeout`. Returns whether the node has ended.
    pub(super) fn wait_stopped(&self, timeout: Duration) -> bool {
        let stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = self.ended.wait_timeout_while(stopped, timeout, |stopped| !*stopped);
        *waited.unwrap_or_else(PoisonError::into_inner).0
    }

    pub(super) fn has_stopped(&self) -> bool {
        *self.stopped.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Calls `look` again and again, with growing pauses, until it returns something or the time `timeout` is over.
pub(super) fn wait<T>(timeout: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let (began, mut pause) = (std::time::Instant::now(), Duration::from_micros(20));
    loop {
        let left = timeout.saturating_sub(began.elapsed());
        let found = look();
        if found.is_some() || left == Duration::ZERO {
            return found;
        }
        std::thread::sleep(pause.min(left));
        pause = (pause * 2).min(Duration::from_millis(5));
    }
}

/// The values that the event loop stores at the end of each round, so that handles can read them even while the loop
/// hangs. Each value is consistent in itself, but two values that are read together may be from different rounds.
#[derive(Debug, Default)]
pub(super) struct Vitals {
    round_at: AtomicU64,
    fence_deadline: AtomicU64,
    pub voters: VoterCount,
    fingerprint: AtomicU64,
    state_fingerprint: AtomicU64,
    health: AtomicU32,
    /// Unlike the other values, the phase is also stored within a round, before an event is queued.
    phase: AtomicU8,
    phase_after_round: AtomicU8,
    is_ready: AtomicBool,
    single: AtomicBool,
    /// The ids of two keys, or 0 for none.
    adopted_key: AtomicU8,
    missing_key: AtomicU8,
}

const PHASES: [Phase; 5] = [Phase::Idle, Phase::Joining, Phase::Joined, Phase::Leaving, Phase::Left];

const _: () = {
    let mut code = 0;
    while code < PHASES.len() {
        assert!(PHASES[code] as usize == code, "phases are stored as their position in the list");
        code += 1;
    }
};

fn load_phase(stored: &AtomicU8) -> Phase {
    PHASES.get(usize::from(stored.load(Acquire))).copied().unwrap_or(Phase::Idle)
}

impl Vitals {
    pub(super) fn store(&self, now: Instant, node: &Node, calls: Calls) {
        self.fingerprint.store(node.membership_fingerprint(), Relaxed);
        self.state_fingerprint.store(node.state_root(), Relaxed);
        self.health.store(node.health(), Relaxed);
        self.store_keys(node);
        self.store_phase(node.phase());
        self.phase_after_round.store(node.phase() as u8, Release);
        self.is_ready.store(node.is_ready(), Release);
        self.single.store(!calls.are_batched(), Relaxed);
        self.fence_deadline.store(node.fence_deadline().as_nanos(), Relaxed);
        self.voters.store(node);
        self.round_at.store(now.as_nanos(), Release);
    }

    pub(super) fn store_keys(&self, node: &Node) {
        self.adopted_key.store(node.adopted_key().map_or(0, KeyId::get), Relaxed);
        self.missing_key.store(node.missing_key().map_or(0, KeyId::get), Relaxed);
    }

    pub(super) fn adopted_key(&self) -> Option<KeyId> {
        KeyId::new(self.adopted_key.load(Relaxed))
    }

    pub(super) fn missing_key(&self) -> Option<KeyId> {
        KeyId::new(self.missing_key.load(Relaxed))
    }

    pub(super) fn store_phase(&self, phase: Phase) {
        self.phase.store(phase as u8, Release);
    }

    pub(super) fn round_at(&self) -> Instant {
        Instant::from_nanos(self.round_at.load(Acquire))
    }

    fn fence_deadline(&self) -> Instant {
        Instant::from_nanos(self.fence_deadline.load(Relaxed))
    }

    pub(super) fn fingerprint(&self) -> u64 {
        self.fingerprint.load(Relaxed)
    }

    pub(super) fn state_fingerprint(&self) -> u64 {
        self.state_fingerprint.load(Relaxed)
    }

    pub(super) fn health(&self) -> u32 {
        self.health.load(Relaxed)
    }

    pub(super) fn phase(&self) -> Phase {
        load_phase(&self.phase)
    }

    /// Returns the phase at the end of the last round. The events of that round are queued, and its datagrams are sent.
    pub(super) fn phase_after_round(&self) -> Phase {
        load_phase(&self.phase_after_round)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.is_ready.load(Acquire)
    }

    pub(super) fn io(&self) -> IoMode {
        if self.single.load(Relaxed) { IoMode::Single } else { IoMode::Mmsg }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn phases_match_their_index() {
        for phase in PHASES {
            assert_eq!(PHASES[phase as usize], phase);
        }
    }
}
