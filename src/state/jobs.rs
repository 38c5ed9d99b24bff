//! Does the work that passes over many entries in steps, so that no call grows with the store.
//!
//! A *job* is a struct with a cursor. All jobs share one [`Budget`], which each tick refills, and which counts entries
//! and not time. A tick runs its timers first, and then the jobs until the budget is spent. While work is left,
//! [`Timer::StateWork`] is due at once, so the driver reads its socket and ticks again.
//!
//! A decision takes effect in one step, and only its consequences take many. So reads never show half of a job:
//!
//! | job | the one step | the many |
//! |---|---|---|
//! | the [chores](super::chores) of a log | its owner comes, goes or takes a new generation; a gap is filled | events, checks, copies, removals |
//! | making a [checkpoint](super::checkpoints) | its log appears | it is written as a hidden draft |
//! | installing one | it counts, and the logs that it replaces are hidden | these are marked before, and removed afterwards |
//! | the need for a fold, and its digests | the vote | the sums, which are void if their input changes |
//! | [unsetting](super::shared::unsets) or overwriting a key with many writers | its entries are marked, and no longer count | retractions list them |
//! | the expiry of a value | it goes | the values that it has replaced are removed before |
//! | forgetting tombstones | a few make room for the write | the others follow |
//!
//! Other deadlines of entries, the reset of the state and the check of the sums change nothing that belongs together.

use super::States;
use super::announcements::{Announcement, RESET_KEY, forget_versions};
use super::chains::Descent;
use super::chores::{Chore, Step, Todo};
use super::store::{Budget, EntryStage, MAYBE_REMOVED};
use crate::bounded::EntrySlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::types::{Class, Instant, Phase, Span};

/// The budget of a step: 512 looks, or 64 changes of short entries. `docs/tuning.md` has the resulting times.
pub const STEP: u32 = 512;

/// The budget of the jobs, and the time of their next step.
#[derive(Debug)]
pub(crate) struct Jobs {
    /// The part of the budget that is left until the next tick.
    pub(super) budget: Budget,
    /// The budget of a step, and the pause after one that has spent it. Only simulations change them, so that faults meet
    /// jobs halfway.
    pace: (u32, Span),
    rests_until: Instant,
    /// Whether a job may be unfinished.
    is_pending: bool,
}

impl Jobs {
    pub(super) const fn new() -> Self {
        Self { budget: Budget::new(STEP), pace: (STEP, Span::ZERO), rests_until: Instant::ZERO, is_pending: false }
    }

    #[cfg(feature = "sim-hooks")]
    pub const fn set_pace(&mut self, step: u32, pause: Span) {
        (self.budget, self.pace) = (Budget::new(step), (step, pause));
    }

    /// Returns the whole budget of a step.
    pub const fn step(&self) -> Budget {
        Budget::new(self.pace.0)
    }

    /// Refills the budget at the beginning of a tick.
    pub const fn refill(&mut self) {
        self.budget = self.step();
    }

    /// Asks for a step, because a job has begun.
    pub fn wake(&mut self, cx: &mut Context) {
        self.is_pending = true;
        self.arm(cx, None);
    }

    /// Sets the timer for the next step. `deadline` is the earliest deadline of any entry.
    pub(super) fn arm(&self, cx: &mut Context, deadline: Option<Instant>) {
        match if self.is_pending { Some(cx.now()) } else { deadline } {
            // A deadline that waits for the budget must not look like a lack of processor time.
            Some(due) if cx.phase() != Phase::Left => cx.arm(Timer::StateWork, due.max(cx.now()).max(self.rests_until)),
            Some(_) | None => cx.disarm(Timer::StateWork),
        }
    }
}

impl States {
    /// Takes a step of all jobs. `has_majority` is `false` if this node is [stranded](crate::Node::stranded).
    pub(crate) fn on_work_timer(&mut self, cx: &mut Context, members: &Members, has_majority: bool) {
        if cx.phase() == Phase::Left {
            return;
        }
        let (root, whole) = (self.root(), self.jobs.budget.left());
        // Deadlines get half of the budget first, so that neither they nor the other jobs starve.
        let mut budget = Budget::new(whole.div_ceil(2));
        self.handle_deadlines(cx, members, &mut budget);
        budget = Budget::new(budget.left() + whole / 2);
        if core::mem::take(&mut self.jobs.is_pending) {
            self.continue_visible_jobs(cx, members, &mut budget);
            self.fold_steps(cx, members).continue_fold(has_majority, &mut budget);
            self.continue_cleanup(cx, members, &mut budget);
        }
        self.handle_deadlines(cx, members, &mut budget);
        if budget.left() == 0 {
            (self.jobs.is_pending, self.jobs.rests_until) = (true, cx.now() + self.jobs.pace.1);
        }
        self.jobs.budget = budget;
        self.note_root_change(cx.now(), root);
        self.jobs.arm(cx, self.deadlines.first());
    }

    /// Spends the rest of the last tick's budget on the jobs whose results the program sees. So in a small store, they
    /// end in the call that began them.
    #[inline]
    pub(crate) fn work_ahead(&mut self, cx: &mut Context, members: &Members) {
        if self.jobs.is_pending {
            let mut budget = self.jobs.budget;
            self.continue_visible_jobs(cx, members, &mut budget);
            self.jobs.budget = budget;
        }
    }

    /// Continues the jobs whose results the program sees. Each one gets the budget only after those before it have ended.
    pub(crate) fn continue_visible_jobs(&mut self, cx: &mut Context, members: &Members, budget: &mut Budget) {
        let root = self.root();
        self.continue_unsets(cx, members, budget);
        self.resets.step(&mut self.store, &mut self.chores, &mut self.gossip, cx, budget);
        Descent::continue_job(self, cx, budget);
        ChoreSteps::new(self, cx, members).continue_chores(budget);
        self.sweep_logs(cx, budget);
        self.continue_install(cx, members, budget);
        self.note_root_change(cx.now(), root);
        self.jobs.arm(cx, self.deadlines.first());
        // The last snapshot finishes these jobs after the node has left.
        if cx.phase() == Phase::Left {
            cx.disarm_all();
        }
    }
}

/// Does the chores that are due.
struct ChoreSteps<'a> {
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
            return self.renew(slot);
        }
        // The pass that would announce a purged entry may come too late for it.
        let announces =
            todo.has(Chore::Announce) || todo.has(Chore::Purge) && self.states.chores.has(log, Chore::Announce);
        let has_ephemeral_value = entry.is_ephemeral() && !entry.is_tombstone();
        if announces && has_ephemeral_value {
            budget.spend(Budget::SEARCH);
            if let Some(changed) =
                self.states.reader().change_with_owner(&self.states.chores, self.cx, self.members, slot)
            {
                self.states.listeners.report(self.cx, changed);
            }
        }
        if todo.has(Chore::Purge) && entry.is_ephemeral() && !is_up {
            budget.spend(Budget::CHANGE);
            self.purge(slot);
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
            self.drop_omitted(slot, budget);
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

    /// Writes an entry of this node again in its new generation, or drops it.
    fn renew(&mut self, slot: EntrySlot) {
        let (now, entry, key) = (self.cx.now(), *self.states.store.get(slot), self.states.store.key(slot));
        // The members would take a new entry for another command of the operator. That is harmless only while the
        // first one still spreads.
        let is_command = key == RESET_KEY || Announcement::read(key).is_some();
        if is_command && entry.born.age(now) >= self.members.settle_time() {
            return self.states.drop_entry(now, slot);
        }
        if self.states.write_again(self.cx, self.members, slot) {
            return;
        }
        // Usually, the entry is a tombstone, and there is nothing to remove in the new generation. Otherwise there is
        // no room for the new log, the entry is damaged, or a former process had a higher limit for values.
        if !entry.is_tombstone() {
            self.cx.counters.state_refused += 1;
            self.states.report_change(self.cx, slot, true);
        }
        self.states.drop_entry(now, slot);
    }

    /// Drops an ephemeral entry whose owner is not up.
    fn purge(&mut self, slot: EntrySlot) {
        let log = self.states.store.get(slot).log();
        if !self.states.store.is_intact(slot) {
            // The scrub would never find it, and the fingerprint would stay wrong.
            self.states.note_damage(self.cx);
        } else if self.states.store.log(log).is_ephemeral() {
            // If the owner returns, the whole log is fetched again.
            self.states.drop_entry(self.cx.now(), slot);
            forget_versions(&mut self.states.store, &mut self.states.gaps, log);
        } else {
            self.states.drop_for_good(self.cx, slot);
        }
    }

    /// Drops an entry that a page has omitted, or leaves that to a later step.
    fn drop_omitted(&mut self, slot: EntrySlot, budget: &mut Budget) {
        let (log, version) = self.states.store.get(slot).write_id();
        let id = self.states.store.log(log).id();
        if let Some(index) = self.states.gaps.find(id.owner, id.generation) {
            // The log has new gaps, which may have a later write of the key.
            self.states.gaps.get_mut(index).has_maybe_removed = true;
        } else if Descent::drop_targets_within(self.states, self.cx, &[slot], None, budget) {
            self.states.drop_omitted(self.cx, slot);
        } else {
            self.states.chores.add(log, Chore::DropOmitted, version - 1);
        }
    }
}
