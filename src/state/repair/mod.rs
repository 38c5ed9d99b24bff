//! Anti-entropy: compares fingerprints and digests with a peer, and fetches or sends the versions that are missing.
//!
//! `sync` decides when to compare and drives a comparison, and `digests` finds the differences.
//! `missing_versions` records them, `fetch` requests them, and `serve` answers such requests. This file connects
//! these mechanisms, and carries out their results.

mod digests;
pub(crate) mod fetch;
pub(crate) mod missing_versions;
pub(crate) mod serve;
pub(crate) mod sync;

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, FingerprintPair, Message, Outgoing, Sender, Timer};
use crate::members::Members;
use crate::members::zones::link_budget::RepairKind;
use crate::state::store::LogId;
use crate::state::{States, answer, named_log, push_answer, sends_per_entry};
use crate::types::{Instant, NodeId, Phase};
use crate::wire::{
    Header, Kind, RawStateListing, RawStateSums, STATE_BUCKETS, StateBuckets, StateListing, Writer, salted,
};
use digests::{Directions, ListingResponse, OwnLogs, write_listing};
use sync::{Action, CATCH_UP_PAUSE_PART, Position, SyncStatus, UNKNOWN_RTT_PART, answer_timeout};

/// The burst size of the repair budget is `repair_per_second` divided by this number.
const SAVED_PART: u32 = 10;

impl States {
    /// Writes the request for the versions that this node lacks.
    pub(crate) fn write_state_fetch(&mut self, writer: &mut Writer<'_>) {
        self.fetching.write(&mut self.gaps, writer);
    }

    /// Compares the fingerprint in a peer's header with this node's, and begins a comparison if a difference lasts. An
    /// ack (`is_ack`) does not lead to a comparison. Otherwise both nodes would begin one at the same time.
    pub(crate) fn compare_state(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        header: &Header,
        is_ack: bool,
    ) {
        if cx.phase() != Phase::Joined {
            return;
        }
        let (now, position) = (cx.now(), position_of(members, slot));
        if header.state == Header::part(self.root(), header.counter) {
            return self.on_equal_fingerprint(cx, members, slot, position);
        }
        if is_ack {
            let action =
                self.session.on_differing_ack(slot, || has_budget_for_pages(cx) && cx.budgets.repair.spend(now, 1));
            self.act(cx, members, action);
        }
        let (peer, settle) = (members.table.peer_at(slot), members.settle_time());
        let prints = FingerprintPair::from_16_bits(self.root(), header.state, header.counter);
        if !self.sync.on_different(now, position, settle, cx.params.probe_interval)
            || !cx.differences.check_due(now, FingerprintKind::State, peer, &prints)
        {
            return;
        }
        self.gossip.begin_pulling(cx, sends_per_entry(cx, members));
        if is_ack
            || !self.lottery.draw(now, &mut cx.rng, &members.zones, slot, RepairKind::State)
            || !cx.budgets.repair.spend(now, 1)
        {
            return;
        }
        cx.differences.note_comparison(now, FingerprintKind::State, peer, prints, settle / 2);
        let may_have_gap = self.sync.was_fruitless() && self.gap_search.is_due(now);
        if may_have_gap && self.gap_search.step(cx, &self.store, slot, &mut self.gaps) {
            self.continue_fetching(cx, members);
        }
        if let Some(event) = self.sync.on_comparison(now, members.table.get(slot).id, position, settle) {
            cx.emit(event);
        }
        self.begin_comparison(cx, members, slot);
    }

    fn on_equal_fingerprint(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot, position: Position) {
        let now = cx.now();
        cx.differences.forget(FingerprintKind::State, || members.table.peer_at(slot));
        self.sync.on_equal(now, slot, position);
        self.gossip.end_pulling();
        let action = self.session.on_equal_fingerprint(slot);
        // Nearly every datagram comes here, and needs no action.
        if !matches!(action, Action::None) {
            self.act(cx, members, action);
        }
        if self.gap_search.is_due(now) && self.gap_search.step(cx, &self.store, slot, &mut self.gaps) {
            self.continue_fetching(cx, members);
        }
    }

    /// Begins a comparison: sends a peer the sums of all [buckets](crate::state), and waits for its listing.
    pub(super) fn begin_comparison(&mut self, cx: &mut Context, members: &Members, slot: MemberSlot) {
        let peer = members.table.peer_at(slot);
        let action = self.session.begin(peer, cx.differences.fruitless_comparisons(FingerprintKind::State, peer));
        self.act(cx, members, action);
    }

    /// Carries out an action of the session.
    fn act(&mut self, cx: &mut Context, members: &Members, action: Action) {
        let (now, interval) = (cx.now(), cx.params.gossip_interval);
        let peer = match action {
            Action::SendSums(peer) => {
                cx.counters.state_repairs += 1;
                cx.push(members.table.outgoing(peer, Message::StateSums));
                peer
            }
            Action::Ping(peer) => {
                cx.push(members.table.outgoing(peer, Message::PingForUpdates));
                peer
            }
            Action::Resend(peer, pages) => {
                pages
                    .into_iter()
                    .for_each(|want| push_answer(cx, members.table.outgoing(peer, Message::StateReply { want })));
                peer
            }
            Action::Wait(peer) => peer,
            Action::WaitForBudget => return cx.arm(Timer::StateComparison, now + interval / UNKNOWN_RTT_PART),
            Action::NextPeer => {
                let mut peer = [MemberSlot::NONE];
                if members.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 && cx.budgets.repair.spend(now, 1) {
                    return self.begin_comparison(cx, members, peer[0]);
                }
                let action = self.session.end();
                return self.act(cx, members, action);
            }
            Action::End { goes_on: true } => {
                return cx.arm(Timer::StateComparison, now + cx.params.ack_prior / CATCH_UP_PAUSE_PART);
            }
            Action::End { goes_on: false } => return cx.disarm(Timer::StateComparison),
            Action::None => return,
        };
        let wait = self.session.timeout(answer_timeout(cx, members, peer), interval, !self.gaps.is_empty());
        cx.arm(Timer::StateComparison, now + wait);
    }

    pub(crate) fn on_state_comparison_timer(&mut self, cx: &mut Context, members: &Members) {
        if cx.phase() != Phase::Joined {
            let _stays_unarmed = self.session.end();
            return;
        }
        let position = self.session.peer().and_then(|(slot, boot)| {
            let is_up = members.table.at(slot).is_some_and(|member| member.boot == boot && member.state.is_up());
            is_up.then(|| position_of(members, slot))
        });
        let now = cx.now();
        let action = self.session.on_timeout(position, !self.gaps.is_empty(), || cx.budgets.repair.spend(now, 1));
        self.act(cx, members, action);
    }

    /// Returns a short salted hash of the sum of each [bucket](crate::state). The salt is new each time, so a collision
    /// is unlikely to repeat.
    pub(crate) fn state_sums(&mut self, cx: &mut Context) -> RawStateSums {
        let salt = cx.rng.next_u32();
        let hash = |bucket| salted(self.store.bucket_sum(bucket), salt).into();
        RawStateSums { salt: salt.into(), marks: core::array::from_fn(hash) }
    }

    /// Answers a peer that has sent the sums of all its buckets. The answer lists this node's logs in those buckets
    /// whose sums differ.
    pub(crate) fn on_state_sums(&mut self, cx: &mut Context, members: &Members, sender: Sender, raw: &RawStateSums) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        cx.differences.note_comparison_by_peer(cx.now(), FingerprintKind::State, members.table.peer_at(slot));
        self.on_comparison_with(cx.now(), members, sender.id, slot);
        let salt = raw.salt.get();
        let differs = |bucket: &usize| raw.marks[*bucket].get() != salted(self.store.bucket_sum(*bucket), salt);
        let mut differing = StateBuckets::default();
        (0..STATE_BUCKETS).filter(differs).for_each(|bucket| differing.add(bucket));
        if differing.count() > 0 {
            send_listing(
                cx,
                &mut self.sync,
                sender,
                differing,
                Message::StateListing { first: NodeId::from_u64(0), back: false },
            );
        }
    }

    /// Postpones the next comparison, because one with this member is in progress. Also requests the missing versions
    /// of the member's own log, if this node holds later ones.
    ///
    /// Listings show only watermarks. So they do not reveal entries after a gap that a former process has written under
    /// the member's name and generation. The request does: the member sees versions that it never wrote, and takes a
    /// higher generation.
    fn on_comparison_with(&mut self, now: Instant, members: &Members, id: NodeId, slot: MemberSlot) {
        self.sync.postpone(now, members.settle_time());
        if let Some(log) = self.store.find_log(id, members.table.get(slot).incarnation.generation()) {
            // If the table of gaps is full, the next comparison leads to another attempt.
            self.gaps.add_gap_of(&self.store, log, slot);
        }
    }

    /// Writes a listing of the logs in the [buckets](crate::state) that differ, from the owner id `first` on. If they
    /// do not all fit, queues another listing for the rest. `back` says that this answers a listing of the receiver.
    pub(crate) fn write_state_listing(
        &mut self,
        cx: &mut Context,
        outgoing: &Outgoing,
        first: NodeId,
        back: bool,
        writer: &mut Writer<'_>,
    ) {
        let mut head = RawStateListing::new(first, first, cx.rng.next_u32(), cx.params.state_mode, back);
        let rest = write_listing(&self.store, cx.me.id, self.sync.selected_buckets(), &mut head, writer);
        cx.counters.sent_one(Kind::StateListing);
        // A listing is useless if there is no budget for the pages that follow from it. So keep half of the budget for
        // pages, and leave the remaining buckets to the next comparison.
        if let Some(first) = rest
            && has_budget_for_pages(cx)
        {
            push_listing(cx, Outgoing { message: Message::StateListing { first, back }, ..*outgoing });
        }
    }

    /// Compares a peer's listing with the logs that are held here. Requests the entries that are missing here, and
    /// sends those that the peer lacks, unless one of the nodes is configured only to push or only to pull.
    pub(crate) fn on_state_listing(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        listing: &StateListing<'_>,
    ) {
        let (Some(slot), Phase::Joined) = (sender.slot, cx.phase()) else { return };
        let (now, head) = (cx.now(), listing.head);
        self.on_comparison_with(now, members, sender.id, slot);
        let mut response =
            ListingResponse::new(Directions::between(cx.params.state_mode, head.mode()), &mut self.log_marks);
        let (named, member_for, settle) = (named_log(cx, members), now.since(self.joined_at), members.settle_time());
        OwnLogs { store: &self.store, gaps: &self.gaps, chores: &self.chores, named, now, member_for, settle }
            .compare(listing, &mut response);
        let is_checked = !head.is_back() && self.peer_check.peer() == Some(slot);
        let is_enough =
            if self.peer_check.handover_peer().is_some() { response.neither_lacks } else { response.lacks_nothing };
        if is_checked && self.peer_check.on_listing(head.first(), head.last(), is_enough) {
            cx.arm(Timer::StateCheck, now);
        }
        if response.may_show_namesake {
            self.sync.ask_namesake_witness(slot);
        }
        cx.counters.state_diverged += response.diverged.len() as u64;
        response.diverged.iter().for_each(|owner| self.sync.note_diverged(*owner));
        if response.needs_listing_back && !head.is_back() {
            // The peer has to request or send some entries, and might never begin such a comparison itself. If only
            // this node differs from the others, most datagrams that the peer receives show no difference.
            send_listing(
                cx,
                &mut self.sync,
                sender,
                *head.buckets(),
                Message::StateListing { first: head.first(), back: true },
            );
        }
        for (want, upto) in &response.missing {
            // If there is no room to record these missing versions, the next comparison finds them again.
            self.gaps.add_missing(LogId { owner: want.owner, generation: want.life }, want.after, *upto, slot);
        }
        // Requests that are queued together share a datagram.
        response.requests.iter().for_each(|&want| answer(cx, sender, Message::StateWant { want }));
        response.pages.iter().for_each(|&want| answer(cx, sender, Message::StateReply { want }));
        debug_assert!(
            self.session.peer().is_none_or(|(peer, _)| peer != slot) || cx.is_armed(Timer::StateComparison),
            "no comparison waits for ever"
        );
        let action = self.session.on_listing(slot, response.differs(), &response.pages);
        self.act(cx, members, action);
    }

    /// Notes that a page of a peer has arrived.
    pub(super) fn on_page_from(&mut self, cx: &mut Context, members: &Members, peer: Option<MemberSlot>) {
        self.fetching.note_page_from(peer);
        let action = self.session.on_page(peer);
        self.act(cx, members, action);
    }

    /// Continues to request missing versions, after a datagram was read or gaps were recorded.
    #[inline]
    pub(crate) fn continue_fetching(&mut self, cx: &mut Context, members: &Members) {
        if self.fetching.on_datagram(cx, members, &self.store, &mut self.gaps) {
            self.act(cx, members, self.session.on_all_fetched());
        }
    }

    pub(crate) fn on_state_fetch_timer(&mut self, cx: &mut Context, members: &Members) {
        if self.fetching.on_timeout(cx, members, &self.store, &mut self.gaps) {
            self.act(cx, members, self.session.on_all_fetched());
        }
    }
}

fn position_of(members: &Members, slot: MemberSlot) -> Position {
    Position { is_predecessor: members.probe_phase.is_predecessor(slot), is_far: members.zones.is_far(slot) }
}

/// Whether the repair budget has the part that a listing must leave for the pages after it: half of the burst size.
fn has_budget_for_pages(cx: &Context) -> bool {
    cx.budgets.repair.covers(cx.now(), cx.params.repair_per_second / SAVED_PART / 2)
}

/// Selects some buckets, and queues the `message` that lists them.
fn send_listing(cx: &mut Context, sync: &mut SyncStatus, to: Sender, buckets: StateBuckets, message: Message) {
    /// A longer outbox is presumed to hold a listing.
    const SEARCHED_MAX: usize = 256;
    let mut queued = (0..cx.outbox.len()).filter_map(|nth| cx.outbox.nth(nth));
    let is_listing = |outgoing: Outgoing| matches!(outgoing.message, Message::StateListing { .. });
    sync.select_buckets(buckets, cx.outbox.len() > SEARCHED_MAX || queued.any(is_listing));
    push_listing(cx, Outgoing { to: to.addr, receiver: to.receiver(), message });
}

/// Queues a message that lists logs of this node, if the repair budget permits it.
fn push_listing(cx: &mut Context, outgoing: Outgoing) {
    if cx.budgets.repair.spend(cx.now(), 1) {
        push_answer(cx, outgoing);
    } else {
        cx.counters.budget_held += 1;
    }
}
