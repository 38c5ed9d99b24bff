//! Finds the receiver of a queued message.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;

impl Members {
    /// Whether a member may not know this node: it has asked for an introduction (a whois), or this node has only just
    /// joined and the member has not acked yet. Datagrams to it then carry the full boot id, and pings carry the
    /// profile. To keep pings short, this ends once all should know of the join: a member that missed it sends a whois.
    ///
    /// It does not end if this node's packet counter has an upper half. The member cannot guess that, and if its own
    /// counter is as high, this node cannot verify its whois either.
    pub(crate) fn may_be_unknown_to(&self, cx: &Context, slot: MemberSlot) -> bool {
        let member = self.table.get(slot);
        member.needs_introduction()
            || !member.has_acked && (cx.now() < self.join.known_from || cx.last_packet_counter() >> 32 > 0)
    }
}
