//! Finds the longest datagram that reaches each member, by means of padded pings.

use core::net::IpAddr;

use crate::membership::{PaddedPing, PathPeer, PathReport, PathStep, nonce};
use crate::node::Node;
use crate::node::context::Context;
use crate::node::extensions::ExtensionKind;
use crate::node::members::Members;
use crate::node::messages::Message;
use crate::node::outbox::Outgoing;
use crate::notice::Notice;
use crate::time::Instant;
use crate::wire::{Kind, MIN_MAX_DATAGRAM, RawPing, Writer};

/// A datagram counts as full if fewer bytes are free in it than the permitted length divided by this number. If a
/// datagram is full, a longer one might have contained more.
pub(in crate::node) const EMPTY_PART: usize = 8;

impl Members {
    /// Returns the length of the longest datagram that is known to reach a member, in bytes.
    pub(in crate::node) fn datagram_max(&self, cx: &Context, slot: u32) -> usize {
        let boot = self.table.get(slot).boot.tag();
        let max = self.paths.limit(slot, boot, self.max_datagram_to(cx, slot));
        debug_assert!((MIN_MAX_DATAGRAM..=cx.params.max_datagram).contains(&max), "it fits the buffer of the driver");
        max
    }

    /// Takes the next step to find out whether datagrams of `bytes` bytes reach a member. This is called when a
    /// datagram to the member was full, or when something did not fit into one. If it is known that such datagrams do
    /// not arrive, counts and reports this.
    pub(in crate::node) fn request_longer_datagrams(&mut self, cx: &mut Context, slot: u32, bytes: usize) {
        let now = cx.now;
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
    pub(in crate::node) fn datagram_room(&self, cx: &Context, slot: Option<u32>, message: Message) -> usize {
        match (message, slot) {
            (Message::PaddedPing { ping }, _) => usize::from(ping.len),
            (message, Some(slot)) if !message.is_immediate() => self.datagram_max(cx, slot),
            (_, Some(_) | None) => MIN_MAX_DATAGRAM,
        }
    }

    /// If a datagram to a member was full, tests whether longer ones reach the member. `len` is the length of the
    /// datagram, and `room` the permitted length.
    pub(in crate::node) fn note_fill(
        &mut self,
        cx: &mut Context,
        slot: u32,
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
    pub(in crate::node) fn write_padded_ping(&mut self, cx: &mut Context, ping: PaddedPing, writer: &mut Writer<'_>) {
        cx.put(writer, Kind::Ping, &RawPing { nonce: nonce::padded_ping(ping.number).into() });
        writer.pad(ExtensionKind::Padding.code());
        cx.counters.padded_pings += 1;
    }

    /// Notes that a padded ping is not sent, because a budget does not permit it.
    pub(in crate::node) fn withdraw_padded_ping(&mut self, outgoing: &Outgoing) {
        if let (Message::PaddedPing { .. }, (Some(slot), Some(boot))) =
            (outgoing.message, self.resolve(outgoing.receiver))
        {
            self.paths.withdraw(slot, boot.tag());
        }
    }

    /// Handles a member's ack of a padded ping. Sends the next one if the longest datagram that arrives is not found
    /// yet.
    pub(in crate::node) fn on_path_ack(&mut self, cx: &mut Context, slot: u32, number: u8) {
        let now = cx.now;
        let peer = self.path_peer(cx, slot);
        let next = self.paths.note_ack(now, slot, number, &peer);
        self.send_padded_ping(cx, slot, next);
    }

    fn send_padded_ping(&mut self, cx: &mut Context, slot: u32, ping: Option<PaddedPing>) {
        if let Some(ping) = ping {
            cx.push(self.outgoing(slot, Message::PaddedPing { ping }));
        }
    }

    /// Reports to the operator that datagrams to a member must be shorter than configured. If something is too long to
    /// be sent at all, `needed` is the length of the datagram that it requires, in bytes.
    fn report_path(&mut self, cx: &mut Context, slot: u32, needed: Option<usize>) {
        let now = cx.now;
        let (arrives, configured) = (self.datagram_max(cx, slot), cx.params.max_datagram);
        let boot = self.table.get(slot).boot.tag();
        let report = if needed.is_some() { PathReport::Undeliverable } else { PathReport::Narrow };
        if arrives < configured && self.paths.take_report(now, slot, boot, report) {
            let member = self.member_ref(cx, slot);
            let [arrives, configured] = [arrives, configured].map(|bytes| bytes as u32);
            let needed = needed.map(|bytes| bytes as u32);
            cx.notify(Notice::NarrowPath { name: member.name, addr: member.addr, arrives, configured, needed });
        }
    }

    /// Returns the data about a member that the search for its maximum datagram length needs.
    fn path_peer(&self, cx: &Context, slot: u32) -> PathPeer {
        let member = self.table.get(slot);
        let (boot, heard_at) = (member.boot.tag(), member.heard_at);
        PathPeer { boot, max_len: self.max_datagram_to(cx, slot), heard_at, ack_timeout: self.ack_timeout(cx, slot) }
    }

    /// Returns the length in bytes of the longest datagram that this node may send and a member accepts. The path may
    /// permit less. Members that speak only protocol version 1 accept no datagrams beyond their own `max_datagram`,
    /// which this node does not know. So for such a member, this is the length of the longest datagram that came from
    /// it.
    fn max_datagram_to(&self, cx: &Context, slot: u32) -> u16 {
        let member = self.table.get(slot);
        let max_len = cx.params.max_datagram as u16;
        let accepted =
            if member.accepts_long_datagrams() { max_len } else { self.paths.received(slot, member.boot.tag()) };
        max_len.min(accepted).max(MIN_MAX_DATAGRAM as u16)
    }
}

impl Node {
    /// Tells the node what the kernel knows about the path to an address: datagrams with a payload of more than `bytes`
    /// bytes do not pass in one piece. The kernel learns this from ICMP messages or from the host's own interface.
    ///
    /// The node finds this out by itself, but sooner with this call. Anybody on the path can forge an ICMP message. So
    /// the node checks the value, and never makes datagrams shorter than 1,200 bytes because of it.
    pub fn set_path_limit(&mut self, now: Instant, to: IpAddr, bytes: usize) {
        self.cx.now = now;
        let has_ip = |slot: &u32| self.members.table.at(*slot).is_some() && self.members.table.addr(*slot).ip() == to;
        let Some(slot) = self.recent_receivers.slots().find(has_ip) else { return };
        let peer = self.members.path_peer(&self.cx, slot);
        let ping = self.members.paths.on_kernel_limit(now, slot, u16::try_from(bytes).unwrap_or(u16::MAX), &peer);
        self.members.send_padded_ping(&mut self.cx, slot, ping);
    }

    /// Whether the datagram that [`Node::poll_transmit`] has just written must not be fragmented, because it tests
    /// which length arrives in one piece.
    ///
    /// A driver that cannot forbid fragmentation may ignore this. Longer datagrams are then fragmented, which works on
    /// all paths where fragments arrive.
    #[must_use]
    pub const fn must_stay_whole(&self) -> bool {
        self.stays_whole
    }
}
