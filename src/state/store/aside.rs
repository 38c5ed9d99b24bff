//! Keeps the entries of a shared key that do not count for the moment in [lists](super::siblings) of their own.
//!
//! A search for a value then skips them without a look at them. That only saves time: the last few entries of a list stay
//! where they are, so a reader must still check each entry that it finds.

use super::Store;
use super::names::Shelf;
use super::siblings::{Aside, FEW, OVERWRITTEN, Shape};
use crate::bounded::EntrySlot;

impl Store {
    /// Notes whether a reason applies to an entry. Does nothing unless that belongs to a shared key. Returns whether it has moved.
    #[inline]
    pub fn set_aside(&mut self, slot: EntrySlot, reason: Aside, applies: bool) -> bool {
        let Some(mut shape) = self.shape_of(slot).filter(|shape| shape.is_aside(reason) != applies) else {
            return false;
        };
        let moves = !applies || self.list_from(slot).nth(FEW / 2).is_some();
        if moves {
            shape.aside ^= reason as u8;
            self.shelve_names(slot, shape);
            shape.group = if shape.group == OVERWRITTEN { OVERWRITTEN } else { 0 };
            self.move_to(slot, shape, self.is_marked(slot));
        }
        moves
    }

    /// Moves the names of an entry to the shelf for its shape.
    fn shelve_names(&mut self, slot: EntrySlot, shape: Shape) {
        let shelf = if shape.is_aside(Aside::HeldBack) {
            Shelf::None
        } else if shape.is_aside(Aside::Doomed) {
            Shelf::Doomed
        } else {
            Shelf::Usual
        };
        self.names.shows_doomed |= shelf == Shelf::Doomed && !self.hides(shape);
        self.names.shelve(slot, shelf);
    }

    /// Panics if an entry is set aside for a reason that no longer applies. Reads would miss it.
    #[cfg(feature = "sim-hooks")]
    pub fn check_aside(&self, has_lapsed: impl Fn(EntrySlot) -> bool) {
        for (slot, sibling) in (0..).map(EntrySlot::new).zip(&self.records.siblings) {
            let Some(shape) = sibling.shape.filter(|shape| shape.aside != 0) else { continue };
            let reasons = [
                (Aside::Doomed, self.is_doomed(slot) || self.is_in_doomed_log(slot)),
                (Aside::HeldBack, self.is_held_back(slot)),
                (Aside::Lapsed, has_lapsed(slot)),
            ];
            for (reason, applies) in reasons {
                assert!(applies || !shape.is_aside(reason), "{:?} is no longer {reason:?}", self.stamp_of(slot));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::encoding::{ContributionHead, ContributionWriter};
    use crate::state::store::{Born, LogId, LogKind, Stamp};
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
                store.set_aside(*slot, Aside::HeldBack, applies);
            }
            assert_eq!(store.contributions_left(KEY, |_| true).count(), found);
            assert_eq!(store.superseders(KEY, old).count(), found);
            assert_eq!(store.contributions(KEY).count(), WRITERS);
        }
    }

    #[test]
    fn searches_find_doomed_entries_until_they_are_hidden() {
        let (mut store, slots, old) = crowded();
        slots.iter().for_each(|slot| store.set_doomed(*slot, true));
        assert_eq!(store.superseders(KEY, old).count(), WRITERS);
        store.hide_doomed();
        assert_eq!(store.superseders(KEY, old).count(), FEW / 2);
    }

    #[test]
    fn an_unset_entry_stays_unset_when_it_moves() {
        let (mut store, slots, _) = crowded();
        assert!(store.mark_unset(KEY, |_| true));
        let (unset, later) = slots.split_at(WRITERS / 2);
        later.iter().for_each(|slot| store.unmark(*slot));
        for is_doomed in [true, false] {
            slots.iter().for_each(|slot| store.set_doomed(*slot, is_doomed));
            assert_eq!(store.has_shape(KEY, |shape| shape.is_aside(Aside::Doomed)), is_doomed);
            assert!(unset.iter().all(|slot| store.is_marked(*slot)));
            assert_eq!(store.contributions_left(KEY, |_| true).count(), later.len());
        }
    }
}
