//! Stores the time at which an entry of the replicated state was written, even if this was before the node's clock
//! began.
//!
//! The clock of a node may begin at 0 when the node starts, but a new member also receives entries that are days old.
//! If the times of these entries were stored as [`Instant::as_nanos`], which is 0 for all times before the beginning of
//! the clock, the entries would seem to be as young as the node. Their times to live would then begin anew, and
//! removals would be remembered for longer than at other members. So a [`Born`] counts from 49 days before the
//! beginning of the clock.

use crate::types::{Instant, Span};

/// The greatest age that can be stored: ages are sent as milliseconds in 32 bits.
const OLDEST: Span = Span::millis(u32::MAX as u64);

/// The time at which an entry was written, by this node's clock. It may lie up to 49 days before the clock began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Born(u64);

impl Born {
    /// The earliest time that can be stored. Free slots of the store contain it.
    pub(in crate::state) const NONE: Self = Self(0);

    /// Returns the time that was `age` ago.
    #[must_use]
    pub const fn ago(now: Instant, age: Span) -> Self {
        Self(now.as_nanos().saturating_add(OLDEST.as_nanos()).saturating_sub(age.as_nanos()))
    }

    /// Returns the time that has passed since the write.
    #[must_use]
    pub const fn age(self, now: Instant) -> Span {
        Span::nanos(now.as_nanos().saturating_add(OLDEST.as_nanos()).saturating_sub(self.0))
    }

    /// Returns the time at which the entry reaches this age, or the beginning of the clock if that is later.
    #[must_use]
    pub const fn at_age(self, age: Span) -> Instant {
        Instant::from_nanos(self.0.saturating_add(age.as_nanos()).saturating_sub(OLDEST.as_nanos()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_may_predate_the_clock() {
        let now = Instant::from_nanos(5_000_000_000);
        for age in [Span::ZERO, Span::secs(5), Span::secs(6), Span::secs(86_400), OLDEST] {
            let born = Born::ago(now, age);
            assert_eq!(born.age(now), age);
            assert_eq!(born.age(now + Span::secs(1)), Span::nanos(age.as_nanos() + 1_000_000_000));
            assert_eq!(born.at_age(Span::nanos(age.as_nanos() + 7)), now + Span::nanos(7));
            assert!(born.at_age(age.saturating_sub(Span::secs(1))) <= now);
        }
    }
}
