//! One round of a node that has something to do, step by step.
//!
//! ```text
//!  errors -> datagrams, a batch at a time -> datagrams that other event loops of the node have passed on -> commands
//!  -> publications -> tick, when due -> questions -> a part of a snapshot -> send -> members -> views -> counters
//!  after each step, the node's datagrams go into the outgoing batch and its events into the queues
//! ```
//! The socket is read before timers run. So an ack that has arrived counts even if the event loop is late, and its
//! sender is not declared dead. All publications of a round are handed to the node before anything is sent, so that they
//! leave together.
//!
//! Each step has a limit that does not depend on the size of the store, and leaves the rest to the next round. That
//! round follows at once, and reads the socket again. So no flood delays the timers, and no long job delays a probe.

use super::Endpoint;
use super::sending::WRITTEN_PER_INPUT;
use super::sending::WRITTEN_PER_ROUND;
use crate::net::event_loop::long_rounds::Job;
use crate::net::socket::batch::Received;
use crate::net::socket::buffers::Buffers;
use crate::net::system::Failure;
use crate::node::Input;
use crate::types::{Instant, Span};
use crate::wire::MAX_MAX_DATAGRAM;

/// The highest number of batches of datagrams that a node reads in one round of the event loop.
const BATCHES_PER_ROUND: usize = 8;
/// A round reads no further batch after this many datagrams. The kernel may join dozens of them to one message.
const DATAGRAMS_PER_ROUND: usize = 256;
/// The rumors of up to this many datagrams of one batch are forwarded together. So they fill datagrams, and those to one
/// peer follow each other, which segmentation offload needs.
const FORWARDED_TOGETHER: usize = 16;
/// The highest number of entries of the socket's error queue that a node reads in one round of the event loop.
const ERRORS_PER_ROUND: usize = 64;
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
        self.io.rounds += 1;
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
        self.hand_over_if_told(now, buffers);
        self.leave_if_told(now, buffers);
        self.take_state_calls(now, buffers);
        let now = self.take_publications(now, buffers);
        self.take_waiting_rumors(now);
        self.read_again(now);
        self.tick(now, buffers);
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

    /// Lets the node run its timers if one is due.
    fn tick(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.node.poll_timeout().is_some_and(|at| at <= now) {
            let ticked = self.node.handle_input(now, Input::Tick);
            debug_assert!(ticked.is_ok(), "time is never refused");
            self.take_output(now, buffers);
            self.end_lap(Job::Timers);
        }
    }

    /// Reads the datagrams that wait in the socket, up to a bound. Returns the time at which the last batch was read.
    fn read_datagrams(&mut self, mut now: Instant, buffers: &mut Buffers) -> Instant {
        let mut count = 0;
        for _ in 0..BATCHES_PER_ROUND {
            let received = buffers.inbound.receive(&self.port.socket, &mut self.calls, &mut self.io);
            // Read the clock after the socket. A datagram may ask this node to vote for a fence, and the vote binds the
            // node for a certain time from `now` on. If the process was paused, the datagram may have been sent after
            // the old `now`. The vote would then end too early.
            now = now.max(self.shared.now());
            let mut is_deferred = false;
            while let Some((from, bytes)) = buffers.inbound.next(MAX_MAX_DATAGRAM, &mut self.io) {
                let taken = self.node.handle_input(now, Input::Datagram { from, bytes });
                debug_assert!(taken.is_ok(), "a datagram is dropped and counted, never refused");
                self.pass_on(from, bytes);
                count += 1;
                // The outbox has little room, so its messages do not wait.
                is_deferred = count % FORWARDED_TOGETHER != 0 && !self.node.has_messages();
                if is_deferred {
                    self.may_write += WRITTEN_PER_INPUT;
                    self.take_reports(now);
                } else {
                    self.take_output(now, buffers);
                }
            }
            if is_deferred {
                self.take_output(now, buffers);
            }
            self.deliveries.wake_readers();
            match received {
                Received::More => {}
                Received::Drained => {
                    self.pending.datagrams = false;
                    break;
                }
                Received::Error => self.pending.errors = true,
            }
            if count >= DATAGRAMS_PER_ROUND {
                break;
            }
        }
        now
    }

    /// Reads up to [`ERRORS_PER_ROUND`] entries of the socket's error queue, and tells the node about them.
    fn read_errors(&mut self, now: Instant, buffers: &mut Buffers) {
        for _ in 0..ERRORS_PER_ROUND {
            match self.port.socket.next_failure(&mut buffers.errors, &mut self.io) {
                Some(Failure::NobodyListens(to)) => {
                    let taken = self.node.handle_input(now, Input::Unreachable { to });
                    debug_assert!(taken.is_ok(), "evidence is weighed, never refused");
                    self.take_output(now, buffers);
                }
                Some(Failure::TooLong(to, bytes)) => {
                    self.node.set_path_limit(now, to, bytes);
                    self.take_output(now, buffers);
                }
                Some(Failure::Other) => {}
                None => {
                    self.pending.errors = false;
                    return;
                }
            }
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
        self.report_losses(began);
        self.notices.report_lost_items();
        self.events.report_lost_items();
        self.deliveries.report_lost_items();
        self.changes.report_lost_items();
        if let Some(tap) = self.shared.open_tap() {
            self.tap.report_lost_items(tap);
        }
        self.publish_members();
        let mut last_job = Job::Sending;
        let begin_views = || {
            self.laps.end(self.shared.now(), core::mem::replace(&mut last_job, Job::Views));
            self.laps.ended
        };
        self.pending.work |= self.views.send(begin_views, &mut self.node) || self.has_output_left;
        self.end_lap(last_job);
        let now = self.laps.ended;
        self.histograms.round.record(now.since(began));
        self.shared.vitals.store(now, &self.node, self.calls);
        match self.waiting_handover {
            Some((end, _)) => self.pending.work |= self.publications.has_taken(end),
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
