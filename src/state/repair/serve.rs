//! Sends the pages that members have requested, as fast as they can receive them and as the limits on datagrams and
//! bytes permit.
//!
//! The receiver sets the pace: it says how many datagrams it can take, and asks again once it has them. So a slow or
//! lossy member is sent less. The answers are not queued in the outbox. The next one is written only when the outbox is
//! empty, so urgent messages overtake all requested pages.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use super::sync_session::GRAIN_PART;
use crate::bounded::{EntrySlot, MemberSlot};
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::messages::state_fetch::{StateFetch, StateRange};
use crate::types::{BootId, Instant, Phase, Span};
use crate::wire::{LogDigest, RawSequence, RawStateWant, Writer};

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
const WANTS_WINDOW: u8 = 32;
const _: () = assert!(WANTS_WINDOW <= WINDOW_MAX);
/// The maximum number of datagrams that are sent at one instant. After them, the node first reads the datagrams that
/// have arrived.
const DATAGRAMS_AT_ONCE: u32 = 64;
/// The pause after which this node sends more datagrams, or checks the budgets again.
const PAUSE: Span = Span::millis(1);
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

    /// Returns the index of the last transfer to a member, whether or not it is finished.
    fn find(&self, sender: &Sender) -> Option<usize> {
        self.transfers.iter().position(|transfer| transfer.boot == sender.boot)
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

    /// Stores a transfer. It replaces the last one to the same member, or a finished one if the table is full. Returns
    /// `false` if all transfers in a full table are still in progress.
    fn store(&mut self, new: Transfer) -> bool {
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
}

impl States {
    /// Handles a request for versions of some logs. A member repeats its request when nothing arrives for a while. If
    /// several copies of a request are read at nearly the same time, only one of them is answered.
    pub(crate) fn on_state_fetch(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        fetch: &StateFetch<'_>,
    ) {
        let now = cx.now();
        let Some(slot) = sender.slot.filter(|_| cx.phase() == Phase::Joined) else { return };
        fetch.ranges().for_each(|range| self.raise_above_unwritten(cx, members, &range));
        let nonce = Some(fetch.nonce());
        let repeat_after = cx.params.gossip_interval / GRAIN_PART;
        let last = self.serving.find(&sender).map(|index| &self.serving.transfers[index]);
        if last.is_some_and(|last| last.nonce == nonce && now.since(last.requested_at) < repeat_after) {
            return;
        }
        let mut transfer = Transfer::new(now, &sender, slot, (nonce, fetch.datagrams().min(WINDOW_MAX)));
        let begin = |transfer: &Transfer| transfer.ranges.first().map(|range| (range.owner, range.life, range.after));
        let begun = last.map(|last| (begin(last), last.chunks_sent));
        fetch.ranges().for_each(|range| self.add_range(&mut transfer, range));
        if let Some((_, chunks_sent)) = begun.filter(|(at, _)| *at == begin(&transfer)) {
            // The request begins where the last answer ended. If that was in the middle of a long entry, continue after
            // the chunks that were already sent.
            transfer.chunks_sent = chunks_sent;
        }
        self.begin_transfer(cx, transfer);
    }

    /// Takes a higher generation if a member asks for writes that this node has never made. Another process has then
    /// written in this node's name, and the member has at least one of its entries. Entries of the next generation
    /// replace them (rule R9 in `docs/rules.md`).
    fn raise_above_unwritten(&mut self, cx: &Context, members: &Members, range: &StateRange) {
        if range.owner != cx.me.id {
            return;
        }
        let generation = members.table.get(LOCAL_SLOT).incarnation.generation();
        let written = self.store.find_log(cx.me.id, generation).map_or(0, |log| self.store.log(log).complete);
        if (range.life, range.upto) > (generation, written) && !self.shares_id_prefix(cx, members) {
            self.requests.raise_above = Some(range.life);
        }
    }

    /// Whether another member or owner has the same id prefix as this node. Listings have only the prefix, so a peer
    /// may mistake that owner's writes for this node's, and request them here.
    fn shares_id_prefix(&self, cx: &Context, members: &Members) -> bool {
        let (first, last) = LogDigest::alike(cx.me.id);
        members.table.range(first, last).any(|slot| slot != LOCAL_SLOT)
            || self.store.logs_listed_as(cx.me.id).any(|log| self.store.log(log).owner != cx.me.id)
    }

    /// Handles requests for everything after a version. Members of protocol version 1 send only these, and continue
    /// where the answer ended. Later versions send them if they know only a prefix of the owner's id.
    pub(crate) fn on_state_wants(&mut self, cx: &mut Context, sender: Sender, wants: &[RawStateWant]) {
        let now = cx.now();
        let Some(slot) = sender.slot.filter(|_| cx.phase() == Phase::Joined) else { return };
        let under_way = self.serving.find(&sender).map(|index| &self.serving.transfers[index]);
        let mut transfer = match under_way {
            Some(transfer) if transfer.nonce.is_none() && transfer.is_open() => transfer.clone(),
            Some(_) | None => Transfer::new(now, &sender, slot, (None, 0)),
        };
        for want in wants.iter().map(RawStateWant::get) {
            let is_given = |range: &StateRange| (range.owner, range.life) == (want.owner, want.life);
            if !transfer.ranges.iter().any(is_given) {
                let (owner, generation, after) = (want.owner, want.life, want.after);
                self.add_range(&mut transfer, StateRange { owner, life: generation, after, upto: RawSequence::MAX });
                transfer.datagrams_left = WANTS_WINDOW;
            }
        }
        self.begin_transfer(cx, transfer);
    }

    /// Begins to answer a request, unless nothing of what it asks for is held here, or too many members are being
    /// served.
    fn begin_transfer(&mut self, cx: &mut Context, transfer: Transfer) {
        if !transfer.ranges.is_empty() && !self.serving.store(transfer) {
            cx.counters.budget_held += 1;
        }
    }

    /// Adds a requested range to a transfer, if any of it is held here. A member that knows a log only from a listing
    /// has only a part of the owner's id and of the generation. So if no log here has exactly this owner and
    /// generation, adds all logs that match these parts.
    fn add_range(&self, transfer: &mut Transfer, range: StateRange) {
        let store = &self.store;
        let ranges = &mut transfer.ranges;
        if let Some(log) = store.find_log(range.owner, range.life) {
            if store.log(log).complete > range.after {
                let _full = ranges.try_push(range);
            }
            return;
        }
        let generation = LogDigest::life_of(range.life);
        for log in store.logs_listed_as(range.owner).map(|log| store.log(log)) {
            if LogDigest::life_of(log.generation) == generation && log.complete > 0 {
                let all = StateRange { owner: log.owner, life: log.generation, after: 0, upto: RawSequence::MAX };
                let _full = ranges.try_push(all);
            }
        }
    }

    /// Queues the next datagram of requested pages, if nothing else waits to be sent. A node that has left sends none.
    pub(in crate::state) fn serve_next(&mut self, cx: &mut Context) {
        let now = cx.now();
        if !self.serving.is_any_open() || !cx.outbox.is_empty() || cx.phase() == Phase::Left {
            return;
        }
        // Try again after a pause, even if nothing can be sent now.
        cx.arm_earlier(Timer::StatePush, now + PAUSE);
        // A node that stops prefers its handover peer: one complete replica is worth more than many partial ones.
        let handover = self.peer_check.handover_peer().and_then(|boot| self.serving.open_to(boot));
        if !self.has_budget_to_serve(cx, if handover.is_some() { HANDOVER_SHARE_PART } else { SHARE_PART }) {
            return;
        }
        let serving = &mut self.serving;
        let Some(index) = handover.or_else(|| serving.next_open()) else { return };
        serving.next = index + 1;
        serving.sent_at_once = if serving.sent_at == now { serving.sent_at_once + 1 } else { 1 };
        serving.sent_at = now;
        let Transfer { addr: to, slot, boot, .. } = serving.transfers[index];
        cx.push(Outgoing {
            to,
            receiver: Receiver::Member(slot, boot),
            message: Message::StatePart { index: index as u8 },
        });
    }

    /// Whether the next datagram of requested pages may be sent now. Their guaranteed share is the budget divided by
    /// `share_part`.
    fn has_budget_to_serve(&self, cx: &Context, share_part: u32) -> bool {
        let now = cx.now();
        let (bytes, datagrams) = (cx.params.bytes_per_second, cx.params.datagrams_per_second);
        let has_reserve = cx.budgets.bytes.covers(now, bytes / RESERVE_PART)
            && cx.budgets.datagrams.covers(now, datagrams / RESERVE_PART);
        let is_due = || {
            let full_per_second = datagrams.min(bytes / cx.params.max_datagram as u32);
            now.since(self.serving.sent_at) >= Span::secs(share_part.into()) / full_per_second && cx.has_budget()
        };
        (self.serving.sent_at != now || self.serving.sent_at_once < DATAGRAMS_AT_ONCE) && (has_reserve || is_due())
    }

    /// Writes the next datagram of the transfer at the index `place`: pages from as many ranges as fit.
    pub(crate) fn write_state_part(&mut self, cx: &mut Context, members: &Members, place: u8, writer: &mut Writer<'_>) {
        let index = usize::from(place);
        debug_assert!(self.serving.open_count > 0 && self.serving.transfers[index].is_open());
        while let Some(range) = self.serving.transfers[index].ranges.first().copied() {
            let log = self.store.find_log(range.owner, range.life);
            let complete = log.map_or(0, |log| self.store.log(log).complete);
            let (upto, last) = (range.upto.min(complete), self.serving.transfers[index].last_entry);
            let page = log.filter(|_| upto > range.after);
            let page = page.and_then(|log| self.write_state_page(cx, members, writer, log, (range.after, upto), last));
            let transfer = &mut self.serving.transfers[index];
            match page {
                Some(page) if page.upto < upto => {
                    (transfer.ranges[0].after, transfer.last_entry) = (page.upto, page.last);
                    break;
                }
                // Nothing of the range fits into the rest of this datagram, so the range begins the next one.
                None if upto > range.after && !writer.is_empty() => break,
                // The first entry of the range is too long for one datagram, so send it in pieces, and then continue
                // after it.
                None if upto > range.after && writer.needed() > writer.datagram_len() => {
                    let first = log.and_then(|log| self.store.first_after(log, range.after));
                    let version = first.map_or(upto, |slot| self.store.get(slot).version());
                    let at = (range.after, transfer.chunks_sent);
                    let (written, ends) = first.map_or((0, true), |slot| self.write_piece(cx.now(), writer, slot, at));
                    let transfer = &mut self.serving.transfers[index];
                    if transfer.nonce.is_none() {
                        // In answer to state-wants, a log ends with this first piece, and the receiver fetches the
                        // others. Members of protocol version 1 ignore the piece, and do not accept pages after a gap.
                        transfer.ranges.remove(0);
                        transfer.last_entry = None;
                        break;
                    }
                    if written > 0 && !ends {
                        transfer.chunks_sent += written;
                        break;
                    }
                    (transfer.ranges[0].after, transfer.last_entry, transfer.chunks_sent) = (version, first, 0);
                    if written > 0 {
                        break;
                    }
                }
                // Either the whole range was sent, or nothing more of it can be sent, because its first entry is too
                // long for the receiver or damaged by a memory error.
                Some(_) | None => {
                    transfer.ranges.remove(0);
                    transfer.last_entry = None;
                }
            }
        }
        let transfer = &mut self.serving.transfers[index];
        transfer.datagrams_left = transfer.datagrams_left.saturating_sub(1);
        if !transfer.is_open() {
            self.serving.update_open_count();
        }
        cx.counters.state_served += u64::from(!writer.is_empty());
    }
}
