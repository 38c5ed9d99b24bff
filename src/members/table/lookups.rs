//! Finds the senders and receivers of messages in the member table, and compares claims with its entries.

use core::net::SocketAddr;

use super::address::Address;
use super::{LOCAL_SLOT, Table};
use crate::bounded::MemberSlot;
use crate::context::{Message, Outgoing, Receiver, Sender};
use crate::types::{BootId, NodeId, Span};
use crate::wire::{Claim, Profile, RawClaim, State};

/// Addresses a message to a node whose boot id is not known.
pub(crate) const fn to_stranger(to: SocketAddr, message: Message) -> Outgoing {
    Outgoing { to, receiver: Receiver::Stranger(None), message }
}

impl Table {
    /// Returns the slot of the member with this id, unless that is this node.
    pub(crate) fn find_other(&self, id: NodeId) -> Option<MemberSlot> {
        self.find(id).filter(|slot| *slot != LOCAL_SLOT)
    }

    /// Returns the profile of this node.
    pub(crate) fn own_profile(&self) -> Profile<'_> {
        self.profile(LOCAL_SLOT, self.get(LOCAL_SLOT).claim())
    }

    /// Whether any member has this address.
    pub(crate) fn has_addr(&self, addr: SocketAddr) -> bool {
        self.addr(LOCAL_SLOT) == addr || self.others_at(addr).next().is_some()
    }

    /// Returns the other members that have this address.
    pub(in crate::members) fn others_at(&self, addr: SocketAddr) -> impl Iterator<Item = MemberSlot> + '_ {
        self.by_addr.alike(Address::from(addr).hash(), u32::BITS).filter(move |slot| self.addr(*slot) == addr)
    }

    /// Addresses a message to the member at a slot.
    pub(crate) fn outgoing(&self, slot: MemberSlot, message: Message) -> Outgoing {
        debug_assert_ne!(slot, LOCAL_SLOT, "no node sends to itself");
        Outgoing { to: self.addr(slot), receiver: Receiver::Member(slot, self.get(slot).boot), message }
    }

    /// Returns the receiver's slot in the member table, and its boot id. The slot is `None` if the receiver is no
    /// member, has restarted or is no longer in the table. The boot id is `None` if it is not known.
    pub(crate) fn resolve(&self, receiver: Receiver) -> (Option<MemberSlot>, Option<BootId>) {
        match receiver {
            Receiver::Member(slot, boot) => {
                (Some(slot).filter(|slot| self.at(*slot).is_some_and(|m| m.boot == boot)), Some(boot))
            }
            Receiver::Stranger(boot) => (None, boot),
        }
    }

    /// Returns the slot of a member and its boot id, which shows later whether the slot still holds the same instance.
    pub(crate) fn peer_at(&self, slot: MemberSlot) -> (MemberSlot, BootId) {
        (slot, self.get(slot).boot)
    }

    /// Returns the slot of a sender, or `None` if the member table does not hold it any more. While its datagram is
    /// processed, the sender may be evicted from a full table to make room for another member.
    pub(crate) fn present_slot(&self, sender: &Sender) -> Option<MemberSlot> {
        let is_sender = |slot: &MemberSlot| {
            self.at(*slot).is_some_and(|member| member.id == sender.id && member.boot == sender.boot)
        };
        sender.slot.filter(is_sender)
    }

    /// Whether the sender of a datagram is a member now. It may have introduced itself in the same datagram, and then
    /// has no `slot` yet.
    pub(crate) fn is_member(&self, sender: &Sender) -> bool {
        sender.slot.is_some() || self.holds_instance(sender.id, sender.boot)
    }

    /// Whether the table holds this instance of a member.
    pub(in crate::members) fn holds_instance(&self, id: NodeId, boot: BootId) -> bool {
        self.find(id).is_some_and(|slot| self.get(slot).boot == boot)
    }

    /// Whether a slot holds a member that is up, and is not this node. The slot may be free.
    pub(crate) fn is_other_up(&self, slot: MemberSlot) -> bool {
        slot != LOCAL_SLOT && self.at(slot).is_some_and(|member| member.state.is_up())
    }

    /// Estimates the one-way delay from a member as half the round-trip time, if that is known. The ages of the rumors
    /// in a datagram do not include this delay.
    pub(crate) fn travel_time(&self, slot: MemberSlot) -> Option<Span> {
        self.contact(slot).rtt.smoothed().map(|round_trip| round_trip / 2)
    }

    /// Whether a claim says that an instance other than the one in `slot` is up, in the same generation. This happens
    /// if a member restarts when no running node remembers it, and this node is paused or disconnected at that time.
    pub(in crate::members) fn is_namesake_in_generation(&self, slot: MemberSlot, claim: &Claim) -> bool {
        let held = self.get(slot);
        claim.state.is_up()
            && claim.incarnation.generation() == held.incarnation.generation()
            && claim.boot != held.boot.short()
    }

    /// Whether a claim about another member matches its table entry. Always `false` for a suspicion, whose accuser may
    /// be new.
    pub(crate) fn equals_entry(&self, raw: &RawClaim) -> bool {
        let Some(slot) = self.find(raw.subject()) else { return false };
        let member = self.get(slot);
        raw.says(member.incarnation, member.state) && member.state != State::Suspect && slot != LOCAL_SLOT
    }
}
