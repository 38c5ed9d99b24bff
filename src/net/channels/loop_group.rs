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
use core::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize};
use core::time::Duration;
use std::sync::{Arc, OnceLock};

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

/// The furthest that an event loop may run ahead of an unsent packet counter. The rest of the receiver's replay window
/// is for probes and their answers, which are exempt, and for reordering in the network.
const LEAD_MAX: u64 = 704;
/// Stands for an event loop without unsent datagrams.
const ALL_SENT: u64 = u64::MAX;

/// A lower bound of the packet counters that one event loop has not sent yet. It has a cache line of its own.
#[derive(Debug)]
#[repr(align(64))]
struct Unsent(AtomicU64);

/// The packet counters of all event loops of a node.
#[derive(Debug)]
pub(crate) struct PacketCounters {
    /// The last counter that any event loop has taken.
    pub last: Arc<AtomicU64>,
    unsent: Box<[Unsent]>,
    /// The event loops that wait for another one, with one bit for each.
    waiting: AtomicU32,
}

impl PacketCounters {
    pub(crate) fn new(loops: usize) -> Self {
        let unsent = (0..loops).map(|_| Unsent(AtomicU64::new(ALL_SENT))).collect();
        Self { last: Arc::default(), unsent, waiting: AtomicU32::new(0) }
    }

    /// Returns the number of bytes that [`PacketCounters::new`] allocates for each event loop.
    pub(crate) const fn memory_bytes() -> usize {
        size_of::<Unsent>()
    }
}

/// Limits how far the packet counter of one event loop runs ahead of the others.
///
/// All event loops take their counters from one sequence, and each sends its datagrams in batches. A receiver refuses a
/// sealed datagram whose counter is more than 960 below the highest one. So while one event loop has unsent datagrams,
/// for example because its thread was preempted, the others stop [`LEAD_MAX`] counters later. They behave as with a full
/// socket until they are woken: rumors wait, and probes and their answers still leave.
#[derive(Debug)]
pub(crate) struct Lead {
    index: usize,
    /// The counter up to which this event loop may write without looking at the others again.
    limit: u64,
    has_unsent: bool,
    /// Whether this event loop has stopped writing, and must try again when it is woken.
    pub is_waiting: bool,
}

impl Lead {
    pub(crate) const fn new(index: usize) -> Self {
        Self { index, limit: 0, has_unsent: false, is_waiting: false }
    }

    /// Notes that this event loop is about to write a datagram. Returns `false` if it is too far ahead of another one,
    /// which then wakes it.
    pub(crate) fn begin_datagram(&mut self, all: &PacketCounters) -> bool {
        let last = all.last.load(SeqCst);
        if !core::mem::replace(&mut self.has_unsent, true) {
            all.unsent[self.index].0.store(last, SeqCst);
        }
        if last < self.limit || self.raise_limit(all, last) {
            return true;
        }
        // Look once more after asking to be woken: the other event loop may have sent its datagrams in between.
        all.waiting.fetch_or(1 << self.index, SeqCst);
        let may_write = self.raise_limit(all, last);
        self.is_waiting |= !may_write;
        may_write
    }

    /// Computes the limit again, and returns whether it is above `last`.
    fn raise_limit(&mut self, all: &PacketCounters, last: u64) -> bool {
        let others = all.unsent.iter().enumerate().filter(|(index, _)| *index != self.index);
        self.limit = others.map(|(_, unsent)| unsent.0.load(SeqCst)).fold(last, u64::min) + LEAD_MAX;
        last < self.limit
    }

    /// Notes that the kernel has taken all datagrams of this event loop. Returns the event loops to wake, with one bit
    /// for each.
    pub(crate) fn note_all_sent(&mut self, all: &PacketCounters) -> u32 {
        if !core::mem::take(&mut self.has_unsent) {
            return 0;
        }
        let oldest = all.unsent[self.index].0.swap(ALL_SENT, SeqCst);
        // Wake the other event loops only if this one was `LEAD_MAX` packet counters behind, since only then can it
        // have blocked them. Otherwise waiting loops would wake each other.
        let has_stopped_others = all.last.load(SeqCst) >= oldest + LEAD_MAX && all.waiting.load(SeqCst) != 0;
        if has_stopped_others { all.waiting.swap(0, SeqCst) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_loop_runs_far_ahead_of_unsent_datagrams() {
        let all = PacketCounters::new(2);
        let (mut slow, mut fast) = (Lead::new(0), Lead::new(1));
        let mut send = |most: u64| {
            let mut one = || {
                let may_write = fast.begin_datagram(&all);
                all.last.fetch_add(u64::from(may_write), SeqCst);
                assert_eq!(fast.note_all_sent(&all), 0);
                may_write
            };
            (0..most).take_while(|_| one()).count() as u64
        };
        assert_eq!(send(5_000), 5_000, "the other one has nothing to send");
        assert!(slow.begin_datagram(&all));
        assert_eq!(send(5_000), LEAD_MAX);
        assert_eq!(slow.note_all_sent(&all), 0b10);
        assert_eq!(send(5_000), 5_000);
    }

    #[test]
    #[cfg(all(target_os = "linux", feature = "seal"))]
    fn a_sealing_loop_waits_for_a_preempted_one() {
        use std::time::{Duration, Instant};

        use crate::config::Config;
        use crate::config::Identity;
        use crate::config::Limits;
        use crate::config::Params;
        use crate::config::Profile;
        use crate::net::{Loop, Loops, Options, start};
        use crate::seal::Key;
        use crate::seal::Keyring;
        use crate::seal::Sealing;
        use crate::types::BootId;
        use crate::types::Class;
        use crate::types::Topic;

        const PATIENCE: Duration = Duration::from_secs(120);
        let keys = Keyring::new([Key::from_bytes(&core::array::from_fn(|n| n as u8))]).expect("one key");
        let params =
            Params::new(&Config::new(Profile::Local), &Limits::for_members(16)).expect("consistent").unsealed();
        let params = params.with_sealing(Sealing::new(keys)).expect("rumors are short enough");
        let options = Options { bind: ([127, 0, 0, 1], 0).into(), ..Options::default() };
        let identity = |name: &str| {
            let name = name.parse().expect("a name");
            Identity { name, cluster: "lead", addr: options.bind, boot: BootId::random(), zone: "", tags: &[] }
        };
        let seed = start(params.clone(), &identity("seed"), &[], &options).expect("a free port");
        let two = Loops::new(2).expect("few");
        let (mut loops, node) = Loop::divided(two, params, &identity("a"), &[seed.addr()], &options).expect("a port");
        let group = Arc::clone(&loops[1].first().and_then(|end| end.grouped.as_ref()).expect("one of two").group);
        // The second event loop has begun a datagram, and gets no processor time.
        let (all, mut preempted) = (&group.counters, Lead::new(1));
        assert!(preempted.begin_datagram(all));
        let first = loops.remove(0);
        let thread = std::thread::spawn(move || first.run());
        // Without its second event loop, it does not get ready.
        assert!((0..12_000).any(|_| node.wait_joined(PATIENCE / 12_000)));
        let publish_until = |is_done: &dyn Fn() -> bool| {
            let began = Instant::now();
            while !is_done() {
                assert!(began.elapsed() < PATIENCE, "the counter is at {}", all.last.load(SeqCst));
                // `publish` would wait for the event loop, which waits for this thread.
                if node.try_publish(Topic::from_u64(1), Class::Urgent, &[0; 1_000]).is_err() {
                    std::thread::yield_now();
                }
            }
        };
        let is_beyond_window = || all.last.load(SeqCst) > 960;
        publish_until(&|| all.waiting.load(SeqCst) != 0 || is_beyond_window());
        assert_eq!(preempted.note_all_sent(all), 0b01, "the first event loop waits");
        publish_until(&is_beyond_window);
        node.stop();
        drop(loops);
        thread.join().expect("no panic").expect("the selector works");
    }
}
