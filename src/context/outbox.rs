//! The messages that wait to be sent.
//!
//! A message is written as a datagram only when the driver asks for the next datagram. So each datagram contains the
//! latest data.
//!
//! While the driver is congested, only [immediate](super::SendMode::Immediate) messages are sent. All others wait in
//! the outbox, and are dropped and counted once it is three quarters full.

use core::net::SocketAddr;

use super::messages::Message;
use super::{Context, Sender};
use crate::bounded::{MemberSlot, Ring};
use crate::types::{BootId, DropReason};

/// The receiver of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiver {
    /// A member: its slot, and its boot id when the message was queued.
    Member(MemberSlot, BootId),
    /// A node that is not in the member table, with its boot id if that is known.
    Stranger(Option<BootId>),
}

/// A message that waits to be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outgoing {
    pub to: SocketAddr,
    pub receiver: Receiver,
    pub message: Message,
}

/// The queue of these messages.
#[derive(Debug)]
pub(crate) struct Outbox {
    messages: Ring<Outgoing>,
    /// The number of messages at the front of which none is immediate. So each is looked at only once.
    passed: usize,
}

impl Outbox {
    pub(super) fn new(capacity: usize) -> Self {
        Self { messages: Ring::new(capacity), passed: 0 }
    }

    pub(super) const fn memory_bytes(capacity: usize) -> usize {
        Ring::<Outgoing>::memory_bytes(capacity)
    }

    pub const fn len(&self) -> usize {
        self.messages.len()
    }

    pub const fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Returns the message that has `nth` messages in front of it.
    pub fn nth(&self, nth: usize) -> Option<Outgoing> {
        self.messages.nth(nth)
    }

    pub fn pop(&mut self) -> Option<Outgoing> {
        self.passed = self.passed.saturating_sub(1);
        self.messages.pop()
    }

    fn push(&mut self, outgoing: Outgoing) -> bool {
        self.messages.push(outgoing)
    }

    fn take_immediate(&mut self) -> Option<Outgoing> {
        while !self.messages.nth(self.passed)?.message.is_immediate() {
            self.passed += 1;
        }
        self.messages.remove(self.passed)
    }
}

impl Context {
    /// Takes from the outbox the next message that may be sent now. The other messages keep their order.
    pub(crate) fn next_outgoing(&mut self) -> Option<Outgoing> {
        if self.congested { self.outbox.take_immediate() } else { self.outbox.pop() }
    }

    /// Queues a message that is not an answer. If there is no room, the message is dropped and counted.
    pub(crate) fn push(&mut self, outgoing: Outgoing) {
        let _queued = self.try_push(outgoing);
    }

    /// Does the same as [`Context::push`]. Returns `false` if there was no room.
    pub(crate) fn try_push(&mut self, outgoing: Outgoing) -> bool {
        if !self.division.sends(&outgoing.message) {
            return false;
        }
        let queued = self.has_room_for(outgoing.message) && self.outbox.push(outgoing);
        self.counters.outbox_full += u64::from(!queued);
        queued
    }

    /// Queues an answer. Returns `false` if there is no room. Answers may fill only three quarters of the outbox, so
    /// that the requests of others cannot crowd out this node's own probes.
    pub(crate) fn push_answer(&mut self, outgoing: Outgoing) -> bool {
        let room = self.outbox.len() < self.params.limits.outbox as usize * 3 / 4;
        room && self.division.sends(&outgoing.message) && self.outbox.push(outgoing)
    }

    /// Queues an answer to the source address of a datagram, never to an address in its content (M4 in
    /// `CONTRIBUTING.md`).
    pub(crate) fn answer(&mut self, sender: Sender, message: Message) -> Result<(), DropReason> {
        let queued = self.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        if queued { Ok(()) } else { Err(DropReason::NoRoom) }
    }

    /// Whether the outbox is less than half full. Messages that wait for this cannot crowd out probes and answers.
    pub(crate) fn has_spare_outbox(&self) -> bool {
        self.outbox.len() < self.params.limits.outbox as usize / 2
    }

    /// Whether the outbox has room for `message`. During congestion, a quarter is reserved for immediate messages.
    fn has_room_for(&self, message: Message) -> bool {
        !self.congested || message.is_immediate() || self.outbox.len() < self.params.limits.outbox as usize * 3 / 4
    }
}

impl Sender {
    /// Returns the sender as the receiver of an answer.
    pub(crate) fn receiver(&self) -> Receiver {
        self.slot.map_or(Receiver::Stranger(Some(self.boot)), |slot| Receiver::Member(slot, self.boot))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn immediate_messages_overtake_and_all_keep_their_order() {
        let (mut rng, mut outbox, mut model) = (crate::types::Rng::from_seed(1), Outbox::new(8), Vec::new());
        for nonce in 0..5_000 {
            let (taken, position) = match rng.below(5) {
                0 => (outbox.pop(), (!model.is_empty()).then_some(0)),
                1 => (outbox.take_immediate(), model.iter().position(|message: &Message| message.is_immediate())),
                kind => {
                    let from = crate::types::NodeId::from_u64(0);
                    let message = if kind == 2 { Message::Ack { nonce } } else { Message::RumorPage { nonce, from } };
                    let (to, receiver) = (SocketAddr::from(([127, 0, 0, 1], 1)), Receiver::Stranger(None));
                    model.extend(outbox.push(Outgoing { to, receiver, message }).then_some(message));
                    continue;
                }
            };
            assert_eq!(taken.map(|outgoing| outgoing.message), position.map(|nth| model.remove(nth)));
        }
    }
}
