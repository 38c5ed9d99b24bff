//! Writes the datagrams of the eager push of rumors. They do not wait in the outbox.

use core::ops::ControlFlow;

use crate::context::Message;
use crate::members::zones::bridges::Bridges;
use crate::node::{Node, Transmit};

impl Node {
    /// Whether the datagram that is being written belongs to a stream that may exceed the budgets.
    pub(super) const fn is_prepaid(&self, message: Message) -> bool {
        matches!(message, Message::Rumors) && self.rumors.speedup.is_prepaid
    }

    /// Writes the next datagram with new rumors. Returns `None` if none is left to forward, or if a budget is used up.
    pub(super) fn push_rumors(&mut self, buf: &mut [u8]) -> Option<Transmit> {
        // A node that has left sends nothing, not even rumors that a budget has delayed.
        if self.rumors.collects() || !self.cx.is_member() {
            return None;
        }
        loop {
            if self.rumors.needs_batch() {
                let has_own = self.members.zones.uses_bridges() && self.rumors.has_new_own_rumor(&self.cx);
                let bridges = if has_own { self.members.bridges(&self.cx) } else { Bridges::new() };
                self.rumors.begin_batch(&mut self.cx, &self.members, &bridges);
            }
            let ControlFlow::Break(peer) = self.rumors.next_push(&mut self.cx, &self.members) else { continue };
            let (peer, before) = (peer?, self.rumors.push_progress());
            if let Some(transmit) = self.write_datagram(&self.members.table.outgoing(peer, Message::Rumors), buf) {
                if !self.is_prepaid(Message::Rumors) {
                    self.rumors.budgets.bytes.take(self.cx.now(), transmit.len as u32);
                }
                if self.members.zones.is_far(peer) {
                    self.members.check_bridge(&mut self.cx, peer);
                }
                return Some(transmit);
            }
            self.rumors.skip_if_stuck(before);
        }
    }
}
