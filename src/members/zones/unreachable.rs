//! Treats the members of a zone that cannot be reached as down, at this node only.
//!
//! Their table entries do not change, so fingerprints and updates do not spread this local observation, and the members
//! return without a refutation. But views, reads, surveys and fences use [`Members::shown_state`], in which they are
//! dead. After `down_after`, this node *gives them up*: it marks their entries dead, without announcing that either.

use arrayvec::ArrayVec;

use super::Topology;
use super::zone::Zone;
use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::events::Event;
use crate::members::Members;
use crate::members::table::MembershipChange;
use crate::types::Span;
use crate::wire::{Claim, State};

/// The maximum number of members of unreachable zones that are marked dead in one batch.
const DEATHS_AT_ONCE: usize = 16;
/// A batch is taken from the first so many members of each zone. Those without a mark get it soon, and the timer
/// then runs again.
const SEARCHED_MAX: usize = 256;
/// The time between two such batches.
const DEATHS_APART: Span = Span::millis(100);

impl Topology<'_> {
    /// Returns the state of a member as the program sees it: members of an unreachable zone are dead.
    pub(crate) fn shown_state(&self, slot: MemberSlot) -> State {
        if self.zones.is_unreachable(slot) { State::Dead } else { self.table.get(slot).state }
    }

    /// Whether another member is up, and not in an unreachable zone.
    pub(crate) fn is_reachable(&self, slot: MemberSlot) -> bool {
        self.roster.is_up(slot) && !self.zones.is_unreachable(slot)
    }

    /// Returns the number of members that are up and not in an unreachable zone, including this node.
    pub(crate) fn reachable_count(&self) -> u32 {
        self.roster.up_count() - self.zones.unreachable_len()
    }
}

impl Members {
    /// Reports a member as failed or as back, because the route to its zone has changed. Returns the change.
    pub(crate) fn report_reach(&mut self, cx: &mut Context, slot: MemberSlot) -> MembershipChange {
        let (member, is_back) = (self.table.member_ref(cx, slot), self.zones.is_unreachable(slot));
        self.zones.set_unreachable(slot, !is_back);
        self.note_presence(cx, slot, !is_back);
        self.note_changed(slot);
        if !is_back {
            cx.emit(Event::Failed(member));
            return MembershipChange::Down(member.id);
        }
        cx.emit(Event::Refuted(member));
        if self.table.get(slot).state == State::Suspect {
            cx.emit(Event::Suspected(member));
        }
        MembershipChange::Up { slot, was_up: false }
    }

    /// Marks the next batch of members dead whose zones have been unreachable for `down_after`.
    pub(crate) fn give_up_lost_zones(&mut self, cx: &mut Context) {
        let (now, down_after) = (cx.now(), Span::from(cx.params.zone_links.down_after()));
        let is_overdue = |zone: &Zone| zone.reach.unreachable_since().is_some_and(|at| now.since(at) >= down_after);
        let zones = &self.zones;
        let overdue = (0..zones.all().len()).filter(|at| is_overdue(&zones.all()[*at]) && zones.all()[*at].marked > 0);
        let of_overdue =
            overdue.flat_map(|at| zones.ring().members(&self.table, zones.groups_at(at)).take(SEARCHED_MAX));
        let lost: ArrayVec<_, DEATHS_AT_ONCE> =
            of_overdue.filter(|slot| zones.is_unreachable(*slot)).take(DEATHS_AT_ONCE).collect();
        for slot in &lost {
            self.give_up(cx, *slot, &Claim { state: State::Dead, ..self.table.get(*slot).claim() });
        }
        if lost.is_full() {
            cx.arm_earlier(Timer::Zones, now + DEATHS_APART);
        }
    }

    /// Marks a member dead without announcing it, because the only evidence is that its zone does not answer.
    pub(crate) fn give_up(&mut self, cx: &mut Context, slot: MemberSlot, death: &Claim) {
        self.apply_member_state(cx, slot, death, cx.now());
        self.gossip.forget(slot);
        self.zones.note_given_up(slot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::Crowd;
    use crate::members::zones::reach::Silence;

    #[test]
    fn a_zone_is_given_up_without_a_search_for_its_marks() {
        let mut crowd = Crowd::new(|_, profile| profile.zone = "a");
        let Crowd { cx, members } = &mut crowd;
        let (zones, long_ago) = (&mut members.zones, cx.now() - Span::from(cx.params.zone_links.down_after()));
        let slots: Vec<MemberSlot> = zones.ring().members(&members.table, zones.groups_at(0)).collect();
        (0..100).for_each(|_| zones.all_mut()[0].reach.note_silence(Silence::HeardByNone, long_ago));
        zones.set_unreachable(slots[slots.len() - 1], true);
        crowd.briefly(Members::give_up_lost_zones);
        crowd.members.zones.set_unreachable(slots[0], true);
        crowd.briefly(Members::give_up_lost_zones);
        assert!(crowd.members.zones.is_given_up(slots[0]));
    }
}
