//! Lets an unset remove the total of a [checkpoint](super) that was made without it.
//!
//! Each total has a *checksum*: the sum of the hashes of the last writes of its accounts. An unset names such writes. If
//! those that the checkpoint has replaced add up to the checksum, the unset has seen the whole total, and *cancels* it. An
//! earlier total counts with its own checksum, so this holds for checkpoints that the unset's writer never saw.

use super::Job;
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::members::Members;
use crate::state::encoding::Target;
use crate::state::manifest::{Checkpoint, has_merged};
use crate::state::shared::values::{Held, checksum_of, hash_of};
use crate::state::store::{Budget, LogKind, Stamp};
use crate::state::{Reader, States};
use crate::wire::RawSequence;

/// The search for the earlier parts of an unset looks at this many entries of its log.
const PARTS_LOOKED_AT: usize = 1_024;
/// An unset that comes too late is reported after this many settle times, since its other parts may still cancel the total.
const PARTS_WITHIN: u32 = 8;

/// Whether an entry unsets the accounts that it names.
pub(super) fn is_unset_of_totals(held: &Held<'_>) -> bool {
    held.stamp.log().kind() == LogKind::Totals && held.head.absent
}

/// The sums over the targets of an unset that a checkpoint has replaced.
#[derive(Clone, Copy, Debug, Default)]
struct Shares {
    accounts: u64,
    earlier_total: u64,
}

impl Shares {
    fn add(&mut self, Target { stamp, total }: Target) {
        if stamp.log().kind() != LogKind::Checkpoint {
            self.accounts = self.accounts.wrapping_add(hash_of(stamp));
        } else if stamp.version < RawSequence::MAX {
            // In an old data folder, the highest version names a checkpoint that was only proposed.
            self.earlier_total = self.earlier_total.wrapping_add(total.map_or(hash_of(stamp), i64::cast_unsigned));
        }
    }

    /// Any of these sums proves that the unset covers the total. The leader may have had another unset of the rest.
    fn make_up(self, checksum: u64) -> bool {
        [self.accounts, self.earlier_total, self.accounts.wrapping_add(self.earlier_total)].contains(&checksum)
    }
}

impl<'a> Reader<'a> {
    /// Whether the installed checkpoint says that its leader had an unset, which was written before the horizon.
    pub(crate) fn is_applied(self, unset: Stamp) -> bool {
        self.installed.get().is_some_and(|it| unset.version <= it.version_of(self.store, unset.log()))
    }

    /// Returns the total of a checkpoint that an unset cancels, alone or with the parts before it in its log.
    fn cancelled_by(self, checkpoint: &Checkpoint, unset: &Held<'a>, budget: &mut Budget) -> Option<EntrySlot> {
        let store = self.store;
        let total = store.contributions_by(checkpoint.id, unset.key).find_map(|slot| self.decoded(slot))?;
        let is_merged = |write: &Stamp| has_merged(checkpoint, store, write);
        budget.spend(Budget::CHANGE * unset.named_stamps().count() as u32);
        // An unset that the checkpoint drops must have no effect, since other members never get it.
        if !unset.named_stamps().any(|named| is_merged(&named)) || is_merged(&unset.stamp) {
            return None;
        }
        let (checksum, mut shares) = (checksum_of(&total), Shares::default());
        for slot in store.entries_back_from(Some(unset.slot)).take(PARTS_LOOKED_AT) {
            budget.spend(1);
            let Some(part) = self.decoded(slot).filter(|part| part.key == unset.key) else { continue };
            budget.spend(Budget::CHANGE * part.named_stamps().count() as u32);
            for target in part.targets().filter(|target| is_merged(&target.stamp)) {
                shares.add(target);
            }
            if shares.make_up(checksum) {
                return Some(total.slot);
            }
        }
        None
    }

    /// Whether the entry in a slot unsets writes that the installed checkpoint has merged into a total, which still counts.
    fn is_late_unset(self, slot: EntrySlot) -> bool {
        let Some((checkpoint, unset)) = self.installed.id().zip(self.held_at(slot).filter(is_unset_of_totals)) else {
            return false;
        };
        unset.named_stamps().any(|named| self.installed.has_folded(self.store, &named))
            && self.contribution_in(checkpoint, unset.key).and_then(|total| self.counted(total)).is_some()
            && !self.is_applied(unset.stamp)
    }
}

/// Applies unsets to the totals of checkpoints, and reports those that come too late.
pub(super) struct UnsetsOfTotals<'a> {
    states: &'a mut States,
    cx: &'a mut Context,
    members: &'a Members,
}

impl<'a> UnsetsOfTotals<'a> {
    pub const fn new(states: &'a mut States, cx: &'a mut Context, members: &'a Members) -> Self {
        Self { states, cx, members }
    }

    /// Applies an unset of totals, which has just taken effect, to the checkpoints and to the next fold.
    pub fn on_unset(&mut self, slot: EntrySlot) {
        for checkpoint in self.states.installed.present_and_next().into_iter().flatten() {
            cancel_total(self.states, &checkpoint, slot, &mut Budget::new(0));
        }
        if self.cx.is_member() {
            self.note_if_late(slot);
        }
        let (folds, keys) = self.states.folds_and_keys();
        let Some(unset) = keys.held_at(slot) else { return };
        if let Job::Make(maker, _) = &mut folds.job {
            maker.note_unset(unset.key);
        }
        // An absent member may lack a late unset, and name its targets in another one. So they count as changed.
        if self.cx.life.has_caught_up() && keys.store.get(slot).born.age(self.cx.now()) >= self.members.settle_time() {
            let logs = unset.named_stamps().filter_map(|named| keys.store.find_log(named.owner, named.life));
            for log in logs {
                folds.changes.set(log, self.cx.now());
            }
        }
    }

    /// Schedules the report of the entry in a slot, if it is an unset that has come too late.
    pub fn note_if_late(&mut self, slot: EntrySlot) {
        if self.states.reader().is_late_unset(slot) {
            self.states.folds.late_unsets.insert(slot);
            self.states.folds.reports_at = Some(self.cx.now() + self.members.settle_time() * PARTS_WITHIN);
            self.states.folds.arm(self.cx);
        }
    }

    /// Reports the late unsets that have not cancelled their totals by now. Returns `Some` after the last one.
    pub fn report_late_unsets(&mut self, budget: &mut Budget) -> Option<()> {
        while let Some(slot) = self.states.folds.late_unsets.first_from(EntrySlot::FIRST) {
            budget.take(4 * Budget::CHANGE).then_some(())?;
            self.states.folds.late_unsets.remove(slot);
            let (folds, keys) = self.states.folds_and_keys();
            if keys.store.get(slot).is_held() && keys.is_late_unset(slot) {
                folds.dropped.report(&mut self.cx.counters, keys, slot);
            }
        }
        self.states.folds.reports_at = None;
        Some(())
    }
}

/// Hides the total of a checkpoint that the entry in a slot cancels, if there is one.
pub(super) fn cancel_total(states: &mut States, checkpoint: &Checkpoint, slot: EntrySlot, budget: &mut Budget) {
    let keys = states.reader();
    let unset = keys.held_at(slot).filter(is_unset_of_totals);
    if let Some(total) = unset.and_then(|unset| keys.cancelled_by(checkpoint, &unset, budget)) {
        states.installed.cancel(checkpoint.id, total);
        states.store.mark_changed(total);
    }
}
