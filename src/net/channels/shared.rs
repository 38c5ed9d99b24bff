//! The memory that an event loop shares with the handles of a node: atomics, a snapshot and a waker. Commands and
//! events do not go through this memory, but through bounded queues.

use core::net::SocketAddr;
use core::sync::atomic::AtomicBool;
use core::sync::atomic::Ordering::{Acquire, Relaxed, SeqCst};
use core::time::Duration;
use std::sync::{Arc, Mutex, OnceLock};

use super::departure::Departure;
use super::events::TapQueues;
use super::member_snapshot::Snapshot;
use super::reports::Reports;
use super::storage::StorageStatus;
use super::view_gate::ViewGate;
use super::vitals::{Advertised, KeptWrites, Vitals};
use crate::config::Limits;
use crate::net::driven;
use crate::net::error::CommandError;
use crate::net::lock_free::queue::{Queue, Rejected};
use crate::net::system::address::is_own;
use crate::net::system::clock::Clock;
use crate::net::values::{Fence, Setup};
use crate::net::wakeups::doorbell::Latch;
use crate::net::wakeups::loop_waker::WakeHandle;
use crate::net::wakeups::mailbox::Mailbox;
use crate::net::wakeups::reader_backoff::{poll_until, spin_for_answer};
use crate::net::wakeups::readiness::Signal;
use crate::types::{BootId, Instant, Name, NodeId, Span};

/// The time that a call waits for its answer.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// The time between two checks whether the node has ended, while a call waits for its answer.
const END_CHECKED_EVERY: Duration = Duration::from_millis(5);

impl From<Rejected> for CommandError {
    fn from(rejected: Rejected) -> Self {
        match rejected {
            Rejected::Full => Self::QueueFull,
            Rejected::Closed => Self::Stopped,
        }
    }
}

/// The properties of a node that the event loop never changes.
#[derive(Debug)]
pub(crate) struct Fixed {
    pub name: Name,
    pub id: NodeId,
    pub boot: BootId,
    /// The label of the cluster. Only handles take the lock.
    pub cluster: Mutex<String>,
    /// The settings. Only handles take the lock.
    pub setup: Mutex<Setup>,
    pub zone: Box<str>,
    pub local_addr: SocketAddr,
    pub recv_buffer: usize,
    pub send_buffer: usize,
    pub memory_bytes: usize,
    pub limits: Limits,
    /// The default size of a subscriber's queue.
    pub queue_bytes: usize,
    /// Whether the node was created with keys to encrypt datagrams.
    pub has_keys: bool,
    /// Whether the node runs on a network in memory.
    pub is_in_memory: bool,
}

impl Fixed {
    /// Whether to pass this seed address to the node. A node that encrypts rejects its own hello when it comes back, so
    /// it would wait for ever for a seed that is its own socket.
    pub(crate) fn needs_seed(&self, seed: SocketAddr) -> bool {
        !self.has_keys || !is_own(self.local_addr, seed)
    }
}

/// The memory that the event loop and the handles of one node share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub fixed: Fixed,
    pub advertised: Advertised,
    clock: Clock,
    started: Instant,
    waker: WakeHandle,
    pub snapshot: Snapshot,
    pub reports: Reports,
    pub vitals: Vitals,
    /// The signal to a reader that sleeps on a file descriptor.
    pub signal: Arc<Signal>,
    pub departure: Departure,
    pub kept_writes: KeptWrites,
    pub view_gate: Arc<ViewGate>,
    /// The state of the data folder, if the node has one.
    pub folder: OnceLock<Arc<StorageStatus>>,
    /// The queues to a second reader, once there has been one.
    pub tap: OnceLock<TapQueues>,
    /// The time at which the program last used the node's survey. Only handles take the lock.
    pub surveyed_at: Mutex<Option<Instant>>,
    stop: AtomicBool,
    /// Whether the node has stopped because its process was restored from a snapshot.
    is_copy: AtomicBool,
    stopped: Latch,
}

impl Shared {
    pub(crate) fn new(
        fixed: Fixed,
        addr: SocketAddr,
        clock: Clock,
        started: Instant,
        waker: WakeHandle,
        snapshot: Snapshot,
        reports: Reports,
    ) -> Self {
        Self {
            fixed,
            advertised: Advertised::new(addr),
            clock,
            started,
            waker,
            snapshot,
            reports,
            vitals: Vitals::default(),
            signal: Arc::default(),
            departure: Departure::default(),
            kept_writes: KeptWrites::default(),
            view_gate: Arc::default(),
            folder: OnceLock::new(),
            tap: OnceLock::new(),
            surveyed_at: Mutex::new(None),
            stop: AtomicBool::new(false),
            is_copy: AtomicBool::new(false),
            stopped: Latch::default(),
        }
    }

    /// Returns the time by the clock of the process.
    pub(crate) fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Returns the node's fence: the deadline until which it is known to belong to the majority.
    pub(crate) fn fence(&self) -> Fence {
        Fence::new(self.clock.since_boot(self.vitals.fence_deadline()))
    }

    /// Returns the queues to the second reader, while there is one.
    pub(crate) fn open_tap(&self) -> Option<&TapQueues> {
        self.tap.get().filter(|tap| tap.is_open())
    }

    /// Returns the time since the node was created.
    pub(crate) fn uptime(&self) -> Span {
        self.now().since(self.started)
    }

    /// Wakes the event loop, which then runs a round of this node.
    pub(crate) fn wake(&self) {
        self.waker.wake();
    }

    pub(crate) fn waker(&self) -> WakeHandle {
        self.waker.clone()
    }

    /// Repeats `wait`, which waits for the given time, until it has a result. Gives up if the event loop has run no
    /// round of the node in that time.
    pub(crate) fn while_running<T>(&self, mut wait: impl FnMut(Duration) -> Option<T>) -> Option<T> {
        let mut last_round = self.vitals.round_at();
        loop {
            let result = wait(ANSWER_WITHIN);
            let round = self.vitals.round_at();
            if result.is_some() || core::mem::replace(&mut last_round, round) == round {
                return result;
            }
            self.wake();
        }
    }

    /// Waits until views have answered a request. Gives up if the event loop hangs.
    pub(crate) fn wait_for_view(&self, request: u64) {
        self.while_running(|timeout| self.view_gate.wait(request, timeout).then_some(()));
    }

    /// Puts a request into a queue to the event loop, and wakes the loop. Waits for room unless the loop hangs.
    pub(crate) fn send<T: Clone>(&self, queue: &Queue<T>, request: &T) -> Result<(), CommandError> {
        let push = || match queue.push(|_| request.clone()) {
            Ok(_) => Some(Ok(())),
            Err(Rejected::Closed) => Some(Err(CommandError::Stopped)),
            Err(Rejected::Full) => None,
        };
        let sent = push().or_else(|| self.while_running(|timeout| poll_until(timeout, push)));
        sent.unwrap_or(Err(CommandError::QueueFull)).inspect(|()| self.wake())
    }

    /// Waits for the event loop's answer. A request that was queued as the node ended never gets one.
    pub(crate) fn receive<T>(&self, answers: &Mailbox<T>) -> Result<T, CommandError> {
        // On the thread of a driver, the caller runs the event loop itself.
        if driven::run_due(false) == Some(true)
            && let Ok(answer) = answers.try_take()
        {
            return Ok(answer);
        }
        // A yield lets the event loop answer at once if it waits for the same core. On a busy core it costs a time slice.
        if let Ok(answer) = spin_for_answer(|| answers.try_take()) {
            return Ok(answer);
        }
        // Checks are counted in place of the time, so that a pause of the whole process is no timeout.
        for _ in 0..ANSWER_WITHIN.as_millis() / END_CHECKED_EVERY.as_millis() {
            if self.has_stopped() {
                return answers.try_take().map_err(|_| CommandError::Stopped);
            }
            if let Ok(answer) = answers.sleep_for(END_CHECKED_EVERY) {
                return Ok(answer);
            }
        }
        Err(CommandError::NoAnswer)
    }

    pub(crate) fn stop(&self) {
        self.stop.store(true, SeqCst);
        self.wake();
    }

    pub(crate) fn note_copy(&self) {
        self.is_copy.store(true, SeqCst);
    }

    pub(crate) fn is_copy(&self) -> bool {
        self.is_copy.load(SeqCst)
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.load(Relaxed)
    }

    /// Notes that the node has ended and its socket is closed.
    pub(crate) fn set_stopped(&self) {
        // The descriptor of an ended node is readable.
        self.stopped.set_with(|| self.signal.raise());
        if let Some(tap) = self.tap.get() {
            tap.wake_readers();
        }
    }

    /// Waits until the node has ended, but not longer than `timeout`. Returns whether the node has ended.
    pub(crate) fn wait_stopped(&self, timeout: Duration) -> bool {
        self.stopped.wait(timeout)
    }

    /// Like [`Shared::has_stopped`], but never waits, and so may say so a moment earlier.
    pub(crate) fn has_begun_to_stop(&self) -> bool {
        self.stopped.has_begun()
    }

    pub(crate) fn has_stopped(&self) -> bool {
        self.stopped.is_set()
    }
}

impl Shared {
    /// Waits until the last snapshot of the node is written and its folder is free, but not longer than `timeout`.
    /// Returns whether it is. A node without a folder has nothing to wait for.
    pub(crate) fn wait_closed(&self, timeout: Duration) -> bool {
        self.folder
            .get()
            .is_none_or(|status| poll_until(timeout, || status.is_closed.load(Acquire).then_some(())).is_some())
    }
}
