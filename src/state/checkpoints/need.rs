//! Decides whether a fold is needed.
//!
//! A [fold](super) drops the writes of members that have been away for too long, so it comes as late as possible: when
//! the store is filled to [`FOLD_AT_PERCENT`], or the fold would free `limits.state_owners` logs. It must also free one in
//! [`GAIN_PART`] entries. Once the store has refused an entry, any gain is enough.

use super::checksums::is_unset_of_totals;
use super::selection::{Changes, FoldMarks, Horizon, Logs, Selection, is_replaceable};
use crate::bounded::{EntrySlot, LogSlot};
use crate::config::Limits;
use crate::state::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::writer_logs::ERA_MAX;
use crate::state::store::{Budget, LogId, LogKind, LogPass, Stop, Store, sample_logs};
use crate::types::{BootId, Instant};

/// A fold begins when this much of a limit is used. `docs/keys.md` and `docs/monitoring.md` say so,
/// as "three quarters". The tests below and `tests/state/stranded.rs` fill their stores to this level.
const FOLD_AT_PERCENT: u64 = 75;
/// A fold must free at least one in this many entries, unless writes are being refused.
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
    /// Whether there was no room for an entry. This stays until a fold, or until a check finds none worthwhile.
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
        // A check reads the whole store, so it waits until half of the least gain has been stored.
        let has_grown = self.stored.saturating_mul(2) >= store.len() / GAIN_PART;
        let is_due = self.has_changed || self.has_refused || has_grown;
        is_due && (is_waiting || store.has_shared_keys() && (self.has_refused || may_need_fold(store, limits)))
    }

    /// Returns whether an entry was refused, or `None` if the store clearly needs no fold.
    pub fn begin_check(&mut self, store: &Store, limits: &Limits) -> Option<bool> {
        (self.stored, self.has_changed) = (0, false);
        (self.has_refused || may_need_fold(store, limits)).then_some(self.has_refused)
    }

    pub const fn has_refused(&self) -> bool {
        self.has_refused
    }

    pub const fn forget_refusal(&mut self) {
        self.has_refused = false;
    }
}

/// The result of a [`Check`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Needless,
    /// A fold is worth it once the horizon has moved on.
    Later,
    Fold(Reach),
}

/// The least rank that the next checkpoint must have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reach {
    /// The highest era of a log to fold.
    logs: u32,
    /// The highest checkpoint in the store, which may be incomplete.
    checkpoint: Option<LogId>,
}

impl Reach {
    /// Returns the id of the next checkpoint. Its era is as low as possible, since an absent member may open logs in any
    /// era that it has not seen.
    pub fn id(self, members: u32, random: u32) -> LogId {
        let id = LogId::of_checkpoint(self.logs, members, random);
        self.checkpoint.map_or(id, |other| id.raised_above(other))
    }

    pub fn era(self) -> u32 {
        self.id(0, 0).era()
    }
}

/// A [job](crate::state::jobs) that counts the entries which a fold would free. The store may change meanwhile, since any
/// fold is correct.
#[derive(Clone, Copy, Debug)]
pub(super) struct Check {
    horizon: Horizon,
    /// The era of the question, if the members have answered one.
    asked_era: Option<u32>,
    has_refused: bool,
    selection: Selection,
    pass: LogPass,
    /// Whether the log of the pass is too young for this fold, but not for a later one.
    is_young: bool,
    count: Count,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    /// The gain with this horizon, and with one that has passed all present logs.
    now: Gain,
    later: Gain,
    reach: Reach,
}

/// The entries and logs that a fold frees.
#[derive(Clone, Copy, Debug, Default)]
struct Gain {
    entries: u32,
    logs: u32,
}

impl Count {
    const fn add(&mut self, is_young: bool, entries: u32, logs: u32) {
        (self.later.entries, self.later.logs) = (self.later.entries + entries, self.later.logs + logs);
        if !is_young {
            (self.now.entries, self.now.logs) = (self.now.entries + entries, self.now.logs + logs);
        }
    }
}

impl Check {
    pub fn new(horizon: Horizon, asked_era: Option<u32>, has_refused: bool, marks: &mut FoldMarks) -> Self {
        let selection = Selection::new(horizon.at, asked_era.unwrap_or(ERA_MAX), marks);
        Self {
            horizon,
            asked_era,
            has_refused,
            selection,
            pass: LogPass::default(),
            is_young: false,
            count: Count::default(),
        }
    }

    pub const fn horizon(&self) -> Horizon {
        self.horizon
    }

    /// Takes a step. Returns the result after the last one.
    pub fn step(&mut self, logs: Logs<'_>, marks: &mut FoldMarks, budget: &mut Budget) -> Option<Outcome> {
        loop {
            // Most checks end before the search for the logs that must stay, which reads each entry.
            self.selection.step(logs, marks, budget)?;
            self.count_gain(logs, marks, budget)?;
            let Count { now, later, reach } = core::mem::take(&mut self.count);
            if !self.is_worth_it(now, logs) {
                return Some(if self.is_worth_it(later, logs) { Outcome::Later } else { Outcome::Needless });
            }
            if !self.selection.refine(marks) {
                // A higher checkpoint may have begun to arrive since the question.
                let was_asked = self.asked_era.is_none_or(|era| reach.era() <= era);
                return Some(if was_asked { Outcome::Fold(reach) } else { Outcome::Later });
            }
        }
    }

    fn is_worth_it(&self, gain: Gain, logs: Logs<'_>) -> bool {
        let (store, limits) = (logs.keys.store, &logs.cx.params.limits);
        let is_short = is_filling(store, limits) || gain.logs >= limits.state_owners;
        gain.entries > 0 && (self.has_refused || gain.entries >= store.len() / GAIN_PART && is_short)
    }

    /// Passes over all logs. Returns `Some` after the last one.
    fn count_gain(&mut self, logs: Logs<'_>, marks: &FoldMarks, budget: &mut Budget) -> Option<()> {
        loop {
            match self.pass.next(logs.keys.store, budget)? {
                Stop::Log(log) => self.count_log(logs, log, marks, budget),
                Stop::Entry(slot) => self.count_entry(logs, slot, marks, budget),
                Stop::EndOfLog(_) => {}
                Stop::End => return Some(()),
            }
        }
    }

    fn count_log(&mut self, logs: Logs<'_>, log: LogSlot, marks: &FoldMarks, budget: &mut Budget) {
        let (store, is_folded) = (logs.keys.store, marks.folded.contains(log));
        let (id, reach) = (store.log(log).id(), &mut self.count.reach);
        if id.kind() == LogKind::Checkpoint && reach.checkpoint.is_none_or(|highest| id.outranks(highest)) {
            reach.checkpoint = Some(id);
        } else if is_folded {
            reach.logs = reach.logs.max(id.era());
        }
        self.is_young = !is_folded
            && id.era() <= ERA_MAX
            && is_replaceable(logs.keys, log, budget)
            && logs.quiet_since(log, budget).is_some_and(|since| since > self.horizon.at);
        if is_folded || self.is_young {
            self.count.add(self.is_young, 0, id.kind().is_of_writer().into());
        }
        if is_folded || self.is_young || id.kind() == LogKind::Totals {
            self.pass.enter(store, log, 0);
        }
    }

    fn count_entry(&mut self, logs: Logs<'_>, slot: EntrySlot, marks: &FoldMarks, budget: &mut Budget) {
        let (keys, log) = (logs.keys, logs.keys.store.get(slot).log());
        let (is_freed, is_young) = match keys.store.log(log).id().kind() {
            LogKind::Checkpoint => {
                budget.spend(Budget::SEARCH);
                let counts = || keys.held_at(slot).and_then(|held| keys.counted(held)).is_some();
                (keys.store.get(slot).is_shared() && !counts(), false)
            }
            LogKind::Named => (keys.held_at(slot).is_some_and(|held| is_total(&held)), self.is_young),
            LogKind::Values | LogKind::Totals if self.is_young || marks.folded.contains(log) => (true, self.is_young),
            LogKind::Values | LogKind::Totals => {
                let Some(unset) = keys.held_at(slot).filter(is_unset_of_totals) else { return };
                let awaits_fold = marks.has_target_of(keys, &unset, budget) && !keys.is_applied(unset.stamp);
                (awaits_fold, logs.written_at(slot) > self.horizon.at)
            }
        };
        self.count.add(is_young, is_freed.into(), 0);
    }
}

/// Returns the writer's log that should give way to the checkpoint `id` in a full store.
///
/// After several partitions, a store can be full of logs that a checkpoint replaces. It must accept the checkpoint
/// nevertheless, because nothing else would free these logs. The choice is among a sample of logs from `cursor` on.
/// The logs of this process, whose boot id is `me`, go last.
pub(super) fn log_to_evict(
    keys: Reader<'_>,
    changes: &Changes,
    now: Instant,
    me: BootId,
    id: LogId,
    cursor: &mut LogSlot,
) -> Option<LogSlot> {
    if !keys.installed.awaits(id) {
        return None;
    }
    let mut best = None;
    sample_logs(keys.store, cursor, EVICTION_SAMPLE, |log| {
        let other = keys.store.log(log).id();
        if other.kind().is_of_writer() && other.era() <= id.era() {
            let is_own = keys.store.writer_of(other).is_some_and(|writer| writer.boot == me);
            let rank = (is_own, has_content(keys, log), changes.last(now, log), other.era(), log);
            best = best.into_iter().chain([rank]).min();
        }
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
    use crate::state::checkpoints::fixture::{Keys, NOW, checkpoint_of, finish};

    fn fold_of(era: u32) -> Outcome {
        Outcome::Fold(Reach { logs: era, checkpoint: None })
    }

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
    fn a_fold_takes_the_logs_before_the_horizon() {
        for (counters, has_refused, young, outcome, reason) in [
            (11, false, 0, Outcome::Needless, "less than three quarters are used"),
            (12, false, 0, fold_of(4), "all are old enough"),
            (12, false, 2, fold_of(2), "two have changed since the horizon"),
            (12, false, 4, Outcome::Later, "all have changed"),
            (1, true, 0, fold_of(4), "any gain counts after a refusal"),
        ] {
            let mut keys = four_writers(counters);
            (4 - young..4).for_each(|nth| keys.changes.set(LogSlot::new(nth), NOW));
            let (horizon, marks) = (Horizon { at: Instant::ZERO, absent: None }, &mut FoldMarks::new(&keys.limits));
            let mut check = Check::new(horizon, None, has_refused, marks);
            assert_eq!(finish(|budget| check.step(keys.logs(), marks, budget)), outcome, "{reason}");
        }
    }

    #[test]
    fn an_empty_or_the_oldest_log_gives_way() {
        let mut keys = Keys::new(64);
        let [old, _, empty] =
            [(2, 1), (3, 1), (4, 0)].map(|(era, len)| keys.write_log(era, (0..len).map(|key| (key, 1))));
        let evicted = [1, 3, 4].map(|era| {
            log_to_evict(
                keys.reader(),
                &keys.changes,
                Instant::ZERO,
                BootId::from_u64(1),
                checkpoint_of(era),
                &mut LogSlot::default(),
            )
        });
        assert_eq!(evicted, [None, Some(old), Some(empty)]);
    }
}
