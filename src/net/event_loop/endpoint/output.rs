//! Takes the output of a node after each input, and sorts its events and notices into the queues to the handles.
//!
//! When a node has left or ends, the program still gets its last rumors and reports of losses. The rumors that were held
//! back may be more than the queue to the reader holds, and each event loop has its own. So `LeaveDone`, and the end of
//! the node that follows it, wait until all event loops have queued theirs.

use super::Endpoint;
use super::rumor_loops::GroupedLoop;
use crate::events::{Event, Notice};
use crate::net::socket::buffers::Buffers;
use crate::net::values::Change;
use crate::types::{Instant, Phase, Span};

/// The longest time for which `LeaveDone` waits for the reader of rumors, and for the other event loops.
const CLOSED_WITHIN: Span = Span::millis(500);

impl Endpoint {
    /// Takes the output of the node after an input: datagrams go into the outgoing batch, events into the queues.
    pub(crate) fn take_output(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.node.phase() == Phase::Leaving {
            self.node.show_last_rumor(self.publications.len() + self.workers.rumors());
        }
        // Measure the time to write datagrams only after the first input of each round, because reading the clock twice
        // after every input would cost too much.
        let began = (!self.encode_measured).then(|| self.shared.now());
        self.encode_measured = true;
        let written = self.write_datagrams(now, buffers);
        if let (Some(began), 1..) = (began, written) {
            self.histograms.encode.record(self.shared.now().since(began) / written);
        }
        self.take_reports(now);
    }

    /// Takes the notices, changes, events and deliveries of the node, but leaves its datagrams for later.
    pub(super) fn take_reports(&mut self, now: Instant) {
        while let Some(notice) = self.node.poll_other_notice() {
            // Publish the ids of the encryption keys first: the reader of a notice about them may ask the handle at
            // once.
            self.shared.vitals.store_keys(&self.node);
            self.queue_notice(now, notice);
        }
        self.take_events(now);
        self.take_waiting_rumors(now);
    }

    fn take_events(&mut self, now: Instant) {
        let Some(first) = self.node.poll_queued_event() else { return };
        // Update the handles' copy of the member table and the phase before queueing the event. The reader of an event
        // must find the member in that copy, and the reader of `Joined` may publish at once.
        self.publish_members();
        self.shared.vitals.store_phase(self.node.phase());
        self.queue_event(now, first);
        while let Some(event) = self.node.poll_queued_event() {
            self.queue_event(now, event);
        }
        if let Some(keys) = self.node.tapped_keys() {
            self.tap.changes_lost += core::mem::take(&mut keys.lost);
        }
    }

    /// Takes the deliveries that wait in the node, as far as the subscribers that keep up have room.
    pub(super) fn take_waiting_rumors(&mut self, now: Instant) {
        if self.node.has_deliveries() {
            self.pending.work |= self.take_deliveries(now, true);
        }
    }

    /// Takes some of the deliveries that wait in the node; see [`Deliveries::take_from`].
    ///
    /// [`Deliveries::take_from`]: crate::net::channels::deliveries::Deliveries::take_from
    pub(super) fn take_deliveries(&mut self, now: Instant, waits: bool) -> bool {
        self.publish_members();
        self.views.precede_arrival(&mut self.node);
        self.deliveries.take_from(now, &mut self.node, waits, |loss| self.traces.report_event(now, loss))
    }

    /// Counts the additions of workers that the node has refused, and reports them if a notice is due.
    pub(super) fn report_refused_additions(&mut self, now: Instant) {
        self.io.additions_refused += core::mem::take(&mut self.workers.refusals);
        if let Some(notice) = self.workers.take_notice(now) {
            self.queue_notice(now, notice);
        }
    }

    /// Counts what the subscribers have lost.
    pub(super) fn count_unread(&mut self) {
        let losses = core::mem::take(&mut self.deliveries.losses);
        self.io.rumors_unread += losses.rumors;
        self.io.subscribers_left_behind += losses.left_behind;
    }

    /// Wakes the threads of the program that wait for rumors. Also makes the node's file descriptor readable if events,
    /// notices or changes wait.
    pub(super) fn wake_readers(&mut self) {
        self.deliveries.wake_readers();
        if !self.events.is_empty() || !self.notices.is_empty() || !self.changes.is_empty() {
            // The file descriptor belongs to the first event loop.
            self.grouped.as_deref().and_then(GroupedLoop::first).unwrap_or(&self.shared).signal.raise();
        }
    }

    /// Tells the handles and the log how many rumors the node has not sent. Call this when it has left or ends.
    pub(super) fn report_unsent_rumors(&mut self) {
        let unsent = self.node.unsent_rumors().saturating_add(self.publications.len() + self.workers.rumors());
        if self.shared.departure.note_unsent(unsent) && unsent > 0 {
            self.traces.report_unsent(unsent);
        }
    }

    /// Puts an event into the queue for its kind. Changes of keys have a queue of their own.
    fn queue_event(&mut self, now: Instant, event: Event) {
        // The log has one notice for an unreachable zone, and no warning about each of its members.
        if !matches!(event, Event::Failed(member) if self.node.is_unreachable(member.id)) {
            self.traces.report_event(now, &event);
        }
        match event {
            Event::Rumor(_) | Event::RumorsLost { .. } => debug_assert!(false, "these are deliveries"),
            Event::Changed(changed) => {
                self.queue_change(Change::Changed(changed), self.node.watchers_of(changed.key.as_bytes()))
            }
            Event::Conflict(conflict) => self.queue_change(Change::Conflict(conflict), [true; 2]),
            Event::Resync { lost } => {
                // The lost events may have been changes too, so both queues report the loss.
                self.deliver(event);
                self.queue_change(Change::Resync { lost }, [true; 2]);
            }
            Event::LeaveDone { .. } => {
                self.report_unsent_rumors();
                self.deliver(event);
            }
            Event::Joined { .. }
            | Event::JoinRefused { .. }
            | Event::Up(_)
            | Event::Suspected(_)
            | Event::Refuted(_)
            | Event::Failed(_)
            | Event::Left(_)
            | Event::Forgotten(_)
            | Event::SelfRefuted { .. }
            | Event::SelfRemoved { .. }
            | Event::NameConflict { .. }
            | Event::TableFilling { .. }
            | Event::TableFull { .. }
            | Event::Diverged { .. } => self.deliver(event),
        }
    }

    fn queue_change(&mut self, change: Change, [is_for_program, is_for_tap]: [bool; 2]) {
        if let Some(tap) = self.shared.open_tap().filter(|_| is_for_tap) {
            self.tap.copy_change(tap, change);
        }
        if is_for_program {
            self.io.changes_unread += self.changes.put(change);
        }
    }

    /// Puts an event into the queue. If the queue is full, the event is lost and counted. As soon as there is room, a
    /// marker with the number of lost events comes before the next event.
    fn deliver(&mut self, event: Event) {
        self.shared.departure.note(&event);
        if let Some(tap) = self.shared.open_tap() {
            self.tap.copy_event(tap, event);
        }
        self.io.events_lost += self.events.put(event);
    }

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

    /// Takes a step of giving up the missing rumors, if the node has left. Reports the leave after the last one.
    pub(super) fn continue_closing(&mut self, now: Instant) {
        if !self.node.is_closing() {
            return;
        }
        let deadline = *self.closes_by.get_or_insert(now + CLOSED_WITHIN);
        // The reports of a step must find room in the node.
        let has_steps = now < deadline && self.node.has_deliveries() || self.node.close_some();
        self.take_reports(now);
        self.pending.work |= has_steps && (now >= deadline || !self.node.has_deliveries());
        let group = self.grouped.as_deref().map(|grouped| &grouped.group);
        let awaits_others = !self.only_rumors && group.is_some_and(|group| !group.are_rumor_loops_closed());
        let waits = now < deadline && (awaits_others || self.node.has_deliveries());
        if has_steps || waits {
            return;
        }
        if self.only_rumors
            && let Some(group) = group
        {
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
            while self.take_deliveries(now, false) {}
        }
        self.node.finish_closing();
        self.take_reports(now);
    }
}
