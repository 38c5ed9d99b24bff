//! Decides whether a fold is needed, and up to which era.
//!
//! A [fold](super) drops the writes of members that have been away for too long, so it comes as late as possible: when
//! the store is three quarters full. It covers the oldest eras, enough of them to free half of the reclaimable entries.

use super::kept::totals_to_keep;
use crate::bounded::{EntrySlot, LogSlot, Marks};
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

/// A change after which a fold may be needed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    /// An entry of a shared key was stored.
    Stored,
    /// There was no room for an entry.
    Refused,
    /// A member has come or gone, or a checkpoint was installed, so a fold may free more entries.
    Other,
}

impl Need {
    /// Records a change. Returns whether a store of this many entries has changed enough for a new check.
    fn note(&mut self, change: Change, entries: u32) -> bool {
        match change {
            Change::Stored => self.stored = self.stored.saturating_add(1),
            Change::Refused => self.has_refused = true,
            Change::Other => self.has_changed = true,
        }
        self.has_changed || self.has_refused || self.stored.saturating_mul(2) >= entries / GAIN_PART
    }
}

impl States {
    /// Notes that an entry of a shared key was stored, which may make a compaction necessary.
    pub(in crate::state) fn note_contribution(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Stored);
    }

    /// Notes that there was no room for an entry.
    pub(in crate::state) fn note_refusal(&mut self, cx: &mut Context, members: &Members) {
        self.note_need(cx, members, Change::Refused);
    }

    /// Notes a change, and sets the timer if it is time to check for a fold.
    pub(super) fn note_need(&mut self, cx: &mut Context, members: &Members, change: Change) {
        let (store, is_due) = (&self.store, self.folds.need.note(change, self.store.len()));
        let may_gain =
            store.has_shared_keys() && (self.folds.need.has_refused || is_short_of_room(store, &cx.params.limits));
        if is_due && (may_gain || self.folds.votes.waits_for().is_some()) && !cx.is_armed(Timer::Fold) {
            let wait = self.folds.votes.wait_before_leading(&self.input_of_votes(cx, members));
            cx.arm(Timer::Fold, cx.now() + wait);
        }
    }

    /// If the store needs a compaction, returns the era up to which it should cover logs.
    pub(super) fn era_to_fold(&mut self, cx: &Context, members: &Members) -> Option<u32> {
        let (has_refused, limits) = (core::mem::take(&mut self.folds.need).has_refused, &cx.params.limits);
        if !has_refused && !is_short_of_room(&self.store, limits) {
            return None;
        }
        let (mut gains, mut kept) = (core::mem::take(&mut self.folds.per_log), self.take_log_marks());
        count_gains(self, members, &mut gains, &mut kept);
        let era = choose_era(&self.store, limits, &gains, has_refused, |era| {
            totals_to_keep(self, era, &mut kept);
            let folded = self.store.logs().filter(|log| self.store.log(*log).id().era() <= era && !kept.contains(*log));
            folded.map(|log| gains[log.index()]).sum()
        });
        (self.folds.per_log, self.log_marks) = (gains, kept);
        era
    }
}

/// Whether three quarters of any limit are used, or the store has `limits.state_owners` logs.
fn is_short_of_room(store: &Store, limits: &Limits) -> bool {
    is_filling(store, limits) || store.log_count() >= limits.state_owners
}

fn is_filling(store: &Store, limits: &Limits) -> bool {
    let uses = [
        (store.len() as usize, limits.state_keys as usize),
        (store.bytes_used(), limits.state_bytes as usize),
        (store.log_count() as usize, Store::own_logs_max(limits)),
    ];
    uses.iter().any(|(used, max)| used * 4 >= max * 3)
}

/// Returns the era up to which a fold should cover logs, if one is worth it. `gains` has the number of entries that
/// each log would free by itself, and `gain_of_fold` returns the number that a fold up to an era really frees.
fn choose_era(
    store: &Store,
    limits: &Limits,
    gains: &[u32],
    has_refused: bool,
    gain_of_fold: impl FnOnce(u32) -> u32,
) -> Option<u32> {
    let gain_up_to = |era: u32| -> u32 {
        store.logs().filter(|log| store.log(*log).id().era() <= era).map(|log| gains[log.index()]).sum()
    };
    let total = gain_up_to(u32::MAX);
    let has_many_logs = || gains.iter().filter(|gain| **gain > 0).count() >= limits.state_owners as usize;
    let is_worth_it = total >= store.len() / GAIN_PART && (is_filling(store, limits) || has_many_logs());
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
    Some(if gain_of_fold(era) * 4 >= total { era } else { last.max(lowest) })
}

/// Counts for each log the entries that a compaction would free. Leaves out what a running writer has added to a
/// counter, set, maximum or minimum, since the writer would write that again.
fn count_gains(keys: &States, members: &Members, gains: &mut Vec<u32>, kept: &mut Marks<LogSlot>) {
    totals_to_keep(keys, u32::MAX, kept);
    gains.clear();
    let store = &keys.store;
    let is_finished = |log: LogSlot| {
        store.log(log).id().era() <= keys.writers.ended_era || keys.reader().writer_slot(members, log).is_none()
    };
    for log in store.logs() {
        let held = || store.entries_after(log, 0).filter_map(|slot| keys.reader().held_at(slot));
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
    let may_go = |held: &Held<'_>| is_set(held) && !keys.is_closed(held.stamp.log()) && is_finished(log_of(held));
    let mut from = EntrySlot::FIRST;
    while let Some(first) = keys.reader().next_key_with(from, may_go) {
        from = first.slot.next();
        keys.reader().counting(first.key).filter(may_go).for_each(|held| gains[log_of(&held).index()] += 1);
        let mut last = None;
        for found in
            keys.reader().elements(first.key).filter(|found| last.replace(found.holder.slot) != Some(found.holder.slot))
        {
            gains[log_of(&found.holder).index()] -= u32::from(may_go(&found.holder));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_waits_for_enough_changes() {
        let cases: [(&[Change], u32, bool, &str); 5] = [
            (&[Change::Stored; 2], 64, true, "one entry in 32 is new"),
            (&[Change::Stored], 64, false, "fewer are new"),
            (&[Change::Refused], 64, true, "a write was refused"),
            (&[Change::Other], 64, true, "a member has come or gone"),
            (&[Change::Other, Change::Stored], 6_400, true, "an earlier change still counts"),
        ];
        for (changes, entries, is_due, reason) in cases {
            let mut need = Need::default();
            assert_eq!(changes.iter().fold(false, |_, change| need.note(*change, entries)), is_due, "{reason}");
        }
    }
}
