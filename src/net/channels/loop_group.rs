//! Lets several event loops work for one node. `src/node/api/loops.rs` says how they share the work.
//!
//! ```text
//!   datagrams without a loop index           rumors with the index of a rumor loop
//!                  |                                     |
//!          first event loop  -- passes datagrams on --> rumor loop, ..
//!                  |         -- members and phase ---->  |
//!                  +---- events, rumors --> Handle <-----+
//! ```
//! Each event loop has its own thread, its own socket at the node's address, and its own [`Node`](crate::Node). They
//! share queues for datagrams, and read the members and the phase from the memory that the first one writes for
//! handles.
//!
//! Each event loop gets a part of the rumors, not a part of the work on each rumor. So the loops write no common memory
//! for a rumor, and two of them receive about twice as much. The members stay with the first loop, because all parts of
//! the protocol read them.
//!
//! Keys are not divided. The value of a shared key is computed from the entries of all its writers, so each read and
//! write would have to ask all loops. Nor do keys keep one core busy: the budget of the profile `lan`, 16 MB a second,
//! lets a node send fewer than 250,000 values of 64 bytes a second, and each takes about a microsecond.

use core::net::SocketAddr;
use core::sync::atomic::Ordering::{Relaxed, SeqCst};
use core::sync::atomic::{AtomicU64, AtomicUsize};
use core::time::Duration;
use std::sync::{Arc, OnceLock};

use super::counter_lead::PacketCounters;
use super::shared::Shared;
use crate::net::lock_free::payloads::Payloads;
use crate::net::lock_free::queue::Queue;
use crate::net::wakeups::loop_waker::WakeFlag;
use crate::wire::MAX_MAX_DATAGRAM;

/// The number of datagrams that may wait for an event loop after another one has passed them on.
const PASSED_MAX: usize = 1_024;
/// The time for which the first event loop waits for the end of each other one when the node ends.
const ENDED_WITHIN: Duration = Duration::from_secs(1);

/// A datagram that another event loop has received.
#[derive(Debug)]
pub(crate) struct Passed {
    from: SocketAddr,
    len: usize,
}

/// The datagrams that wait for one event loop.
#[derive(Debug)]
pub(crate) struct Inbox {
    payloads: Payloads,
    pub waiting: Queue<Passed>,
    pub woken: WakeFlag,
}

impl Inbox {
    fn new() -> Self {
        let payloads = Payloads::new(PASSED_MAX, MAX_MAX_DATAGRAM);
        Self { payloads, waiting: Queue::new(PASSED_MAX), woken: WakeFlag::default() }
    }

    const fn memory_bytes() -> usize {
        Payloads::memory_bytes(PASSED_MAX, MAX_MAX_DATAGRAM) + Queue::<Passed>::memory_bytes(PASSED_MAX)
    }

    /// Adds a datagram. Returns `false` if there is no room.
    fn put(&self, from: SocketAddr, bytes: &[u8]) -> bool {
        self.waiting.push(|slot| Passed { from, len: self.payloads.put(slot, bytes) }).is_ok()
    }

    /// Copies the next datagram into `room`, and returns it with its source.
    pub(crate) fn take<'a>(&self, room: &'a mut [u8]) -> Option<(SocketAddr, &'a [u8])> {
        self.waiting.pop_with(|slot, Passed { from, len }| {
            self.payloads.take(slot, &mut room[..len]);
            (from, &room[..len])
        })
    }
}

/// The memory that the event loops of a node share.
#[derive(Debug)]
pub(crate) struct LoopGroup {
    /// The memory that each event loop shares with the handles, by the index of the loop. Set once, before they run.
    loops: OnceLock<Box<[Arc<Shared>]>>,
    pub inboxes: Box<[Inbox]>,
    /// For each event loop, the share of its rumors in the fingerprint of all rumors.
    pub rumor_roots: Box<[AtomicU64]>,
    /// The id of a member to which the first event loop has to measure the round-trip time, or 0.
    pub unmeasured: AtomicU64,
    pub counters: PacketCounters,
    /// The number of rumor loops that have queued their last deliveries, after the node has left.
    closed: AtomicUsize,
}

impl LoopGroup {
    /// Makes the memory for `count` event loops.
    pub(crate) fn new(count: usize) -> Self {
        Self {
            loops: OnceLock::new(),
            inboxes: (0..count).map(|_| Inbox::new()).collect(),
            rumor_roots: (0..count).map(|_| AtomicU64::new(0)).collect(),
            unmeasured: AtomicU64::new(0),
            counters: PacketCounters::new(count),
            closed: AtomicUsize::new(0),
        }
    }

    /// Returns the number of bytes that [`LoopGroup::new`] allocates for each event loop.
    pub(crate) const fn memory_bytes() -> usize {
        Inbox::memory_bytes() + size_of::<Inbox>() + size_of::<AtomicU64>() + PacketCounters::memory_bytes()
    }

    /// Registers the shared memory of all event loops. Index 0 is the first event loop. Call it once.
    pub(crate) fn set_loops(&self, loops: Box<[Arc<Shared>]>) {
        let is_first_call = self.loops.set(loops).is_ok();
        debug_assert!(is_first_call, "the event loops of a node never change");
    }

    pub(crate) fn loops(&self) -> &[Arc<Shared>] {
        self.loops.get().map_or(&[], |loops| loops)
    }

    /// Passes a datagram to another event loop. Returns `false` if there is no room.
    pub(crate) fn pass(&self, to: usize, from: SocketAddr, bytes: &[u8]) -> bool {
        let inbox = &self.inboxes[to];
        let is_queued = inbox.put(from, bytes);
        if inbox.woken.set() {
            self.wake(to);
        }
        is_queued
    }

    pub(crate) fn wake(&self, index: usize) {
        if let Some(shared) = self.loops().get(index) {
            shared.wake();
        }
    }

    /// Returns the sum of the rumor fingerprints of all other event loops.
    pub(crate) fn rumor_root_of_others(&self, index: usize) -> u64 {
        let others = self.rumor_roots.iter().enumerate().filter(|(other, _)| *other != index);
        others.fold(0, |sum, (_, root)| sum.wrapping_add(root.load(Relaxed)))
    }

    /// Tells the first event loop that a rumor loop has queued its last deliveries. Each calls this once.
    pub(crate) fn note_rumor_loop_closed(&self) {
        self.closed.fetch_add(1, SeqCst);
        self.wake(0);
    }

    /// Whether all rumor loops have queued their last deliveries.
    pub(crate) fn are_rumor_loops_closed(&self) -> bool {
        self.closed.load(SeqCst) + 1 == self.inboxes.len()
    }

    /// Ends all event loops of the node when one has ended. The first one waits for them, so that the port is free when
    /// the node counts as ended.
    pub(crate) fn end_with(&self, index: usize) {
        let Some((first, others)) = self.loops().split_first() else { return };
        if index > 0 {
            first.stop();
            return;
        }
        others.iter().for_each(|other| other.stop());
        for other in others {
            let _has_ended = other.wait_stopped(ENDED_WITHIN);
        }
    }

    /// Tells all event loops to end, and waits for none.
    pub(crate) fn stop_all(&self) {
        self.loops().iter().for_each(|one| one.stop());
    }
}
