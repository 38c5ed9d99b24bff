//! Keeps the overwritten entries of a shared key in [lists](super::siblings) of their own.
//!
//! When an entry takes effect, the entries that it supersedes move to such a list, where the retractions are
//! too. So a search for a value skips them without a look at them. The entries in the other lists may be superseded as well.
//!
//! They move back when that entry goes, unless another one is found that supersedes them. If its log is discarded, or is a
//! folded log of totals, that happens a few steps after the log was hidden.

use super::siblings::{FEW, OVERWRITTEN, Shape};
use super::{LogKind, Stamp, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::Contribution;

impl Store {
    /// Notes that an entry of a shared key has taken effect. It may have overwritten others, or be overwritten itself.
    pub fn note_effect(&mut self, slot: EntrySlot) {
        let may_be_named = !self.names.is_empty() && self.may_move(slot, false) && !self.is_marked(slot);
        if may_be_named && self.has_lasting_superseder(slot, slot) {
            self.regroup(slot, OVERWRITTEN);
        }
        if self.is_namer(slot) && self.lasts(slot) {
            // A marked entry needs a name that stays until a fold. Another value may go before that.
            let stays = self.shape_of(slot).is_some_and(Shape::is_in_totals);
            let must_move = |store: &Self, target| store.may_move(target, false) && (stays || !store.is_marked(target));
            self.move_targets(slot, OVERWRITTEN, must_move);
        }
    }

    /// Looks whether all writes that an entry names are gone. Then the steps of its removal need not search for them.
    pub fn note_if_idle(&mut self, slot: EntrySlot) {
        // A hidden log may appear without a further entry.
        if self.may_hide_any() {
            return;
        }
        let (key, value) = self.key_value(slot);
        let is_held = |named: Stamp| self.contributions_by(named.log(), key).any(|it| named.covers(&self.stamp_of(it)));
        let is_idle = Contribution::read(value).is_some_and(|namer| !namer.named_stamps().any(is_held));
        self.idle_namer = is_idle.then_some(slot);
    }

    /// Whether an entry is [known](Self::note_if_idle) to supersede no other one.
    pub fn is_idle(&self, slot: EntrySlot) -> bool {
        self.idle_namer == Some(slot)
    }

    /// Notes that an entry is about to go, or to be hidden.
    pub fn release_targets(&mut self, slot: EntrySlot) {
        if self.is_namer(slot) && !self.is_idle(slot) {
            let is_free =
                |store: &Self, target| store.may_move(target, true) && !store.has_lasting_superseder(target, slot);
            self.move_targets(slot, 0, is_free);
        }
    }

    /// Moves the entries that the entry in `slot` supersedes to a group, if `must_move` accepts them.
    fn move_targets(&mut self, slot: EntrySlot, group: u8, must_move: impl Fn(&Self, EntrySlot) -> bool) {
        let mut nth = 0;
        while let Some(named) = Contribution::read(self.value(slot)).and_then(|namer| namer.stamp_at(nth)) {
            let is_target = |other: &EntrySlot| *other != slot && named.covers(&self.stamp_of(*other));
            let target =
                self.contributions_by(named.log(), self.key(slot)).find(|it| is_target(it) && must_move(self, *it));
            match target {
                Some(target) => self.regroup(target, group),
                None => nth += 1,
            }
        }
    }

    /// Whether an entry has a value or unsets one, and is or is not in a list of overwritten entries.
    fn may_move(&self, slot: EntrySlot, is_overwritten: bool) -> bool {
        // No search by log finds an unset of accounts, so it could not be moved back.
        let shape = self.shape_of(slot).filter(|it| !it.is_unset_of_accounts());
        shape.is_some_and(|it| it.may_count() && (it.group == OVERWRITTEN) == is_overwritten)
    }

    /// Whether an entry has stamps. Those in a checkpoint are malformed.
    fn is_namer(&self, slot: EntrySlot) -> bool {
        self.shape_of(slot).is_some_and(Shape::has_stamps) && self.stamp_of(slot).log().kind() != LogKind::Checkpoint
    }

    /// Whether an entry has taken effect, and is not about to be hidden.
    fn lasts(&self, slot: EntrySlot) -> bool {
        !self.is_held_back(slot) && !self.is_doomed(slot) && !self.is_in_doomed_log(slot)
    }

    /// Whether one of the first few entries that supersede the one in `slot` [lasts](Self::lasts), and is not `going`.
    fn has_lasting_superseder(&self, slot: EntrySlot, going: EntrySlot) -> bool {
        self.superseders(self.key(slot), self.stamp_of(slot))
            .take(FEW)
            .any(|other| other != slot && other != going && self.is_namer(other) && self.lasts(other))
    }
}
