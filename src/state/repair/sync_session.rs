//! Drives a *comparison* (an anti-entropy session) that this node has begun, until both fingerprints are equal. Each
//! step is retried after a timeout. Otherwise a lost datagram would delay the repair until the next ping finds a
//! difference.
//!
//! This node first sends the sums of all buckets. The peer answers with a listing of the versions that it holds. This
//! node requests those that it lacks (see `fetch`), and sends the peer those that the peer lacks. Each step waits as
//! long as the peer's answers take. In the end, this node pings the peer, and the header of the ack shows whether the
//! fingerprints are equal now. If they are not, some of the pages that this node has sent were lost. A few pages are
//! simply sent again. If there were more, another comparison finds the lost ones.
//!
//! A node that has just joined begins comparisons at once. If its fingerprint differs from that of a peer, it probably
//! lacks datagrams that were lost while it copied the state (see `bootstrap`).

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, FingerprintKind, Message, Outgoing, Receiver, Timer};
use crate::members::Members;
use crate::state::States;
use crate::types::{BootId, Phase, Span};
use crate::wire::StateWant;

/// After this many waits in succession without an answer, the comparison ends, and the next ping that finds a
/// difference begins another one. If one datagram in five is lost, 36 of 100 requests get no answer, and eight in
/// succession get none in 3 of 10,000 cases.
const TIMEOUTS_MAX: u8 = 8;
/// After this many listings of the peer in succession that bring this node no new entry, the comparison ends. The
/// reason may be that the peer has no room for the pages that this node sends (rule R27 in `docs/rules.md`).
const FRUITLESS_LISTINGS_MAX: u8 = 8;
/// If more comparisons than this with a peer have not removed the difference, each further one ends after a single
/// listing.
const STUCK_AFTER: u8 = 3;
/// The slack that timeouts add to the measured round trip is a gossip interval divided by this number.
pub(super) const GRAIN_PART: u32 = 32;
/// The timeout doubles after each miss, up to a gossip interval divided by this number, or up to its initial value if
/// that is longer. Longer waits would not help against random loss.
const WAIT_MAX_PART: u32 = 8;
/// A gossip interval divided by this number is the wait for an answer if the round-trip time of the peer is unknown,
/// and also the pause until the next attempt if the repair budget is spent.
const UNKNOWN_RTT_PART: u32 = 4;
/// If a peer still differs after a comparison, this node sends it the same pages again, but only if they are from at
/// most this many logs. Otherwise another comparison finds the lost pages.
const RESENT_LOGS_MAX: usize = 10;
/// The maximum number of members with which a node that has just joined compares its state, one after the other, until
/// one of them has the same fingerprint.
const CATCH_UP_PEERS: u8 = 8;
/// The pause between the comparisons of a node that has just joined is [`Config::ack_prior`](crate::Config::ack_prior)
/// divided by this number.
const CATCH_UP_PAUSE_PART: u32 = 4;

/// A comparison that this node has begun with a peer.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) struct Comparison {
    /// The slot of the peer.
    peer: MemberSlot,
    /// The instance of the peer.
    boot: BootId,
    step: Step,
    /// The number of waits in succession that ended without an answer.
    timeouts: u8,
    /// The number of listings that the peer has sent since it last sent an entry that was missing here. Resent pages
    /// and unanswered sums to a far peer each count as one listing.
    fruitless_listings: u8,
}

/// The step that a comparison has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// This node has sent the sums of all buckets, and waits for the peer's listing.
    SumsSent,
    /// The peer has sent a listing, and the entries that either side lacks are on their way.
    Exchanging,
    /// This node has pinged the peer, because the ack shows whether the fingerprints are equal.
    Pinged,
}

/// The entries that this node has sent in the current comparison because the peer lacked them: from each log, those
/// after a version.
#[derive(Debug, Default)]
pub(in crate::state) struct SentPages {
    logs: ArrayVec<StateWant, RESENT_LOGS_MAX>,
    /// Whether entries were sent from more logs than fit into `logs`. If some of them are lost, another comparison has
    /// to find them.
    has_more: bool,
}

impl SentPages {
    /// Notes that this node sends these entries to the peer.
    fn add(&mut self, pages: &[StateWant]) {
        self.has_more |= self.logs.try_extend_from_slice(pages).is_err();
    }

    /// Returns the entries to send again, and forgets them. Returns none if they are from more logs than fit into
    /// `logs`.
    fn take(&mut self) -> ArrayVec<StateWant, RESENT_LOGS_MAX> {
        let Self { logs, has_more } = core::mem::take(self);
        if has_more { ArrayVec::new_const() } else { logs }
    }
}

impl States {
    /// Begins a comparison: sends a peer the sums of all [buckets](crate::state), and waits for its listing.
    pub(in crate::state) fn begin_comparison(&mut self, cx: &mut Context, members: &Members, peer: MemberSlot) {
        let boot = members.table.get(peer).boot;
        // If several comparisons could not remove a difference, lost datagrams are not the cause. Probably one of the
        // two nodes has no room for the entries.
        let is_stuck =
            cx.differences.fruitless_comparisons(FingerprintKind::State, members.peer_at(peer)) > STUCK_AFTER;
        let fruitless_listings = if is_stuck { FRUITLESS_LISTINGS_MAX - 1 } else { 0 };
        self.send_sums(cx, members, Comparison { peer, boot, step: Step::SumsSent, timeouts: 0, fruitless_listings });
    }

    /// Sends the sums of all buckets, and waits for the peer's listing.
    fn send_sums(&mut self, cx: &mut Context, members: &Members, comparison: Comparison) {
        cx.counters.state_repairs += 1;
        self.sent_pages = SentPages::default();
        cx.push(members.outgoing(comparison.peer, Message::StateSums));
        self.await_answer(cx, members, Comparison { step: Step::SumsSent, ..comparison });
    }

    /// Pings the peer, whose ack shows whether the fingerprints are equal now.
    fn ping_for_result(&mut self, cx: &mut Context, members: &Members, comparison: Comparison) {
        cx.push(members.outgoing(comparison.peer, Message::PingForUpdates));
        self.await_answer(cx, members, Comparison { step: Step::Pinged, ..comparison });
    }

    /// Sets the timeout for the peer's next datagram, with exponential backoff. If no version is missing here, only a
    /// further part of the listing can follow, so the timeout is short.
    fn await_answer(&mut self, cx: &mut Context, members: &Members, comparison: Comparison) {
        let interval = cx.params.gossip_interval;
        let answer = self.answer_timeout(cx, members, comparison.peer);
        let wait = match comparison.step {
            Step::Exchanging if !self.fetching.is_under_way() => interval / GRAIN_PART,
            Step::SumsSent | Step::Exchanging | Step::Pinged => {
                answer.max((answer * (1 << comparison.timeouts)).min(interval / WAIT_MAX_PART))
            }
        };
        self.await_answer_for(cx, comparison, wait);
    }

    /// Returns how long to wait for an answer of a member before it counts as lost (RFC 6298 §2).
    pub(in crate::state) fn answer_timeout(&self, cx: &Context, members: &Members, peer: MemberSlot) -> Span {
        let interval = cx.params.gossip_interval;
        let rtt = members.table.contact(peer).rtt;
        let timeout = rtt.timeout(Span::ZERO, interval / UNKNOWN_RTT_PART, cx.params.ack_ceiling);
        timeout.max(members.far_timeout(peer)) + interval / GRAIN_PART
    }

    /// Waits for the next datagram of the peer for this long.
    fn await_answer_for(&mut self, cx: &mut Context, comparison: Comparison, wait: Span) {
        debug_assert!(comparison.timeouts < TIMEOUTS_MAX && comparison.fruitless_listings <= FRUITLESS_LISTINGS_MAX);
        let now = cx.now();
        self.comparison = Some(comparison);
        cx.arm(Timer::StateComparison, now + wait);
    }

    /// Returns the comparison that is in progress, if it is with this peer.
    fn comparison_with(&self, peer: Option<MemberSlot>) -> Option<Comparison> {
        self.comparison.filter(|comparison| peer == Some(comparison.peer))
    }

    /// Continues the comparison after a listing of the peer. `differs` says whether entries are missing on either side.
    /// `pages` lists the versions that this node sends to the peer.
    pub(super) fn on_listing_compared(
        &mut self,
        cx: &mut Context,
        members: &Members,
        peer: Option<MemberSlot>,
        differs: bool,
        pages: &[StateWant],
    ) {
        let Some(comparison) = self.comparison_with(peer) else { return };
        debug_assert!(cx.is_armed(Timer::StateComparison), "no comparison waits for ever");
        if differs {
            self.sent_pages.add(pages);
            let fruitless_listings = comparison.fruitless_listings + u8::from(comparison.step == Step::SumsSent);
            self.await_answer(
                cx,
                members,
                Comparison { step: Step::Exchanging, timeouts: 0, fruitless_listings, ..comparison },
            );
        } else if comparison.step == Step::SumsSent {
            self.end_comparison(cx);
        }
    }

    /// Notes that a page of a peer has arrived. If the comparison is exchanging entries, it now waits for further
    /// pages. After the final ping, further pages do not prolong the wait for the ack.
    pub(in crate::state) fn on_page_from(&mut self, cx: &mut Context, members: &Members, peer: Option<MemberSlot>) {
        self.fetching.note_page_from(peer);
        if let Some(comparison) = self.comparison_with(peer).filter(|comparison| comparison.step == Step::Exchanging) {
            self.await_answer(cx, members, Comparison { timeouts: 0, ..comparison });
        }
    }

    /// Shortens the wait for the peer: all requested versions have arrived, so only a further part of its listing may
    /// follow.
    pub(super) fn on_all_fetched(&mut self, cx: &mut Context, members: &Members) {
        if let Some(comparison) = self.comparison.filter(|comparison| comparison.step == Step::Exchanging) {
            self.await_answer(cx, members, comparison);
        }
    }

    /// Notes that a peer has sent an entry that was missing here.
    pub(in crate::state) fn on_new_entry_from(&mut self, peer: Option<MemberSlot>) {
        let is_exchanging =
            |comparison: &&mut Comparison| peer == Some(comparison.peer) && comparison.step == Step::Exchanging;
        if let Some(comparison) = self.comparison.as_mut().filter(is_exchanging) {
            comparison.fruitless_listings = 0;
        }
    }

    /// Handles an ack whose fingerprint differs from this node's. If it answers the final ping of a comparison, some
    /// datagrams of the comparison were lost. If this node has sent the peer pages from only a few logs, it sends them
    /// again. Otherwise the comparison begins again, or waits until the repair budget also suffices for the pages that
    /// follow. After several attempts without a result, the comparison ends.
    pub(super) fn on_differing_ack(&mut self, cx: &mut Context, members: &Members, peer: MemberSlot) {
        let now = cx.now();
        let Some(comparison) = self.comparison_with(Some(peer)).filter(|comparison| comparison.step == Step::Pinged)
        else {
            return;
        };
        let sent_pages = self.sent_pages.take();
        if comparison.fruitless_listings >= FRUITLESS_LISTINGS_MAX {
            self.end_comparison(cx);
        } else if !sent_pages.is_empty() {
            sent_pages.into_iter().for_each(|want| self.send_again(cx, members, peer, Message::StateReply { want }));
            let fruitless_listings = comparison.fruitless_listings + 1;
            self.await_answer(
                cx,
                members,
                Comparison { step: Step::Exchanging, timeouts: 0, fruitless_listings, ..comparison },
            );
        } else if cx.budgets.repair.covers(now, self.budget_for_pages(cx)) && cx.budgets.repair.spend(now, 1) {
            self.send_sums(cx, members, Comparison { timeouts: 0, ..comparison });
        } else {
            self.await_answer_for(
                cx,
                Comparison { timeouts: 0, ..comparison },
                cx.params.gossip_interval / UNKNOWN_RTT_PART,
            );
        }
    }

    fn send_again(&mut self, cx: &mut Context, members: &Members, peer: MemberSlot, message: Message) {
        let receiver = Receiver::Member(peer, members.table.get(peer).boot);
        let queued = cx.push_answer(Outgoing { to: members.table.addr(peer), receiver, message });
        cx.counters.budget_held += u64::from(!queued);
    }

    /// Ends the comparison with a peer, because both nodes have the same fingerprint. If this node has just joined, it
    /// does not compare its state with any further members.
    pub(super) fn on_equal_fingerprint(&mut self, cx: &mut Context, peer: MemberSlot) {
        let caught_up = core::mem::take(&mut self.catch_up_left) > 0;
        let compared = self.comparison.is_some_and(|comparison| comparison.peer == peer);
        if caught_up || compared {
            self.end_comparison(cx);
        }
    }

    /// Ends the comparison. If this node has just joined, the next one begins after a pause.
    fn end_comparison(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.comparison = None;
        if self.catch_up_left > 0 {
            cx.arm(Timer::StateComparison, now + cx.params.ack_prior / CATCH_UP_PAUSE_PART);
        } else {
            cx.disarm(Timer::StateComparison);
        }
    }

    /// Schedules comparisons with several members, because this node has just joined. They end as soon as a member has
    /// the same fingerprint.
    pub(in crate::state) fn begin_catching_up(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.comparison = None;
        self.catch_up_left = CATCH_UP_PEERS;
        cx.arm(Timer::StateComparison, now + cx.params.ack_prior);
    }

    /// Begins a comparison with a random member, if this node has just joined and has not met a member with the same
    /// fingerprint yet.
    fn catch_up_with_next(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let Some(left) = self.catch_up_left.checked_sub(1) else { return };
        self.catch_up_left = left;
        let mut peer = [MemberSlot::NONE];
        if members.roster.sample(&mut cx.rng, &mut peer, |_| true) == 1 && cx.budgets.repair.spend(now, 1) {
            self.begin_comparison(cx, members, peer[0]);
        } else {
            self.end_comparison(cx);
        }
    }

    pub(crate) fn on_state_comparison_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        let comparison = self.comparison.take();
        if cx.phase() != Phase::Joined {
            return;
        }
        let member = |comparison: &Comparison| members.table.at(comparison.peer).filter(|m| m.boot == comparison.boot);
        let Some(comparison) = comparison.filter(|comparison| member(comparison).is_some_and(|m| m.state.is_up()))
        else {
            self.catch_up_with_next(cx, members);
            return;
        };
        let again = Comparison { timeouts: comparison.timeouts + 1, ..comparison };
        let goes_on = again.timeouts < TIMEOUTS_MAX;
        match comparison.step {
            // A peer does not answer if its sums are equal. This is common for far peers, whose fingerprints are
            // outdated on arrival. A ping shows with fewer bytes whether a difference remains.
            Step::SumsSent if members.is_far(comparison.peer) => {
                let fruitless_listings = comparison.fruitless_listings + 1;
                self.ping_for_result(cx, members, Comparison { fruitless_listings, ..comparison });
            }
            Step::SumsSent if goes_on && cx.budgets.repair.spend(now, 1) => self.send_sums(cx, members, again),
            // `fetch` repeats its requests until the missing versions have arrived, or no member can supply them.
            Step::Exchanging if self.fetching.is_under_way() => self.await_answer(cx, members, comparison),
            Step::Exchanging => self.ping_for_result(cx, members, comparison),
            Step::Pinged if goes_on => self.ping_for_result(cx, members, again),
            Step::SumsSent | Step::Pinged => self.catch_up_with_next(cx, members),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    #[test]
    fn pages_are_sent_again_only_if_all_are_known() {
        let page = |owner| StateWant { owner: NodeId::from_u64(owner), life: 1, after: 0 };
        let mut sent = SentPages::default();
        let full: Vec<StateWant> = (0..RESENT_LOGS_MAX as u64).map(page).collect();
        sent.add(&full);
        assert_eq!(sent.take().len(), RESENT_LOGS_MAX);
        assert!(sent.take().is_empty(), "they are sent again once");
        // The peer's listing arrives in parts, and the second part has one log too many.
        for part in [&full[..], &[page(99)], &[page(100)]] {
            sent.add(part);
        }
        assert!(sent.take().is_empty(), "another comparison has to find the lost ones");
    }
}
