//! Detects that this node's state differs from a peer's, and drives the comparison with that peer.
//!
//! Each datagram header carries the sender's [fingerprint](crate::state). If it differs from this node's for a while, the
//! nodes begin a *comparison* (an anti-entropy session) with their bucket sums.
//!
//! # A comparison
//! The node that has begun a comparison drives it until both fingerprints are equal. Each step is retried after a timeout.
//! Otherwise a lost datagram would delay the repair until the next ping finds a difference.
//!
//! This node first sends the sums of all buckets. The peer answers with a listing of the versions that it holds. This
//! node requests those that it lacks (see `fetch`), and sends the peer those that the peer lacks. Each step waits as
//! long as the peer's answers take. In the end, this node pings the peer, and the header of the ack shows whether the
//! fingerprints are equal now. If they are not, some of the pages that this node has sent were lost. A few pages are
//! simply sent again. If there were more, another comparison finds the lost ones.
//!
//! A node that has just joined begins comparisons at once. If its fingerprint differs from that of a peer, it probably
//! lacks datagrams that were lost while it copied the state (see `src/state/join/bootstrap.rs`).

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::Context;
use crate::events::Event;
use crate::members::Members;
use crate::types::{BootId, Instant, NodeId, Span};
use crate::wire::{StateBuckets, StateWant};

/// [`Event::Diverged`] is emitted each time that this many comparisons in succession have brought nothing new.
const REPORT_AFTER: u32 = 5;
/// The wait before the next comparison doubles after each comparison that has brought nothing new, but at most this
/// many times (rule R27 in `CONTRIBUTING.md`).
const DOUBLINGS_MAX: u32 = 6;

/// After this many waits in succession without an answer, the comparison ends, and the next ping that finds a
/// difference begins another one. If one datagram in five is lost, 36 of 100 requests get no answer, and eight in
/// succession get none in 3 of 10,000 cases.
const TIMEOUTS_MAX: u8 = 8;
/// After this many listings of the peer in succession that bring this node no new entry, the comparison ends. The
/// reason may be that the peer has no room for the pages that this node sends (rule R27 in `CONTRIBUTING.md`).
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
pub(super) const UNKNOWN_RTT_PART: u32 = 4;
/// If a peer still differs after a comparison, this node sends it the same pages again, but only if they are from at
/// most this many logs. Otherwise another comparison finds the lost pages.
const RESENT_LOGS_MAX: usize = 10;
/// The maximum number of members with which a node that has just joined compares its state, one after the other, until
/// one of them has the same fingerprint.
const CATCH_UP_PEERS: u8 = 8;
/// The pause between the comparisons of a node that has just joined is [`Config::ack_prior`](crate::Config::ack_prior)
/// divided by this number.
pub(super) const CATCH_UP_PAUSE_PART: u32 = 4;

/// The differences between this node's state and that of its peers, and the time of the next comparison.
#[derive(Debug)]
pub(crate) struct SyncStatus {
    /// The time since which the fingerprints of all peers have differed from this node's. `None` if the last
    /// fingerprint that arrived was equal.
    differs_since: Option<Instant>,
    /// Like `differs_since`, but only for the predecessor in the probe ring.
    predecessor_differs_since: Option<Instant>,
    /// Like `differs_since`, but only for members in distant zones, and reset by each comparison with one of them.
    far_differs_since: Option<Instant>,
    /// The time at which a peer last had the same fingerprint as this node.
    agreed_at: Instant,
    /// The time at which the last entry arrived that was already [settled](crate::state).
    repaired_at: Instant,
    /// The number of comparisons in succession that have brought no new entry.
    fruitless: u32,
    /// A peer whose listing may have writes of another process with this node's name. This node has requested these
    /// writes from the peer, to find out whether they exist.
    namesake_witness: Option<MemberSlot>,
    /// The earliest time at which this node begins another comparison.
    next_comparison_at: Instant,
    /// The owner of a log that differed in the last comparison although both sides held it up to the same version.
    diverged_owner: Option<NodeId>,
    /// The [buckets](crate::state) that differ from those of the last peer that has sent its sums. This node lists
    /// their logs for it.
    differing_buckets: StateBuckets,
    /// The time at which this node's fingerprint last changed.
    changed_at: Instant,
}

/// The position of a peer, which decides how long a difference from it must last.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    /// Whether the peer is the predecessor in the probe ring.
    pub is_predecessor: bool,
    /// Whether the peer is in a distant zone.
    pub is_far: bool,
}

impl SyncStatus {
    pub fn new(now: Instant) -> Self {
        Self {
            differs_since: None,
            predecessor_differs_since: None,
            far_differs_since: None,
            agreed_at: now,
            repaired_at: now,
            next_comparison_at: now,
            fruitless: 0,
            namesake_witness: None,
            diverged_owner: None,
            differing_buckets: StateBuckets::default(),
            changed_at: now,
        }
    }

    /// Resets the backoff between comparisons, because new entries have arrived or a peer has the same fingerprint.
    pub const fn reset_wait(&mut self) {
        self.fruitless = 0;
        self.diverged_owner = None;
    }

    /// Whether the last comparison has brought nothing new, and no peer has agreed since.
    pub(super) const fn was_fruitless(&self) -> bool {
        self.fruitless > 0
    }

    /// Whether `peer` was asked for writes that another process may have made under this node's name. If so, forgets
    /// the request, so that only one answer is accepted.
    pub fn take_namesake_witness(&mut self, peer: Option<MemberSlot>) -> bool {
        self.namesake_witness.take_if(|slot| Some(*slot) == peer).is_some()
    }

    /// Notes that `peer` is asked for writes that another process may have made under this node's name.
    pub(super) const fn ask_namesake_witness(&mut self, peer: MemberSlot) {
        self.namesake_witness = Some(peer);
    }

    /// Notes the owner of a log that differs although both sides hold it up to the same version.
    pub(super) const fn note_diverged(&mut self, owner: NodeId) {
        self.diverged_owner = Some(owner);
    }

    /// Notes that this node's fingerprint has changed.
    pub const fn note_change(&mut self, now: Instant) {
        self.changed_at = now;
    }

    /// Notes that an entry has arrived that was already settled.
    pub const fn note_repair(&mut self, now: Instant) {
        self.repaired_at = now;
    }

    /// Returns the time at which this node last got an old entry that it had lacked.
    pub const fn repaired_at(&self) -> Instant {
        self.repaired_at
    }

    /// Returns the last time at which a member had the same fingerprint as this node.
    pub const fn agreed_at(&self) -> Instant {
        self.agreed_at
    }

    /// Notes that a peer has the same fingerprint.
    pub(super) fn on_equal(&mut self, now: Instant, peer: MemberSlot, position: Position) {
        (self.agreed_at, self.differs_since) = (now, None);
        if position.is_predecessor {
            self.predecessor_differs_since = None;
        }
        if position.is_far {
            self.far_differs_since = None;
        }
        self.reset_wait();
        let _no_namesake = self.take_namesake_witness(Some(peer));
    }

    /// Notes that a peer has another fingerprint, and returns whether a comparison is due. An entry
    /// [settles](crate::state) at the same age everywhere, so the fingerprints of healthy nodes differ only for
    /// moments. A difference has to last for an eighth of the settle time.
    pub(super) fn on_different(
        &mut self,
        now: Instant,
        position: Position,
        settle: Span,
        probe_interval: Span,
    ) -> bool {
        let stable = now.since(self.changed_at) >= settle / 2;
        let since = *self.differs_since.get_or_insert(now);
        // Under constant writes the fingerprint is never stable. So also compare if no peer has agreed for a long time.
        // Members that lack the same entries agree with each other, so long disagreement with the predecessor or with
        // other zones is enough.
        let witness_differs_since = if position.is_far {
            *self.far_differs_since.get_or_insert(now)
        } else if position.is_predecessor {
            *self.predecessor_differs_since.get_or_insert(now)
        } else {
            now
        };
        let restless = now.since(self.agreed_at.min(witness_differs_since)) >= settle * 4;
        // Datagrams from other zones are rare. Between two of them, this node receives equal fingerprints from members
        // of its own zone, and `differs_since` is reset. So do not wait until a difference from a member of another
        // zone has lasted.
        let lasts = position.is_far || now.since(since) >= settle / 8;
        // If only one of the two neighbours differs, the datagrams of the other one keep resetting `differs_since`. So
        // it is also enough if three successive pings from the predecessor differ.
        let predecessor_differs = position.is_predecessor
            && now.since(*self.predecessor_differs_since.get_or_insert(now)) >= probe_interval * 3 / 2;
        (stable || restless) && (lasts || predecessor_differs) && now >= self.next_comparison_at
    }

    /// Notes that this node begins a comparison with `peer`. Returns an event if the last ones have brought nothing
    /// new.
    pub(super) fn on_comparison(
        &mut self,
        now: Instant,
        peer: NodeId,
        position: Position,
        settle: Span,
    ) -> Option<Event> {
        debug_assert!(now >= self.next_comparison_at, "the comparison is due");
        self.next_comparison_at = now + (settle / 2) * (1 << self.fruitless.min(DOUBLINGS_MAX));
        self.fruitless += 1;
        if position.is_far {
            self.far_differs_since = None;
        }
        let (comparisons, owner) = (self.fruitless, self.diverged_owner);
        (comparisons % REPORT_AFTER == 0).then_some(Event::Diverged { peer, owner, comparisons })
    }

    /// Postpones this node's next comparison, because it is comparing its state with that of a peer now.
    pub(super) fn postpone(&mut self, now: Instant, settle: Span) {
        self.next_comparison_at = self.next_comparison_at.max(now + settle / 2);
    }

    /// Selects the buckets for the next listing. Those of a listing that is still queued stay selected, because its
    /// receiver takes all other buckets for equal.
    pub(super) fn select_buckets(&mut self, mut buckets: StateBuckets, is_listing_queued: bool) {
        if is_listing_queued {
            self.differing_buckets.from(0).for_each(|bucket| buckets.add(bucket));
        }
        self.differing_buckets = buckets;
    }

    /// Returns the buckets for the next listing.
    pub(super) const fn selected_buckets(&self) -> &StateBuckets {
        &self.differing_buckets
    }
}

/// A comparison that this node has begun with a peer.
#[derive(Clone, Copy, Debug)]
struct Comparison {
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
struct SentPages {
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

/// The comparison that this node has begun, and those that it still has to begin after its join.
#[derive(Debug, Default)]
pub(crate) struct Session {
    comparison: Option<Comparison>,
    /// The pages that this node has sent in the present comparison, in case they have to be sent again.
    sent_pages: SentPages,
    /// The number of further members with which this node compares its state after it has joined. It becomes 0 as soon
    /// as one of them has the same fingerprint.
    catch_up_left: u8,
}

/// The next action of a session. After each of the first four, it waits for [`Session::timeout`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
#[expect(clippy::large_enum_variant, reason = "nothing is allocated after the start")]
pub(super) enum Action {
    /// Send the sums of all buckets to this peer.
    SendSums(MemberSlot),
    /// Ping this peer, whose ack shows whether the fingerprints are equal now.
    Ping(MemberSlot),
    /// Send these pages to this peer again.
    Resend(MemberSlot, ArrayVec<StateWant, RESENT_LOGS_MAX>),
    /// Wait for the next datagram of this peer.
    Wait(MemberSlot),
    /// Wait until the repair budget has refilled.
    WaitForBudget,
    /// Begin a comparison with a random member.
    NextPeer,
    /// The comparison is over. If `goes_on`, this node has just joined, and the next one begins after a pause.
    End { goes_on: bool },
    /// Leave the timer as it is.
    None,
}

impl Session {
    /// Whether no comparison is in progress.
    pub const fn is_idle(&self) -> bool {
        self.comparison.is_none()
    }

    /// Returns the slot and the instance of the peer.
    pub(super) fn peer(&self) -> Option<(MemberSlot, BootId)> {
        self.comparison.map(|comparison| (comparison.peer, comparison.boot))
    }

    /// Begins a comparison. `fruitless` is the number of comparisons with this peer that have not removed the
    /// difference.
    pub(super) fn begin(&mut self, (peer, boot): (MemberSlot, BootId), fruitless: u8) -> Action {
        // If several comparisons could not remove a difference, lost datagrams are not the cause. Probably one of the
        // two nodes has no room for the entries.
        let fruitless_listings = if fruitless > STUCK_AFTER { FRUITLESS_LISTINGS_MAX - 1 } else { 0 };
        self.send_sums(Comparison { peer, boot, step: Step::SumsSent, timeouts: 0, fruitless_listings })
    }

    /// Plans comparisons with several members, because this node has just joined. They end as soon as a member has the
    /// same fingerprint.
    pub const fn begin_catching_up(&mut self) {
        (self.comparison, self.catch_up_left) = (None, CATCH_UP_PEERS);
    }

    /// Continues with a comparison at a step, and returns its peer.
    fn go_to(&mut self, step: Step, comparison: Comparison) -> MemberSlot {
        debug_assert!(comparison.timeouts < TIMEOUTS_MAX && comparison.fruitless_listings <= FRUITLESS_LISTINGS_MAX);
        self.comparison = Some(Comparison { step, ..comparison });
        comparison.peer
    }

    fn send_sums(&mut self, comparison: Comparison) -> Action {
        self.sent_pages = SentPages::default();
        Action::SendSums(self.go_to(Step::SumsSent, comparison))
    }

    /// Ends the comparison.
    pub(super) const fn end(&mut self) -> Action {
        self.comparison = None;
        Action::End { goes_on: self.catch_up_left > 0 }
    }

    /// Returns the comparison that is in progress, if it is with this peer.
    fn with(&self, peer: Option<MemberSlot>) -> Option<Comparison> {
        self.comparison.filter(|comparison| peer == Some(comparison.peer))
    }

    /// Returns the timeout for the peer's next datagram, with exponential backoff from `answer` on. If no version is
    /// missing here, only a further part of the listing can follow, so the timeout is short.
    pub(super) fn timeout(&self, answer: Span, gossip_interval: Span, is_fetching: bool) -> Span {
        let Some(comparison) = self.comparison else { return answer };
        match comparison.step {
            Step::Exchanging if !is_fetching => gossip_interval / GRAIN_PART,
            Step::SumsSent | Step::Exchanging | Step::Pinged => {
                answer.max((answer * (1 << comparison.timeouts)).min(gossip_interval / WAIT_MAX_PART))
            }
        }
    }

    /// Handles a listing of a peer. `differs` says whether entries are missing on either side. `pages` lists the
    /// versions that this node sends to the peer.
    pub(super) fn on_listing(&mut self, peer: MemberSlot, differs: bool, pages: &[StateWant]) -> Action {
        let Some(comparison) = self.with(Some(peer)) else { return Action::None };
        let is_first = comparison.step == Step::SumsSent;
        if !differs {
            return if is_first { self.end() } else { Action::None };
        }
        self.sent_pages.add(pages);
        let fruitless_listings = comparison.fruitless_listings + u8::from(is_first);
        Action::Wait(self.go_to(Step::Exchanging, Comparison { timeouts: 0, fruitless_listings, ..comparison }))
    }

    /// Handles a page of a peer. If the comparison is exchanging entries, it now waits for further pages. After the
    /// final ping, further pages do not prolong the wait for the ack.
    pub(super) fn on_page(&mut self, peer: Option<MemberSlot>) -> Action {
        match self.with(peer) {
            Some(comparison @ Comparison { step: Step::Exchanging, .. }) => {
                Action::Wait(self.go_to(Step::Exchanging, Comparison { timeouts: 0, ..comparison }))
            }
            Some(_) | None => Action::None,
        }
    }

    /// Shortens the wait for the peer: all requested versions have arrived, so only a further part of its listing may
    /// follow.
    pub(super) const fn on_all_fetched(&self) -> Action {
        if let Some(Comparison { step: Step::Exchanging, peer, .. }) = self.comparison {
            Action::Wait(peer)
        } else {
            Action::None
        }
    }

    /// Notes that a peer has sent an entry that was missing here.
    pub fn on_new_entry(&mut self, peer: Option<MemberSlot>) {
        if let Some(comparison @ Comparison { step: Step::Exchanging, .. }) = self.with(peer) {
            self.comparison = Some(Comparison { fruitless_listings: 0, ..comparison });
        }
    }

    /// Handles an ack whose fingerprint differs from this node's. If it answers the final ping of a comparison, some
    /// datagrams of the comparison were lost. If this node has sent the peer pages from only a few logs, it sends them
    /// again. Otherwise the comparison begins again, if `spend` gets the budget for that. After several attempts
    /// without a result, the comparison ends.
    pub(super) fn on_differing_ack(&mut self, peer: MemberSlot, spend: impl FnOnce() -> bool) -> Action {
        let Some(comparison @ Comparison { step: Step::Pinged, .. }) = self.with(Some(peer)) else {
            return Action::None;
        };
        let (comparison, sent_pages) = (Comparison { timeouts: 0, ..comparison }, self.sent_pages.take());
        if comparison.fruitless_listings >= FRUITLESS_LISTINGS_MAX {
            self.end()
        } else if !sent_pages.is_empty() {
            let fruitless_listings = comparison.fruitless_listings + 1;
            Action::Resend(self.go_to(Step::Exchanging, Comparison { fruitless_listings, ..comparison }), sent_pages)
        } else if spend() {
            self.send_sums(comparison)
        } else {
            self.go_to(Step::Pinged, comparison);
            Action::WaitForBudget
        }
    }

    /// Ends the comparison with a peer, because both nodes have the same fingerprint. If this node has just joined, it
    /// does not compare its state with any further members.
    pub(super) fn on_equal_fingerprint(&mut self, peer: MemberSlot) -> Action {
        let has_caught_up = core::mem::take(&mut self.catch_up_left) > 0;
        if has_caught_up || self.with(Some(peer)).is_some() { self.end() } else { Action::None }
    }

    /// Handles the timeout. `peer` is `None` unless the peer's instance is up. `spend` gets the budget for new sums.
    pub(super) fn on_timeout(
        &mut self,
        peer: Option<Position>,
        is_fetching: bool,
        spend: impl FnOnce() -> bool,
    ) -> Action {
        let (Some(comparison), Some(position)) = (self.comparison.take(), peer) else { return self.next_peer() };
        let again = Comparison { timeouts: comparison.timeouts + 1, ..comparison };
        let goes_on = again.timeouts < TIMEOUTS_MAX;
        match comparison.step {
            // A peer does not answer if its sums are equal. This is common for far peers, whose fingerprints are
            // outdated on arrival. A ping shows with fewer bytes whether a difference remains.
            Step::SumsSent if position.is_far => {
                let fruitless_listings = comparison.fruitless_listings + 1;
                Action::Ping(self.go_to(Step::Pinged, Comparison { fruitless_listings, ..comparison }))
            }
            Step::SumsSent if goes_on && spend() => self.send_sums(again),
            // `fetch` repeats its requests until the missing versions have arrived, or no member can supply them.
            Step::Exchanging if is_fetching => Action::Wait(self.go_to(Step::Exchanging, comparison)),
            Step::Exchanging => Action::Ping(self.go_to(Step::Pinged, comparison)),
            Step::Pinged if goes_on => Action::Ping(self.go_to(Step::Pinged, again)),
            Step::SumsSent | Step::Pinged => self.next_peer(),
        }
    }

    /// Turns to another member, if this node has just joined and has not met one with the same fingerprint yet.
    const fn next_peer(&mut self) -> Action {
        let Some(left) = self.catch_up_left.checked_sub(1) else { return Action::None };
        self.catch_up_left = left;
        Action::NextPeer
    }
}

/// Returns how long to wait for an answer of a member before it counts as lost (RFC 6298 §2).
pub(crate) fn answer_timeout(cx: &Context, members: &Members, peer: MemberSlot) -> Span {
    let interval = cx.params.gossip_interval;
    let rtt = members.table.contact(peer).rtt;
    let timeout = rtt.timeout(Span::ZERO, interval / UNKNOWN_RTT_PART, cx.params.ack_ceiling);
    timeout.max(members.zones.far_timeout(peer)) + interval / GRAIN_PART
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant::from_nanos(1_000);
    const SETTLE: Span = Span::millis(800);
    const PROBE: Span = Span::secs(1);

    #[test]
    fn a_difference_must_last_while_the_fingerprint_is_stable() {
        let cases = [
            // The peer, and the milliseconds of the last change, the first difference and the present one.
            (false, 0, 400, 500, true, "it has lasted for an eighth of the settle time"),
            (false, 0, 400, 499, false, "it may be a moment"),
            (true, 0, 400, 400, true, "datagrams from other zones are rare"),
            (true, 1, 400, 400, false, "the fingerprint has just changed"),
            (false, 3_100, 3_000, 3_200, true, "no peer has agreed for four settle times"),
            (false, 3_100, 3_000, 3_199, false, "a peer has agreed lately"),
        ];
        for (is_far, changed, first, now, is_due, reason) in cases {
            let (mut sync, position) = (SyncStatus::new(START), Position { is_far, is_predecessor: false });
            sync.note_change(START + Span::millis(changed));
            sync.on_different(START + Span::millis(first), position, SETTLE, PROBE);
            assert_eq!(sync.on_different(START + Span::millis(now), position, SETTLE, PROBE), is_due, "{reason}");
        }
    }

    #[test]
    fn fruitless_comparisons_become_rare_and_are_reported() {
        let (mut sync, mut now) = (SyncStatus::new(START), START);
        for (nth, halves) in (1..).zip([1, 2, 4, 8, 16, 32, 64, 64]) {
            let event = sync.on_comparison(now, NodeId::from_u64(1), Position::default(), SETTLE);
            assert_eq!(
                (event.is_some(), sync.next_comparison_at.since(now)),
                (nth == REPORT_AFTER, SETTLE / 2 * halves)
            );
            now = sync.next_comparison_at;
        }
    }

    #[test]
    fn a_timeout_repeats_the_step_or_ends_the_comparison() {
        let (peer, near) = (MemberSlot::FIRST, Position::default());
        let far = Position { is_far: true, ..near };
        let cases = [
            (Step::SumsSent, TIMEOUTS_MAX - 2, Some(near), false, Action::SendSums(peer), "the sums may be lost"),
            (Step::SumsSent, TIMEOUTS_MAX - 1, Some(near), false, Action::None, "the peer does not answer"),
            (Step::SumsSent, 0, Some(far), false, Action::Ping(peer), "the sums may be equal"),
            (Step::SumsSent, 0, None, false, Action::None, "the peer has gone"),
            (Step::Exchanging, 0, Some(near), true, Action::Wait(peer), "pages are on their way"),
            (Step::Exchanging, 0, Some(near), false, Action::Ping(peer), "all has arrived"),
            (Step::Pinged, TIMEOUTS_MAX - 2, Some(near), false, Action::Ping(peer), "the ping may be lost"),
            (Step::Pinged, TIMEOUTS_MAX - 1, Some(near), false, Action::None, "the peer does not answer"),
        ];
        for (step, timeouts, position, is_fetching, action, reason) in cases {
            let comparison = Comparison { peer, boot: BootId::from_u64(1), step, timeouts, fruitless_listings: 0 };
            let mut session = Session { comparison: Some(comparison), ..Session::default() };
            assert_eq!(session.on_timeout(position, is_fetching, || true), action, "{reason}");
            assert_eq!(session.is_idle(), action == Action::None, "{reason}");
        }
    }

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
