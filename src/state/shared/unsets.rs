//! Completes a write whose entry had no room to list all that it overwrites, by *retractions*: entries without a value.
//!
//! For a large set this is a [job](crate::state::jobs). The unset marks the entries that it has seen, and from then on they do
//! not count here. Each step lists some of them in a retraction. Views, snapshots and surveys wait for the last one.

use arrayvec::ArrayVec;

use super::SharedWrite;
use super::overwriting::{is_decided_by_clock, name};
use super::values::Held;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::States;
use crate::state::encoding::ContributionWriter;
use crate::state::reader::Reader;
use crate::state::store::{Budget, LogId, Rules};
use crate::types::{Class, MergeRule, Refusal};

/// The number of sets that can be unset in steps at the same time. A further one is unset in its call.
const JOBS_MAX: usize = 8;

/// The retractions that one write still needs.
#[derive(Clone, Copy, Debug)]
struct Unset {
    key: Key,
    class: Class,
    /// The marked entries before this slot are of other keys.
    next: EntrySlot,
}

/// The unsets that are not complete.
#[derive(Debug, Default)]
pub(crate) struct Unsets(ArrayVec<Unset, JOBS_MAX>);

impl Unsets {
    pub fn is_pending(&self) -> bool {
        !self.0.is_empty()
    }
}

impl Unset {
    /// Marks the entries that the last write should have listed. Returns whether they may be retracted in steps: they
    /// are parts of a set, need more than one step, and no entry that waits for a gap can replace them.
    fn mark(&self, states: &mut States, cx: &Context, rule: MergeRule) -> bool {
        let key = self.key.as_bytes();
        if states.store.rules_of(key) == Rules::Only(MergeRule::Set) {
            let (marked, is_any_held_back) = states.store.mark_unset(key, |slot| !states.estimates.has_lapsed(slot));
            // The caller cannot learn of a later refusal. Within its limits, the store has room for all retractions,
            // unless other members fill it before the last step.
            let has_room = states.reader().is_within_limits(cx);
            return marked.saturating_mul(Budget::CHANGE) > states.jobs.step().left() && !is_any_held_back && has_room;
        }
        let is_left = |held: &Held<'_>| {
            Some(held.stamp.log()) != states.writers.last_contribution
                && !is_decided_by_clock(rule, held)
                && (rule.replaces() || !held.head.absent)
        };
        let mut rest = core::mem::take(&mut states.store.unset);
        states.reader().counting(key).filter(is_left).for_each(|held| rest.insert(held.slot));
        states.store.unset = rest;
        false
    }

    /// Writes retractions until the budget is spent. Returns whether the unset is complete. After a refusal, its
    /// remaining entries count again.
    fn step(
        &mut self,
        states: &mut States,
        cx: &mut Context,
        members: &Members,
        budget: &mut Budget,
    ) -> Result<bool, Refusal> {
        let (key, class) = (self.key, self.class);
        while budget.take(1) {
            let Some(first) = self.next_marked(states.reader(), budget) else {
                return Ok(states.store.unset.first_from(self.next).is_none());
            };
            if needs_name(states.reader(), first).is_none() {
                budget.spend(Budget::SEARCH);
                states.store.unset.remove(first);
                continue;
            }
            let mut named = Named::new();
            let written = states.retract(cx, members, (key.as_bytes(), class), |states, writer| {
                self.name_next(states.reader(), writer, &mut named, budget)
            });
            named.into_iter().for_each(|slot| states.store.unset.remove(slot));
            written.inspect_err(|_| states.store.unmark_unset(key.as_bytes()))?;
        }
        Ok(false)
    }

    /// Retracts the marked entry of one log, if it has any.
    fn retract_in(&self, states: &mut States, cx: &mut Context, members: &Members, log: LogId) {
        let slot = states.reader().contribution_in(log, self.key.as_bytes()).map(|held| held.slot);
        let Some(slot) = slot.filter(|slot| states.store.is_unset(*slot)) else { return };
        let written = states.retract(cx, members, (self.key.as_bytes(), self.class), |states, writer| {
            states.reader().held_at(slot).is_some_and(|held| name(&held, writer))
        });
        cx.counters.state_refused += u64::from(written.is_err());
        states.store.unset.remove(slot);
    }

    /// Lists the next marked entries, as far as they fit, and adds their slots to `named`. Returns whether any was
    /// listed, or none is left to list.
    fn name_next(
        &mut self,
        keys: Reader<'_>,
        writer: &mut ContributionWriter<'_>,
        named: &mut Named,
        budget: &mut Budget,
    ) -> bool {
        let before = writer.stamp_count();
        while let Some(slot) = self.next_marked(keys, budget).filter(|_| !named.is_full()) {
            let is_first = writer.stamp_count() == before;
            let fits = needs_name(keys, slot).is_none_or(|held| name(&held, writer));
            // If not even one entry fits with all its copies, its own stamp has to do.
            if !(fits || is_first && writer.stamp_count() > before) {
                return !is_first;
            }
            // Each name is stored and indexed, so one full retraction takes a step.
            budget.spend(2 * Budget::CHANGE);
            named.push(slot);
            self.next = slot.next();
        }
        true
    }

    /// Returns the next marked entry of the key. Returns `None` after the last one, or if the marks of other keys have
    /// taken the whole budget.
    fn next_marked(&mut self, keys: Reader<'_>, budget: &mut Budget) -> Option<EntrySlot> {
        loop {
            self.next = keys.store.unset.first_from(self.next)?;
            if keys.store.key(self.next) == self.key.as_bytes() {
                return Some(self.next);
            }
            budget.take(1).then_some(())?;
            self.next = self.next.next();
        }
    }
}

/// The slots that one retraction has dealt with.
type Named = ArrayVec<EntrySlot, 64>;

/// Returns a marked entry, unless another write has overwritten it.
fn needs_name(keys: Reader<'_>, slot: EntrySlot) -> Option<Held<'_>> {
    keys.held_at(slot).filter(|held| !keys.is_superseded(held))
}

impl States {
    /// Overwrites the entries of a shared key that this node's last write had no room to list.
    pub(super) fn retract_the_rest(
        &mut self,
        cx: &mut Context,
        members: &Members,
        write: &SharedWrite<'_>,
        rule: MergeRule,
    ) -> Result<(), Refusal> {
        let key = Key::new(write.key).expect("the write has checked its length");
        let mut unset = Unset { key, class: write.class, next: EntrySlot::FIRST };
        self.unsets.0.retain(|other| other.key != key);
        if unset.mark(self, cx, rule)
            && self.writers.older_member(members).is_none()
            && self.unsets.0.try_push(unset).is_ok()
        {
            self.jobs.wake(cx);
            return Ok(());
        }
        unset.step(self, cx, members, &mut Budget::new(u32::MAX)).map(|_| ())
    }

    /// Takes a step of the unsets.
    pub(crate) fn continue_unsets(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while let Some(mut unset) = self.unsets.0.first().copied() {
            let written = unset.step(self, cx, members, budget);
            if written == Ok(false) {
                return self.unsets.0[0] = unset;
            }
            cx.counters.state_refused += u64::from(written.is_err());
            self.unsets.0.remove(0);
        }
        self.resume_survey(cx, members);
    }

    /// Retracts the marked entries of a log now, because a page may replace them by ones that still have their elements.
    pub(in crate::state) fn retract_before_page(&mut self, cx: &mut Context, members: &Members, log: LogId) {
        for index in 0..self.unsets.0.len() {
            let unset = self.unsets.0[index];
            unset.retract_in(self, cx, members, log);
        }
    }
}
