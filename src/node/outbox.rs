//! The messages that wait to be sent, and the members to which datagrams were sent recently.
//!
//! A message is written as a datagram only when the driver asks for the next datagram. So each datagram contains the
//! latest data.
//!
//! While the socket or the network has no room for more datagrams, this node only sends immediate messages: probes and
//! their answers, farewells, vote requests and votes. All other messages wait in the outbox. Once it is three quarters
//! full, further ones are dropped and counted.

use core::net::SocketAddr;

use crate::bounded::NONE;
use crate::id::BootId;
use crate::node::Node;
use crate::node::context::Context;
use crate::node::messages::Message;

/// The receiver of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Receiver {
    /// A member: its slot, and its boot id when the message was queued.
    Member(u32, BootId),
    /// A node that is not in the member table, with its boot id if that is known.
    Stranger(Option<BootId>),
}

/// A message that waits to be sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outgoing {
    pub to: SocketAddr,
    pub receiver: Receiver,
    pub message: Message,
}

/// The number of recent datagrams whose receivers are remembered. A few are enough, because the report of an
/// unreachable port arrives within one round trip, and the round trip is short within a site.
const RECENT: usize = 64;

/// The slots of the members to which this node has recently sent datagrams. Their addresses are looked up only when an
/// unreachable port is reported, not for every datagram.
#[derive(Debug)]
pub(super) struct RecentReceivers([u32; RECENT]);

impl RecentReceivers {
    pub(super) const fn new() -> Self {
        Self([NONE; RECENT])
    }

    /// Notes that this node's `nth` datagram was sent to the member at a slot.
    pub(super) const fn note(&mut self, nth: u64, slot: u32) {
        self.0[nth as usize % RECENT] = slot;
    }

    /// Returns the slots of the recent receivers, some of them more than once. A slot may be free by now, or hold
    /// another member.
    pub(super) fn slots(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().copied().filter(|slot| *slot != NONE)
    }
}

impl Context {
    /// Takes from the outbox the next message that may be sent now. The other messages keep their order.
    pub(super) fn next_outgoing(&mut self) -> Option<Outgoing> {
        if self.congested { self.next_immediate() } else { self.outbox.pop() }
    }

    fn next_immediate(&mut self) -> Option<Outgoing> {
        let mut found = None;
        let waiting = self.outbox.len();
        for _ in 0..waiting {
            let Some(outgoing) = self.outbox.pop() else { break };
            if found.is_none() && outgoing.message.is_immediate() {
                found = Some(outgoing);
            } else {
                let kept = self.outbox.push(outgoing);
                debug_assert!(kept, "the message has just left the outbox");
            }
        }
        debug_assert_eq!(self.outbox.len() + usize::from(found.is_some()), waiting);
        found
    }
}

impl Node {
    /// Sets whether datagrams pile up at the driver (the program that runs this node), because its socket or the
    /// network has no room for more.
    ///
    /// While datagrams pile up, the node writes only those that cannot wait: probes, answers to probes, votes for
    /// fences, and announcements that it leaves the cluster. Once the driver has reported that there is room again and
    /// calls [`Node::poll_transmit`], the node continues where it stopped.
    pub const fn set_congested(&mut self, congested: bool) {
        self.cx.congested = congested;
    }
}
