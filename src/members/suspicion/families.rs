//! Keeps a node from accusing members to whose address family it cannot send.
//!
//! A node with only IPv4 hears members that advertise IPv6 addresses, if they have IPv4 too. But its pings to them
//! never leave its host, and neither do its requests to helpers of that family. So a failed probe of such a member is
//! no evidence. The members of that family watch each other. Only when all of them are silent does this node accuse
//! them, since nobody else may be left to do it.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::Instant;
use crate::wire::State;

/// The members of an address family count as silent after so many probe intervals without a datagram from any of them.
const SILENT_INTERVALS: u32 = 30;

impl Table {
    /// Whether a failed probe of `target` is no evidence: it has the other IP address family, it has never acked a ping
    /// of this node, and members of that family were heard recently.
    pub(in crate::members) fn is_beyond_family(&self, cx: &Context, target: MemberSlot) -> bool {
        let is_v4 = |slot: MemberSlot| self.addr(slot).ip().to_canonical().is_ipv4();
        let member = self.get(target);
        if member.has_acked || member.state != State::Alive || is_v4(target) == is_v4(LOCAL_SLOT) {
            return false;
        }
        let patience = cx.params.probe_interval * SILENT_INTERVALS;
        cx.now().since(self.family_heard_at[usize::from(is_v4(target))]) < patience
    }

    /// Notes a sign of life of a member.
    pub(in crate::members) fn note_heard(&mut self, slot: MemberSlot, now: Instant) {
        self.get_mut(slot).heard_at = now;
        self.family_heard_at[usize::from(self.contact(slot).addr.is_ipv4())] = now;
    }
}
