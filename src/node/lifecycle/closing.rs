//! The last work of a node that has left: it accounts for the rumors that it misses, and then reports the leave.

use crate::events::{Event, Notice};
use crate::node::Node;
use crate::types::Phase;

impl Node {
    /// Stops a node whose memory has failed. It sends no farewell, so the others take that for a crash.
    #[cold]
    pub(in crate::node) fn stop_after_damage(&mut self) {
        if self.cx.phase() != Phase::Left {
            self.cx.notify(Notice::MemoryDamaged);
            self.members.set_phase(&mut self.cx, Phase::Left);
        }
        self.cx.disarm_all();
    }

    /// Whether the node has stopped with [`Notice::MemoryDamaged`].
    #[cfg(feature = "net")]
    pub(crate) const fn has_stopped_after_damage(&self) -> bool {
        self.states.is_damaged && matches!(self.cx.phase(), Phase::Left)
    }

    /// Whether the node has left, and [`Event::LeaveDone`] is still to come.
    pub(crate) fn is_closing(&self) -> bool {
        self.cx.phase() == Phase::Left && !self.is_closed
    }

    /// Takes a step of giving up all missing rumors. Returns whether steps are left. Call this only if the node has
    /// left, or gets no further input.
    pub(crate) fn close_some(&mut self) -> bool {
        let has_steps = self.closing.take_step(&mut self.cx, &self.members, &mut self.rumors);
        // The steps schedule checks and requests, as they do at a member.
        self.cx.disarm_all();
        has_steps
    }

    /// Emits [`Event::LeaveDone`], if the node [is closing](Self::is_closing). A rumor loop emits nothing.
    pub(crate) fn finish_closing(&mut self) {
        if self.is_closing() {
            self.is_closed = true;
            self.cx.emit(Event::LeaveDone { told: self.members.farewell.told() });
        }
    }

    /// Takes steps of closing until there is an event. Call this when all events are read.
    #[cold]
    pub(in crate::node) fn poll_closing_event(&mut self) -> Option<Event> {
        while self.is_closing() {
            // Only the steps before the last one emit events, so `LeaveDone` follows all of them.
            if !self.close_some() {
                self.finish_closing();
            }
            if let Some(event) = self.poll_queued_event().or_else(|| self.poll_waiting_delivery()) {
                return Some(event);
            }
        }
        None
    }
}
