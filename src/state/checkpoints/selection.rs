//! Selects the logs that a [fold](super) replaces: those that are old enough, and need not stay.
//!
//! The *horizon* is the time up to which every process that may come back has seen all writes, and has shown its own. A
//! fold takes only the logs whose writers had ended by then, and that have not changed since. So an absent member has no
//! further write in these logs, and each of its unsets names their last writes. A wrong horizon causes reports of dropped
//! writes, but never counts one twice.
//!
//! Some of the logs that have been quiet since the horizon must stay:
//!
//! - A log of values, or of counters that expire, stays unless it is empty.
//! - A checkpoint has one entry for each key. If concurrent writes have different merge rules, it merges only those
//!   of one rule.
//! - An unset must stay as long as one of its targets can still be live.

use crate::bounded::{EntrySlot, LogSlot, Marks, boxed_slice};
use crate::config::Limits;
use crate::context::Context;
use crate::events::Key;
use crate::members::Members;
use crate::state::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::shared::writer_logs::ERA_DELAY;
use crate::state::store::{Budget, KeyWalk, LogKind, LogPass, Rules, Shape, Stamp, Stop, Store};
use crate::types::{Instant, NodeId, Span};

/// A log of values with more tombstones than this at its end does not count as empty, until they are forgotten.
const READ_AT_END: usize = 64;

/// A horizon, and the absent member that holds it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Horizon {
    pub at: Instant,
    pub absent: Option<NodeId>,
}

impl Horizon {
    /// Returns the horizon that follows from the absences which this node knows.
    pub fn of(cx: &Context, members: &Members) -> Self {
        let (start, absent) = members.oldest_absence(cx).unwrap_or((cx.now(), None));
        // A write takes a settle time to reach all members, and so does an unset that has missed it.
        let margin = members.settle_time() + members.settle_time().max(ERA_DELAY);
        Self { at: start.clamp(cx.now() - cx.params.down_retention, cx.now()) - margin, absent }
    }

    pub fn earlier(self, other: Self) -> Self {
        let (first, second) = if other.at < self.at { (other, self) } else { (self, other) };
        Self { at: first.at, absent: first.absent.or(second.absent) }
    }
}

/// For each log, the last time at which this node saw it change, or saw its writer replaced by another process.
///
/// That can be long after the write. The ages of the entries stand in for the time before this node was in sync.
///
/// A time is in milliseconds, and 0 means none. After 49 days it seems recent again, which only delays the fold of its log.
#[derive(Debug)]
pub(super) struct Changes(Box<[u32]>);

fn wrapping_ms(at: Instant) -> u32 {
    at.since(Instant::ZERO).as_millis() as u32
}

impl Changes {
    pub fn new(limits: &Limits) -> Self {
        Self(boxed_slice(Store::log_slots(limits), 0))
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Store::log_slots(limits) * size_of::<u32>()
    }

    pub fn set(&mut self, log: LogSlot, at: Instant) {
        self.0[log.index()] = if at == Instant::EARLIEST { 0 } else { wrapping_ms(at).max(1) };
    }

    pub fn last(&self, now: Instant, log: LogSlot) -> Instant {
        match self.0[log.index()] {
            0 => Instant::EARLIEST,
            ms => now - Span::millis(wrapping_ms(now).max(1).wrapping_sub(ms).into()),
        }
    }
}

/// The store, with all that tells the age of its logs.
#[derive(Clone, Copy)]
pub(super) struct Logs<'a> {
    pub keys: Reader<'a>,
    pub cx: &'a Context,
    pub members: &'a Members,
    pub changes: &'a Changes,
}

impl Logs<'_> {
    /// Whether the writer of a log is up. The named logs with shared keys are from old data folders, and have none.
    pub fn is_running(self, log: LogSlot) -> bool {
        self.keys.store.log(log).id().kind().is_of_writer() && self.keys.writer_slot(&self.members.table, log).is_some()
    }

    pub fn written_at(self, slot: EntrySlot) -> Instant {
        self.cx.now() - self.keys.store.get(slot).born.age(self.cx.now())
    }

    /// Returns the time since which a log has had neither a writer nor a change, or `None` if its writer is up. The writer
    /// has not ended as long as it is absent.
    pub fn quiet_since(self, log: LogSlot, budget: &mut Budget) -> Option<Instant> {
        let Self { keys: Reader { store, .. }, cx, members, changes } = self;
        let id = store.log(log).id();
        if id.kind() == LogKind::Named {
            return Some(changes.last(cx.now(), log));
        }
        budget.spend(2 * Budget::SEARCH + members.absences.len() as u32 / 16);
        if self.is_running(log) {
            return None;
        }
        let ended = store.writer_of(id).and_then(|writer| {
            if members.absences.since(cx, &members.table, writer.id, Some(writer.boot)).is_some() {
                return Some(cx.now());
            }
            let member = members.table.get(members.table.find(writer.id)?);
            (member.boot == writer.boot).then_some(member.settles_or_down_at)
        });
        let written = store.last_up_to(log, u64::MAX).map(|slot| self.written_at(slot));
        ended.into_iter().chain(written).chain([changes.last(cx.now(), log)]).max()
    }
}

/// The marks that the jobs of a fold share. Only one of these jobs runs at a time.
#[derive(Debug)]
pub(super) struct FoldMarks {
    /// The logs to replace, which include the installed checkpoint.
    pub folded: Marks<LogSlot>,
    /// The entries of the keys that a pass has handled.
    pub handled: Marks<EntrySlot>,
}

impl FoldMarks {
    pub fn new(limits: &Limits) -> Self {
        Self { folded: Marks::new(Store::log_slots(limits)), handled: Marks::new(Store::entry_slots(limits)) }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Marks::memory_bytes(Store::log_slots(limits)) + Marks::memory_bytes(Store::entry_slots(limits))
    }

    /// Whether a contribution is a total that the checkpoint merges.
    pub fn has_total(folded: &Marks<LogSlot>, store: &Store, held: &Held<'_>) -> bool {
        is_total(held) && folded.contains(store.get(held.slot).log())
    }

    /// Whether the checkpoint gets a total of a key.
    pub fn has_total_of(&self, keys: Reader<'_>, key: &[u8], budget: &mut Budget) -> bool {
        let mut parts = keys.each_counting(key, Shape::is_part).inspect(|_| budget.spend(Budget::SEARCH));
        parts.any(|held| Self::has_total(&self.folded, keys.store, &held))
    }

    /// Whether a write is in a selected log of totals, or a checkpoint has replaced it before.
    fn has_write(&self, keys: Reader<'_>, write: &Stamp) -> bool {
        let log = keys.store.find_log(write.owner, write.life).filter(|_| write.log().kind() != LogKind::Values);
        log.is_some_and(|log| self.folded.contains(log)) || keys.installed.has_folded(keys.store, write)
    }

    /// Whether a write to a key would count after the fold, if its unset went.
    fn leaves_live(&self, keys: Reader<'_>, key: &[u8], write: &Stamp) -> bool {
        match write.log().kind() {
            LogKind::Checkpoint => false,
            LogKind::Totals => !self.has_write(keys, write) && keys.may_count(key, write),
            LogKind::Named | LogKind::Values => keys.may_count(key, write),
        }
    }

    /// Whether an unset names a write that will be void. It can then be forgotten only after a checkpoint has applied it.
    pub fn has_target_of(&self, keys: Reader<'_>, unset: &Held<'_>, budget: &mut Budget) -> bool {
        unset.named_stamps().inspect(|_| budget.spend(Budget::SEARCH)).any(|target| self.has_write(keys, &target))
    }

    /// Returns a walk through the key of `held`, unless that key was handled before.
    pub fn begin_key(&self, held: &Held<'_>) -> Option<KeyWalk> {
        (!self.handled.contains(held.slot)).then(|| KeyWalk::new(Key::of_entry(held.key)))
    }

    /// Marks the next entries of a walk as handled, and calls `visit` with those that count. Returns `Some` after the last.
    pub fn walk_key<'a>(
        &mut self,
        keys: Reader<'a>,
        walk: &mut KeyWalk,
        budget: &mut Budget,
        mut visit: impl FnMut(Held<'a>, &mut Marks<LogSlot>),
    ) -> Option<()> {
        while budget.take(1) {
            let Some(slot) = walk.next(keys.store) else { return Some(()) };
            if !self.handled.contains(slot) {
                self.handled.insert(slot);
                budget.spend(Budget::SEARCH);
                if let Some(held) = keys.held_at(slot).and_then(|held| keys.counted(held)) {
                    visit(held, &mut self.folded);
                }
            }
        }
        None
    }
}

/// Whether a fold can replace a log, or the totals in it, once it is old enough.
pub(super) fn is_replaceable(keys: Reader<'_>, log: LogSlot, budget: &mut Budget) -> bool {
    let store = keys.store;
    match store.log(log).id().kind() {
        // Without the header, nothing shows who the writer is, or whether it has ended.
        LogKind::Totals | LogKind::Values if store.log(log).complete == 0 => false,
        LogKind::Named => true,
        LogKind::Totals if !store.log(log).has_expiring => true,
        LogKind::Totals | LogKind::Values => {
            let mut last =
                store.entries_back_from(store.last_up_to(log, u64::MAX)).inspect(|_| budget.spend(1)).enumerate();
            last.all(|(nth, slot)| {
                nth < READ_AT_END && (!store.get(slot).is_shared() || store.get(slot).is_tombstone())
            })
        }
        LogKind::Checkpoint => false,
    }
}

/// A [job](crate::state::jobs) that marks the logs to fold. It marks all that are old enough, and can then be
/// [refined](Self::refine).
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    horizon: Instant,
    era: u32,
    stage: Stage,
}

#[derive(Clone, Copy, Debug)]
enum Stage {
    Quiet(LogPass),
    Rough,
    Kept(KeptLogs),
    Exact,
}

impl Selection {
    /// Begins to select among the logs up to an era.
    pub fn new(horizon: Instant, era: u32, marks: &mut FoldMarks) -> Self {
        marks.folded.clear();
        Self { horizon, era, stage: Stage::Quiet(LogPass::default()) }
    }

    /// Takes a step. Returns `Some` if there is nothing more to do.
    pub fn step(&mut self, logs: Logs<'_>, marks: &mut FoldMarks, budget: &mut Budget) -> Option<()> {
        let keys = logs.keys;
        match &mut self.stage {
            Stage::Quiet(pass) => {
                while let Stop::Log(log) = pass.next(keys.store, budget)? {
                    let id = keys.store.log(log).id();
                    let is_quiet = id.era() <= self.era
                        && is_replaceable(keys, log, budget)
                        && logs.quiet_since(log, budget).is_some_and(|since| since <= self.horizon);
                    marks.folded.set(log, is_quiet || keys.installed.is(id));
                }
                self.stage = Stage::Rough;
            }
            Stage::Kept(kept) => {
                kept.step(keys, marks, budget)?;
                self.stage = Stage::Exact;
            }
            Stage::Rough | Stage::Exact => {}
        }
        Some(())
    }

    /// Lets the next steps take back the logs of totals that must stay. Returns `false` if they have done so.
    pub fn refine(&mut self, marks: &mut FoldMarks) -> bool {
        let is_rough = matches!(self.stage, Stage::Rough);
        if is_rough {
            marks.handled.clear();
            let kept = KeptLogs {
                next_slot: Some(EntrySlot::FIRST),
                mixed: None,
                unsets: LogPass::default(),
                has_kept: false,
            };
            self.stage = Stage::Kept(kept);
        }
        is_rough
    }
}

/// The search for the selected logs whose [totals](crate::state::shared) a checkpoint cannot replace.
#[derive(Clone, Copy, Debug)]
struct KeptLogs {
    /// The slot at which the search for keys with several rules continues, until it has ended.
    next_slot: Option<EntrySlot>,
    /// The key with several rules that the search has found.
    mixed: Option<MixedKey>,
    unsets: LogPass,
    /// Whether the present pass has kept a log, which may require keeping the logs that unset its totals.
    has_kept: bool,
}

/// Two walks through a key with several rules. The first chooses the rule of its total, and the second keeps the logs with the
/// other ones.
#[derive(Clone, Copy, Debug)]
struct MixedKey {
    walk: KeyWalk,
    /// The lowest rank so far: whether the total is no checkpoint's, and its rule.
    best: Option<(bool, u8)>,
    has_chosen: bool,
}

impl MixedKey {
    /// Takes a step. Returns `Some` after the last one.
    fn step(&mut self, keys: Reader<'_>, marks: &mut FoldMarks, budget: &mut Budget) -> Option<()> {
        while !self.has_chosen {
            budget.take(Budget::SEARCH).then_some(())?;
            let Some(slot) = self.walk.next(keys.store) else {
                (self.walk, self.has_chosen) = (KeyWalk::new(self.walk.key), true);
                break;
            };
            let held = keys
                .held_at(slot)
                .and_then(|held| keys.counted(held))
                .filter(|held| FoldMarks::has_total(&marks.folded, keys.store, held));
            let rank = held.map(|held| (held.stamp.log().kind() != LogKind::Checkpoint, held.head.rule as u8));
            self.best = self.best.into_iter().chain(rank).min();
        }
        let rule = self.best.map(|(_, rule)| rule);
        marks.walk_key(keys, &mut self.walk, budget, |held, folded| {
            if is_total(&held) && Some(held.head.rule as u8) != rule {
                folded.remove(keys.store.get(held.slot).log());
            }
        })
    }
}

impl KeptLogs {
    /// Takes a step. Returns `Some` after the last one.
    fn step(&mut self, keys: Reader<'_>, marks: &mut FoldMarks, budget: &mut Budget) -> Option<()> {
        let store = keys.store;
        while let Some(from) = self.next_slot {
            if let Some(mixed) = &mut self.mixed {
                mixed.step(keys, marks, budget)?;
                self.mixed = None;
            }
            budget.take(1).then_some(())?;
            let slot = store.first_held_from(from);
            self.next_slot = slot.map(EntrySlot::next);
            let held = slot.and_then(|slot| keys.held_at(slot));
            if let Some(held) = held.filter(|held| FoldMarks::has_total(&marks.folded, store, held)) {
                budget.spend(Budget::SEARCH);
                if store.rules_of(held.key) == Rules::Several
                    && let Some(walk) = marks.begin_key(&held)
                {
                    self.mixed = Some(MixedKey { walk, best: None, has_chosen: false });
                }
            }
        }
        loop {
            match self.unsets.next(store, budget)? {
                Stop::Log(log) => {
                    if store.log(log).id().kind() == LogKind::Totals && marks.folded.contains(log) {
                        self.unsets.enter(store, log, 0);
                    }
                }
                Stop::Entry(slot) => {
                    let Some(unset) = keys.held_at(slot).filter(|held| held.has_stamps()) else { continue };
                    budget.spend_on(store, slot);
                    if unset.named_stamps().any(|target| marks.leaves_live(keys, unset.key, &target)) {
                        marks.folded.remove(store.get(slot).log());
                        self.has_kept = true;
                        self.unsets.leave();
                    }
                }
                Stop::End if !core::mem::take(&mut self.has_kept) => return Some(()),
                Stop::End | Stop::EndOfLog(_) => {}
            }
        }
    }
}
