//! Decides whether a fold is needed, and up to which era.
//!
//! A [fold](super) drops the writes of members that have been away for too long, so it comes as late as possible: when
//! the store is filled to [`FOLD_AT_PERCENT`], has `limits.state_owners` logs, or has refused an entry. It covers the
//! oldest eras, enough of them to free half of the reclaimable entries. The [votes](super::votes) decide who leads it.

use super::kept::{FoldMarks, KeptLogs};
use crate::bounded::LogSlot;
use crate::config::Limits;
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{Budget, LogId, LogKind, Stop, Store, Tour, sample_logs};

/// A fold begins when this much of a limit is used. `docs/keys.md`, `docs/monitoring.md` and `docs/protocol.md` say so.
const FOLD_AT_PERCENT: u64 = 75;
/// A compaction must free at least one in this many entries, unless writes are being refused.
const GAIN_PART: u32 = 16;
/// The number of logs among which one is chosen for eviction.
const EVICTION_SAMPLE: usize = 64;
/// For that choice, a log with more entries than this does not count as empty.
const READ_AT_END: usize = 8;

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

    /// Begins a check, unless the store clearly needs no fold.
    pub fn begin_check(&mut self, store: &Store, limits: &Limits, marks: &mut FoldMarks) -> Option<Check> {
        let has_refused = core::mem::take(self).has_refused;
        (has_refused || may_need_fold(store, limits)).then(|| {
            marks.kept.clear();
            let (tour, sum, all) = Default::default();
            Check { has_refused, stage: Stage::Gains { is_finished: false, may_be_empty: false }, tour, sum, all }
        })
    }
}

/// A [job](crate::state::jobs) that finds the era up to which a fold should cover logs, if one is worth it. The store may
/// change meanwhile, since a fold of any era is correct.
#[derive(Clone, Copy, Debug)]
pub(super) struct Check {
    has_refused: bool,
    stage: Stage,
    tour: Tour,
    /// The sums of the present tour, and those over all logs.
    sum: Sum,
    all: Sum,
}

/// The stages of a check, in their order.
#[derive(Clone, Copy, Debug)]
enum Stage {
    /// Counts the *gain* of each log: the entries that it would free by itself.
    Gains {
        is_finished: bool,
        may_be_empty: bool,
    },
    /// Adds up all gains. Most checks end here.
    Bound,
    /// Finds the logs that even a fold of all eras would keep, and adds up the other gains.
    KeptOfAll(KeptLogs),
    Total,
    /// Searches for the lowest era that frees half of them.
    Half {
        low: u32,
        high: u32,
    },
    /// Finds out how much a fold of that era really frees.
    KeptOfEra(KeptLogs, u32),
    Result(u32),
}

/// Sums over logs.
#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    gain: u32,
    logs_with_gain: u32,
    last_era: u32,
    last_checkpoint_era: u32,
}

impl Check {
    /// Takes a step. Returns the result after the last one. `is_finished` says whether a log gets no more writes.
    pub fn step(
        &mut self,
        keys: Reader<'_>,
        limits: &Limits,
        is_finished: impl Fn(LogSlot) -> bool,
        (gains, marks): (&mut [u32], &mut FoldMarks),
        budget: &mut Budget,
    ) -> Option<Option<u32>> {
        let store = keys.store;
        loop {
            self.stage = match self.stage {
                Stage::Gains { .. } => self.count_gains(keys, &is_finished, gains, budget).map(|()| Stage::Bound)?,
                stage @ (Stage::Bound | Stage::Total) => {
                    self.all = self.add_up(store, u32::MAX, (gains, marks), budget)?;
                    if !self.is_worth_it(store, limits) {
                        return Some(None);
                    }
                    match stage {
                        Stage::Bound => Stage::KeptOfAll(KeptLogs::new(u32::MAX, marks)),
                        _ => Stage::Half {
                            low: if self.has_refused { self.all.last_era } else { 0 },
                            high: self.all.last_era,
                        },
                    }
                }
                Stage::KeptOfAll(ref mut kept) => kept.step(keys, marks, budget).map(|()| Stage::Total)?,
                Stage::Half { low, high } if low < high => {
                    let middle = low + (high - low) / 2;
                    let is_enough =
                        self.add_up(store, middle, (gains, marks), budget)?.gain >= self.all.gain.div_ceil(2);
                    if is_enough { Stage::Half { low, high: middle } } else { Stage::Half { low: middle + 1, high } }
                }
                Stage::Half { high, .. } => {
                    // The new checkpoint must outrank all known ones, including incomplete ones.
                    let Some(lowest) = self.all.last_checkpoint_era.checked_add(1) else { return Some(None) };
                    Stage::KeptOfEra(KeptLogs::new(high.max(lowest), marks), high.max(lowest))
                }
                Stage::KeptOfEra(ref mut kept, era) => kept.step(keys, marks, budget).map(|()| Stage::Result(era))?,
                Stage::Result(era) => {
                    // A log must stay if it unsets a write in a log that is too new for this compaction. If that leaves
                    // too little to free, compact all logs.
                    let is_enough = self.add_up(store, era, (gains, marks), budget)?.gain * 4 >= self.all.gain;
                    return Some(Some(if is_enough { era } else { self.all.last_era.max(era) }));
                }
            };
        }
    }

    fn is_worth_it(&self, store: &Store, limits: &Limits) -> bool {
        let is_short = is_filling(store, limits) || self.all.logs_with_gain >= limits.state_owners;
        self.all.gain > 0 && (self.has_refused || self.all.gain >= store.len() / GAIN_PART && is_short)
    }

    /// Adds up the logs up to an era. The kept ones have no gain from now on.
    fn add_up(
        &mut self,
        store: &Store,
        era: u32,
        (gains, marks): (&mut [u32], &FoldMarks),
        budget: &mut Budget,
    ) -> Option<Sum> {
        let sum = &mut self.sum;
        let has_ended = self.tour.for_each_log(store, budget, |log| {
            let (id, gain) = (store.log(log).id(), &mut gains[log.index()]);
            if marks.kept.contains(log) {
                *gain = 0;
            }
            if id.era() <= era && !id.is_converted() {
                sum.gain = sum.gain.saturating_add(*gain).min(u32::MAX / 4);
                sum.logs_with_gain += u32::from(*gain > 0);
                sum.last_era = sum.last_era.max(id.era());
            }
            if id.kind() == LogKind::Checkpoint {
                sum.last_checkpoint_era = sum.last_checkpoint_era.max(id.era());
            }
        });
        has_ended.then(|| core::mem::take(sum))
    }

    /// Counts for each log the entries that a compaction would free. Leaves out what a running writer has added to a
    /// counter, maximum or minimum, since the writer would write that again. Returns `Some` after the last log.
    fn count_gains(
        &mut self,
        keys: Reader<'_>,
        is_finished: impl Fn(LogSlot) -> bool,
        gains: &mut [u32],
        budget: &mut Budget,
    ) -> Option<()> {
        let store = keys.store;
        loop {
            match (self.tour.next(store, budget)?, self.stage) {
                (Stop::Log(log), _) => {
                    budget.spend(Budget::SEARCH);
                    let (kind, is_finished) = (store.log(log).id().kind(), is_finished(log));
                    // The header of a finished log goes too, unless the log turns out to have values.
                    gains[log.index()] = u32::from(is_finished && kind.is_of_writer());
                    self.stage = Stage::Gains { is_finished, may_be_empty: is_finished && kind == LogKind::Values };
                    if kind != LogKind::Checkpoint {
                        self.tour.enter(store, log, 0);
                    }
                }
                (Stop::Entry(slot), Stage::Gains { is_finished, may_be_empty }) => {
                    let Some(held) = keys.held_at(slot) else { continue };
                    let gain = &mut gains[store.get(slot).log().index()];
                    *gain = *gain + u32::from(is_freed(held, is_finished)) - u32::from(may_be_empty);
                    self.stage = Stage::Gains { is_finished, may_be_empty: false };
                }
                (Stop::Entry(_) | Stop::EndOfLog(_), _) => {}
                (Stop::End, _) => return Some(()),
            }
        }
    }
}

/// Whether a fold that covers the log of an entry would free it.
fn is_freed(held: Held<'_>, is_finished: bool) -> bool {
    let log = held.stamp.log();
    match log.kind() {
        LogKind::Totals => is_finished || held.head.absent,
        LogKind::Named if is_total(&held) => true,
        LogKind::Named | LogKind::Values | LogKind::Checkpoint => false,
    }
}

/// Returns the writer's log that should give way to the checkpoint `id` in a full store.
///
/// After several partitions, a store can be full of logs that a checkpoint replaces. It must accept the checkpoint
/// nevertheless, because nothing else would free these logs. The choice is among a sample of logs from `cursor` on.
pub(super) fn log_to_evict(keys: Reader<'_>, id: LogId, cursor: &mut LogSlot) -> Option<LogSlot> {
    if !keys.installed.awaits(id) {
        return None;
    }
    let mut best = None;
    sample_logs(keys.store, cursor, EVICTION_SAMPLE, |log| {
        let covered =
            Some(keys.store.log(log).id()).filter(|other| other.kind().is_of_writer() && other.era() <= id.era());
        let rank = covered.map(|covered| (has_content(keys, log), covered.era(), log));
        best = best.into_iter().chain(rank).min();
    });
    best.map(|(.., log)| log)
}

/// Whether a log has a contribution that counts. Of a long log, only the end is read.
fn has_content(keys: Reader<'_>, log: LogSlot) -> bool {
    let mut last = keys.store.entries_back_from(keys.store.last_up_to(log, u64::MAX)).enumerate();
    last.any(|(nth, slot)| nth == READ_AT_END || keys.held_at(slot).is_some())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::checkpoints::fixture::{Keys, checkpoint_of, finish};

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
            let (gains, marks) = (&mut [0; 4], &mut FoldMarks::new(&keys.limits));
            let found = need.begin_check(&keys.store, &keys.limits, marks).and_then(|mut check| {
                finish(|budget| check.step(keys.reader(), &keys.limits, |_| is_finished, (gains, marks), budget))
            });
            assert_eq!(found, era, "{reason}");
        }
    }

    #[test]
    fn an_empty_or_the_oldest_log_gives_way() {
        let mut keys = Keys::new(64);
        let [old, _, empty] =
            [(2, 1), (3, 1), (4, 0)].map(|(era, len)| keys.write_log(era, (0..len).map(|key| (key, 1))));
        let evicted = [1, 3, 4].map(|era| log_to_evict(keys.reader(), checkpoint_of(era), &mut LogSlot::default()));
        assert_eq!(evicted, [None, Some(old), Some(empty)]);
    }
}
