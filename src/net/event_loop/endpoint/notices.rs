//! Passes notices on to their three readers: the program, subscribers of `tracing`, and an attached agent.

use super::Endpoint;
use crate::events::Notice;
use crate::types::{Instant, Span};

/// The shortest time between two notices about refused rumors.
const REFUSALS_EVERY: Span = Span::secs(1);

/// The refused rumors whose publishers wait for no answer, as far as they were not reported yet.
#[derive(Debug)]
pub(crate) struct Refusals {
    pub count: u64,
    not_before: Instant,
}

impl Refusals {
    pub(super) const NONE: Self = Self { count: 0, not_before: Instant::ZERO };

    /// Returns the time of the next notice.
    pub(super) fn due(&self) -> Option<Instant> {
        (self.count > 0).then_some(self.not_before)
    }
}

impl Endpoint {
    /// Reports a notice to all readers.
    pub(crate) fn queue_notice(&mut self, now: Instant, notice: Notice) {
        self.log_notice(now, notice);
        self.notices.put(notice);
    }

    fn log_notice(&mut self, now: Instant, notice: Notice) {
        self.traces.report_notice(now, &notice);
        if let Some(tap) = self.shared.open_tap() {
            self.tap.copy_notice(tap, notice);
        }
    }

    /// Reports a round's share of the refused rumors and dropped writes. The latter wait in the node while the
    /// program's queue is long, but the other readers do not wait for the program.
    pub(super) fn report_losses(&mut self, now: Instant) {
        if self.refusals.due().is_some_and(|at| now >= at) {
            self.report_refusals(now);
        }
        self.report_dropped_writes(now, Notice::DROPPED_WRITES_QUEUED);
    }

    /// Reports all that [`Endpoint::report_losses`] has left, since the node ends.
    pub(super) fn report_last_losses(&mut self, now: Instant) {
        if self.refusals.count > 0 {
            self.report_refusals(now);
        }
        self.report_dropped_writes(now, usize::MAX);
    }

    fn report_refusals(&mut self, now: Instant) {
        self.queue_notice(now, Notice::RumorsRefused { count: self.refusals.count });
        self.refusals = Refusals { count: 0, not_before: now + REFUSALS_EVERY };
    }

    fn report_dropped_writes(&mut self, now: Instant, max: usize) {
        if self.node.dropped_writes().is_empty() {
            return;
        }
        for _ in 0..max {
            let Some(notice) = self.node.dropped_writes().next_to_log() else { break };
            self.log_notice(now, notice);
        }
        for _ in self.notices.len()..max {
            let Some(notice) = self.node.dropped_writes().pop_logged() else { break };
            self.notices.put(notice);
        }
    }
}
