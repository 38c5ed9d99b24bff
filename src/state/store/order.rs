//! Links the entries of each log in version order, and tracks the first entry that gossip rounds still have to send.

use super::Store;
use super::entry::Entry;
use crate::bounded::{EntrySlot, LogSlot};

/// Returns the link to `slot`: its number plus one, since 0 stands for no entry.
const fn link_to(slot: EntrySlot) -> u32 {
    slot.number() + 1
}

/// Returns the slot to which `link` leads.
fn slot_of(link: u32) -> Option<EntrySlot> {
    link.checked_sub(1).map(EntrySlot::new)
}

impl Store {
    /// Returns the slots of all entries of a log with a higher version than `version`, in the order of their versions.
    pub fn entries_after(&self, log: LogSlot, version: u64) -> impl Iterator<Item = EntrySlot> + '_ {
        let (_, first) = self.neighbours(log, version);
        self.entries_from(first.map_or(0, link_to))
    }

    /// Returns the slots of the last entry of a log whose version is at most `version`, and of the entry after it.
    #[must_use]
    pub fn neighbours(&self, log: LogSlot, version: u64) -> (Option<EntrySlot>, Option<EntrySlot>) {
        let log = &self.records.logs[log.index()];
        // Search from the end, since most callers ask for one of the last entries.
        let (mut last_up_to, mut first_after) = (log.last, 0);
        while let Some(entry) = self.linked(last_up_to).filter(|entry| entry.version() > version) {
            (last_up_to, first_after) = (entry.previous, last_up_to);
        }
        (slot_of(last_up_to), slot_of(first_after))
    }

    /// Returns the slot of the first entry of a log whose version is higher than `version`.
    #[must_use]
    pub fn first_after(&self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        self.neighbours(log, version).1
    }

    /// Returns the slot of the entry of a log with this version.
    #[must_use]
    pub fn find_version(&self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        self.last_up_to(log, version).filter(|slot| self.get(*slot).version() == version)
    }

    /// Returns the slot of the last entry of a log whose version is at most `version`.
    #[must_use]
    pub fn last_up_to(&self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        self.neighbours(log, version).0
    }

    /// Returns the slot of the entry with the next higher version in the same log.
    #[must_use]
    pub fn next_in_log(&self, slot: EntrySlot) -> Option<EntrySlot> {
        slot_of(self.records.entries[slot.index()].next)
    }

    /// Returns the slots of the entries of a log from the first one that gossip rounds still send to the end of the
    /// log.
    pub fn entries_to_gossip(&self, log: LogSlot) -> impl Iterator<Item = EntrySlot> + '_ {
        self.entries_from(self.records.logs[log.index()].first_to_gossip)
    }

    /// Follows the links from an entry to the end of its log. `link` is a slot plus one, or 0 for no entry.
    fn entries_from(&self, mut link: u32) -> impl Iterator<Item = EntrySlot> + '_ {
        core::iter::from_fn(move || {
            let slot = slot_of(link)?;
            link = self.records.entries[slot.index()].next;
            Some(slot)
        })
    }

    /// Returns the entry to which a link leads. `link` is the slot of the entry plus one, or 0 for no entry.
    fn linked(&self, link: u32) -> Option<&Entry> {
        slot_of(link).map(|slot| &self.records.entries[slot.index()])
    }

    /// Returns the version of the previous entry in the log, or 0 for the first entry.
    #[must_use]
    pub fn previous_version(&self, slot: EntrySlot) -> u64 {
        self.linked(self.records.entries[slot.index()].previous).map_or(0, |entry| entry.version())
    }

    /// Makes gossip rounds send an entry and all later entries of its log again.
    pub fn gossip_from(&mut self, slot: EntrySlot) {
        let entry = self.records.entries[slot.index()];
        debug_assert!(entry.is_held(), "only entries in the log can be sent");
        let log = &mut self.records.logs[entry.log().index()];
        let is_earlier = log.first_to_gossip == 0
            || self.records.entries[log.first_to_gossip as usize - 1].version() > entry.version();
        if is_earlier {
            log.first_to_gossip = link_to(slot);
        }
    }

    /// Advances the first entry that gossip rounds send of a log, for as long as `is_done` accepts that entry.
    pub fn end_gossip_while(&mut self, log: LogSlot, is_done: impl Fn(&Entry) -> bool) {
        let mut first = self.records.logs[log.index()].first_to_gossip;
        while let Some(entry) = self.linked(first).filter(|entry| is_done(entry)) {
            first = entry.next;
        }
        self.records.logs[log.index()].first_to_gossip = first;
    }

    /// Links an entry into its log, in the order of versions. The search begins at the end, where nearly every new
    /// entry belongs.
    pub(super) fn link(&mut self, slot: EntrySlot) {
        let entry = self.records.entries[slot.index()];
        let mut before = self.records.logs[entry.log().index()].last;
        while let Some(other) = self.linked(before).filter(|other| other.version() > entry.version()) {
            before = other.previous;
        }
        debug_assert!(
            self.linked(before).is_none_or(|other| other.version() < entry.version()),
            "no version is used twice"
        );
        let log = &mut self.records.logs[entry.log().index()];
        let after = match before.checked_sub(1) {
            Some(other) => core::mem::replace(&mut self.records.entries[other as usize].next, link_to(slot)),
            None => core::mem::replace(&mut log.first, link_to(slot)),
        };
        match after.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].previous = link_to(slot),
            None => log.last = link_to(slot),
        }
        let entry = &mut self.records.entries[slot.index()];
        (entry.previous, entry.next) = (before, after);
    }

    /// Takes an entry out of its log.
    pub(super) fn unlink(&mut self, slot: EntrySlot) {
        let entry = self.records.entries[slot.index()];
        let (before, after) = (entry.previous, entry.next);
        debug_assert!(self.linked(before).is_none_or(|other| other.next == link_to(slot)));
        debug_assert!(self.linked(after).is_none_or(|other| other.previous == link_to(slot)));
        let log = &mut self.records.logs[entry.log().index()];
        match before.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].next = after,
            None => log.first = after,
        }
        match after.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].previous = before,
            None => log.last = before,
        }
        if log.first_to_gossip == link_to(slot) {
            log.first_to_gossip = after;
        }
    }
}
