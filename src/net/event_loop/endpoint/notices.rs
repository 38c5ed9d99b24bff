//! Passes notices on to their three readers: the program, subscribers of `tracing`, and an attached agent.

use super::Endpoint;
use crate::events::Notice;
use crate::types::Instant;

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

    /// Reports up to `max` dropped writes. They wait in the node while the program's queue is long, but the other readers do
    /// not wait for the program.
    pub(super) fn report_dropped_writes(&mut self, now: Instant, max: usize) {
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
