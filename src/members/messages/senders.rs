//! Identifies the sender of a datagram, and notes that it is alive.

use core::net::SocketAddr;

use crate::bounded::MemberSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::members::whois::send_whois;
use crate::types::{DropReason, Phase};
use crate::wire::{Datagram, Sections, State};

impl Members {
    /// Notes an authentic datagram of a member. This is the strongest proof that the member is alive.
    pub(crate) fn note_datagram(&mut self, cx: &mut Context, slot: MemberSlot, counter: u64) {
        debug_assert_ne!(slot, LOCAL_SLOT, "this node's own datagrams are dropped");
        let now = cx.now();
        let silent_for = now.since(self.table.get(slot).heard_at);
        self.table.note_heard(slot, now);
        let member = self.table.get_mut(slot);
        self.heard_anybody_at = now;
        self.join.names.rank.note_heard(now);
        if counter >> 32 > member.counter >> 32 {
            // The other event loops need the upper half too.
            self.changed.insert(slot);
        }
        member.counter = member.counter.max(counter);
        if member.state == State::Dead && silent_for > cx.params.ack_prior {
            // The member is alive although it was declared dead. The ping carries that claim, so that it can refute.
            self.probe(cx, slot);
        }
    }

    /// Sends the sender the profile of the other instance that the table holds under its name. The sender must then
    /// take a higher generation, unless it has one already.
    pub(crate) fn send_held_profile(&mut self, cx: &mut Context, sender: Sender, slot: MemberSlot) {
        if cx.phase() == Phase::Joined && cx.admit_stranger(sender.addr) {
            let message = Message::HeldProfile { slot };
            cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        }
    }

    /// Returns the sender of a datagram and its full 64-bit packet counter. Asks an unknown sender to introduce itself.
    pub(crate) fn identify(
        &mut self,
        cx: &mut Context,
        from: SocketAddr,
        datagram: &Datagram<'_>,
    ) -> Result<(Sender, u64), DropReason> {
        let header = &datagram.header;
        let slot = self.table.find_other(header.sender);
        if let (Some(boot), Some((_, high))) = (header.introduced_boot(), header.intro) {
            let slot = slot.filter(|slot| self.table.get(*slot).boot == boot);
            let counter = (u64::from(high) << 32) | u64::from(header.counter);
            return Ok((Sender { addr: from, id: header.sender, boot, slot }, counter));
        }
        let Some(member) = slot.map(|slot| self.table.get(slot)) else {
            if cx.phase() == Phase::Joining && self.sealer.is_some() && header.receiver.is_none() {
                // This is a whois from a member that lacks the key of this node's hellos.
                self.join.targets.note_unopened(cx, from);
            }
            send_whois(cx, from, datagram);
            return Err(DropReason::UnknownSender);
        };
        if member.boot.tag() != header.boot_tag {
            // The member table holds another instance of the sender. The datagram is from an earlier instance, or from
            // a new one that wrongly assumes that this node knows it.
            send_whois(cx, from, datagram);
            if let (Some(slot), None) = (slot, header.receiver) {
                // A whois from another instance: the member may have restarted with an empty table.
                self.greetings.greet_successor(cx, &self.table, &self.join.targets, slot);
            }
            return Err(DropReason::SenderOtherLife);
        }
        let counter = member.whole_counter(header.counter);
        Ok((Sender { addr: from, id: header.sender, boot: member.boot, slot }, counter))
    }

    /// Decides whether the sections of an authentic datagram are processed, and notes the datagram if a member sent it.
    pub(crate) fn admit_sender(
        &mut self,
        cx: &mut Context,
        datagram: &Datagram<'_>,
        (sender, counter): (&Sender, u64),
        sections: Sections<'_>,
    ) -> Result<(), DropReason> {
        let (header, len) = (&datagram.header, datagram.len());
        if header.receiver.is_none() && sections.into_iter().any(|section| !section.introduces(header.sender)) {
            return Err(DropReason::Unbound);
        }
        if let Some(slot) = sender.slot {
            self.note_datagram(cx, slot, counter);
            if self.zones.is_any_known() {
                self.note_received_from(cx, slot, len);
            }
        } else if self.may_be_of_other_cluster(cx, sender, header.receiver.is_some(), sections) {
            return Err(DropReason::UnknownSender);
        }
        self.join.cluster_has_state |= header.state != 0;
        Ok(())
    }
}
