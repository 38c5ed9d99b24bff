//! Finds the receiver of a queued message.

use crate::bounded::MemberSlot;
use crate::context::{Message, Outgoing, Receiver};
use crate::members::Members;
use crate::members::table::LOCAL_SLOT;
use crate::types::{BootId, Instant};

impl Members {
    /// Whether a member may not know this node: it has asked for an introduction (a whois), or this node has only just
    /// joined and the member has not acked yet. Datagrams to it then carry the full boot id, and pings carry the
    /// profile. To keep pings short, this ends once all should know of the join: a member that missed it sends a whois.
    pub(crate) fn may_be_unknown_to(&self, now: Instant, slot: MemberSlot) -> bool {
        let member = self.table.get(slot);
        member.needs_introduction() || now < self.join.known_from && !member.has_acked
    }

    /// Returns the receiver's slot in the member table, and its boot id. The slot is `None` if the receiver is no
    /// member, has restarted or is no longer in the table. The boot id is `None` if it is not known.
    pub(crate) fn resolve(&self, receiver: Receiver) -> (Option<MemberSlot>, Option<BootId>) {
        match receiver {
            Receiver::Member(slot, boot) => {
                (Some(slot).filter(|slot| self.table.at(*slot).is_some_and(|m| m.boot == boot)), Some(boot))
            }
            Receiver::Stranger(boot) => (None, boot),
        }
    }

    /// Addresses a message to the member at a slot.
    pub(crate) fn outgoing(&self, slot: MemberSlot, message: Message) -> Outgoing {
        debug_assert_ne!(slot, LOCAL_SLOT, "no node sends to itself");
        Outgoing { to: self.table.addr(slot), receiver: Receiver::Member(slot, self.table.get(slot).boot), message }
    }

    /// Whether a slot holds a member that is up, and is not this node. The slot may be free.
    pub(crate) fn is_other_up(&self, slot: MemberSlot) -> bool {
        slot != LOCAL_SLOT && self.table.at(slot).is_some_and(|member| member.state.is_up())
    }
}
