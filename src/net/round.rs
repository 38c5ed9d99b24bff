//! One round of a node that has something to do, step by step.
//!
//! ```text
//!  errors -> datagrams, a batch at a time -> datagrams that other event loops of the node have passed on -> commands
//!  -> publications -> tick, when due -> a part of a snapshot -> send -> members -> counters
//!  after each step, the node's datagrams go into the outgoing batch and its events into the queues
//! ```
//! The socket is read before timers run. So an ack that has arrived counts even if the event loop is late, and its
//! sender is not declared dead. But the number of batches and publications that one round reads is limited, so that no
//! flood delays the timers. All publications of a round are handed to the node before anything is sent, so that they
//! leave together.

use arrayvec::ArrayVec;
use crossbeam_channel::TrySendError;

use super::backlog::Full;
use super::batch::Received;
use super::buffers::Buffers;
use super::deliveries::Marker;
use super::endpoint::Endpoint;
use super::error::CommandError;
use super::loop_group::GroupedLoop;
use super::shared::{Command, Request};
use super::state::Change;
use super::system::Failure;
use crate::error::Refusal;
use crate::event::Event;
use crate::node::{Input, Node, Phase};
use crate::time::{Instant, Span};
use crate::wire::MAX_MAX_DATAGRAM;

/// The highest number of batches of datagrams that a node reads in one round of the event loop.
const BATCHES_PER_ROUND: usize = 8;
/// The highest number of entries of the socket's error queue that a node reads in one round of the event loop.
const ERRORS_PER_ROUND: usize = 64;
/// The highest number of rumors that a node takes from its handles for publication in one round of the event loop.
pub(super) const PUBLICATIONS_PER_ROUND: usize = 256;
/// The highest number of requests of handles to read or write keys that a node answers in one round of the event loop.
const STATE_CALLS_PER_ROUND: usize = 8;
/// If a timer is late by more than this, the event loop was held up. Datagrams that have arrived meanwhile are then
/// read before timers run, even if the selector (epoll) has not reported them. The limit is above 1 ms, the granularity
/// of a sleep.
const LATE: Span = Span::millis(3);

/// The kinds of work that are known to wait for the next round of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Waiting {
    pub datagrams: bool,
    pub errors: bool,
    /// Whether the send buffer of the socket has room again after it was full.
    pub room: bool,
    /// Whether the last round left some work for this one: publications, calls that read or write replicated state, or
    /// old rumors to deliver again.
    pub work: bool,
}

impl Endpoint {
    /// Runs one round: hands the node everything that waits, and then the time, so that it runs its timers.
    pub(super) fn round(&mut self, woken: Instant, buffers: &mut Buffers) {
        self.io.rounds += 1;
        self.encode_measured = false;
        self.go_on_sending(woken, buffers);
        self.end_wait_for_lead(woken, buffers);
        // If the last round left work undone, read the socket before that work, so that datagrams are not delayed.
        self.waiting.datagrams |= core::mem::take(&mut self.waiting.work);
        self.waiting.datagrams |= self.is_late(woken);
        if self.waiting.errors {
            self.read_errors(woken, buffers);
        }
        // The first datagrams of a new member may wait in the socket, so learn of the member before reading them.
        self.follow_first_loop(woken);
        let now = if self.waiting.datagrams { self.read_datagrams(woken, buffers) } else { woken };
        if self.grouped.is_some() {
            self.learn_from_others(now, buffers);
        }
        if self.is_late(now) {
            // Run the timers before the calls of handles: the machine may have been suspended for an hour, and a key of
            // the replicated state that expired meanwhile must not be returned.
            self.tick(now, buffers);
        }
        self.take_commands(now, buffers);
        self.hand_over_if_told(now, buffers);
        self.leave_if_told(now, buffers);
        self.take_state_calls(now, buffers);
        let now = self.take_publications(now, buffers);
        self.read_again(now);
        self.tick(now, buffers);
        if self.keeper.is_some() {
            self.keep_snapshots(now, buffers);
        }
    }

    /// Takes the results of the thread that writes snapshots, and passes it the next part.
    fn keep_snapshots(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(keeper) = &mut self.keeper else { return };
        let has_result = keeper.take_results(now, &mut self.node);
        keeper.pass_part(now, &mut self.node);
        keeper.publish(&self.node);
        if has_result {
            self.take_output(now, buffers);
        }
    }

    /// Sends the datagrams that have waited because the kernel had no room. Once all of them are sent, lets the node
    /// write datagrams of every kind again.
    fn go_on_sending(&mut self, now: Instant, buffers: &mut Buffers) {
        let has_room = core::mem::take(&mut self.waiting.room) || self.backlog.again_at().is_some_and(|at| at <= now);
        self.backlog.give_back(&mut buffers.outbound);
        if self.backlog.full().is_none() || !has_room {
            return;
        }
        self.backlog.open();
        self.flush(now, buffers);
        if self.backlog.full().is_none() {
            self.node.set_congested(false);
            self.take_output(now, buffers);
        }
    }

    /// Counts as lost the datagrams that could not be sent before the node ended.
    pub(super) fn give_up_backlog(&mut self) {
        let lost = self.backlog.len() as u64;
        match self.backlog.full() {
            Some(Full::Socket) | None => self.io.lost_full += lost,
            Some(Full::Device) => self.io.lost_no_buffers += lost,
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
        }
    }

    /// Reads the datagrams that wait in the socket, up to a bound. Returns the time at which the last batch was read.
    fn read_datagrams(&mut self, mut now: Instant, buffers: &mut Buffers) -> Instant {
        for _ in 0..BATCHES_PER_ROUND {
            let received = buffers.inbound.receive(&self.port.socket, &mut self.calls, &mut self.io);
            // Read the clock after the socket. A datagram may ask this node to vote for a fence, and the vote binds the
            // node for a certain time from `now` on. If the process was paused, the datagram may have been sent after
            // the old `now`. The vote would then end too early.
            now = now.max(self.shared.now());
            while let Some((from, bytes)) = buffers.inbound.next(MAX_MAX_DATAGRAM, &mut self.io) {
                let taken = self.node.handle_input(now, Input::Datagram { from, bytes });
                debug_assert!(taken.is_ok(), "a datagram is dropped and counted, never refused");
                self.pass_on(from, bytes);
                self.take_output(now, buffers);
            }
            self.deliveries.wake_readers();
            match received {
                Received::More => {}
                Received::Drained => {
                    self.waiting.datagrams = false;
                    break;
                }
                Received::Error => self.waiting.errors = true,
            }
        }
        now
    }

    /// Reads up to [`ERRORS_PER_ROUND`] entries of the socket's error queue, and tells the node about them.
    fn read_errors(&mut self, now: Instant, buffers: &mut Buffers) {
        for _ in 0..ERRORS_PER_ROUND {
            match buffers.errors.next(&self.port.socket, &mut self.io) {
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
                    self.waiting.errors = false;
                    return;
                }
            }
        }
    }

    /// Carries out the commands of the handles.
    fn take_commands(&mut self, now: Instant, buffers: &mut Buffers) {
        // Take at most as many commands as fit into the queue. A command that comes later wakes the event loop again.
        for _ in 0..self.commands.capacity().unwrap_or(1) {
            let Ok(Command { request, reply }) = self.commands.try_recv() else { return };
            self.io.commands += 1;
            let done = self.carry_out(now, &request);
            self.take_output(now, buffers);
            // Drop the request before the answer leaves, so that the caller frees its memory, and not this thread.
            drop(request);
            // The channel has room for the only answer that it ever gets. So this fails only if the caller has stopped
            // waiting.
            let _ = reply.try_send(done);
        }
    }

    /// Carries out calls of handles that read or write replicated state, up to [`STATE_CALLS_PER_ROUND`].
    fn take_state_calls(&mut self, now: Instant, buffers: &mut Buffers) {
        for _ in 0..STATE_CALLS_PER_ROUND {
            // A handle that has written must not read that everything is stored.
            let publish = |node: &Node| self.keeper.iter().for_each(|keeper| keeper.publish(node));
            if !self.state.answer_one(now, &mut self.node, publish) {
                return;
            }
            self.io.commands += 1;
            self.take_output(now, buffers);
        }
        self.waiting.work |= self.state.is_called();
    }

    fn carry_out(&mut self, now: Instant, request: &Request) -> Result<(), CommandError> {
        let input = match request {
            Request::Join(seeds) => Input::Join(seeds),
            Request::Leave => Input::Leave,
            Request::Remove(id) => Input::Remove(*id),
            Request::RemoveZone(zone) => {
                let removed = self.node.remove_zone(now, zone);
                self.publish_members();
                return removed.map(drop).map_err(CommandError::Refused);
            }
            Request::Subscribe(topic, order) => Input::Subscribe { topic: *topic, order: *order },
            Request::Unsubscribe(topic) => Input::Unsubscribe { topic: *topic },
            Request::SetAddr(addr) => {
                let set = self.node.set_addr(now, *addr);
                debug_assert!(set.is_ok(), "the handle has checked it");
                self.shared.advertised.set(self.node.me().addr);
                return Ok(());
            }
            Request::SetTags(new) => {
                new.hand_to(&mut self.node, now);
                self.publish_members();
                return Ok(());
            }
            Request::SetVoters(new) => {
                new.hand_to(&mut self.node, now);
                self.shared.vitals.voters.store(&self.node);
                return Ok(());
            }
            Request::ForgetSilentSeeds => {
                self.node.forget_silent_seeds(now);
                return Ok(());
            }
            Request::ForgetSeeds(seeds) => {
                return self.node.forget_seeds(seeds).then_some(()).ok_or(CommandError::Refused(Refusal::NotJoined));
            }
            Request::SetCluster(cluster, also_accepted) => {
                self.node.set_cluster(now, *cluster, *also_accepted);
                return Ok(());
            }
            Request::SetSealing(sealing) => {
                let set = self.node.set_sealing(now, sealing.clone());
                debug_assert!(set, "the handle has checked it");
                self.shared.vitals.store_keys(&self.node);
                return Ok(());
            }
            Request::Reread(from) => {
                return if self.rereading.begin(*from) { Ok(()) } else { Err(CommandError::QueueFull) };
            }
        };
        self.node.handle_input(now, input).map_err(CommandError::Refused)
    }

    /// Hands up to [`PUBLICATIONS_PER_ROUND`] publications to the node, and then sends the resulting datagrams. Returns
    /// the time.
    fn take_publications(&mut self, now: Instant, buffers: &mut Buffers) -> Instant {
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
                if self.publications.is_empty() {
                    break;
                }
                self.follow_first_loop(now);
            }
            let Some((publication, reply)) = self.publications.next() else { break };
            let done = self.node.handle_input(now, Input::Publish(publication));
            self.io.rumors_taken += 1;
            self.io.rumors_refused += u64::from(done.is_err());
            if let Some(reply) = reply {
                answers.push((reply, done.map(|()| self.node.published().expect("it has just been published"))));
            }
        }
        self.waiting.work |= !self.publications.is_empty();
        self.take_output(now, buffers);
        self.deliveries.wake_readers();
        if !answers.is_empty() {
            // Send the rumors before the answers: an answer wakes its publisher up, which takes about as long as
            // sending a datagram.
            self.flush(now, buffers);
        }
        for (reply, id) in answers {
            // This fails only if the publisher has stopped waiting.
            let _ = reply.try_send(id);
        }
        now
    }

    /// Continues to repeat old rumors, if a reader has asked for them with `Handle::reread`.
    fn read_again(&mut self, now: Instant) {
        if self.rereading.is_under_way() {
            self.io.rumors_unread += self.rereading.go_on(now, &self.node, &mut self.deliveries);
            self.waiting.work |= self.rereading.is_under_way() && self.deliveries.may_reread();
        }
    }

    /// Takes the output of the node after an input: datagrams go into the outgoing batch, events into the queues.
    pub(super) fn take_output(&mut self, now: Instant, buffers: &mut Buffers) {
        // Measure the time to write datagrams only after the first input of each round, because reading the clock twice
        // after every input would cost too much.
        let began = (!self.encode_measured).then(|| self.shared.now());
        self.encode_measured = true;
        let written = self.write_datagrams(now, buffers);
        if let Some(began) = began.filter(|_| written > 0) {
            self.histograms.encode.record(self.shared.now().since(began) / written);
        }
        while let Some(notice) = self.next_notice() {
            // The reader of a notice about keys may ask the handle for them at once.
            self.shared.vitals.store_keys(&self.node);
            self.queue_notice(now, notice);
        }
        let Some(first) = self.node.poll_event() else { return };
        // Update the snapshot and the phase before queueing the event. The reader of an event must find the member in
        // the snapshot, and the reader of `Joined` may publish at once.
        self.publish_members();
        self.shared.vitals.store_phase(self.node.phase());
        self.queue_event(now, first);
        while let Some(event) = self.node.poll_event() {
            self.queue_event(now, event);
        }
    }

    /// Wakes the threads of the program that wait for rumors. Makes the node's file descriptor readable even if there
    /// were no rumors, because the round may have queued events or changes.
    fn wake_readers(&mut self) {
        self.deliveries.wake_readers();
        // The file descriptor belongs to the first event loop.
        self.grouped.as_deref().and_then(GroupedLoop::first).unwrap_or(&self.shared).signal.raise();
    }

    /// Lets the node write its datagrams straight into the outgoing batch. Returns the number written since the batch
    /// was last flushed.
    fn write_datagrams(&mut self, now: Instant, buffers: &mut Buffers) -> u32 {
        let mut written = 0;
        loop {
            let Some(buf) = buffers.outbound.next(self.max_datagram) else {
                self.flush(now, buffers);
                if !buffers.outbound.has_room() {
                    // The rest of the output stays in the node until the kernel takes some of this batch.
                    return written;
                }
                written = 0;
                continue;
            };
            self.limit_lead();
            let Some(transmit) = self.node.poll_transmit(now, buf) else { return written };
            buffers.outbound.push((transmit.to, self.port.family), transmit.len, &mut self.io);
            written += 1;
            if self.node.must_stay_whole() {
                self.send_whole(now, buffers);
                written = 0;
            }
        }
    }

    /// Sends the datagrams of the batch. The last one tests which length arrives in one piece, so it is sent by itself,
    /// with fragmentation forbidden. If the others cannot all be sent now, the last one is dropped.
    fn send_whole(&mut self, now: Instant, buffers: &mut Buffers) {
        let Some(last) = buffers.outbound.set_aside() else { return };
        self.flush(now, buffers);
        if buffers.outbound.take_back(last) {
            if self.port.forbid_fragments(true).is_ok() {
                self.flush(now, buffers);
            }
            // If the datagram is still in the batch, it could only leave in fragments. Then it would not show which
            // length arrives in one piece. So drop it; the node sends another one.
            buffers.outbound.drop_first();
        }
        // Ignore the result: a socket option that could be set can also be reset.
        let _ = self.port.forbid_fragments(false);
    }

    fn flush(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.backlog.again_at().is_some_and(|at| now < at) {
            return;
        }
        let flushed = buffers.outbound.flush(&self.port.socket, &mut self.calls, &mut self.io);
        self.waiting.errors |= flushed.errors;
        if let Some(full) = flushed.full {
            self.io.send_waits += u64::from(self.backlog.full().is_none());
            self.backlog.close(now, full);
            self.node.set_congested(true);
            if full == Full::Device && self.backlog.refuse(flushed.moved) {
                buffers.outbound.drop_first();
                self.io.lost_no_buffers += 1;
            }
        } else {
            self.backlog.note_all_sent();
            self.release_lead();
        }
    }

    /// Puts an event into the queue for its kind. Rumors and changes of keys have queues of their own.
    fn queue_event(&mut self, now: Instant, event: Event) {
        // The log has one notice for an unreachable zone, and no warning about each of its members.
        if !matches!(event, Event::Failed(member) if self.node.is_unreachable(member.id)) {
            self.traces.report_event(now, &event);
        }
        let lost = match event {
            Event::Rumor(rumor) => self.deliveries.rumor(&rumor, self.node.rumor(&rumor)),
            Event::RumorsLost { origin, boot, from, to } => {
                self.deliveries.marker(Marker::Lost { origin, boot, from, to })
            }
            Event::Changed(changed) => {
                self.io.changes_unread += self.state.tell(Change::Changed(changed));
                return;
            }
            Event::Conflict(conflict) => {
                self.io.changes_unread += self.state.tell(Change::Conflict(conflict));
                return;
            }
            Event::Resync { lost } => {
                // The lost events may have been of any kind, so each queue reports the loss.
                self.deliver(event);
                self.io.changes_unread += self.state.tell(Change::Resync { lost });
                self.deliveries.marker(Marker::Resync { lost })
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
            | Event::LeaveDone { .. }
            | Event::Diverged { .. } => return self.deliver(event),
        };
        self.io.rumors_unread += lost;
    }

    /// Puts an event into the queue. If the queue is full, the event is lost and counted. As soon as there is room, a
    /// marker with the number of lost events comes before the next event.
    fn deliver(&mut self, event: Event) {
        self.shared.departure.note(&event);
        let lost = if let Event::Resync { lost } = event { lost } else { 1 };
        if !self.report_lost_items() || self.events.try_send(event).is_err_and(|error| is_full(&error)) {
            self.events_lost += lost;
            self.io.events_lost += lost;
        }
    }

    /// Queues a marker with the number of lost events, if there were any. Returns `false` if the queue has no room for
    /// the marker yet.
    fn report_lost_items(&mut self) -> bool {
        if self.events_lost > 0 && self.events.try_send(Event::Resync { lost: self.events_lost }).is_ok() {
            self.events_lost = 0;
        }
        self.events_lost == 0
    }

    /// Ends a round: sends the rest of the batch, and stores the members and the state of the node where handles can
    /// read them. Returns the time.
    pub(super) fn finish_round(&mut self, began: Instant, buffers: &mut Buffers) -> Instant {
        self.flush(began, buffers);
        self.backlog.keep(&mut buffers.outbound);
        debug_assert!(
            self.backlog.len() == 0 || self.backlog.full().is_some(),
            "datagrams wait only while the kernel has no room"
        );
        self.report_lost_items();
        self.deliveries.report_lost_items();
        self.state.report_lost_items();
        self.publish_members();
        let now = self.shared.now();
        self.histograms.round.record(now.since(began));
        self.shared.vitals.store(now, &self.node, self.calls);
        self.shared.departure.note_handover(&self.node);
        self.tell_others();
        self.traces.report_sums(now, &self.node, &self.io);
        if self.shared.board.refresh.is_asked() {
            self.publish(now);
        }
        if self.shared.last_heard.refresh.is_asked() {
            self.shared.last_heard.publish(&self.node);
        }
        if self.shared.ranges.refresh.is_asked() {
            self.shared.ranges.publish(&self.node, &self.histograms);
        }
        self.wake_readers();
        now
    }

    /// Publishes all counters and histograms for the handles that asked for them.
    pub(super) fn publish(&mut self, now: Instant) {
        self.io.publications += 1;
        self.shared.board.publish(now, &self.node, &self.io, &self.histograms);
    }
}

/// Whether the queue was full. A disconnected queue has no reader left, so nothing is lost.
fn is_full(error: &TrySendError<Event>) -> bool {
    match error {
        TrySendError::Full(_) => true,
        TrySendError::Disconnected(_) => false,
    }
}
