//! Sends the pages that members have requested, as fast as they can receive them and as the limits on datagrams and
//! bytes permit.
//!
//! The receiver sets the pace: it says how many datagrams it can take, and asks again once it has them. So a slow or
//! lossy member is sent less. The answers are not queued in the outbox. The next one is written only when the outbox is
//! empty, so urgent messages overtake all requested pages.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::digests::logs_alike;
use crate::bounded::{EntrySlot, MemberSlot};
use crate::context::{Context, Message, Outgoing, Receiver, Sender};
use crate::state::messages::state_fetch::StateRange;
use crate::state::store::Store;
use crate::types::{BootId, Instant, Span};
use crate::wire::{LogDigest, RawSequence, RawStateWant, StatePoint, StateWant};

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
pub(in crate::state) const WANTS_WINDOW: u8 = 32;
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
pub(in crate::state) struct Serving {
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
    pub(in crate::state) fn open_to(&self, boot: BootId) -> Option<usize> {
        self.transfers.iter().position(|transfer| transfer.boot == boot && transfer.is_open())
    }

    /// Returns the index of the unfinished transfer whose turn it is.
    fn next_open(&self) -> Option<usize> {
        let (before, from) = self.transfers.split_at(self.next.min(self.transfers.len()));
        let nth = from.iter().chain(before).position(Transfer::is_open)?;
        Some((before.len() + nth) % self.transfers.len())
    }

    /// Whether any transfer is not finished.
    pub(in crate::state) const fn is_any_open(&self) -> bool {
        self.open_count > 0
    }

    fn update_open_count(&mut self) {
        self.open_count = self.transfers.iter().filter(|transfer| transfer.is_open()).count() as u32;
    }

    /// Ends the transfers to instances that have been replaced or forgotten. A stranger may have their address now.
    pub(super) fn end_unless(&mut self, is_member: impl Fn(MemberSlot, BootId) -> bool) {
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
    pub(super) fn on_fetch(
        &mut self,
        (now, repeat_after): (Instant, Span),
        store: &Store,
        (sender, slot): (&Sender, MemberSlot),
        (nonce, datagrams): (u32, u8),
        ranges: impl Iterator<Item = StateRange>,
    ) -> bool {
        let last = self.find(sender);
        if last.is_some_and(|last| last.nonce == Some(nonce) && now.since(last.requested_at) < repeat_after) {
            return true;
        }
        let mut transfer = Transfer::new(now, sender, slot, (Some(nonce), datagrams.min(WINDOW_MAX)));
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
    pub(super) fn on_wants(
        &mut self,
        now: Instant,
        store: &Store,
        (sender, slot): (&Sender, MemberSlot),
        wants: &[RawStateWant],
    ) -> bool {
        let mut transfer = match self.find(sender) {
            Some(transfer) if transfer.nonce.is_none() && transfer.is_open() => transfer.clone(),
            Some(_) | None => Transfer::new(now, sender, slot, (None, 0)),
        };
        for StateWant { owner, life, after } in wants.iter().map(RawStateWant::get) {
            if !transfer.ranges.iter().any(|range| (range.owner, range.life) == (owner, life)) {
                transfer.add_range(store, StateRange { owner, life, after, upto: RawSequence::MAX });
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
    pub(super) fn next_datagram(&mut self, now: Instant, preferred: Option<usize>) -> Option<Outgoing> {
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
    pub(super) fn end_datagram(&mut self, index: usize) {
        let transfer = &mut self.transfers[index];
        transfer.datagrams_left = transfer.datagrams_left.saturating_sub(1);
        if !transfer.is_open() {
            self.update_open_count();
        }
    }
}

impl Transfer {
    fn new(now: Instant, sender: &Sender, slot: MemberSlot, (nonce, datagrams_left): (Option<u32>, u8)) -> Self {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::types::NodeId;

    #[test]
    fn a_request_is_answered_once_and_only_a_few_at_a_time() {
        let (mut store, owner, soon) = (Store::new(&Limits::for_members(4)), NodeId::from_u64(1), Span::millis(5));
        let log = store.add_log(owner, 1, Instant::ZERO).expect("the store is empty");
        store.log_mut(log).complete = 5;
        let ask = |serving: &mut Serving, boot, after: Span| {
            let sender =
                Sender { addr: ([10, 0, 0, 1], 1).into(), id: owner, boot: BootId::from_u64(boot), slot: None };
            let range = StateRange { owner, life: 1, after: 0, upto: 5 };
            serving.on_fetch(
                (Instant::ZERO + after, soon),
                &store,
                (&sender, MemberSlot::FIRST),
                (7, 1),
                [range].into_iter(),
            )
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
