//! Decides whether missing rumors were published before this node joined. Such rumors are not reported as lost.
//!
//! The first digest exchange of a new member (`pages`) shows only the rumors that one peer knows. Older rumors may turn
//! up at any later time, for example when a partition heals. So before a node gives up the first rumors of an origin,
//! it sends a *start request*: how many rumors had the origin published when this node joined? The origin knows that.
//! If the answer is late, the rumors are given up, but the loss report is deferred (`losses`). If the origin has gone,
//! only the age of one of its rumors or of its end can tell. In doubt, rumors are reported.

pub(crate) mod losses;

use self::losses::DeferredLosses;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Sender};
use crate::members::{LOCAL_SLOT, Members};
use crate::rumors::messages::rumor_start::{RawRumorStart, RawRumorStartRequest, StartRequest};
use crate::rumors::origins::{Origin, Origins, Start};
use crate::rumors::repair::waits_for;
use crate::types::{Instant, Span};
use crate::wire::{Digest, Writer};

/// How long a new member tries to fetch digests if no peer seems to have rumors, in [`Members::settle_time`]s.
const TRY_FOR: u32 = 2;
/// Replaces [`TRY_FOR`] if a peer's header has shown that it has received rumors.
const TRY_FOR_IF_RUMORS: u32 = 10;
/// How long a node waits to learn which rumors predate its join, before it may give up missing ones. The unit is
/// [`Members::settle_time`].
const ANSWER_WAIT: u32 = 2;
/// A node waits longer to learn which rumors predate its join if their origin is up and able to answer: at least the
/// retention time divided by this number.
const CERTAIN_ANSWER_WAIT_PART: u32 = 4;
/// After each this many requests without a timely answer, a node waits one more ack timeout for the next answer.
const QUESTIONS_PER_PATIENCE: u8 = 16;

/// The time of this node's join, and the losses that are not reported because they may be older.
#[derive(Debug)]
pub(crate) struct BeforeJoin {
    /// The time at which this node first became a member. By default, it does not deliver rumors that were published
    /// earlier.
    joined: Option<JoinTime>,
    /// Whether a peer's header has shown that rumors exist, while this node was learning which ones predate its join.
    others_have_rumors: bool,
    deferred: DeferredLosses,
    /// When this node next asks whether the lost rumors in `deferred` predate its join. `None` if there are none.
    next_inquiries: Option<Instant>,
}

impl BeforeJoin {
    /// Creates the state of a node that has not joined, for a table of `origins` origins.
    pub fn new(origins: usize) -> Self {
        Self { joined: None, others_have_rumors: false, deferred: DeferredLosses::new(origins), next_inquiries: None }
    }

    /// Returns the number of bytes that [`BeforeJoin::new`] allocates.
    pub const fn memory_bytes(origins: usize) -> usize {
        DeferredLosses::memory_bytes(origins)
    }

    /// Notes that this node has become a member. Returns `false` if it has been one before.
    pub fn note_join(&mut self, now: Instant) -> bool {
        let is_first = self.joined.is_none();
        self.joined.get_or_insert(JoinTime(now));
        is_first
    }

    /// Returns the time at which this node first became a member.
    pub fn joined_at(&self) -> Option<Instant> {
        self.joined.map(|joined| joined.0)
    }

    /// Notes that a peer has received rumors.
    pub const fn note_rumors_exist(&mut self) {
        self.others_have_rumors = true;
    }

    /// Whether a new member still tries to fetch the digests of all origins.
    pub fn keeps_trying(&self, now: Instant, settle: Span) -> bool {
        debug_assert!(self.joined.is_some(), "only a member tries");
        let try_for = settle * if self.others_have_rumors { TRY_FOR_IF_RUMORS } else { TRY_FOR };
        self.joined_at().is_some_and(|at| now.since(at) < try_for)
    }

    /// Notes that no later loss of an origin's rumors can be from before this node joined. This holds if none is
    /// missing, and the last one was published after the join. Must be called before a gap opens.
    pub fn note_if_start_is_past(&self, origins: &mut Origins, origin: OriginSlot) {
        let record = origins.get(origin);
        if record.start == Start::Known || record.window.has_gap() {
            return;
        }
        // Without a retained rumor, the time of the last publication may be only the estimate of `add_origin`.
        if record.retained > 0 && self.joined_at().is_some_and(|at| at < record.last_published) {
            origins.get_mut(origin).start = Start::Known;
        }
    }

    /// Whether to accept a rumor while this node does not know which rumors of its origin predate the join. Returns
    /// `false` if the rumor would slide the receive window past missing rumors that must not be given up yet. A refused
    /// rumor is requested again later.
    pub fn admits(
        &self,
        cx: &Context,
        members: &Members,
        origins: &mut Origins,
        origin: OriginSlot,
        sequence: u64,
        published_at: Instant,
    ) -> bool {
        self.note_if_start_is_past(origins, origin);
        self.note_if_published_before_join(cx, origins, origin, sequence, published_at);
        let record = origins.get(origin);
        let pushed_out = sequence.saturating_sub(u64::from(cx.params.limits.rumor_window));
        if pushed_out <= record.window.complete().max(record.maybe_before_join) {
            return true;
        }
        if awaits_start(cx, members, record) {
            origins.note_shown(origin, sequence, published_at);
            return false;
        }
        origins.get_mut(origin).end_wait_for_start();
        true
    }

    /// If the publication time `at` is before the join, excludes this rumor and all earlier ones from loss reports.
    pub fn note_if_published_before_join(
        &self,
        cx: &Context,
        origins: &mut Origins,
        origin: OriginSlot,
        sequence: u64,
        at: Instant,
    ) {
        if self.is_before_join(cx, at) {
            origins.get_mut(origin).note_before_join(sequence);
        }
    }

    /// Whether a rumor was published before this node joined; see [`JoinTime::is_after`].
    pub fn is_before_join(&self, cx: &Context, published_at: Instant) -> bool {
        self.joined.is_none_or(|joined| joined.is_after(cx.now(), cx.params.gossip_interval, published_at))
    }

    /// Whether a rumor was published after this node joined, however the clocks have drifted.
    pub fn is_clearly_after_join(&self, cx: &Context, published_at: Instant) -> bool {
        self.joined.is_some_and(|joined| {
            cx.now().since(published_at) + joined.clock_error(cx.now()) < cx.now().since(joined.0)
        })
    }

    /// Writes a [`RawRumorStartRequest`].
    pub fn write_request(
        &self,
        cx: &Context,
        members: &Members,
        origins: &Origins,
        request: &StartRequest,
        writer: &mut Writer<'_>,
    ) {
        let (Some(record), Some(joined)) = (origins.at(request.origin), self.joined) else { return };
        // The request names a relative time, which gets later while it travels. So if this node will wait long for the
        // answer, it names a time before the join.
        let slot = request.receiver;
        let factor = 1 + self.deferred.unanswered(request.origin) / QUESTIONS_PER_PATIENCE;
        let patience = usual_patience(cx, members, slot) * u32::from(factor);
        let lead = members.table.travel_time(slot).unwrap_or_default()
            + patience.saturating_sub(tolerated_delay(cx.params.gossip_interval));
        let ago = joined.elapsed(cx.now()) + lead;
        let written = RawRumorStartRequest::new(record.id, record.boot, ago).write(writer);
        debug_assert!(written, "the datagram is nearly empty");
    }

    /// Processes an origin's answer to a [`RawRumorStartRequest`].
    pub fn on_answer(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origins: &mut Origins,
        sender: Sender,
        answer: &RawRumorStart,
    ) {
        let (id, boot) = answer.request().origin();
        let (Some(slot), Some(joined)) = (sender.slot, self.joined) else { return };
        let is_of_origin = (sender.id, sender.boot.tag()) == (id, boot) && cx.handles(id);
        if !is_of_origin {
            return;
        }
        let Some(origin) = origins.find(id, boot) else { return };
        if !joined.fits_answer(cx.now(), cx.params.gossip_interval, answer.request().ago()) {
            cx.counters.late_answers += 1;
            return;
        }
        let record = origins.get_mut(origin);
        if record.start != Start::Known || self.deferred.has(origin) {
            record.note_before_join(answer.sequence());
        }
        // If the earlier requests were lost and not slow, this one has named a time long before the join.
        let is_too_early = answer.request().ago() > joined.elapsed(cx.now()) + usual_patience(cx, members, slot);
        if !(is_too_early && self.deferred.ask_again(origin)) {
            record.start = Start::Known;
            self.report_deferred(cx, record, origin);
        }
    }
}

/// Whether the missing rumors of an origin must not be given up yet, because they may be from before the join, and
/// an answer may still come.
pub(super) fn awaits_start(cx: &Context, members: &Members, record: &Origin) -> bool {
    if record.start != Start::Awaited {
        return false;
    }
    let mut wait = members.settle_time() * ANSWER_WAIT;
    if answering_slot(cx, members, record).is_some() {
        wait = wait.max(cx.params.rumor_retention / CERTAIN_ANSWER_WAIT_PART);
    }
    record.gap.is_none_or(|gap| cx.now().since(gap.since) < wait)
}

/// Returns the member slot of an origin, if it is another member that is up. It can say which rumors predate a join.
fn answering_slot(cx: &Context, members: &Members, record: &Origin) -> Option<MemberSlot> {
    members.table.find(record.id).filter(|slot| *slot != LOCAL_SLOT && record.is_up(cx, members))
}

/// Returns the time within which a member usually answers.
fn usual_patience(cx: &Context, members: &Members, slot: MemberSlot) -> Span {
    members.ack_timeout(cx, slot).max(waits_for(cx, members, Some(slot), Span::ZERO).round_trip)
}

/// Asks an origin which of its rumors predate this node's join, because the digest of the member at `slot` lacks the first
/// missing one. Also requests the first rumor that this member can supply: its age may give the answer.
pub fn ask_for_start(
    cx: &mut Context,
    members: &Members,
    origins: &Origins,
    origin: OriginSlot,
    slot: MemberSlot,
    digest: &Digest,
) {
    // If the outbox is full, the next digest causes another request.
    if let Some(receiver) = answering_slot(cx, members, origins.get(origin)) {
        let _queued = cx.try_push(members.table.outgoing(receiver, StartRequest { origin, receiver }.into()));
    }
    if digest.kept > 0 {
        let base = digest.complete.saturating_sub(u64::from(digest.kept));
        let _queued = cx.try_push(members.table.outgoing(slot, Message::StreamWants { origin, base, count: 1 }));
    }
}

/// The rates of two clocks differ by at most one part in this many. NTP slews each by at most half as much.
const CLOCK_RATE_PART: u32 = 1_000;

/// Returns by how much the time to which an answer refers may lie after the join. `interval` is the gossip interval.
pub fn tolerated_delay(interval: Span) -> Span {
    interval * 2
}

/// The time at which this node first became a member.
#[derive(Clone, Copy, Debug)]
struct JoinTime(pub Instant);

impl JoinTime {
    /// Returns the maximum drift of another member's clock since the join. A rumor counts as published before the join
    /// only if it precedes the join by more than this, so that no real loss goes unreported.
    fn clock_error(self, now: Instant) -> Span {
        now.since(self.0) / CLOCK_RATE_PART
    }

    /// Returns the longest time that another member's clock may have counted since the join.
    fn elapsed(self, now: Instant) -> Span {
        now.since(self.0) + self.clock_error(now)
    }

    /// Whether the join is after the publication of a rumor. Publication times are estimates, so the last gossip
    /// `interval` before the join counts as after it: an extra rumor does less harm than a missed one.
    fn is_after(self, now: Instant, interval: Span, published_at: Instant) -> bool {
        let latest = published_at + interval;
        latest < self.0 && latest + self.clock_error(now) < self.0
    }

    /// Whether the answer to a request that has named the time `ago` refers to the join. If the request was delayed, it
    /// may refer to a later time.
    fn fits_answer(self, now: Instant, interval: Span, ago: Span) -> bool {
        self.elapsed(now) <= ago + tolerated_delay(interval)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newcomer_tries_for_longer_if_rumors_exist() {
        let at = |millis| Instant::ZERO + Span::millis(millis);
        for (rumors_exist, millis, expected) in
            [(false, 1_999, true), (false, 2_000, false), (true, 9_999, true), (true, 10_000, false)]
        {
            let mut before_join = BeforeJoin::new(1);
            assert!(before_join.note_join(at(0)) && !before_join.note_join(at(1)), "only the first join counts");
            if rumors_exist {
                before_join.note_rumors_exist();
            }
            assert_eq!(before_join.keeps_trying(at(millis), Span::secs(1)), expected, "{rumors_exist}, {millis} ms");
        }
    }

    const INTERVAL: Span = Span::millis(100);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn only_a_clearly_older_rumor_predates_the_join() {
        for (now, published, expected, reason) in [
            (1_000, 899, true, "more than an interval before"),
            (1_000, 900, false, "within an interval"),
            (11_000, 889, true, "10 s later, the clocks may differ by 10 ms"),
            (11_000, 890, false, "within that error"),
        ] {
            assert_eq!(JoinTime(at(1_000)).is_after(at(now), INTERVAL, at(published)), expected, "{reason}");
        }
    }

    #[test]
    fn a_late_answer_does_not_count() {
        let fits = |ago| JoinTime(at(0)).fits_answer(at(10_000), INTERVAL, Span::millis(ago));
        assert!(fits(9_810) && !fits(9_809), "two intervals are tolerated, less the error of the clocks");
    }
}
