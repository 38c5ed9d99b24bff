//! Links the entries of each log in version order, and tracks the first entry that gossip rounds still have to send.

use super::Store;
use super::entry::Entry;

impl Store {
    /// Returns the slots of all entries of a log with a higher version than `version`, in the order of their versions.
    pub fn entries_after(&self, log: u32, version: u64) -> impl Iterator<Item = u32> + '_ {
        let (_, first) = self.neighbours(log, version);
        self.entries_from(first.map_or(0, |slot| slot + 1))
    }

    /// Returns the slots of the last entry of a log whose version is at most `version`, and of the entry after it.
    #[must_use]
    pub fn neighbours(&self, log: u32, version: u64) -> (Option<u32>, Option<u32>) {
        let log = &self.records.logs[log as usize];
        // Search from the end, since most callers ask for one of the last entries.
        let (mut last_up_to, mut first_after) = (log.last, 0);
        while let Some(entry) = self.linked(last_up_to).filter(|entry| entry.version() > version) {
            (last_up_to, first_after) = (entry.previous, last_up_to);
        }
        (last_up_to.checked_sub(1), first_after.checked_sub(1))
    }

    /// Returns the slot of the first entry of a log whose version is higher than `version`.
    #[must_use]
    pub fn first_after(&self, log: u32, version: u64) -> Option<u32> {
        self.neighbours(log, version).1
    }

    /// Returns the slot of the entry of a log with this version.
    #[must_use]
    pub fn find_version(&self, log: u32, version: u64) -> Option<u32> {
        self.last_up_to(log, version).filter(|slot| self.get(*slot).version() == version)
    }

    /// Returns the slot of the last entry of a log whose version is at most `version`.
    #[must_use]
    pub fn last_up_to(&self, log: u32, version: u64) -> Option<u32> {
        self.neighbours(log, version).0
    }

    /// Returns the slot of the entry with the next higher version in the same log.
    #[must_use]
    pub fn next_in_log(&self, slot: u32) -> Option<u32> {
        self.records.entries[slot as usize].next.checked_sub(1)
    }

    /// Returns the slots of the entries of a log from the first one that gossip rounds still send to the end of the
    /// log.
    pub fn entries_to_gossip(&self, log: u32) -> impl Iterator<Item = u32> + '_ {
        self.entries_from(self.records.logs[log as usize].first_to_gossip)
    }

    /// Follows the links from an entry to the end of its log. `link` is a slot plus one, or 0 for no entry.
    fn entries_from(&self, mut link: u32) -> impl Iterator<Item = u32> + '_ {
        core::iter::from_fn(move || {
            let slot = link.checked_sub(1)?;
            link = self.records.entries[slot as usize].next;
            Some(slot)
        })
    }

    /// Returns the entry to which a link leads. `link` is the slot of the entry plus one, or 0 for no entry.
    fn linked(&self, link: u32) -> Option<&Entry> {
        link.checked_sub(1).map(|slot| &self.records.entries[slot as usize])
    }

    /// Returns the version of the previous entry in the log, or 0 for the first entry.
    #[must_use]
    pub fn previous_version(&self, slot: u32) -> u64 {
        self.linked(self.records.entries[slot as usize].previous).map_or(0, |entry| entry.version())
    }

    /// Makes gossip rounds send an entry and all later entries of its log again.
    pub fn gossip_from(&mut self, slot: u32) {
        let entry = self.records.entries[slot as usize];
        debug_assert!(entry.is_held(), "only entries in the log can be sent");
        let log = &mut self.records.logs[entry.log() as usize];
        let is_earlier = log.first_to_gossip == 0
            || self.records.entries[log.first_to_gossip as usize - 1].version() > entry.version();
        if is_earlier {
            log.first_to_gossip = slot + 1;
        }
    }

    /// Advances the first entry that gossip rounds send of a log, for as long as `is_done` accepts that entry.
    pub fn end_gossip_while(&mut self, log: u32, is_done: impl Fn(&Entry) -> bool) {
        let mut first = self.records.logs[log as usize].first_to_gossip;
        while let Some(entry) = self.linked(first).filter(|entry| is_done(entry)) {
            first = entry.next;
        }
        self.records.logs[log as usize].first_to_gossip = first;
    }

    /// Links an entry into its log, in the order of versions. The search begins at the end, where nearly every new
    /// entry belongs.
    pub(super) fn link(&mut self, slot: u32) {
        let entry = self.records.entries[slot as usize];
        let mut before = self.records.logs[entry.log() as usize].last;
        while let Some(other) = self.linked(before).filter(|other| other.version() > entry.version()) {
            before = other.previous;
        }
        debug_assert!(
            self.linked(before).is_none_or(|other| other.version() < entry.version()),
            "no version is used twice"
        );
        let log = &mut self.records.logs[entry.log() as usize];
        let after = match before.checked_sub(1) {
            Some(other) => core::mem::replace(&mut self.records.entries[other as usize].next, slot + 1),
            None => core::mem::replace(&mut log.first, slot + 1),
        };
        match after.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].previous = slot + 1,
            None => log.last = slot + 1,
        }
        let entry = &mut self.records.entries[slot as usize];
        (entry.previous, entry.next) = (before, after);
    }

    /// Takes an entry out of its log.
    pub(super) fn unlink(&mut self, slot: u32) {
        let entry = self.records.entries[slot as usize];
        let (before, after) = (entry.previous, entry.next);
        debug_assert!(self.linked(before).is_none_or(|other| other.next == slot + 1));
        debug_assert!(self.linked(after).is_none_or(|other| other.previous == slot + 1));
        let log = &mut self.records.logs[entry.log() as usize];
        match before.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].next = after,
            None => log.first = after,
        }
        match after.checked_sub(1) {
            Some(other) => self.records.entries[other as usize].previous = before,
            None => log.last = before,
        }
        if log.first_to_gossip == slot + 1 {
            log.first_to_gossip = after;
        }
    }
}
