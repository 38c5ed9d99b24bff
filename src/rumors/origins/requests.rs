//! Decides when a node repeats a request for missing rumors, and when it gives them up before the retention time is over.
//!
//! A request can fail in two ways. If no answer comes, the network or the member may be overloaded, so the wait before
//! the next request doubles. If the member answers without the first missing rumor (a *refusal*), the network works,
//! and another member may still have the rumor. That member may evict it soon, so the wait grows much more slowly.

use core::num::NonZeroU32;

use crate::bounded::MemberSlot;
use crate::types::{Instant, Span};
use crate::wire::RawSequence;

/// The backoff doubles after this many refusals (answers without the first missing rumor), as long as there are too few
/// to give up the missing rumors.
const REFUSALS_PER_DOUBLING: u8 = 16;
/// Once there are enough refusals (answers without the first missing rumor) to give up, the backoff doubles after this
/// many more. By then, it is unlikely that any member has the rumors.
const LATE_REFUSALS_PER_DOUBLING: u8 = 4;
/// The wait before the next request doubles at most this many times.
const DOUBLINGS_MAX: u8 = 9;

/// The times that decide how long a node waits after a request to a member.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// The wait after the first request.
    pub first: Span,
    /// The number of further requests with this wait, before it begins to double.
    pub repeats: u8,
    /// The time that an answer of this member takes, or zero if it is not known.
    pub round_trip: Span,
    /// The longest wait, however many requests have failed.
    pub longest: Span,
}

/// The retry state for missing rumors. Each hole in a stream has one. So does each origin, for all of its missing rumors;
/// that one is reset when the first of them changes.
///
/// A request goes either to a member that this node chooses when the retry timer expires, or to the sender of an
/// *offer*: a digest that shows some of the missing rumors.
#[derive(Clone, Copy, Debug, Default)]
pub struct RumorRequests {
    /// The time at which the next request is due.
    due: Instant,
    /// The last request covered the missing rumors up to this sequence number. 0 if there was no request, or if all of
    /// these rumors have arrived. After a refusal, it may have left some out, which then wait for the retry timer.
    up_to: u64,
    /// The slot of the member that got the last request. It is never 0, which is the slot of the local node.
    asked: Option<NonZeroU32>,
    refusals: u8,
    /// The number of requests since a member last answered without the first missing rumor.
    unanswered: u8,
    /// The number of requests sent by the retry timer, modulo 256. It selects the next member to ask.
    turn: u8,
    /// Whether the last request went to a member whose digest had just shown the missing rumors.
    followed_offer: bool,
}

impl RumorRequests {
    /// Returns the state before the first request, which is due at this time.
    #[must_use]
    pub fn first_at(due: Instant) -> Self {
        Self { due, ..Self::default() }
    }

    /// Whether there was no request since the first missing rumor last changed.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.unanswered == 0 && self.refusals == 0
    }

    /// Returns how many requests were answered without the first missing rumor. Saturates at 255.
    #[must_use]
    pub const fn refusals(&self) -> u8 {
        self.refusals
    }

    /// Returns the time at which the next request is due.
    #[must_use]
    pub const fn due(&self) -> Instant {
        self.due
    }

    /// Returns the number of requests sent by the retry timer, modulo 256. It selects the next member to ask.
    #[must_use]
    pub const fn turn(&self) -> u8 {
        self.turn
    }

    /// Whether a datagram that arrives now from the member at `slot` may be the answer to the last request.
    #[must_use]
    pub fn expects_answer(&self, now: Instant, slot: Option<MemberSlot>) -> bool {
        now < self.due && self.asked.is_some_and(|asked| Some(MemberSlot::new(asked.get())) == slot)
    }

    /// Whether a digest that shows missing rumors (an *offer*) may trigger a request now. It may if the next request is
    /// due, or if the last one was answered without the first missing rumor.
    ///
    /// Digests can be stale, also those in a refusal. So two offers in a row do not skip the backoff. Otherwise two
    /// members could be asked alternately without any wait.
    #[must_use]
    pub fn may_take_offer(&self, now: Instant) -> bool {
        self.due <= now || self.refusals > 0 && self.unanswered == 0 && !self.followed_offer
    }

    /// Notes a request to the member at `slot` for the missing rumors up to the sequence number `up_to`.
    pub fn note_request(&mut self, now: Instant, slot: Option<MemberSlot>, up_to: u64, cause: Cause, waits: Waits) {
        // Nearby members that answer without the rumor keep the backoff short. Without this lower bound, many requests
        // to distant members would be in flight at once.
        let at_least = if self.refusals > 0 { waits.round_trip } else { Span::ZERO };
        (self.due, self.up_to) = (now + self.wait(waits).max(at_least), up_to);
        self.asked = slot.and_then(|slot| NonZeroU32::new(slot.number()));
        self.unanswered = self.unanswered.saturating_add(1);
        self.followed_offer = cause == Cause::Offer;
        self.turn = self.turn.wrapping_add(u8::from(cause == Cause::Timer));
    }

    /// Notes that the last request was answered without the first missing rumor. An answer can have several digests,
    /// but counts once.
    pub fn note_refusal(&mut self, now: Instant, waits: Waits) {
        if self.unanswered > 0 {
            self.unanswered = 0;
            self.due = self.due.min(now + self.wait(waits));
            self.refusals = self.refusals.saturating_add(1);
        }
    }

    /// Notes that the first missing rumor is now the one after the sequence number `after`. The next request is due no
    /// later than `due_by`.
    ///
    /// Returns whether everything that was requested has arrived. The next request is then due at once, so missing
    /// rumors arrive as fast as members answer, however many there are.
    pub fn note_new_gap(&mut self, now: Instant, after: u64, due_by: Instant) -> bool {
        let is_answered = 0 < self.up_to && self.up_to <= after;
        let (due, up_to) = if is_answered { (now, 0) } else { (self.due.min(due_by), self.up_to) };
        *self = Self { due, up_to, ..Self::default() };
        is_answered
    }

    fn wait(&self, waits: Waits) -> Span {
        let early = self.refusals.min(REFUSALS_ENOUGH);
        let for_refusals = early / REFUSALS_PER_DOUBLING + (self.refusals - early) / LATE_REFUSALS_PER_DOUBLING;
        let doublings = self.unanswered.saturating_add(for_refusals).saturating_sub(waits.repeats);
        (waits.first * (1 << doublings.min(DOUBLINGS_MAX))).min(waits.longest)
    }
}

/// The reason for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The wait after the last request is over, and this node has chosen a member.
    Timer,
    /// A digest has shown that its sender has missing rumors.
    Offer,
}

/// To give up missing rumors before the retention time, this many members must report that they cannot supply them. A
/// smaller cluster needs a report from every other member.
const LOSS_REPORTS_ENOUGH: usize = 4;
/// To give up missing rumors before the retention time, this many requests must be answered without them. Members evict
/// rumors in different orders, so a few may still have a rumor that the origin and most others have evicted.
const REFUSALS_ENOUGH: u8 = 32;

/// Counts the members that have reported that they cannot supply the missing rumors of an origin. A digest is such a
/// report if it shows that its sender retains only later rumors.
#[derive(Clone, Copy, Debug, Default)]
pub struct LossReports {
    /// The slots of the members that have reported. Senders that are not in the member table have no slot. They all get
    /// the value `u32::MAX`, and count as one member.
    senders: [MemberSlot; LOSS_REPORTS_ENOUGH],
    /// The number of `senders`.
    count: u8,
    /// Whether the origin itself cannot supply the missing rumors either: it has reported this, or it is down.
    origin_lacks_them: bool,
    /// The highest sequence number up to which none of the `senders` can supply a rumor.
    up_to: RawSequence,
}

impl LossReports {
    /// Whether no member has reported.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Adds the report of the member at the slot `sender`, which cannot supply any rumor up to the sequence number
    /// `up_to`. `origin_lacks_them` says whether the origin cannot supply these rumors either.
    pub fn add(&mut self, sender: MemberSlot, up_to: u64, origin_lacks_them: bool) {
        let count = usize::from(self.count);
        self.up_to = RawSequence::new(if count == 0 { up_to } else { self.up_to.get().min(up_to) });
        self.origin_lacks_them |= origin_lacks_them;
        if count < LOSS_REPORTS_ENOUGH && !self.senders[..count].contains(&sender) {
            self.senders[count] = sender;
            self.count += 1;
        }
    }

    /// Returns the sequence number up to which no reporting member can supply a rumor, if the origin lacks them too.
    #[must_use]
    pub fn of_origin(&self) -> Option<u64> {
        self.origin_lacks_them.then_some(self.up_to.get())
    }

    /// Returns the sequence number up to which the missing rumors can be given up, if there is enough evidence that
    /// no member has them. `others` is the number of other members that are up, and `refusals` is the number of
    /// requests that were answered without the first missing rumor.
    #[must_use]
    pub fn verdict(&self, others: u32, refusals: u8) -> Option<u64> {
        let reports_needed = others.clamp(1, LOSS_REPORTS_ENOUGH as u32);
        // In a small cluster, fewer failed requests suffice: with the loss reports, as many as there are other members.
        let refusals_needed = others.saturating_sub(reports_needed).min(u32::from(REFUSALS_ENOUGH));
        let is_enough = u32::from(self.count) >= reports_needed && u32::from(refusals) >= refusals_needed;
        if is_enough { self.of_origin() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITS: Waits =
        Waits { first: Span::millis(25), repeats: 0, round_trip: Span::ZERO, longest: Span::millis(1_000) };
    const MEMBER: Option<MemberSlot> = Some(MemberSlot::new(7));

    /// Sends one request for each element as soon as it is due. The request is refused at once if the element is
    /// `true`. Returns the wait after each request, in milliseconds.
    fn waits_after(is_refused: impl IntoIterator<Item = bool>) -> Vec<u64> {
        let mut requests = RumorRequests::default();
        let wait_after = |is_refused| {
            let now = requests.due();
            requests.note_request(now, MEMBER, 256, Cause::Timer, WAITS);
            if is_refused {
                requests.note_refusal(now, WAITS);
            }
            requests.due().since(now).as_millis()
        };
        is_refused.into_iter().map(wait_after).collect()
    }

    #[test]
    fn each_unanswered_request_doubles_the_wait() {
        assert_eq!(waits_after([false; 8]), [25, 50, 100, 200, 400, 800, 1_000, 1_000]);
    }

    #[test]
    fn refusals_double_the_wait_slowly() {
        let waits = waits_after([true; 300]);
        assert_eq!([0, 15, 16, 31, 32, 35, 36, 299].map(|n| waits[n]), [25, 25, 50, 50, 100, 100, 200, 1_000]);
    }

    #[test]
    fn a_refusal_ends_the_long_waits_of_an_overload() {
        assert_eq!(waits_after([false, false, false, false, true, false]), [25, 50, 100, 200, 25, 25]);
    }

    #[test]
    fn offers_wait_only_for_an_open_request() {
        let (mut requests, now) = (RumorRequests::default(), Instant::ZERO);
        assert!(requests.may_take_offer(now), "there was no request");
        requests.note_request(now, MEMBER, 256, Cause::Timer, WAITS);
        assert!(!requests.may_take_offer(now), "the answer may still come");
        assert!(requests.may_take_offer(now + WAITS.first), "the request has timed out");
        requests.note_refusal(now, WAITS);
        assert!(requests.may_take_offer(now), "the request was refused");
        assert!(requests.expects_answer(now, MEMBER), "more datagrams of the answer may come");
        assert!(!requests.expects_answer(now, Some(MemberSlot::new(8))) && !requests.expects_answer(now, None));
        requests.note_request(now, Some(MemberSlot::new(8)), 256, Cause::Offer, WAITS);
        requests.note_refusal(now, WAITS);
        assert!(!requests.may_take_offer(now), "offers that are out of date must not follow each other");
        assert_eq!((requests.turn(), requests.refusals()), (1, 2));
    }

    #[test]
    fn a_search_waits_for_the_answer_of_a_far_member() {
        let (mut requests, now) = (RumorRequests::default(), Instant::ZERO);
        let far = Waits { round_trip: Span::millis(300), ..WAITS };
        requests.note_request(now, MEMBER, 256, Cause::Timer, far);
        assert_eq!(requests.due(), now + WAITS.first, "a near member may have the rumor sooner");
        requests.note_refusal(now, far);
        requests.note_request(now, MEMBER, 256, Cause::Timer, far);
        assert_eq!(requests.due(), now + far.round_trip);
    }

    #[test]
    fn the_lowest_report_counts_and_the_origin_may_report_last() {
        let mut reports = LossReports::default();
        for (sender, up_to) in [(1, 9), (2, 8), (3, 7), (4, 12), (5, 9)] {
            reports.add(MemberSlot::new(sender), up_to, false);
        }
        assert_eq!(reports.verdict(7, u8::MAX), None);
        reports.add(MemberSlot::new(6), 9, true);
        assert_eq!(reports.verdict(7, u8::MAX), Some(7));
    }

    #[test]
    fn giving_up_needs_reports_and_refusals() {
        let cases = [
            // Other members, reporting members, whether the origin is one of them, refusals, verdict, reason.
            (1, 1, true, 0, Some(10), "the origin is the only other member"),
            (2, 2, true, 0, Some(10), "all members have reported"),
            (2, 1, true, 255, None, "one member has not reported"),
            (10, 4, true, 6, Some(10), "four reports and six refusals are as many as there are members"),
            (10, 4, true, 5, None, "there was one refusal too few"),
            (1_000, 4, true, 32, Some(10), "32 refusals are enough in any cluster"),
            (1_000, 4, true, 31, None, "a few members may still have the rumor"),
            (1_000, 3, true, 255, None, "three reports are too few"),
            (1_000, 9, false, 255, None, "the origin may still have the rumor"),
        ];
        for (others, reporting, has_origin, refusals, expected, reason) in cases {
            let mut reports = LossReports::default();
            for sender in 0..reporting {
                // Each member reports twice, which must count once.
                reports.add(MemberSlot::new(sender), 10 + u64::from(sender), has_origin && sender == 0);
                reports.add(MemberSlot::new(sender), 20, false);
            }
            assert_eq!(reports.verdict(others, refusals), expected, "{reason}");
        }
    }
}
