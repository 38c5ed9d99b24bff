//! Removes members on the operator's command: a dead one, one in an unreachable zone, or all of a lost zone.
//!
//! All members receive the claim that the member has left, and no later claim about the same generation can change
//! this. A removed member that still runs comes back with a new generation.

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::members::Members;
use crate::members::updates::queue::Form;
use crate::types::{NodeId, Phase, Refusal};
use crate::wire::{Claim, State};

/// Returns an error unless this node is a member.
pub(crate) const fn may_remove(phase: Phase) -> Result<(), Refusal> {
    match phase {
        Phase::Joined => Ok(()),
        Phase::Idle | Phase::Joining => Err(Refusal::NotJoined),
        Phase::Leaving | Phase::Left => Err(Refusal::NotRunning),
    }
}

impl Members {
    /// Removes a member that is dead or in an unreachable zone.
    pub(crate) fn on_remove_command(&mut self, cx: &mut Context, id: NodeId) -> Result<(), Refusal> {
        may_remove(cx.phase())?;
        let slot = self.table.find(id).ok_or(Refusal::UnknownMember)?;
        match self.topology().shown_state(slot) {
            State::Alive | State::Suspect => return Err(Refusal::StillAlive),
            State::Left => {}
            State::Dead => self.remove(cx, slot),
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, cx: &mut Context, slot: MemberSlot) {
        let claim = Claim { state: State::Left, accuser: cx.me.id.tag(), ..self.table.get(slot).claim() };
        self.apply_member_state(cx, slot, &claim, cx.now());
        self.announce(cx, slot, Form::Claim, None);
        // Usually the member's own zone informs the other zones, but it may be gone.
        if self.zones.uses_bridges() {
            self.push.include_zones();
            self.gossip.for_zones.keep(cx, slot, false);
        }
    }
}
