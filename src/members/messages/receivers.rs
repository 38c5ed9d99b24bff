//! Finds the receiver of a queued message.

use crate::bounded::MemberSlot;
use crate::members::Members;
use crate::types::Instant;

impl Members {
    /// Whether a member may not know this node: it has asked for an introduction (a whois), or this node has only just
    /// joined and the member has not acked yet. Datagrams to it then carry the full boot id, and pings carry the
    /// profile. To keep pings short, this ends once all should know of the join: a member that missed it sends a whois.
    pub(crate) fn may_be_unknown_to(&self, now: Instant, slot: MemberSlot) -> bool {
        let member = self.table.get(slot);
        member.needs_introduction() || now < self.join.known_from && !member.has_acked
    }
}
