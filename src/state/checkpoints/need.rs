//! Decides whether a fold is needed, and up to which era.
//!
//! A [fold](super) drops the writes of members that have been away for too long, so it comes as late as possible: when
//! the store is three quarters full. It covers the oldest eras, enough of them to free half of the reclaimable entries.

use crate::bounded::{EntrySlot, LogSlot};
use crate::config::Limits;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::state::States;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, is_set};
use crate::state::store::{LogKind, Store};

/// A compaction must free at least one in this many entries, unless writes are being refused.
const GAIN_PART: u32 = 16;

/// The changes since the last check whether a fold is needed. A check takes a pass through the store.
#[derive(Debug, Default)]
pub(super) struct Need {
    /// The number of entries of shared keys that were stored.
    stored: u32,
    /// Whether a member has come or gone, or a checkpoint was installed.
    has_changed: bool,
    /// Whether there was no room for an entry.
    has_refused: bool,
}

impl States {
    /// Whether three quarters of any limit are used, or the store has `limits.state_owners` logs.
    fn is_short_of_room(&self, limits: &Limits) -> bool {
        self.is_filling(limits) || self.store.log_count() >= limits.state_owners
    }

    fn is_filling(&self, limits: &Limits) -> bool {
        let store = &self.store;
        let uses = [
            (store.len() as usize, limits.state_keys as usize),
            (store.bytes_used(), limits.state_bytes as usize),
            (store.log_count() as usize, Store::own_logs_max(limits)),
        ];
        uses.iter().any(|(used, max)| used * 4 >= max * 3)
    }

    /// Notes that an entry of a shared key was stored, which may make a compaction necessary.
    pub(in crate::state) fn note_contribution(&mut self, cx: &mut Context, members: &Members) {
        self.folds.need.stored = self.folds.need.stored.saturating_add(1);
        self.schedule_need_check(cx, members);
    }

    /// Notes that there was no room for an entry.
    pub(in crate::state) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.folds.need.has_refused = true;
        self.schedule_need_check(cx, members);
    }

    /// Notes a new checkpoint or membership change, after which a fold may free more entries.
    pub(super) fn note_other_change(&mut self, cx: &mut Context, members: &Members) {
        self.folds.need.has_changed = true;
        self.schedule_need_check(cx, members);
    }

    fn schedule_need_check(&mut self, cx: &mut Context, members: &Members) {
        let Need { stored, has_changed, has_refused } = self.folds.need;
        let is_due = has_changed || has_refused || stored.saturating_mul(2) >= self.store.len() / GAIN_PART;
        let may_gain = self.store.has_shared_keys() && (has_refused || self.is_short_of_room(&cx.params.limits));
        if is_due && (may_gain || self.folds.status.waits_for.is_some()) && !cx.is_armed(Timer::Fold) {
            cx.arm(Timer::Fold, cx.now() + self.wait_before_leading(cx, members));
        }
    }

    /// If the store needs a compaction, returns the opening time ([era](LogId::era)) up to which it should cover logs.
    pub(super) fn era_to_fold(&mut self, cx: &Context, members: &Members) -> Option<u32> {
        let has_refused = core::mem::take(&mut self.folds.need).has_refused;
        let limits = &cx.params.limits;
        if !has_refused && !self.is_short_of_room(limits) {
            return None;
        }
        self.count_gains(members);
        let (store, gains) = (&self.store, &self.folds.gains);
        let gain_up_to = |era: u32| -> u32 {
            store.logs().filter(|log| store.log(*log).id().era() <= era).map(|log| gains[log.index()]).sum()
        };
        let total = gain_up_to(u32::MAX);
        let has_many_logs = || gains.iter().filter(|gain| **gain > 0).count() >= limits.state_owners as usize;
        let is_worth_it = total >= store.len() / GAIN_PART && (self.is_filling(limits) || has_many_logs());
        if total == 0 || !has_refused && !is_worth_it {
            return None;
        }
        let eras = store.logs().map(|log| store.log(log).id());
        let last = eras.clone().map(|id| id.era()).max().unwrap_or(0);
        let (mut low, mut high) = (0, last);
        while low < high && !has_refused {
            let middle = low + (high - low) / 2;
            (low, high) = if gain_up_to(middle) >= total.div_ceil(2) { (low, middle) } else { (middle + 1, high) };
        }
        // The new checkpoint must outrank all known ones, including incomplete ones.
        let checkpoints = eras.filter(|id| id.kind() == LogKind::Checkpoint);
        let lowest = checkpoints.map(|id| id.era()).max().unwrap_or(0).checked_add(1)?;
        // A log must stay if it unsets a write in a log that is too new for this compaction. If that leaves too little
        // to free, compact all logs.
        let era = high.max(lowest);
        Some(if self.gain_of_fold(era) * 4 >= total { era } else { last.max(lowest) })
    }

    /// Returns the number of entries that a compaction of the logs opened up to the time `era` would free, as of the
    /// last [`States::count_gains`].
    fn gain_of_fold(&mut self, era: u32) -> u32 {
        let kept = self.totals_to_keep(era);
        let folded = self.store.logs().filter(|log| self.store.log(*log).id().era() <= era && !kept.contains(*log));
        let gain = folded.map(|log| self.folds.gains[log.index()]).sum();
        self.log_marks = kept;
        gain
    }

    /// Counts for each log the entries that a compaction would free. Leaves out what a running writer has added to a
    /// counter, set, maximum or minimum, since the writer would write that again.
    fn count_gains(&mut self, members: &Members) {
        let kept = self.totals_to_keep(u32::MAX);
        let mut gains = core::mem::take(&mut self.folds.gains);
        gains.clear();
        let store = &self.store;
        let is_finished = |log: LogSlot| {
            store.log(log).id().era() <= self.writers.ended_era || self.writer_slot(members, log).is_none()
        };
        for log in store.logs() {
            let held = || store.entries_after(log, 0).filter_map(|slot| self.held_at(slot));
            let gain = match store.log(log).id().kind() {
                LogKind::Named => held().filter(is_total).count(),
                LogKind::Totals if !kept.contains(log) && is_finished(log) => held().count() + 1,
                LogKind::Totals if !kept.contains(log) => held().filter(|held| held.head.absent).count(),
                LogKind::Values => usize::from(held().next().is_none() && is_finished(log)),
                LogKind::Totals | LogKind::Checkpoint => 0,
            };
            gains.resize(log.index(), 0);
            gains.push(if kept.contains(log) { 0 } else { gain as u32 });
        }
        // A writer's entry for a set can be freed if it has no element left, and the checkpoint covers its log.
        let log_of = |held: &Held<'_>| store.get(held.slot).log();
        let may_go = |held: &Held<'_>| is_set(held) && !self.is_closed(held.stamp.log()) && is_finished(log_of(held));
        let mut from = EntrySlot::FIRST;
        while let Some(first) = self.next_key_with(from, may_go) {
            from = first.slot.next();
            self.counting(first.key).filter(may_go).for_each(|held| gains[log_of(&held).index()] += 1);
            let mut last = None;
            for found in
                self.elements(first.key).filter(|found| last.replace(found.holder.slot) != Some(found.holder.slot))
            {
                gains[log_of(&found.holder).index()] -= u32::from(may_go(&found.holder));
            }
        }
        (self.folds.gains, self.log_marks) = (gains, kept);
    }
}
