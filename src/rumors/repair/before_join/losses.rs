//! Reports rumors as lost, or defers the report until their publisher has said which of them predate this node.
//!
//! Missing rumors cannot wait long for that answer (see the [module](super)): they block later rumors, which expire or are
//! evicted. But packet loss or a paused process can delay the answer indefinitely. So the rumors are given up on time,
//! and only the report waits. Its timeout counts requests, not time, so that a pause does not use it up.

use super::{BeforeJoin, answering_slot};
use crate::bounded::OriginSlot;
use crate::context::{Context, Events, Timer};
use crate::events::Event;
use crate::measure::Counters;
use crate::members::Members;
use crate::rumors::messages::rumor_start::StartRequest;
use crate::rumors::origins::{Instance, Origin, Origins, Start};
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
        emit_lost(events, counters, (record.id, record.boot), from, to);
    }
}

/// Reports that the rumors `from..=to` of an origin are lost.
pub(in crate::rumors) fn emit_lost(
    events: &mut Events,
    counters: &mut Counters,
    (origin, boot): Instance,
    from: u64,
    to: u64,
) {
    counters.rumors_lost = counters.rumors_lost.saturating_add(to - from + 1);
    events.emit(Event::RumorsLost { origin, boot, from, to }, counters);
}

impl BeforeJoin {
    /// Gives up the missing rumors of an origin up to a sequence number. Reports them as lost, now or later.
    pub fn lose_missing(&mut self, cx: &mut Context, origins: &mut Origins, origin: OriginSlot, to: u64) {
        let (record, bits) = origins.with_bits(origin);
        let mut window = record.window;
        window.give_up(bits, to, |from, to| {
            let from = from.max(record.maybe_before_join + 1);
            // An origin that is down may come back, or its end may show that the rumors are old.
            if from <= to && (record.start == Start::Known || !self.deferred.add(origin, from, to)) {
                report_lost(&mut cx.events, &mut cx.counters, record, from, to);
            }
        });
        record.window = window;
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

    /// Asks the origins again whether lost rumors predate this node's join, if a retry is due. Reports the losses once the
    /// retries are used up.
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
            let is_sent = slot.is_some_and(|receiver| {
                let request = StartRequest { origin, receiver };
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
