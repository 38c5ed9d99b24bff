//! Decides how long a neighbour may be silent before [fast suspicion](super::fast_watch) asks helpers.

use crate::types::{Instant, Span};

/// The patience halves after this time without a silence that would then have been too long.
const CALM: Span = Span::secs(60);

/// The permitted silence of one neighbour. It doubles at once, and shrinks slowly.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    permitted: Span,
    /// The time since which no silence has reached half of `permitted`.
    calm_since: Instant,
}

impl Patience {
    pub const fn new(now: Instant, permitted: Span) -> Self {
        Self { permitted, calm_since: now }
    }

    /// Returns the permitted silence.
    pub const fn get(&self) -> Span {
        self.permitted
    }

    /// Doubles the permitted silence, up to `max`.
    pub fn double(&mut self, now: Instant, max: Span) {
        *self = Self::new(now, (self.permitted * 2).min(max));
    }

    /// Notes how long the neighbour has been silent. After a calm time, halves the permitted silence, down to `min`.
    pub fn note_silence(&mut self, now: Instant, silence: Span, min: Span) {
        if silence >= self.permitted / 2 {
            self.calm_since = now;
        } else if now.since(self.calm_since) >= CALM {
            *self = Self::new(now, (self.permitted / 2).max(min));
        }
    }
}
