//! Sends the padded pings of [path MTU discovery](super::length_search), and reports its results.

use super::length_search::{PathPeer, PathReport, PathStep};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, PaddedPing};
use crate::events::Notice;
use crate::members::Members;
use crate::members::messages::padding;
use crate::members::probes::nonce;
use crate::wire::{Kind, MIN_MAX_DATAGRAM, RawPing, Writer};

/// A datagram counts as full if less than `1 / EMPTY_PART` of its permitted length is free.
const EMPTY_PART: usize = 8;

impl Members {
    /// Returns the length of the longest datagram that is known to reach a member, in bytes.
    pub(crate) fn datagram_max(&self, cx: &Context, slot: MemberSlot) -> usize {
        let boot = self.table.get(slot).boot.tag();
        let max = self.paths.limit(slot, boot, self.max_datagram_to(cx, slot));
        debug_assert!((MIN_MAX_DATAGRAM..=cx.params.max_datagram).contains(&max), "it fits the buffer of the driver");
        max
    }

    /// Advances the path MTU search for a member, because a datagram was full or `bytes` bytes did not fit. Counts and
    /// reports it if that length is known not to arrive.
    pub(crate) fn request_longer_datagrams(&mut self, cx: &mut Context, slot: MemberSlot, bytes: usize) {
        let now = cx.now();
        let peer = self.path_peer(cx, slot);
        match self.paths.next_step(now, slot, bytes, &peer) {
            PathStep::Ping(ping) => self.send_padded_ping(cx, slot, Some(ping)),
            PathStep::Wait => self.report_path(cx, slot, None),
            PathStep::TooLong => {
                cx.counters.too_long_for_path += 1;
                self.report_path(cx, slot, Some(bytes));
            }
        }
    }

    /// Returns the maximum length of the datagram for a message, in bytes. Probes and their answers are short enough
    /// for every path. So a path that drops long datagrams never makes a member look dead.
    pub(crate) fn datagram_room(&self, cx: &Context, slot: Option<MemberSlot>, message: Message) -> usize {
        match (message, slot) {
            (Message::PaddedPing { ping }, _) => usize::from(ping.len),
            (message, Some(slot)) if !message.is_immediate() => self.datagram_max(cx, slot),
            (_, Some(_) | None) => MIN_MAX_DATAGRAM,
        }
    }

    /// If a datagram to a member was full, tests whether longer ones reach the member. `len` is the length of the
    /// datagram, and `room` the permitted length.
    pub(crate) fn note_fill(
        &mut self,
        cx: &mut Context,
        slot: MemberSlot,
        message: Message,
        (len, room): (usize, usize),
    ) {
        let full = room - len < room / EMPTY_PART;
        let could_be_longer = cx.params.max_datagram > MIN_MAX_DATAGRAM;
        if could_be_longer && full && !message.is_immediate() && !matches!(message, Message::PaddedPing { .. }) {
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
        if let (Message::PaddedPing { .. }, (Some(slot), Some(boot))) =
            (outgoing.message, self.table.resolve(outgoing.receiver))
        {
            self.paths.withdraw(slot, boot.tag());
        }
    }

    /// Handles the ack of a padded ping, and sends the next one if the search goes on.
    pub(in crate::members) fn on_path_ack(&mut self, cx: &mut Context, slot: MemberSlot, number: u8) {
        let now = cx.now();
        let peer = self.path_peer(cx, slot);
        let next = self.paths.note_ack(now, slot, number, &peer);
        self.send_padded_ping(cx, slot, next);
    }

    pub(crate) fn send_padded_ping(&mut self, cx: &mut Context, slot: MemberSlot, ping: Option<PaddedPing>) {
        if let Some(ping) = ping {
            cx.push(self.table.outgoing(slot, Message::PaddedPing { ping }));
        }
    }

    /// Reports to the operator that datagrams to a member must be shorter than configured. If something is too long to
    /// be sent at all, `needed` is the length of the datagram that it requires, in bytes.
    fn report_path(&mut self, cx: &mut Context, slot: MemberSlot, needed: Option<usize>) {
        let now = cx.now();
        let (arrives, configured) = (self.datagram_max(cx, slot), cx.params.max_datagram);
        let boot = self.table.get(slot).boot.tag();
        let report = if needed.is_some() { PathReport::Undeliverable } else { PathReport::Narrow };
        if arrives < configured && self.paths.take_report(now, slot, boot, report) {
            let member = self.table.member_ref(cx, slot);
            let [arrives, configured] = [arrives, configured].map(|bytes| bytes as u32);
            let needed = needed.map(|bytes| bytes as u32);
            cx.notify(Notice::NarrowPath { name: member.name, addr: member.addr, arrives, configured, needed });
        }
    }

    /// Returns the data about a member that the search for its maximum datagram length needs.
    pub(crate) fn path_peer(&self, cx: &Context, slot: MemberSlot) -> PathPeer {
        let member = self.table.get(slot);
        let (boot, heard_at) = (member.boot.tag(), member.heard_at);
        PathPeer {
            boot,
            max_len: self.max_datagram_to(cx, slot),
            heard_at,
            ack_timeout: self.topology().ack_timeout(cx, slot),
        }
    }

    /// Returns the longest datagram that this node may send and a member accepts, regardless of the path. Members of
    /// protocol version 1 accept only their own `max_datagram`, which is unknown here. For them, the longest datagram
    /// received from them is used.
    fn max_datagram_to(&self, cx: &Context, slot: MemberSlot) -> u16 {
        let member = self.table.get(slot);
        let max_len = cx.params.max_datagram as u16;
        let accepted =
            if member.accepts_long_datagrams() { max_len } else { self.paths.received(slot, member.boot.tag()) };
        max_len.min(accepted).max(MIN_MAX_DATAGRAM as u16)
    }
}
