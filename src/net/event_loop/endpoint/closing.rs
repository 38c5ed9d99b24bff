//! Passes the last rumors and reports of losses to the program, when a node has left or ends.
//!
//! The rumors that were held back may be more than the queue to the reader holds, and each event loop has its own. So
//! `LeaveDone`, and the end of the node that follows it, wait until all event loops have queued theirs.

use super::Endpoint;
use crate::types::{Instant, Span};

/// The longest time for which `LeaveDone` waits for the reader of rumors, and for the other event loops.
const CLOSED_WITHIN: Span = Span::millis(500);

impl Endpoint {
    /// Takes a step of giving up the missing rumors, if the node has left. Reports the leave after the last one.
    pub(super) fn continue_closing(&mut self, now: Instant) {
        if !self.node.is_closing() {
            return;
        }
        let deadline = *self.closes_by.get_or_insert(now + CLOSED_WITHIN);
        let has_steps = self.node.close_some();
        self.take_reports(now);
        self.pending.work |= has_steps;
        let group = self.grouped.as_deref().map(|grouped| &grouped.group);
        let awaits_others = !self.only_rumors && group.is_some_and(|group| !group.are_rumor_loops_closed());
        if has_steps || now < deadline && (awaits_others || self.node.events().has_waiting()) {
            return;
        }
        if let (true, Some(group)) = (self.only_rumors, group) {
            group.note_rumor_loop_closed();
        }
        self.closes_by = None;
        self.node.finish_closing();
        self.take_reports(now);
    }

    /// Takes all steps that are left, because the node ends. A leave may have been cut short, or not have begun.
    pub(super) fn close_at_once(&mut self, now: Instant) {
        while self.node.close_some() {
            self.take_reports(now);
        }
        self.node.finish_closing();
        self.take_reports(now);
    }
}
