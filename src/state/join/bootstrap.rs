//! Copies the whole replicated state of a member before this node joins. As a member, it then needs only the new
//! writes.
//!
//! This transfer is called a *walk*: each request has a cursor ([`StatePoint`]), and each datagram of the answer covers
//! a *span* between two cursors. Lost spans are requested again while the walk goes on, as with selective
//! acknowledgements in TCP. Go-back-N would waste most of a window of 32 datagrams if one in five is lost.

use core::net::SocketAddr;

use arrayvec::ArrayVec;

use crate::config::Params;
use crate::context::{Message, Outgoing, Receiver};
use crate::state::store::Store;
use crate::types::{BootId, Instant, Span};
use crate::wire::{RawStateSpan, RawStateWalk, StateHead, StatePoint};

/// The number of datagrams with replicated state that one request asks for.
pub(super) const WINDOW: u8 = 32;
/// After this many requests in succession that have brought nothing new, this node stops copying the state of a member.
const FRUITLESS_MAX: u8 = 5;
/// The maximum time for copying the state of a member, in hello intervals. After that, this node joins without the
/// rest, and gets it by comparing its state with other members.
const WALK_INTERVALS: u32 = 50;

/// The wait for an answer is this many times as long as the time that the last answer took.
const WAIT_FACTOR: u32 = 8;

/// The maximum number of lost parts that are recorded. If more are lost, comparisons with other members repair them
/// once this node has joined.
const MISSING_RANGES_MAX: usize = 32;

/// The source from which this node takes the whole state before it joins.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nothing is allocated after the start")]
pub(crate) enum FirstCopy {
    /// No copy is in progress. The node accepts pages only if it is a member.
    Idle,
    /// The pages come from a snapshot.
    Restoring,
    /// The store has the entries of a snapshot, so this node fetches only the changes when it joins.
    Restored,
    /// The pages come from a member.
    Walking(Walk),
}

/// How much of a member's state a walk has copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copied {
    All,
    Part,
}

impl FirstCopy {
    pub const fn is_restored(&self) -> bool {
        matches!(self, Self::Restored)
    }

    pub const fn is_walking(&self) -> bool {
        matches!(self, Self::Walking(_))
    }

    /// Whether the pages that are being applied come from a snapshot.
    pub const fn is_restoring(&self) -> bool {
        matches!(self, Self::Restoring)
    }

    /// Whether this node accepts the pages of a process although it is not a member yet.
    pub fn accepts(&self, sender: BootId) -> bool {
        match self {
            Self::Idle | Self::Restored => false,
            Self::Restoring => true,
            Self::Walking(walk) => walk.boot == sender,
        }
    }

    /// Returns the walk, if one is in progress.
    pub const fn walk(&mut self) -> Option<&mut Walk> {
        match self {
            Self::Idle | Self::Restoring | Self::Restored => None,
            Self::Walking(walk) => Some(walk),
        }
    }

    /// Notes that an entry was not stored, so that the copy is incomplete.
    pub const fn note_refusal(&mut self) {
        if let Some(walk) = self.walk() {
            walk.has_skipped = true;
        }
    }
}

/// The progress of copying the state of a member before this node joins.
#[derive(Debug)]
pub(crate) struct Walk {
    /// The instance of the member.
    boot: BootId,
    addr: SocketAddr,
    /// The nonce of all requests of this walk.
    nonce: u64,
    /// The cookie that the member has given to this node. The member does not answer a stranger without it.
    cookie: u64,
    /// The point up to which the state has arrived, apart from the parts in `missing`.
    copied_to: StatePoint,
    /// The parts of the state that were lost on the way.
    missing: MissingRanges,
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
    /// Whether entries were left out: they are too long for one datagram, or this node had no room for them.
    has_skipped: bool,
}

/// The result of the head of a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Arrival {
    /// The time to wait for the next datagram. `None` if the span has nothing new, so that the timeout stays.
    pub wait: Option<Span>,
    /// Whether the next requests are due.
    pub asks_again: bool,
}

impl Walk {
    pub(super) fn new(
        now: Instant,
        params: &Params,
        (boot, addr): (BootId, SocketAddr),
        nonce: u64,
        cookie: u64,
    ) -> Self {
        Self {
            boot,
            addr,
            nonce,
            cookie,
            copied_to: StatePoint::START,
            missing: MissingRanges::default(),
            last_requested_from: StatePoint::START,
            last_part: 0,
            fruitless: 0,
            began_at: now,
            requested_at: now,
            timeout: params.ack_prior,
            span_end: None,
            has_skipped: false,
        }
    }

    /// Returns the requests for the lost parts of the state, and for the next part unless too many were lost, with the
    /// time to wait for the answer. Returns `None` if the walk takes too long, or if several requests in succession
    /// have brought nothing new.
    pub(super) fn request(
        &mut self,
        now: Instant,
        params: &Params,
    ) -> Option<(impl Iterator<Item = Outgoing> + use<>, Span)> {
        self.fruitless += 1;
        if self.fruitless > FRUITLESS_MAX || now.since(self.began_at) > params.hello_interval * WALK_INTERVALS {
            return None;
        }
        let lost = self.missing.iter().map(|range| (range.from, range.datagrams));
        let continues = self.copied_to < StatePoint::END && self.missing.len() <= MISSING_RANGES_MAX / 2;
        let requested: ArrayVec<_, { MISSING_RANGES_MAX + 1 }> =
            lost.chain(continues.then_some((self.copied_to, WINDOW))).collect();
        debug_assert!(!requested.is_empty(), "the copying ends when nothing is missing");
        (self.requested_at, self.last_part) = (now, 0);
        self.last_requested_from = requested.last().map_or(self.copied_to, |(from, _)| *from);
        let (to, receiver) = (self.addr, Receiver::Stranger(Some(self.boot)));
        let outgoing =
            move |(from, datagrams)| Outgoing { to, receiver, message: Message::StateWalk { from, datagrams } };
        Some((requested.into_iter().map(outgoing), (self.timeout * (1 << (self.fruitless - 1))).min(params.ack_prior)))
    }

    /// Returns a request in its wire form.
    pub(super) fn raw_request(&self, from: StatePoint, datagrams: u8) -> RawStateWalk {
        RawStateWalk::new(self.nonce, self.cookie, from, datagrams)
    }

    /// Records the head of a datagram with copied state, which says which part of the state the pages after it cover.
    /// Returns `None` if it belongs to another walk.
    pub(super) fn on_span(
        &mut self,
        now: Instant,
        params: &Params,
        sender: BootId,
        span: &RawStateSpan,
    ) -> Option<Arrival> {
        if self.nonce != span.nonce() || self.boot != sender {
            return None;
        }
        let (from, to, (part, _)) = (span.from(), span.to(), span.part());
        self.span_end = Some(to);
        let mut is_new = self.missing.fill(from, to);
        if to > self.copied_to {
            self.missing.add(self.copied_to, from, part.saturating_sub(self.last_part + 1).max(1));
            (self.copied_to, self.last_part, is_new) = (to, part, true);
        }
        if is_new {
            if self.fruitless == 1 {
                let took = now.since(self.requested_at) * WAIT_FACTOR;
                self.timeout = took.clamp(params.ack_prior / WAIT_FACTOR, params.ack_prior);
            }
            self.fruitless = 0;
        }
        // After the last datagram of the answer, the next request follows, unless all of the state has arrived. In that
        // case, the walk ends once the pages in this datagram have been applied.
        let is_last = span.is_last() && from >= self.last_requested_from;
        Some(Arrival { wait: is_new.then_some(self.timeout), asks_again: is_last && !self.has_copied_all() })
    }

    /// Handles a page that follows a gap in its log. `held` is the [watermark](crate::state). If the gap is a lost
    /// span, the page is requested again with it, because only a page without a gap before it advances the watermark.
    pub fn on_page_after_gap(&mut self, head: &StateHead, held: u64) {
        let at = |after| StatePoint { owner: head.owner, life: head.life, after };
        if self.missing.any_between(at(held), at(head.base)) {
            self.missing.add(at(head.base), at(head.upto), 1);
        }
    }

    /// Checks that the pages of a datagram have reached the end of its span. Returns whether the walk is over.
    pub(super) fn after_pages(&mut self, store: &Store) -> bool {
        let has_arrived = |end: StatePoint| {
            let reaches = |log| store.log(log).complete >= end.after || store.find_version(log, end.after).is_some();
            end.owner == StatePoint::END.owner || store.find_log(end.owner, end.life).is_some_and(reaches)
        };
        self.has_skipped |= !self.span_end.take().is_none_or(has_arrived);
        self.has_copied_all()
    }

    fn has_copied_all(&self) -> bool {
        self.copied_to.owner == StatePoint::END.owner && self.missing.is_empty()
    }

    /// Whether all entries of the member have arrived, and were stored.
    pub(super) fn is_complete(&self) -> bool {
        self.has_copied_all() && !self.has_skipped && !self.missing.has_overflowed
    }
}

/// A lost part of the copied state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MissingRange {
    pub(super) from: StatePoint,
    to: StatePoint,
    /// The estimated number of datagrams that were lost in this range.
    pub(super) datagrams: u8,
}

/// The lost parts, sorted by owner, generation and version. This is the order in which the state is copied.
#[derive(Debug, Default)]
struct MissingRanges {
    ranges: ArrayVec<MissingRange, MISSING_RANGES_MAX>,
    /// Whether a lost part was not recorded, because there was no room.
    pub has_overflowed: bool,
}

impl MissingRanges {
    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &MissingRange> {
        self.ranges.iter()
    }

    /// Whether anything between two points is missing.
    fn any_between(&self, from: StatePoint, to: StatePoint) -> bool {
        self.iter().any(|range| range.from < to && from < range.to)
    }

    /// Records that everything between two points was lost. `datagrams` is the number of lost datagrams.
    pub(super) fn add(&mut self, from: StatePoint, to: StatePoint, datagrams: u8) {
        if from >= to {
            return;
        }
        let index = self.ranges.partition_point(|range| range.from < from);
        self.has_overflowed |= self.ranges.try_insert(index, MissingRange { from, to, datagrams }).is_err();
        debug_assert!(self.ranges.is_sorted_by_key(|range| range.from));
    }

    /// Records that everything between two points has arrived. Returns whether any of it was missing.
    pub(super) fn fill(&mut self, from: StatePoint, to: StatePoint) -> bool {
        let mut filled = false;
        let mut index = 0;
        while let Some(range) = self.ranges.get(index).copied().filter(|range| range.from < to) {
            if range.to <= from {
                index += 1;
                continue;
            }
            filled = true;
            self.ranges.remove(index);
            let left = range.datagrams.saturating_sub(1).max(1);
            for (start, end) in [(range.from, from), (to, range.to)] {
                if start < end {
                    self.add(start, end, left);
                    index += 1;
                }
            }
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Limits, Profile};
    use crate::types::NodeId;

    const NOW: Instant = Instant::from_nanos(1_000);
    const BOOT: BootId = BootId::from_u64(1);

    fn begun() -> (Walk, Params) {
        let params = Params::new(&Config::new(Profile::Local), &Limits::for_members(4)).expect("consistent");
        (Walk::new(NOW, &params, (BOOT, SocketAddr::from(([10, 0, 0, 1], 1))), 7, 0), params)
    }

    #[test]
    fn a_walk_ends_if_it_is_fruitless_or_late() {
        let (mut walk, params) = begun();
        assert!((0..FRUITLESS_MAX).all(|_| walk.request(NOW, &params).is_some()));
        assert!(walk.request(NOW, &params).is_none());
        let end = NOW + params.hello_interval * WALK_INTERVALS;
        assert!(
            begun().0.request(end, &params).is_some() && begun().0.request(end + Span::nanos(1), &params).is_none()
        );
    }

    #[test]
    fn a_copy_is_complete_only_without_losses() {
        let middle = StatePoint { owner: NodeId::from_u64(5), life: 1, after: 0 };
        let cases = [
            (StatePoint::START, false, true, "all has arrived"),
            (StatePoint::START, true, false, "an entry was refused"),
            (middle, false, false, "the first span was lost"),
        ];
        for (from, is_refused, is_complete, reason) in cases {
            let (mut walk, params) = begun();
            let span = RawStateSpan::new(7, (from, StatePoint::END), (2, 2));
            assert_eq!(walk.on_span(NOW, &params, BootId::from_u64(2), &span), None, "another process has sent it");
            assert_eq!(
                walk.on_span(NOW, &params, BOOT, &span).map(|it| it.asks_again),
                Some(from == middle),
                "{reason}"
            );
            let mut copy = FirstCopy::Walking(walk);
            if is_refused {
                copy.note_refusal();
            }
            assert_eq!(copy.walk().map(|walk| walk.is_complete()), Some(is_complete), "{reason}");
        }
    }

    fn at(owner: u64) -> StatePoint {
        StatePoint { owner: NodeId::from_u64(owner), life: 1, after: 0 }
    }

    fn left(ranges: &MissingRanges) -> Vec<(u64, u64)> {
        ranges.iter().map(|range| (range.from.owner.as_u64(), range.to.owner.as_u64())).collect()
    }

    #[test]
    fn only_received_ranges_are_filled() {
        let cases = [
            // The range that arrives (from, to), the parts of 10..20 and 30..40 that are still missing then, whether
            // the range has filled any of them, and the name of the case.
            (0, 10, vec![(10, 20), (30, 40)], false, "before"),
            (20, 30, vec![(10, 20), (30, 40)], false, "between"),
            (10, 20, vec![(30, 40)], true, "all of one"),
            (10, 15, vec![(15, 20), (30, 40)], true, "its begin"),
            (15, 25, vec![(10, 15), (30, 40)], true, "its end"),
            (12, 14, vec![(10, 12), (14, 20), (30, 40)], true, "its middle"),
            (15, 35, vec![(10, 15), (35, 40)], true, "of both"),
            (0, 50, vec![], true, "everything"),
        ];
        for (from, to, expected, filled, because) in cases {
            let mut ranges = MissingRanges::default();
            ranges.add(at(30), at(40), 1);
            ranges.add(at(10), at(20), 1);
            assert_eq!(ranges.fill(at(from), at(to)), filled, "{because}");
            assert_eq!(left(&ranges), expected, "{because}");
        }
    }

    #[test]
    fn the_number_of_ranges_is_bounded() {
        let mut ranges = MissingRanges::default();
        (0..100).for_each(|nth| ranges.add(at(10 * nth), at(10 * nth + 5), 1));
        assert_eq!(ranges.len(), MISSING_RANGES_MAX);
        // This splits a range in two. There is no room for the second half, so it is forgotten.
        assert!(ranges.fill(at(2), at(3)));
        assert_eq!(ranges.len(), MISSING_RANGES_MAX);
    }
}
