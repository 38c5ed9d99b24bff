//! Sends and processes the messages of [walks](super::walk): requests for digests, and the pages that answer them.
//!
//! The first walk of a node that has just joined, usually at its seed, finds the sequence number at which each origin's
//! rumors begin for it. Until then it can only guess, and may miss rumors without a report.
//!
//! A member that has just joined as well knows too few origins. It does not answer, and the node tries another one. If
//! no member answers in time, the node assumes that all have just joined, and that nothing was published before. It
//! tries for longer if a header has shown that a member has rumors, since requests and answers may be lost.

use arrayvec::ArrayVec;

use super::before_join::tolerated_delay;
use super::digests::digest_without_rumors;
use super::ends::record_of;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Sender, Timer};
use crate::members::Members;
use crate::rumors::messages::rumor_ends::RawRumorEnd;
use crate::rumors::origins::{Origin, Origins};
use crate::rumors::{DIGESTS_IN_A_BURST, Rumors};
use crate::types::{DropReason, NodeId, Phase};
use crate::wire::{Header, Kind, RawDigest, RawRumorPage, RawRumorSync, RumorPage, SECTION_HEADER, Writer};

/// The number of origins that are compared with one page. A peer that lacks most origins covers all of them in a page.
const COMPARED_MAX: usize = 256;

impl Rumors {
    /// Compares the fingerprint of the rumors in a peer's header with this node's. If they differ for more than a
    /// moment, begins to request the peer's digests.
    pub(crate) fn compare_rumors(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, header: &Header) {
        if cx.phase() != Phase::Joined || !cx.params.rumor_digests {
            return;
        }
        // A peer whose fingerprint is not 0 has received rumors.
        if self.starting && header.rumors != 0 {
            self.before_join.note_rumors_exist();
        }
        if header.rumors == Header::part(self.root(), header.counter) {
            self.walks.on_same_fingerprint();
            cx.differences.forget(FingerprintKind::Rumors, || members.table.peer_at(slot));
        } else {
            self.on_other_fingerprint(cx, members, slot, header);
        }
    }

    /// Starts a walk after a fingerprint mismatch, if one is due.
    fn on_other_fingerprint(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, header: &Header) {
        let prints = FingerprintPair::from_16_bits(self.root(), header.rumors, header.counter);
        let is_restless = self.is_restless(cx, members);
        if self.walks.on_other_fingerprint(cx, members, slot, prints, self.origins.len(), is_restless) {
            self.begin_rumor_walk(cx, members, slot, is_restless, None);
        }
    }

    /// Whether the fingerprint of this node has changed so recently that it may differ from a peer's although neither
    /// node misses a rumor.
    fn is_restless(&self, cx: &Context, members: &Members) -> bool {
        cx.now().since(self.root_changed_at) < members.settle_time() * 2
    }

    /// Begins to request the digests of all origins from a member. `is_restless` is set if the reason is a difference
    /// while the fingerprint of this node changes. `first` is an origin that the first page must show.
    pub(crate) fn begin_rumor_walk(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        is_restless: bool,
        first: Option<NodeId>,
    ) {
        let nonce = cx.rng.next_u32();
        cx.counters.rumor_walks += 1;
        let start = first
            .unwrap_or_else(|| NodeId::from_u64(if members.zones.is_limited(slot) { cx.rng.next_u64() } else { 0 }));
        self.walks.begin(slot, members.table.get(slot).boot, nonce, start, is_restless);
        self.request_page(cx, members);
    }

    /// Requests the next page of digests from the peer. Ends the walk if the peer is no longer up, or does not answer.
    fn request_page(&mut self, cx: &mut Context, members: &Members) {
        let Some((peer, boot)) = self.walks.peer() else { return };
        let is_up = members.table.at(peer).is_some_and(|member| member.boot == boot && member.state.is_up());
        if !is_up || !self.walks.try_request(self.starting) {
            self.end_walk(cx, members, false);
            return;
        }
        cx.push(members.table.outgoing(peer, Message::RumorSync));
        let wait = members.ack_timeout(cx, peer);
        cx.arm(Timer::RumorWalk, cx.now() + wait);
    }

    pub(crate) fn on_rumor_walk_timer(&mut self, cx: &mut Context, members: &Members) {
        self.request_page(cx, members);
    }

    /// Stops requesting digests from the peer. `is_complete` is set if the peer has sent all pages. If not, a node that
    /// has just joined begins again with another member.
    fn end_walk(&mut self, cx: &mut Context, members: &Members, is_complete: bool) {
        self.walks.end(cx.now(), members.settle_time(), is_complete);
        cx.disarm(Timer::RumorWalk);
        if is_complete {
            self.starting = false;
        } else if self.starting {
            self.learn_start_positions(cx, members);
        }
    }

    pub(crate) fn write_rumor_sync(&mut self, cx: &mut Context, writer: &mut Writer<'_>) {
        if let Some(request) = self.walks.request() {
            cx.put(writer, Kind::RumorSync, &request);
        }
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
        if !members.table.is_member(&sender) {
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
    /// also names the last id that it covers. The last page is followed by the newest end, so that a peer which lacks it
    /// asks for the others.
    pub(crate) fn write_rumor_page(
        &mut self,
        cx: &mut Context,
        members: &Members,
        nonce: u32,
        from: NodeId,
        writer: &mut Writer<'_>,
    ) {
        let newest_end = self.marks.ends_from(None).next().map(|mark| record_of(cx, mark));
        let for_end = newest_end.map_or(0, |_| SECTION_HEADER + size_of::<RawRumorEnd>());
        let room = writer.remaining().saturating_sub(SECTION_HEADER + size_of::<RawRumorPage>() + for_end);
        let digests_max = (room / size_of::<RawDigest>()).min(usize::from(u8::MAX) - 1);
        let mut last = cx.division.part.end_of_range(from);
        let all = |last| self.origins.range(from, last).map(drop).chain(self.marks.counted((from, 0), last).map(drop));
        while all(last).nth(digests_max).is_some() && from < last {
            let (a, b) = (from.as_u64(), last.as_u64());
            last = NodeId::from_u64(a + (b - a) / 2);
        }
        cx.put(writer, Kind::RumorPage, &RawRumorPage::new(nonce, from, last));
        let origins: ArrayVec<OriginSlot, { u8::MAX as usize }> = self
            .origins
            .range(from, last)
            .filter(|origin| self.sends_digests_of(cx, members, *origin))
            .take(digests_max)
            .collect();
        for mark in self.marks.counted((from, 0), last).take(digests_max - origins.len()) {
            let written = writer.extend(Kind::RumorPage, &RawDigest::new(&digest_without_rumors(mark.last())));
            debug_assert!(written, "the digests were counted");
        }
        for origin in origins {
            let written = writer.extend(Kind::RumorPage, &RawDigest::new(&self.digest_for_page(cx, origin)));
            debug_assert!(written, "the digests were counted");
        }
        if newest_end.is_some() && last == cx.division.part.end_of_range(from) {
            let written = RawRumorEnd::write(writer, newest_end.into_iter());
            debug_assert_eq!(written, 1, "room was left");
        }
    }

    /// Processes the digests of a page, and requests the next page.
    pub(crate) fn on_rumor_page(&mut self, cx: &mut Context, members: &Members, sender: Sender, page: &RumorPage<'_>) {
        let knows_starts = cx.phase() == Phase::Joined && !self.starting;
        if knows_starts && self.is_restless(cx, members) {
            self.repeat_digests_that_page_lacks(cx, page);
        }
        if !self.walks.awaits(page.nonce(), page.first()) {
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
        let before = table_changes(cx, &self.origins);
        let has_requested = self.compare_digests(cx, members, sender, page.digests);
        if self.walks.on_page(page.last(), has_requested || table_changes(cx, &self.origins) != before) {
            self.request_page(cx, members);
        } else {
            self.end_walk(cx, members, true);
        }
    }

    /// Gossips the digest of an origin again if the peer's anti-entropy page lacks rumors that have had time to spread.
    /// This node may be the only one that has them. While fingerprints keep changing, few members would choose it for
    /// anti-entropy.
    fn repeat_digests_that_page_lacks(&mut self, cx: &mut Context, page: &RumorPage<'_>) {
        let (mut first, last) = (page.first(), page.last());
        if self.origins.range(first, last).nth(COMPARED_MAX).is_some() {
            // Later pages reach the other origins.
            let width = last.as_u64() - first.as_u64();
            first = NodeId::from_u64(first.as_u64() + cx.rng.next_u64() % width.max(1));
        }
        let is_lacking = |origin: &OriginSlot| page_lacks(cx, page, self.origins.get(*origin));
        let mut lacking = ArrayVec::<OriginSlot, DIGESTS_IN_A_BURST>::new();
        let from_first = self.origins.range(first, last);
        let before = (first > page.first()).then(|| self.origins.range(page.first(), first));
        let compared = from_first.chain(before.into_iter().flatten()).take(COMPARED_MAX);
        lacking.extend(compared.filter(is_lacking).take(DIGESTS_IN_A_BURST));
        lacking.into_iter().for_each(|origin| self.repeat_digest(cx, origin));
    }

    /// Begins to receive rumors, because this node has become a member. If it rejoins after a lost name conflict, it
    /// continues after the rumors that it had received.
    ///
    /// The `seed` is asked first, since other members may have just joined too.
    pub(crate) fn begin_receiving_rumors(&mut self, cx: &mut Context, members: &Members, seed: Option<MemberSlot>) {
        debug_assert_eq!(cx.phase(), Phase::Joined);
        if !self.before_join.note_join(cx.now()) {
            return;
        }
        self.hasten_ends(cx, members);
        if seed.is_some() {
            self.join_is_blurred_until = cx.now() + tolerated_delay(cx.params.gossip_interval);
        }
        match seed {
            Some(slot) if cx.params.rumor_digests => self.begin_rumor_walk(cx, members, slot, false, None),
            Some(_) | None => self.learn_start_positions(cx, members),
        }
    }

    /// Begins to request the digests of all origins from a random member, or gives up if the time for this is over.
    fn learn_start_positions(&mut self, cx: &mut Context, members: &Members) {
        debug_assert!(self.starting);
        let mut drawn = [MemberSlot::NONE; 1];
        let found = members.roster.sample(&mut cx.rng, &mut drawn, |_| true);
        let keeps_trying = cx.params.rumor_digests && self.before_join.keeps_trying(cx.now(), members.settle_time());
        if found == 0 || !keeps_trying {
            self.starting = false;
        } else {
            self.begin_rumor_walk(cx, members, drawn[0], false, None);
        }
    }
}

/// Returns two counts, of which one changes whenever an origin is added to the table or refused.
fn table_changes(cx: &Context, origins: &Origins) -> (u32, u64) {
    (origins.len(), cx.counters.origins_refused + cx.counters.origins_forgotten)
}

/// Whether the sender of a page knows fewer rumors of an origin than have settled at this node, and can still get them.
fn page_lacks(cx: &Context, page: &RumorPage<'_>, record: &Origin) -> bool {
    let is_retained = cx.now() < record.last_published + cx.params.rumor_retention;
    if record.in_fingerprint == 0 || !is_retained {
        return false;
    }
    !page.digests.iter().map(RawDigest::get).any(|digest| {
        (digest.origin, digest.boot) == (record.id, record.boot)
            && digest.complete + u64::from(digest.ahead) >= record.window.complete()
    })
}
