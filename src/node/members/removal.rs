//! Removes members on the operator's command: a dead one, one in an unreachable zone, or all of a lost zone.
//!
//! All members receive the claim that the member has left, and no later claim about the same generation can change
//! this. A removed member that still runs comes back with a new generation.

use crate::error::Refusal;
use crate::id::NodeId;
use crate::membership::Form;
use crate::node::context::Context;
use crate::node::members::Members;
use crate::node::{Node, Phase};
use crate::time::Instant;
use crate::wire::{Claim, State};

/// Returns an error unless this node is a member.
const fn may_remove(phase: Phase) -> Result<(), Refusal> {
    match phase {
        Phase::Joined => Ok(()),
        Phase::Idle | Phase::Joining => Err(Refusal::NotJoined),
        Phase::Leaving | Phase::Left => Err(Refusal::NotRunning),
    }
}

impl Members {
    /// Removes a member that is dead or in an unreachable zone.
    pub(in crate::node) fn on_remove_command(&mut self, cx: &mut Context, id: NodeId) -> Result<(), Refusal> {
        may_remove(cx.phase)?;
        let slot = self.table.find(id).ok_or(Refusal::UnknownMember)?;
        match self.shown_state(slot) {
            State::Alive | State::Suspect => return Err(Refusal::StillAlive),
            State::Left => {}
            State::Dead => self.remove(cx, slot),
        }
        Ok(())
    }

    fn remove(&mut self, cx: &mut Context, slot: u32) {
        let claim = Claim { state: State::Left, accuser: cx.me.id.tag(), ..self.table.get(slot).claim() };
        self.apply_member_state(cx, slot, &claim, cx.now);
        self.announce(cx, slot, Form::Claim, None);
        // Usually the member's own zone informs the other zones, but it may be gone.
        self.has_updates_for_zones |= self.zones.uses_bridges();
    }
}

impl Node {
    /// Removes all members of a zone that is lost for good, as [`Node::remove`] removes one. Returns their number,
    /// without those that have left already.
    ///
    /// # Errors
    /// [`Refusal::StillAlive`] if a member of the zone is up, and then none is removed. [`Refusal::UnknownMember`] if no
    /// member is in this zone, or the name is empty. Also if this node is no member.
    pub fn remove_zone(&mut self, now: Instant, zone: &str) -> Result<u32, Refusal> {
        self.cx.now = now;
        may_remove(self.cx.phase)?;
        let state = |members: &Members, slot: u32| {
            let is_there = !zone.is_empty() && members.table.at(slot).is_some() && members.table.texts(slot).1 == zone;
            is_there.then(|| members.shown_state(slot))
        };
        let slots = 0..self.members.table.end();
        match slots.clone().filter_map(|slot| state(&self.members, slot)).map(State::is_up).max() {
            None => return Err(Refusal::UnknownMember),
            Some(true) => return Err(Refusal::StillAlive),
            Some(false) => {}
        }
        let mut removed = 0;
        for slot in slots {
            if state(&self.members, slot) == Some(State::Dead) {
                self.members.remove(&mut self.cx, slot);
                self.report_changes();
                removed += 1;
            }
        }
        Ok(removed)
    }
}
