//! Applies the results of [path MTU discovery](super::length_search) to messages, and reports narrow paths.

use super::length_search::{PathReport, Paths};
use crate::bounded::MemberSlot;
use crate::context::{Context, Message};
use crate::events::Notice;
use crate::members::table::Table;
use crate::wire::MIN_MAX_DATAGRAM;

/// A datagram counts as full if less than `1 / EMPTY_PART` of its permitted length is free.
const EMPTY_PART: usize = 8;

/// Whether a datagram of `len` bytes has used its `room` so well that a longer one would help.
pub(super) fn wants_more_room(message: Message, len: usize, room: usize) -> bool {
    room - len < room / EMPTY_PART && !message.is_immediate() && !matches!(message, Message::PaddedPing { .. })
}

impl Paths {
    /// Returns the length of the longest datagram that is known to reach a member, in bytes.
    pub(crate) fn datagram_max(&self, cx: &Context, table: &Table, slot: MemberSlot) -> usize {
        let boot = table.get(slot).boot.tag();
        let max = self.limit(slot, boot, cx.params.max_datagram as u16);
        debug_assert!((MIN_MAX_DATAGRAM..=cx.params.max_datagram).contains(&max), "it fits the buffer of the driver");
        max
    }

    /// Returns the maximum length of the datagram for a message, in bytes. Probes and their answers are short enough
    /// for every path. So a path that drops long datagrams never makes a member look dead.
    pub(crate) fn datagram_room(
        &self,
        cx: &Context,
        table: &Table,
        slot: Option<MemberSlot>,
        message: Message,
    ) -> usize {
        match (message, slot) {
            (Message::PaddedPing { ping }, _) => usize::from(ping.len),
            (message, Some(slot)) if !message.is_immediate() => self.datagram_max(cx, table, slot),
            (_, Some(_) | None) => MIN_MAX_DATAGRAM,
        }
    }

    /// Reports to the operator that datagrams to a member must be shorter than configured. If something is too long to
    /// be sent at all, `needed` is the length of the datagram that it requires, in bytes.
    pub(super) fn report(&mut self, cx: &mut Context, table: &Table, slot: MemberSlot, needed: Option<usize>) {
        let now = cx.now();
        let (arrives, configured) = (self.datagram_max(cx, table, slot), cx.params.max_datagram);
        let boot = table.get(slot).boot.tag();
        let report = if needed.is_some() { PathReport::Undeliverable } else { PathReport::Narrow };
        if arrives < configured && self.take_report(now, slot, boot, report) {
            let member = table.member_ref(cx, slot);
            let [arrives, configured] = [arrives, configured].map(|bytes| bytes as u32);
            let needed = needed.map(|bytes| bytes as u32);
            cx.notify(Notice::NarrowPath { name: member.name, addr: member.addr, arrives, configured, needed });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_datagrams_with_gossip_ask_for_more_room() {
        let gossip = Message::Gossip { continues: false };
        let cases = [
            (gossip, 1_050, false, "an eighth is free"),
            (gossip, 1_051, true, "less than an eighth is free"),
            (Message::Ping { nonce: 1 }, 1_200, false, "probes must fit every path"),
        ];
        for (message, len, wants, why) in cases {
            assert_eq!(wants_more_room(message, len, 1_200), wants, "{why}");
        }
    }
}
