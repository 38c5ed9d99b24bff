//! Copies the state of a member before this node joins, and checks that a member holds the same state. [`Walk`] and
//! [`PeerCheck`](peer_check::PeerCheck) have the rules, and this file carries out their results.
//!
//! It also answers the requests of a joining node for parts of the state: the other side of a walk.

pub(crate) mod bootstrap;
pub(crate) mod peer_check;

use core::net::SocketAddr;

use crate::bounded::{LogSlot, MemberSlot};
use crate::context::{Context, Message, Outgoing, Sender, Timer};
use crate::members::Members;
use crate::state::store::{LogId, STATE_PAGE_HEAD, Store};
use crate::state::{States, answer, push_answer};
use crate::types::{BootId, DropReason, Instant, Phase, Span};
use crate::wire::{
    Kind, RawStateSpan, RawStateWalk, RawSurveyed, ReadyStatus, SECTION_HEADER, State, StatePoint, Writer,
};
use bootstrap::{Arrival, Copied, FirstCopy, WINDOW, Walk};
use peer_check::{Finding, Scope};

/// The repeated questions of a [check](peer_check) take at most the budget for datagrams divided by this number.
const QUESTIONS_PART: u64 = 16;

/// After this many empty logs that a joiner does not need, it gets one anyway. So the work for a datagram has a bound.
const SKIPPED_MAX: usize = 8;

/// Whether this node is a member that holds the state of its cluster, and can read the datagrams of the others.
pub(crate) fn is_ready(cx: &Context, members: &Members) -> bool {
    cx.phase() == Phase::Joined && cx.life.ready_status() == ReadyStatus::Ready && members.lockout(cx).is_none()
}

impl States {
    /// Begins to copy all entries that a member holds.
    pub(crate) fn begin_state_walk(&mut self, cx: &mut Context, peer: (BootId, SocketAddr), cookie: u64) {
        debug_assert_eq!(cx.phase(), Phase::Joining, "only a joining node copies all state");
        let nonce = cx.rng.next_u64();
        self.first_copy = FirstCopy::Walking(Walk::new(cx.now(), &cx.params, peer, nonce, cookie));
        cx.counters.state_walks += 1;
        self.on_state_walk_timer(cx);
    }

    /// Sends the next requests of the walk, or gives it up.
    pub(crate) fn on_state_walk_timer(&mut self, cx: &mut Context) {
        let Some(walk) = self.first_copy.walk() else { return };
        let Some((requests, wait)) = walk.request(cx.now(), &cx.params) else { return self.end_state_walk(cx) };
        requests.for_each(|request| cx.push(request));
        cx.arm(Timer::StateWalk, cx.now() + wait);
    }

    pub(crate) fn write_state_walk(
        &mut self,
        cx: &mut Context,
        from: StatePoint,
        datagrams: u8,
        writer: &mut Writer<'_>,
    ) {
        if let Some(walk) = self.first_copy.walk() {
            cx.put(writer, Kind::StateWalk, &walk.raw_request(from, datagrams));
        }
    }

    /// Handles the head of a datagram with copied state.
    pub(crate) fn on_state_span(&mut self, cx: &mut Context, sender: Sender, span: &RawStateSpan) {
        let arrival = self.first_copy.walk().and_then(|walk| walk.on_span(cx.now(), &cx.params, sender.boot, span));
        let Some(Arrival { wait, asks_again }) = arrival else {
            cx.counters.late_answers += 1;
            return;
        };
        debug_assert!(cx.is_armed(Timer::StateWalk), "no walk waits for ever");
        if let Some(wait) = wait {
            cx.arm(Timer::StateWalk, cx.now() + wait);
        }
        if asks_again {
            self.on_state_walk_timer(cx);
        }
    }

    /// Ends the walk if all of the state has arrived and was applied.
    pub(crate) fn finish_state_walk(&mut self, cx: &mut Context) {
        if self.first_copy.walk().is_some_and(|walk| walk.after_pages(&self.store)) {
            self.end_state_walk(cx);
        }
    }

    /// Ends the walk, and lets this node join. Comparisons with other members then repair what is still missing, and
    /// this node is not ready before that.
    fn end_state_walk(&mut self, cx: &mut Context) {
        let is_complete = self.first_copy.walk().is_some_and(|walk| walk.is_complete()) && self.gaps.is_empty();
        self.drop_state_walk(cx);
        if cx.phase() == Phase::Joining {
            self.requests.copied = Some(if is_complete { Copied::All } else { Copied::Part });
        }
        self.session.begin_catching_up();
        cx.arm(Timer::StateComparison, cx.now() + cx.params.ack_prior);
    }

    /// Ends any walk, because this node is a member itself now.
    pub(crate) fn end_first_transfer(&mut self, cx: &mut Context) {
        self.drop_state_walk(cx);
        self.joined_at = cx.now();
        self.folds.dropped.has_past = true;
        if self.first_copy.is_restored() {
            self.first_copy = FirstCopy::Idle;
            self.session.begin_catching_up();
            cx.arm(Timer::StateComparison, cx.now() + cx.params.gossip_interval / 4);
        }
    }

    /// Ends any walk without a result.
    pub(crate) fn drop_state_walk(&mut self, cx: &mut Context) {
        if self.first_copy.is_walking() {
            self.first_copy = FirstCopy::Idle;
        }
        cx.disarm(Timer::StateWalk);
    }

    /// Sends the member at a slot the next question, and begins a check with it if none is in progress. Call this until
    /// [`take_agreed`](peer_check::PeerCheck::take_agreed) returns the member. [`Timer::StateCheck`] fires when the check succeeds.
    pub(crate) fn check_peer(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, scope: Scope) {
        let nonce =
            self.peer_check.begin(cx.now(), &mut cx.rng, &self.store, cx.me.id, members.table.peer_at(slot), scope);
        let is_fetching = self.peer_check.handover_peer().is_some_and(|boot| self.serving.open_to(boot).is_some());
        if is_fetching || self.peer_check.is_paused(cx.now()) {
            // The member is fetching pages or has just answered, so it is alive. A question would only take budget from
            // the repair.
            self.peer_check.note_alive(cx.now());
        } else {
            if scope == Scope::AlsoYoung {
                // A node that stops cannot wait for its next probe of the member.
                members.repeat_introduction(cx, slot);
            }
            cx.push(members.table.outgoing(slot, Message::Survey { nonce }));
        }
    }

    /// Returns the member of the present check, if it is alive and has not been silent for `patience`. Otherwise
    /// returns a random member that is alive, a near one if possible.
    pub(crate) fn peer_to_check(&self, cx: &mut Context, members: &Members, patience: Span) -> Option<MemberSlot> {
        let is_alive = |slot: MemberSlot| members.table.at(slot).is_some_and(|member| member.state == State::Alive);
        let present = self.peer_check.peer().filter(|slot| is_alive(*slot));
        if present.is_some() && !self.peer_check.is_silent(cx.now(), patience) {
            return present;
        }
        let mut found = [MemberSlot::NONE];
        let is_found =
            members.roster.sample(&mut cx.rng, &mut found, |slot| is_alive(slot) && Some(slot) != present) == 1;
        is_found.then_some(found[0]).or(present)
    }

    /// Whether a check is in progress whose member has had nothing for this node for `patience`.
    pub(crate) fn is_peer_fruitless(&self, now: Instant, patience: Span) -> bool {
        self.peer_check.is_fruitless(now, self.sync.repaired_at(), patience) && self.gaps.is_empty()
    }

    /// Handles an answer to a survey. Returns `false` if it does not belong to the check.
    pub(super) fn on_answer_to_check(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawSurveyed,
    ) -> bool {
        let now = cx.now();
        let finding = self.peer_check.on_answer(now, &self.store, cx.me.id, sender, raw);
        let (Some(finding), Some(slot)) = (finding, sender.slot) else { return false };
        if matches!(finding, Finding::Lacks(_) | Finding::Differs) {
            self.peer_check.pause(now + Span::secs(QUESTIONS_PART) / cx.params.datagrams_per_second);
        }
        match finding {
            Finding::Lacks(want) => answer(cx, sender, Message::StateReply { want }),
            Finding::HoldsLog { nonce } => cx.push(members.table.outgoing(slot, Message::Survey { nonce })),
            Finding::Agrees => cx.arm(Timer::StateCheck, now),
            Finding::Differs if self.session.is_idle() && cx.budgets.repair.spend(now, 1) => {
                self.begin_comparison(cx, members, slot);
            }
            Finding::Differs | Finding::Repeated => {}
        }
        true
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
        outgoing: &Outgoing,
        (nonce, from, part, parts): (u64, StatePoint, u8, u8),
        writer: &mut Writer<'_>,
    ) {
        let now = cx.now();
        let room = writer.remaining().saturating_sub(SECTION_HEADER + size_of::<RawStateSpan>());
        let to = span_end(&self.store, now, from, room);
        debug_assert!(from < to, "a receiver drops an empty span");
        let parts = if to.owner == StatePoint::END.owner { part } else { parts };
        let more = part < parts && cx.admit_stranger(outgoing.to);
        let parts = if more { parts } else { part };
        debug_assert!(0 < part && part <= parts);
        cx.put(writer, Kind::StateSpan, &RawStateSpan::new(nonce, (from, to), (part, parts)));
        let mut at = from;
        while at < to {
            let Some((log, after)) = next_log_after(&self.store, at) else { break };
            let complete = self.store.log(log).complete;
            let Some(page) = self.write_state_page(cx, writer, log, after, complete, None) else {
                break;
            };
            let record = self.store.log(log);
            at = StatePoint { owner: record.owner, life: record.generation, after: page.upto };
        }
        if more {
            let message = Message::StateSpan { nonce, from: to, part: part + 1, parts };
            push_answer(cx, Outgoing { message, ..*outgoing });
        }
    }
}

/// Returns how far the replicated state fits into `room` bytes, beginning at the point `from`.
fn span_end(store: &Store, now: Instant, from: StatePoint, room: usize) -> StatePoint {
    let (mut at, mut left) = (from, room);
    while let Some((log, after)) = next_log_after(store, at) {
        let Some(rest) = left.checked_sub(STATE_PAGE_HEAD) else { return at };
        let record = store.log(log);
        let upto = store.page_extent(now, log, after, record.complete, None, rest).upto;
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
            let fits_next = begin_of_log > from
                && store.page_extent(now, log, after, record.complete, None, room.saturating_sub(STATE_PAGE_HEAD)).upto
                    == record.complete;
            return if fits_next { begin_of_log } else { at };
        }
        left = rest - entries_len(store, now, log, after, upto);
    }
    StatePoint::END
}

/// Returns the length in bytes of the entries of a log after the version `after` and up to `upto`.
fn entries_len(store: &Store, now: Instant, log: LogSlot, after: u64, upto: u64) -> usize {
    let mut before = after;
    let mut len = 0;
    for slot in store.entries_after(log, after) {
        let entry = store.wire_entry(now, slot);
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
fn next_log_after(store: &Store, at: StatePoint) -> Option<(LogSlot, u64)> {
    let logs = store.logs_after(LogId { owner: at.owner, generation: at.life.saturating_sub(1) });
    for (skipped, log) in logs.enumerate() {
        let record = store.log(log);
        let after = if (record.owner, record.generation) == (at.owner, at.life) { at.after } else { 0 };
        // Include an empty log that has forgotten tombstones: it keeps the joiner from accepting removed entries
        // from a returning member.
        let is_wanted = !record.is_empty() || record.floor > 0 || skipped >= SKIPPED_MAX;
        if is_wanted && record.complete > after {
            return Some((log, after));
        }
    }
    None
}
