//! Decides whether missing rumors were published before this node joined. Such rumors are not reported as lost.
//!
//! The first digest exchange of a new member (`start`) shows only the rumors that one peer knows. Older rumors may turn
//! up at any later time, for example when a partition heals. So before a node gives up the first rumors of an origin,
//! it sends a *start request*: how many rumors had the origin published when this node joined? The origin knows that.
//! Other members estimate it from the rumors that they have received. If the answer is late, the rumors are given up,
//! but the loss report is deferred (`losses`).
//!
//! Members of protocol versions below 4 do not answer. The node then relies on the ages of the rumors that they retain.

use core::num::NonZeroU64;

use super::missing::waits_for;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Sender};
use crate::members::{LOCAL_SLOT, Members};
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_start::{RawRumorStart, RawRumorStartRequest, StartRequest};
use crate::rumors::origins::{Origin, Start};
use crate::types::{DropReason, Instant, Span};
use crate::wire::{Digest, Kind, RawRumorIds, RumorIds, Writer};

/// How long a node waits to learn which rumors predate its join, before it may give up missing ones. The unit is
/// [`Members::settle_time`].
const ANSWER_WAIT: u32 = 2;
/// A node waits longer to learn which rumors predate its join if their origin is up and able to answer: at least the
/// retention time divided by this number.
const CERTAIN_ANSWER_WAIT_PART: u32 = 4;
/// After each this many requests without a timely answer, a node waits one more ack timeout for the next answer.
const QUESTIONS_PER_PATIENCE: u8 = 16;
/// The first protocol version that answers a [`RawRumorStartRequest`].
pub(super) const ANSWERS_VERSION: u8 = 4;
/// The rates of two clocks differ by at most one part in this many. NTP slews each by at most half as much.
const CLOCK_RATE_PART: u32 = 1_000;

/// Returns the maximum drift of another member's clock since this node joined. A rumor counts as published before the
/// join only if it precedes the join by more than this, so that no real loss goes unreported.
fn clock_error(cx: &Context, joined_at: Instant) -> Span {
    cx.now().since(joined_at) / CLOCK_RATE_PART
}

/// Returns the longest time that another member's clock may have counted since this node joined.
fn time_since_join(cx: &Context, joined_at: Instant) -> Span {
    cx.now().since(joined_at) + clock_error(cx, joined_at)
}

/// Returns by how much the time to which an answer refers may lie after the join.
pub(super) fn tolerated_delay(cx: &Context) -> Span {
    cx.params.gossip_interval * 2
}

impl Rumors {
    /// Notes that no later loss of an origin's rumors can be from before this node joined. This holds if none is
    /// missing, and the last one was published after the join. Must be called before a gap opens.
    pub(super) fn note_if_start_is_past(&mut self, origin: OriginSlot) {
        let record = self.origins.get(origin);
        // Without a retained rumor, the time of the last publication may be only the estimate of `add_origin`.
        let is_past = || record.retained > 0 && self.joined_at.is_some_and(|at| at < record.last_published);
        if record.start != Start::Known && !record.window.has_gap() && is_past() {
            self.origins.get_mut(origin).start = Start::Known;
        }
    }

    /// Whether the missing rumors of an origin must not be given up yet, because they may be from before the join, and
    /// an answer may still come.
    pub(super) fn awaits_start(&self, cx: &Context, members: &Members, origin: OriginSlot) -> bool {
        let record = self.origins.get(origin);
        if record.start != Start::Awaited {
            return false;
        }
        let mut wait = members.settle_time() * ANSWER_WAIT;
        if self.answering_slot(cx, members, record).is_some() {
            wait = wait.max(cx.params.rumor_retention / CERTAIN_ANSWER_WAIT_PART);
        }
        record.gap.is_none_or(|gap| cx.now().since(gap.since) < wait)
    }

    /// Returns the member slot of an origin, if it is up and its protocol version can say which rumors predate a join.
    pub(super) fn answering_slot(&self, cx: &Context, members: &Members, record: &Origin) -> Option<MemberSlot> {
        let answers = |slot: &MemberSlot| *slot != LOCAL_SLOT && members.table.get(*slot).protocol.1 >= ANSWERS_VERSION;
        members.table.find(record.id).filter(|slot| answers(slot) && self.is_up(cx, members, record))
    }

    /// Whether to accept a rumor while this node does not know which rumors of its origin predate the join. Returns
    /// `false` if the rumor would slide the receive window past missing rumors that must not be given up yet. A refused
    /// rumor is requested again later.
    pub(in crate::rumors) fn admits_before_start_is_known(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        (sequence, published_at): (u64, Instant),
    ) -> bool {
        self.note_if_start_is_past(origin);
        self.note_if_published_before_join(cx, origin, sequence, published_at);
        let record = self.origins.get(origin);
        let pushed_out = sequence.saturating_sub(u64::from(cx.params.limits.rumor_window));
        if pushed_out <= record.window.complete().max(record.maybe_before_join) {
            return true;
        }
        if self.awaits_start(cx, members, origin) {
            self.origins.get_mut(origin).window.note_used(sequence);
            self.note_origin_change(cx, members, origin);
            return false;
        }
        self.end_wait_for_start(origin);
        true
    }

    /// If the publication time `at` is before the join, excludes this rumor and all earlier ones from loss reports.
    pub(in crate::rumors) fn note_if_published_before_join(
        &mut self,
        cx: &Context,
        origin: OriginSlot,
        sequence: u64,
        at: Instant,
    ) {
        if self.is_before_join(cx, at) {
            self.origins.get_mut(origin).note_before_join(sequence);
        }
    }

    /// Whether a rumor was published before this node joined. Publication times are estimates, so the last gossip
    /// interval before the join counts as after it: an extra rumor does less harm than a missed one.
    pub(in crate::rumors) fn is_before_join(&self, cx: &Context, published_at: Instant) -> bool {
        let latest = published_at + cx.params.gossip_interval;
        self.joined_at.is_none_or(|joined_at| latest < joined_at && latest + clock_error(cx, joined_at) < joined_at)
    }

    /// Asks the member at `slot` which rumors of an origin predate this node's join, because its digest shows that it
    /// lacks the first missing one. Asks the origin too, if it is up.
    pub(super) fn ask_for_start(
        &self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        slot: MemberSlot,
        digest: &Digest,
    ) {
        let record = self.origins.get(origin);
        let supplied_after = digest.complete.checked_sub(u64::from(digest.kept)).filter(|_| digest.kept > 0);
        let request = StartRequest { origin, receiver: slot, supplied_after: supplied_after.and_then(NonZeroU64::new) };
        // If the outbox is full, the next digest causes another request.
        let _queued = cx.try_push(members.outgoing(slot, request.into()));
        let of_origin = members.table.find(record.id).filter(|other| *other != slot && *other != LOCAL_SLOT);
        if let Some(receiver) = of_origin.filter(|_| self.is_up(cx, members, record)) {
            let request = StartRequest { origin, receiver, supplied_after: None };
            let _queued = cx.try_push(members.outgoing(receiver, request.into()));
        }
    }

    /// Writes a [`RawRumorStartRequest`]. Also requests the first rumor that the receiver can supply: its age may give
    /// the answer, even if the receiver speaks a protocol version below 4.
    pub(crate) fn write_start_request(
        &self,
        cx: &mut Context,
        members: &Members,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        let (Some(record), Some(joined_at)) = (self.origins.at(request.origin), self.joined_at) else { return };
        if let Some(base) = request.supplied_after {
            let ids = RumorIds { origin: record.id, boot: record.boot, base: base.get(), which: 1 };
            cx.put(writer, Kind::RumorWants, &RawRumorIds::new(&ids));
        }
        // The request names a relative time, which gets later while it travels. So if this node will wait long for the
        // answer, it names a time before the join.
        let slot = request.receiver;
        let patience = members.ack_timeout(cx, slot).max(waits_for(cx, members, Some(slot)).round_trip);
        let patience = patience * (1 + u32::from(self.deferred.questions(request.origin) / QUESTIONS_PER_PATIENCE));
        let lead = members.travel_time(slot).unwrap_or_default() + patience.saturating_sub(tolerated_delay(cx));
        let ago = time_since_join(cx, joined_at) + lead;
        let written = RawRumorStartRequest::new(record.id, record.boot, ago).write(writer);
        debug_assert!(written, "the datagram is nearly empty");
    }

    /// Tells a member how many rumors an origin had published when that member joined, as far as this node knows.
    pub(crate) fn on_start_request(&self, cx: &mut Context, sender: Sender, request: &RawRumorStartRequest) {
        let (id, boot) = request.origin();
        if sender.slot.is_none() {
            return cx.counters.count_drop(DropReason::UnknownSender);
        }
        if !cx.handles(id) {
            return;
        }
        let at = cx.now() - request.ago();
        let remembered = if self.is_own(cx, id, boot) { self.history.published_before(at) } else { 0 };
        let received = match self.origins.find(id, boot) {
            Some(origin) if self.origins.get(origin).last_published.max(self.skipped_at) < at => {
                self.origins.get(origin).window.complete()
            }
            Some(origin) => self.last_stored_before(origin, at),
            None if self.skipped_at < at => self.forgotten.watermark_before(id, boot, at),
            None => 0,
        };
        if let Err(reason) = cx.answer(sender, request.answer(received.max(remembered)).into()) {
            cx.counters.count_drop(reason);
        }
    }

    /// Returns the sequence number of the last rumor of an origin in the store that was published before the time `at`,
    /// or 0. The search may end at an earlier rumor if some in between are lost.
    fn last_stored_before(&self, origin: OriginSlot, at: Instant) -> u64 {
        let (mut low, mut high, mut found) = (1, self.origins.get(origin).window.complete(), 0);
        while low <= high {
            let middle = low + (high - low) / 2;
            match self.store.find(origin, middle).map(|index| self.store.get(index).published_at < at) {
                Some(true) => (found, low) = (middle, middle + 1),
                Some(false) => high = middle - 1,
                None => low = middle + 1,
            }
        }
        found
    }

    /// Processes the answer to a [`RawRumorStartRequest`]. Only the answer of the origin itself is final.
    pub(crate) fn on_start_answer(&mut self, cx: &mut Context, sender: Sender, answer: &RawRumorStart) {
        let (id, boot) = answer.request().origin();
        let (Some(_), Some(joined_at)) = (sender.slot, self.joined_at) else { return };
        let Some(origin) = cx.handles(id).then(|| self.origins.find(id, boot)).flatten() else { return };
        // If the request was delayed, the answer may refer to a time after the join.
        if time_since_join(cx, joined_at) > answer.request().ago() + tolerated_delay(cx) {
            cx.counters.late_answers += 1;
            return;
        }
        let record = self.origins.get_mut(origin);
        if record.start != Start::Known || self.deferred.has(origin) {
            record.note_before_join(answer.sequence());
        }
        if (sender.id, sender.boot.tag()) == (id, boot) {
            record.start = Start::Known;
            self.report_deferred(cx, origin);
        }
    }

    /// Stops waiting to learn which rumors of an origin predate the join, because its missing rumors are given up now.
    pub(super) fn end_wait_for_start(&mut self, origin: OriginSlot) {
        let record = self.origins.get_mut(origin);
        if record.start == Start::Awaited {
            record.start = Start::Overdue;
        }
    }

    /// Keeps the rumors up to `up_to` from being reported as lost, if all rumors of their origin may predate the join.
    pub(super) fn note_if_before_join(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, up_to: u64) {
        if !self.may_predate_join(cx, members, origin) {
            return;
        }
        if is_predecessor(cx, self.origins.get(origin)) {
            self.origins.get_mut(origin).note_before_join(up_to);
        } else if !self.presumed_old.is_full() {
            self.presume_old(cx, origin, up_to);
        }
    }

    /// Keeps the rumors up to `up_to` from being reported as lost, if an earlier instance of this node published them.
    pub(super) fn note_if_replaced(&mut self, cx: &Context, members: &Members, origin: OriginSlot, up_to: u64) {
        if was_replaced(cx, members, self.origins.get(origin)) {
            self.origins.get_mut(origin).note_before_join(up_to);
        }
    }

    /// Keeps the rumors up to `end` from being reported as lost, if another instance with this node's name published
    /// them. Does nothing if a rumor of that instance from after the join has arrived. The age that was gossiped with
    /// `end` is ignored, because it may be a guess.
    pub(super) fn note_if_end_of_predecessor(&mut self, cx: &Context, origin: OriginSlot, end: u64) {
        let record = self.origins.get_mut(origin);
        let has_none = record.window.complete() <= record.maybe_before_join && record.retained == 0;
        if is_predecessor(cx, record) && (has_none || self.joined_at.is_some_and(|at| record.last_published < at)) {
            record.note_before_join(end);
        }
    }

    /// Whether all rumors of an origin may have been published before this node joined.
    ///
    /// Once an origin has died or left, members stop sending digests of it when its last rumor is older than the
    /// retention time. They do not all stop at the same moment. So a node may first learn of such an origin after it
    /// has joined, from a member that still sends digests of it.
    ///
    /// Returns `false` in these cases:
    /// - A rumor has arrived that the origin published after this node joined.
    /// - The origin may have been a member together with this node: see [`may_have_been_member`].
    /// - The gap is recent. The origin may be a new member that this node has not heard of yet.
    /// - The gap appeared more than the retention time and one spreading time after the join. By then, no member sends
    ///   digests of origins that left before the join.
    fn may_predate_join(&self, cx: &Context, members: &Members, origin: OriginSlot) -> bool {
        let now = cx.now();
        let settle = members.settle_time();
        let digests_end = cx.params.rumor_retention + settle;
        let record = self.origins.get(origin);
        let Some(gap) = record.gap else { return false };
        let joined_lately = self.joined_at.is_none_or(|joined_at| gap.since.since(joined_at) < digests_end);
        // True if `last_arrival` is still the placeholder that `add_origin` has set.
        let has_none = record.window.complete() == 0 && record.last_arrival + cx.params.rumor_retention <= gap.since;
        let all_are_old = has_none || self.joined_at.is_some_and(|at| record.last_published < at);
        let missing_for_long = now.since(gap.since) >= settle;
        was_replaced(cx, members, record)
            || all_are_old
                && (is_predecessor(cx, record)
                    || joined_lately && missing_for_long && !may_have_been_member(members, record))
    }
}

/// Whether an origin is another instance with this node's name. Barring a name conflict, that instance ended before
/// this node joined.
fn is_predecessor(cx: &Context, record: &Origin) -> bool {
    record.id == cx.me.id && record.boot != cx.me.boot.tag()
}

/// Whether an origin is an earlier instance of this node, and the member tables confirm that this node has succeeded
/// it. This overrides the ages of its rumors, which are too low if a paused member has forwarded them.
fn was_replaced(cx: &Context, members: &Members, record: &Origin) -> bool {
    let join = &members.join;
    is_predecessor(cx, record) && !join.predecessors.is_empty() && join.reported_conflict.is_none()
}

/// Whether the member table holds this instance of an origin, or may have held it.
///
/// If too many instances have left the table to remember them all, every instance of a known member is assumed to have
/// been in it. It is better to report rumors from before the join as lost than to lose later ones silently.
fn may_have_been_member(members: &Members, record: &Origin) -> bool {
    let slot = members.table.find(record.id).filter(|slot| *slot != LOCAL_SLOT);
    let is_known = || slot.is_some() || members.forgotten.get(record.id).is_some();
    slot.is_some_and(|slot| members.table.get(slot).boot.tag() == record.boot)
        || members.past_instances.contains(record.boot)
        || members.past_instances.is_full() && is_known()
}
