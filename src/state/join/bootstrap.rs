//! Copies the whole replicated state of a member before this node joins. As a member, it then needs only the new
//! writes.
//!
//! This transfer is called a *walk*: each request has a cursor ([`StatePoint`]), and each datagram of the answer covers
//! a *span* between two cursors. Lost spans are requested again while the walk goes on, as with selective
//! acknowledgements in TCP. Go-back-N would waste most of a window of 32 datagrams if one in five is lost.

use arrayvec::ArrayVec;

use super::bootstrap_gaps::MISSING_RANGES_MAX;
use crate::bounded::LogSlot;
use crate::context::{Context, Message, Outgoing, Receiver, Sender, Timer};
use crate::members::Members;
use crate::state::States;
use crate::types::{BootId, DropReason, Instant, NodeId, Phase, Span};
use crate::wire::{Kind, RawStatePage, RawStateSpan, RawStateWalk, SECTION_HEADER, StateHead, StatePoint, Writer};

/// The number of datagrams with replicated state that one request asks for.
const WINDOW: u8 = 32;
/// After this many requests in succession that have brought nothing new, this node stops copying the state of a member.
const FRUITLESS_MAX: u8 = 5;
/// The maximum time for copying the state of a member, in hello intervals. After that, this node joins without the
/// rest, and gets it by comparing its state with other members.
const WALK_INTERVALS: u32 = 50;

/// The wait for an answer is this many times as long as the time that the last answer took.
const WAIT_FACTOR: u32 = 8;

/// The progress of copying the state of a member before this node joins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Walk {
    peer: (BootId, core::net::SocketAddr),
    /// The nonce of all requests of this walk.
    nonce: u64,
    /// The cookie that the member has given to this node. The member does not answer a stranger without it.
    cookie: u64,
    /// The point up to which the state has arrived, apart from the parts in [`States::missing_ranges`].
    copied_to: StatePoint,
    /// The point from which on the last request asked for state.
    last_requested_from: StatePoint,
    /// The number of the last datagram that has arrived. The datagrams of each answer are counted from 1.
    last_part: u8,
    /// The number of requests that were sent since something new last arrived.
    fruitless: u8,
    began_at: Instant,
    requested_at: Instant,
    /// The time to wait for an answer. While requests bring nothing new, the wait doubles each time.
    timeout: Span,
    /// The end of the span in the datagram that is being read.
    span_end: Option<StatePoint>,
    /// Whether the member has skipped entries of a span, because they are too long for one datagram.
    has_skipped: bool,
    /// The number of entries that this node had refused when the walk began.
    refused_before: u64,
}

impl States {
    /// Whether this node is copying the state of the sender. It then accepts the sender's pages, although it is not a
    /// member yet. The pages of a snapshot are accepted in the same way.
    pub(in crate::state) fn walks_state_with(&self, sender: Sender) -> bool {
        self.walk.is_some_and(|walk| walk.peer.0 == sender.boot) || self.is_restoring()
    }

    /// Begins to copy all entries that a member holds.
    pub(crate) fn begin_state_walk(&mut self, cx: &mut Context, peer: (BootId, core::net::SocketAddr), cookie: u64) {
        debug_assert_eq!(cx.phase(), Phase::Joining, "only a joining node copies all state");
        let now = cx.now();
        let nonce = cx.rng.next_u64();
        let timeout = cx.params.ack_prior;
        self.walk = Some(Walk {
            peer,
            nonce,
            cookie,
            copied_to: StatePoint::START,
            last_requested_from: StatePoint::START,
            last_part: 0,
            fruitless: 0,
            began_at: now,
            requested_at: now,
            timeout,
            span_end: None,
            has_skipped: false,
            refused_before: cx.counters.state_refused,
        });
        self.missing_ranges.clear();
        cx.counters.state_walks += 1;
        self.send_walk_requests(cx);
    }

    /// Requests the lost parts of the state again, and also the next part unless too many were lost. Ends the copying
    /// if it takes too long, or if several requests in succession have brought nothing new.
    fn send_walk_requests(&mut self, cx: &mut Context) {
        let now = cx.now();
        let Some(walk) = &mut self.walk else { return };
        walk.fruitless += 1;
        let late = now.since(walk.began_at) > cx.params.hello_interval * WALK_INTERVALS;
        if walk.fruitless > FRUITLESS_MAX || late {
            self.end_state_walk(cx);
            return;
        }
        let lost = self.missing_ranges.iter().map(|range| (range.from, range.datagrams));
        let continues = walk.copied_to < StatePoint::END && self.missing_ranges.len() <= MISSING_RANGES_MAX / 2;
        let requested: ArrayVec<_, { MISSING_RANGES_MAX + 1 }> =
            lost.chain(continues.then_some((walk.copied_to, WINDOW))).collect();
        debug_assert!(!requested.is_empty(), "the copying ends when nothing is missing");
        (walk.requested_at, walk.last_part) = (now, 0);
        walk.last_requested_from = requested.last().map_or(walk.copied_to, |(from, _)| *from);
        let ((boot, to), longest) = (walk.peer, cx.params.ack_prior);
        let wait = (walk.timeout * (1 << (walk.fruitless - 1).min(FRUITLESS_MAX))).min(longest);
        for (from, datagrams) in requested {
            let message = Message::StateWalk { from, datagrams };
            cx.push(Outgoing { to, receiver: Receiver::Stranger(Some(boot)), message });
        }
        cx.arm(Timer::StateWalk, now + wait);
    }

    pub(crate) fn write_state_walk(
        &mut self,
        cx: &mut Context,
        (from, datagrams): (StatePoint, u8),
        writer: &mut Writer<'_>,
    ) {
        let Some(walk) = &self.walk else { return };
        let request = RawStateWalk::new(walk.nonce, walk.cookie, from, datagrams);
        cx.put(writer, Kind::StateWalk, &request);
    }

    pub(crate) fn on_state_walk_timer(&mut self, cx: &mut Context) {
        self.send_walk_requests(cx);
    }

    /// Stops copying the replicated state of another member if all of it has arrived and was applied.
    pub(crate) fn finish_state_walk(&mut self, cx: &mut Context) {
        if let Some(walk) = &mut self.walk {
            let store = &self.store;
            let has_arrived = |end: StatePoint| {
                let reaches =
                    |log| store.log(log).complete >= end.after || store.find_version(log, end.after).is_some();
                end.owner == StatePoint::END.owner || store.find_log(end.owner, end.life).is_some_and(reaches)
            };
            walk.has_skipped |= !walk.span_end.take().is_none_or(has_arrived);
        }
        if self.has_copied_all() {
            self.end_state_walk(cx);
        }
    }

    fn has_copied_all(&self) -> bool {
        let at_end = self.walk.as_ref().is_some_and(|walk| walk.copied_to.owner == StatePoint::END.owner);
        at_end && self.missing_ranges.is_empty()
    }

    /// Handles a page of the walk that follows a gap in its log. `held` is the [watermark](crate::state). If the gap is
    /// a lost span, the page is requested again with it, because only a page without a gap before it advances the
    /// watermark.
    pub(in crate::state) fn refetch_in_walk(&mut self, head: &StateHead, held: u64) {
        let at = |after| StatePoint { owner: head.owner, life: head.life, after };
        if self.missing_ranges.any_between(at(held), at(head.base)) {
            self.missing_ranges.add((at(head.base), at(head.upto)), 1);
        }
    }

    /// Stops copying the replicated state of another member, and lets this node join. Comparisons with other members
    /// then repair what is still missing, and this node is not ready before that.
    fn end_state_walk(&mut self, cx: &mut Context) {
        let has_stored_all = |walk: Walk| !walk.has_skipped && walk.refused_before == cx.counters.state_refused;
        self.is_copy_complete = self.has_copied_all()
            && self.walk.is_some_and(has_stored_all)
            && !self.missing_ranges.has_overflowed
            && !self.fetching.is_under_way();
        self.walk = None;
        cx.disarm(Timer::StateWalk);
        if cx.phase() == Phase::Joining {
            self.requests.finish_joining = true;
        }
        self.begin_catching_up(cx);
    }

    /// Stops copying the replicated state of another member, because this node is a member itself now.
    pub(crate) fn end_first_transfer(&mut self, cx: &mut Context) {
        self.drop_state_walk(cx);
        self.joined_at = cx.now();
        if core::mem::take(&mut self.is_restored) {
            self.begin_catching_up(cx);
            cx.arm(Timer::StateComparison, cx.now() + cx.params.gossip_interval / 4);
        }
    }

    /// Stops copying the replicated state of another member, because this node does not try to join any more.
    pub(crate) fn drop_state_walk(&mut self, cx: &mut Context) {
        self.walk = None;
        cx.disarm(Timer::StateWalk);
    }

    /// Whether this node is copying the state of another member before it joins.
    pub(crate) const fn walks_state(&self) -> bool {
        self.walk.is_some()
    }

    /// Handles the head of a datagram with copied state. The head says which part of the state the pages after it
    /// cover.
    pub(crate) fn on_state_span(&mut self, cx: &mut Context, sender: Sender, span: &RawStateSpan) {
        let now = cx.now();
        let longest = cx.params.ack_prior;
        let Some(walk) = self.walk.as_mut().filter(|w| w.nonce == span.nonce() && w.peer.0 == sender.boot) else {
            cx.counters.late_answers += 1;
            return;
        };
        debug_assert!(cx.is_armed(Timer::StateWalk), "no walk waits for ever");
        let (from, to, (part, _)) = (span.from(), span.to(), span.part());
        walk.span_end = Some(to);
        let mut is_new = self.missing_ranges.fill(from, to);
        if to > walk.copied_to {
            self.missing_ranges.add((walk.copied_to, from), part.saturating_sub(walk.last_part + 1).max(1));
            (walk.copied_to, walk.last_part, is_new) = (to, part, true);
        }
        if is_new {
            if walk.fruitless == 1 {
                let took = now.since(walk.requested_at) * WAIT_FACTOR;
                walk.timeout = took.clamp(longest / WAIT_FACTOR, longest);
            }
            walk.fruitless = 0;
        }
        let is_last = span.is_last() && from >= walk.last_requested_from;
        let wait = walk.timeout;
        if is_new {
            cx.arm(Timer::StateWalk, now + wait);
        }
        // After the last datagram of the answer, send the next request, unless all of the state has arrived. In that
        // case, `finish_state_walk` ends the copying once the pages in this datagram have been applied.
        if is_last && !self.has_copied_all() {
            self.send_walk_requests(cx);
        }
    }

    /// Handles the request of a joining node for a part of the state.
    pub(crate) fn on_state_walk(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawStateWalk,
    ) -> Result<(), DropReason> {
        let now = cx.now();
        if cx.phase() != Phase::Joined {
            return Err(DropReason::NotRunning);
        }
        if sender.slot.is_none() && !members.join.cookies.check(now, sender.addr, sender.boot, raw.cookie()) {
            return Err(DropReason::BadCookie);
        }
        if !cx.admit_stranger(sender.addr) {
            return Err(DropReason::OverBudget);
        }
        let parts = raw.datagrams().min(WINDOW);
        cx.answer(sender, Message::StateSpan { nonce: raw.nonce(), from: raw.from(), part: 1, parts })
    }

    /// Writes one datagram of the state that another node copies: all entries from a point on, as many as fit. Then
    /// queues the next datagram of the answer, which has at most `parts` datagrams.
    pub(crate) fn write_state_span(
        &mut self,
        cx: &mut Context,
        members: &Members,
        outgoing: &Outgoing,
        (nonce, from, part, parts): (u64, StatePoint, u8, u8),
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let room = writer.remaining().saturating_sub(SECTION_HEADER + size_of::<RawStateSpan>());
        let to = self.span_end(now, from, room);
        debug_assert!(from < to, "a receiver drops an empty span");
        let parts = if to.owner == StatePoint::END.owner { part } else { parts };
        let more = part < parts && cx.admit_stranger(outgoing.to);
        let parts = if more { parts } else { part };
        debug_assert!(0 < part && part <= parts);
        cx.put(writer, Kind::StateSpan, &RawStateSpan::new(nonce, (from, to), (part, parts)));
        let mut at = from;
        while let Some((log, after)) = self.next_log_after(at).filter(|_| at < to) {
            let complete = self.store.log(log).complete;
            let Some(page) = self.write_state_page(cx, members, writer, log, (after, complete), None) else {
                break;
            };
            let record = self.store.log(log);
            at = StatePoint { owner: record.owner, life: record.generation, after: page.upto };
        }
        if more {
            let message = Message::StateSpan { nonce, from: to, part: part + 1, parts };
            let queued = cx.push_answer(Outgoing { message, ..*outgoing });
            cx.counters.budget_held += u64::from(!queued);
        }
    }

    /// Returns how far the replicated state fits into `room` bytes, beginning at the point `from`.
    fn span_end(&self, now: Instant, from: StatePoint, room: usize) -> StatePoint {
        const HEAD: usize = SECTION_HEADER + size_of::<RawStatePage>();
        let (mut at, mut left) = (from, room);
        while let Some((log, after)) = self.next_log_after(at) {
            let Some(rest) = left.checked_sub(HEAD) else { return at };
            let record = self.store.log(log);
            let upto = self.store.page_extent(now, log, (after, record.complete), None, rest).upto;
            if upto <= after {
                // The next entry does not fit, or is damaged. If it is the first one in the datagram, another datagram
                // would not help, so skip the rest of the log.
                let end_of_log =
                    StatePoint { owner: record.owner, life: record.generation, after: record.complete.max(after + 1) };
                return if at == from { end_of_log } else { at };
            }
            let begin_of_log = at;
            at = StatePoint { owner: record.owner, life: record.generation, after: upto };
            if upto < record.complete {
                // If the log fits into one datagram, do not split it between two. If the first part were lost, the
                // receiver would have to request the second one again too.
                let whole = (after, record.complete);
                let fits_next = begin_of_log > from
                    && self.store.page_extent(now, log, whole, None, room.saturating_sub(HEAD)).upto == record.complete;
                return if fits_next { begin_of_log } else { at };
            }
            left = rest - self.entries_len(now, log, after, upto);
        }
        StatePoint::END
    }

    /// Returns the length in bytes of the entries of a log after the version `after` and up to `upto`.
    fn entries_len(&self, now: Instant, log: LogSlot, after: u64, upto: u64) -> usize {
        let mut before = after;
        let mut len = 0;
        for slot in self.store.entries_after(log, after) {
            let entry = self.store.wire_entry(now, slot);
            if entry.draft.version > upto {
                break;
            }
            len += entry.wire_len(before);
            before = entry.draft.version;
        }
        len
    }

    /// Returns the first log that has entries after a point of the state, and the version after which these entries
    /// begin. The state is in the order of owner, generation and version.
    fn next_log_after(&self, at: StatePoint) -> Option<(LogSlot, u64)> {
        let store = &self.store;
        let has_more = |log: &LogSlot| {
            let record = store.log(*log);
            let same = (record.owner, record.generation) == (at.owner, at.life);
            let later = (record.owner, record.generation) > (at.owner, at.life);
            let after = if same { at.after } else { 0 };
            // Include an empty log that has forgotten tombstones: it keeps the joiner from accepting removed entries
            // from a returning member.
            (!record.is_empty() || record.floor > 0) && (later || same) && record.complete > after
        };
        // Search one range of owner ids after the other, so that not all logs are read. The first range has one log on
        // average, and each further one is twice as wide.
        let mut width = (u64::MAX / u64::from(store.log_count().max(1))).max(1);
        let mut first = at.owner.as_u64();
        loop {
            let last = first.saturating_add(width);
            let next = store.logs_in(NodeId::from_u64(first), NodeId::from_u64(last)).filter(has_more);
            let next = next.min_by_key(|log| (store.log(*log).owner, store.log(*log).generation));
            if let Some(log) = next {
                let record = store.log(log);
                let same = (record.owner, record.generation) == (at.owner, at.life);
                return Some((log, if same { at.after } else { 0 }));
            }
            if last == u64::MAX {
                return None;
            }
            (first, width) = (last, width.saturating_mul(2));
        }
    }
}
