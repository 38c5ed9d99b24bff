//! A token bucket: limits a rate over time, and allows a burst at once.

use crate::types::Instant;

/// A token bucket. Tokens arrive at a steady rate, up to a maximum. An attempt to spend more tokens than the bucket
/// holds fails and takes nothing.
///
/// The bucket stores only the time at which it was or will be empty. This is the virtual scheduling form of the generic
/// cell rate algorithm (ITU-T I.371, annex A). The bucket is full at the start, because a node begins by sending a
/// hello to each of its seeds.
///
/// Each datagram passes several buckets, so times are plain nanoseconds here, and nothing saturates. Even `u32::MAX`
/// tokens arrive in less than 2^62 ns, so no sum overflows in the first 146 years.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    /// The time in which one token arrives, at most one second.
    per_token: i64,
    /// The time in which the empty bucket becomes full. It is negative if the rate is 0.
    burst: i64,
    /// The bucket holds the tokens that have arrived since this time, up to its maximum.
    empty_at: i64,
}

impl TokenBucket {
    /// Creates a bucket that gains `per_second` tokens a second and holds at most `burst`. With a rate of 0, no tokens
    /// can be spent.
    ///
    /// The time for a token is rounded down to whole nanoseconds. So tokens arrive slightly too fast: by less than 1 %
    /// if `per_second` is at most ten million. If it is above a billion, there is no limit.
    #[must_use]
    pub fn new(per_second: u32, burst: u32) -> Self {
        let per_token = 1_000_000_000_i64.checked_div(per_second.into());
        let burst = per_token.map_or(-1, |per_token| per_token * i64::from(burst));
        Self { per_token: per_token.unwrap_or(0), burst, empty_at: -burst }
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
    pub fn take(&mut self, now: Instant, tokens: u32) {
        debug_assert!(self.covers(now, tokens));
        self.empty_at = self.empty_after(now, tokens);
    }

    /// Returns the time at which the bucket would be empty if `tokens` were taken now.
    fn empty_after(&self, now: Instant, tokens: u32) -> i64 {
        // A full bucket gains no more tokens, however long it has been full.
        self.empty_at.max(now.signed_nanos().wrapping_sub(self.burst)).wrapping_add(self.per_token * i64::from(tokens))
    }

    /// Like [`Self::spend`], but may also take up to `credit` tokens that have not arrived yet. Nobody else gets a token
    /// until these have arrived.
    #[must_use]
    pub fn borrow(&mut self, now: Instant, tokens: u32, credit: u32) -> bool {
        let empty_at = self.empty_after(now, tokens);
        let paid = empty_at.wrapping_sub(self.per_token * i64::from(credit)) <= now.signed_nanos();
        if paid {
            self.empty_at = empty_at;
        }
        paid
    }

    /// Returns whether the bucket holds `tokens` now. Takes nothing.
    #[must_use]
    pub fn covers(&self, now: Instant, tokens: u32) -> bool {
        let time = self.per_token * i64::from(tokens);
        time <= self.burst && self.empty_at <= now.signed_nanos().wrapping_sub(time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Span;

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
    fn the_largest_numbers_do_not_overflow() {
        for now in [Instant::ZERO, Instant::ZERO + Span::secs(100 * 365 * 86_400)] {
            let mut bucket = TokenBucket::new(1, u32::MAX);
            assert!(bucket.spend(now, u32::MAX) && !bucket.spend(now, 1));
            assert!(bucket.borrow(now, u32::MAX, u32::MAX) && !bucket.borrow(now, 1, u32::MAX));
        }
    }

    #[test]
    fn more_than_the_burst_is_never_covered() {
        let (bucket, later) = (TokenBucket::new(10, 5), Instant::ZERO + Span::secs(1_000));
        assert!(bucket.covers(later, 5) && !bucket.covers(later, 6));
    }

    #[test]
    fn a_zero_rate_allows_nothing() {
        assert!(!TokenBucket::new(0, 5).spend(Instant::from_nanos(u64::MAX), 1));
        assert!(!TokenBucket::new(0, 5).borrow(Instant::ZERO + Span::secs(1), 1, 3));
    }
}
