//! Carries out the [chores](crate::state::chores) of logs.

use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::chains::Descent;
use crate::state::checkpoints::REMOVED_PREFIX;
use crate::state::chores::{Chore, Step, Todo};
use crate::state::cleanup::reset::{RESET_KEY, forget_versions};
use crate::state::store::{Budget, EntryStage, MAYBE_REMOVED};
use crate::types::{Class, Phase};

impl States {
    /// Takes the next steps of the chores.
    pub(super) fn continue_chores(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        while budget.left() > 0 {
            let Some((log, todo, step)) = self.chores.next(&self.store) else { return };
            budget.spend(1);
            if step == Step::Begin {
                budget.spend(Budget::SEARCH * self.chores.continue_changes(&mut self.store, cx.now(), log, todo));
            }
            match step {
                Step::Begin if todo.has(Chore::Advance) && !self.store.is_hidden(log) => {
                    let entries =
                        self.advance_over_gaps(cx, members, log, (budget.left() / Budget::CHANGE) as usize + 1);
                    budget.spend(entries as u32 * Budget::CHANGE);
                    self.install_if_complete(cx, log);
                }
                Step::Begin => {}
                Step::Entry(slot) => self.do_chores(cx, members, slot, todo, budget),
                Step::End => {
                    if todo.has(Chore::Forget) {
                        forget_versions(&mut self.store, &mut self.gaps, log);
                    }
                    if todo.has(Chore::Purge) {
                        self.release_if_ended(log);
                    }
                    if todo.has(Chore::Renew) {
                        self.commit(cx, members, Class::Normal);
                    }
                }
            }
        }
    }

    fn do_chores(&mut self, cx: &mut Context, members: &Members, slot: EntrySlot, todo: Todo, budget: &mut Budget) {
        let (now, entry) = (cx.now(), *self.store.get(slot));
        let (log, is_up) = (entry.log(), self.store.log(entry.log()).owner_is_up);
        // Contributions to shared keys stay valid in the new generation.
        if todo.has(Chore::Renew) && !entry.is_shared() && cx.phase() == Phase::Joined {
            budget.spend(2 * Budget::CHANGE);
            // The members would take a new entry for another command of the operator. That is harmless only while the
            // first one still spreads.
            let is_command = self.store.key(slot) == RESET_KEY || self.store.key(slot).starts_with(REMOVED_PREFIX);
            let is_spent = is_command && entry.born.age(now) >= members.settle_time();
            if is_spent || !self.write_again(cx, members, slot) {
                // Usually, the entry is a tombstone, and there is nothing to remove in the new generation. Otherwise
                // there is no room for the new log, the entry is damaged, or a former process had a higher limit for
                // values.
                if !entry.is_tombstone() && !is_spent {
                    cx.counters.state_refused += 1;
                    self.report_change(cx, slot, true);
                }
                self.drop_entry(now, slot);
            }
            return;
        }
        let has_ephemeral_value = entry.is_ephemeral() && !entry.is_tombstone();
        // The pass that would announce a purged entry may come too late for it.
        if (todo.has(Chore::Announce) || todo.has(Chore::Purge) && self.chores.has(log, Chore::Announce))
            && has_ephemeral_value
        {
            budget.spend(Budget::SEARCH);
            let changed = self.reader().change_with_owner(&self.chores, cx, members, slot);
            changed.into_iter().for_each(|changed| self.listeners.report(cx, changed));
        }
        if todo.has(Chore::Purge) && entry.is_ephemeral() && !is_up {
            budget.spend(Budget::CHANGE);
            if self.store.log(log).is_ephemeral() {
                // If the owner returns, the whole log is fetched again.
                self.drop_entry(now, slot);
                forget_versions(&mut self.store, &mut self.gaps, log);
            } else {
                self.drop_for_good(cx, slot);
            }
        } else if todo.has(Chore::Forget) && self.store.key(slot) != RESET_KEY {
            budget.spend(Budget::CHANGE);
            // The key has no value until its owner sends it again.
            if !entry.is_tombstone() {
                self.report_change(cx, slot, true);
            }
            self.drop_entry(now, slot);
            forget_versions(&mut self.store, &mut self.gaps, log);
        } else if todo.has(Chore::DropOmitted) && entry.sends == MAYBE_REMOVED {
            budget.spend_on(&self.store, slot);
            let id = self.store.log(log).id();
            match self.gaps.find(id.owner, id.generation) {
                // The log has new gaps, which may have a later write of the key.
                Some(index) => self.gaps.get_mut(index).has_maybe_removed = true,
                None => {
                    if Descent::drop_targets_within(self, cx, &[slot], None, budget) {
                        self.drop_omitted(cx, slot);
                    } else {
                        self.chores.add(log, Chore::DropOmitted, entry.version() - 1);
                    }
                }
            }
        } else if entry.is_shared() {
            if todo.has(Chore::CheckContributions) {
                budget.spend(Budget::SEARCH);
                self.deadlines.set(now, slot, now);
            }
            if todo.has(Chore::CheckTargets) && !entry.is_tombstone() && entry.stage() == EntryStage::Settled {
                budget.spend_on(&self.store, slot);
                self.schedule_obsolete_checks(cx, slot);
            }
        }
    }
}
