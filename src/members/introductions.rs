//! Introduces nodes to each other if one of them lacks the other's profile, or only has that of an earlier instance.
//!
//! A *whois* is a short answer to a datagram that this node cannot verify. It does not introduce this node, so it gets
//! no whois in return, and two nodes never loop.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Sender};
use crate::members::Members;
use crate::members::probes::nonce::FOR_UPDATES;
use crate::members::table::{Introduction, to_stranger};
use crate::types::Phase;
use crate::wire::{Datagram, OVERHEAD, RawWhois, SECTION_HEADER};

impl Members {
    /// Handles a whois: a member cannot verify this node's datagrams, and asks for an introduction.
    pub(crate) fn on_whois(&mut self, cx: &mut Context, sender: Sender, counter: u32) {
        let Some(slot) = sender.slot else { return };
        // A whois echoes the packet counter of the datagram that caused it. If that is not recent, the whois is stale
        // or forged, and is ignored (rule R5 in `CONTRIBUTING.md`).
        if (cx.last_packet_counter() as u32).wrapping_sub(counter) > 4_096 {
            cx.counters.late_answers += 1;
            return;
        }
        if self.sealer.as_ref().is_some_and(|sealer| sealer.is_asking_about_key(sender.id)) {
            // The member cannot decrypt this node's datagrams. Its whois does not mean that its table is full.
            self.table.get_mut(slot).introduction = Introduction::NotNeeded;
        }
        self.introduce_to(cx, slot);
    }

    /// Introduces this node to a member: the pings to the member contain this node's whole profile, until it acks one.
    /// If no probe of the member is in flight, one begins now.
    pub(crate) fn introduce_to(&mut self, cx: &mut Context, slot: MemberSlot) {
        self.table.get_mut(slot).note_whois();
        self.probe(cx, slot);
    }

    /// Probes a member. If the member has never acked, the first ping carries this node's profile. Otherwise the profile
    /// would follow a whois, with the next ping, and a node with poor health sends that only seconds later.
    pub(crate) fn introduce_unless_acked(&mut self, cx: &mut Context, slot: MemberSlot) {
        if self.table.get(slot).has_acked { self.probe(cx, slot) } else { self.introduce_to(cx, slot) }
    }

    /// Sends this node's profile to a member that has asked for it, without waiting for the next probe. The member
    /// ignores most requests until it has the profile.
    pub(crate) fn repeat_introduction(&self, cx: &mut Context, slot: MemberSlot) {
        if self.table.get(slot).introduction == Introduction::Requested {
            cx.push(self.table.outgoing(slot, Message::Ping { nonce: FOR_UPDATES }));
        }
    }

    /// Answers a datagram that was addressed to another instance of this node. Such a datagram cannot be verified,
    /// because checksums are seeded with the boot ids of sender and receiver.
    ///
    /// After a restart of the whole cluster, all nodes know only former instances, and need this answer to find each
    /// other:
    /// - If the sender's current instance is known, it gets a ping.
    /// - If the sender's name is known, or the datagram is for an earlier instance of this node, it gets an introduction,
    ///   or a whois if that is longer than the datagram.
    /// - Any other sender may belong to another cluster that had a member at this address. It only gets a whois, which
    ///   makes it send hellos if that member has this node's name.
    pub(crate) fn answer_for_other_instance(&mut self, cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
        let header = &datagram.header;
        if cx.phase() != Phase::Joined || header.sender == cx.me.id {
            return;
        }
        let known = self.table.find(header.sender).filter(|slot| self.table.get(*slot).boot.tag() == header.boot_tag);
        let is_related = self.table.find(header.sender).is_some()
            || header.receiver.is_some_and(|boot| self.join.names.predecessors.contains(boot));
        let profile = self.table.own_profile().wire_len();
        if let Some(slot) = known {
            if cx.admit_stranger(from) {
                self.introduce_to(cx, slot);
            }
        } else if !is_related || datagram.len() < self.overhead() + SECTION_HEADER + profile {
            send_whois(cx, from, datagram);
        } else if cx.admit_stranger(from) {
            cx.push_answer(to_stranger(from, Message::Introduction));
        }
    }
}

/// The length of an unsealed whois in bytes.
const WHOIS_LEN: usize = OVERHEAD + SECTION_HEADER + size_of::<RawWhois>();

/// Asks the sender of a datagram to introduce itself.
///
/// To prevent amplification, the whois is not longer than the datagram, apart from a seal. A datagram that names no
/// receiver gets no whois, because it may be a whois itself.
pub(super) fn send_whois(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
    if cx.phase() == Phase::Joined && datagram.header.receiver.is_some() && datagram.unsealed_len() >= WHOIS_LEN {
        answer(cx, from, datagram);
    }
}

/// Answers a hello with another label or key, so that its sender learns that this cluster exists. The answer, with a
/// seal of `seal_len` bytes, is not longer than the hello.
pub(super) fn refuse_hello(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>, seal_len: usize) {
    if datagram.len() >= WHOIS_LEN + seal_len {
        answer(cx, from, datagram);
    }
}

fn answer(cx: &mut Context, from: SocketAddr, datagram: &Datagram<'_>) {
    if cx.admit_stranger(from) {
        cx.push_answer(to_stranger(from, Message::Whois { counter: datagram.header.counter }));
    }
}
