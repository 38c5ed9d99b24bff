//! Points in time and durations, as the program that drives a node passes them in.
//!
//! A node never reads a clock. The program that drives a [`Node`](crate::Node) chooses an origin, such as its own start
//! or the start of a simulation, and passes the nanoseconds since then. The time must never go back. Wall time is a
//! separate argument, for example of writes under [`MergeRule::Latest`](crate::MergeRule::Latest).

use core::ops::{Add, AddAssign, Div, Mul, Sub};
use core::time::Duration;

/// A point in time, in nanoseconds since an origin that the program chooses. The range is 292 years in both directions.
///
/// An instant can lie before the origin. Example: a process that has run for a second receives a rumor that is a minute
/// old.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(i64);

/// A duration in nanoseconds. The range is 584 years.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(u64);

impl Instant {
    /// The origin of the clock.
    pub const ZERO: Self = Self(0);

    /// Returns the instant `nanos` nanoseconds after the origin. Saturates at the end of the range.
    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(if nanos > i64::MAX as u64 { i64::MAX } else { nanos as i64 })
    }

    /// Returns the nanoseconds since the origin, or zero for a point before it.
    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        if self.0 < 0 { 0 } else { self.0 as u64 }
    }

    /// Returns the time that has passed since `earlier`, or zero if `earlier` is later than this instant.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Span {
        // In this form, the compiler needs no branch.
        let later = if self.0 > earlier.0 { self.0 } else { earlier.0 };
        Span(later.wrapping_sub(earlier.0) as u64)
    }

    /// A time before all others.
    pub(crate) const EARLIEST: Self = Self(i64::MIN);

    /// Packs `(self, second)` into one integer that sorts like the tuple. Two such numbers are compared without a
    /// branch.
    pub(crate) const fn rank_with(self, second: u32) -> i128 {
        (self.0 as i128) << 64 | second as i128
    }
}

impl Span {
    /// A duration of zero.
    pub const ZERO: Self = Self(0);

    /// Returns a span of `n` nanoseconds.
    #[must_use]
    pub const fn nanos(n: u64) -> Self {
        Self(n)
    }

    /// Returns a span of `n` microseconds; saturates.
    #[must_use]
    pub const fn micros(n: u64) -> Self {
        Self(n.saturating_mul(1_000))
    }

    /// Returns a span of `n` milliseconds; saturates.
    #[must_use]
    pub const fn millis(n: u64) -> Self {
        Self(n.saturating_mul(1_000_000))
    }

    /// Returns a span of `n` seconds; saturates.
    #[must_use]
    pub const fn secs(n: u64) -> Self {
        Self(n.saturating_mul(1_000_000_000))
    }

    /// Returns the span in nanoseconds.
    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns the span in microseconds, rounded down.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0 / 1_000
    }

    /// Returns the span in milliseconds, rounded down.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000_000
    }

    /// Returns `self - other`, or zero if `other` is longer.
    #[must_use]
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// Returns this many thousandths of the span; saturates. The span is divided by 1,000 before the multiplication,
    /// which then overflows only if the result is out of range. The division drops up to 999 ns of the span.
    #[must_use]
    pub const fn permille(self, thousandths: u64) -> Self {
        Self((self.0 / 1_000).saturating_mul(thousandths))
    }
}

impl From<Duration> for Span {
    fn from(d: Duration) -> Self {
        Self(u64::try_from(d.as_nanos()).unwrap_or(u64::MAX))
    }
}

impl From<Span> for Duration {
    fn from(s: Span) -> Self {
        Self::from_nanos(s.0)
    }
}

impl Instant {
    /// Returns the nanoseconds since the origin, which are negative for a time before it.
    pub(crate) const fn signed_nanos(self) -> i64 {
        self.0
    }
}

impl Add<Span> for Instant {
    type Output = Self;
    fn add(self, rhs: Span) -> Self {
        Self(self.0.saturating_add_unsigned(rhs.0))
    }
}

impl AddAssign<Span> for Instant {
    fn add_assign(&mut self, rhs: Span) {
        *self = *self + rhs;
    }
}

impl Sub<Span> for Instant {
    type Output = Self;
    fn sub(self, rhs: Span) -> Self {
        Self(self.0.saturating_sub_unsigned(rhs.0))
    }
}

impl Add for Span {
    type Output = Self;
    fn add(self, rhs: Self) -> Self {
        Self(self.0.saturating_add(rhs.0))
    }
}

impl Mul<u32> for Span {
    type Output = Self;
    fn mul(self, rhs: u32) -> Self {
        Self(self.0.saturating_mul(u64::from(rhs)))
    }
}

impl Div<u32> for Span {
    type Output = Self;
    /// Division by zero returns the span itself, because some callers divide by counts that may be zero.
    fn div(self, rhs: u32) -> Self {
        Self(self.0 / u64::from(rhs.max(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic_saturates_at_both_ends() {
        assert_eq!(Instant::from_nanos(u64::MAX) + Span::secs(1), Instant::from_nanos(u64::MAX));
        assert_eq!(Instant::ZERO - Span::nanos(u64::MAX) - Span::secs(1), Instant::ZERO - Span::nanos(u64::MAX));
        assert_eq!(Instant::from_nanos(3).since(Instant::from_nanos(8)), Span::ZERO);
        assert_eq!(Span::secs(u64::MAX), Span::nanos(u64::MAX));
        assert_eq!(Span::from(Duration::MAX), Span::nanos(u64::MAX));
    }

    #[test]
    fn instants_may_precede_the_origin() {
        let before = Instant::from_nanos(5) - Span::nanos(9);
        assert!(before < Instant::ZERO && before.as_nanos() == 0);
        assert_eq!(Instant::from_nanos(3).since(before), Span::nanos(7));
        assert_eq!(before + Span::nanos(9), Instant::from_nanos(5));
        assert_eq!(Instant::from_nanos(u64::MAX).since(Instant::ZERO - Span::nanos(u64::MAX)), Span::nanos(u64::MAX));
    }

    #[test]
    fn permille_scales_without_overflow() {
        assert_eq!(Span::millis(200).permille(800), Span::millis(160));
        assert_eq!(Span::nanos(u64::MAX).permille(2_000), Span::nanos(u64::MAX));
    }
}
