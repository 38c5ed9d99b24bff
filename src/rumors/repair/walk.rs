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

use arrayvec::ArrayVec;

use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Sender, Timer};
use crate::members::Members;
use crate::members::zones::repair_lottery::RepairKind;
use crate::rumors::{DIGESTS_IN_A_BURST, Rumors};
use crate::types::{BootId, DropReason, Instant, NodeId, Phase, Span};
use crate::wire::{Digest, Header, Kind, RawDigest, RawRumorPage, RawRumorSync, RumorPage, SECTION_HEADER, Writer};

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
pub(in crate::rumors) struct RumorWalk {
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

/// Decides when a peer's differing fingerprint may start the next anti-entropy session for rumors.
#[derive(Debug)]
pub(in crate::rumors) struct WalkPace {
    not_before: Instant,
    /// The number of successive anti-entropy sessions that have found nothing new, at most [`DOUBLINGS`].
    useless_walks: u32,
    /// The first and the latest time at which the fingerprint of a near peer differed from this node's. An anti-entropy
    /// session or a long pause resets them.
    differences: Option<(Instant, Instant)>,
    /// The earliest time of the next anti-entropy session with a [far](Members::is_far) peer while the fingerprint
    /// changes. Datagrams from other zones are rare, so far peers have their own schedule.
    far_not_before: Instant,
}

impl WalkPace {
    pub(in crate::rumors) const fn new(now: Instant) -> Self {
        Self { not_before: now, useless_walks: 0, differences: None, far_not_before: now }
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
}

impl Rumors {
    /// Compares the fingerprint of the rumors in a peer's header with this node's. If they differ for more than a
    /// moment, begins to request the peer's digests.
    pub(crate) fn compare_rumors(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, header: &Header) {
        if cx.phase() != Phase::Joined || !cx.params.rumor_digests {
            return;
        }
        // A peer whose fingerprint is not 0 has received rumors.
        if self.starting {
            self.others_have_rumors |= header.rumors != 0;
        }
        if header.rumors == Header::part(self.root(), header.counter) {
            self.walk_pace.useless_walks = 0;
            cx.differences.forget(FingerprintKind::Rumors, || members.peer_at(slot));
        } else {
            self.on_other_fingerprint(cx, members, slot, (header.rumors, header.counter));
        }
    }

    /// Starts a [`RumorWalk`] after a fingerprint mismatch, if one is due. `theirs` and `counter` are from the header.
    fn on_other_fingerprint(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        (theirs, counter): (u16, u32),
    ) {
        let (now, peer, settle) = (cx.now(), members.peer_at(slot), members.settle_time());
        let pause = settle * RESTLESS_PAUSE + cx.params.gossip_interval * (self.origins.len() / ORIGINS_PER_INTERVAL);
        let pause = pause.min(cx.params.rumor_retention / WALKS_IN_RETENTION).max(settle);
        let (is_far, is_restless) = (members.is_far(slot), self.is_restless(cx, members));
        let is_overdue = self.walk_pace.note_difference(now, is_far, pause);
        if self.walk.is_some() {
            return;
        }
        let prints = FingerprintPair::from_16_bits(self.root(), theirs, counter);
        let is_due = if is_restless {
            is_overdue
        } else {
            self.walk_pace.not_before <= now && cx.differences.check_due(now, FingerprintKind::Rumors, peer, &prints)
        };
        if is_due && self.walk_lottery.draw(cx.now(), &mut cx.rng, &members.zones, slot, RepairKind::RumorWalk) {
            if !is_restless {
                cx.differences.note_comparison(now, FingerprintKind::Rumors, peer, prints, settle);
            }
            self.walk_pace.note_walk(now, is_far, pause);
            self.begin_rumor_walk(cx, members, slot, is_restless);
        }
    }

    /// Whether the fingerprint of this node has changed so recently that it may differ from a peer's although neither
    /// node misses a rumor.
    fn is_restless(&self, cx: &Context, members: &Members) -> bool {
        cx.now().since(self.root_changed_at) < members.settle_time() * 2
    }

    /// Begins to request the digests of all origins from a member. `is_restless` is set if the reason is a difference
    /// while the fingerprint of this node changes.
    pub(super) fn begin_rumor_walk(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        is_restless: bool,
    ) {
        debug_assert!(self.walk.is_none(), "one walk at a time");
        let boot = members.table.get(slot).boot;
        let nonce = cx.rng.next_u32();
        cx.counters.rumor_walks += 1;
        let start = NodeId::from_u64(if members.zones.is_limited(slot) { cx.rng.next_u64() } else { 0 });
        self.walk = Some(RumorWalk {
            peer: slot,
            boot,
            nonce,
            start,
            from: start,
            tries: 0,
            has_found_news: false,
            is_restless,
        });
        self.request_page(cx, members);
    }

    /// Requests the next page of digests from the peer. Ends the walk if the peer is no longer up, or has not answered
    /// [`TRIES_MAX`] requests.
    fn request_page(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let Some(walk) = &mut self.walk else { return };
        walk.tries += 1;
        let (peer, boot, tries, is_first) = (walk.peer, walk.boot, walk.tries, walk.from == walk.start);
        let there = members.table.at(peer).is_some_and(|member| member.boot == boot && member.state.is_up());
        // If this node has just joined, the peer may have just joined too. Such a peer does not answer, so only one
        // request is sent to each member until one answers.
        let tries_max = if self.starting && is_first { 1 } else { TRIES_MAX };
        if !there || tries > tries_max {
            self.end_walk(cx, members, false);
            return;
        }
        cx.push(members.outgoing(peer, Message::RumorSync));
        let wait = members.ack_timeout(cx, peer);
        cx.arm(Timer::RumorWalk, now + wait);
    }

    pub(crate) fn on_rumor_walk_timer(&mut self, cx: &mut Context, members: &Members) {
        self.request_page(cx, members);
    }

    /// Stops requesting digests from the peer. `is_complete` is set if the peer has sent all pages. If not, a node that
    /// has just joined begins again with another member.
    fn end_walk(&mut self, cx: &mut Context, members: &Members, is_complete: bool) {
        let now = cx.now();
        let Some(walk) = self.walk.take() else { return };
        cx.disarm(Timer::RumorWalk);
        // A session that began while the fingerprint was changing usually finds nothing. It must not raise the backoff,
        // or it would delay anti-entropy once the fingerprint is stable.
        if !walk.is_restless {
            let pace = &mut self.walk_pace;
            pace.useless_walks = if walk.has_found_news { 0 } else { (pace.useless_walks + 1).min(DOUBLINGS) };
            let wait: Span = members.settle_time() * (1 << pace.useless_walks);
            pace.not_before = if is_complete { now + wait } else { now };
        }
        if is_complete {
            self.starting = false;
        } else if self.starting {
            self.learn_start_positions(cx, members);
        }
    }

    pub(crate) fn write_rumor_sync(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        let Some(walk) = &self.walk else { return };
        let request = RawRumorSync { nonce: walk.nonce.into(), from: walk.from.as_u64().into() };
        cx.put(writer, Kind::RumorSync, &request);
    }

    /// Queues the requested page of digests. A node that has just joined does not answer, because it knows too few
    /// origins.
    pub(crate) fn on_rumor_sync(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        raw: &RawRumorSync,
    ) -> Result<(), DropReason> {
        if !members.is_member(&sender) {
            return Err(DropReason::UnknownSender);
        }
        if !cx.handles(NodeId::from_u64(raw.from.get())) {
            // Another event loop of this node handles the requested origins, and answers.
            return Ok(());
        }
        if self.starting {
            cx.counters.rumor_walks_declined += 1;
            return Ok(());
        }
        let message = Message::RumorPage { nonce: raw.nonce.get(), from: NodeId::from_u64(raw.from.get()) };
        let queued = cx.push_answer(Outgoing { to: sender.addr, receiver: sender.receiver(), message });
        if queued { Ok(()) } else { Err(DropReason::NoRoom) }
    }

    /// Writes a page: the digests of the origins with ids from `from` on, as many as fit into one datagram. The page
    /// also names the last id that it covers.
    pub(crate) fn write_rumor_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        nonce: u32,
        from: NodeId,
        writer: &mut Writer<'_>,
    ) {
        let room = writer.remaining().saturating_sub(SECTION_HEADER + size_of::<RawRumorPage>());
        let digests_max = (room / size_of::<RawDigest>()).min(usize::from(u8::MAX) - 1);
        let mut last = cx.division.part.end_of_range(from);
        while self.origins.range(from, last).count() > digests_max && from < last {
            let (a, b) = (from.as_u64(), last.as_u64());
            last = NodeId::from_u64(a + (b - a) / 2);
        }
        cx.put(writer, Kind::RumorPage, &RawRumorPage::new(nonce, from, last));
        let origins: ArrayVec<OriginSlot, { u8::MAX as usize }> = self
            .origins
            .range(from, last)
            .take(digests_max)
            .filter(|origin| self.sends_digests_of(cx, members, *origin))
            .collect();
        for origin in origins {
            let written = writer.extend(Kind::RumorPage, &RawDigest::new(&self.digest_for_page(cx, origin)));
            debug_assert!(written, "the digests were counted");
        }
    }

    /// Processes the digests of a page, and requests the next page.
    pub(crate) fn on_rumor_page(&mut self, cx: &mut Context, members: &Members, sender: Sender, page: &RumorPage<'_>) {
        if cx.phase() == Phase::Joined && !self.starting && self.is_restless(cx, members) {
            self.repeat_digests_that_page_lacks(cx, page);
        }
        let is_awaited = |walk: &RumorWalk| walk.nonce == page.nonce() && walk.from == page.first();
        if !self.walk.as_ref().is_some_and(is_awaited) {
            if cx.division.part.is_whole() {
                cx.counters.late_answers += 1;
            } else {
                // Another event loop of this node has requested these digests. They are of use to all event loops.
                cx.pass_to_all();
                self.on_rumor_digests(cx, members, sender, page.digests);
            }
            return;
        }
        debug_assert!(cx.is_armed(Timer::RumorWalk), "no walk waits for ever");
        let before = (self.origins.len(), cx.counters.rumors_asked);
        self.on_rumor_digests(cx, members, sender, page.digests);
        let has_found_news = before != (self.origins.len(), cx.counters.rumors_asked);
        let Some(walk) = &mut self.walk else { return };
        walk.has_found_news |= has_found_news;
        match walk.after(page.last()) {
            Some(next) => {
                (walk.from, walk.tries) = (next, 0);
                self.request_page(cx, members);
            }
            None => self.end_walk(cx, members, true),
        }
    }

    /// Gossips the digest of an origin again if the peer's anti-entropy page lacks rumors that have had time to spread.
    /// This node may be the only one that has them. While fingerprints keep changing, few members would choose it for
    /// anti-entropy.
    fn repeat_digests_that_page_lacks(&mut self, cx: &mut Context, page: &RumorPage<'_>) {
        let is_lacking = |origin: &OriginSlot| {
            let record = self.origins.get(*origin);
            let has_all = |digest: Digest| {
                (digest.origin, digest.boot) == (record.id, record.boot)
                    && digest.complete + u64::from(digest.ahead) >= record.window.complete()
            };
            let is_retained = cx.now() < record.last_published + cx.params.rumor_retention;
            record.in_fingerprint != 0 && is_retained && !page.digests.iter().map(RawDigest::get).any(has_all)
        };
        let mut lacking = ArrayVec::<OriginSlot, DIGESTS_IN_A_BURST>::new();
        lacking.extend(self.origins.range(page.first(), page.last()).filter(is_lacking).take(DIGESTS_IN_A_BURST));
        lacking.into_iter().for_each(|origin| self.repeat_digest(cx, origin));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            let boot = BootId::from_u64(1);
            let walk = RumorWalk {
                peer: MemberSlot::new(1),
                boot,
                nonce: 0,
                start,
                from,
                tries: 1,
                has_found_news: false,
                is_restless: false,
            };
            assert_eq!(walk.after(last), expected.map(NodeId::from_u64), "{walk:?} up to {last:?}");
        }
    }
}
