//! Measures how much of a log fits into a [page](crate::state), and counts how often its entries were sent.

use super::{EntryStage, Log, LogKind, MAYBE_REMOVED, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::types::Instant;
use crate::wire::{RawStatePage, SECTION_HEADER, StateEntry, Writer};

/// The maximum number of entries in a page. A page is a section of a datagram. Each section counts its records in one
/// byte, and the head of the page is one of the records.
pub const ENTRIES_MAX: usize = u8::MAX as usize - 1;

/// The number of bytes that a page takes in a datagram before its first entry.
pub const STATE_PAGE_HEAD: usize = SECTION_HEADER + size_of::<RawStatePage>();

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
    /// `docs/rules.md`). `at_base` is the slot of the entry with the version `base`, if the caller knows it.
    pub(crate) fn page_extent(
        &self,
        now: Instant,
        log: LogSlot,
        (base, upto): (u64, u64),
        at_base: Option<EntrySlot>,
        room: usize,
    ) -> PageExtent {
        let (mut left, mut before) = (room, base);
        let &Log { owner, generation, .. } = self.log(log);
        let is_there = |slot: &EntrySlot| {
            self.try_get(*slot).is_some_and(|entry| entry.is_held() && entry.write_id() == (log, base))
        };
        let (in_front, first) = match at_base.filter(is_there) {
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
