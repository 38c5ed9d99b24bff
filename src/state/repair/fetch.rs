//! Requests missing versions of replicated state, one window at a time: each request asks for a limited number of
//! datagrams, and the next request follows when these have arrived.
//!
//! A [listing](crate::state), or a page that begins after a gap, shows that versions are missing. The node asks its
//! sender (the *supplier*), and only one member at a time, so at most one window of datagrams is in flight. The window
//! grows while most of it arrives, and shrinks when most of it is lost. If requests bring nothing new, the node changes
//! the supplier, and in the end gives up. The next comparison then finds the gaps again, or else
//! [a search](super::forgotten_gaps).

use super::missing_versions::Gaps;
use super::serve::WINDOW_MAX;
use super::sync_session::GRAIN_PART;
use crate::bounded::{LogSlot, MemberSlot, TRANSMISSIONS_MAX};
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::state::States;
use crate::state::messages::state_fetch::{FETCH_SINCE, MissingState, StateFetch};
use crate::state::store::{EntryStage, LogKind, MAYBE_REMOVED};
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use crate::wire::{Kind, RawStateWant, StateWant, Writer};

/// The number of datagrams that the first request for missing versions asks for.
const WINDOW_FIRST: u8 = 16;
/// The minimum number of datagrams that a request for missing versions asks for.
const WINDOW_MIN: u8 = 4;
/// After this many requests in succession to one member that have brought nothing new, another member is asked.
const FRUITLESS_PER_SUPPLIER: u8 = 3;
/// After this many requests in succession, to any members, that have brought nothing new, this node stops asking. The
/// next comparison finds the missing versions again.
const FRUITLESS_MAX: u8 = 12;
/// The timeout for the next datagram, as a multiple of the longest recent pause between two datagrams.
const WAIT_FACTOR: u32 = 4;

const _: () = {
    assert!(TRANSMISSIONS_MAX < MAYBE_REMOVED as u32, "a count must not look like the mark");
    assert!(WINDOW_MIN <= WINDOW_FIRST && WINDOW_FIRST <= WINDOW_MAX);
    assert!(FRUITLESS_PER_SUPPLIER < FRUITLESS_MAX, "several members are asked");
};

/// The versions of replicated state that this node lacks, and its request for them that is not fully answered yet.
#[derive(Debug)]
pub(in crate::state) struct Fetching {
    pub gaps: Gaps,
    /// The last request, until it is answered or given up.
    request: Option<Request>,
    /// The number of datagrams that the next request asks for.
    window: u8,
    /// After [`States::stop_fetching`]: the time until which received pages do not lead to requests.
    pub no_room_until: Instant,
    /// The value of [`Gaps::fills`] after the last datagram. It shows whether the present one has filled a gap.
    fills_seen: u32,
    /// Whether the datagram that is being read has a piece of a long page that this node still needs.
    pub has_missing_piece: bool,
}

/// A request for missing versions.
#[derive(Clone, Copy, Debug)]
struct Request {
    /// The slot of the member that was asked.
    supplier: MemberSlot,
    /// The instance of that member.
    boot: BootId,
    nonce: u32,
    /// The number of datagrams that were requested. 0 before the first request to a member.
    requested: u8,
    /// The number of requested datagrams that have not arrived yet.
    outstanding: u8,
    /// The number of requests in succession that have brought nothing new.
    fruitless: u8,
    /// The value of [`Gaps::fills`] when the request was sent. It shows whether the request has brought anything new.
    fills: u32,
    /// Whether the datagram that is being read has a page from the member that was asked.
    has_new_page: bool,
    /// The time at which the last request to the member was sent, or its last page arrived.
    active_at: Instant,
    /// The longest recent pause before a datagram of the member arrived. `None` until the first datagram arrives.
    longest_pause: Option<Span>,
}

impl Request {
    /// Updates the decaying maximum of the pauses between datagrams, because one has just arrived from the supplier.
    fn note_datagram(&mut self, now: Instant) {
        let pause = now.since(self.active_at);
        self.longest_pause = Some(self.longest_pause.map_or(pause, |longest| pause.max(longest / 8 * 7)));
        self.active_at = now;
    }
}

impl Fetching {
    pub fn new(now: Instant) -> Self {
        Self {
            gaps: Gaps::new(),
            request: None,
            window: WINDOW_FIRST,
            no_room_until: now,
            fills_seen: 0,
            has_missing_piece: false,
        }
    }

    pub const fn memory_bytes() -> usize {
        Gaps::memory_bytes()
    }

    /// Whether this node still requests missing versions.
    pub fn is_under_way(&self) -> bool {
        !self.gaps.is_empty()
    }

    /// Notes that the datagram that is being read has a page from `peer`.
    pub fn note_page_from(&mut self, peer: Option<MemberSlot>) {
        if let Some(request) = self.request.as_mut().filter(|request| peer == Some(request.supplier)) {
            request.has_new_page = true;
        }
    }

    /// Doubles the number of datagrams in the next request if at least three quarters of the last answer have arrived,
    /// and halves it if less than half has.
    fn adapt_window(&mut self, requested: u8, outstanding: u8) {
        let (requested, arrived) = (u32::from(requested), u32::from(requested - outstanding));
        if arrived * 4 >= requested * 3 {
            self.window = self.window.saturating_mul(2).min(WINDOW_MAX);
        } else if arrived * 2 < requested {
            self.window = (self.window / 2).max(WINDOW_MIN);
        }
        debug_assert!(WINDOW_MIN <= self.window && self.window <= WINDOW_MAX);
    }
}

impl States {
    /// Records that versions of a log are missing here, because a page of the sender has shown it. They are requested
    /// once the current datagram has been read. Returns `false` if they will not be requested, because there was no
    /// room for an entry lately, or because the table of gaps is full.
    pub(in crate::state) fn add_missing(
        &mut self,
        now: Instant,
        sender: Sender,
        log: (NodeId, u32),
        versions: (u64, u64),
    ) -> bool {
        now >= self.fetching.no_room_until && self.add_listed_missing(sender, log, versions)
    }

    /// Like [`Self::add_missing`], but because of a peer's listing. The versions are requested even if there was no
    /// room for an entry lately. These requests stay few, because comparisons that repair nothing become more and more
    /// rare.
    pub(in crate::state) fn add_listed_missing(
        &mut self,
        sender: Sender,
        log: (NodeId, u32),
        versions: (u64, u64),
    ) -> bool {
        self.fetching.gaps.add_missing(log, versions, sender.slot.unwrap_or(MemberSlot::NONE))
    }

    /// Requests the missing versions of the sender's own log, if this node holds later ones. This is called when the
    /// two compare their state.
    ///
    /// Listings show only watermarks. So they do not reveal entries after a gap that a former process has written under
    /// the sender's name and generation. The request does: the sender sees versions that it never wrote, and takes a
    /// higher generation.
    pub(super) fn request_gap_from_owner(&mut self, members: &Members, sender: Sender) {
        let Some(generation) = sender.slot.map(|slot| members.table.get(slot).incarnation.generation()) else { return };
        let Some(log) = self.store.find_log(sender.id, generation) else { return };
        let complete = self.store.log(log).complete;
        let last = self.store.last_version(log);
        if last > complete && self.fetching.gaps.find(sender.id, generation).is_none() {
            // If the table of gaps is full, the next comparison leads to another attempt.
            let _is_recorded = self.add_listed_missing(sender, (sender.id, generation), (complete, last));
        }
    }

    /// Stops requesting a log, because there is no room for more of its entries, or a long page was of no use. The next
    /// comparison finds the missing versions again.
    pub(in crate::state) fn stop_fetching(&mut self, members: &Members, now: Instant, owner: NodeId, generation: u32) {
        self.fetching.no_room_until = now + members.settle_time();
        if let Some(index) = self.fetching.gaps.find(owner, generation) {
            self.fetching.gaps.forget(index);
        }
    }

    /// Takes the next step after a datagram was read. If the datagram was part of an answer, waits for the rest of the
    /// answer, or sends the next request. If there is no request, sends one for the versions that the datagram has
    /// shown to be missing.
    pub(crate) fn continue_fetching(&mut self, cx: &mut Context, members: &Members) {
        if self.fetching.request.is_some() || !self.fetching.gaps.is_empty() {
            self.take_next_step(cx, members);
        }
    }

    fn take_next_step(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let fetching = &mut self.fetching;
        debug_assert!(fetching.request.is_none() || cx.is_armed(Timer::StateFetch), "no request waits for ever");
        let has_filled = core::mem::replace(&mut fetching.fills_seen, fetching.gaps.fills) != fetching.gaps.fills;
        let has_missing_part = core::mem::take(&mut fetching.has_missing_piece) || has_filled;
        let Some(request) = &mut fetching.request else {
            if !fetching.gaps.is_empty() {
                self.request_missing(cx, members);
            }
            return;
        };
        // The member also sends pages unasked, for instance urgent ones. A page outside the gaps is no part of the
        // answer.
        let is_unasked = !has_missing_part && fetching.gaps.has_any_from(request.supplier);
        if !core::mem::take(&mut request.has_new_page) || is_unasked {
            return;
        }
        request.outstanding = request.outstanding.saturating_sub(1);
        request.note_datagram(now);
        let (request, has_progress) = (*request, fetching.gaps.fills != request.fills);
        if !fetching.gaps.has_any_from(request.supplier) {
            fetching.request = None;
            self.request_missing(cx, members);
        } else if request.outstanding == 0 && (has_progress || request.fruitless < FRUITLESS_MAX) {
            fetching.adapt_window(request.requested, 0);
            self.send_request(cx, members, request);
        } else {
            let wait = self.datagram_timeout(cx, members, &request);
            cx.arm(Timer::StateFetch, now + wait);
        }
    }

    /// Returns how long to wait for the next datagram of the member that was asked for missing versions. This is a
    /// multiple of the longest recent pause between its datagrams, because it may be slow or may serve many others.
    fn datagram_timeout(&self, cx: &Context, members: &Members, request: &Request) -> Span {
        let grain = cx.params.gossip_interval / GRAIN_PART;
        let measured = request.longest_pause.map(|pause| (pause * WAIT_FACTOR).min(cx.params.ack_ceiling) + grain);
        measured.unwrap_or_else(|| self.answer_timeout(cx, members, request.supplier))
    }

    /// Sends a request for missing versions to the next member that should have some. If nothing is missing any more,
    /// lets the comparison of replicated state with other members continue.
    fn request_missing(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return;
        }
        let Some(supplier) = self.next_supplier(cx, members) else {
            cx.disarm(Timer::StateFetch);
            self.on_all_fetched(cx, members);
            return;
        };
        let no_request = Request {
            supplier,
            boot: members.table.get(supplier).boot,
            nonce: 0,
            requested: 0,
            outstanding: 0,
            fruitless: 0,
            fills: self.fetching.gaps.fills,
            has_new_page: false,
            active_at: now,
            longest_pause: None,
        };
        self.send_request(cx, members, no_request);
    }

    /// Returns the member from which to request the missing versions of the first incomplete log. If the member that
    /// was chosen before is not up any more, chooses another one for all logs that it should have supplied.
    fn next_supplier(&mut self, cx: &mut Context, members: &Members) -> Option<MemberSlot> {
        let first = *self.fetching.gaps.first()?;
        if can_supply(members, first.supplier) {
            return Some(first.supplier);
        }
        let other = self.other_supplier(cx, members, first.owner, first.supplier);
        match other {
            Some(other) => self.fetching.gaps.change_supplier(first.supplier, other),
            None => self.fetching.gaps.forget_all_from(first.supplier),
        }
        other
    }

    /// Returns the member to ask next for the log of an owner, instead of the member `former`. This is the owner
    /// itself, because it has all of the log. If the owner is not up or is `former`, returns a random member.
    fn other_supplier(
        &mut self,
        cx: &mut Context,
        members: &Members,
        owner: NodeId,
        former: MemberSlot,
    ) -> Option<MemberSlot> {
        let owner = members
            .table
            .find(self.store.member_behind(owner))
            .filter(|slot| *slot != former && can_supply(members, *slot));
        owner.or_else(|| {
            let mut peer = [MemberSlot::NONE];
            (members.roster.sample(&mut cx.rng, &mut peer, |slot| slot != former) == 1).then_some(peer[0])
        })
    }

    /// Sends the next request after `last`. If nothing of the last answer has arrived, the request has the same nonce
    /// as the last one. A member that receives both at once then answers only one.
    fn send_request(&mut self, cx: &mut Context, members: &Members, last: Request) {
        let now = cx.now();
        debug_assert!(self.fetching.gaps.has_any_from(last.supplier), "a request asks for something");
        let progress = self.fetching.gaps.fills != last.fills;
        let fruitless = if progress || last.requested == 0 { 0 } else { last.fruitless + 1 };
        let repeated = last.requested > 0 && last.outstanding == last.requested;
        let nonce = if repeated { last.nonce } else { cx.rng.next_u32() };
        let (window, fills) = (self.fetching.window, self.fetching.gaps.fills);
        let request = Request {
            nonce,
            requested: window,
            outstanding: window,
            fruitless,
            fills,
            has_new_page: false,
            active_at: now,
            ..last
        };
        self.fetching.request = Some(request);
        cx.counters.state_fetches += 1;
        cx.push(members.outgoing(request.supplier, MissingState.into()));
        let wait = self.datagram_timeout(cx, members, &request).max(members.far_timeout(request.supplier));
        let longest = wait.max(cx.params.gossip_interval / 8);
        cx.arm(Timer::StateFetch, now + (wait * (1 << fruitless.min(8))).min(longest));
    }

    /// Requests the missing versions again, because the next datagram of the answer has not arrived in time.
    pub(crate) fn on_state_fetch_timer(&mut self, cx: &mut Context, members: &Members) {
        let request = self.fetching.request.take();
        if let Some(request) = request.filter(|request| request.outstanding == request.requested) {
            self.ask_owners_instead(members, request.supplier);
        }
        // Everything that was requested from this member may have arrived from others, or is now requested from others.
        let Some(request) = request.filter(|request| self.fetching.gaps.has_any_from(request.supplier)) else {
            self.request_missing(cx, members);
            return;
        };
        let progress = self.fetching.gaps.fills != request.fills;
        if request.outstanding < request.requested || request.fruitless > 0 {
            self.fetching.adapt_window(request.requested, request.outstanding);
        }
        if !progress && request.fruitless >= FRUITLESS_MAX {
            self.fetching.gaps.forget_all_from(request.supplier);
            self.request_missing(cx, members);
            return;
        }
        let is_same_instance =
            can_supply(members, request.supplier) && members.table.get(request.supplier).boot == request.boot;
        if is_same_instance && (progress || (request.fruitless + 1) % FRUITLESS_PER_SUPPLIER != 0) {
            self.send_request(cx, members, request);
            return;
        }
        let owner = self.fetching.gaps.first().map_or(cx.me.id, |log_gaps| log_gaps.owner);
        let Some(supplier) = self.other_supplier(cx, members, owner, request.supplier) else {
            self.fetching.gaps.forget_all_from(request.supplier);
            return;
        };
        self.fetching.gaps.change_supplier(request.supplier, supplier);
        self.send_request(
            cx,
            members,
            Request { supplier, boot: members.table.get(supplier).boot, longest_pause: None, ..request },
        );
    }

    /// Makes the owner the supplier of each log that has a gap before an urgent write, because `supplier` has not
    /// answered and may lack these versions too. An owner in another zone is not asked.
    fn ask_owners_instead(&mut self, members: &Members, supplier: MemberSlot) {
        let may_ask = |slot: &MemberSlot| can_supply(members, *slot) && !members.is_far(*slot);
        let store = &self.store;
        self.fetching.gaps.ask_owners(supplier, |owner| members.table.find(store.member_behind(owner)).filter(may_ask));
    }

    /// Writes the request for the missing versions that the receiver should have.
    pub(crate) fn write_state_fetch(&mut self, cx: &mut Context, members: &Members, writer: &mut Writer<'_>) {
        let fetching = &mut self.fetching;
        let Some(Request { supplier, nonce, requested, .. }) = fetching.request else { return };
        if members.table.get(supplier).protocol.1.min(cx.params.newest_protocol) >= FETCH_SINCE {
            let _written = StateFetch::write(writer, (nonce, requested), fetching.gaps.ranges(supplier));
            return;
        }
        let mut last = None;
        for range in fetching.gaps.ranges(supplier) {
            let (owner, generation, after) = (range.owner, range.life, range.after);
            // A member of protocol version 1 sends everything after a version. So request each log once, from its first
            // gap.
            if last.replace((owner, generation)) == Some((owner, generation)) {
                continue;
            }
            if !writer.push(Kind::StateWants, &RawStateWant::new(&StateWant { owner, life: generation, after })) {
                break;
            }
            cx.counters.sent_one(Kind::StateWants);
        }
    }

    /// Advances the [watermark](crate::state) of a log to its first remaining gap, after a page of the log was applied.
    pub(in crate::state) fn advance_over_gaps(&mut self, cx: &mut Context, members: &Members, log: LogSlot) {
        let record = *self.store.log(log);
        let gaps = &mut self.fetching.gaps;
        let Some(index) = gaps.find(record.owner, record.generation) else { return };
        let (log_gaps, reached) = (*gaps.get(index), gaps.complete_upto(index));
        debug_assert!(log_gaps.held_upto <= reached && reached <= log_gaps.known_upto);
        if log_gaps.held_upto > record.complete {
            // Since the gaps were recorded, this node has dropped the log, or a part of it. So forget the gaps. The
            // next comparison finds everything that is missing.
            gaps.forget(index);
            return;
        }
        let is_filled = reached == log_gaps.known_upto;
        if is_filled {
            gaps.forget(index);
        }
        self.advance_watermark(cx, members, log, reached);
        // A missing version may be the write that replaced an omitted entry. So omitted entries count as removed only
        // when no gap is left, except in a log under a member's name.
        if is_filled || record.id().kind() == LogKind::Named {
            let record = self.store.log_mut(log);
            record.floor = record.floor.max(log_gaps.floor.min(reached).min(record.complete));
        }
        if is_filled && log_gaps.has_maybe_removed {
            self.drop_maybe_removed(cx, log);
        }
        if is_filled {
            self.resume_gossip(log);
            self.recheck_superseded(cx, log, log_gaps.held_upto);
        }
    }

    /// Forgets which versions of a log are missing here. The next comparison finds them again.
    pub(in crate::state) fn forget_gaps(&mut self, log: LogSlot) {
        self.forget_gaps_of(self.store.log(log).owner, self.store.log(log).generation);
    }

    /// Like [`Self::forget_gaps`], for a log that need not be in the store.
    pub(in crate::state) fn forget_gaps_of(&mut self, owner: NodeId, generation: u32) {
        if let Some(index) = self.fetching.gaps.find(owner, generation) {
            self.fetching.gaps.forget(index);
        }
    }

    /// Drops the entries of a log that have the mark [`MAYBE_REMOVED`]. All missing versions have arrived, and have not
    /// replaced these entries. So the keys were removed, or have expired.
    fn drop_maybe_removed(&mut self, cx: &mut Context, log: LogSlot) {
        let mut next = self.store.first_after(log, 0);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            if self.store.get(slot).sends == MAYBE_REMOVED {
                self.drop_omitted(cx, slot);
            }
        }
    }

    /// Schedules the removal of the entries of shared keys that a log's writes after the version `after` have
    /// overwritten. They had to stay while the log had gaps.
    fn recheck_superseded(&mut self, cx: &mut Context, log: LogSlot, after: u64) {
        let mut next = self.store.first_after(log, after);
        while let Some(slot) = next {
            next = self.store.next_in_log(slot);
            let entry = self.store.get(slot);
            if entry.is_shared() && !entry.is_tombstone() && entry.stage() == EntryStage::Settled {
                self.schedule_obsolete_checks(cx, slot);
            }
        }
        self.arm_deadlines(cx);
    }

    /// Queues the changes of a log for gossip rounds. While versions of the log were missing here, gossip rounds sent
    /// nothing of it.
    fn resume_gossip(&mut self, log: LogSlot) {
        let first = self.store.entries_to_gossip(log).next();
        if let Some(slot) = first.filter(|_| self.gossip_queue.status(log).is_none()) {
            let class = self.store.get(slot).nature().class;
            self.gossip_queue.put(log, class as usize, 0);
        }
    }
}

/// Whether the slot is that of another member that is up.
fn can_supply(members: &Members, slot: MemberSlot) -> bool {
    slot != LOCAL_SLOT && slot != MemberSlot::NONE && members.table.at(slot).is_some_and(|member| member.state.is_up())
}
