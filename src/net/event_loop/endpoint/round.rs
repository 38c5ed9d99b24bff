//! One round of a node that has something to do, step by step.
//!
//! ```text
//!  errors -> datagrams, a batch at a time -> datagrams that other event loops of the node have passed on -> commands
//!  -> workers -> publications -> tick, when due -> questions -> a part of a snapshot -> send -> members -> views -> counters
//!  after each step, the node's datagrams go into the outgoing batch and its events into the queues
//! ```
//! The socket is read before timers run. So an ack that has arrived counts even if the event loop is late, and its
//! sender is not declared dead. All publications of a round are handed to the node before anything is sent, so that they
//! leave together.
//!
//! Each step has a limit that does not depend on the size of the store, and leaves the rest to the next round. That
//! round follows at once, and begins with datagrams again. So no flood delays the timers for more than a few
//! batches, and no long job delays a probe.

use super::Endpoint;
use super::datagrams::WRITTEN_PER_ROUND;
use crate::events::Notice;
use crate::net::event_loop::long_rounds::Job;
use crate::net::socket::buffers::Buffers;
use crate::node::Input;
use crate::types::{Instant, Span};

/// If a timer is late by more than this, the event loop was held up. Datagrams that have arrived meanwhile are then
/// read before timers run, even if the selector (epoll) has not reported them. The limit is above 1 ms, the granularity
/// of a sleep.
const LATE: Span = Span::millis(3);

impl Endpoint {
    /// Runs one round: hands the node everything that waits, and then the time, so that it runs its timers.
    pub(crate) fn round(&mut self, woken: Instant, buffers: &mut Buffers) {
        if let Some(socket) = self.port.socket.memory() {
            socket.wait_while_paused();
            // No selector says what waits in such a socket.
            (self.pending.datagrams, self.pending.errors) = (true, true);
        }
        // The rounds of one batch share their time. Otherwise a timer could become due while its ack waits in the socket.
        let woken = if buffers.inbound.has_rest() { self.time_of_batch } else { woken };
        self.io.rounds += 1;
        self.has_fresh_salt = false;
        self.has_seen_stop = self.shared.is_stopping();
        (self.encode_measured, self.may_write) = (false, WRITTEN_PER_ROUND);
        self.go_on_sending(woken, buffers);
        self.end_wait_for_lead(woken, buffers);
        // If the last round left work undone, read the socket before that work, so that datagrams are not delayed.
        self.pending.datagrams |= core::mem::take(&mut self.pending.work);
        self.pending.datagrams |= self.is_late(woken);
        if self.pending.errors {
            self.read_errors(woken, buffers);
        }
        // The first datagrams of a new member may wait in the socket, so learn of the member before reading them.
        self.follow_first_loop(woken);
        let has_read = self.pending.datagrams;
        let now = if has_read { self.read_datagrams(woken, buffers) } else { woken };
        if self.grouped.is_some() {
            self.learn_from_others(now, buffers);
        }
        if has_read || self.grouped.is_some() {
            self.end_lap(Job::Receiving);
        }
        if self.is_late(now) {
            // Run the timers before the calls of handles: the machine may have been suspended for an hour, and a key of
            // the replicated state that expired meanwhile must not be returned.
            self.tick(now, buffers);
        }
        if self.has_output_left {
            self.take_output(now, buffers);
            self.end_lap(Job::Sending);
        }
        self.take_commands(now, buffers);
        self.take_question_calls(now, buffers);
        self.take_from_workers(now, buffers);
        self.hand_over_if_told(now, buffers);
        self.leave_if_told(now, buffers);
        self.take_state_calls(now, buffers);
        let now = self.take_publications(now, buffers);
        self.time_of_batch = now;
        self.tick(now, buffers);
        self.take_waiting_rumors(now);
        self.pending.work |= self.rereading.go_on(now, &self.node, &mut self.deliveries);
        if self.deliveries.review(now, &mut self.node) {
            self.take_output(now, buffers);
            self.pending.work = true;
        }
        self.continue_closing(now);
        self.report_questions(now, buffers);
        if self.snapshots.is_some() {
            self.keep_snapshots(now, buffers);
        }
    }

    /// Takes the results of the thread that writes snapshots, and passes it the next part.
    fn keep_snapshots(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(snapshots) = &mut self.snapshots else { return };
        let has_result = snapshots.take_results(now, &mut self.node);
        let has_copied = snapshots.copy_some(now, &mut self.node);
        snapshots.publish(&self.node);
        if has_result {
            self.take_output(now, buffers);
        }
        if has_result || has_copied {
            self.end_lap(Job::Snapshot);
        }
    }

    /// Notes that a job has ended, which has had something to do in this round.
    pub(super) fn end_lap(&mut self, job: Job) {
        self.laps.end(self.shared.now(), job);
    }

    /// Counts the round that has just ended as long, and reports that if a notice is due.
    pub(crate) fn report_long_round(&mut self, now: Instant, took: Span) {
        self.io.long_rounds += 1;
        if let Some(notice) = self.long_rounds.note(now, took, self.laps.longest()) {
            self.queue_notice(now, notice);
            self.wake_readers();
        }
    }

    /// Whether the next timer is late by more than [`LATE`].
    fn is_late(&self, now: Instant) -> bool {
        self.node.poll_timeout().is_some_and(|at| now.since(at) > LATE)
    }

    /// Lets the node run its timers if one is due, unless they wait for datagrams.
    fn tick(&mut self, now: Instant, buffers: &mut Buffers) {
        if !self.do_timers_wait() && self.node.poll_timeout().is_some_and(|at| at <= now) {
            let ticked = self.node.handle_input(now, Input::Tick);
            debug_assert!(ticked.is_ok(), "time is never refused");
            self.take_output(now, buffers);
            self.end_lap(Job::Timers);
        }
    }

    /// Ends a round: sends the rest of the batch, and stores the members and the state of the node where handles can
    /// read them. Returns the time.
    pub(crate) fn finish_round(&mut self, began: Instant, buffers: &mut Buffers) -> Instant {
        self.flush(began, buffers);
        self.backlog.keep(&mut buffers.outbound);
        debug_assert!(
            self.backlog.len() == 0 || self.backlog.full().is_some(),
            "datagrams wait only while the kernel has no room"
        );
        self.report_dropped_writes(began, Notice::DROPPED_WRITES_QUEUED);
        self.notices.report_lost_items();
        self.events.report_lost_items();
        self.changes.report_lost_items();
        if let Some(tap) = self.shared.open_tap() {
            self.tap.report_lost_items(tap);
        }
        self.publish_members();
        let mut last_job = Job::Sending;
        if !self.series.holds_views(began, self.views.is_asked()) {
            let begin_views = || {
                self.laps.end(self.shared.now(), core::mem::replace(&mut last_job, Job::Views));
                self.laps.ended
            };
            let has_more = self.views.send(begin_views, &mut self.node);
            self.pending.work |= has_more;
        }
        self.pending.work |= self.has_output_left;
        self.pending.work |= self.may_publish_again();
        self.offer_room(began);
        self.count_unread();
        self.end_lap(last_job);
        let now = self.laps.ended;
        self.histograms.round.record(now.since(began));
        self.shared.vitals.store(now, &self.node, self.calls);
        self.shared.vitals.store_getting_ready(&self.node);
        self.shared.kept_writes.publish(self.node.kept_writes());
        match self.waiting_handover {
            Some((end, _)) => self.pending.work |= self.has_published(end),
            None => self.shared.departure.note_handover(&self.node),
        }
        self.tell_others();
        self.traces.report_sums(now, &self.node, &self.io);
        if self.shared.reports.publish(false, now, &self.node, &mut self.io, &self.histograms) {
            self.pending.work |= self.shared.reports.last_heard.is_requested();
            self.end_lap(Job::Statistics);
        }
        self.wake_readers();
        self.laps.ended
    }
}
