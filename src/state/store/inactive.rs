//! Keeps the entries of a shared key that do not count in [lists](super::siblings) of their own, so that a search for a
//! value skips them. There are three kinds.
//!
//! # Overwritten entries
//! When an entry takes effect, the entries that it supersedes move to such a list, where the retractions are
//! too. So a search for a value skips them without a look at them. The entries in the other lists may be superseded as well.
//!
//! They move back when that entry goes, unless another one is found that supersedes them. If its log is discarded, or is a
//! folded log of totals, that happens a few steps after the log was hidden.
//!
//! # Excluded entries
//! An entry is *excluded* while it does not count for a reason that may pass. That only saves time: the last few entries
//! of a list stay where they are, so a reader must still check each entry that it finds.
//!
//! # Entries that are marked as unset
//! The entries of a shared key are marked as [unset](crate::state::shared::unsets) in one step, however many they are.
//!
//! The mark is on the first entry of a [list](super::siblings), and stands for the whole list. Later entries go to a list
//! with another group number. An entry leaves its marked list when a retraction overwrites it.

use super::names::Visibility;
use super::siblings::{Exclusion, FEW, OVERWRITTEN, Shape};
use super::{LogKind, Stamp, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::Contribution;
use crate::types::NodeId;
use crate::wire::shared_hash;

/// A key with this many lists gets no further marks, so the group numbers never run out.
const LISTS_MAX: usize = 64;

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
        !self.is_held_back(slot) && !self.is_compacted(slot) && !self.is_in_compacted_log(slot)
    }

    /// Whether one of the first few entries that supersede the one in `slot` [lasts](Self::lasts), and is not `going`.
    fn has_lasting_superseder(&self, slot: EntrySlot, going: EntrySlot) -> bool {
        self.superseders(self.key(slot), self.stamp_of(slot))
            .take(FEW)
            .any(|other| other != slot && other != going && self.is_namer(other) && self.lasts(other))
    }

    /// Notes whether a reason applies to an entry. Does nothing unless that belongs to a shared key. Returns whether it has moved.
    #[inline]
    pub fn set_excluded(&mut self, slot: EntrySlot, reason: Exclusion, applies: bool) -> bool {
        let Some(mut shape) = self.shape_of(slot).filter(|shape| shape.is_excluded(reason) != applies) else {
            return false;
        };
        let moves = !applies || self.list_from(slot).nth(FEW / 2).is_some();
        if moves {
            shape.exclusions ^= reason as u8;
            self.update_visibility_of_names(slot, shape);
            shape.group = if shape.group == OVERWRITTEN { OVERWRITTEN } else { 0 };
            self.move_to(slot, shape, self.is_marked(slot));
        }
        moves
    }

    /// Gives the names of an entry the visibility that follows from its shape.
    fn update_visibility_of_names(&mut self, slot: EntrySlot, shape: Shape) {
        let visibility = if shape.is_excluded(Exclusion::HeldBack) {
            Visibility::Never
        } else if shape.is_excluded(Exclusion::Compacted) {
            Visibility::UntilHidden
        } else {
            Visibility::Always
        };
        self.names.shows_compacted |= visibility == Visibility::UntilHidden && !self.hides(shape);
        self.names.set_visibility(slot, visibility);
    }

    /// Panics if an entry is excluded for a reason that no longer applies. Reads would miss it.
    #[cfg(feature = "sim-hooks")]
    pub fn check_exclusions(&self, seems_expired: impl Fn(EntrySlot) -> bool) {
        for (slot, sibling) in (0..).map(EntrySlot::new).zip(&self.records.siblings) {
            let Some(shape) = sibling.shape.filter(|shape| shape.exclusions != 0) else { continue };
            let reasons = [
                (Exclusion::Compacted, self.is_compacted(slot) || self.is_in_compacted_log(slot)),
                (Exclusion::HeldBack, self.is_held_back(slot)),
                (Exclusion::SeemsExpired, seems_expired(slot)),
            ];
            for (reason, applies) in reasons {
                assert!(applies || !shape.is_excluded(reason), "{:?} is no longer {reason:?}", self.stamp_of(slot));
            }
        }
    }

    /// Marks the entries of a shared key whose shape is wanted. Returns `false` and marks none if the key has too many lists.
    pub fn mark_unset(&mut self, key: &[u8], is_wanted: impl Fn(Shape) -> bool) -> bool {
        let may_mark = self.lists(shared_hash(key), key).count() < LISTS_MAX;
        if may_mark {
            let mut marks = core::mem::take(&mut self.unset);
            let lists = self.lists(shared_hash(key), key);
            lists
                .filter(|(_, it)| it.is_left() && !self.hides(*it) && is_wanted(*it))
                .for_each(|(first, _)| marks.insert(first));
            self.unset = marks;
            self.restart_read();
        }
        may_mark
    }

    /// Lets the marked entries of a shared key count again.
    pub fn unmark_key(&mut self, key: &[u8]) {
        let mut marks = core::mem::take(&mut self.unset);
        self.lists(shared_hash(key), key).for_each(|(first, _)| marks.remove(first));
        self.unset = marks;
        self.restart_read();
    }

    /// Lets one marked entry count again.
    pub fn unmark(&mut self, slot: EntrySlot) {
        self.regroup(slot, 0);
    }

    /// Whether any entry is marked.
    pub fn has_marks(&self) -> bool {
        !self.unset.is_empty()
    }

    /// Returns the first entry of the next marked list.
    pub fn marked_list_from(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.unset.first_from(slot)
    }

    /// Returns an entry and those that follow it in its list.
    pub fn list_from(&self, first: EntrySlot) -> impl Iterator<Item = EntrySlot> + '_ {
        self.entries_of(core::iter::once((first, Shape::default())))
    }

    /// Whether an entry is marked, and waits for its retraction.
    #[inline]
    pub fn is_marked(&self, slot: EntrySlot) -> bool {
        self.has_marks() && self.is_in_marked_list(slot)
    }

    #[cold]
    fn is_in_marked_list(&self, slot: EntrySlot) -> bool {
        let sibling = &self.records.siblings[slot.index()];
        let is_its_list = |(first, shape)| Some(shape) == sibling.shape && self.unset.contains(first);
        sibling.shape.is_some() && self.lists(sibling.key_hash(), self.key(slot)).any(is_its_list)
    }

    /// Like [`Store::contributions_with`], but leaves out tombstones and marked or overwritten entries, and spends no time on them.
    pub fn contributions_left<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let is_left = move |(first, shape): &(EntrySlot, Shape)| is_wanted(*shape) && self.is_left(*first, *shape);
        self.entries_of(self.lists(shared_hash(key), key).filter(is_left)).filter(|slot| !self.is_in_hidden_log(*slot))
    }

    /// Returns the shape and the length of each list of a key that is [left](Store::is_left).
    pub fn lists_left<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (Shape, usize)> + 'a {
        let left = self.lists(shared_hash(key), key).filter(|(first, shape)| self.is_left(*first, *shape));
        left.map(|(first, shape)| (shape, self.list_len(first)))
    }

    /// Whether the entries of a list may count: they are neither tombstones, nor marked, overwritten or excluded.
    pub fn is_left(&self, first: EntrySlot, shape: Shape) -> bool {
        shape.is_left() && !self.hides(shape) && !self.unset.contains(first)
    }

    /// Returns the shape of an entry with or without a mark: with the next group number whose list is new or marked alike.
    #[cold]
    pub(super) fn fitting_shape(&self, hash: NodeId, key: &[u8], mut shape: Shape, is_marked: bool) -> Shape {
        while self.lists(hash, key).any(|(first, other)| other == shape && self.unset.contains(first) != is_marked) {
            shape.group += 1;
        }
        shape
    }

    /// Moves an entry to the first list from this group number on that is not marked.
    fn regroup(&mut self, slot: EntrySlot, group: u8) {
        if let Some(mut shape) = self.shape_of(slot) {
            shape.group = group;
            self.move_to(slot, shape, false);
        }
    }

    /// Moves an entry to a list of this shape, or with a higher group number. That list is marked if `is_marked` says so.
    fn move_to(&mut self, slot: EntrySlot, wanted: Shape, is_marked: bool) {
        let hash = self.records.siblings[slot.index()].key_hash();
        self.remove_sibling(slot);
        let key = self.key(slot);
        let shape = self.fitting_shape(hash, key, wanted, is_marked);
        let first = self.lists(hash, key).find(|(_, other)| *other == shape).map(|(first, _)| first);
        self.link_sibling(slot, hash, shape, first);
        if is_marked {
            self.unset.insert(first.unwrap_or(slot));
        }
        self.mark_changed(slot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::encoding::{ContributionHead, ContributionWriter};
    use crate::state::store::{Born, LogId};
    use crate::types::{Class, Instant, MergeRule, Span};
    use crate::wire::{Draft, Nature};

    const KEY: &[u8] = b"key";
    const WRITERS: usize = 20;

    /// Returns a store in which many writers have overwritten the same write, their slots, and that write.
    fn crowded() -> (Store, Vec<EntrySlot>, Stamp) {
        let log = |nth: usize| LogId::of_writer(LogKind::Values, 1, (nth as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (mut store, mut buf, old) = (Store::new(&Limits::default()), [0; 64], log(0).at(2));
        let head = ContributionHead::of_value(MergeRule::Conflict);
        let mut writer = ContributionWriter::with(&head, &mut buf, b"new").expect("it fits");
        writer.add_stamp(old).expect("it fits");
        let (len, nature) =
            (writer.len(), Nature { class: Class::Normal, durable: true, shared: true, removed: false });
        let draft = Draft { version: 2, check: 1, nature, ttl_ms: 0, key: KEY, value: &buf[..len] };
        let write = |id: LogId| {
            let log = store.add_log(id.owner, id.generation, Instant::ZERO).expect("there is room");
            store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("there is room")
        };
        let slots = (1..=WRITERS).map(log).map(write).collect();
        (store, slots, old)
    }

    #[test]
    fn searches_find_few_entries_that_are_held_back() {
        let (mut store, slots, old) = crowded();
        for (applies, found) in [(true, FEW / 2), (false, WRITERS)] {
            for slot in &slots {
                store.set_excluded(*slot, Exclusion::HeldBack, applies);
            }
            assert_eq!(store.contributions_left(KEY, |_| true).count(), found);
            assert_eq!(store.superseders(KEY, old).count(), found);
            assert_eq!(store.contributions(KEY).count(), WRITERS);
        }
    }

    #[test]
    fn searches_find_compacted_entries_until_they_are_hidden() {
        let (mut store, slots, old) = crowded();
        slots.iter().for_each(|slot| store.set_compacted(*slot, true));
        assert_eq!(store.superseders(KEY, old).count(), WRITERS);
        store.hide_compacted();
        assert_eq!(store.superseders(KEY, old).count(), FEW / 2);
    }

    #[test]
    fn an_unset_entry_stays_unset_when_it_moves() {
        let (mut store, slots, _) = crowded();
        assert!(store.mark_unset(KEY, |_| true));
        let (unset, later) = slots.split_at(WRITERS / 2);
        later.iter().for_each(|slot| store.unmark(*slot));
        for is_compacted in [true, false] {
            slots.iter().for_each(|slot| store.set_compacted(*slot, is_compacted));
            assert_eq!(store.has_shape(KEY, |shape| shape.is_excluded(Exclusion::Compacted)), is_compacted);
            assert!(unset.iter().all(|slot| store.is_marked(*slot)));
            assert_eq!(store.contributions_left(KEY, |_| true).count(), later.len());
        }
    }
}
