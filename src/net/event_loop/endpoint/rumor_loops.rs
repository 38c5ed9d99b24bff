//! The work of an event loop for the other event loops of its node: it forwards datagrams to them, limits its packet
//! counter, and shares or copies the member table. [`LoopGroup`] is the memory between them.

use core::net::SocketAddr;
use core::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::Arc;

use super::Endpoint;
use crate::config::Limits;
use crate::net::channels::loop_group::{Lead, LoopGroup};
use crate::net::channels::member_snapshot::Copied;
use crate::net::channels::shared::Shared;
use crate::net::socket::buffers::Buffers;
use crate::types::{Instant, NodeId, Phase};
use crate::wire::MAX_MAX_DATAGRAM;

/// The highest number of datagrams from other event loops of the node that an event loop handles in one round.
const PASSED_PER_ROUND: usize = 256;

/// The state of one event loop as a member of a [`LoopGroup`].
#[derive(Debug)]
pub(crate) struct GroupedLoop {
    pub group: Arc<LoopGroup>,
    pub index: usize,
    /// Room for a datagram that another event loop has passed on.
    datagram: Box<[u8]>,
    /// On the first event loop: the phase and the membership fingerprint for which the others were last woken.
    told: (Phase, u64),
    /// On an event loop that handles only rumors: which member records it has copied from the first event loop.
    copied: Option<Members>,
    lead: Lead,
}

/// The members that an event loop for rumors only has copied from the node's first event loop.
#[derive(Debug)]
struct Members {
    versions: Copied,
    /// The member in each slot of the first event loop.
    ids: Box<[Option<NodeId>]>,
    /// The phase of the first event loop when the last pass over its members began.
    phase: Phase,
}

impl GroupedLoop {
    pub(crate) fn new(group: Arc<LoopGroup>, index: usize, limits: &Limits) -> Box<Self> {
        let copied = (index > 0).then(|| Members {
            versions: Copied::new(limits),
            ids: vec![None; limits.members as usize].into_boxed_slice(),
            phase: Phase::Idle,
        });
        let datagram = vec![0; MAX_MAX_DATAGRAM].into_boxed_slice();
        Box::new(Self { group, index, datagram, told: (Phase::Idle, 0), copied, lead: Lead::new(index) })
    }

    /// Returns the memory that the first event loop shares with the handles.
    pub(crate) fn first(&self) -> Option<&Arc<Shared>> {
        self.group.loops().first()
    }
}

impl Endpoint {
    /// Passes the datagram that the node has handled last to the other event loops that need it.
    pub(crate) fn pass_on(&mut self, from: SocketAddr, bytes: &[u8]) {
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

    /// Applies backpressure if this event loop's packet counter is too far ahead of the unsent datagrams of another
    /// loop. Otherwise those, if encrypted, would fall out of the receiver's replay window.
    pub(crate) fn limit_lead(&mut self) {
        let Some(grouped) = self.grouped.as_deref_mut() else { return };
        let is_limited = self.shared.fixed.has_keys && self.node.may_transmit();
        if is_limited && !grouped.lead.begin_datagram(&grouped.group.counters) {
            self.node.set_congested(true);
        }
    }

    /// Wakes the event loops that wait for this one, after the kernel has taken all its datagrams.
    pub(crate) fn release_lead(&mut self) {
        let Some(grouped) = self.grouped.as_deref_mut() else { return };
        let mut waiting = grouped.lead.note_all_sent(&grouped.group.counters);
        while waiting != 0 {
            grouped.group.wake(waiting.trailing_zeros() as usize);
            waiting &= waiting - 1;
        }
    }

    /// Tries to write the datagrams that were held back until another event loop had sent its older ones.
    pub(crate) fn end_wait_for_lead(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.grouped.as_deref_mut().is_some_and(|grouped| core::mem::take(&mut grouped.lead.is_waiting)) {
            self.node.set_congested(self.backlog.full().is_some());
            self.take_output(now, buffers);
        }
    }

    /// Reads the rumor fingerprints and the requests of the other event loops, and handles the datagrams that they have
    /// passed on.
    pub(crate) fn learn_from_others(&mut self, now: Instant, buffers: &mut Buffers) {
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

    /// On an event loop that handles only rumors, copies the members and the phase of the node from the first event
    /// loop. Returns `false` if the phase lags behind, because members are left for later rounds.
    pub(crate) fn follow_first_loop(&mut self, now: Instant) -> bool {
        let Some(grouped) = self.grouped.as_deref_mut() else { return true };
        let (Some(first), Some(copied)) = (grouped.group.loops().first(), &mut grouped.copied) else { return true };
        let node = &mut self.node;
        // Read the phase before the members. The first event loop stores the members before the phase, so when the
        // phase is `Joined`, they are known.
        let (latest, was_amid_pass) = (first.vitals.phase(), copied.versions.is_amid_pass());
        if !was_amid_pass {
            copied.phase = latest;
        }
        let has_ended = first.snapshot.visit_changed(&mut copied.versions, |at, member| {
            let id = &mut copied.ids[at];
            let before = core::mem::replace(id, member.map(|(member, _)| member.id));
            node.copy_member(now, before, member);
        });
        // The members may have changed again during a pass of several steps, so one more round follows it.
        self.pending.work |= !has_ended || was_amid_pass;
        let phase = if has_ended { copied.phase } else { node.phase() };
        node.follow(now, phase, (first.vitals.fingerprint(), first.vitals.state_fingerprint()));
        node.follow_key(first.vitals.adopted_key());
        phase == latest
    }

    /// Handles datagrams that other event loops have passed on, up to [`PASSED_PER_ROUND`].
    fn take_passed(&mut self, now: Instant, grouped: &mut GroupedLoop, buffers: &mut Buffers) {
        let GroupedLoop { group, index, datagram, .. } = grouped;
        let inbox = &group.inboxes[*index];
        inbox.woken.clear();
        for _ in 0..PASSED_PER_ROUND {
            let Some((from, bytes)) = inbox.take(&mut datagram[..]) else { return };
            self.node.on_passed_datagram(now, from, bytes);
            self.take_output(now, buffers);
        }
        self.pending.work |= !inbox.waiting.is_empty();
    }

    /// Publishes the rumor fingerprint of this event loop. The first loop also wakes the others if the phase or the
    /// members have changed.
    pub(crate) fn tell_others(&mut self) {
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
