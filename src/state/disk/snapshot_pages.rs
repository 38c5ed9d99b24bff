//! Copies the store into the records of a snapshot, and applies these records after a restart. A snapshot is a list of
//! pages, so the disk is a replica like any other, and restoring uses the same code as receiving.
//!
//! The pages of a log are contiguous, and leave out ephemeral entries. A log that changes after it was copied gets
//! further pages, and a copied entry or log that is dropped gets a removal record. So an addition to a snapshot is only
//! its continuation. Floors have separate records, because a floor that rose between two pages would make the
//! receiver fetch the log again.

use zerocopy::IntoBytes;

use super::estimates::Estimates;
use crate::bounded::{EntrySlot, LogSlot};
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::snapshot::{Kind, RECORD_HEAD, RawLog, RawRemoval, close, put};
use crate::state::join::bootstrap::FirstCopy;
use crate::state::spread::receive_pages::{PageResult, is_expired};
use crate::state::store::{Born, Budget, CopiedLog, Log, LogCursor, Stamp, Store};
use crate::state::{MemberRequests, PageAllowance, PageSource, States};
use crate::types::{Instant, NodeId, Span};
use crate::wire::{RawSequence, RawStatePage, StateHead, StatePage, TTL_LEN};

/// A page takes no further entry once it has this many bytes.
pub(crate) const PAGE_BYTES: usize = 8_192;
/// The maximum number of entries that are visited for one page. The count of a section includes its head.
const PAGE_ENTRIES: u8 = u8::MAX - 1;

/// The reason why a page of a snapshot was not applied whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PageFault {
    /// An entry is not what its owner wrote.
    Damaged,
    /// An entry is longer than the store permits.
    TooLong,
    /// There is no slot for an entry or a log.
    NoSlot,
    /// There is no room for a key and its value.
    NoBytes,
}

/// Copies the store into a snapshot, one record at a time.
pub(super) struct Copier<'a> {
    pub store: &'a mut Store,
    pub estimates: &'a Estimates,
    pub now: Instant,
    pub budget: &'a mut Budget,
}

impl Copier<'_> {
    /// Appends at most one record to `out`. Returns `Ok(false)` if the snapshot is up to date, and `Err` with the slot
    /// of a damaged entry. Removals come first, so that restoring never needs more room than the store has.
    pub fn step(&mut self, out: &mut Vec<u8>) -> Result<bool, EntrySlot> {
        self.budget.spend(1);
        let Some(tracker) = &mut self.store.tracker else { return Ok(false) };
        if let Some(removal) = tracker.removals.pop_front() {
            let Stamp { owner, life: generation, version } = removal.write;
            let (owner, generation, key_hash) =
                (owner.as_u64().into(), generation.into(), removal.key_hash.as_u64().into());
            let raw = RawRemoval { owner, generation, version: RawSequence::new(version), key_hash };
            put(out, Kind::Removal, &[raw.as_bytes()]);
            return Ok(true);
        }
        let Some(log) = tracker.current else { return Ok(self.store.choose_log_to_copy()) };
        let mut copied = *tracker.log(log);
        let step = if self.store.has_log(log) { self.copy_log(log, &mut copied, out) } else { Ok(false) };
        let Some(tracker) = &mut self.store.tracker else { return Ok(false) };
        *tracker.log(log) = copied;
        tracker.is_spoiled |= step.is_err();
        if !step? {
            tracker.current = None;
        }
        Ok(true)
    }

    /// Appends the next record of a log. Returns `Ok(false)` if the log is fully copied, and `Err` with the slot of an
    /// entry that a memory error has damaged.
    fn copy_log(&mut self, log: LogSlot, copied: &mut CopiedLog, out: &mut Vec<u8>) -> Result<bool, EntrySlot> {
        let Log { owner, generation, complete, floor, .. } = *self.store.log(log);
        if complete > copied.complete {
            let next = self.next_to_copy(log, copied.complete);
            copied.complete = self.copy_page(log, next, copied.complete, complete, copied, out)?;
            return Ok(true);
        }
        let Some(tracker) = &mut self.store.tracker else { return Ok(false) };
        tracker.is_spoiled |= complete < copied.complete;
        let Some(after_gap) = self.next_after_gap(log, copied.complete) else { return Ok(true) };
        if let Some(slot) = after_gap {
            let version = self.store.get(slot).version();
            self.copy_page(log, Some(slot), version - 1, version, copied, out)?;
            copied.has_gap = true;
            return Ok(true);
        }
        copied.has_gap &= self.store.last_version(log) > complete;
        if floor > copied.floor {
            copied.floor = floor;
            let (owner, generation, floor) = (owner.as_u64().into(), generation.into(), RawSequence::new(floor));
            let raw = RawLog { owner, generation, floor, partial: 0, lost: 0 };
            put(out, Kind::Log, &[raw.as_bytes()]);
        }
        Ok(false)
    }

    /// Returns the first entry of a log after a version. Uses a cursor, since a search for each page would be
    /// quadratic.
    fn next_to_copy(&self, log: LogSlot, after: u64) -> Option<EntrySlot> {
        match self.store.tracker.as_ref().and_then(|tracker| tracker.cursor) {
            Some(slot) if self.store.holds_at(slot, log, after) => self.store.next_in_log(slot),
            Some(_) | None => self.store.first_after(log, after),
        }
    }

    /// Returns the next durable entry after the version `complete` that the copy lacks, if there is one. Returns `None`
    /// if the budget is spent.
    fn next_after_gap(&mut self, log: LogSlot, complete: u64) -> Option<Option<EntrySlot>> {
        let (store, tracker) = (&*self.store, self.store.tracker.as_ref()?);
        let mut cursor = tracker.after_gap.unwrap_or_else(|| LogCursor::new(store, log, complete));
        let found = loop {
            match cursor.next(store) {
                Some(slot) if store.get(slot).is_ephemeral() || tracker.is_copied(slot) => {}
                found => break Some(found),
            }
            if !self.budget.take(1) {
                break None;
            }
        };
        self.store.tracker.as_mut()?.after_gap = Some(cursor);
        found
    }

    /// Appends a page with the durable entries of a log after the version `base`, of which `next` is the first one.
    /// Returns the version with which the page ends, which is at most `last`.
    fn copy_page(
        &mut self,
        log: LogSlot,
        mut next: Option<EntrySlot>,
        base: u64,
        last: u64,
        copied: &mut CopiedLog,
        out: &mut Vec<u8>,
    ) -> Result<u64, EntrySlot> {
        const HEAD: usize = size_of::<RawStatePage>();
        let &Log { owner, generation, .. } = self.store.log(log);
        let mut head = StateHead { owner, life: generation, base, upto: last, floor: 0, beyond: 0 };
        let begin = out.len();
        put(out, Kind::Page, &[&[0; 1 + HEAD]]);
        let (mut before, mut count, mut checks, mut visited, mut cursor) = (base, 1, 0_u64, 0, None);
        while let Some(slot) = next {
            if !self.store.is_intact(slot) {
                return Err(slot);
            }
            let mut entry = self.store.wire_entry(self.now, slot);
            if entry.draft.version > last {
                break;
            }
            let is_full = visited == PAGE_ENTRIES || out.len() - begin >= PAGE_BYTES;
            if is_full && let Some(end) = cursor {
                head.upto = self.store.get(end).version();
                break;
            }
            if entry.draft.nature.durable {
                // Cap the age below the time to live. An overdue entry must be restored, because its expiry also drops
                // the writes that it has overwritten. An entry that seems expired has done so, and must not be shown again.
                if !self.estimates.seems_expired(slot) {
                    entry.age_ms = entry.age_ms.map(|age| age.min(entry.draft.ttl_ms.wrapping_sub(1)));
                }
                out.extend_from_slice(&entry.page_front(&StateHead { base: before, ..head })[HEAD..]);
                out.extend_from_slice(entry.draft.key);
                out.extend_from_slice(entry.draft.value);
                (before, count, checks) = (entry.draft.version, count + 1, checks.wrapping_add(entry.draft.check));
                if let Some(tracker) = &mut self.store.tracker {
                    tracker.set_copied(slot, true);
                }
            }
            (visited, cursor, next) = (visited + 1, Some(slot), self.store.next_in_log(slot));
        }
        self.budget.spend(u32::from(visited) * Budget::SEARCH);
        out[begin + RECORD_HEAD] = count;
        out[begin + RECORD_HEAD + 1..][..HEAD].copy_from_slice(head.with_checks(checks).as_bytes());
        close(out, begin);
        copied.has_page = true;
        if let Some(tracker) = &mut self.store.tracker {
            tracker.cursor = cursor;
        }
        Ok(head.upto)
    }
}

impl States {
    /// Prepares for the pages of a snapshot.
    pub(crate) fn begin_restore(&mut self, cx: &mut Context) {
        self.first_copy = FirstCopy::Restoring;
        self.estimates.note_source();
        // No member can be asked for the versions in a gap.
        self.gaps.pause_until(cx.now() + Span::nanos(1));
        self.folds.dropped.has_past = true;
    }

    /// Applies a page of a snapshot like one that a member has sent.
    pub(crate) fn restore_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        page: &StatePage<'_>,
    ) -> Result<(), PageFault> {
        // The bytes for a time to live are also available to an entry without one.
        let len_max = TTL_LEN + Store::entry_len_max(&cx.params.limits);
        if page.drafts().any(|draft| draft.text_len() > len_max) {
            return Err(PageFault::TooLong);
        }
        let sender = Sender { addr: members.table.addr(LOCAL_SLOT), id: cx.me.id, boot: cx.me.boot, slot: None };
        let StateHead { owner, life: generation, .. } = page.head();
        self.page_allowance = PageAllowance::FULL;
        let result = self.on_state_page(cx, members, PageSource::new(members, sender, Span::ZERO), page);
        if let Some(log) = self.store.find_log(owner, generation).filter(|log| self.store.log(*log).is_ephemeral()) {
            self.store.log_mut(log).is_old = true;
        }
        self.continue_visible_jobs(cx, members, &mut Budget::new(u32::MAX));
        match result {
            PageResult::Done => Ok(()),
            PageResult::Damaged => Err(PageFault::Damaged),
            PageResult::NoRoom if self.store.is_full() || self.store.find_log(owner, generation).is_none() => {
                Err(PageFault::NoSlot)
            }
            PageResult::NoRoom => Err(PageFault::NoBytes),
        }
    }

    /// Applies the floor of a log.
    pub(crate) fn restore_log(&mut self, raw: &RawLog) {
        if let Some(log) = self.store.find_log(NodeId::from_u64(raw.owner.get()), raw.generation.get()) {
            let record = self.store.log_mut(log);
            record.floor = record.floor.max(raw.floor.get());
        }
    }

    /// Drops an entry or a log that was gone before the snapshot or an addition ended.
    pub(crate) fn restore_removal(&mut self, cx: &mut Context, raw: &RawRemoval) {
        let write =
            Stamp { owner: NodeId::from_u64(raw.owner.get()), life: raw.generation.get(), version: raw.version.get() };
        if write.version == 0 {
            let is_empty = |log: &LogSlot| self.store.log(*log).is_vacant();
            if let Some(log) = self.store.find_log(write.owner, write.life).filter(is_empty) {
                self.release_log(log);
            }
        } else if let Some(slot) = self.store.find_write(NodeId::from_u64(raw.key_hash.get()), write) {
            self.emit_changed(cx, slot, true);
            self.drop_entry(cx.now(), slot);
        }
    }

    /// Adds the downtime `down` to the ages of a page's restored entries, and makes their deadlines due.
    pub(crate) fn age_page(&mut self, cx: &mut Context, page: &StatePage<'_>, down: Span) {
        let StateHead { owner, life: generation, .. } = page.head();
        for entry in page.unchecked_entries() {
            let Some(age_ms) = entry.age_ms else { continue };
            let write = Stamp { owner, life: generation, version: entry.draft.version };
            let Some(slot) = self.store.find_write(entry.draft.key_hash(owner), write) else { continue };
            let age = Span::millis(u64::from(age_ms).saturating_add(down.as_millis()));
            self.store.set_born(slot, Born::ago(cx.now(), age));
            // An entry after a gap keeps its deadline, until which a member may supply the missing versions.
            if !self.store.is_after_gap(cx.me.id, slot) || is_expired(cx, &entry.draft, age) {
                self.deadlines.set(cx.now(), slot, cx.now());
            }
        }
    }

    /// Ends the restoring of a snapshot.
    pub(crate) fn end_restore(&mut self, cx: &mut Context) {
        cx.disarm(Timer::Gossip);
        self.jobs.arm(cx, self.deadlines.first());
        self.requests = MemberRequests::default();
        self.gaps.pause_until(cx.now());
        self.first_copy = if self.store.len() > 0 { FirstCopy::Restored } else { FirstCopy::Idle };
    }
}
