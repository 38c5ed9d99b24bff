//! Lets several event loops work for one node.
//!
//! Such a node has one [`Node`] for each event loop. The first does everything that the only one of other nodes does,
//! except that it handles the rumors of a part of the origins only. Each of the others handles another part, and
//! nothing else. It is called a rumor loop here.
//!
//! Other nodes see one node with one address, one boot id and one packet counter. Each event loop has a socket at that
//! address. A datagram that names no event loop arrives at the first one. If it has rumors for others, the driver
//! passes it on to them. If this happens often, the sender is told how many event loops there are
//! ([`super::extensions::loops`]). Then it sends urgent rumors straight to those that handle them.
//!
//! A rumor loop learns the members and the phase of the node from the first event loop, by [`Node::copy_member`] and
//! [`Node::follow`]. It never changes them itself: [`Context`] ignores all timers, messages and events that do not
//! concern rumors.

use core::net::SocketAddr;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;

use crate::event::Event;
use crate::id::NodeId;
use crate::membership::Capacity;
use crate::node::context::Context;
use crate::node::extensions::ExtensionMessage;
use crate::node::extensions::loops::RawLoops;
use crate::node::messages::Message;
use crate::node::receive::Sender;
use crate::node::timers::Timer;
use crate::node::{MemberView, Node, Phase};
use crate::rumor::Part;
use crate::time::Instant;
use crate::wire::Datagram;

/// When a datagram has arrived at the first event loop although others need it too, its sender is told the number of
/// event loops with this probability: one in so many times.
const TELL_ONE_IN: u32 = 16;

/// The work of one event loop, if several work for the node.
#[derive(Debug)]
pub(super) struct Division {
    /// The origins whose rumors this event loop handles.
    pub part: Part,
    /// Whether this is a rumor loop, which handles nothing but rumors.
    pub only_rumors: bool,
    /// The other event loops that need the present datagram, with one bit for each.
    needed_by: u32,
    /// Counts the datagrams of all event loops. `None` if there is only one.
    packet_counter: Option<Arc<AtomicU64>>,
    /// The fingerprints of the members and of the replicated state that the first event loop holds. Only a rumor loop
    /// has them here.
    fingerprints: (u64, u64),
}

impl Division {
    /// Returns the work of the only event loop of a node: everything.
    pub(super) const fn whole(node: NodeId) -> Self {
        Self { part: Part::whole(node), only_rumors: false, needed_by: 0, packet_counter: None, fingerprints: (0, 0) }
    }

    /// Whether this event loop does something about `message`.
    pub(super) const fn sends(&self, message: &Message) -> bool {
        !self.only_rumors || is_about_rumors(message) || matches!(message, Message::Challenge { .. })
    }

    /// Whether this event loop needs a timer.
    pub(super) const fn needs(&self, timer: Timer) -> bool {
        !self.only_rumors || matches!(timer, Timer::Gossip | Timer::Rumors | Timer::RumorWalk | Timer::RumorPush)
    }

    /// Whether this event loop reports an event. The first one reports everything about members.
    pub(super) const fn reports(&self, event: &Event) -> bool {
        !self.only_rumors
            || matches!(
                event,
                Event::Rumor(_)
                    | Event::RumorsLost { .. }
                    | Event::TableFilling { capacity: Capacity::Origins, .. }
                    | Event::TableFull { capacity: Capacity::Origins, .. }
            )
    }

    /// Returns the fingerprints of the members and of the replicated state for the header of a datagram. `own` are
    /// those of this `Node`.
    pub(super) const fn fingerprints(&self, own: (u64, u64)) -> (u64, u64) {
        if self.only_rumors { self.fingerprints } else { own }
    }
}

const fn is_about_rumors(message: &Message) -> bool {
    matches!(
        message,
        Message::Gossip { .. }
            | Message::Rumors
            | Message::RumorWants { .. }
            | Message::RumorSupply { .. }
            | Message::RumorFeedback { .. }
            | Message::RumorSync
            | Message::RumorPage { .. }
            | Message::Extension {
                content: ExtensionMessage::RumorStartRequest(_)
                    | ExtensionMessage::RumorStart(_)
                    | ExtensionMessage::RumorEnds(_)
            }
    )
}

impl Context {
    /// Whether this event loop handles the rumors of an origin. If not, notes that another one needs the present
    /// datagram.
    pub(super) fn handles(&mut self, origin: NodeId) -> bool {
        self.division.part.is_whole() || self.handles_part(origin)
    }

    fn handles_part(&mut self, origin: NodeId) -> bool {
        let Division { part, needed_by, .. } = &mut self.division;
        let handles = part.has(origin);
        if !handles {
            *needed_by |= 1 << part.index_of(origin);
        }
        handles
    }

    /// Notes that all event loops of this node need the present datagram.
    pub(super) const fn pass_to_all(&mut self) {
        self.division.needed_by = u32::MAX;
    }

    /// Whether the present datagram is for another event loop of this node, which then gets it.
    pub(super) fn is_for_another_loop(&mut self, datagram: &Datagram<'_>) -> bool {
        let (part, addressed) = (self.division.part, datagram.event_loop());
        let is_for_another = addressed != part.index();
        if is_for_another {
            self.division.needed_by = 1 << addressed;
        }
        is_for_another
    }

    /// Returns the packet counter of the next datagram.
    pub(super) fn next_packet_counter(&self) -> u64 {
        match &self.division.packet_counter {
            None => self.me.counter + 1,
            Some(all) => all.fetch_add(1, Relaxed) + 1,
        }
    }

    /// Returns the packet counter of the latest datagram of this node, whichever event loop has written it.
    pub(super) fn last_packet_counter(&self) -> u64 {
        self.division.packet_counter.as_ref().map_or(self.me.counter, |all| all.load(Relaxed))
    }
}

impl Node {
    /// Makes this one of `count` event loops that work for the node. The first one has the index 0. `packet_counter`
    /// must be the same for all of them, and 0 at the start.
    ///
    /// A rumor loop must not be told to join. It follows the first event loop, see [`Node::follow`].
    #[doc(hidden)]
    pub fn divide(&mut self, index: u8, count: u8, packet_counter: Arc<AtomicU64>) {
        debug_assert!(self.cx.phase == Phase::Idle && self.cx.me.counter == 0, "the node has not begun yet");
        self.cx.division = Division {
            part: Part::new(self.cx.me.id, index, count),
            only_rumors: index > 0,
            packet_counter: Some(packet_counter),
            ..Division::whole(self.cx.me.id)
        };
    }

    /// Returns which other event loops need the datagram that was handled last, with one bit for each.
    #[doc(hidden)]
    pub const fn take_needed_by(&mut self) -> u32 {
        let Division { needed_by, part, .. } = &mut self.cx.division;
        let all = ((1_u64 << part.count()) - 1) as u32;
        core::mem::replace(needed_by, 0) & all & !(1 << part.index())
    }

    /// Handles a datagram that another event loop has received, because this one needs it.
    #[doc(hidden)]
    pub fn on_passed_datagram(&mut self, now: Instant, from: SocketAddr, bytes: &[u8]) {
        self.cx.now = now;
        if let Err(reason) = self.on_datagram(from, bytes, true) {
            self.cx.count_drop(reason);
        }
        self.report_changes();
        self.cx.division.needed_by = 0;
    }

    /// Tells a member how many event loops this node has, now and then. Called after a datagram of this member has
    /// arrived at the first event loop.
    pub(super) fn tell_loops(&mut self, sender: &Sender) {
        if self.cx.division.needed_by != 0 {
            self.tell_loops_sometimes(sender);
        }
    }

    fn tell_loops_sometimes(&mut self, sender: &Sender) {
        let count = self.cx.division.part.count();
        if sender.slot.is_some() && self.cx.rng.below(TELL_ONE_IN) == 0 {
            // Without an answer, the sender goes on as before.
            let _queued = self.cx.answer(*sender, RawLoops::new(count).into());
        }
    }

    /// Tells a rumor loop what the first event loop knows about the whole node: its phase, and the fingerprints of its
    /// members and its replicated state.
    #[doc(hidden)]
    pub fn follow(&mut self, now: Instant, phase: Phase, fingerprints: (u64, u64)) {
        debug_assert!(self.cx.division.only_rumors);
        self.cx.now = now;
        self.cx.division.fingerprints = fingerprints;
        if self.cx.phase == phase {
            return;
        }
        self.cx.phase = phase;
        match phase {
            Phase::Joined => self.rumors.begin_receiving_rumors(&mut self.cx, &self.members),
            Phase::Left => {
                for timer in [Timer::Gossip, Timer::Rumors, Timer::RumorWalk, Timer::RumorPush] {
                    self.cx.disarm(timer);
                }
            }
            Phase::Idle | Phase::Joining | Phase::Leaving => {}
        }
    }

    /// Copies a member from the first event loop to a rumor loop. `member` is the content of a slot there, and `before`
    /// is the member that the slot held at the last call. The number is the high half of the member's packet counter.
    #[doc(hidden)]
    pub fn copy_member(&mut self, now: Instant, before: Option<NodeId>, member: Option<(&MemberView<'_>, u32)>) {
        debug_assert!(self.cx.division.only_rumors);
        self.cx.now = now;
        self.members.copy_member(&mut self.cx, before, member);
        self.report_changes();
    }

    /// Returns what the rumors that this event loop handles add to the fingerprint of all rumors.
    #[doc(hidden)]
    #[must_use]
    pub const fn rumor_root_of_part(&self) -> u64 {
        self.rumors.root_of_part()
    }

    /// Sets what the rumors that the other event loops handle add to the fingerprint.
    #[doc(hidden)]
    pub fn set_rumor_root_of_others(&mut self, now: Instant, root: u64) {
        self.rumors.set_root_of_others(now, root);
    }

    /// Returns a member that has sent rumors to this rumor loop although the round-trip time to it is not known. The
    /// first event loop then measures it, see [`Node::measure`].
    #[doc(hidden)]
    pub fn take_unmeasured(&mut self) -> Option<NodeId> {
        let slot = self.cx.unmeasured.take()?;
        self.members.table.at(slot).map(|member| member.id)
    }

    /// Makes this node soon ping a member, to measure the round-trip time.
    #[doc(hidden)]
    pub fn measure(&mut self, member: NodeId) {
        self.cx.unmeasured = self.members.table.find(member).or(self.cx.unmeasured);
    }
}
