//! Sends the pages that members have requested, as fast as they can receive them and as the limits on datagrams and
//! bytes permit.
//!
//! The receiver sets the pace: it says how many datagrams it can take, and asks again once it has them. So a slow or
//! lossy member is sent less. The answers are not queued in the outbox. The next one is written only when the outbox is
//! empty, so urgent messages overtake all requested pages.
//!
//! This file also writes the pages that a peer lacks according to a listing or a survey, and one-shot requests for
//! entries. Most missing versions are instead requested by `fetch`, which retries.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::digests::logs_alike;
use super::sync::GRAIN_PART;
use crate::bounded::{EntrySlot, LogSlot, MemberSlot};
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::messages::state_fetch::{StateFetch, StateRange};
use crate::state::store::{EntryStage, LogId, STATE_PAGE_HEAD, Store};
use crate::state::{States, push_answer};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use crate::wire::{Kind, LogDigest, RawSequence, RawStateWant, StatePoint, StateWant, Writer};

/// The maximum number of members that are served at once. Further members get no answer, and send their requests to
/// another member.
const TRANSFERS_MAX: usize = 16;
/// The maximum number of ranges of versions in one request: as many as fit into a datagram of 1,200 bytes.
const RANGES_MAX: usize = 47;
/// The maximum number of datagrams in answer to one request. At the default size, they fill two thirds of a socket's
/// default buffer.
pub(super) const WINDOW_MAX: u8 = 64;
/// The number of datagrams in answer to state-wants: requests for everything after a version, which do not say how many
/// datagrams the sender can receive.
pub(crate) const WANTS_WINDOW: u8 = 32;
const _: () = assert!(WANTS_WINDOW <= WINDOW_MAX);
/// The maximum number of datagrams that are sent at one instant. After them, the node first reads the datagrams that
/// have arrived.
const DATAGRAMS_AT_ONCE: u32 = 64;
/// The pause after which this node sends more datagrams, or checks the budgets again.
pub(super) const PAUSE: Span = Span::millis(1);
/// Beyond their guaranteed share, requested pages must leave a reserve in the byte and datagram budgets for other
/// traffic. The reserve is the rate per second divided by this number. A full budget has a fifth of that rate.
const RESERVE_PART: u32 = 10;
/// The guaranteed share of requested pages is the budget divided by this number. Without it, they would wait for as
/// long as other traffic uses up the reserve.
const SHARE_PART: u32 = 8;
/// While this node passes its keys to a member before stopping, the pages for that member are guaranteed the budget
/// divided by this number.
const HANDOVER_SHARE_PART: u32 = 2;

/// A request for entries that is being answered, usually with several datagrams. It stays in the table when it is
/// finished, so that copies of the request are recognized.
#[derive(Clone, Debug)]
struct Transfer {
    /// The address of the member that asked.
    addr: SocketAddr,
    /// The slot of the member that asked, in the member table.
    slot: MemberSlot,
    /// The boot id of the member that asked.
    boot: BootId,
    /// The nonce of the request. `None` for requests for everything after a version (state-wants), which have none.
    nonce: Option<u32>,
    requested_at: Instant,
    /// The number of datagrams that this node may still send in answer to the request.
    datagrams_left: u8,
    /// The requested versions that were not sent yet. The first range begins where the last datagram ended.
    ranges: ArrayVec<StateRange, RANGES_MAX>,
    /// The slot of the last entry in the last datagram. It shows where to continue in a long log, without a search.
    last_entry: Option<EntrySlot>,
    /// If the first entry of the first range is too long for one datagram: the number of its chunks that were sent.
    chunks_sent: u8,
}

/// All requests that are being answered.
#[derive(Debug)]
pub(crate) struct Serving {
    transfers: Vec<Transfer>,
    /// The index from which on to look for the next transfer to continue, so that all of them get their turn.
    next: usize,
    /// The number of transfers that are not finished.
    open_count: u32,
    /// The last instant at which requested pages were sent.
    sent_at: Instant,
    /// The number of datagrams with requested pages that were sent at the instant `sent_at`.
    sent_at_once: u32,
}

/// The point at which a transfer continues.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    pub range: StateRange,
    pub last_entry: Option<EntrySlot>,
    pub chunks_sent: u8,
}

/// The part of a range that was written into a datagram.
#[derive(Clone, Copy, Debug)]
pub(super) enum Sent {
    /// A page that ends before the range does, with the version `upto` and the entry `last`.
    Page { upto: u64, last: Option<EntrySlot> },
    /// This number of chunks of the entry with the version `upto`, which is too long for one datagram.
    Piece { upto: u64, entry: Option<EntrySlot>, chunks: u8, is_last: bool },
    /// Either the whole range, or nothing more of it can be sent, because its first entry is too long for the receiver
    /// or damaged by a memory error.
    All,
}

impl Serving {
    pub fn new() -> Self {
        Self {
            transfers: Vec::with_capacity(TRANSFERS_MAX),
            next: 0,
            open_count: 0,
            sent_at: Instant::ZERO,
            sent_at_once: 0,
        }
    }

    pub const fn memory_bytes() -> usize {
        TRANSFERS_MAX * size_of::<Transfer>()
    }

    /// Returns the last transfer to a member, whether or not it is finished.
    fn find(&self, sender: &Sender) -> Option<&Transfer> {
        self.transfers.iter().find(|transfer| transfer.boot == sender.boot)
    }

    /// Returns the index of the transfer to an instance, unless it is finished.
    pub(crate) fn open_to(&self, boot: BootId) -> Option<usize> {
        self.transfers.iter().position(|transfer| transfer.boot == boot && transfer.is_open())
    }

    /// Returns the index of the unfinished transfer whose turn it is.
    fn next_open(&self) -> Option<usize> {
        let (before, from) = self.transfers.split_at(self.next.min(self.transfers.len()));
        let nth = from.iter().chain(before).position(Transfer::is_open)?;
        Some((before.len() + nth) % self.transfers.len())
    }

    /// Whether any transfer is not finished.
    pub(crate) const fn is_any_open(&self) -> bool {
        self.open_count > 0
    }

    fn update_open_count(&mut self) {
        self.open_count = self.transfers.iter().filter(|transfer| transfer.is_open()).count() as u32;
    }

    /// Ends the transfers to instances that have been replaced or forgotten. A stranger may have their address now.
    fn end_unless(&mut self, is_member: impl Fn(MemberSlot, BootId) -> bool) {
        for transfer in self.transfers.iter_mut().filter(|it| it.is_open() && !is_member(it.slot, it.boot)) {
            transfer.datagrams_left = 0;
            self.open_count -= 1;
        }
    }

    /// Stores a transfer, unless it has nothing to send. It replaces the last one to the same member, or a finished one
    /// if the table is full. Returns `false` if all transfers in a full table are still in progress.
    fn store(&mut self, new: Transfer) -> bool {
        if new.ranges.is_empty() {
            return true;
        }
        debug_assert!(new.is_open(), "a request without an answer takes no slot");
        let same = self.transfers.iter().position(|old| old.boot == new.boot);
        let index = same.or_else(|| {
            let finished = || self.transfers.iter().position(|old| !old.is_open());
            if self.transfers.len() < TRANSFERS_MAX { None } else { finished() }
        });
        match index {
            Some(index) => self.transfers[index] = new,
            None if self.transfers.len() < TRANSFERS_MAX => self.transfers.push(new),
            None => return false,
        }
        self.update_open_count();
        true
    }

    /// Handles a request for versions of some logs. Returns `false` if too many members are being served.
    ///
    /// A member repeats its request when nothing arrives for a while. Of the copies that are read within
    /// `repeat_after`, only one is answered.
    fn on_fetch(
        &mut self,
        store: &Store,
        sender: &Sender,
        mut transfer: Transfer,
        ranges: impl Iterator<Item = StateRange>,
        repeat_after: Span,
    ) -> bool {
        let (last, now) = (self.find(sender), transfer.requested_at);
        if last.is_some_and(|last| last.nonce == transfer.nonce && now.since(last.requested_at) < repeat_after) {
            return true;
        }
        ranges.for_each(|range| transfer.add_range(store, range));
        if let Some(last) = last.filter(|last| last.begin() == transfer.begin()) {
            // The request begins where the last answer ended. If that was in the middle of a long entry, continue after
            // the chunks that were already sent.
            transfer.chunks_sent = last.chunks_sent;
        }
        self.store(transfer)
    }

    /// Like [`Self::on_fetch`], for requests for everything after a version. A member sends these if it knows only a
    /// prefix of the owner's id.
    fn on_wants(
        &mut self,
        now: Instant,
        store: &Store,
        sender: &Sender,
        slot: MemberSlot,
        wants: &[RawStateWant],
    ) -> bool {
        let mut transfer = match self.find(sender) {
            Some(transfer) if transfer.nonce.is_none() && transfer.is_open() => transfer.clone(),
            Some(_) | None => Transfer::new(now, sender, slot, None, 0),
        };
        for StateWant { owner, life: generation, after } in wants.iter().map(RawStateWant::get) {
            if !transfer.ranges.iter().any(|range| (range.owner, range.life) == (owner, generation)) {
                transfer.add_range(store, StateRange { owner, life: generation, after, upto: RawSequence::MAX });
                transfer.datagrams_left = WANTS_WINDOW;
            }
        }
        self.store(transfer)
    }

    /// Whether the next datagram of requested pages may be sent now.
    pub(super) fn has_budget(&self, cx: &Context, is_handover: bool) -> bool {
        let (now, share_part) = (cx.now(), if is_handover { HANDOVER_SHARE_PART } else { SHARE_PART });
        let (bytes, datagrams) = (cx.params.bytes_per_second, cx.params.datagrams_per_second);
        let has_reserve = cx.budgets.bytes.covers(now, bytes / RESERVE_PART)
            && cx.budgets.datagrams.covers(now, datagrams / RESERVE_PART);
        let is_due = || {
            let full_per_second = datagrams.min(bytes / cx.params.max_datagram as u32);
            now.since(self.sent_at) >= Span::secs(share_part.into()) / full_per_second && cx.has_budget()
        };
        (self.sent_at != now || self.sent_at_once < DATAGRAMS_AT_ONCE) && (has_reserve || is_due())
    }

    /// Returns the message for the next datagram: of the transfer `preferred`, or else of the one whose turn it is.
    fn next_datagram(&mut self, now: Instant, preferred: Option<usize>) -> Option<Outgoing> {
        let index = preferred.or_else(|| self.next_open())?;
        self.next = index + 1;
        self.sent_at_once = if self.sent_at == now { self.sent_at_once + 1 } else { 1 };
        self.sent_at = now;
        let Transfer { addr: to, slot, boot, .. } = self.transfers[index];
        Some(Outgoing {
            to,
            receiver: Receiver::Member(slot, boot),
            message: Message::StatePart { index: index as u8 },
        })
    }

    /// Returns the point at which a transfer continues, or `None` if all its ranges were sent.
    pub(super) fn cursor(&self, index: usize) -> Option<Cursor> {
        let Transfer { ref ranges, last_entry, chunks_sent, datagrams_left, .. } = self.transfers[index];
        debug_assert!(self.open_count > 0 && datagrams_left > 0, "the transfer is open");
        Some(Cursor { range: *ranges.first()?, last_entry, chunks_sent })
    }

    /// Adds the versions up to `end` that follow the requested ones of the present log, since they may have superseded
    /// some. A key that is overwritten in each round trip would otherwise never be in the range that a member asks for.
    pub(super) fn extend(&mut self, index: usize, end: u64) {
        let ranges = &mut self.transfers[index].ranges;
        let of_log = ranges.iter().filter(|range| (range.owner, range.life) == (ranges[0].owner, ranges[0].life));
        if let Some(after) = of_log.map(|range| range.upto).max().filter(|last| *last < end) {
            let _full = ranges.try_push(StateRange { after, upto: end, ..ranges[0] });
        }
    }

    /// Advances a transfer over a part that was written. Returns whether the datagram may have room for more.
    pub(super) fn advance(&mut self, index: usize, sent: Sent) -> bool {
        let transfer = &mut self.transfers[index];
        match sent {
            Sent::Page { upto, last } => {
                (transfer.ranges[0].after, transfer.last_entry) = (upto, last);
                false
            }
            Sent::Piece { chunks: chunks @ 1.., is_last: false, .. } if transfer.nonce.is_some() => {
                transfer.chunks_sent += chunks;
                false
            }
            Sent::Piece { upto, entry, chunks, .. } if transfer.nonce.is_some() => {
                (transfer.ranges[0].after, transfer.last_entry, transfer.chunks_sent) = (upto, entry, 0);
                chunks == 0
            }
            // In answer to state-wants, a log ends with its first piece, and the receiver fetches the others.
            Sent::Piece { .. } | Sent::All => {
                transfer.ranges.remove(0);
                transfer.last_entry = None;
                matches!(sent, Sent::All)
            }
        }
    }

    /// Counts a datagram of a transfer.
    fn end_datagram(&mut self, index: usize) {
        let transfer = &mut self.transfers[index];
        transfer.datagrams_left = transfer.datagrams_left.saturating_sub(1);
        if !transfer.is_open() {
            self.update_open_count();
        }
    }
}

impl Transfer {
    fn new(now: Instant, sender: &Sender, slot: MemberSlot, nonce: Option<u32>, datagrams_left: u8) -> Self {
        let (addr, boot) = (sender.addr, sender.boot);
        let ranges = ArrayVec::new_const();
        Self { addr, slot, boot, nonce, requested_at: now, datagrams_left, ranges, last_entry: None, chunks_sent: 0 }
    }

    /// Whether anything is left to send.
    const fn is_open(&self) -> bool {
        self.datagrams_left > 0 && !self.ranges.is_empty()
    }

    /// Adds a requested range to the transfer, if any of it is held here. A member that knows a log only from a listing
    /// has only a part of the owner's id and of the generation. So if no log here has exactly this owner and
    /// generation, adds the logs that match these parts.
    fn add_range(&mut self, store: &Store, range: StateRange) {
        let ranges = &mut self.ranges;
        if ranges.is_full() {
            return;
        }
        if let Some(log) = store.find_log(range.owner, range.life) {
            if store.log(log).complete > range.after {
                ranges.push(range);
            }
            return;
        }
        let matching = logs_alike(store, range.owner, LogDigest::life_of(range.life)).map(|log| store.log(log));
        for log in matching.filter(|log| log.complete > 0).take(ranges.remaining_capacity()) {
            ranges.push(StateRange { owner: log.owner, life: log.generation, after: 0, upto: RawSequence::MAX });
        }
    }

    /// Returns the point at which the next datagram begins.
    fn begin(&self) -> Option<StatePoint> {
        self.ranges.first().map(|range| StatePoint { owner: range.owner, life: range.life, after: range.after })
    }
}

impl States {
    /// Handles a request for versions of some logs.
    pub(crate) fn on_state_fetch(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        fetch: &StateFetch<'_>,
    ) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        // If a member asks for writes that this node has never made, another process has written in this node's name,
        // and the member has at least one of its entries. Entries of the next generation replace them (rule R9 in
        // `CONTRIBUTING.md`).
        if let Some(range) = fetch.ranges().filter(|range| is_unwritten(&self.store, members, cx.me.id, range)).last() {
            self.requests.raise_above = Some(range.life);
        }
        let transfer = Transfer::new(cx.now(), &sender, slot, Some(fetch.nonce()), fetch.datagrams().min(WINDOW_MAX));
        let repeat_after = cx.params.gossip_interval / GRAIN_PART;
        let has_room = self.serving.on_fetch(&self.store, &sender, transfer, fetch.ranges(), repeat_after);
        cx.counters.budget_held += u64::from(!has_room);
    }

    /// Handles requests for everything after a version.
    pub(crate) fn on_state_wants(&mut self, cx: &mut Context, sender: Sender, wants: &[RawStateWant]) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        let has_room = self.serving.on_wants(cx.now(), &self.store, &sender, slot, wants);
        cx.counters.budget_held += u64::from(!has_room);
    }

    /// Queues the next datagram of requested pages, if nothing else waits to be sent. A node that has left sends none.
    pub(crate) fn serve_next(&mut self, cx: &mut Context, members: &Members) {
        if !self.serving.is_any_open() || !cx.outbox.is_empty() || cx.phase() == Phase::Left {
            return;
        }
        // Try again after a pause, even if nothing can be sent now.
        cx.arm_earlier(Timer::StatePush, cx.now() + PAUSE);
        self.serving.end_unless(|slot, boot| members.table.at(slot).is_some_and(|member| member.boot == boot));
        // A node that stops prefers its handover peer: one complete replica is worth more than many partial ones.
        let handover = self.peer_check.handover_peer().and_then(|boot| self.serving.open_to(boot));
        if !self.serving.has_budget(cx, handover.is_some()) {
            return;
        }
        if let Some(datagram) = self.serving.next_datagram(cx.now(), handover) {
            cx.push(datagram);
        }
    }

    /// Writes the next datagram of the transfer at an index: pages from as many ranges as fit.
    pub(crate) fn write_state_part(&mut self, cx: &mut Context, index: u8, writer: &mut Writer<'_>) {
        let index = usize::from(index);
        while let Some(cursor) = self.serving.cursor(index) {
            let Some(sent) = self.write_range(cx, writer, index, cursor) else { break };
            if !self.serving.advance(index, sent) {
                break;
            }
        }
        self.serving.end_datagram(index);
        cx.counters.state_served += u64::from(!writer.is_empty());
    }

    /// Writes as much of a requested range as fits. Returns `None` if the range has to begin the next datagram.
    fn write_range(&mut self, cx: &mut Context, writer: &mut Writer<'_>, index: usize, at: Cursor) -> Option<Sent> {
        let StateRange { owner, life: generation, after, upto } = at.range;
        let Some(log) = self.store.find_log(owner, generation) else { return Some(Sent::All) };
        let upto = upto.min(self.store.log(log).complete);
        if upto <= after {
            return Some(Sent::All);
        }
        let page = self.write_state_page(cx, writer, log, after, upto, at.last_entry);
        let complete = self.store.log(log).complete;
        let is_young = |slot| self.store.get(slot).stage() == EntryStage::Settling;
        let has_holes = page.map_or_else(|| self.store.find_version(log, after + 1).is_none(), |page| page.has_holes);
        if has_holes && self.store.last_up_to(log, complete).is_some_and(is_young) {
            self.serving.extend(index, complete);
        }
        match page {
            Some(page) if page.upto < upto => Some(Sent::Page { upto: page.upto, last: page.last }),
            None if !writer.is_empty() => None,
            // The first entry of the range is too long for one datagram, so send it in pieces, and then continue after
            // it.
            None if writer.needed() > writer.datagram_len() => {
                let entry = self.store.first_after(log, after);
                let upto = entry.map_or(upto, |slot| self.store.get(slot).version());
                let write = |slot| self.write_piece(cx.now(), writer, slot, after, at.chunks_sent);
                let (chunks, is_last) = entry.map_or((0, true), write);
                Some(Sent::Piece { upto, entry, chunks, is_last })
            }
            Some(_) | None => Some(Sent::All),
        }
    }

    /// Writes a request for the entries of a log. If the next messages in the outbox are such requests to the same
    /// peer, writes them into the same datagram.
    pub(crate) fn write_state_wants(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        let mut next = Some(*outgoing);
        while let Some(Message::StateWant { want }) = next.map(|next| next.message) {
            if !writer.push(Kind::StateWants, &RawStateWant::new(&want)) {
                cx.push(Outgoing { message: Message::StateWant { want }, ..*outgoing });
                return;
            }
            cx.counters.sent_one(Kind::StateWants);
            next = pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateWant { .. }));
        }
    }

    /// Writes the entries of a log that a peer lacks. If the next messages in the outbox send entries of other logs to
    /// the same peer, writes these entries into the same datagram. If the entries of a log do not fit into one
    /// datagram, the peer gets only the latest ones. It then requests the earlier ones as fast as it can receive them.
    pub(crate) fn write_state_reply(&mut self, cx: &mut Context, outgoing: &Outgoing, writer: &mut Writer<'_>) {
        if matches!(outgoing.message, Message::StateReply { .. }) && !cx.budgets.repair.spend(cx.now(), 1) {
            cx.counters.budget_held += 1;
            return;
        }
        let mut next = Some(*outgoing);
        while let Some(message @ (Message::StateReply { want } | Message::OwnWrites { want })) =
            next.map(|next| next.message)
        {
            if let Some(log) = self.store.find_log(want.owner, want.life)
                && !self.write_reply_pages(cx, writer, log, want.after)
            {
                // The page needs a datagram of its own. It is queued again, after the messages that already wait.
                push_answer(cx, Outgoing { message, ..*outgoing });
                return;
            }
            next = pop_next_alike(cx, outgoing, |message| matches!(message, Message::StateReply { .. }));
        }
    }

    /// Writes the entries of a log after the version `after`. If they do not even fit into an empty datagram, writes
    /// only the last ones. Returns `false` if they do not fit beside the other content of this datagram.
    fn write_reply_pages(&mut self, cx: &mut Context, writer: &mut Writer<'_>, log: LogSlot, after: u64) -> bool {
        let now = cx.now();
        let complete = self.store.log(log).complete;
        if complete <= after {
            return true;
        }
        let Some(room) = writer.remaining().checked_sub(STATE_PAGE_HEAD) else { return false };
        let mut base = after;
        if self.store.page_extent(now, log, after, complete, None, room).upto < complete {
            if !writer.is_empty() {
                return false;
            }
            let earliest = self.store.first_after(log, after);
            let first = self.store.first_of_last_that_fit(now, earliest, complete, room);
            base = first.map_or(after, |slot| self.store.previous_version(slot).max(after));
        }
        if self.write_state_page(cx, writer, log, base, complete, None).is_none() {
            // The entry is too long for one datagram. Its first piece shows the peer that there is a version to
            // request.
            if let Some(slot) = self.store.first_after(log, base) {
                let _chunks = self.write_piece(now, writer, slot, base, 0);
            }
        }
        true
    }
}

/// Whether a requested range has writes in this node's name that it has never made.
fn is_unwritten(store: &Store, members: &Members, me: NodeId, range: &StateRange) -> bool {
    let generation = members.table.get(LOCAL_SLOT).incarnation.generation();
    let written = || store.find_log(me, generation).map_or(0, |log| store.log(log).complete);
    // Listings have only a prefix of each id. So a peer may mistake the writes of another owner with the same prefix
    // for this node's, and request them here.
    let (first, last) = LogDigest::alike(me);
    let latest = || store.logs_back_from(LogId { owner: last, generation: u32::MAX }, first).take(1);
    range.owner == me
        && (range.life, range.upto) > (generation, written())
        && members.table.range(first, last).all(|slot| slot == LOCAL_SLOT)
        && store.logs_in(first, last).take(1).chain(latest()).all(|log| store.log(log).owner == me)
}

/// Takes the next message out of the outbox, if it is for the same receiver and `is_alike` accepts it.
fn pop_next_alike(cx: &mut Context, outgoing: &Outgoing, is_alike: impl Fn(&Message) -> bool) -> Option<Outgoing> {
    let next = cx.outbox.nth(0)?;
    let matches = next.to == outgoing.to && next.receiver == outgoing.receiver && is_alike(&next.message);
    if matches { cx.outbox.pop() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;

    #[test]
    fn a_request_is_answered_once_and_only_a_few_at_a_time() {
        let (mut store, owner, soon) = (Store::new(&Limits::for_members(4)), NodeId::from_u64(1), Span::millis(5));
        let log = store.add_log(owner, 1, Instant::ZERO).expect("the store is empty");
        store.log_mut(log).complete = 5;
        let ask = |serving: &mut Serving, boot, after: Span| {
            let sender =
                Sender { addr: ([10, 0, 0, 1], 1).into(), id: owner, boot: BootId::from_u64(boot), slot: None };
            let range = StateRange { owner, life: 1, after: 0, upto: 5 };
            let transfer = Transfer::new(Instant::ZERO + after, &sender, MemberSlot::FIRST, Some(7), 1);
            serving.on_fetch(&store, &sender, transfer, [range].into_iter(), soon)
        };
        let mut serving = Serving::new();
        for (after, is_answered) in [(Span::ZERO, true), (Span::millis(4), false), (soon, true)] {
            assert!(ask(&mut serving, 1, after));
            assert_eq!(serving.is_any_open(), is_answered, "a copy after {after:?}");
            serving.end_datagram(0);
        }
        assert!((2..).take(TRANSFERS_MAX).all(|boot| ask(&mut serving, boot, soon)), "a finished transfer makes room");
        assert!(!ask(&mut serving, 99, soon));
    }
}
