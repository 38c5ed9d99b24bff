//! Lets several event loops work for one node. `src/node/division.rs` says how they share the work.
//!
//! ```text
//!   datagrams that name no event loop        rumors that name a rumor loop
//!                  |                                     |
//!          first event loop  -- passes datagrams on --> rumor loop, ..
//!                  |         -- members and phase ---->  |
//!                  +---- events, rumors --> Handle <-----+
//! ```
//! Each event loop has its own thread, its own socket at the node's address, and its own [`Node`](crate::Node). They
//! share queues for datagrams, and read the members and the phase from the memory that the first one writes for
//! handles.

use core::net::SocketAddr;
use core::sync::atomic::Ordering::{AcqRel, Relaxed, Release, SeqCst};
use core::sync::atomic::{AtomicBool, AtomicU64};
use core::time::Duration;
use std::sync::{Arc, OnceLock};

use crossbeam_channel::{Receiver, Sender};

use super::buffers::Buffers;
use super::counter_lead::{Lead, PacketCounters};
use super::endpoint::Endpoint;
use super::payloads::{Payloads, Ticket};
use super::shared::Shared;
use super::snapshot::Copied;
use crate::id::NodeId;
use crate::limits::Limits;
use crate::node::Phase;
use crate::time::Instant;
use crate::wire::MAX_MAX_DATAGRAM;

/// The number of datagrams that may wait for an event loop after another one has passed them on.
const PASSED_MAX: usize = 1_024;
/// The highest number of passed datagrams that an event loop handles in one round.
const PASSED_PER_ROUND: usize = 256;
/// The time for which the first event loop waits for the end of each other one when the node ends.
const ENDED_WITHIN: Duration = Duration::from_secs(1);

/// A datagram that another event loop has received.
#[derive(Debug)]
struct Passed {
    from: SocketAddr,
    ticket: Ticket,
}

/// The datagrams that wait for one event loop.
#[derive(Debug)]
struct Inbox {
    payloads: Payloads,
    queue: Sender<Passed>,
    waiting: Receiver<Passed>,
    /// Whether the event loop has been woken since it last began to take datagrams.
    called: AtomicBool,
}

impl Inbox {
    fn new() -> Self {
        let (queue, waiting) = crossbeam_channel::bounded(PASSED_MAX);
        let payloads = Payloads::new(PASSED_MAX, MAX_MAX_DATAGRAM);
        Self { payloads, queue, waiting, called: AtomicBool::new(false) }
    }

    const fn memory_bytes() -> usize {
        Payloads::memory_bytes(PASSED_MAX, MAX_MAX_DATAGRAM) + PASSED_MAX * (size_of::<Passed>() + size_of::<usize>())
    }

    /// Adds a datagram. Returns `false` if there is no room.
    fn put(&self, from: SocketAddr, bytes: &[u8]) -> bool {
        let Some(ticket) = self.payloads.put(bytes) else { return false };
        let queued = self.queue.try_send(Passed { from, ticket });
        debug_assert!(queued.is_ok(), "the queue has a slot for each payload");
        queued.is_ok()
    }
}

/// The memory that the event loops of a node share.
#[derive(Debug)]
pub(super) struct LoopGroup {
    /// The memory that each event loop shares with the handles, that of the first one first. Set once, before they run.
    loops: OnceLock<Box<[Arc<Shared>]>>,
    inboxes: Box<[Inbox]>,
    /// For each event loop, the number that its rumors add to the fingerprint of all rumors.
    rumor_roots: Box<[AtomicU64]>,
    /// The id of a member to which the first event loop has to measure the round-trip time, or 0.
    unmeasured: AtomicU64,
    pub counters: PacketCounters,
}

impl LoopGroup {
    /// Makes the memory for `count` event loops.
    pub(super) fn new(count: usize) -> Self {
        Self {
            loops: OnceLock::new(),
            inboxes: (0..count).map(|_| Inbox::new()).collect(),
            rumor_roots: (0..count).map(|_| AtomicU64::new(0)).collect(),
            unmeasured: AtomicU64::new(0),
            counters: PacketCounters::new(count),
        }
    }

    /// Returns the number of bytes that [`LoopGroup::new`] allocates for each event loop.
    pub(super) const fn memory_bytes() -> usize {
        Inbox::memory_bytes() + size_of::<Inbox>() + size_of::<AtomicU64>() + PacketCounters::memory_bytes()
    }

    /// Names the event loops, the first one first.
    pub(super) fn introduce(&self, loops: Box<[Arc<Shared>]>) {
        let is_first_call = self.loops.set(loops).is_ok();
        debug_assert!(is_first_call, "the event loops of a node never change");
    }

    fn loops(&self) -> &[Arc<Shared>] {
        self.loops.get().map_or(&[], |loops| loops)
    }

    /// Passes a datagram to another event loop. Returns `false` if there is no room.
    fn pass(&self, to: usize, from: SocketAddr, bytes: &[u8]) -> bool {
        let inbox = &self.inboxes[to];
        let is_queued = inbox.put(from, bytes);
        if !inbox.called.swap(true, SeqCst) {
            self.wake(to);
        }
        is_queued
    }

    fn wake(&self, index: usize) {
        if let Some(shared) = self.loops().get(index) {
            shared.wake();
        }
    }

    /// Returns what the rumors of all other event loops add to the fingerprint.
    fn rumor_root_of_others(&self, index: usize) -> u64 {
        let others = self.rumor_roots.iter().enumerate().filter(|(other, _)| *other != index);
        others.fold(0, |sum, (_, root)| sum.wrapping_add(root.load(Relaxed)))
    }

    /// Ends the others when one event loop has ended. The first one waits for them, so that the port is free when the
    /// node counts as ended.
    pub(super) fn end_with(&self, index: usize) {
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
    pub(super) fn stop_all(&self) {
        self.loops().iter().for_each(|one| one.stop());
    }
}

/// The knowledge of one event loop about the others that work for its node.
#[derive(Debug)]
pub(super) struct GroupedLoop {
    pub group: Arc<LoopGroup>,
    pub index: usize,
    /// Room for a datagram that another event loop has passed on.
    datagram: Box<[u8]>,
    /// On the first event loop: the phase and the membership fingerprint for which the others were last woken.
    told: (Phase, u64),
    /// On a rumor loop: which records of members it has copied from the first event loop.
    copied: Option<Members>,
    lead: Lead,
}

/// The members that a rumor loop has copied from the first event loop.
#[derive(Debug)]
struct Members {
    versions: Copied,
    /// The member in each slot of the first event loop.
    ids: Box<[Option<NodeId>]>,
}

impl GroupedLoop {
    pub(super) fn new(group: Arc<LoopGroup>, index: usize, limits: &Limits) -> Box<Self> {
        let copied = (index > 0).then(|| Members {
            versions: Copied::new(limits),
            ids: vec![None; limits.members as usize].into_boxed_slice(),
        });
        let datagram = vec![0; MAX_MAX_DATAGRAM].into_boxed_slice();
        Box::new(Self { group, index, datagram, told: (Phase::Idle, 0), copied, lead: Lead::new(index) })
    }

    /// Returns the memory that the first event loop shares with the handles.
    pub(super) fn first(&self) -> Option<&Arc<Shared>> {
        self.group.loops().first()
    }
}

impl Endpoint {
    /// Passes the datagram that the node has handled last to the other event loops that need it.
    pub(super) fn pass_on(&mut self, from: SocketAddr, bytes: &[u8]) {
        if let Some(grouped) = &self.grouped {
            let mut needed_by = self.node.take_needed_by();
            while needed_by != 0 {
                let is_passed = grouped.group.pass(needed_by.trailing_zeros() as usize, from, bytes);
                self.io.passed_on += u64::from(is_passed);
                self.io.lost_between_loops += u64::from(!is_passed);
                needed_by &= needed_by - 1;
            }
        }
    }

    /// Lets a node with keys write only datagrams that cannot wait, if its packet counter is too far ahead of the unsent
    /// datagrams of another event loop.
    pub(super) fn limit_lead(&mut self) {
        let Some(grouped) = self.grouped.as_deref_mut() else { return };
        let is_limited = self.shared.fixed.has_keys && self.node.may_transmit();
        if is_limited && !grouped.lead.begin_datagram(&grouped.group.counters) {
            self.node.set_congested(true);
        }
    }

    /// Wakes the event loops that wait for this one, after the kernel has taken all its datagrams.
    pub(super) fn release_lead(&mut self) {
        let Some(grouped) = self.grouped.as_deref_mut() else { return };
        let mut waiting = grouped.lead.note_all_sent(&grouped.group.counters);
        while waiting != 0 {
            grouped.group.wake(waiting.trailing_zeros() as usize);
            waiting &= waiting - 1;
        }
    }

    /// Tries to write the datagrams that have waited for another event loop.
    pub(super) fn end_wait_for_lead(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.grouped.as_deref_mut().is_some_and(|grouped| core::mem::take(&mut grouped.lead.is_waiting)) {
            self.node.set_congested(self.backlog.full().is_some());
            self.take_output(now, buffers);
        }
    }

    /// Learns what the other event loops know, and handles the datagrams that they have passed on.
    pub(super) fn learn_from_others(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(mut grouped) = self.grouped.take() else { return };
        self.node.set_rumor_root_of_others(now, grouped.group.rumor_root_of_others(grouped.index));
        if grouped.copied.is_none() {
            let unmeasured = &grouped.group.unmeasured;
            if unmeasured.load(Relaxed) != 0 {
                self.node.measure(NodeId::from_u64(unmeasured.swap(0, Relaxed)));
            }
        }
        self.take_passed(now, &mut grouped, buffers);
        self.grouped = Some(grouped);
    }

    /// On a rumor loop, copies the members and the phase of the node from the first event loop.
    pub(super) fn follow_first_loop(&mut self, now: Instant) {
        let Some(grouped) = self.grouped.as_deref_mut() else { return };
        let (Some(first), Some(copied)) = (grouped.group.loops().first(), &mut grouped.copied) else { return };
        let node = &mut self.node;
        // Read the phase before the members. The first event loop stores the members before the phase, so when the
        // phase is `Joined`, they are known.
        let phase = first.vitals.phase();
        first.snapshot.visit_changed(&mut copied.versions, |at, member| {
            let id = &mut copied.ids[at];
            let before = core::mem::replace(id, member.map(|(member, _)| member.id));
            node.copy_member(now, before, member);
        });
        node.follow(now, phase, (first.vitals.fingerprint(), first.vitals.state_fingerprint()));
        node.follow_key(first.vitals.adopted_key());
    }

    /// Handles datagrams that other event loops have passed on, up to [`PASSED_PER_ROUND`].
    fn take_passed(&mut self, now: Instant, grouped: &mut GroupedLoop, buffers: &mut Buffers) {
        let GroupedLoop { group, index, datagram, .. } = grouped;
        let inbox = &group.inboxes[*index];
        if inbox.called.load(Relaxed) {
            inbox.called.swap(false, AcqRel);
        }
        for _ in 0..PASSED_PER_ROUND {
            let Ok(Passed { from, ticket }) = inbox.waiting.try_recv() else { return };
            let bytes = &mut datagram[..ticket.len()];
            inbox.payloads.take(ticket, bytes);
            self.node.on_passed_datagram(now, from, bytes);
            self.take_output(now, buffers);
        }
        self.waiting.work |= !inbox.waiting.is_empty();
    }

    /// Tells the other event loops what has changed in this round.
    pub(super) fn tell_others(&mut self) {
        let Some(grouped) = &mut self.grouped else { return };
        grouped.group.rumor_roots[grouped.index].store(self.node.rumor_root_of_part(), Relaxed);
        if grouped.copied.is_none() {
            let now = (self.node.phase(), self.node.membership_fingerprint());
            if grouped.told != now {
                grouped.told = now;
                (1..grouped.group.loops().len()).for_each(|other| grouped.group.wake(other));
            }
            return;
        }
        if let Some(member) = self.node.take_unmeasured() {
            grouped.group.unmeasured.store(member.as_u64(), Release);
        }
    }
}
