//! Answers the requests of a joining node for parts of the state: the other side of a [walk](super::bootstrap).

use super::bootstrap::WINDOW;
use crate::bounded::LogSlot;
use crate::context::{Context, Message, Outgoing, Sender};
use crate::members::Members;
use crate::state::store::{LogId, STATE_PAGE_HEAD, Store};
use crate::state::{States, push_answer};
use crate::types::{DropReason, Instant, Phase};
use crate::wire::{Kind, RawStateSpan, RawStateWalk, SECTION_HEADER, StatePoint, Writer};

/// After this many empty logs that a joiner does not need, it gets one anyway. So the work for a datagram has a bound.
const SKIPPED_MAX: usize = 8;

impl States {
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
            let Some(page) = self.write_state_page(cx, writer, log, (after, complete), None) else {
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
        let upto = store.page_extent(now, log, (after, record.complete), None, rest).upto;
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
                && store.page_extent(now, log, whole, None, room.saturating_sub(STATE_PAGE_HEAD)).upto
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
    let has_more = |(skipped, log): &(usize, LogSlot)| {
        let record = store.log(*log);
        let same = (record.owner, record.generation) == (at.owner, at.life);
        let after = if same { at.after } else { 0 };
        // Include an empty log that has forgotten tombstones: it keeps the joiner from accepting removed entries
        // from a returning member.
        (!record.is_empty() || record.floor > 0 || *skipped >= SKIPPED_MAX) && record.complete > after
    };
    let logs = store.logs_after(LogId { owner: at.owner, generation: at.life.saturating_sub(1) });
    let (_, log) = logs.enumerate().find(has_more)?;
    let is_same = (store.log(log).owner, store.log(log).generation) == (at.owner, at.life);
    Some((log, if is_same { at.after } else { 0 }))
}
