//! Reports rumors as lost, or defers the report until their publisher has said which of them predate this node.
//!
//! Missing rumors cannot wait long for that answer (see the [module](super)): they block later rumors, which expire or are
//! evicted. But packet loss or a paused process can delay the answer indefinitely. So the rumors are given up on time,
//! and only the report waits. Its timeout counts requests, not time, so that a pause does not use it up.

use super::{BeforeJoin, answering_slot, is_predecessor, was_replaced};
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Events, Timer};
use crate::events::Event;
use crate::measure::Counters;
use crate::members::Members;
use crate::rumors::messages::rumor_start::StartRequest;
use crate::rumors::origins::{Origin, Origins, Start, Step};
use crate::types::Instant;

/// The maximum number of origins that one call of [`BeforeJoin::send_due_inquiries`] handles.
const INQUIRIES_AT_ONCE: usize = 64;

/// Reports that the rumors `from..=to` of an origin are lost. Leaves out those that may have been published before this
/// node became a member.
pub(in crate::rumors) fn report_lost(
    events: &mut Events,
    counters: &mut Counters,
    record: &Origin,
    from: u64,
    to: u64,
) {
    let from = from.max(record.maybe_before_join + 1);
    if from <= to {
        counters.rumors_lost = counters.rumors_lost.saturating_add(to - from + 1);
        events.emit(Event::RumorsLost { origin: record.id, boot: record.boot, from, to }, counters);
    }
}

/// Returns a random reachable member to which this node can send a [`StartRequest`].
fn random_witness(cx: &mut Context, members: &Members) -> Option<MemberSlot> {
    let mut drawn = [MemberSlot::NONE; 1];
    let answers = |slot| members.is_reachable(slot);
    (members.roster.sample_all(&mut cx.rng, &mut drawn, answers) > 0).then_some(drawn[0])
}

/// Gives up the missing rumors of an origin up to a sequence number. Reports each range as lost, unless `keep` takes it.
fn give_up(cx: &mut Context, record: &mut Origin, bits: &mut [u64], to: u64, mut keep: impl FnMut(u64, u64) -> bool) {
    let mut window = record.window;
    window.give_up(bits, to, |from, to| {
        let from = from.max(record.maybe_before_join + 1);
        if from <= to && !keep(from, to) {
            report_lost(&mut cx.events, &mut cx.counters, record, from, to);
        }
    });
    record.window = window;
}

impl BeforeJoin {
    /// Gives up the missing rumors of an origin up to a sequence number. Reports them as lost, now or later, unless an
    /// earlier instance of this node published them.
    pub fn lose_missing(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origins: &mut Origins,
        origin: OriginSlot,
        to: u64,
    ) {
        let (record, bits) = origins.with_bits(origin);
        if was_replaced(cx, members, record) {
            record.note_before_join(to);
        }
        // If the origin is down, it may come back, or another member may know the age of its rumors.
        let may_yet_answer = || answering_slot(cx, members, record).is_some() || !record.is_up(cx, members);
        let defers = record.start != Start::Known && may_yet_answer();
        give_up(cx, record, bits, to, |from, to| defers && self.deferred.add(origin, from, to));
        self.begin_inquiries(cx);
    }

    /// Keeps the rumors up to `to` from being reported as lost, if all rumors of their origin may predate the join.
    /// Returns `true` if it has given up those up to `end` for that. They are then reported only if the origin
    /// [comes up](Self::revoke_presumption).
    #[must_use]
    pub fn presume_old(
        &mut self,
        cx: &mut Context,
        members: &Members,
        origins: &mut Origins,
        Step { origin, end, to }: Step,
    ) -> bool {
        if !self.may_predate_join(cx, members, origins.get(origin)) {
            return false;
        }
        if is_predecessor(cx, origins.get(origin)) {
            origins.get_mut(origin).note_before_join(to);
            return false;
        }
        if self.presumed_old.is_full() {
            return false;
        }
        let (record, bits) = origins.with_bits(origin);
        let (instance, has_missing) = ((record.id, record.boot), end > record.window.complete());
        give_up(cx, record, bits, end, |from, to| self.presumed_old.add(instance, from, to));
        has_missing
    }

    /// Handles an origin that turns up after this node has adopted its end. The age of that end may have been a guess,
    /// so the rumors up to it are only presumed to be from before the join.
    pub fn doubt_end(&mut self, cx: &mut Context, members: &Members, record: &Origin, origin: OriginSlot) {
        let end = record.window.complete();
        if self.presumed_old.add((record.id, record.boot), 1, end) {
            self.revoke_presumption(cx, members, record, origin);
        } else if self.deferred.add(origin, 1, end) {
            self.begin_inquiries(cx);
        } else {
            report_lost(&mut cx.events, &mut cx.counters, record, 1, end);
        }
    }

    /// If an origin is up although its rumors were presumed to be from before the join, asks it which of them are.
    pub fn revoke_presumption(&mut self, cx: &mut Context, members: &Members, record: &Origin, origin: OriginSlot) {
        let instance = (record.id, record.boot);
        if !self.presumed_old.has(instance) || !record.is_up(cx, members) {
            return;
        }
        while let Some((from, to)) = self.presumed_old.take(instance).map(|run| run.into_inner()) {
            if !self.deferred.add(origin, from, to) {
                report_lost(&mut cx.events, &mut cx.counters, record, from, to);
            }
        }
        self.begin_inquiries(cx);
    }

    /// Schedules the first questions about deferred losses, unless questions are scheduled already.
    fn begin_inquiries(&mut self, cx: &mut Context) {
        if self.next_inquiries.is_none() && !self.deferred.is_empty() {
            self.next_inquiries = Some(cx.now());
            cx.arm_earlier(Timer::Rumors, cx.now());
        }
    }

    /// Whether a report about an origin is deferred. The origin must stay in the table until then.
    pub fn defers(&self, origin: OriginSlot) -> bool {
        self.deferred.has(origin)
    }

    /// Returns the time at which [`Self::send_due_inquiries`] has work.
    pub const fn next_inquiries(&self) -> Option<Instant> {
        self.next_inquiries
    }

    /// Asks again whether lost rumors predate this node's join, if a retry is due. Asks a random member in place of an
    /// origin that cannot answer, and every other time in place of one that has long been silent. Reports the losses
    /// once the retries are used up.
    pub fn send_due_inquiries(&mut self, cx: &mut Context, members: &Members, origins: &Origins) {
        if self.next_inquiries.is_none_or(|due| cx.now() < due) {
            return;
        }
        let mut index = 0;
        for _ in 0..INQUIRIES_AT_ONCE {
            let Some(inquiry) = self.deferred.inquiry(index) else { break };
            let origin = inquiry.origin();
            let slot = answering_slot(cx, members, origins.get(origin));
            if inquiry.is_over(slot.is_some()) {
                self.report_deferred(cx, origins.get(origin), origin);
                continue;
            }
            let asks_origin = slot.is_some() && inquiry.is_turn_of_origin();
            let receiver = if asks_origin { slot } else { random_witness(cx, members).or(slot) };
            let is_sent = receiver.is_some_and(|receiver| {
                let request = StartRequest { origin, receiver, supplied_after: None };
                cx.has_budget() && cx.try_push(members.table.outgoing(receiver, request.into()))
            });
            inquiry.note_retry(slot.is_some(), is_sent);
            index += 1;
        }
        self.next_inquiries = (!self.deferred.is_empty()).then(|| cx.now() + members.settle_time());
    }

    /// Reports the deferred losses of an origin, except for the rumors that have turned out to be from before the join.
    pub fn report_deferred(&mut self, cx: &mut Context, record: &Origin, origin: OriginSlot) {
        self.deferred
            .take(origin, |run| report_lost(&mut cx.events, &mut cx.counters, record, *run.start(), *run.end()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::Me;
    use crate::members::tests::{Fixture, at, id};
    use crate::rumors::origins::SequenceWindow;
    use crate::types::{Phase, Rng};

    #[test]
    fn no_doubtful_end_is_dropped_for_lack_of_room() {
        let fx = Fixture::new(Phase::Joined, 0);
        let (params, me) = ((*fx.cx.params).clone(), Me { counter: 0, ..*fx.cx.me });
        let (mut cx, _, access) = Context::new(params, me, Rng::from_seed(1), (1, 2));
        let members = Members::new(&cx, access, 0, (1, 2));
        let (mut before_join, mut origins) = (BeforeJoin::new(4), Origins::new(400, 64));
        for n in 1..400 {
            let slot = origins.add(id(n), 1, SequenceWindow::starting_after(3), at(0)).expect("room");
            let lost = cx.counters.rumors_lost;
            before_join.doubt_end(&mut cx, &members, origins.get(slot), slot);
            let is_kept = before_join.presumed_old.has((id(n), 1)) || before_join.defers(slot);
            assert_eq!(cx.counters.rumors_lost - lost, if is_kept { 0 } else { 3 }, "origin {n}");
        }
        assert!(cx.counters.rumors_lost > 0);
    }
}
