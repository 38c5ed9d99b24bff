//! Anti-entropy for rumors. In a *walk*, a node fetches the digests of all origins from one peer, in the order of their
//! ids, one datagram (*page*) at a time.
//!
//! Gossip rounds send digests only while there are new rumors. A node that was cut off for longer sees from the
//! fingerprint in a header that it has missed rumors, and walks with the sender. A new member walks too.
//!
//! While a node's fingerprint changes, it also differs from those of peers that miss nothing. But publishing may never
//! pause, and missing rumors expire. So a node that keeps seeing differences walks at a steady pace.
//!
//! Over a link of limited bandwidth, a peer may stop answering after a few pages. So a walk over such a link begins at
//! a random id and wraps around. Otherwise the origins with high ids would never be compared.
//!
//! This file decides when a walk begins, goes on and ends. `pages` sends and processes its messages.

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair};
use crate::members::Members;
use crate::members::zones::link_budget::{RepairKind, RepairLottery};
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::RawRumorSync;

/// The maximum number of requests for one page of digests.
const TRIES_MAX: u8 = 3;
/// The backoff doubles after each anti-entropy session that has found nothing new, at most this many times.
const DOUBLINGS: u32 = 6;
/// The base pause between two anti-entropy sessions while new rumors keep arriving, in [`Members::settle_time`]s.
const RESTLESS_PAUSE: u32 = 4;
/// [`RESTLESS_PAUSE`] grows by one gossip interval for each this many origins, so that anti-entropy takes only a few
/// datagrams a second however many origins there are.
const ORIGINS_PER_INTERVAL: u32 = 8;
/// The pause between two anti-entropy sessions is capped, so that this many fit into the retention time.
const WALKS_IN_RETENTION: u32 = 6;

/// An anti-entropy session: this node fetches the digests of all origins from one peer, one datagram (page) at a time.
#[derive(Debug)]
struct RumorWalk {
    /// The slot of the peer.
    peer: MemberSlot,
    /// The boot id of the peer when the walk began.
    boot: BootId,
    /// Identifies the walk in requests and answers.
    nonce: u32,
    /// The origin id with which the first page of digests begins.
    start: NodeId,
    /// The origin id with which the next page of digests begins.
    from: NodeId,
    /// The number of requests for the next page so far.
    tries: u8,
    /// Whether the pages so far have shown a new origin or a missing rumor.
    has_found_news: bool,
    /// Whether the walk began while the fingerprint of this node was changing.
    is_restless: bool,
}

impl RumorWalk {
    /// Returns the origin id with which the page after the present one begins, or `None` if the walk has covered all
    /// ids. `last` is the last id that the present page covers.
    fn after(&self, last: NodeId) -> Option<NodeId> {
        let next = last.as_u64().wrapping_add(1);
        let covered = |id: u64| id.wrapping_sub(self.start.as_u64());
        (covered(next) > covered(self.from.as_u64())).then_some(NodeId::from_u64(next))
    }
}

/// The walk in progress, and the times at which a peer's differing fingerprint may start the next one.
#[derive(Debug)]
pub(crate) struct Walks {
    walk: Option<RumorWalk>,
    lottery: RepairLottery,
    not_before: Instant,
    /// The number of successive anti-entropy sessions that have found nothing new, at most [`DOUBLINGS`].
    useless_walks: u32,
    /// The first and the latest time at which the fingerprint of a near peer differed from this node's. An anti-entropy
    /// session or a long pause resets them.
    differences: Option<(Instant, Instant)>,
    /// The earliest time of the next anti-entropy session with a [far](crate::members::zones::Zones::is_far) peer while the fingerprint
    /// changes. Datagrams from other zones are rare, so far peers have their own schedule.
    far_not_before: Instant,
}

impl Walks {
    pub const fn new(now: Instant) -> Self {
        let lottery = RepairLottery::new();
        Self { walk: None, lottery, not_before: now, useless_walks: 0, differences: None, far_not_before: now }
    }

    /// Notes that a peer's fingerprint equals this node's.
    pub const fn on_same_fingerprint(&mut self) {
        self.useless_walks = 0;
    }

    /// Notes that the fingerprint of the peer at `slot` differs. Returns whether to [begin](Self::begin) a walk with it.
    /// `origins` is their number, and `is_restless` is set while the fingerprint of this node changes.
    pub fn on_other_fingerprint(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        prints: FingerprintPair,
        origins: u32,
        is_restless: bool,
    ) -> bool {
        let (now, peer, settle, is_far) =
            (cx.now(), members.table.peer_at(slot), members.settle_time(), members.zones.is_far(slot));
        let pause = settle * RESTLESS_PAUSE + cx.params.gossip_interval * (origins / ORIGINS_PER_INTERVAL);
        let pause = pause.min(cx.params.rumor_retention / WALKS_IN_RETENTION).max(settle);
        let is_overdue = self.note_difference(now, is_far, pause);
        if self.walk.is_some() {
            return false;
        }
        let is_due = if is_restless {
            is_overdue
        } else {
            self.not_before <= now && cx.differences.check_due(now, FingerprintKind::Rumors, peer, &prints)
        };
        if !is_due || !self.lottery.draw(now, &mut cx.rng, &members.zones, slot, RepairKind::RumorWalk) {
            return false;
        }
        if !is_restless {
            cx.differences.note_comparison(now, FingerprintKind::Rumors, peer, prints, settle);
        }
        self.note_walk(now, is_far, pause);
        true
    }

    /// Notes that a peer's fingerprint differs. Returns whether anti-entropy is due even if this node's fingerprint is
    /// still changing. `pause` is the time between two such sessions.
    fn note_difference(&mut self, now: Instant, is_far: bool, pause: Span) -> bool {
        if is_far {
            return self.far_not_before <= now;
        }
        let first = self.differences.filter(|(_, last)| now.since(*last) <= pause).map_or(now, |(first, _)| first);
        self.differences = Some((first, now));
        now.since(first) >= pause
    }

    /// Notes that an anti-entropy session with a peer begins.
    fn note_walk(&mut self, now: Instant, is_far: bool, pause: Span) {
        if is_far {
            self.far_not_before = now + pause;
        } else {
            self.differences = None;
        }
    }

    /// Begins a walk at the origin id `start`.
    pub fn begin(&mut self, peer: MemberSlot, boot: BootId, nonce: u32, start: NodeId, is_restless: bool) {
        debug_assert!(self.walk.is_none(), "one walk at a time");
        self.walk =
            Some(RumorWalk { peer, boot, nonce, start, from: start, tries: 0, has_found_news: false, is_restless });
    }

    /// Returns the slot and the boot id of the peer, during a walk.
    pub fn peer(&self) -> Option<(MemberSlot, BootId)> {
        self.walk.as_ref().map(|walk| (walk.peer, walk.boot))
    }

    /// Counts a request for the next page. Returns `false` if the peer has had all its tries.
    ///
    /// If this node is `starting`, the peer may have just joined too. Such a peer does not answer, so only one request
    /// is sent to each member until one answers.
    pub fn try_request(&mut self, starting: bool) -> bool {
        let Some(walk) = &mut self.walk else { return false };
        walk.tries += 1;
        walk.tries <= if starting && walk.from == walk.start { 1 } else { TRIES_MAX }
    }

    /// Returns the request for the next page, during a walk.
    pub fn request(&self) -> Option<RawRumorSync> {
        self.walk.as_ref().map(|walk| RawRumorSync { nonce: walk.nonce.into(), from: walk.from.as_u64().into() })
    }

    /// Whether the page that begins with the id `first` answers that request.
    pub fn awaits(&self, nonce: u32, first: NodeId) -> bool {
        self.walk.as_ref().is_some_and(|walk| walk.nonce == nonce && walk.from == first)
    }

    /// Moves past the awaited page, which ends with the id `last`. Returns whether another page follows.
    pub fn on_page(&mut self, last: NodeId, has_news: bool) -> bool {
        let Some(walk) = &mut self.walk else { return false };
        walk.has_found_news |= has_news;
        let Some(next) = walk.after(last) else { return false };
        (walk.from, walk.tries) = (next, 0);
        true
    }

    /// Ends the walk. `is_complete` is set if the peer has sent all pages.
    pub fn end(&mut self, now: Instant, settle: Span, is_complete: bool) {
        debug_assert!(self.walk.is_some(), "a walk ends once");
        // A session that began while the fingerprint was changing usually finds nothing. It must not raise the backoff,
        // or it would delay anti-entropy once the fingerprint is stable.
        if let Some(RumorWalk { is_restless: false, has_found_news, .. }) = self.walk.take() {
            self.useless_walks = if has_found_news { 0 } else { (self.useless_walks + 1).min(DOUBLINGS) };
            self.not_before = if is_complete { now + settle * (1 << self.useless_walks) } else { now };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(secs: u64) -> Instant {
        Instant::ZERO + Span::secs(secs)
    }

    fn begin(walks: &mut Walks, is_restless: bool) {
        walks.begin(MemberSlot::new(1), BootId::from_u64(1), 7, NodeId::from_u64(0), is_restless);
    }

    #[test]
    fn useless_walks_back_off() {
        for (count, has_news, is_restless, is_complete, wait, reason) in [
            (1, false, false, true, 2, "each useless walk doubles the wait"),
            (6, false, false, true, 64, "up to the limit"),
            (7, false, false, true, 64, "and no further"),
            (7, true, false, true, 1, "a useful walk does not"),
            (7, false, true, true, 0, "nor one while the fingerprint changes"),
            (7, false, false, false, 0, "after a broken walk, another peer may be asked at once"),
        ] {
            let mut walks = Walks::new(at(0));
            for _ in 0..count {
                begin(&mut walks, is_restless);
                walks.on_page(NodeId::from_u64(9), has_news);
                walks.end(at(0), Span::secs(1), is_complete);
            }
            assert_eq!(walks.not_before, at(wait), "{reason}");
        }
    }

    #[test]
    fn a_newcomer_asks_only_once_for_the_first_page() {
        for (starting, first_tries) in [(true, 1), (false, 3)] {
            let tries = |walks: &mut Walks| (0..9).take_while(|_| walks.try_request(starting)).count();
            let mut walks = Walks::new(at(0));
            begin(&mut walks, false);
            assert_eq!(tries(&mut walks), first_tries);
            assert!(walks.on_page(NodeId::from_u64(9), false) && walks.awaits(7, NodeId::from_u64(10)));
            assert_eq!(tries(&mut walks), 3);
        }
    }

    #[test]
    fn only_lasting_differences_are_overdue() {
        for (times, expected, reason) in [
            (&[0, 3][..], false, "shorter than the pause"),
            (&[0, 4], true, "as long as the pause"),
            (&[0, 5], false, "a longer silence begins anew"),
        ] {
            let mut walks = Walks::new(at(0));
            let results: Vec<_> =
                times.iter().map(|now| walks.note_difference(at(*now), false, Span::secs(4))).collect();
            assert_eq!(results, [false, expected], "{reason}");
        }
    }

    #[test]
    fn a_walk_ends_when_it_has_covered_all_ids() {
        for (start, from, last, expected) in [
            (0, 0, 9, Some(10)),
            (0, 10, u64::MAX, None),
            (0, 0, u64::MAX, None),
            (50, 50, u64::MAX, Some(0)),
            (50, 0, 48, Some(49)),
            (50, 49, 49, None),
            (50, 0, 70, None),
            (50, 0, u64::MAX, None),
        ] {
            let [start, from, last] = [start, from, last].map(NodeId::from_u64);
            let mut walks = Walks::new(at(0));
            begin(&mut walks, false);
            let walk = RumorWalk { start, from, ..walks.walk.expect("it has begun") };
            assert_eq!(walk.after(last), expected.map(NodeId::from_u64), "{walk:?} up to {last:?}");
        }
    }
}
