//! Reports rumors as lost, or defers the report until their publisher has said which of them predate this node.
//!
//! Missing rumors cannot wait long for that answer (see the [module](super)): they block later rumors, which expire or are
//! evicted. But packet loss or a paused process can delay the answer indefinitely. So the rumors are given up on time,
//! and only the report waits. Its timeout counts requests, not time, so that a pause does not use it up.

use core::ops::RangeInclusive;

use super::{BeforeJoin, answering_slot};
use crate::bounded::OriginSlot;
use crate::context::deliveries::Due;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::rumors::messages::rumor_start::StartRequest;
use crate::rumors::origins::{Instance, Origin, Origins, Start};
use crate::types::Instant;

/// The maximum number of origins that one call of [`BeforeJoin::send_due_inquiries`] handles.
const INQUIRIES_AT_ONCE: usize = 64;

/// Reports that the rumors `from..=to` of an origin are lost. Leaves out those that may have been published before this
/// node became a member.
pub(crate) fn report_lost(cx: &mut Context, record: &Origin, from: u64, to: u64) {
    let from = from.max(record.maybe_before_join + 1);
    if from <= to {
        emit_lost(cx, (record.id, record.boot), from, to);
    }
}

/// Reports that the rumors `from..=to` of an origin are lost.
pub(crate) fn emit_lost(cx: &mut Context, (origin, boot): Instance, from: u64, to: u64) {
    cx.counters.rumors_lost = cx.counters.rumors_lost.saturating_add(to - from + 1);
    cx.deliveries.push(cx.now(), Due::Lost { origin, boot, from, to });
}

impl BeforeJoin {
    /// Gives up the missing rumors of an origin up to a sequence number. Reports them as lost, now or later.
    pub fn lose_missing(&mut self, cx: &mut Context, origins: &mut Origins, origin: OriginSlot, to: u64) {
        let (record, bits) = origins.with_bits(origin);
        let mut window = record.window;
        window.give_up(bits, to, |from, to| {
            let from = from.max(record.maybe_before_join + 1);
            // An origin that is down may come back, or its end may show that the rumors are old.
            let is_deferred = from <= to && record.start != Start::Known && self.deferred.add(origin, from, to);
            if !is_deferred {
                report_lost(cx, record, from, to);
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
        self.deferred.take(origin, |run| report_lost(cx, record, *run.start(), *run.end()));
    }
}

/// The maximum number of origins whose reports are deferred at the same time.
const ORIGINS_MAX: usize = 256;
/// The number of ranges of lost rumors that can wait for their report, beyond one range for each origin.
const SPARE_RUNS: usize = 64;
/// How often a node asks whether lost rumors predate its join, once in each settle time. If no answer
/// comes, it reports them as lost.
const QUESTIONS_MAX: u8 = u8::MAX;
/// Lost rumors that may predate the join are reported after this many successive failures to ask their origin.
const ABSENCES_MAX: u8 = 8;

/// A range of sequence numbers of one origin that were given up.
#[derive(Clone, Copy, Debug)]
struct Run {
    /// The slot of the origin.
    origin: OriginSlot,
    from: u64,
    to: u64,
}

/// The retry state for asking one origin which of its rumors were published before this node joined.
#[derive(Clone, Copy, Debug)]
pub struct Inquiry {
    /// The slot of the origin.
    origin: OriginSlot,
    /// How often the origin has been asked.
    questions: u8,
    /// The number of these questions that an answer has followed.
    answered: u8,
    /// The number of successive retries at which the origin was down.
    absences: u8,
}

impl Inquiry {
    pub const fn origin(&self) -> OriginSlot {
        self.origin
    }

    /// Whether the retries are used up. `can_answer` is set if the origin is up.
    pub const fn is_over(&self, can_answer: bool) -> bool {
        self.questions == QUESTIONS_MAX || !can_answer && self.absences == ABSENCES_MAX
    }

    /// Counts a retry. While the origin can answer, only a request that was sent counts.
    pub fn note_retry(&mut self, can_answer: bool, is_sent: bool) {
        debug_assert!(!self.is_over(can_answer), "the counts cannot overflow");
        if can_answer {
            (self.questions, self.absences) = (self.questions + u8::from(is_sent), 0);
        } else {
            self.absences += 1;
        }
    }
}

/// The lost rumors that are not reported yet, because they may have been published before this node joined.
#[derive(Debug)]
pub struct DeferredLosses {
    /// The ranges of lost rumors, in the order in which they were given up.
    runs: Vec<Run>,
    /// The retry state of each origin that has a range in `runs`.
    inquiries: Vec<Inquiry>,
}

const fn inquiries_for(origins: usize) -> usize {
    if origins < ORIGINS_MAX { origins } else { ORIGINS_MAX }
}

impl DeferredLosses {
    /// Creates an empty list for a table of `origins` origins.
    #[must_use]
    pub fn new(origins: usize) -> Self {
        let origins = inquiries_for(origins);
        Self { runs: Vec::with_capacity(origins + SPARE_RUNS), inquiries: Vec::with_capacity(origins) }
    }

    /// Returns the number of bytes that [`DeferredLosses::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(origins: usize) -> usize {
        let origins = inquiries_for(origins);
        (origins + SPARE_RUNS) * size_of::<Run>() + origins * size_of::<Inquiry>()
    }

    /// Whether no report is deferred.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Whether a report about the origin at this slot is deferred.
    #[must_use]
    pub fn has(&self, origin: OriginSlot) -> bool {
        self.inquiries.iter().any(|inquiry| inquiry.origin == origin)
    }

    /// Returns how often this node has asked about the origin at this slot without an answer.
    #[must_use]
    pub fn unanswered(&self, origin: OriginSlot) -> u8 {
        let inquiry = self.inquiries.iter().find(|inquiry| inquiry.origin == origin);
        inquiry.map_or(0, |inquiry| inquiry.questions - inquiry.answered)
    }

    /// Notes an answer after which the inquiry goes on. Returns `false` if no report about the origin is deferred.
    #[must_use]
    pub fn ask_again(&mut self, origin: OriginSlot) -> bool {
        let inquiry = self.inquiries.iter_mut().find(|inquiry| inquiry.origin == origin);
        inquiry.map(|inquiry| inquiry.answered = inquiry.questions).is_some()
    }

    /// Adds the rumors `from..=to` of an origin. Returns `false` if there is no room.
    #[must_use]
    pub fn add(&mut self, origin: OriginSlot, from: u64, to: u64) -> bool {
        let last = self.runs.iter_mut().rev().find(|run| run.origin == origin);
        let is_first = last.is_none();
        if let Some(run) = last.filter(|run| run.to + 1 == from) {
            run.to = to;
            return true;
        }
        let has_too_many_origins = is_first && self.inquiries.len() == self.inquiries.capacity();
        if self.runs.len() == self.runs.capacity() || has_too_many_origins {
            return false;
        }
        if is_first {
            self.inquiries.push(Inquiry { origin, questions: 0, answered: 0, absences: 0 });
        }
        self.runs.push(Run { origin, from, to });
        true
    }

    /// Returns the retry state of the `index`th origin with unreported losses. The oldest has the index 0.
    pub fn inquiry(&mut self, index: usize) -> Option<&mut Inquiry> {
        self.inquiries.get_mut(index)
    }

    /// Removes all unreported losses of an origin, and passes each range of sequence numbers to `report`.
    pub fn take(&mut self, origin: OriginSlot, mut report: impl FnMut(RangeInclusive<u64>)) {
        self.inquiries.retain(|inquiry| inquiry.origin != origin);
        self.runs.retain(|run| {
            if run.origin == origin {
                report(run.from..=run.to);
            }
            run.origin != origin
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inquiry_ends_after_many_requests_or_few_absences() {
        let (sent, unsent, absent) = ((true, true), (true, false), (false, true));
        for (retries, is_over, reason) in [
            (&[(254, sent), (300, unsent)][..], false, "a request that was not sent does not count"),
            (&[(255, sent)], true, "all requests are used up"),
            (&[(7, absent), (1, unsent), (7, absent)], false, "only successive absences count"),
            (&[(8, absent)], true, "the origin stays away"),
        ] {
            let mut inquiry = Inquiry { origin: OriginSlot::new(0), questions: 0, answered: 0, absences: 0 };
            for &(times, (can_answer, is_sent)) in retries {
                (0..times).for_each(|_| inquiry.note_retry(can_answer, is_sent));
            }
            assert_eq!(inquiry.is_over(false), is_over, "{reason}");
        }
    }

    #[test]
    fn adjacent_runs_merge_and_a_full_list_refuses_others() {
        let mut deferred = DeferredLosses::new(2);
        assert!(
            deferred.add(OriginSlot::new(0), 1, 2)
                && deferred.add(OriginSlot::new(1), 3, 3)
                && deferred.add(OriginSlot::new(0), 3, 4)
                && deferred.add(OriginSlot::new(0), 6, 6)
        );
        let further = (3..).take_while(|n| deferred.add(OriginSlot::new(1), 2 * n, 2 * n)).count();
        assert_eq!(3 + further, 2 + SPARE_RUNS);
        assert!(deferred.add(OriginSlot::new(0), 7, 9), "a longer run needs no room");
        let mut taken = Vec::new();
        deferred.take(OriginSlot::new(0), |run| taken.push(run));
        assert_eq!(taken, [1..=4, 6..=9]);
        assert_eq!((deferred.has(OriginSlot::new(0)), deferred.has(OriginSlot::new(1))), (false, true));
    }
}
