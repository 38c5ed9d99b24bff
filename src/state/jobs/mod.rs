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

mod chores;

use self::chores::ChoreSteps;
use super::States;
use super::store::Budget;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::chains::Descent;
use crate::types::{Instant, Phase, Span};

/// The budget of a step: 512 looks, or 64 changes of short entries. `docs/latency.md` has the resulting times.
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
        self.resets.step(&mut self.store, (&mut self.chores, &mut self.gossip), cx, budget);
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
