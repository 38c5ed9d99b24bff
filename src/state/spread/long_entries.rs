//! Fragments and reassembles entries that are too long for one datagram.
//!
//! A long entry has a [page](crate::state) of its own. The page is split into *chunks* of a fixed length, and each
//! datagram carries a *piece* (fragment) of one or more chunks. Gossip sends only the first piece, which makes the
//! receiver fetch the version like any other missing one. If pieces are lost, the receiver keeps its chunks and asks
//! again.

use super::receive_pages::{PageResult, PageSource, is_own_present_log, is_plausible_page};
use crate::bounded::{EntrySlot, LogSlot, MemberSlot, boxed_slice};
use crate::config::Limits;
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::state::States;
use crate::state::messages::state_piece::{CHUNK, StatePiece};
use crate::state::repair::missing_versions::Gaps;
use crate::state::repair::sync::answer_timeout;
use crate::state::store::{LogId, Store};
use crate::types::Instant;
use crate::wire::{RawStatePage, STATE_ENTRY_MAX, StateHead, StatePage, Writer};

/// The maximum length of the key and the value of an entry together, in bytes.
pub(crate) const TEXT_LEN_MAX: usize = u16::MAX as usize - size_of::<RawStatePage>() - STATE_ENTRY_MAX;

/// Identifies a page: the versions of a log after `base` and up to `upto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PageId {
    log: LogId,
    base: u64,
    upto: u64,
}

impl PageId {
    const fn of(piece: &StatePiece<'_>) -> Self {
        let ((owner, generation), (base, upto)) = (piece.log(), piece.versions());
        Self { log: LogId { owner, generation }, base, upto }
    }

    /// Whether its entry is still missing. Nobody sends the rest of an entry that was overwritten meanwhile.
    fn is_needed(self, store: &Store, gaps: &mut Gaps) -> bool {
        let log = store.find_log(self.log.owner, self.log.generation);
        log.is_some_and(|log| gaps.needs_long_page(store.log(log), self.upto - 1, self.upto))
    }
}

/// The reassembly buffer for a long page. Only one page is reassembled at a time.
#[derive(Debug)]
pub(crate) struct Assembly {
    /// `None` if the buffer is unused.
    page_id: Option<PageId>,
    /// The length of the whole page in bytes.
    page_len: usize,
    /// The chunks of the page that have arrived. Bit n stands for chunk n.
    arrived: u64,
    /// The time at which the last new chunk arrived.
    active_at: Instant,
    /// The time at which the first chunk arrived, which has the age of the entry.
    age_at: Instant,
    /// The bytes of the page, as far as they have arrived.
    page: Box<[u8]>,
}

/// Returns the length in bytes of the longest page with a single entry.
const fn page_len_max(limits: &Limits) -> usize {
    let page = Store::entry_len_max(limits) + size_of::<RawStatePage>() + STATE_ENTRY_MAX;
    if page < u16::MAX as usize { page } else { u16::MAX as usize }
}

impl Assembly {
    pub fn new(limits: &Limits, now: Instant) -> Self {
        Self {
            page_id: None,
            page_len: 0,
            arrived: 0,
            active_at: now,
            age_at: now,
            page: boxed_slice(page_len_max(limits), 0),
        }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        page_len_max(limits)
    }

    /// Adds the chunks of a piece. If the piece belongs to another page than the chunks that arrived before, those
    /// chunks are discarded. Returns whether any chunk of the piece is new.
    fn add(&mut self, now: Instant, piece: &StatePiece<'_>) -> bool {
        let page_id = Some(PageId::of(piece));
        if self.page_id != page_id || self.page_len != piece.whole() {
            (self.page_id, self.page_len, self.arrived) = (page_id, piece.whole(), 0);
        }
        let (first, chunks) = piece.chunks();
        let new = (0..chunks.len().div_ceil(CHUNK)).fold(0, |bits, nth| bits | 1 << (first + nth));
        let is_new = new & !self.arrived != 0;
        if is_new {
            let begin = first * CHUNK;
            self.page[begin..begin + chunks.len()].copy_from_slice(chunks);
            (self.arrived, self.active_at) = (self.arrived | new, now);
            if first == 0 {
                self.age_at = now;
            }
        }
        is_new
    }

    fn is_complete(&self) -> bool {
        self.page_id.is_some() && self.arrived.count_ones() as usize == self.page_len.div_ceil(CHUNK)
    }
}

impl States {
    /// Writes one piece of the long entry in `slot`: as many of its chunks as fit into the datagram, from the chunk
    /// `first` on. The page of the entry begins after the version `base`. Returns the number of chunks written, and
    /// whether the last chunk of the page is among them.
    pub(crate) fn write_piece(
        &self,
        now: Instant,
        writer: &mut Writer<'_>,
        slot: EntrySlot,
        base: u64,
        first: u8,
    ) -> (u8, bool) {
        let record = self.store.log(self.store.get(slot).log());
        let entry = self.store.wire_entry(now, slot);
        let upto = entry.draft.version;
        debug_assert!(self.gaps.has_all_between(record, base, upto), "receivers drop what a page omits");
        let head = StateHead {
            owner: record.owner,
            life: record.generation,
            base,
            upto,
            floor: record.floor.min(record.complete).min(upto),
            // The head must not change between the pieces.
            beyond: (record.complete > upto).into(),
        };
        let front = entry.page_front(&head);
        let parts = [&front[..], entry.draft.key, entry.draft.value];
        let whole = parts.iter().map(|part| part.len()).sum::<usize>();
        let written = StatePiece::write(writer, &head, first, &parts);
        (written, usize::from(first + written) * CHUNK >= whole)
    }

    /// Handles a fragment of a long page. Applies the page if it is complete, and otherwise requests the rest.
    pub(crate) fn on_state_piece(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        piece: &StatePiece<'_>,
    ) -> PageResult {
        let (now, page_id @ PageId { log: id, base, upto }) = (cx.now(), PageId::of(piece));
        if !cx.is_member() || sender.slot.is_none() {
            return PageResult::Done;
        }
        self.on_page_from(cx, members, sender.slot);
        let log = match self.log_of_piece(cx, members, sender, piece) {
            Ok(log) => log,
            Err(result) => return result,
        };
        self.scans.pass_long_entry(cx, sender, id, base..upto);
        if !self.gaps.needs_long_page(self.store.log(log), base, upto) {
            cx.counters.state_known += 1;
            return PageResult::Done;
        }
        self.fetching.note_missing_piece();
        let complete = self.store.log(log).complete;
        if piece.whole() > self.assembly.page.len() {
            cx.counters.state_refused += 1;
            self.gaps.give_up(id, now + members.settle_time());
            return PageResult::NoRoom;
        }
        let other = self.assembly.page_id.filter(|other| *other != page_id);
        let is_other = other.is_some_and(|other| other.is_needed(&self.store, &mut self.gaps));
        if is_other
            && now.since(self.assembly.active_at)
                < answer_timeout(cx, members, sender.slot.unwrap_or(MemberSlot::FIRST))
        {
            // The reassembly buffer is busy with another page, so request this one later.
            self.gaps.add_before_page(now, sender, id, complete, upto);
            return PageResult::Done;
        }
        if self.assembly.add(now, piece) {
            self.gaps.note_chunk(id);
        }
        if !self.assembly.is_complete() {
            self.gaps.add_before_page(now, sender, id, complete, upto);
            return PageResult::Done;
        }
        // Move the buffer out of `self`, because applying the page borrows `self` mutably.
        let page = core::mem::take(&mut self.assembly.page);
        let whole = StatePage::of_one_entry(&page[..self.assembly.page_len]);
        cx.counters.state_corrupt += u64::from(whole.is_none());
        let source = PageSource::new(members, sender, now.since(self.assembly.age_at));
        let result = whole.map_or(PageResult::Damaged, |whole| self.on_state_page(cx, members, source, &whole));
        (self.assembly.page, self.assembly.page_id) = (page, None);
        let gaps = &mut self.gaps;
        let requested =
            gaps.find(id.owner, id.generation).filter(|index| sender.slot == Some(gaps.get(*index).supplier));
        if requested.is_some_and(|index| gaps.is_any_missing(index, base, upto)) {
            // The page has not filled its gap, for instance because its sender has dropped ephemeral entries. Each new
            // chunk counts as progress, so the limit on fruitless requests would never be reached.
            self.gaps.give_up(id, now + members.settle_time());
        }
        result
    }

    /// Finds or adds the log for a fragment of a long entry. Returns the result instead if the fragment ends here.
    fn log_of_piece(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        piece: &StatePiece<'_>,
    ) -> Result<LogSlot, PageResult> {
        let PageId { log: id @ LogId { owner, generation }, upto, .. } = PageId::of(piece);
        let held = self.store.find_log(owner, generation);
        if is_own_present_log(cx, members, owner, generation) {
            let is_unwritten = self.note_unwritten(cx, members, sender, generation, upto);
            return if is_unwritten { Err(PageResult::Done) } else { held.ok_or(PageResult::Done) };
        }
        if !is_plausible_page(&self.store, cx, members, held, id, upto) {
            return Err(PageResult::Done);
        }
        held.map_or_else(|| self.log_for_page(cx, members, id), Ok)
    }
}
