//! Makes room in the member table: forgets members that are down, after a time or when newcomers need their slots, and
//! refuses newcomers if there is no room.

use super::Table;
use super::changes::MembershipChange;
use super::forgotten::ForgottenMember;
use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::events::{Capacity, Event};
use crate::members::Members;
use crate::members::zones::topology::Topology;
use crate::types::{Instant, NodeId};
use crate::wire::Profile;

impl Table {
    /// Warns if the member that was just added has made the table nearly full.
    pub(in crate::members) fn warn_when_filling(&self, cx: &mut Context) {
        let (used, max) = (self.len(), self.capacity());
        cx.warn_once(Capacity::Members, used - 1, used, max);
    }

    /// Warns if the memory for names, zones and tags has become nearly full. `before` is the number of bytes in use
    /// before the last change.
    pub(crate) fn warn_when_texts_fill(&self, cx: &mut Context, before: u32) {
        let (used, max) = self.text_bytes();
        cx.warn_once(Capacity::TextBytes, before, used, max);
    }
}

impl Members {
    /// Adds a newcomer to the table. If there is no room, evicts members that are down, in the order in which they went
    /// down.
    pub(in crate::members) fn insert(
        &mut self,
        cx: &mut Context,
        profile: &Profile<'_>,
    ) -> Result<MemberSlot, Capacity> {
        loop {
            let inserted = self.table.insert(profile);
            let may_evict = inserted.is_err() && self.changes.has_room();
            let evicted = may_evict.then(|| self.roster.first_down()).flatten();
            let Some(slot) = evicted else { return inserted };
            self.evict(cx, slot);
        }
    }

    /// Makes room for the name, zone and tags of a member's next generation, which take `text_len` bytes. If necessary,
    /// evicts other members that are down, in the order in which they went down. Returns whether there is room.
    pub(crate) fn make_room_for_next_profile(&mut self, cx: &mut Context, slot: MemberSlot, text_len: usize) -> bool {
        loop {
            let enough = text_len <= self.table.room_for_next_profile(slot);
            let may_evict = !enough && self.changes.has_room();
            let others = self.roster.down().iter().copied().filter(|other| *other != slot && may_evict);
            let Some(first) = others.min_by_key(|other| (self.table.get(*other).settles_or_down_at, *other)) else {
                return enough;
            };
            self.evict(cx, first);
        }
    }

    /// Arms the timer that forgets members after they have been down for `down_retention`. It is set for the member
    /// that went down first, so one timer is enough for all members.
    pub(in crate::members) fn arm_forget(&mut self, cx: &mut Context) {
        match self.roster.first_down() {
            Some(slot) => cx.arm(Timer::Forget, self.table.get(slot).settles_or_down_at + cx.params.down_retention),
            None => cx.disarm(Timer::Forget),
        }
    }

    /// Forgets the members that had been down for long enough when the timer was due.
    pub(crate) fn on_forget_timer(&mut self, cx: &mut Context, due: Instant) {
        let retention = cx.params.down_retention;
        // If the list of changes fills up, the timer fires again at once for the remaining members.
        while self.changes.has_room() {
            let first = self.roster.first_down();
            let Some(slot) = first.filter(|slot| self.table.get(*slot).settles_or_down_at + retention <= due) else {
                return;
            };
            self.forget(cx, slot);
        }
    }

    /// Counts and reports a node that was refused as a member, because the table is full and no member that is down
    /// could be evicted (rule R28 in `docs/rules.md`).
    pub(in crate::members) fn refuse_member(&mut self, cx: &mut Context, refused: NodeId, capacity: Capacity) {
        cx.counters.members_refused += 1;
        let table = &self.table;
        // `limits.text_bytes` is an average per member, so report the average use.
        let (used, max) = match capacity {
            Capacity::TextBytes => (table.text_bytes().0 / table.len(), table.text_bytes().1),
            Capacity::Members | Capacity::Origins => (table.len(), table.capacity()),
        };
        let was_reported = cx.report_full(self.table.named(refused), capacity, (used, max));
        if was_reported && capacity == Capacity::Members {
            self.probe_longest_silent(cx);
        }
    }

    /// Forgets a member that is down, earlier than usual, to make room for a live member.
    fn evict(&mut self, cx: &mut Context, slot: MemberSlot) {
        cx.counters.down_evicted += 1;
        self.absences.note_displaced(cx, &self.table, slot);
        self.forget(cx, slot);
    }

    /// Removes a member that is down from the table. Its incarnation and address are kept in `forgotten`.
    pub(crate) fn forget(&mut self, cx: &mut Context, slot: MemberSlot) {
        let member = *self.table.get(slot);
        debug_assert!(!member.state.is_up(), "only members that are down are forgotten");
        let forgotten = self.table.member_ref(cx, slot);
        self.unopened.note_forgetting(Topology { table: &self.table, roster: &self.roster, zones: &self.zones }, slot);
        self.forgotten.remember(ForgottenMember {
            id: member.id,
            boot: member.boot,
            floor: member.incarnation,
            addr: forgotten.addr,
        });
        self.free_slot(cx, slot);
        cx.emit(Event::Forgotten(forgotten));
    }

    /// Removes the member at a slot from the table, with its probe, its suspicion and all other state about it.
    pub(crate) fn free_slot(&mut self, cx: &mut Context, slot: MemberSlot) {
        let now = cx.now();
        self.end_probe_of(cx, slot);
        self.end_suspicion(cx, slot);
        self.gossip.forget(slot);
        self.remove_from_fingerprint(now, slot);
        let was_up = self.roster.is_up(slot);
        let table = &self.table;
        self.roster.remove(slot, |other| table.get(other).settles_or_down_at);
        self.update_cluster_timing(cx);
        let id = self.table.get(slot).id;
        self.graph.note_change(id, was_up, false);
        self.update_zone(cx, slot, false);
        self.zones.forget_member(slot);
        self.changes.note(MembershipChange::Forgotten(id));
        self.arm_forget(cx);
        self.past_instances.remember(self.table.get(slot).boot);
        if let Some(sealer) = &mut self.sealer {
            sealer.note_departure(slot, self.table.get(slot).boot);
        }
        self.table.remove(slot);
        self.note_changed(slot);
        debug_assert_eq!(self.roster.listed_count() + 1, self.table.len());
    }
}
