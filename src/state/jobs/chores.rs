//! Carries out the [chores](crate::state::chores) of logs.

use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::announcements::Announcement;
use crate::state::chains::Descent;
use crate::state::chores::{Chore, Step, Todo};
use crate::state::cleanup::reset::{RESET_KEY, forget_versions};
use crate::state::store::{Budget, EntryStage, MAYBE_REMOVED};
use crate::types::{Class, Phase};

/// Does the chores that are due.
pub(super) struct ChoreSteps<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl<'a> ChoreSteps<'a> {
    pub const fn new(states: &'a mut States, cx: &'a mut Context, members: &'a Members) -> Self {
        Self { states, cx, members }
    }

    /// Takes the next steps of the chores.
    pub fn continue_chores(&mut self, budget: &mut Budget) {
        while budget.left() > 0 {
            let Some((log, todo, step)) = self.states.chores.next(&self.states.store) else { return };
            budget.spend(1);
            if step == Step::Begin {
                budget.spend(
                    Budget::SEARCH
                        * self.states.chores.continue_changes(&mut self.states.store, self.cx.now(), log, todo),
                );
            }
            match step {
                Step::Begin if todo.has(Chore::Advance) && !self.states.store.is_hidden(log) => {
                    let entries = self.states.advance_over_gaps(
                        self.cx,
                        self.members,
                        log,
                        (budget.left() / Budget::CHANGE) as usize + 1,
                    );
                    budget.spend(entries as u32 * Budget::CHANGE);
                    self.states.install_if_complete(self.cx, log);
                }
                Step::Begin => {}
                Step::Entry(slot) => self.do_chores(slot, todo, budget),
                Step::End => {
                    if todo.has(Chore::Forget) {
                        forget_versions(&mut self.states.store, &mut self.states.gaps, log);
                    }
                    if todo.has(Chore::Purge) {
                        self.states.release_if_ended(log);
                    }
                    if todo.has(Chore::Renew) {
                        self.states.commit(self.cx, self.members, Class::Normal);
                    }
                }
            }
        }
    }

    fn do_chores(&mut self, slot: EntrySlot, todo: Todo, budget: &mut Budget) {
        let (now, entry) = (self.cx.now(), *self.states.store.get(slot));
        let (log, is_up) = (entry.log(), self.states.store.log(entry.log()).owner_is_up);
        // Contributions to shared keys stay valid in the new generation.
        if todo.has(Chore::Renew) && !entry.is_shared() && self.cx.phase() == Phase::Joined {
            budget.spend(2 * Budget::CHANGE);
            // The members would take a new entry for another command of the operator. That is harmless only while the
            // first one still spreads.
            let is_command =
                self.states.store.key(slot) == RESET_KEY || Announcement::read(self.states.store.key(slot)).is_some();
            let is_spent = is_command && entry.born.age(now) >= self.members.settle_time();
            if is_spent || !self.states.write_again(self.cx, self.members, slot) {
                // Usually, the entry is a tombstone, and there is nothing to remove in the new generation. Otherwise
                // there is no room for the new log, the entry is damaged, or a former process had a higher limit for
                // values.
                if !entry.is_tombstone() && !is_spent {
                    self.cx.counters.state_refused += 1;
                    self.states.report_change(self.cx, slot, true);
                }
                self.states.drop_entry(now, slot);
            }
            return;
        }
        let has_ephemeral_value = entry.is_ephemeral() && !entry.is_tombstone();
        // The pass that would announce a purged entry may come too late for it.
        if (todo.has(Chore::Announce) || todo.has(Chore::Purge) && self.states.chores.has(log, Chore::Announce))
            && has_ephemeral_value
        {
            budget.spend(Budget::SEARCH);
            let changed = self.states.reader().change_with_owner(&self.states.chores, self.cx, self.members, slot);
            changed.into_iter().for_each(|changed| self.states.listeners.report(self.cx, changed));
        }
        if todo.has(Chore::Purge) && entry.is_ephemeral() && !is_up {
            budget.spend(Budget::CHANGE);
            if !self.states.store.is_intact(slot) {
                // The scrub would never find it, and the fingerprint would stay wrong.
                self.states.note_damage(self.cx);
            } else if self.states.store.log(log).is_ephemeral() {
                // If the owner returns, the whole log is fetched again.
                self.states.drop_entry(now, slot);
                forget_versions(&mut self.states.store, &mut self.states.gaps, log);
            } else {
                self.states.drop_for_good(self.cx, slot);
            }
        } else if todo.has(Chore::Forget) && self.states.store.key(slot) != RESET_KEY {
            budget.spend(Budget::CHANGE);
            // The key has no value until its owner sends it again.
            if !entry.is_tombstone() {
                self.states.report_change(self.cx, slot, true);
            }
            self.states.drop_entry(now, slot);
            forget_versions(&mut self.states.store, &mut self.states.gaps, log);
        } else if todo.has(Chore::DropOmitted) && entry.sends == MAYBE_REMOVED {
            budget.spend_on(&self.states.store, slot);
            let id = self.states.store.log(log).id();
            match self.states.gaps.find(id.owner, id.generation) {
                // The log has new gaps, which may have a later write of the key.
                Some(index) => self.states.gaps.get_mut(index).has_maybe_removed = true,
                None => {
                    if Descent::drop_targets_within(self.states, self.cx, &[slot], None, budget) {
                        self.states.drop_omitted(self.cx, slot);
                    } else {
                        self.states.chores.add(log, Chore::DropOmitted, entry.version() - 1);
                    }
                }
            }
        } else if entry.is_shared() {
            if todo.has(Chore::CheckContributions) {
                budget.spend(Budget::SEARCH);
                self.states.deadlines.set(now, slot, now);
            }
            if todo.has(Chore::CheckTargets) && !entry.is_tombstone() && entry.stage() == EntryStage::Settled {
                budget.spend_on(&self.states.store, slot);
                self.states.schedule_obsolete_checks(self.cx, slot);
            }
        }
    }
}
