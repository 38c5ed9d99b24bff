//! Selects the logs of totals that stay beside a new [checkpoint](super):
//!
//! - A checkpoint has one entry for each key. If concurrent writes have different merge rules, it merges only those
//!   of one rule.
//! - An unset must stay as long as one of its targets can still be live.

use super::digests::is_covered;
use crate::bounded::{EntrySlot, LogSlot, Marks};
use crate::config::Limits;
use crate::events::Key;
use crate::state::reader::Reader;
use crate::state::shared::overwriting::is_total;
use crate::state::shared::values::Held;
use crate::state::store::{Budget, KeyWalk, LogKind, Rules, Stop, Store, Tour};

/// The marks that the jobs of a fold share. Only one of these jobs runs at a time.
#[derive(Debug)]
pub(super) struct FoldMarks {
    /// The logs that stay.
    pub kept: Marks<LogSlot>,
    /// The entries of the keys that a pass has handled.
    pub handled: Marks<EntrySlot>,
}

impl FoldMarks {
    pub fn new(limits: &Limits) -> Self {
        Self { kept: Marks::new(Store::log_slots(limits)), handled: Marks::new(Store::entry_slots(limits)) }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        Marks::memory_bytes(Store::log_slots(limits)) + Marks::memory_bytes(Store::entry_slots(limits))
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
                keys.held_at(slot)
                    .and_then(|held| keys.counted(held))
                    .into_iter()
                    .for_each(|held| visit(held, &mut self.kept));
            }
        }
        None
    }
}

/// A [job](crate::state::jobs) that marks the logs whose [totals](crate::state::shared) a checkpoint cannot replace.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeptLogs {
    era: u32,
    /// The slot at which the search for keys with several rules continues, until it has ended.
    next_slot: Option<EntrySlot>,
    /// The key with several rules that the search has found.
    mixed: Option<MixedKey>,
    unsets: Tour,
    /// Whether the present tour has kept a log, which may require keeping the logs that unset its totals.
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
    fn step(&mut self, keys: Reader<'_>, era: u32, marks: &mut FoldMarks, budget: &mut Budget) -> Option<()> {
        while !self.has_chosen {
            budget.take(Budget::SEARCH).then_some(())?;
            let Some(slot) = self.walk.next(keys.store) else {
                (self.walk, self.has_chosen) = (KeyWalk::new(self.walk.key), true);
                break;
            };
            let held = keys.held_at(slot).and_then(|held| keys.counted(held)).filter(|held| is_candidate(held, era));
            let rank = held.map(|held| (held.stamp.log().kind() != LogKind::Checkpoint, held.head.rule as u8));
            self.best = self.best.into_iter().chain(rank).min();
        }
        let rule = self.best.map(|(_, rule)| rule);
        marks.walk_key(keys, &mut self.walk, budget, |held, kept| {
            if is_candidate(&held, era) && Some(held.head.rule as u8) != rule {
                kept.insert(keys.store.get(held.slot).log());
            }
        })
    }
}

fn is_candidate(held: &Held<'_>, era: u32) -> bool {
    is_total(held) && is_covered(&held.stamp, era)
}

impl KeptLogs {
    pub fn new(era: u32, marks: &mut FoldMarks) -> Self {
        marks.kept.clear();
        marks.handled.clear();
        Self { era, next_slot: Some(EntrySlot::FIRST), mixed: None, unsets: Tour::default(), has_kept: false }
    }

    /// Takes a step. Returns `Some` after the last one.
    pub fn step(&mut self, keys: Reader<'_>, marks: &mut FoldMarks, budget: &mut Budget) -> Option<()> {
        let store = keys.store;
        while let Some(from) = self.next_slot {
            if let Some(mixed) = &mut self.mixed {
                mixed.step(keys, self.era, marks, budget)?;
                self.mixed = None;
            }
            budget.take(1).then_some(())?;
            let slot = store.first_held_from(from);
            self.next_slot = slot.map(EntrySlot::next);
            if let Some(held) = slot.and_then(|slot| keys.held_at(slot)).filter(|held| is_candidate(held, self.era)) {
                budget.spend(Budget::SEARCH);
                let walk = (store.rules_of(held.key) == Rules::Several).then(|| marks.begin_key(&held)).flatten();
                self.mixed = walk.map(|walk| MixedKey { walk, best: None, has_chosen: false });
            }
        }
        loop {
            match self.unsets.next(store, budget)? {
                Stop::Log(log) => {
                    let id = store.log(log).id();
                    if id.kind() == LogKind::Totals && id.era() <= self.era && !marks.kept.contains(log) {
                        self.unsets.enter(store, log, 0);
                    }
                }
                Stop::Entry(slot) => {
                    let Some(unset) = keys.held_at(slot).filter(|held| held.has_stamps()) else { continue };
                    budget.spend_on(store, slot);
                    if self.has_live_target(keys, &unset, &marks.kept) {
                        marks.kept.insert(store.get(slot).log());
                        self.has_kept = true;
                        self.unsets.leave();
                    }
                }
                Stop::End if !core::mem::take(&mut self.has_kept) => return Some(()),
                Stop::End | Stop::EndOfLog(_) => {}
            }
        }
    }

    fn has_live_target(&self, keys: Reader<'_>, unset: &Held<'_>, kept: &Marks<LogSlot>) -> bool {
        unset.named_stamps().any(|target| match target.log().kind() {
            LogKind::Checkpoint => false,
            LogKind::Totals => {
                target.log().era() > self.era
                    || keys.store.find_log(target.owner, target.life).is_some_and(|log| kept.contains(log))
            }
            LogKind::Named | LogKind::Values => target.log().era() > self.era || keys.may_count(unset.key, &target),
        })
    }
}
