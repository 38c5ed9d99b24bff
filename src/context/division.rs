//! Divides the work of a node among its event loops. The first loop runs the whole protocol. Each further one is a
//! *rumor loop*, which handles only the rumors of one range of origins. See `src/node/api/loops.rs`.

use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;

use super::Context;
use super::messages::{Extension, Message};
use super::timers::Timer;
use crate::events::{Capacity, Event};
use crate::types::{NodeId, Part};
use crate::wire::Datagram;

/// The work of one event loop, if several work for the node.
#[derive(Debug)]
pub(crate) struct Division {
    /// The range of rumor publishers (origins) that this event loop handles.
    pub part: Part,
    /// Whether this is an additional event loop of the node, which handles nothing but rumors.
    pub only_rumors: bool,
    /// The packet counter that all event loops of the node share. `None` if there is only one loop.
    pub packet_counter: Option<Arc<AtomicU64>>,
    /// In an event loop that handles only rumors: a copy of the main loop's fingerprints (members, replicated state).
    pub fingerprints: (u64, u64),
}

impl Division {
    /// Returns the work of the only event loop of a node: everything.
    pub(crate) const fn whole(node: NodeId) -> Self {
        Self { part: Part::whole(node), only_rumors: false, packet_counter: None, fingerprints: (0, 0) }
    }

    /// Whether this event loop may send `message`.
    pub(crate) const fn sends(&self, message: &Message) -> bool {
        !self.only_rumors || is_about_rumors(message) || matches!(message, Message::Challenge { .. })
    }

    /// Whether this event loop needs a timer.
    pub(crate) const fn needs(&self, timer: Timer) -> bool {
        use Timer::{Gossip, RumorPush, RumorWalk, Rumors, StreamHoles, StreamTails, Streams, Sweeps};
        !self.only_rumors
            || matches!(timer, Gossip | Rumors | RumorWalk | RumorPush | StreamHoles | StreamTails | Streams | Sweeps)
    }

    /// Whether this event loop emits `event`. Only the first loop emits events about members.
    pub(crate) const fn reports(&self, event: &Event) -> bool {
        !self.only_rumors || matches!(event, Event::TableFull { capacity: Capacity::Origins, .. })
    }

    /// Returns the fingerprints (members, replicated state) for a datagram's header. An event loop that handles only
    /// rumors returns its copy of the main loop's fingerprints instead of its own.
    pub(crate) const fn fingerprints(&self, own_members: u64, own_state: u64) -> (u64, u64) {
        if self.only_rumors { self.fingerprints } else { (own_members, own_state) }
    }
}

const fn is_about_rumors(message: &Message) -> bool {
    matches!(
        message,
        Message::Gossip { .. }
            | Message::Rumors { .. }
            | Message::Poll { .. }
            | Message::Report { .. }
            | Message::RumorWants { .. }
            | Message::StreamWants { .. }
            | Message::StreamTails { .. }
            | Message::RumorFeedback { .. }
            | Message::RumorSync
            | Message::RumorPage { .. }
            | Message::Extension(Extension { is_about_rumors: true, .. })
    )
}

impl Context {
    /// Whether this event loop handles the rumors of `origin`. If not, marks the current datagram for the loop that
    /// does.
    pub(crate) fn handles(&mut self, origin: NodeId) -> bool {
        let part = self.division.part;
        let handles = part.is_whole() || part.has(origin);
        if !handles {
            self.needed_by |= 1 << part.index_of(origin);
        }
        handles
    }

    /// Marks the current datagram to be passed to all other event loops of this node.
    pub(crate) const fn pass_to_all(&mut self) {
        self.needed_by = u32::MAX;
    }

    /// Whether `datagram` is addressed to another event loop of this node. If so, marks it to be passed there.
    pub(crate) fn is_for_another_loop(&mut self, datagram: &Datagram<'_>) -> bool {
        let (part, addressed) = (self.division.part, datagram.event_loop());
        let is_for_another = addressed != part.index();
        if is_for_another {
            self.needed_by = 1 << addressed;
        }
        is_for_another
    }

    /// Returns the packet counter of the next datagram.
    pub(crate) fn next_packet_counter(&self) -> u64 {
        match &self.division.packet_counter {
            None => self.me.counter + 1,
            Some(all) => all.fetch_add(1, Relaxed) + 1,
        }
    }

    /// Returns the packet counter of the latest datagram of this node, whichever event loop has written it.
    pub(crate) fn last_packet_counter(&self) -> u64 {
        self.division.packet_counter.as_ref().map_or(self.me.counter, |all| all.load(Relaxed))
    }

    /// Whether the current datagram is marked to be passed to another event loop.
    pub(crate) const fn is_needed_elsewhere(&self) -> bool {
        self.needed_by != 0
    }

    /// Returns and clears the bitmask of the other event loops to which the last datagram must be passed.
    pub(crate) const fn take_needed_by(&mut self) -> u32 {
        let part = self.division.get().part;
        let all = ((1_u64 << part.count()) - 1) as u32;
        core::mem::replace(&mut self.needed_by, 0) & all & !(1 << part.index())
    }
}
