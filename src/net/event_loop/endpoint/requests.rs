//! Carries out the requests of handles: commands, calls about keys, publications, and leaving the cluster.

use std::sync::OnceLock;

use arrayvec::ArrayVec;

use super::Endpoint;
use super::sending::WRITTEN_PER_INPUT;
use crate::net::channels::calls::{Call, Turn};
use crate::net::channels::publications::PUBLICATIONS_PER_ROUND;
use crate::net::event_loop::long_rounds::Job;
use crate::net::socket::buffers::Buffers;
use crate::node::Input;
use crate::types::{Instant, Phase, Refusal, Span};

/// The highest number of commands that a node carries out in one round of the event loop.
const COMMANDS_PER_ROUND: usize = 16;
/// The highest number of requests of handles to read or write keys, or of their steps, in one round of the event loop.
const STATE_CALLS_PER_ROUND: usize = 8;
/// A round that has taken this long begins no further one of these requests.
const STATE_CALLS_TIME: Span = Span::millis(1);
/// Calls about keys wait while the node is later than this with the expiry of keys.
const OVERDUE: Span = Span::secs(1);

impl Endpoint {
    /// Carries out commands of the handles, up to [`COMMANDS_PER_ROUND`].
    pub(super) fn take_commands(&mut self, now: Instant, buffers: &mut Buffers) {
        for _ in 0..COMMANDS_PER_ROUND {
            let Some(call) = self.commands.pop() else { return };
            if !self.carry_out(now, &call, buffers) {
                self.commands.continue_with(call);
            }
        }
        self.pending.work |= !self.commands.is_empty();
    }

    /// Carries out calls of handles that read or write replicated state, up to [`STATE_CALLS_PER_ROUND`].
    pub(super) fn take_state_calls(&mut self, now: Instant, buffers: &mut Buffers) {
        // After a suspension of the machine, keys expire in steps. None of them must be returned meanwhile.
        // The same holds while the timers wait for datagrams.
        let overdue = if self.do_timers_wait() { Span::ZERO } else { OVERDUE };
        let is_behind = self.node.next_key_deadline().is_some_and(|at| now.since(at) > overdue);
        for _ in 0..if is_behind { 0 } else { STATE_CALLS_PER_ROUND } {
            if self.node.has_many_unsets() {
                self.state.note_step();
                break;
            }
            let Some(call) = self.state.pop() else { return };
            if !self.carry_out(now, &call, buffers) {
                self.state.continue_with(call);
            }
            if self.laps.ended.since(now) > STATE_CALLS_TIME {
                break;
            }
        }
        self.pending.work |= !self.state.is_empty();
    }

    /// Takes a step of a call, and publishes its effects. If it was the last, answers the call then, and returns `true`.
    fn carry_out(&mut self, now: Instant, call: &Call, buffers: &mut Buffers) -> bool {
        let is_done =
            call.run(&mut Turn { now, node: &mut self.node, shared: &self.shared, rereading: &mut self.rereading });
        if let Some(snapshots) = &self.snapshots {
            // Otherwise a handle could read that everything is stored right after its own write.
            snapshots.publish(&self.node);
        }
        self.publish_members();
        self.take_output(now, buffers);
        if is_done {
            self.io.commands += 1;
            call.answer();
        }
        self.end_lap(Job::Calls);
        is_done
    }

    /// Carries out the calls of handles about questions.
    pub(super) fn take_question_calls(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.questions.has_orders() {
            self.questions.take_orders(now, &mut self.node);
            self.pending.work |= self.questions.is_amid_call();
            self.take_output(now, buffers);
            self.end_lap(Job::Calls);
        }
    }

    /// Passes on the questions and answers that have arrived. That frees room, so the node may request more.
    pub(super) fn report_questions(&mut self, now: Instant, buffers: &mut Buffers) {
        self.node.continue_listing_after_leave();
        // The last outcomes of a node that has left wait for each other, since few batches may be left for them.
        while !self.node.is_listing_after_leave() && self.questions.report_events(now, &mut self.node) {
            self.take_output(now, buffers);
        }
        self.pending.work |= self.node.is_listing_after_leave();
        self.questions.report_room(&self.node);
    }

    /// Hands up to [`PUBLICATIONS_PER_ROUND`] publications to the node, and then sends the resulting datagrams. Returns
    /// the time.
    pub(super) fn take_publications(&mut self, now: Instant, buffers: &mut Buffers) -> Instant {
        if self.has_output_left {
            // Backpressure: the datagrams for the last publications come first.
            self.pending.work = true;
            return now;
        }
        if !self.publications.begin() {
            return now;
        }
        // Read the clock again: the age of a rumor counts from its publication, not from when the event loop woke up.
        let now = now.max(self.shared.now());
        let mut answers = ArrayVec::<_, PUBLICATIONS_PER_ROUND>::new();
        for _ in 0..PUBLICATIONS_PER_ROUND {
            if self.node.phase() != Phase::Joined {
                // The publisher may have heard from the first event loop that the node has joined, after this round
                // began. So look at the phase again, after the publication has arrived.
                if self.publications.is_empty() || !self.follow_first_loop(now) {
                    break;
                }
            }
            let Some((publication, reply)) = self.publications.next() else { break };
            self.may_write += WRITTEN_PER_INPUT;
            let halt = reply.as_ref().and_then(|reply| reply.halt.as_ref());
            let done = match halt.and_then(OnceLock::get) {
                Some(refusal) => Err(*refusal),
                None => self.node.handle_input(now, Input::Publish(publication)),
            };
            if let (Some(halt), Err(refusal @ Refusal::RumorsWait { .. })) = (halt, done) {
                // Only this thread writes the cell, so this never waits.
                let _ = halt.set(refusal);
            } else {
                self.io.rumors_taken += 1;
                self.io.rumors_refused += u64::from(done.is_err());
            }
            if let Some(reply) = reply {
                let id = done.map(|()| self.node.published().expect("it has just been published"));
                answers.push((reply, id));
            } else {
                self.refusals.count += u64::from(done.is_err());
            }
        }
        self.pending.work |= !self.publications.is_empty();
        self.take_output(now, buffers);
        self.deliveries.wake_readers();
        if !answers.is_empty() {
            // Send the rumors before the answers: an answer wakes its publisher up, which takes about as long as
            // sending a datagram.
            self.flush(now, buffers);
        }
        for (reply, id) in answers {
            let has_room = reply.answers.put(id);
            debug_assert!(has_room, "the publisher has made room for all its answers");
        }
        self.end_lap(Job::Publishing);
        now
    }

    /// Continues to repeat old rumors, if a reader has asked for them with `Handle::reread`.
    pub(super) fn read_again(&mut self, now: Instant) {
        if self.rereading.is_under_way() {
            self.io.rumors_unread += self.rereading.go_on(now, &self.node, &mut self.deliveries);
            self.pending.work |= self.rereading.is_under_way() && self.deliveries.may_reread();
        }
    }

    /// Makes the node check that another member holds its keys and rumors, if a handle has asked for that.
    pub(crate) fn hand_over_if_told(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.shared.departure.wants_handover() {
            // The handover includes the rumors that were queued before it was requested.
            let within = self.shared.departure.start_handover();
            self.waiting_handover = Some((self.publications.end(), within));
        }
        let Some((end, within)) = self.waiting_handover else { return };
        let now = self.take_publications(now, buffers);
        // Otherwise another round follows, or a thread that is filling a slot wakes the event loop.
        if self.publications.has_taken(end) && !self.node.is_amid_write() {
            self.waiting_handover = None;
            self.node.hand_over(now, within);
            self.take_output(now, buffers);
            self.end_lap(Job::Calls);
        }
    }

    /// Makes the node leave, if a handle has told it to leave and then to end.
    pub(crate) fn leave_if_told(&mut self, now: Instant, buffers: &mut Buffers) {
        if !self.shared.departure.is_requested() {
            return;
        }
        match self.node.phase() {
            // The node would complete an unset at once, and leave a group incomplete.
            Phase::Joined if self.node.is_amid_write() => self.pending.work = true,
            Phase::Idle | Phase::Joining | Phase::Joined => {
                let left = self.node.handle_input(now, Input::Leave);
                debug_assert!(left.is_ok(), "only a node that is leaving or has left refuses this");
                self.take_output(now, buffers);
            }
            Phase::Leaving | Phase::Left => {}
        }
    }

    /// Whether the event loop has to remove the node. This is the case if a handle has stopped the node. It is also the
    /// case if a handle has told the node to leave and then to end, and the node has left, and if its memory has failed.
    pub(crate) fn is_over(&self) -> bool {
        if self.node.has_stopped_after_damage() {
            // That also ends the loops for rumors.
            self.shared.stop();
        }
        let departs = self.shared.departure.is_requested();
        let has_left = self.node.phase() == Phase::Left && !self.node.is_closing();
        self.shared.is_stopping() || departs && has_left && !self.node.is_listing_after_leave()
    }
}
