//! Reports rumors as lost, or defers the report until their publisher has said which of them predate this node.
//!
//! Missing rumors cannot wait long for that answer (see `before_join`): they block later rumors, which expire or are
//! evicted. But packet loss or a paused process can delay the answer indefinitely. So the rumors are given up on time,
//! and only the report waits. Its timeout counts requests, not time, so that a pause does not use it up.

use super::before_join::ANSWERS_VERSION;
use crate::bounded::{MemberSlot, OriginSlot};
use crate::context::{Context, Events, Timer};
use crate::events::Event;
use crate::measure::Counters;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::messages::rumor_start::StartRequest;
use crate::rumors::origins::{Origin, Start};

/// How often a node asks whether lost rumors predate its join, once in each [`Members::settle_time`]. If no answer
/// comes, it reports them as lost.
const QUESTIONS_MAX: u8 = u8::MAX;
/// After this many requests without an answer of the origin, other members are asked too.
const QUESTIONS_TO_ORIGIN_ALONE: u8 = 8;
/// Lost rumors that may predate the join are reported after this many successive failures to ask their origin.
const ABSENCES_MAX: u8 = 8;
/// The maximum number of origins that one call of [`Rumors::send_due_inquiries`] handles.
const INQUIRIES_AT_ONCE: usize = 64;

/// Reports that the rumors `from..=to` of an origin are lost. Leaves out those that may have been published before this
/// node became a member.
pub(in crate::rumors) fn report_lost(
    events: &mut Events,
    counters: &mut Counters,
    record: &Origin,
    (from, to): (u64, u64),
) {
    let from = from.max(record.maybe_before_join + 1);
    if from <= to {
        counters.rumors_lost += to - from + 1;
        events.emit(Event::RumorsLost { origin: record.id, boot: record.boot, from, to }, counters);
    }
}

/// Returns a random reachable member whose protocol version answers a [`StartRequest`].
fn random_witness(cx: &mut Context, members: &Members) -> Option<MemberSlot> {
    let mut drawn = [MemberSlot::NONE; 1];
    let answers = |slot| members.table.get(slot).protocol.1 >= ANSWERS_VERSION && members.is_reachable(slot);
    (members.roster.sample_all(&mut cx.rng, &mut drawn, answers) > 0).then_some(drawn[0])
}

impl Rumors {
    /// Gives up the missing rumors of an origin up to a sequence number. Reports them as lost, now or later.
    pub(in crate::rumors) fn lose_missing(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot, to: u64) {
        self.note_if_replaced(cx, members, origin, to);
        let record = self.origins.get(origin);
        let defers = record.start != Start::Known && self.may_yet_answer(cx, members, record);
        let (record, bits) = self.origins.with_bits(origin);
        let mut window = record.window;
        window.give_up(bits, to, |from, to| {
            let from = from.max(record.maybe_before_join + 1);
            if from <= to && !(defers && self.deferred.add(origin, from, to)) {
                report_lost(&mut cx.events, &mut cx.counters, record, (from, to));
            }
        });
        record.window = window;
        self.skipped_at = cx.now();
        self.begin_inquiries(cx);
    }

    /// Gives up the missing rumors of an origin up to a sequence number, and reports them only if the origin
    /// [comes up](Self::revoke_presumption).
    pub(super) fn presume_old(&mut self, cx: &mut Context, origin: OriginSlot, to: u64) {
        let (record, bits) = self.origins.with_bits(origin);
        let (mut window, before) = (record.window, record.window.complete());
        if to <= before {
            return;
        }
        window.give_up(bits, to, |from, to| {
            let from = from.max(record.maybe_before_join + 1);
            if from <= to && !self.presumed_old.add((record.id, record.boot), from, to) {
                report_lost(&mut cx.events, &mut cx.counters, record, (from, to));
            }
        });
        (record.window, record.supplied_after) = (window, record.supplied_after.max(to));
        self.skipped_at = cx.now();
        if record.held > 0 {
            self.deliver_held(cx, origin, before, window.complete());
        }
    }

    /// If an origin is up although its rumors were presumed to be from before the join, asks it which of them are.
    pub(super) fn revoke_presumption(&mut self, cx: &mut Context, members: &Members, origin: OriginSlot) {
        let record = self.origins.get(origin);
        let instance = (record.id, record.boot);
        if !self.presumed_old.has(instance) || !self.is_up(cx, members, record) {
            return;
        }
        while let Some((from, to)) = self.presumed_old.take(instance).map(|run| run.into_inner()) {
            if !self.deferred.add(origin, from, to) {
                report_lost(&mut cx.events, &mut cx.counters, record, (from, to));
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

    /// Whether a [`StartRequest`] about an origin may still be answered. If the origin is down, it may come back, or
    /// another member may know the age of its rumors.
    fn may_yet_answer(&self, cx: &Context, members: &Members, record: &Origin) -> bool {
        self.answering_slot(cx, members, record).is_some() || !self.is_up(cx, members, record)
    }

    /// Asks again whether lost rumors predate this node's join, if a retry is due. Asks a random member in place of an
    /// origin that cannot answer, and every other time in place of one that has long been silent. Reports the losses
    /// once the retries are used up.
    pub(super) fn send_due_inquiries(&mut self, cx: &mut Context, members: &Members) {
        if self.next_inquiries.is_none_or(|due| cx.now() < due) {
            return;
        }
        let mut index = 0;
        for _ in 0..INQUIRIES_AT_ONCE {
            let Some(origin) = self.deferred.inquiry(index).map(|inquiry| inquiry.origin) else { break };
            let slot = self.answering_slot(cx, members, self.origins.get(origin));
            let Some(inquiry) = self.deferred.inquiry(index) else { break };
            if inquiry.questions == QUESTIONS_MAX || slot.is_none() && inquiry.absences == ABSENCES_MAX {
                self.report_deferred(cx, origin);
                continue;
            }
            let is_turn_of_origin = inquiry.questions < QUESTIONS_TO_ORIGIN_ALONE || inquiry.questions % 2 == 0;
            let is_sent =
                slot.filter(|_| is_turn_of_origin).or_else(|| random_witness(cx, members)).or(slot).is_some_and(
                    |receiver| {
                        let request = StartRequest { origin, receiver, supplied_after: None };
                        cx.has_budget() && cx.try_push(members.outgoing(receiver, request.into()))
                    },
                );
            if slot.is_some() {
                (inquiry.questions, inquiry.absences) = (inquiry.questions + u8::from(is_sent), 0);
            } else {
                inquiry.absences += 1;
            }
            index += 1;
        }
        self.next_inquiries = (!self.deferred.is_empty()).then(|| cx.now() + members.settle_time());
    }

    /// Reports the deferred losses of an origin, except for the rumors that have turned out to be from before the join.
    pub(super) fn report_deferred(&mut self, cx: &mut Context, origin: OriginSlot) {
        let record = self.origins.get(origin);
        self.deferred.take(origin, |run| report_lost(&mut cx.events, &mut cx.counters, record, run.into_inner()));
    }
}
