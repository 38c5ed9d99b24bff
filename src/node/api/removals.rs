//! Removes many members on an operator's command. The event loop does this in steps.

use crate::bounded::MemberSlot;
use crate::members::leave::may_remove;
use crate::node::Node;
use crate::state::announcements::{Announcement, EVERY_MISSING_MEMBER};
use crate::types::{Instant, Refusal};
use crate::wire::State;

/// The number of slots of the member table that a step visits.
const SLOTS_IN_STEP: u32 = 32;

/// How far [`Node::remove_zone`] or [`Node::remove_missing`] has come.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "only `internals` exports it")]
pub enum Removal {
    /// No member of the zone is up in the slots before `next`.
    Checking {
        next: u32,
        has_members: bool,
    },
    Removing {
        next: u32,
        removed: u32,
    },
}

impl Removal {
    /// The state before the first step.
    pub const NEW: Self = Self::Checking { next: 0, has_members: false };
}

impl Node {
    /// Removes the dead members of a zone or, with `None`, all missing members. Returns their number.
    pub(crate) fn remove_at_once(&mut self, now: Instant, zone: Option<&str>) -> Result<u32, Refusal> {
        let mut removal = Removal::NEW;
        loop {
            if let Some(removed) = self.continue_removal(now, zone, &mut removal)? {
                return Ok(removed);
            }
        }
    }

    /// Whether [`Node::remove_missing`] would remove anybody.
    fn misses_members(&self) -> bool {
        let Self { cx, members, fences, .. } = self;
        members.missing.count() > 0
            || members.zones.unreachable_len() > 0
            || members.roster.dead().iter().next().is_some()
            || members.absent_before(cx, cx.now()).is_some()
            || fences.as_ref().is_some_and(|fences| fences.has_forgotten_voters(members))
    }

    /// Returns the state of the member at a slot, if there is one and it is in the zone. `None` stands for any zone.
    fn state_in_zone(&self, slot: MemberSlot, zone: Option<&str>) -> Option<State> {
        self.members.table.at(slot)?;
        let is_there = zone.is_none_or(|zone| !zone.is_empty() && self.members.table.texts(slot).1 == zone);
        is_there.then(|| self.members.shown_state(slot))
    }

    /// Takes a step of [`Node::remove_at_once`]. Returns the result after the last one.
    pub(crate) fn continue_removal(
        &mut self,
        now: Instant,
        zone: Option<&str>,
        removal: &mut Removal,
    ) -> Result<Option<u32>, Refusal> {
        self.set_now(now);
        may_remove(self.cx.phase())?;
        let (Removal::Checking { next, .. } | Removal::Removing { next, .. }) = *removal;
        let (slots, next) = ((next..next + SLOTS_IN_STEP).map(MemberSlot::new), next + SLOTS_IN_STEP);
        let is_last = next >= self.members.table.end();
        *removal = match *removal {
            Removal::Checking { .. } if zone.is_none() => {
                if self.members.suspicions.len() > 0 || self.cut_off.reached().is_some() {
                    return Err(Refusal::NotDeadYet);
                }
                if !self.misses_members() {
                    return Err(Refusal::NoneMissing);
                }
                self.states.announce(&mut self.cx, &self.members, Announcement::Removed(EVERY_MISSING_MEMBER))?;
                Removal::Removing { next: 0, removed: 0 }
            }
            Removal::Checking { has_members, .. } => {
                match slots.filter_map(|slot| self.state_in_zone(slot, zone)).map(State::is_up).max() {
                    Some(true) => return Err(Refusal::StillAlive),
                    None if is_last && !has_members => return Err(Refusal::UnknownMember),
                    _ if is_last => Removal::Removing { next: 0, removed: 0 },
                    found => Removal::Checking { next, has_members: has_members || found.is_some() },
                }
            }
            Removal::Removing { mut removed, .. } => {
                for slot in slots {
                    if self.state_in_zone(slot, zone) == Some(State::Dead) {
                        self.members.remove(&mut self.cx, slot);
                        self.report_changes();
                        removed += 1;
                    }
                }
                if is_last {
                    if zone.is_none() {
                        self.give_up_missing(self.cx.now());
                    }
                    return Ok(Some(removed));
                }
                Removal::Removing { next, removed }
            }
        };
        Ok(None)
    }
}
