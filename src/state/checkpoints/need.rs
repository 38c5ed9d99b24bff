//! Decides whether a fold is needed, and up to which era.
//!
//! A [fold](super) drops the writes of members that have been away for too long, so it comes as late as possible: when
//! the store is filled to [`FOLD_AT_PERCENT`], has `limits.state_owners` logs, or has refused an entry. It covers the
//! oldest eras, enough of them to free half of the reclaimable entries. The [votes](super::votes) decide who leads it.

use super::kept::totals_to_keep;
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::config::Limits;
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::{Held, is_set};
use crate::state::store::{LogId, LogKind, Store};

/// A fold begins when this much of a limit is used. `docs/keys.md`, `docs/monitoring.md` and `docs/protocol.md` say so.
const FOLD_AT_PERCENT: u64 = 75;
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
    /// Records a change. Returns whether it is time for a check. `is_waiting` says that a fold waits for a member, which
    /// the check may end.
    pub fn note(&mut self, change: Change, store: &Store, limits: &Limits, is_waiting: bool) -> bool {
        match change {
            Change::Stored => self.stored = self.stored.saturating_add(1),
            Change::Refused => self.has_refused = true,
            Change::Other => self.has_changed = true,
        }
        let is_due = self.has_changed || self.has_refused || self.stored.saturating_mul(2) >= store.len() / GAIN_PART;
        is_due && (is_waiting || store.has_shared_keys() && (self.has_refused || may_need_fold(store, limits)))
    }

    /// If the store needs a fold, returns the era up to which it should cover logs. `is_finished` says whether a log
    /// gets no more writes. `gains` and `kept` are scratch space.
    pub fn era_to_fold(
        &mut self,
        keys: Reader<'_>,
        limits: &Limits,
        is_finished: impl Fn(LogSlot) -> bool,
        gains: &mut Vec<u32>,
        kept: &mut Marks<LogSlot>,
    ) -> Option<u32> {
        let (store, has_refused) = (keys.store, core::mem::take(self).has_refused);
        if !has_refused && !may_need_fold(store, limits) {
            return None;
        }
        count_gains(keys, is_finished, gains, kept);
        choose_era(store, limits, gains, has_refused, |era| {
            totals_to_keep(keys, era, kept);
            let folded = store.logs().filter(|log| store.log(*log).id().era() <= era && !kept.contains(*log));
            folded.map(|log| gains[log.index()]).sum()
        })
    }
}

/// Returns the writer's log that should give way to the checkpoint `id` in a full store.
///
/// After several partitions, a store can be full of logs that a checkpoint replaces. It must accept the checkpoint
/// nevertheless, because nothing else would free these logs.
pub(super) fn log_to_evict(keys: Reader<'_>, id: LogId) -> Option<LogSlot> {
    if !keys.installed.awaits(id) {
        return None;
    }
    let id_of = |log: &LogSlot| keys.store.log(*log).id();
    let covered = keys.store.logs().filter(|log| id_of(log).kind().is_of_writer() && id_of(log).era() <= id.era());
    covered.min_by_key(|log| (keys.held_in(*log).next().is_some(), id_of(log).era()))
}

/// Whether the store is filling, or has so many logs that a fold may be worth it for their sake.
fn may_need_fold(store: &Store, limits: &Limits) -> bool {
    is_filling(store, limits) || store.log_count() >= limits.state_owners
}

/// Whether the entries, their bytes or the logs have reached [`FOLD_AT_PERCENT`] of their limit.
fn is_filling(store: &Store, limits: &Limits) -> bool {
    let uses = [
        (store.len() as usize, limits.state_keys as usize),
        (store.bytes_used(), limits.state_bytes as usize),
        (store.log_count() as usize, Store::own_logs_max(limits)),
    ];
    uses.iter().any(|(used, max)| *used as u64 * 100 >= *max as u64 * FOLD_AT_PERCENT)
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
fn count_gains(
    keys: Reader<'_>,
    is_finished: impl Fn(LogSlot) -> bool,
    gains: &mut Vec<u32>,
    kept: &mut Marks<LogSlot>,
) {
    totals_to_keep(keys, u32::MAX, kept);
    gains.clear();
    let store = keys.store;
    for log in store.logs() {
        let held = || keys.held_in(log);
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
    let may_go =
        |held: &Held<'_>| is_set(held) && !keys.installed.closes(held.stamp.log()) && is_finished(log_of(held));
    let mut from = EntrySlot::FIRST;
    while let Some(first) = keys.next_key_with(from, may_go) {
        from = first.slot.next();
        keys.counting(first.key).filter(may_go).for_each(|held| gains[log_of(&held).index()] += 1);
        let mut last = None;
        for found in keys.elements(first.key).filter(|found| last.replace(found.holder.slot) != Some(found.holder.slot))
        {
            gains[log_of(&found.holder).index()] -= u32::from(may_go(&found.holder));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::{Keys, checkpoint_of};

    /// Returns a store for 64 keys in which four writers of the eras 1 to 4 have added to this many counters each.
    fn four_writers(counters: u8) -> Keys {
        let mut keys = Keys::new(64);
        for era in 1..=4 {
            keys.write_log(era, (0..counters).map(|key| (key, 1)));
        }
        keys
    }

    #[test]
    fn a_check_waits_for_enough_changes() {
        let cases: [(&[Change], u8, bool, &str); 6] = [
            (&[Change::Stored; 2], 16, true, "one entry in 32 is new"),
            (&[Change::Stored], 16, false, "fewer are new"),
            (&[Change::Other, Change::Stored], 16, true, "an earlier change still counts"),
            (&[Change::Other], 12, true, "a member has come or gone"),
            (&[Change::Other], 11, false, "the store has room"),
            (&[Change::Refused], 1, true, "a write was refused"),
        ];
        for (changes, counters, is_due, reason) in cases {
            let (keys, mut need) = (four_writers(counters), Need::default());
            let last = changes.iter().fold(false, |_, change| need.note(*change, &keys.store, &keys.limits, false));
            assert_eq!(last, is_due, "{reason}");
        }
    }

    #[test]
    fn a_fold_frees_half_of_what_it_could() {
        for (counters, has_refused, is_finished, era, reason) in [
            (11, false, true, None, "less than three quarters are used"),
            (12, false, true, Some(2), "the older half goes"),
            (1, true, true, Some(4), "all goes after a refusal"),
            (12, true, false, None, "running writers would write it again"),
        ] {
            let (keys, mut need) = (four_writers(counters), Need { has_refused, ..Need::default() });
            let (gains, kept) = (&mut Vec::new(), &mut keys.log_marks());
            assert_eq!(need.era_to_fold(keys.reader(), &keys.limits, |_| is_finished, gains, kept), era, "{reason}");
        }
    }

    #[test]
    fn an_empty_or_the_oldest_log_gives_way() {
        let mut keys = Keys::new(64);
        let [old, _, empty] =
            [(2, 1), (3, 1), (4, 0)].map(|(era, len)| keys.write_log(era, (0..len).map(|key| (key, 1))));
        let evicted = [1, 3, 4].map(|era| log_to_evict(keys.reader(), checkpoint_of(era)));
        assert_eq!(evicted, [None, Some(old), Some(empty)]);
    }
}
