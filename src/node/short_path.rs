//! Receives the two most frequent datagrams on a short path: a lone ping, and a lone section of rumors.
//!
//! The short path takes only unsealed datagrams of members that know this node. It either processes a datagram as
//! `receive` would, or changes nothing and leaves the datagram to `receive`. So it never has to find the reason for a drop.
//!
//! It differs from `receive` in one case. If all rumors of a datagram are duplicates, it may discard the datagram
//! without verifying the checksum, which takes about as long as finding the duplicates. Such a datagram changes only
//! counters, so it does not matter whether it is damaged (rule R20 in `docs/rules.md`).

use core::net::SocketAddr;

use crate::membership::LOCAL_SLOT;
use crate::node::Node;
use crate::node::receive::Sender;
use crate::node::rumors::Lone;
use crate::wire::{Binding, Datagram, Kind, LONE_PING_LEN, MAX_MAX_DATAGRAM};

impl Node {
    /// Processes a datagram if the short path takes it. Otherwise returns `false`, and changes nothing.
    #[inline(always)]
    pub(super) fn on_short_path(&mut self, from: &SocketAddr, bytes: &[u8]) -> bool {
        match (Datagram::first_section_if_usual(bytes), bytes.try_into()) {
            (Some([kind, _]), Ok(ping)) if kind == Kind::Ping.code() => self.on_lone_ping(from, ping).is_some(),
            (Some([kind, 1]), _) if kind == Kind::Rumors.code() => self.on_one_rumor(from, bytes).is_some(),
            (Some([kind, _]), _) if kind == Kind::Rumors.code() => self.on_rumors_only(from, bytes).is_some(),
            _ => false,
        }
    }

    /// Processes a datagram if it holds only a ping.
    ///
    /// The length of the datagram is a constant here, so the compiler removes most branches of the checksum.
    #[inline(never)]
    fn on_lone_ping(&mut self, from: &SocketAddr, bytes: &[u8; LONE_PING_LEN]) -> Option<()> {
        let (datagram, slot) = self.datagram_of_member(bytes)?;
        let nonce = datagram.unverified_sections().lone_ping().filter(|_| !self.cx.division.only_rumors)?;
        let (sender, counter) = self.verify(from, &datagram, slot)?;
        self.note_verified(slot, &sender, counter, datagram.len());
        self.on_ping(&sender, nonce);
        self.after_lone_section(slot, &sender, &datagram.header);
        Some(())
    }

    /// Does the same as [`Self::on_rumors_only`] for a section whose header counts one rumor.
    #[inline(never)]
    fn on_one_rumor(&mut self, from: &SocketAddr, bytes: &[u8]) -> Option<()> {
        let (datagram, slot) = self.datagram_of_member(bytes)?;
        let rumor = datagram.unverified_sections().lone_rumors()?.lone()?;
        let Some(travel_time) = self.members.travel_time(slot) else { return self.on_rumors_only(from, bytes) };
        match self.rumors.classify_lone_rumor(&self.cx, rumor, travel_time) {
            Lone::Next { origin, age } => {
                self.accept_one_rumor(from, bytes, slot)?;
                self.rumors.on_next_rumor(&mut self.cx, &self.members, (slot, origin), rumor, age);
            }
            Lone::Duplicate if self.is_in_contact_with(slot) => {
                self.count_discarded(slot, 1, datagram.len());
                return Some(());
            }
            Lone::Duplicate if rumor.is_valid() => {
                self.accept_one_rumor(from, bytes, slot)?;
                self.cx.counters.rumors_known += 1;
            }
            Lone::Duplicate | Lone::Other => return self.on_rumors_only(from, bytes),
        }
        self.after_one_rumor(bytes, slot)
    }

    /// Verifies and counts a datagram with one rumor from the member at `slot`. Changes nothing if the checksum is wrong.
    ///
    /// This function and the next read the header again, which is cheaper than keeping its fields for them.
    #[inline(never)]
    fn accept_one_rumor(&mut self, from: &SocketAddr, bytes: &[u8], slot: u32) -> Option<()> {
        let datagram = Datagram::parse_again(bytes)?;
        let (sender, counter) = self.verify(from, &datagram, slot)?;
        self.note_verified(slot, &sender, counter, datagram.len());
        self.cx.counters.received_one(Kind::Rumors);
        Some(())
    }

    /// Compares the fingerprints in a verified datagram with one rumor from the member at `slot`.
    #[inline(never)]
    fn after_one_rumor(&mut self, bytes: &[u8], slot: u32) -> Option<()> {
        if !self.cx.division.only_rumors {
            self.read_fingerprints(slot, &Datagram::parse_again(bytes)?.header);
        }
        Some(())
    }

    /// Processes or discards a datagram if it holds only rumors.
    #[inline(never)]
    fn on_rumors_only(&mut self, from: &SocketAddr, bytes: &[u8]) -> Option<()> {
        let (datagram, slot) = self.datagram_of_member(bytes)?;
        let all = datagram.unverified_sections().lone_rumors()?;
        let (travel_time, mut rest) = (self.members.travel_time(slot), all);
        let duplicates = self.rumors.skip_leading_duplicates(&self.cx, &mut rest, travel_time.unwrap_or_default());
        if rest.is_empty() && duplicates > 0 && self.is_in_contact_with(slot) {
            self.count_discarded(slot, duplicates, datagram.len());
            return Some(());
        }
        let (sender, counter) = self.verify(from, &datagram, slot).filter(|_| all.is_valid())?;
        self.note_verified(slot, &sender, counter, datagram.len());
        self.cx.counters.received_one(Kind::Rumors);
        self.rumors.on_rumors_after(&mut self.cx, &self.members, &sender, (duplicates, rest), travel_time);
        if !self.cx.division.only_rumors {
            if self.cx.implausible.is_found() {
                self.report_implausible(&sender);
            }
            self.after_lone_section(slot, &sender, &datagram.header);
        }
        Some(())
    }

    /// Reads the header, and returns the datagram with the slot of its sender. Returns `None` unless a member has sent
    /// it unsealed to this instance of the node, and this event loop handles it.
    #[inline(always)]
    fn datagram_of_member<'a>(&self, bytes: &'a [u8]) -> Option<(Datagram<'a>, u32)> {
        let cx = &self.cx;
        if bytes.len() > MAX_MAX_DATAGRAM || !cx.is_member() || cx.sealer.is_some() {
            return None;
        }
        let datagram = Datagram::parse_usual(bytes, cx.me.cluster, cx.me.boot, cx.division.part.index())?;
        let slot = self.members.table.find(datagram.header.sender)?;
        let is_sender = slot != LOCAL_SLOT && self.members.table.get(slot).boot.tag() == datagram.header.boot_tag;
        is_sender.then_some((datagram, slot))
    }

    /// Verifies the checksum. Returns the sender, which is the member at `slot`, and its whole packet counter.
    #[inline(always)]
    fn verify(&self, from: &SocketAddr, datagram: &Datagram<'_>, slot: u32) -> Option<(Sender, u64)> {
        let (me, member) = (&self.cx.me, self.members.table.get(slot));
        let counter = member.whole_counter(datagram.header.counter);
        let counter_high = (counter >> 32) as u32;
        let binding = Binding { cluster: me.cluster, sender: member.boot, receiver: Some(me.boot), counter_high };
        let sender = Sender { addr: *from, id: member.id, boot: member.boot, slot: Some(slot) };
        datagram.has_right_checksum(&binding).then_some((sender, counter))
    }

    /// Whether a member was heard within the last gossip interval, directly or through a helper, and is not being probed.
    /// The header of its next datagram can then be skipped, because a later one will be compared.
    #[inline(always)]
    fn is_in_contact_with(&self, slot: u32) -> bool {
        let member = self.members.table.get(slot);
        member.counter > 0
            && member.probe.is_none()
            && self.cx.now.since(member.heard_at) < self.cx.params.gossip_interval
    }

    /// Counts a datagram of `len` bytes that is discarded because it holds only `duplicates`.
    #[inline(always)]
    fn count_discarded(&mut self, slot: u32, duplicates: u64, len: usize) {
        self.cx.counters.duplicates_discarded += 1;
        self.cx.counters.received_one(Kind::Rumors);
        self.cx.counters.rumors_known += duplicates;
        self.members.zones.count_received(slot, len);
    }
}
