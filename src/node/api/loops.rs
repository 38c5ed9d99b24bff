//! Lets several event loops work for one node.
//!
//! Such a node has one [`Node`] for each event loop, and each handles the rumors of one [`Part`] of the origins. The
//! first loop also runs the rest of the protocol. The others do nothing else, and are called *rumor loops*.
//!
//! Other nodes see one node with one address, one boot id and one packet counter. Each event loop has a socket at that
//! address. A datagram that names no event loop arrives at the first one. If it has rumors for others, the driver
//! passes it on to them. If this happens often, the sender is told how many event loops there are
//! ([`crate::node::extensions::loops`]). Then it sends urgent rumors straight to those that handle them.
//!
//! A rumor loop learns the members and the phase of the node from the first event loop, by [`Node::copy_member`] and
//! [`Node::follow`]. It never changes them itself: the context ignores all timers, messages and events that do not
//! concern rumors.

use core::net::SocketAddr;
use core::sync::atomic::AtomicU64;
use std::sync::Arc;

use crate::context::{Division, Sender};
use crate::members::MemberView;
use crate::node::Node;
use crate::rumors::messages::loops::RawLoops;
use crate::types::{Instant, NodeId, Part, Phase};

impl Node {
    /// Makes this one of `count` event loops that work for the node. The first one has the index 0. `packet_counter`
    /// must be the same for all of them, and 0 at the start.
    ///
    /// A rumor loop must not be told to join. It follows the first event loop, see [`Node::follow`].
    #[doc(hidden)]
    pub fn divide(&mut self, index: u8, count: u8, packet_counter: Arc<AtomicU64>) {
        debug_assert!(self.cx.phase() == Phase::Idle && self.cx.me.counter == 0, "the node has not begun yet");
        *self.cx.division.get_mut(&self.access) = Division {
            part: Part::new(self.cx.me.id, index, count),
            only_rumors: index > 0,
            packet_counter: Some(packet_counter),
            ..Division::whole(self.cx.me.id)
        };
    }

    /// Returns the upper half of the packet counter.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn counter_high(&self) -> u32 {
        (self.cx.last_packet_counter() >> 32) as u32
    }

    /// Advances the packet counter, as if the node had sent so many datagrams.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn skip_packets(&mut self, count: u64) {
        self.cx.me.get_mut(&self.access).counter += count;
        if let Some(of_all_loops) = &self.cx.division.packet_counter {
            of_all_loops.fetch_add(count, core::sync::atomic::Ordering::Relaxed);
        }
    }

    /// Returns and clears the bitmask of the other event loops to which the last datagram must be passed.
    #[doc(hidden)]
    pub const fn take_needed_by(&mut self) -> u32 {
        self.cx.take_needed_by()
    }

    /// Handles a datagram that another event loop of this node has received and passed on.
    #[doc(hidden)]
    pub fn on_passed_datagram(&mut self, now: Instant, from: SocketAddr, bytes: &[u8]) {
        self.set_now(now);
        self.on_datagram(from, bytes, true);
        self.report_changes();
        self.cx.take_needed_by();
    }

    /// Copies the node's phase, and the fingerprints of members and state, from the first event loop to one that
    /// handles only rumors.
    #[doc(hidden)]
    pub fn follow(&mut self, now: Instant, phase: Phase, fingerprints: (u64, u64)) {
        debug_assert!(self.cx.division.only_rumors);
        self.set_now(now);
        self.cx.division.get_mut(&self.access).fingerprints = fingerprints;
        if self.cx.phase() == phase {
            return;
        }
        self.members.set_phase(&mut self.cx, phase);
        match phase {
            Phase::Joined => self.rumors.begin_receiving_rumors(&mut self.cx, &self.members, None),
            Phase::Left => self.cx.disarm_all(),
            Phase::Idle | Phase::Joining | Phase::Leaving => {}
        }
    }

    /// Copies a slot of the member table from the first event loop to one that handles only rumors. `before` is the
    /// slot's previous occupant. `member` is the present one, with the high half of its packet counter.
    #[doc(hidden)]
    pub fn copy_member(&mut self, now: Instant, before: Option<NodeId>, member: Option<(&MemberView<'_>, u32)>) {
        debug_assert!(self.cx.division.only_rumors);
        self.set_now(now);
        self.members.copy_member(&mut self.cx, before, member);
        self.report_changes();
    }

    /// Returns this event loop's part of the fingerprint of the rumors.
    #[doc(hidden)]
    #[must_use]
    pub const fn rumor_root_of_part(&self) -> u64 {
        self.rumors.root_of_part()
    }

    /// Sets the other event loops' part of the fingerprint of the rumors.
    #[doc(hidden)]
    pub fn set_rumor_root_of_others(&mut self, now: Instant, root: u64) {
        self.rumors.set_root_of_others(now, root);
    }

    /// Returns a member that has sent rumors to this event loop although the round-trip time to it is not known. The
    /// first event loop then measures it, see [`Node::measure`].
    #[doc(hidden)]
    pub fn take_unmeasured(&mut self) -> Option<NodeId> {
        let slot = self.rumors.unmeasured.take()?;
        self.members.table.at(slot).map(|member| member.id)
    }

    /// Makes this node soon ping a member, to measure the round-trip time.
    #[doc(hidden)]
    pub fn measure(&mut self, member: NodeId) {
        self.rumors.unmeasured = self.members.table.find(member).or(self.rumors.unmeasured);
    }

    /// Occasionally tells a member how many event loops this node has, if its datagram had to be passed to another
    /// loop.
    pub(crate) fn tell_loops(&mut self, sender: &Sender) {
        if self.cx.is_needed_elsewhere() && sender.slot.is_some() && self.cx.rng.below(TELL_ONE_IN) == 0 {
            // If the answer is dropped, the first event loop just keeps passing datagrams on.
            let _queued = self.cx.answer(*sender, RawLoops::new(self.cx.division.part.count()).into());
        }
    }
}

/// One in this many datagrams that must be passed to another event loop is answered with a [`RawLoops`].
const TELL_ONE_IN: u32 = 16;
