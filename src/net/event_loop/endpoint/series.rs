//! Recognizes a *series*: calls about keys that follow each other closely, as from a loop in the program.
//!
//! Waking a thread takes far longer than a write. So the event loop stays awake for the next call of a series, and passes
//! the writes to the thread that builds views only now and then.

use crate::types::{Instant, Span};

/// A call continues a series if it ends within this time after the previous one.
const PAUSE_MAX: Span = Span::micros(150);
/// The time for which the event loop waits for the next call without sleeping.
const AWAKE_FOR: Span = Span::micros(30);
/// The longest time for which a series holds back the changes for views.
const VIEWS_EVERY: Span = Span::millis(1);

#[derive(Debug, Default)]
pub(crate) struct Series {
    last_call_at: Instant,
    /// The time up to which the event loop stays awake.
    pub awake_until: Instant,
    /// The time since which changes are held back.
    holds_since: Option<Instant>,
}

impl Series {
    pub(super) fn note_call(&mut self, now: Instant) {
        if now.since(core::mem::replace(&mut self.last_call_at, now)) < PAUSE_MAX {
            self.awake_until = now + AWAKE_FOR;
        }
    }

    /// Decides whether the changes for views wait. `is_asked` says that a thread waits for a view.
    pub(super) fn holds_views(&mut self, now: Instant, is_asked: bool) -> bool {
        let since = self.holds_since.unwrap_or(now);
        let holds = !is_asked && now < self.awake_until && now.since(since) < VIEWS_EVERY;
        self.holds_since = holds.then_some(since);
        holds
    }

    /// Returns the time at which changes that are held back must be passed on.
    pub(super) fn due(&self) -> Option<Instant> {
        self.holds_since.map(|_| self.awake_until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_series_holds_views_back_and_not_for_long() {
        let (mut series, at) = (Series::default(), |micros| Instant::ZERO + Span::secs(1) + Span::micros(micros));
        let mut call = |micros, is_asked| {
            series.note_call(at(micros));
            (series.holds_views(at(micros), is_asked), series.due())
        };
        assert_eq!([0, 200].map(|micros| call(micros, false)), [(false, None); 2], "these are single calls");
        assert_eq!(call(210, false), (true, Some(at(240))));
        assert_eq!(call(220, true), (false, None), "a reader waits");
        let passed: Vec<u64> = (3..30).map(|nth| 100 * nth).filter(|micros| !call(*micros, false).0).collect();
        assert_eq!(passed, [1_300, 2_400]);
    }
}
