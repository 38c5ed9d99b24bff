//! A token bucket: limits a rate over time, and allows a burst at once.

use crate::time::{Instant, Span};

/// A token bucket. Tokens arrive at a steady rate, up to a maximum. An attempt to spend more tokens than the bucket
/// holds fails and takes nothing.
///
/// The bucket stores only the time at which it was or will be full. This is the virtual scheduling form of the generic
/// cell rate algorithm (ITU-T I.371, annex A). The bucket is full at the start, because a node begins by sending a
/// hello to each of its seeds.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    /// The time in which one token arrives.
    per_token: Span,
    /// The time in which the empty bucket becomes full.
    burst: Span,
    full_at: Instant,
}

impl TokenBucket {
    /// Creates a bucket that gains `per_second` tokens a second and holds at most `burst`. With a rate of 0, no tokens
    /// can be spent.
    ///
    /// The time for a token is rounded down to whole nanoseconds. So tokens arrive slightly too fast: by less than 1 %
    /// if `per_second` is at most ten million. If it is above a billion, there is no limit.
    #[must_use]
    pub fn new(per_second: u32, burst: u32) -> Self {
        let per_token = match per_second {
            0 => Span::nanos(u64::MAX),
            rate => Span::secs(1) / rate,
        };
        Self { per_token, burst: per_token * burst, full_at: Instant::ZERO }
    }

    /// Takes `tokens` and returns `true`, or takes nothing and returns `false`.
    #[must_use]
    pub fn spend(&mut self, now: Instant, tokens: u32) -> bool {
        let paid = self.covers(now, tokens);
        if paid {
            self.take(now, tokens);
        }
        paid
    }

    /// Takes `tokens` that the bucket is known to [hold](Self::covers).
    #[inline(always)]
    pub fn take(&mut self, now: Instant, tokens: u32) {
        debug_assert!(self.covers(now, tokens));
        self.full_at = now + self.refill_time(now, tokens);
    }

    /// Returns the time that the bucket would need to become full again if `tokens` were taken now.
    fn refill_time(&self, now: Instant, tokens: u32) -> Span {
        // A full bucket gains no more tokens, however long it has been full.
        self.full_at.since(now) + self.per_token * tokens
    }

    /// Like [`Self::spend`], but may also take up to `credit` tokens that have not arrived yet. Nobody else gets a token
    /// until these have arrived.
    #[must_use]
    pub fn borrow(&mut self, now: Instant, tokens: u32, credit: u32) -> bool {
        let mut extended = Self { burst: self.burst + self.per_token * credit, ..*self };
        let paid = extended.spend(now, tokens);
        self.full_at = extended.full_at;
        paid
    }

    /// Returns whether the bucket holds `tokens` now. Takes nothing.
    #[must_use]
    pub fn covers(&self, now: Instant, tokens: u32) -> bool {
        self.refill_time(now, tokens) <= self.burst && self.per_token < Span::nanos(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_applies_after_the_burst() {
        for start in [Instant::ZERO, Instant::ZERO + Span::secs(10)] {
            let mut bucket = TokenBucket::new(10, 5);
            assert_eq!((0..20).filter(|_| bucket.spend(start, 1)).count(), 5);
            assert!(!bucket.spend(start + Span::millis(99), 1));
            assert!(bucket.spend(start + Span::millis(100), 1));
            assert_eq!((0..1000).filter(|i| bucket.spend(start + Span::millis(100 + i), 1)).count(), 9);
        }
    }

    #[test]
    fn borrowed_tokens_are_paid_back() {
        let mut bucket = TokenBucket::new(10, 5);
        let at = |ms| Instant::ZERO + Span::millis(ms);
        assert_eq!((0..20).filter(|_| bucket.borrow(at(0), 1, 3)).count(), 8);
        assert!(!bucket.spend(at(399), 1));
        assert!(bucket.spend(at(400), 1), "three tokens were borrowed, and a fourth has arrived");
    }

    #[test]
    fn a_zero_rate_allows_nothing() {
        assert!(!TokenBucket::new(0, 5).spend(Instant::from_nanos(u64::MAX), 1));
    }
}
