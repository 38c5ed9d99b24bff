//! Tells a program with its own event loop about the calls that it has forgotten.

use crate::context::Context;
use crate::events::Notice;
use crate::types::{Instant, Phase, Span};

/// A node that is idle for this long reports it.
const JOIN_WITHIN: Span = Span::secs(1);

/// The calls that the node still expects. The default expects none.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reminders {
    /// The time at which an idle node reports that it was not told to join.
    join_by: Option<Instant>,
    lacks_secret: bool,
}

impl Reminders {
    /// Expects a secret and a join.
    pub(super) fn new(now: Instant) -> Self {
        Self { join_by: Some(now + JOIN_WITHIN), lacks_secret: true }
    }

    pub(super) const fn note_secret(&mut self) {
        self.lacks_secret = false;
    }

    /// Returns the time at which a tick is needed. An idle node has no timer, so its loop would sleep for ever.
    pub(super) fn due(&self, cx: &Context) -> Option<Instant> {
        self.join_by.filter(|_| cx.phase() == Phase::Idle)
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.due(cx).is_some_and(|due| due <= cx.now()) {
            self.join_by = None;
            cx.notify(Notice::JoinMissing);
        }
    }

    pub(super) fn on_join(&mut self, cx: &mut Context) {
        if core::mem::take(&mut self.lacks_secret) {
            cx.notify(Notice::SecretMissing);
        }
    }
}
