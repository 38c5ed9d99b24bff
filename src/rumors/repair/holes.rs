//! Requests the rumors that are missing from a stream within round trips.
//!
//! A stream has one path to each member, so each lost datagram leaves a *hole*: successive sequence numbers that a
//! later rumor or a digest shows. Each hole has timers of its own, so it does not wait for the answer about another.
//! After a few requests, a hole is left to `missing`, which searches the cluster with a growing backoff.
//!
//! Loss can also mean overload, which more requests would make worse. So the requests have a retry budget: a share of
//! the rumors that arrive.

use arrayvec::ArrayVec;

use super::{REQUESTED_BATCHES, batch_len};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Sender, Timer};
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::flow::quiet_time;
use crate::rumors::messages::polls::Poll;
use crate::rumors::origins::{Cause, RumorRequests, Waits};
use crate::rumors::spread::has_fixed_links;
use crate::types::{Class, Instant, Span};

/// The maximum number of holes that are tracked, in all streams together.
const HOLES_MAX: usize = 96;
/// The most ranges of rumors in a request for a hole.
const RANGES_MAX: usize = 8;
/// The maximum number of requests for a hole.
const REQUESTS_MAX: u8 = 4;
/// While a stream keeps arriving, a hole from the digest of another member than the parent waits up to this many timeouts.
/// That member is usually just nearer to the origin. Requests would graft many links to it, and overload it.
const PATIENCE: u8 = 16;
/// The retry budget permits a request for one batch whenever this many new ones have arrived.
const ARRIVALS_PER_REQUEST: u64 = 4;
/// The retry budget saves up requests for at most this many batches.
const SAVED_MAX: u64 = 2 * REQUESTED_BATCHES;
/// A round trip that is not measured counts as a gossip interval divided by this number.
const UNKNOWN_ROUND_TRIP_PART: u32 = 16;

/// Successive rumors of a stream that were missing when this node learned of them.
#[derive(Clone, Copy, Debug)]
struct Hole {
    origin: OriginSlot,
    /// The member whose rumor or digest has shown the hole.
    witness: MemberSlot,
    /// The sequence number before the first rumor.
    after: u64,
    /// The sequence number of the last rumor.
    last: u64,
    /// How many more times the first request is put off, because the stream keeps arriving.
    patience: u8,
    requests: RumorRequests,
}

impl Hole {
    /// Returns the rumors `after + 1..=last` as a hole that has not been requested.
    fn new(origin: OriginSlot, witness: MemberSlot, after: u64, last: u64) -> Self {
        Self { origin, witness, after, last, patience: 0, requests: RumorRequests::default() }
    }

    /// Returns the hole with a later request, if the last rumor of its stream has arrived less than `pause` ago.
    fn postponed(self, now: Instant, last_arrival: Instant, pause: Span) -> Option<Self> {
        let requests = RumorRequests::first_at(last_arrival + pause);
        (self.patience > 0 && now < requests.due()).then(|| Self { patience: self.patience - 1, requests, ..self })
    }

    fn may_request(self) -> bool {
        self.requests.turn() < REQUESTS_MAX
    }

    /// Returns the hole after a request to the member at `slot`, whose answer may take `timeout`.
    fn requested(mut self, now: Instant, slot: MemberSlot, timeout: Span) -> Self {
        let waits = Waits { first: timeout, repeats: 1, round_trip: timeout, longest: timeout * 4 };
        self.requests.note_request(now, Some(slot), self.last, Cause::Timer, waits);
        Self { patience: 0, ..self }
    }
}

/// The holes that this node is requesting, and their retry budget.
#[derive(Debug)]
pub(crate) struct Holes {
    list: Box<ArrayVec<Hole, HOLES_MAX>>,
    budget: RetryBudget,
}

impl Holes {
    /// The number of bytes that [`Holes::new`] allocates.
    pub const MEMORY_BYTES: usize = size_of::<ArrayVec<Hole, HOLES_MAX>>();

    pub fn new() -> Self {
        Self { list: Box::default(), budget: RetryBudget::default() }
    }

    /// Whether a rumor belongs to a hole that is being requested.
    pub fn covers(&self, origin: OriginSlot, sequence: u64) -> bool {
        self.list.iter().any(|hole| hole.origin == origin && hole.after < sequence && sequence <= hole.last)
    }
}

/// A token bucket that fills with the number of new batches, and not with time.
#[derive(Clone, Copy, Debug, Default)]
struct RetryBudget {
    /// The number of new batches at which the bucket is full again.
    full_at: u64,
}

impl RetryBudget {
    /// Whether `batches` may be requested, if `arrived` new ones have arrived since the start.
    const fn covers(self, arrived: u64, batches: u64) -> bool {
        self.full_at.saturating_sub(arrived) + batches * ARRIVALS_PER_REQUEST <= SAVED_MAX * ARRIVALS_PER_REQUEST
    }

    fn take(&mut self, arrived: u64, batches: u64) {
        self.full_at = self.full_at.max(arrived) + batches * ARRIVALS_PER_REQUEST;
    }
}

impl Rumors {
    /// Notes the missing rumors right before the new one with this sequence number, which `sender` has sent.
    pub(crate) fn note_overtaken(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        sequence: u64,
    ) {
        let after = self.origins.get(origin).window.arrived_before(self.origins.bits(origin), sequence);
        if let Some(witness) = sender.filter(|_| after + 1 < sequence) {
            self.note_hole(cx, members, Hole::new(origin, witness, after, sequence - 1), Span::ZERO);
        }
    }

    /// Answers a poll, and notes the lost rumors that it shows.
    pub(crate) fn on_poll(&mut self, cx: &mut Context, members: &Members, sender: Sender, poll: &Poll<'_>) {
        let Some(slot) = sender.slot else { return };
        for (origin, last) in self.flow.on_poll(&mut self.origins, cx, members, sender, poll) {
            self.note_lost_tail(cx, members, origin, slot, last);
        }
    }

    /// Notes that the member at `slot` has sent all rumors of an origin up to the sequence number `last`.
    fn note_lost_tail(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, slot: MemberSlot, last: u64) {
        let record = self.origins.get(origin);
        if record.links.parent() != Some(slot) || record.window.has(self.origins.bits(origin), last) {
            return;
        }
        self.before_join.note_if_start_is_past(&mut self.origins, origin);
        let is_new = |hole: &Hole| {
            (hole.origin, hole.witness) != (origin, slot) || !(hole.after + 1..=hole.last).contains(&last)
        };
        if self.holes.list.iter().all(is_new) {
            self.note_overtaken(cx, members, origin, Some(slot), last + 1);
        }
        self.origins.note_shown(origin, last, cx.now());
        self.note_origin_change(cx, members, origin);
    }

    /// Notes that a digest of `sender` shows new rumors, up to the sequence number `last`.
    pub(super) fn note_shown(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        last: u64,
    ) {
        let Some(witness) = sender else { return };
        let record = self.origins.get(origin);
        let hole = Hole::new(origin, witness, record.window.highest(), last);
        match (self.flow.streams.is_fast(cx, origin), record.links.parent() == sender) {
            // The rumors are probably under way, and polls would show their loss. Only a slow parent is a reason to ask.
            (true, true) if cx.now().since(record.last_arrival) < quiet_time(cx) || members.zones.is_far(witness) => {}
            (true, false) => self.note_hole(cx, members, hole, self.flow.trust_in_parent(cx)),
            (_, true) => self.note_hole(cx, members, hole, Span::ZERO),
            (false, false) => self.note_hole(cx, members, Hole { patience: PATIENCE, ..hole }, Span::ZERO),
        }
    }

    /// Notes a hole, to be requested after `delay` at the earliest. Does nothing unless its rumors belong to a stream and
    /// the witness [can be asked](Self::can_ask).
    fn note_hole(&mut self, cx: &mut Context, members: &Members, hole: Hole, delay: Span) {
        let Hole { origin, witness, .. } = hole;
        if !cx.params.rumor_digests || !self.can_ask(cx, members, origin, witness) || !self.is_pushed(cx, origin) {
            return;
        }
        let round_trip = self.round_trip(cx, members, origin, witness);
        let is_parent = self.origins.get(origin).links.parent() == Some(witness);
        // Datagrams of the parent can only overtake each other.
        let due = cx.now() + delay.max(if is_parent { round_trip / 8 } else { round_trip });
        if self.holes.list.try_push(Hole { requests: RumorRequests::first_at(due), ..hole }).is_ok() {
            cx.arm_earlier(Timer::StreamHoles, due);
        }
    }

    /// Whether an origin publishes steadily, and its last rumor before the first gap has travelled along the tree.
    fn is_pushed(&self, cx: &Context, origin: OriginSlot) -> bool {
        let record = self.origins.get(origin);
        let is_urgent = |index| self.store.get(index).class == Class::Urgent;
        record.links.is_stream()
            && (has_fixed_links(cx, Class::Normal, true)
                || self.store.find(origin, record.window.complete()).is_some_and(is_urgent))
    }

    /// Returns the round-trip time to a member. Until that is measured, the time to the stream's parent stands in.
    fn round_trip(&self, cx: &Context, members: &Members, origin: OriginSlot, slot: MemberSlot) -> Span {
        let parent = self.origins.get(origin).links.parent().filter(|slot| self.can_ask(cx, members, origin, *slot));
        let travel_time = members.table.travel_time(slot).or_else(|| members.table.travel_time(parent?));
        travel_time.map_or(cx.params.gossip_interval / UNKNOWN_ROUND_TRIP_PART, |time| time * 2)
    }

    /// Returns the time to wait for a member's answer. It is tighter than for pings, since a needless request costs only
    /// a second copy.
    fn timeout(&self, cx: &Context, members: &Members, origin: OriginSlot, slot: MemberSlot) -> Span {
        self.round_trip(cx, members, origin, slot).permille(1_125).max(quiet_time(cx)) + self.flow.common_queue(cx) * 2
    }

    /// Requests the holes that are due.
    pub(crate) fn on_holes_timer(&mut self, cx: &mut Context, members: &Members) {
        let mut at = 0;
        while let Some(&hole) = self.holes.list.get(at) {
            match if hole.requests.due() <= cx.now() { self.request_hole(cx, members, hole) } else { Some(hole) } {
                Some(hole) => {
                    self.holes.list[at] = hole;
                    at += 1;
                }
                None => drop(self.holes.list.remove(at)),
            }
        }
        if let Some(due) = self.holes.list.iter().map(|hole| hole.requests.due()).min() {
            cx.arm(Timer::StreamHoles, due);
        }
    }

    /// Requests the first rumors of a hole that are still missing: in turn from its witness, and from the parent in the
    /// stream's tree. Returns the hole with the time of its next request, or `None` if it needs or gets no more.
    fn request_hole(&mut self, cx: &mut Context, members: &Members, hole: Hole) -> Option<Hole> {
        let Hole { origin, witness, after, last, requests, .. } = hole;
        let record = self.origins.at(origin)?;
        let (batch_len, after) = (batch_len(cx, record), after.max(record.window.complete()));
        let missing =
            record.window.missing(self.origins.bits(origin), after, last.min(after + REQUESTED_BATCHES * batch_len));
        let ranges: ArrayVec<(u64, u32), RANGES_MAX> = missing.take(RANGES_MAX).collect();
        let batches: u64 = ranges.iter().map(|(_, count)| u64::from(*count).div_ceil(batch_len)).sum();
        if batches == 0 || !hole.may_request() || !self.can_ask(cx, members, origin, witness) {
            return None;
        }
        if let Some(later) = hole.postponed(cx.now(), record.last_arrival, self.timeout(cx, members, origin, witness)) {
            return Some(later);
        }
        if !self.holes.budget.covers(self.arrived, batches) || !cx.has_budget() {
            return None;
        }
        let parent = record.links.parent().filter(|slot| self.can_ask(cx, members, origin, *slot));
        let slot = if requests.turn() % 2 == 1 { parent.unwrap_or(witness) } else { witness };
        for (base, count) in ranges {
            cx.push(members.table.outgoing(slot, Message::StreamWants { origin, base, count }));
        }
        self.holes.budget.take(self.arrived, batches);
        cx.counters.rumors_asked += 1;
        Some(hole.requested(cx.now(), slot, self.timeout(cx, members, origin, slot)))
    }

    /// Whether the slot holds another member that is up and near. A [far](crate::members::zones::Zones::is_far) one counts if
    /// it is the publisher of a fast stream, which would wait for a slower repair.
    fn can_ask(&self, cx: &Context, members: &Members, origin: OriginSlot, slot: MemberSlot) -> bool {
        let waits =
            || members.table.get(slot).id == self.origins.get(origin).id && self.flow.streams.is_fast(cx, origin);
        members.table.is_other_up(slot) && (!members.zones.is_far(slot) || waits())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    fn hole(patience: u8) -> Hole {
        Hole { patience, ..Hole::new(OriginSlot::new(0), MemberSlot::new(1), 1, 2) }
    }

    #[test]
    fn a_hole_waits_while_its_stream_arrives() {
        for (patience, now, expected, reason) in [
            (1, 14, Some((0, at(15))), "the last rumor is recent"),
            (1, 15, None, "the stream has paused"),
            (0, 14, None, "the patience is used up"),
        ] {
            let later = hole(patience).postponed(at(now), at(10), Span::millis(5));
            assert_eq!(later.map(|hole| (hole.patience, hole.requests.due())), expected, "{reason}");
        }
    }

    #[test]
    fn a_hole_is_requested_four_times_with_backoff() {
        let next = |hole: &Hole| {
            hole.may_request().then(|| hole.requested(hole.requests.due(), hole.witness, Span::millis(1)))
        };
        let dues: Vec<_> = core::iter::successors(Some(hole(PATIENCE)), next).map(|hole| hole.requests.due()).collect();
        assert_eq!(dues, [0, 1, 2, 4, 8].map(at));
    }

    #[test]
    fn the_retry_budget_is_a_share_of_the_arrivals() {
        let mut budget = RetryBudget::default();
        assert!(budget.covers(1_000_000, SAVED_MAX) && !budget.covers(1_000_000, SAVED_MAX + 1), "it saves little");
        budget.take(1_000_000, SAVED_MAX);
        assert!(!budget.covers(1_000_003, 1));
        assert!(budget.covers(1_000_040, 10) && !budget.covers(1_000_040, 11));
    }
}
