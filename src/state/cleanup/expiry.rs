//! Marks entries as [settled](crate::state), removes expired ones, and scrubs the store, since memory can fail.

use crate::bounded::EntrySlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::chores::Chore;
use crate::state::repair::missing_versions::Gaps;
use crate::state::shared::cleaning::Returns;
use crate::state::spread::store_entries::fetch_unseen_targets;
use crate::state::store::{Born, Budget, Entry, EntryStage, LogKind, Store};
use crate::state::{Reader, States};
use crate::types::{Instant, Span};

/// The progress of the periodic check for memory errors.
#[derive(Debug)]
pub(crate) struct Scrub {
    slot: EntrySlot,
}

impl Scrub {
    pub const fn new() -> Self {
        Self { slot: EntrySlot::FIRST }
    }

    /// Returns the next entry to check.
    fn next_entry(&mut self, store: &Store) -> Option<EntrySlot> {
        let slot = store.first_held_from(self.slot).or_else(|| store.first_held_from(EntrySlot::FIRST))?;
        self.slot = slot.next();
        (!store.is_in_hidden_log(slot)).then_some(slot)
    }
}

impl Reader<'_> {
    /// Returns the time at which an entry begins to seem expired or is removed, but no time in the past.
    pub(crate) fn ends_at(self, cx: &Context, slot: EntrySlot, entry: &Entry) -> Option<Instant> {
        let lifetime = lifetime(self.store, cx, slot, entry).filter(|_| !self.outlasts_expiry(slot))?;
        let end = match self.estimates.certain_end(slot, lifetime) {
            Some(certain) if self.estimates.seems_expired(slot) => certain,
            Some(_) | None => entry.born.at_age(lifetime),
        };
        Some(end.max(cx.now()))
    }

    /// Whether an entry has expired, and stays hidden until a value arrives that it has overwritten.
    fn outlasts_expiry(self, slot: EntrySlot) -> bool {
        self.estimates.seems_expired(slot) && self.awaits_target(slot)
    }

    /// Whether the true age of an entry may be below its lifetime, whatever its
    /// [estimate](crate::state::disk::estimates).
    fn may_have_time_left(self, cx: &Context, slot: EntrySlot, entry: &Entry) -> bool {
        let end = lifetime(self.store, cx, slot, entry).and_then(|lifetime| self.estimates.certain_end(slot, lifetime));
        end.is_some_and(|end| cx.now() < end)
    }
}

impl States {
    /// Marks an entry as [settled](crate::state) if it is old enough. Then sets its next deadline, such as its expiry.
    pub(crate) fn settle_or_schedule(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot) {
        let now = cx.now();
        let settle = members.settle_time();
        let entry = *self.store.get(slot);
        let age = entry.born.age(now);
        let settles = entry.stage() == EntryStage::Settling && age >= settle;
        if settles {
            self.store.settle(slot);
        }
        let settling = match entry.stage() {
            EntryStage::Settling if age < settle => Some(entry.born.at_age(settle)),
            EntryStage::Settling | EntryStage::Settled => None,
            EntryStage::Free | EntryStage::Superseded => return,
        };
        let end = self.reader().ends_at(cx, slot, &entry);
        let is_polled = self.store.is_after_gap(cx.me.id, slot) || self.reader().outlasts_expiry(slot);
        let next_check = is_polled.then(|| now + settle);
        match settling.into_iter().chain(end).chain(next_check).min() {
            Some(due) => {
                debug_assert!(now <= due, "a step that is due was taken before");
                self.deadlines.set(now, slot, due);
            }
            None => self.deadlines.cancel(slot),
        }
        if settles && entry.is_contribution() {
            self.schedule_obsolete_checks(cx, slot);
        }
        self.jobs.arm(cx, self.deadlines.first());
    }

    /// Lets an overwrite expire now, because it has ended at another member. It stays, since it awaits a target.
    pub(crate) fn expire_early(&mut self, cx: &mut Context, slot: EntrySlot) {
        let (now, ttl) = (cx.now(), self.store.ttl(slot).unwrap_or(Span::ZERO));
        if self.store.get(slot).born.age(now) < ttl {
            self.store.set_born(slot, Born::ago(now, ttl));
            self.store.track_age(slot);
        }
        self.hide_as_expired(cx, slot);
        self.estimates.note_certain(slot);
        self.deadlines.set(now, slot, now);
        self.jobs.arm(cx, self.deadlines.first());
    }

    /// Hides an entry that has reached its end, but has to stay.
    fn hide_as_expired(&mut self, cx: &mut Context, slot: EntrySlot) {
        if !self.store.get(slot).is_tombstone() {
            self.emit_changed(cx, slot, true);
        }
        self.estimates.set_seems_expired(&mut self.store, slot, true);
        self.store.mark_changed(slot);
    }

    /// Handles the entries whose deadline has come: settles, removes or checks them, and releases
    /// [stubs](EntryStage::Superseded).
    pub(crate) fn handle_deadlines(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        let now = cx.now();
        while let Some(slot) = (budget.left() > 0).then(|| self.deadlines.pop_due(now)).flatten() {
            let entry = *self.store.get(slot);
            let may_end = entry.is_shared() || entry.has_ttl() || entry.is_tombstone();
            if entry.is_held() && may_end {
                budget.spend_on(&self.store, slot);
            } else {
                budget.spend(Budget::SEARCH);
            }
            match entry.stage() {
                EntryStage::Superseded => {
                    self.store.release_stub(slot);
                    self.release_if_ended(entry.log());
                }
                EntryStage::Settling | EntryStage::Settled if self.store.is_garbage(slot) => {}
                EntryStage::Settling | EntryStage::Settled
                    if self.reader().ends_at(cx, slot, &entry).is_some_and(|at| at <= now) =>
                {
                    if entry.is_contribution() && !self.remove_replaced_by_expired(cx, members, slot, budget) {
                        return self.deadlines.set(now, slot, now);
                    }
                    if !self.store.still_holds(slot, &entry) {
                        continue;
                    }
                    if self.reader().may_have_time_left(cx, slot, &entry) || self.reader().awaits_target(slot) {
                        self.hide_as_expired(cx, slot);
                        self.settle_or_schedule(cx, members, slot);
                    } else {
                        self.end_entry(cx, slot, &entry);
                    }
                }
                EntryStage::Settling | EntryStage::Settled
                    if is_stranded(&self.store, &mut self.gaps, cx, members, slot) =>
                {
                    self.emit_changed(cx, slot, true);
                    self.drop_entry(now, slot);
                }
                EntryStage::Settling | EntryStage::Settled if self.reader().outlasts_expiry(slot) => {
                    fetch_unseen_targets(&self.store, &mut self.gaps, slot);
                    self.settle_or_schedule(cx, members, slot);
                }
                EntryStage::Settling | EntryStage::Settled => {
                    if !self.durable_attributes(cx, members).defend_attribute(slot)
                        && !self.clean_up_contribution(cx, members, slot, budget)
                    {
                        self.settle_or_schedule(cx, members, slot);
                    }
                }
                EntryStage::Free => {}
            }
        }
    }

    /// Continues the jobs that only tidy up.
    pub(crate) fn continue_cleanup(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        loop {
            let keys = Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed };
            let Some(slot) = self.forgetting.next(keys, cx, members, budget) else { break };
            self.forget_removal(cx, slot);
        }
        while let Some(slot) = self.estimates.next_accepted(budget) {
            if self.store.get(slot).is_held() {
                self.deadlines.set(cx.now(), slot, cx.now());
            }
        }
    }

    /// Removes an expired entry or tombstone. All members do so at the same age of the entry. The [floor](crate::state)
    /// rises, so that the entry is not accepted again, nor one that it has replaced.
    fn end_entry(&mut self, cx: &mut Context, slot: EntrySlot, entry: &Entry) {
        if !entry.is_tombstone() {
            self.emit_changed(cx, slot, true);
        }
        self.drop_for_good(cx, slot);
    }

    /// Checks one entry for memory errors (rule R20 in `CONTRIBUTING.md`). Called periodically.
    pub(crate) fn scrub_state(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        Returns::report_due(self, cx);
        let store = &self.store;
        let Some(slot) = self.scrub.next_entry(store) else { return };
        let log = store.get(slot).log();
        let record = store.log(log);
        let is_unknown = record.owner != cx.me.id && members.table.find(record.owner).is_none();
        let is_long_down = !record.owner_is_up && now.since(record.owner_down_since) >= cx.params.down_retention;
        if !self.store.is_intact(slot) {
            self.note_damage(cx);
        } else if is_unknown && is_long_down {
            // The owner has been down for longer than dead members are remembered, so drop its ephemeral entries.
            if record.id().kind() == LogKind::Named {
                self.chores.add(log, Chore::Purge, 0);
                self.jobs.wake(cx);
            }
        } else {
            self.clean_up_contribution(cx, members, slot, &mut self.jobs.step());
        }
    }

    /// Notes that a memory error has changed an entry. No snapshot ends from now on, and the next tick stops the node.
    #[cold]
    pub(crate) fn note_damage(&mut self, cx: &mut Context) {
        self.is_damaged = true;
        cx.arm(Timer::StateWork, cx.now());
    }
}

/// Returns the age at which an entry ends: its time to live, or for a tombstone its retention time.
fn lifetime(store: &Store, cx: &Context, slot: EntrySlot, entry: &Entry) -> Option<Span> {
    store.ttl(slot).into_iter().chain(entry.is_tombstone().then_some(cx.params.tombstone_retention)).min()
}

/// Whether an entry follows a gap that will probably never be filled: the owner is not up or its zone is
/// unreachable, and the log is not being fetched. Such an entry cannot be forwarded, because a page must have all
/// entries in its range (rule R13 in `CONTRIBUTING.md`). If a member has the whole log, a comparison brings the entry
/// back.
///
/// In a writer log this applies even while the writer is up. The entry is held back but is part of the fingerprint,
/// so no comparison would find the gap.
fn is_stranded(store: &Store, gaps: &mut Gaps, cx: &Context, members: &Members, slot: EntrySlot) -> bool {
    let log = store.log(store.get(slot).log());
    let (owner, generation) = (log.owner, log.generation);
    let is_unreachable = || members.table.find(owner).is_some_and(|owner| members.zones.is_unreachable(owner));
    let is_away = !log.owner_is_up || is_unreachable();
    store.is_after_gap(cx.me.id, slot) && is_away && gaps.find(owner, generation).is_none()
}
