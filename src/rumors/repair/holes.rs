//! Requests the rumors that are missing from a stream within round trips.
//!
//! A stream has one path to each member, so each lost datagram leaves a *hole*: successive sequence numbers that a
//! later rumor or a digest shows. Each hole has timers of its own, so it does not wait for the answer about another.
//! After a few requests, a hole is left to `missing`, which searches the cluster with a growing backoff.
//!
//! Loss can also mean overload, which more requests would make worse. So the requests have a retry budget: a share of
//! the rumors that arrive.

use arrayvec::ArrayVec;

use super::RUNS_MAX;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Message, Timer};
use crate::members::Members;
use crate::rumors::origins::{Cause, Origins, RumorRequests, Waits};
use crate::rumors::spread::has_fixed_links;
use crate::rumors::spread::tails::quiet_time;
use crate::rumors::store::RumorStore;
use crate::types::{Instant, Span};

/// The maximum number of holes that are tracked, in all streams together.
const HOLES_MAX: usize = 32;
/// The maximum number of rumors in a hole.
const HOLE_LEN_MAX: u64 = RUNS_MAX as u64 * 64;
/// The maximum number of requests for a hole.
const REQUESTS_MAX: u8 = 4;
/// While a stream keeps arriving, a hole from the digest of another member than the parent waits up to this many timeouts.
/// That member is usually just nearer to the origin. Requests would graft many links to it, and overload it.
const PATIENCE: u8 = 16;
/// The retry budget permits a request for one rumor whenever this many new ones have arrived.
const ARRIVALS_PER_REQUEST: u64 = 4;
/// The retry budget saves up requests for at most this many rumors.
const SAVED_MAX: u64 = 2 * HOLE_LEN_MAX;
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

/// The tables that [`Holes`] reads.
#[derive(Clone, Copy)]
pub(crate) struct Streams<'a> {
    pub members: &'a Members,
    pub origins: &'a Origins,
    pub store: &'a RumorStore,
    /// The number of new rumors that have arrived since the start.
    pub arrived: u64,
}

impl Streams<'_> {
    /// Whether an origin publishes steadily, and its last rumor before the first gap has travelled along the tree.
    fn is_pushed(&self, cx: &Context, origin: OriginSlot) -> bool {
        let record = self.origins.get(origin);
        let is_pushed = |index| has_fixed_links(cx, self.store.get(index).class, true);
        record.links.is_stream() && self.store.find(origin, record.window.complete()).is_some_and(is_pushed)
    }

    /// Returns the round-trip time to a member. Until that is measured, the time to the stream's parent stands in.
    fn round_trip(&self, cx: &Context, origin: OriginSlot, slot: MemberSlot) -> Span {
        let parent = self.origins.get(origin).links.parent().filter(|slot| can_ask(self.members, *slot));
        let travel_time = self.members.table.travel_time(slot).or_else(|| self.members.table.travel_time(parent?));
        travel_time.map_or(cx.params.gossip_interval / UNKNOWN_ROUND_TRIP_PART, |time| time * 2)
    }

    /// Returns the time to wait for a member's answer. It is tighter than for pings, since a needless request costs only
    /// a second copy.
    fn timeout(&self, cx: &Context, origin: OriginSlot, slot: MemberSlot) -> Span {
        self.round_trip(cx, origin, slot).permille(1_125).max(quiet_time(cx))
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

/// A token bucket that fills with the number of new rumors, and not with time.
#[derive(Clone, Copy, Debug, Default)]
struct RetryBudget {
    /// The number of new rumors at which the bucket is full again.
    full_at: u64,
}

impl RetryBudget {
    /// Whether `rumors` may be requested, if `arrived` new rumors have arrived since the start.
    const fn covers(self, arrived: u64, rumors: u64) -> bool {
        self.full_at.saturating_sub(arrived) + rumors * ARRIVALS_PER_REQUEST <= SAVED_MAX * ARRIVALS_PER_REQUEST
    }

    fn take(&mut self, arrived: u64, rumors: u64) {
        self.full_at = self.full_at.max(arrived) + rumors * ARRIVALS_PER_REQUEST;
    }
}

impl Holes {
    /// Notes the missing rumors right before the new one with this sequence number, which `sender` has sent.
    pub fn note_overtaken(
        &mut self,
        cx: &mut Context,
        streams: Streams<'_>,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        sequence: u64,
    ) {
        let (window, bits) = (&streams.origins.get(origin).window, streams.origins.bits(origin));
        let arrived = (0..sequence).rev().take(HOLE_LEN_MAX as usize + 1).find(|n| window.has(bits, *n));
        if let Some(after) = arrived.filter(|after| after + 1 < sequence)
            && let Some(witness) = sender
        {
            self.note_hole(cx, streams, Hole::new(origin, witness, after, sequence - 1));
        }
    }

    /// Notes that a digest of `sender` shows new rumors, up to the sequence number `last`.
    pub fn note_shown(
        &mut self,
        cx: &mut Context,
        streams: Streams<'_>,
        origin: OriginSlot,
        sender: Option<MemberSlot>,
        last: u64,
    ) {
        let Some(witness) = sender else { return };
        let record = streams.origins.get(origin);
        let patience = if record.links.parent() == sender { 0 } else { PATIENCE };
        self.note_hole(cx, streams, Hole { patience, ..Hole::new(origin, witness, record.window.highest(), last) });
    }

    /// Notes a hole. Does nothing unless its rumors belong to a stream and the witness is near.
    fn note_hole(&mut self, cx: &mut Context, streams: Streams<'_>, hole: Hole) {
        let Hole { origin, witness, after, last, .. } = hole;
        if !cx.params.rumor_digests || !can_ask(streams.members, witness) {
            return;
        }
        let is_small = last - after <= HOLE_LEN_MAX && self.budget.covers(streams.arrived, last - after);
        if !is_small || !streams.is_pushed(cx, origin) {
            return;
        }
        let round_trip = streams.round_trip(cx, origin, witness);
        let is_parent = streams.origins.get(origin).links.parent() == Some(witness);
        // Datagrams of the parent can only overtake each other.
        let due = cx.now() + if is_parent { round_trip / 8 } else { round_trip };
        if self.list.try_push(Hole { requests: RumorRequests::first_at(due), ..hole }).is_ok() {
            cx.arm_earlier(Timer::StreamHoles, due);
        }
    }

    /// Requests the holes that are due.
    pub fn on_timer(&mut self, cx: &mut Context, streams: Streams<'_>) {
        let mut at = 0;
        while let Some(&hole) = self.list.get(at) {
            match if hole.requests.due() <= cx.now() { self.request_hole(cx, streams, hole) } else { Some(hole) } {
                Some(hole) => (self.list[at], at) = (hole, at + 1),
                None => drop(self.list.remove(at)),
            }
        }
        if let Some(due) = self.list.iter().map(|hole| hole.requests.due()).min() {
            cx.arm(Timer::StreamHoles, due);
        }
    }

    /// Requests the rumors of a hole that are still missing: in turn from its witness, and from the parent in the
    /// stream's tree. Returns the hole with the time of its next request, or `None` if it needs or gets no more.
    fn request_hole(&mut self, cx: &mut Context, streams: Streams<'_>, hole: Hole) -> Option<Hole> {
        let Hole { origin, witness, after, last, requests, .. } = hole;
        let record = streams.origins.at(origin)?;
        let groups: ArrayVec<(u64, u64), RUNS_MAX> =
            record.window.missing_groups(streams.origins.bits(origin), after, last).collect();
        let missing: u64 = groups.iter().map(|(_, which)| u64::from(which.count_ones())).sum();
        let is_hopeless = !hole.may_request() || !can_ask(streams.members, witness);
        if missing == 0 || is_hopeless {
            return None;
        }
        if let Some(later) = hole.postponed(cx.now(), record.last_arrival, streams.timeout(cx, origin, witness)) {
            return Some(later);
        }
        if !self.budget.covers(streams.arrived, missing) || !cx.has_budget() {
            return None;
        }
        let parent = record.links.parent().filter(|slot| can_ask(streams.members, *slot));
        let slot = if requests.turn() % 2 == 1 { parent.unwrap_or(witness) } else { witness };
        for (base, which) in groups {
            cx.push(streams.members.table.outgoing(slot, Message::StreamWants { origin, base, which }));
        }
        self.budget.take(streams.arrived, missing);
        cx.counters.rumors_asked += 1;
        Some(hole.requested(cx.now(), slot, streams.timeout(cx, origin, slot)))
    }
}

/// Whether the slot holds another member that is up and not [far](crate::members::zones::Zones::is_far).
fn can_ask(members: &Members, slot: MemberSlot) -> bool {
    members.table.is_other_up(slot) && !members.zones.is_far(slot)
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
