//! Links the entries of each log in version order, tracks the first entry that gossip rounds still have to send, and
//! measures how many entries fit into a [page](crate::state).
//!
//! The entries in one of eight slots are *signposts*, which a tree keeps in the order of log and version. A search for
//! a version follows the links from the next signpost, so it takes eight steps on average in a log of any length. One
//! search in a thousand takes fifty, so callers that search for a version repeatedly set the bookmark first.

use super::entry::Entry;
use super::{EntryStage, Log, LogKind, MAYBE_REMOVED, Store};
use crate::bounded::{EntrySlot, LogSlot, scatter};
use crate::types::Instant;
use crate::wire::{RawStatePage, SECTION_HEADER, StateEntry, Writer};

/// One of each group of this many adjacent slots has a signpost.
const SLOTS_PER_SIGNPOST: u32 = 8;
/// A search tries this many entries at the end of a log before it looks for a signpost.
const LAST_TRIED: u32 = 4;

/// The maximum number of entries in a page. A page is a section of a datagram. Each section counts its records in one
/// byte, and the head of the page is one of the records.
pub const ENTRIES_MAX: usize = u8::MAX as usize - 1;

/// The number of bytes that a page takes in a datagram before its first entry.
pub const STATE_PAGE_HEAD: usize = SECTION_HEADER + size_of::<RawStatePage>();

/// Returns the number of signposts for this many slots.
pub(super) const fn signposts_for(slots: usize) -> usize {
    slots.div_ceil(SLOTS_PER_SIGNPOST as usize)
}

/// Returns the slot of a signpost. It varies from group to group, since logs may take the slots in turn.
const fn slot_of_signpost(signpost: u32) -> EntrySlot {
    EntrySlot::new(signpost * SLOTS_PER_SIGNPOST + scatter(signpost) % SLOTS_PER_SIGNPOST)
}

/// Returns the number of the signpost in a slot, if it has one.
fn signpost_in(slot: EntrySlot) -> Option<u32> {
    Some(slot.number() / SLOTS_PER_SIGNPOST).filter(|signpost| slot_of_signpost(*signpost) == slot)
}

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
        let record = &self.records.logs[log.index()];
        // Most callers ask for one of the last entries.
        let (mut last_up_to, mut first_after, mut steps) = (record.last, 0, 0);
        while let Some(entry) = self.linked(last_up_to).filter(|entry| entry.version() > version) {
            (last_up_to, first_after, steps) = (entry.previous, last_up_to, steps + 1);
            if steps != LAST_TRIED {
                continue;
            }
            if self.linked(record.first).is_some_and(|first| first.version() > version) {
                return (None, slot_of(record.first));
            }
            if let Some(nearby) = self.beside_bookmark(log, version) {
                (last_up_to, first_after) = nearby;
            } else if let Some(signpost) = self.signpost_after(log, version) {
                (last_up_to, first_after) = (self.get(signpost).previous, link_to(signpost));
            }
        }
        self.touch(steps.into());
        (slot_of(last_up_to), slot_of(first_after))
    }

    /// Returns the links to the [neighbours](Store::neighbours) of a version, if they are at most one entry from the bookmark.
    /// The entries of a page follow each other, so they usually are.
    fn beside_bookmark(&self, log: LogSlot, version: u64) -> Option<(u32, u32)> {
        let marked = self.linked(self.bookmark).filter(|entry| entry.log() == log)?;
        if marked.version() > version {
            return (self.linked(marked.previous)?.version() <= version).then_some((marked.previous, self.bookmark));
        }
        let next = self.linked(marked.next)?;
        if next.version() > version {
            return Some((self.bookmark, marked.next));
        }
        (self.linked(next.next)?.version() > version).then_some((marked.next, next.next))
    }

    /// Returns the slot of the first signpost of a log whose version is higher than `version`.
    fn signpost_after(&self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        let is_before = |signpost| self.get(slot_of_signpost(signpost)).write_id() <= (log, version);
        self.signposts.partition_point(is_before).map(slot_of_signpost).filter(|slot| self.get(*slot).log() == log)
    }

    /// Returns the slots of the entries of a log from the one in `last` back to the first.
    pub fn entries_back_from(&self, last: Option<EntrySlot>) -> impl Iterator<Item = EntrySlot> + '_ {
        core::iter::successors(last, |slot| {
            self.touch(1);
            slot_of(self.get(*slot).previous)
        })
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

    /// Like [`Store::find_version`]. Makes the next search cheap if it is for a nearby version.
    #[must_use]
    pub fn go_to_version(&mut self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        let slot = self.last_up_to(log, version)?;
        self.bookmark = link_to(slot);
        (self.get(slot).version() == version).then_some(slot)
    }

    /// Returns the slot of the last entry of a log whose version is at most `version`.
    #[must_use]
    pub fn last_up_to(&self, log: LogSlot, version: u64) -> Option<EntrySlot> {
        self.neighbours(log, version).0
    }

    /// Returns the slot of the entry with the next higher version in the same log.
    #[must_use]
    pub fn next_in_log(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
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
            self.touch(1);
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

    /// Advances the first entry that gossip rounds send of a log, for as long as `is_done` accepts that entry. If these
    /// are more than a page, it skips to the last page of the log. Gossip rounds send no more than that anyway. Returns
    /// the number of entries that it has looked at.
    pub fn end_gossip_while(&mut self, log: LogSlot, is_done: impl Fn(&Entry) -> bool) -> u64 {
        let mut count = 0;
        let mut first_left = |from: Option<EntrySlot>| {
            let mut slots = self.entries_from(from.map_or(0, link_to)).enumerate().inspect(|_| count += 1);
            slots.find(|(nth, slot)| *nth == ENTRIES_MAX || !is_done(self.get(*slot)))
        };
        let first = match first_left(slot_of(self.log(log).first_to_gossip)) {
            Some((ENTRIES_MAX, reached)) => {
                let last_page = self.entries_back_from(slot_of(self.log(log).last)).take(ENTRIES_MAX);
                first_left(last_page.take_while(|slot| self.get(*slot).next != link_to(reached)).last())
            }
            found => found,
        };
        self.records.logs[log.index()].first_to_gossip = first.map_or(0, |(_, slot)| link_to(slot));
        count
    }

    /// Makes gossip rounds skip the entries of a log up to a version.
    pub fn end_gossip_upto(&mut self, log: LogSlot, version: u64) {
        if self.linked(self.log(log).first_to_gossip).is_some_and(|first| first.version() <= version) {
            self.records.logs[log.index()].first_to_gossip = self.first_after(log, version).map_or(0, link_to);
        }
    }

    /// Links an entry into its log, in the order of versions.
    pub(super) fn link(&mut self, slot: EntrySlot) {
        let entry = self.records.entries[slot.index()];
        let before = self.last_up_to(entry.log(), entry.version()).map_or(0, link_to);
        self.touch(1);
        if let Some(signpost) = signpost_in(slot) {
            let entries = &self.records.entries;
            self.signposts
                .insert(signpost, |other| entries[slot_of_signpost(other).index()].write_id() < entry.write_id());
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
        self.bookmark = link_to(slot);
    }

    /// Takes an entry out of its log.
    pub(super) fn unlink(&mut self, slot: EntrySlot) {
        let entry = self.records.entries[slot.index()];
        let (before, after) = (entry.previous, entry.next);
        if self.bookmark == link_to(slot) {
            self.bookmark = 0;
        }
        if let Some(signpost) = signpost_in(slot) {
            self.signposts.remove(signpost);
        }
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

/// The part of a log that fits into a page.
#[derive(Clone, Copy, Debug)]
pub struct PageExtent {
    /// The slot of the first entry of the page.
    pub first: Option<EntrySlot>,
    /// The last version that the page covers. Nothing fits if this is the version after which the page begins.
    pub upto: u64,
    /// The slot of an entry that a memory error has damaged. The page ends before it.
    pub corrupt: Option<EntrySlot>,
}

impl Store {
    /// Returns an entry in its wire form. The age is left out if the entry has [settled](crate::state) and never
    /// expires, unless a [fold](crate::state::checkpoints) needs it: a leader may have joined after the write.
    pub fn wire_entry(&self, now: Instant, slot: EntrySlot) -> StateEntry<'_> {
        let entry = self.get(slot);
        let lasting = entry.stage() == EntryStage::Settled && !entry.has_ttl() && !entry.is_tombstone();
        let kind = self.log(entry.log()).id().kind();
        let dates_log = kind == LogKind::Totals || kind == LogKind::Values && !entry.is_shared();
        let age_ms =
            (!lasting || dates_log).then(|| u32::try_from(entry.born.age(now).as_millis()).unwrap_or(u32::MAX));
        StateEntry { draft: self.draft(slot), age_ms }
    }

    /// Returns how far the entries of a log after the version `base` and up to `upto` fit into `room` bytes. No version
    /// in this range may be missing here, because receivers drop the entries that a page does not have (rule R13 in
    /// `CONTRIBUTING.md`). `at_base` is the slot of the entry with the version `base`, if the caller knows it.
    pub(crate) fn page_extent(
        &self,
        now: Instant,
        log: LogSlot,
        base: u64,
        upto: u64,
        at_base: Option<EntrySlot>,
        room: usize,
    ) -> PageExtent {
        let (mut left, mut before) = (room, base);
        let &Log { owner, generation, .. } = self.log(log);
        let (in_front, first) = match at_base.filter(|slot| self.holds_at(*slot, log, base)) {
            Some(at_base) => (Some(at_base), self.next_in_log(at_base)),
            None => self.neighbours(log, base),
        };
        // The first entry of the page was found as the successor of the entry in front of it. If a memory error has
        // changed the version of the entry in front, the page would lack some entries. So check that entry too.
        let in_front = in_front.filter(|slot| !self.draft(*slot).is_whole(owner, generation));
        if in_front.is_some() {
            return PageExtent { first, upto: base, corrupt: in_front };
        }
        let mut next = first;
        for nth in 0.. {
            let Some(slot) = next else { break };
            let entry = self.wire_entry(now, slot);
            if !entry.draft.is_whole(owner, generation) {
                return PageExtent { first, upto: before, corrupt: Some(slot) };
            }
            if entry.draft.version > upto {
                break;
            }
            let len = entry.wire_len(before);
            if len > left || nth == ENTRIES_MAX {
                return PageExtent { first, upto: before, corrupt: None };
            }
            (left, before, next) = (left - len, entry.draft.version, self.next_in_log(slot));
        }
        PageExtent { first, upto, corrupt: None }
    }

    /// If a page stays empty because its first entry does not fit, records in the writer how long a datagram with only
    /// this entry would be. Returns whether that is longer than any datagram to this receiver.
    pub fn note_unfitting_entry(&self, now: Instant, writer: &mut Writer<'_>, base: u64, extent: &PageExtent) -> bool {
        let len = |slot| STATE_PAGE_HEAD + self.wire_entry(now, slot).wire_len(base);
        extent.upto <= base
            && extent.corrupt.is_none()
            && extent.first.is_some_and(|slot| writer.note_entry_left_out(len(slot)))
    }

    /// Returns the first slot of the longest suffix that fits into `room` bytes, among the entries from the slot `from`
    /// up to the version `upto`. The last entry is always included, even if it does not fit.
    pub fn first_of_last_that_fit(
        &self,
        now: Instant,
        from: Option<EntrySlot>,
        upto: u64,
        room: usize,
    ) -> Option<EntrySlot> {
        let (from, mut total) = (from?, 0);
        let (log, lowest) = self.get(from).write_id();
        let fits = |slot: &EntrySlot| {
            let is_last = total == 0;
            total += self.wire_entry(now, *slot).wire_len(self.previous_version(*slot));
            self.get(*slot).version() >= lowest && (is_last || total <= room)
        };
        self.entries_back_from(self.last_up_to(log, upto)).take_while(fits).last().or(Some(from))
    }

    /// Counts one more transmission for each entry after the version `base` and up to `upto`, but for no more than a
    /// page can have. Returns the number of these entries.
    pub fn count_sends(&mut self, log: LogSlot, base: u64, upto: u64) -> u64 {
        let mut entries = 0;
        let mut next = self.first_after(log, base);
        while let Some(slot) = next {
            next = self.next_in_log(slot);
            let entry = self.get_mut(slot);
            if entry.version() > upto || entries == ENTRIES_MAX as u64 {
                break;
            }
            if entry.sends < MAYBE_REMOVED - 1 {
                entry.sends += 1;
            }
            entries += 1;
        }
        entries
    }
}
