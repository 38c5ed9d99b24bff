//! Keeps the entries of a shared key with the rule `Latest` in the order of their times.
//!
//! Each [list](super::siblings) of such entries is also a tree, with the latest entry first. So a write finds the latest time
//! without a look at all concurrent values. Most lists have one entry, whose tree takes neither time nor physical memory.

use super::siblings::Shape;
use super::{Aside, Records, Stamp, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::Contribution;
use crate::wire::shared_hash;

/// The hybrid clock of a write, and its stamp, which breaks a tie.
pub type Time = (u64, Stamp);

impl Records {
    fn time_of(&self, slot: EntrySlot) -> Time {
        let entry = &self.entries[slot.index()];
        let clock = Contribution::read(self.content(slot).2).map_or(0, |it| it.head.clock);
        (clock, self.logs[entry.log().index()].id().at(entry.version()))
    }
}

impl Store {
    /// Returns the entries of each wanted list of a key that [has clocks](Shape::has_clock), the latest first. Skips the
    /// entries whose time `is_later` accepts. `is_wanted` gets the first entry and the shape of a list.
    pub fn by_time<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(EntrySlot, Shape) -> bool + 'a,
        is_later: impl Fn(Time) -> bool + Copy + 'a,
    ) -> impl Iterator<Item = impl Iterator<Item = (EntrySlot, Time)> + 'a> + 'a {
        let lists = self.lists(shared_hash(key), key);
        let shown = lists.filter(|(_, shape)| !self.hides(*shape) && !shape.is_aside(Aside::HeldBack));
        shown.filter(move |(first, shape)| shape.has_clock() && is_wanted(*first, *shape)).map(move |(first, _)| {
            let slots = self.times.iter_from(first, move |slot| is_later(self.records.time_of(slot)));
            slots.inspect(|_| self.touch(1)).map(|slot| (slot, self.records.time_of(slot)))
        })
    }

    /// Adds an entry to the tree of the list that begins with `first`.
    pub(super) fn add_time(&mut self, slot: EntrySlot, first: EntrySlot) {
        let (records, time) = (&self.records, self.records.time_of(slot));
        self.times.insert(slot, first, |other| records.time_of(other) > time);
    }
}
