//! Checks the network paths: the path MTU to each member, and whether others can reach this node.

pub(crate) mod mtu;
pub(crate) mod reachability;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, PaddedPing};
use crate::members::Members;
use crate::members::messages::padding;
use crate::members::probes::nonce;
use crate::wire::{Kind, MIN_MAX_DATAGRAM, RawPing, Writer};
use mtu::{PathPeer, PathStep, wants_more_room};

impl Members {
    /// Advances the path MTU search for a member, because a datagram was full or `bytes` bytes did not fit. Counts and
    /// reports it if that length is known not to arrive.
    pub(crate) fn request_longer_datagrams(&mut self, cx: &mut Context, slot: MemberSlot, bytes: usize) {
        let now = cx.now();
        let peer = self.path_peer(cx, slot);
        match self.paths.next_step(now, slot, bytes, &peer) {
            PathStep::Ping(ping) => self.send_padded_ping(cx, slot, Some(ping)),
            PathStep::Wait => self.paths.report(cx, &self.table, slot, None),
            PathStep::TooLong => {
                cx.counters.too_long_for_path += 1;
                self.paths.report(cx, &self.table, slot, Some(bytes));
            }
        }
    }

    /// If a datagram to a member was full, tests whether longer ones reach the member. `len` is the length of the
    /// datagram, and `room` the permitted length.
    pub(crate) fn note_fill(&mut self, cx: &mut Context, slot: MemberSlot, message: Message, len: usize, room: usize) {
        if cx.params.max_datagram > MIN_MAX_DATAGRAM && wants_more_room(message, len, room) {
            self.request_longer_datagrams(cx, slot, len);
        }
    }

    /// Writes a ping and fills the rest of the datagram with padding.
    pub(crate) fn write_padded_ping(&mut self, cx: &mut Context, ping: PaddedPing, writer: &mut Writer<'_>) {
        cx.put(writer, Kind::Ping, &RawPing { nonce: nonce::padded_ping(ping.number).into() });
        writer.pad(padding::CODE);
        cx.counters.padded_pings += 1;
    }

    /// Notes that a padded ping is not sent, because a budget does not permit it.
    pub(crate) fn withdraw_padded_ping(&mut self, outgoing: &Outgoing) {
        if matches!(outgoing.message, Message::PaddedPing { .. })
            && let (Some(slot), Some(boot)) = self.table.resolve(outgoing.receiver)
        {
            self.paths.withdraw(slot, boot.tag());
        }
    }

    /// Handles the ack of a padded ping, and sends the next one if the search goes on.
    pub(super) fn on_path_ack(&mut self, cx: &mut Context, slot: MemberSlot, number: u8) {
        let peer = self.path_peer(cx, slot);
        let next = self.paths.note_ack(cx.now(), slot, number, &peer);
        self.send_padded_ping(cx, slot, next);
    }

    pub(crate) fn send_padded_ping(&mut self, cx: &mut Context, slot: MemberSlot, ping: Option<PaddedPing>) {
        if let Some(ping) = ping {
            cx.push(self.table.outgoing(slot, Message::PaddedPing { ping }));
        }
    }

    /// Returns the data about a member that the search for its maximum datagram length needs.
    pub(crate) fn path_peer(&self, cx: &Context, slot: MemberSlot) -> PathPeer {
        let member = self.table.get(slot);
        let (boot, heard_at) = (member.boot.tag(), member.heard_at);
        PathPeer {
            boot,
            max_len: cx.params.max_datagram as u16,
            heard_at,
            ack_timeout: self.topology().ack_timeout(cx, slot),
        }
    }

    /// See `Paths::datagram_max`.
    pub(crate) fn datagram_max(&self, cx: &Context, slot: MemberSlot) -> usize {
        self.paths.datagram_max(cx, &self.table, slot)
    }
}
