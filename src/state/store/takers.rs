//! Finds the *takers* of a shared key: the entries that have taken over what other logs have added.
//!
//! Only members of protocol versions below 4 write them, one on each side of a partition. If the whole network fails, each
//! member is a side, so a log can have thousands of takers. They are *rivals*: only one of their copies counts. Searches find
//! the latest copies first, and equal ones in the order of [`Rank`](super::names::Rank). So the copy that counts is among the first few.

use super::mentions::{Mention, set_in};
use super::names::{OVERWRITTEN_TREES, RIVALS_MAX, TAKEN_TREES};
use super::siblings::Shape;
use super::{LogId, Stamp, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::{Contribution, Removals};

/// The number of takers that a call visits to learn what one entry changes.
pub const TAKERS_NEAR_MAX: usize = 256;

impl Store {
    /// Returns the first [`RIVALS_MAX`] entries of a shared key that may have taken over what a log has added up to `last` or an
    /// earlier write.
    pub fn takers_upto<'a>(&'a self, key: &'a [u8], last: Stamp) -> impl Iterator<Item = EntrySlot> + 'a {
        self.namers_in(TAKEN_TREES, (key, last.log()), 0..=last.version, RIVALS_MAX).map(|(_, slot)| slot)
    }

    /// Returns all entries of a shared key that may have taken over what a log has added, each of them once.
    pub fn all_takers_of<'a>(&'a self, key: &'a [u8], log: LogId) -> impl Iterator<Item = EntrySlot> + 'a {
        self.namers_in(TAKEN_TREES, (key, log), 0..=u64::MAX, u32::MAX).map(|(_, slot)| slot)
    }

    /// Whether an element that this write has added may be in a taker that is not among the first [`RIVALS_MAX`] of its log.
    /// A copy has only the elements of the writes up to its own.
    pub fn has_more_takers(&self, key: &[u8], added: Stamp) -> bool {
        let takers = |versions| self.namers_in(TAKEN_TREES, (key, added.log()), versions, u32::MAX);
        let are_many = |first| takers(first..=u64::MAX).nth(RIVALS_MAX as usize).is_some();
        are_many(added.version) || takers(0..=0).next().is_some() && are_many(0)
    }

    /// Like [`Store::superseders`], but spends no time on the copies of that very write, and may return further entries.
    pub fn namers_beyond<'a>(&'a self, key: &'a [u8], write: Stamp) -> impl Iterator<Item = EntrySlot> + 'a {
        let from = |trees, first| self.namers_in(trees, (key, write.log()), first..=u64::MAX, RIVALS_MAX);
        from(OVERWRITTEN_TREES, write.version).chain(from(TAKEN_TREES, write.version + 1)).map(|(_, slot)| slot)
    }

    /// Returns the entries with a copy or an element of another log that the entry in `slot` may outdate or remove, some of
    /// them repeatedly. They are in a log to which it refers, or have taken something from such a log or from its own.
    /// A caller takes at most [`TAKERS_NEAR_MAX`].
    pub fn takers_near(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        self.first_takers_near(slot, u32::MAX)
    }

    /// Like [`Store::takers_near`], but with only the first `count` takers of each log.
    pub fn first_takers_near(&self, slot: EntrySlot, count: u32) -> impl Iterator<Item = EntrySlot> {
        let (key, own) = (self.key(slot), self.stamp_of(slot).log());
        let logs = self.has_shape(key, Shape::is_taker).then(|| self.logs_named_by(slot).chain([own]));
        let is_taker = move |other: &EntrySlot| *other != slot && self.is_taker(*other);
        let near =
            move |log: LogId| self.all_takers_of(key, log).take(count as usize).chain(self.contributions_by(log, key));
        logs.into_iter().flat_map(move |logs| logs.flat_map(near).chain(self.holders_named_by(slot))).filter(is_taker)
    }

    /// Returns the takers whose owner an [inexact removal](Removals::inexact_of) in `slot` may name. Such a removal does not
    /// say which generation holds the element.
    fn holders_named_by(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let set = Contribution::read(self.value(slot)).map_or(&[][..], |contribution| set_in(&contribution));
        Removals::inexact_of(set).flat_map(move |dot| self.mentioning(self.key(slot), Mention::TakenBy(dot.owner)))
    }

    pub(super) fn is_taker(&self, slot: EntrySlot) -> bool {
        self.shape_of(slot).is_some_and(Shape::is_taker)
    }
}
