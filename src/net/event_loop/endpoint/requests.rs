//! Carries out the requests of handles: commands, calls about keys, publications, and leaving the cluster.

use super::Endpoint;
use super::datagrams::WRITTEN_PER_INPUT;
use crate::net::channels::calls::{Call, Turn};
use crate::net::event_loop::long_rounds::Job;
use crate::net::socket::buffers::Buffers;
use crate::node::Input;
use crate::types::{Instant, Phase, RumorId, Span};
use crate::wire::Batch;

/// The highest number of commands that a node carries out in one round of the event loop.
const COMMANDS_PER_ROUND: usize = 16;
/// The highest number of batches that a node publishes in one round of the event loop.
const BATCHES_PER_ROUND: usize = 256;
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
            if self.carry_out(now, &call, buffers) {
                self.series.note_call(self.laps.ended);
            } else {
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
        let Self { node, shared, rereading, deliveries, workers, .. } = self;
        let is_done = call.run(&mut Turn { now, node, shared, rereading, deliveries, workers });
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

    /// Takes the rumors and the additions of the workers.
    pub(super) fn take_from_workers(&mut self, now: Instant, buffers: &mut Buffers) {
        if self.workers.take_some(now, &mut self.node) {
            self.take_output(now, buffers);
            self.end_lap(Job::Calls);
        }
        self.report_refused_additions(now);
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
        while !self.node.is_listing_after_leave() && self.questions.report_events(now, &mut self.node, &mut self.views)
        {
            self.take_output(now, buffers);
        }
        self.pending.work |= self.node.is_listing_after_leave();
        self.questions.report_room(&self.node);
    }

    /// Hands up to [`BATCHES_PER_ROUND`] batches to the node, and then sends the resulting datagrams. Returns
    /// the time.
    pub(super) fn take_publications(&mut self, now: Instant, buffers: &mut Buffers) -> Instant {
        if self.has_output_left && !self.node.has_bulk_to_send() {
            // Backpressure: the datagrams for the last publications come first, unless they are bulk.
            self.pending.work = true;
            return now;
        }
        if !self.publications.begin() {
            return now;
        }
        // Read the clock again: the age of a rumor counts from its publication, not from when the event loop woke up.
        let now = now.max(self.shared.now());
        if self.deliveries.wants_own() {
            self.views.precede_arrival(&mut self.node);
        }
        let before = self.publications.published();
        self.sent_at_refusal = None;
        // In other phases, the publications wait for a join, or count as unsent.
        for _ in 0..if self.node.phase() == Phase::Joined { BATCHES_PER_ROUND } else { 0 } {
            let sequence = self.publications.published() + 1;
            let Some((class, contents)) = self.publications.first().filter(|_| self.deliveries.takes_own()) else {
                break;
            };
            if self.node.publish_batch(now, class, contents).is_err() {
                self.sent_at_refusal = Some(self.node.counters().datagrams_sent);
                break;
            }
            let id = RumorId { origin: self.shared.fixed.id, boot: self.shared.fixed.boot.tag(), sequence };
            self.deliveries.put_own(now, &self.node, &Batch { id, class, age_us: 0, hops: 0, asks: false, contents });
            let (count, len, topic) = (contents.count, contents.bytes.len(), contents.last_topic());
            self.publications.remove_first(count, len, topic);
            self.may_write += WRITTEN_PER_INPUT;
        }
        self.io.rumors_taken += self.publications.published() - before;
        self.offer_room(now);
        self.take_output(now, buffers);
        self.deliveries.wake_readers();
        self.flush(now, buffers);
        self.end_lap(Job::Publishing);
        now
    }

    /// Tells the publishers of which classes the node takes more.
    pub(super) fn offer_room(&mut self, now: Instant) {
        self.publications.offer_room(now, |class| self.node.is_full_of(class), self.node.released_rumors());
    }

    /// Makes the node check that another member holds its keys and rumors, if a handle has asked for that.
    pub(crate) fn hand_over_if_told(&mut self, now: Instant, buffers: &mut Buffers) {
        let departure = &self.shared.departure;
        if departure.wants_handover() && self.workers.flush(departure.is_last_handover()) {
            // The handover includes the rumors that were queued before it was requested.
            let within = self.shared.departure.start_handover();
            self.waiting_handover = Some((self.publications.end(), within));
        }
        let Some((end, within)) = self.waiting_handover else { return };
        let now = self.take_publications(now, buffers);
        // Otherwise another round follows, or a thread that is filling a slot wakes the event loop.
        if self.has_published(end) && !self.node.is_amid_write() {
            self.waiting_handover = None;
            if self.shared.departure.is_last_handover() {
                self.node.end_writes();
            }
            self.node.hand_over(now, within);
            self.take_output(now, buffers);
            self.end_lap(Job::Calls);
        }
    }

    /// Whether the node has accepted the publications up to this sequence number, or is no member and takes none.
    pub(super) fn has_published(&self, sequence: u64) -> bool {
        self.publications.published() >= sequence || self.node.phase() != Phase::Joined
    }

    /// Whether the node may now take a publication that it could not take before.
    pub(super) fn may_publish_again(&self) -> bool {
        let has_sent = |sent| sent != self.node.counters().datagrams_sent;
        let is_waiting = !self.publications.is_empty() && self.deliveries.takes_own();
        self.node.phase() == Phase::Joined && is_waiting && self.sent_at_refusal.is_none_or(has_sent)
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
                self.workers.close(now, &mut self.node);
                let left = self.node.handle_input(now, Input::LeaveAtOnce);
                debug_assert!(left.is_ok(), "only a node that is leaving or has left refuses this");
                self.take_output(now, buffers);
            }
            Phase::Leaving | Phase::Left => {}
        }
    }

    /// Whether the event loop has to remove the node. This is the case if a handle has stopped the node. It is also the
    /// case if a handle has told the node to leave and then to end, and the node has left, and if its memory has failed
    /// or was restored.
    pub(crate) fn is_over(&self) -> bool {
        if self.node.is_copy {
            self.shared.note_copy();
        }
        if self.node.has_stopped_after_damage() || self.node.is_copy {
            // That also ends the loops for rumors.
            self.shared.stop();
        }
        let departs = self.shared.departure.is_requested();
        let has_left = self.node.phase() == Phase::Left && !self.node.is_closing();
        // A rumor that was queued before the stop gets one round.
        self.shared.is_stopping() && (self.has_seen_stop || self.publications.is_empty())
            || departs && has_left && !self.node.is_listing_after_leave()
    }
}

/// A call continues a series if it ends within this time after the previous one.
const PAUSE_MAX: Span = Span::micros(150);
/// The time for which the event loop waits for the next call without sleeping.
const AWAKE_FOR: Span = Span::micros(30);
/// The longest time for which a series holds back the changes for views.
const VIEWS_EVERY: Span = Span::millis(1);

/// Recognizes a *series*: calls about keys that follow each other closely, as from a loop in the program.
///
/// Waking a thread takes far longer than a write. So the event loop stays awake for the next call of a series, and passes
/// the writes to the thread that builds views only now and then.
#[derive(Debug, Default)]
pub(crate) struct Series {
    last_call_at: Instant,
    /// The time up to which the event loop stays awake.
    pub awake_until: Instant,
    /// The time since which changes are held back.
    holds_since: Option<Instant>,
}

impl Series {
    fn note_call(&mut self, now: Instant) {
        if now.since(core::mem::replace(&mut self.last_call_at, now)) < PAUSE_MAX {
            self.awake_until = now + AWAKE_FOR;
        }
    }

    /// Decides whether the changes for views wait. `is_asked` says that a thread waits for a view.
    pub(super) fn holds_views(&mut self, now: Instant, is_asked: bool) -> bool {
        let since = self.holds_since.unwrap_or(now);
        let holds = !is_asked && now < self.awake_until && now.since(since) < VIEWS_EVERY;
        self.holds_since = holds.then_some(since);
        holds
    }

    /// Returns the time at which changes that are held back must be passed on.
    pub(super) fn due(&self) -> Option<Instant> {
        self.holds_since.map(|_| self.awake_until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_series_holds_views_back_and_not_for_long() {
        let (mut series, at) = (Series::default(), |micros| Instant::ZERO + Span::secs(1) + Span::micros(micros));
        let mut call = |micros, is_asked| {
            series.note_call(at(micros));
            (series.holds_views(at(micros), is_asked), series.due())
        };
        assert_eq!([0, 200].map(|micros| call(micros, false)), [(false, None); 2], "these are single calls");
        assert_eq!(call(210, false), (true, Some(at(240))));
        assert_eq!(call(220, true), (false, None), "a reader waits");
        let passed: Vec<u64> = (3..30).map(|nth| 100 * nth).filter(|micros| !call(*micros, false).0).collect();
        assert_eq!(passed, [1_300, 2_400]);
    }
}
