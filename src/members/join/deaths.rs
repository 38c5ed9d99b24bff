//! Passes the dead members on to a joining node. Otherwise only the processes that saw a death would know of it, and a
//! rolling restart would hide it from the operator.
//!
//! On a page of the member list, the claim about a dead member has the time since the death in place of an accuser. So
//! all nodes forget the member at the same time, however many have copied it from each other. The joining node does not
//! count it as [missing](crate::members::table::missing), because the others may have written it off.

use crate::context::Context;
use crate::events::Event;
use crate::members::Members;
use crate::members::table::{Member, Roster};
use crate::members::updates::apply::{UpdateSource, accept_profile, known_before};
use crate::types::{Phase, Span};
use crate::wire::{Claim, Profile};

/// So many dead members are listed even if fewer are up.
const ALWAYS_LISTED: u32 = 64;

/// Whether pages list the dead members. They do not while most of a large cluster is dead: when it restarts, the pages
/// would exhaust the survivors' budget for strangers.
pub(super) fn are_listed(roster: &Roster) -> bool {
    roster.dead_len() <= roster.up_count().max(ALWAYS_LISTED)
}

/// Returns the claim about a dead member for a page.
pub(super) fn claim(cx: &Context, member: &Member) -> Claim {
    let age_ms = cx.now().since(member.settles_or_down_at).as_millis();
    Claim { accuser: u32::try_from(age_ms).unwrap_or(u32::MAX), ..member.claim() }
}

impl Members {
    /// Adds a dead member from a page, if this node is joining and has a free slot. A page may be old, so it never
    /// changes a member that this node knows or has known.
    pub(crate) fn copy_death(&mut self, cx: &mut Context, profile: &Profile<'_>, source: UpdateSource) {
        let (claim, age) = (profile.claim, Span::millis(profile.claim.accuser.into()));
        let is_requested = cx.phase() == Phase::Joining && matches!(source, UpdateSource::TableCopy { .. });
        let is_known = self.table.find(claim.subject).is_some() || self.forgotten.get(claim.subject).is_some();
        let is_recent = age < cx.params.down_retention && claim.accuser < u32::MAX;
        let is_valid = is_recent && claim.incarnation.plausible_after(known_before(cx));
        if !is_requested || is_known || !is_valid || !accept_profile(cx, profile) {
            return;
        }
        let Ok(slot) = self.table.insert(profile) else { return };
        self.list_down(cx, slot, cx.now() - age);
        self.note_changed(slot);
        self.emit_about(cx, slot, Event::Failed);
    }
}
