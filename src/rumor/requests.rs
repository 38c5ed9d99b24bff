//! Decides when a node sends the next request for the missing rumors of an origin.
//!
//! A request can fail in two ways. If no answer comes, the network or the member may be overloaded, so the wait before
//! the next request doubles. If the member answers without the first missing rumor (a *refusal*), the network works,
//! and another member may still have the rumor. That member may evict it soon, so the wait grows much more slowly.

use core::num::NonZeroU32;

use crate::time::{Instant, Span};

/// The wait before the next request doubles after this many refusals.
const REFUSALS_PER_DOUBLING: u8 = 16;
/// The wait before the next request doubles at most this many times.
const DOUBLINGS_MAX: u8 = 9;

/// The bounds of the time for which a node waits after a request.
#[derive(Clone, Copy, Debug)]
pub struct Waits {
    /// The wait after the first request.
    pub first: Span,
    /// The longest wait, however many requests have failed.
    pub longest: Span,
}

/// The requests for the missing rumors of one origin. All counts begin again when the first missing rumor changes.
#[derive(Clone, Copy, Debug, Default)]
pub struct RumorRequests {
    /// The time at which the next request is due.
    due: Instant,
    /// The last request covered the missing rumors up to this sequence number. 0 if there was no request, or if all of
    /// these rumors have arrived.
    up_to: u64,
    /// The slot of the member that got the last request. It is never 0, which is the slot of the local node.
    asked: Option<NonZeroU32>,
    count: u8,
    refusals: u8,
    /// The number of requests since the last refusal.
    unanswered: u8,
    /// The number of requests for which this node had to choose a member. It wraps around.
    turn: u8,
}

impl RumorRequests {
    /// Returns the number of requests, or 255 if there were more.
    #[must_use]
    #[inline(always)]
    pub const fn count(&self) -> u8 {
        self.count
    }

    /// Returns the time at which the next request is due.
    #[must_use]
    pub const fn due(&self) -> Instant {
        self.due
    }

    /// Whether a datagram that arrives now from the member at `slot` may be the answer to the last request.
    #[must_use]
    pub fn expects_answer(&self, now: Instant, slot: Option<u32>) -> bool {
        now < self.due && self.asked.is_some_and(|asked| Some(asked.get()) == slot)
    }

    /// Whether this node may ask a member that offers missing rumors. It may if the last request was refused or has
    /// timed out.
    #[must_use]
    pub fn may_take_offer(&self, now: Instant) -> bool {
        self.due <= now || self.count > 0 && self.unanswered == 0
    }

    /// Returns the number of requests for which this node had to choose a member, modulo 256. Requests that follow an
    /// offer do not count, so they cannot take the turn of the origin.
    #[must_use]
    pub const fn turn(&self) -> u8 {
        self.turn
    }

    /// Notes that this node has chosen a member for a request.
    pub const fn next_turn(&mut self) {
        self.turn = self.turn.wrapping_add(1);
    }

    /// Notes a request to the member at `slot` for the missing rumors up to the sequence number `up_to`.
    pub fn note_request(&mut self, now: Instant, slot: Option<u32>, up_to: u64, waits: Waits) {
        (self.due, self.up_to) = (now + self.wait(waits), up_to);
        self.asked = slot.and_then(NonZeroU32::new);
        self.count = self.count.saturating_add(1);
        self.unanswered = self.unanswered.saturating_add(1);
    }

    /// Notes that the last request was answered without the first missing rumor. An answer can take several datagrams,
    /// but counts once.
    pub fn note_refusal(&mut self, now: Instant, waits: Waits) {
        if self.unanswered > 0 {
            self.unanswered = 0;
            self.due = self.due.min(now + self.wait(waits));
            self.refusals = self.refusals.saturating_add(1);
        }
    }

    /// Notes that the first missing rumor is now the one after the sequence number `after`. The next request is due at
    /// `latest` or earlier.
    ///
    /// Returns whether everything that was requested has arrived. The next request is then due at once, so missing
    /// rumors arrive as fast as members answer, however many there are.
    pub fn begin_again(&mut self, now: Instant, after: u64, latest: Instant) -> bool {
        let is_answered = 0 < self.up_to && self.up_to <= after;
        let (due, up_to) = if is_answered { (now, 0) } else { (self.due.min(latest), self.up_to) };
        *self = Self { due, up_to, ..Self::default() };
        is_answered
    }

    fn wait(&self, waits: Waits) -> Span {
        let doublings = self.unanswered.saturating_add(self.refusals / REFUSALS_PER_DOUBLING);
        (waits.first * (1 << doublings.min(DOUBLINGS_MAX))).min(waits.longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAITS: Waits = Waits { first: Span::millis(25), longest: Span::millis(1_000) };
    const MEMBER: Option<u32> = Some(7);

    /// Sends one request for each element as soon as it is due. The request is refused at once if the element is
    /// `true`. Returns the wait after each request, in milliseconds.
    fn waits_after(is_refused: impl IntoIterator<Item = bool>) -> Vec<u64> {
        let mut requests = RumorRequests::default();
        let wait_after = |is_refused| {
            let now = requests.due();
            requests.note_request(now, MEMBER, 256, WAITS);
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
    fn sixteen_refusals_double_the_wait() {
        let waits = waits_after([true; 300]);
        assert_eq!([0, 15, 16, 31, 32, 299].map(|n| waits[n]), [25, 25, 50, 50, 100, 1_000]);
    }

    #[test]
    fn a_refusal_ends_the_long_waits_of_an_overload() {
        assert_eq!(waits_after([false, false, false, false, true, false]), [25, 50, 100, 200, 25, 25]);
    }

    #[test]
    fn offers_wait_only_for_an_open_request() {
        let (mut requests, now) = (RumorRequests::default(), Instant::ZERO);
        assert!(requests.may_take_offer(now), "there was no request");
        requests.note_request(now, MEMBER, 256, WAITS);
        assert!(!requests.may_take_offer(now), "the answer may still come");
        assert!(requests.may_take_offer(now + WAITS.first), "the request has timed out");
        requests.note_refusal(now, WAITS);
        assert!(requests.may_take_offer(now), "the request was refused");
        assert!(requests.expects_answer(now, MEMBER), "more datagrams of the answer may come");
        assert!(!requests.expects_answer(now, Some(8)) && !requests.expects_answer(now, None));
    }
}
