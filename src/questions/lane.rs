//! The tables of one *lane*. A node has two lanes, which share no room: one for the topics of the program, and one for
//! those that begin with `bruit.`.

use arrayvec::ArrayString;

use super::buffer::{Buffer, Extent};
use super::exchange::{Exchange, Peer, Step};
use super::messages::question_status::{RawStatus, Status};
use super::selection::Selection;
use crate::bounded::{Deadlines, Lists, NONE, Ranking, Ring, SetQueue, SlotSet};
use crate::config::QuestionLimits;
use crate::context::Context;
use crate::members::Members;
use crate::types::{Instant, Name, Span, Topic};

/// A number of an exchange or a question has its index in this many low bits, then a bit for the lane, then a serial
/// number.
const INDEX_BITS: u32 = 25;
/// The greatest number of payloads that arrive at once, besides those of the questions that the node answers.
const ARRIVING_MAX: u32 = 256;

const QUEUES: u8 = 3;

/// Returns the lane to which a number belongs.
pub(super) const fn lane_of(number: u64) -> usize {
    (number >> INDEX_BITS & 1) as usize
}

/// Returns the index in its table that a number contains.
pub(super) const fn index_of(number: u64) -> u32 {
    (number & ((1 << INDEX_BITS) - 1)) as u32
}

/// Everything outside of a lane that it works with.
pub(super) struct Env<'a> {
    pub cx: &'a mut Context,
    pub members: &'a Members,
    /// The statuses that are sent once, in response to a section. The other side repeats the section if one is lost.
    pub statuses: &'a mut Ring<(Peer, RawStatus)>,
}

impl Env<'_> {
    /// Queues a status for the record `to` at a peer.
    pub(super) fn respond(&mut self, peer: Peer, to: u64, from: u64, status: Status) {
        let is_queued = self.statuses.push((peer, RawStatus::new(to, from, status)));
        self.cx.refused.question_statuses_dropped += u64::from(!is_queued);
    }

    /// Returns the name of a peer, or its id as text if the member table has forgotten it.
    pub(super) fn name(&self, peer: Peer) -> Name {
        let listed = self.members.table.find(peer.id).and_then(|slot| Name::accepted(self.members.table.name(slot)));
        listed.or_else(|| id_as_name(peer)).unwrap_or(self.cx.me.name)
    }
}

/// Returns the id of a peer in hexadecimal digits.
fn id_as_name(peer: Peer) -> Option<Name> {
    use core::fmt::Write as _;
    let mut text = ArrayString::<16>::new();
    write!(text, "{:016x}", peer.id.as_u64()).ok()?;
    Name::new(&text)
}

/// A question of this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct OwnQuestion {
    pub number: u64,
    pub terms: Terms,
    pub payload: Extent,
    /// The first and the last of its exchanges, which are linked as siblings.
    pub ends: (u32, u32),
    /// The first exchange that is `Unsent`.
    pub unsent: u32,
    /// The number of exchanges that may still need the payload, plus one while there are `unlisted` members.
    pub undelivered: u32,
    /// The number of exchanges whose outcome the program has not got.
    pub open: u32,
    /// The number of free records that wait for its next members.
    pub reserved: u32,
    /// The members that have no exchange yet.
    pub unlisted: Option<Selection>,
    /// The time before a repeat to a member of this zone whose round-trip time is not known.
    pub near_wait: Option<Span>,
    /// Whether the deadline has come.
    pub is_over: bool,
    /// The first exchange that has not been ended since then.
    pub unended: u32,
    /// Whether the program has cancelled it. It stays until all its exchanges are freed.
    pub is_cancelled: bool,
}

impl OwnQuestion {
    /// Returns the number of outcomes that the program has not got.
    pub(super) fn remaining(&self) -> u32 {
        self.open + self.unlisted.map_or(0, |selection| selection.count())
    }
}

/// The properties of a question that both sides know.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub topic: Topic,
    pub deadline: Instant,
    pub is_message: bool,
}

/// A topic that this node answers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answered {
    pub topic: Topic,
    /// The number of questions that the program can handle at once, if it has told that.
    pub at_once: Option<u16>,
}

/// The queues in which an exchange can wait. It leaves its queue when it enters another step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    Send,
    Report,
    /// Its payload waits for room.
    Room,
}

/// The questions of one lane that this node asks and answers.
#[derive(Debug)]
pub(super) struct Lane {
    pub limits: QuestionLimits,
    /// The last number that was given out, without its index.
    serial: u64,
    /// The topics that this node answers, in ascending order.
    pub topics: Vec<Answered>,
    /// The first `limits.handled` records are the answerer's, the others the asker's. Like the next two tables, this
    /// one is reserved at the start and filled as needed.
    pub exchanges: Vec<Exchange>,
    /// The greatest number of records.
    records: u32,
    /// The terms of the answerer's records.
    pub terms: Vec<Terms>,
    pub admitted: Admitted,
    pub questions: Vec<Option<OwnQuestion>>,
    /// The free slots of `questions`.
    pub free_questions: SlotSet,
    /// The questions that have not been ended in whole, and are not cancelled.
    pub unended: SlotSet,
    /// The first of the asker's free records.
    pub first_free: u32,
    /// The number of the asker's records that are free or were never used, and are not reserved.
    pub spare: u32,
    /// The number of records that are not free.
    pub open: u32,
    /// The records whose peers have yet to be checked after a change of the members. The range wraps at `checked_len`, the
    /// number of records at that change.
    pub unchecked: core::ops::Range<u32>,
    pub checked_len: u32,
    /// The sum of the weights of all exchanges.
    pub window_used: u32,
    /// The questions that have `Unsent` exchanges. They take turns.
    pub starting: SetQueue,
    /// The questions that look for members for their reserved records, or are being cancelled.
    pub listing: SetQueue,
    queues: Lists,
    /// A timer for each exchange, followed by the deadline of each own question.
    pub timers: Deadlines,
    pub sent_questions: Buffer,
    pub sent_answers: Buffer,
    pub arriving: Buffer,
    /// How often room for a question or an answer of this node has become free.
    pub frees: u64,
}

/// Returns the number of the asker's records, and the number of all records.
fn record_counts(limits: &QuestionLimits, members: u32) -> (u32, usize) {
    // A small member table needs room for only a few questions to all.
    let askers = limits.awaited.min(16 * members) + limits.asked;
    (askers, (askers + limits.handled) as usize)
}

impl Lane {
    pub(super) fn new(lane: u64, limits: &QuestionLimits, members: u32) -> Self {
        let ((spare, records), asked) = (record_counts(limits, members), limits.asked as usize);
        assert!(records < 1 << INDEX_BITS, "the limits keep an index within its bits");
        let mut free_questions = SlotSet::new(asked);
        free_questions.insert_below(asked);
        Self {
            limits: limits.clone(),
            serial: lane << INDEX_BITS,
            topics: Vec::with_capacity(limits.topics as usize),
            exchanges: Vec::with_capacity(records),
            records: records as u32,
            terms: Vec::with_capacity(limits.handled as usize),
            admitted: Admitted::new(limits.handled as usize),
            questions: Vec::with_capacity(asked),
            free_questions,
            unended: SlotSet::new(asked),
            first_free: NONE,
            spare,
            open: 0,
            unchecked: 0..0,
            checked_len: 0,
            window_used: 0,
            starting: SetQueue::new(asked),
            listing: SetQueue::new(asked),
            queues: Lists::new(QUEUES, records),
            timers: Deadlines::new(records + asked),
            sent_questions: Buffer::new(limits.bytes, limits.asked),
            sent_answers: Buffer::new(limits.bytes, limits.handled),
            arriving: Buffer::new(limits.bytes, limits.handled + ARRIVING_MAX),
            frees: 0,
        }
    }

    /// Returns the number of bytes that [`Lane::new`] allocates.
    pub(super) fn memory_bytes(limits: &QuestionLimits, members: u32) -> usize {
        let (records, asked) = (record_counts(limits, members).1, limits.asked as usize);
        limits.topics as usize * size_of::<Answered>()
            + records * size_of::<Exchange>()
            + limits.handled as usize * size_of::<Terms>()
            + asked * size_of::<Option<OwnQuestion>>()
            + Admitted::memory_bytes(limits.handled as usize)
            + 2 * SlotSet::memory_bytes(asked)
            + 2 * SetQueue::memory_bytes(asked)
            + Lists::memory_bytes(QUEUES, records)
            + Deadlines::memory_bytes(records + asked)
            + Buffer::memory_bytes(limits.bytes, limits.asked)
            + Buffer::memory_bytes(limits.bytes, limits.handled)
            + Buffer::memory_bytes(limits.bytes, limits.handled + ARRIVING_MAX)
    }

    /// Returns a new number for the entry at `index` of a table. It is not 0, even when the serial number wraps.
    pub(super) const fn new_number(&mut self, index: u32) -> u64 {
        const STEP: u64 = 2 << INDEX_BITS;
        self.serial = if self.serial > u64::MAX - STEP { self.serial % STEP + STEP } else { self.serial + STEP };
        self.serial | index as u64
    }

    /// Returns the index of the record with this number, if it is in use.
    pub(super) fn find(&self, number: u64) -> Option<u32> {
        let record = self.exchanges.get(index_of(number) as usize)?;
        (record.number == number && record.step != Step::Free).then_some(index_of(number))
    }

    /// Whether any exchange is open, or about to be.
    pub(super) fn is_active(&self) -> bool {
        self.open > 0 || !self.listing.is_empty()
    }

    /// Returns the greatest number of records that one question takes.
    pub(super) const fn awaited_max(&self) -> u32 {
        self.records - self.limits.handled - self.limits.asked
    }

    /// Whether this node is the answerer in the exchange at an index.
    pub(super) const fn answers(&self, index: u32) -> bool {
        index < self.limits.handled
    }

    pub(super) fn at(&mut self, index: u32) -> &mut Exchange {
        &mut self.exchanges[index as usize]
    }

    /// Puts an exchange at the end of a queue, unless it waits there already.
    pub(super) fn enqueue(&mut self, queue: Queue, index: u32) {
        if self.queues.list_of(index) != Some(queue as u8) {
            self.queues.append(queue as u8, index);
        }
    }

    /// Returns the exchange that has waited longest in a queue.
    pub(super) fn first_in(&self, queue: Queue) -> Option<u32> {
        self.queues.front(queue as u8)
    }

    pub(super) fn dequeue(&mut self, queue: Queue) -> Option<u32> {
        self.first_in(queue).inspect(|index| self.queues.remove(*index))
    }

    /// Whether an exchange belongs to a question of this node that is being cancelled.
    pub(super) fn is_cancelled(&self, index: u32) -> bool {
        let nth = usize::from(self.exchanges[index as usize].question);
        !self.answers(index) && self.questions[nth].as_ref().is_some_and(|question| question.is_cancelled)
    }

    /// Returns the key of the timer for the deadline of an own question.
    pub(super) fn deadline_key(&self, question: u32) -> u32 {
        self.records + question
    }

    /// Sets the timer of an exchange. At the answerer, it also watches the deadline.
    pub(super) fn arm(&mut self, index: u32, at: Option<Instant>) {
        let deadline = self.answers(index).then(|| self.terms[index as usize].deadline);
        match at.into_iter().chain(deadline).min() {
            Some(at) => self.timers.set(index, at),
            None => self.timers.cancel(index),
        }
    }

    /// Moves an exchange to another step, frees what only the former step needed, and queues the work of the new one.
    pub(super) fn enter(&mut self, index: u32, step: Step) {
        let Exchange { step: former, payload, .. } = *self.at(index);
        if former.holds_arriving() && !step.holds_arriving() {
            self.arriving.free(payload);
        } else if former == Step::Sending && self.answers(index) {
            self.sent_answers.free(payload);
            self.frees += 1;
        } else if former.needs_question() && !step.needs_question() {
            self.end_delivery(index);
        }
        (self.at(index).step, self.at(index).sends) = (step, 0);
        self.arm(index, None);
        self.queues.remove(index);
        match step {
            Step::Offering { .. } | Step::Sending | Step::Fetching | Step::Refusing(_) => {
                self.enqueue(Queue::Send, index);
            }
            Step::Complete | Step::Missing(_) => self.enqueue(Queue::Report, index),
            Step::Queued => self.enqueue(Queue::Room, index),
            Step::Free => self.recycle(index),
            Step::Unsent | Step::Waiting | Step::Deferred | Step::Handling | Step::Abandoned => {}
        }
        if self.answers(index) {
            let topic = self.terms[index as usize].topic;
            self.admitted.update(index, &self.exchanges[index as usize], topic);
            if former.takes_handler() && !step.takes_handler() {
                self.begin_deferred(topic);
            }
        }
    }

    fn recycle(&mut self, index: u32) {
        self.timers.cancel(index);
        self.open -= 1;
        if !self.answers(index) {
            self.at(index).next = core::mem::replace(&mut self.first_free, index);
            self.spare += 1;
            self.frees += 1;
        }
    }

    /// Notes that an exchange of the asker needs the payload of its question no more.
    fn end_delivery(&mut self, index: u32) {
        self.leave_window(index);
        let nth = self.at(index).question;
        self.release_payload(nth);
    }

    /// Notes that one user of a question's payload is done with it.
    pub(super) fn release_payload(&mut self, nth: u16) {
        let Some(question) = &mut self.questions[usize::from(nth)] else { return };
        question.undelivered -= 1;
        if question.undelivered == 0 {
            self.sent_questions.free(question.payload);
            self.frees += 1;
        }
    }

    /// Gives the place of an exchange in the window to the next one.
    pub(super) fn leave_window(&mut self, index: u32) {
        self.window_used -= u32::from(core::mem::take(&mut self.at(index).weight));
    }

    /// Checks that the counts agree with the records, and that no record waits for ever.
    #[cfg(feature = "sim-hooks")]
    pub(super) fn check_invariants(&self) {
        let used = || self.exchanges.iter().zip(0..).filter(|(record, _)| record.step != Step::Free);
        assert_eq!(used().count(), self.open as usize);
        assert_eq!(self.exchanges.iter().map(|record| u32::from(record.weight)).sum::<u32>(), self.window_used);
        let askers = used().filter(|(_, index)| !self.answers(*index)).count() as u32;
        assert_eq!(self.questions.iter().flatten().map(|question| question.open).sum::<u32>(), askers);
        let reserved = self.questions.iter().flatten().map(|question| question.reserved).sum::<u32>();
        assert_eq!(askers + reserved + self.spare, self.records - self.limits.handled);
        for question in self.questions.iter().flatten() {
            let linked = |index: u32| Some(index).filter(|index| *index != NONE);
            let next = |index: &u32| linked(self.exchanges[*index as usize].siblings.1);
            assert_eq!(core::iter::successors(linked(question.ends.0), next).count(), question.open as usize);
        }
        assert!(used().all(|(_, index)| !self.answers(index) || self.timers.has(index)), "each has its deadline");
        let answered = self.exchanges.iter().zip(&self.terms).map(|(record, terms)| (*record, terms.topic));
        self.admitted.check_invariants(&answered.collect::<Vec<_>>());
        self.queues.check_invariants();
        let buffers = [&self.sent_questions, &self.sent_answers, &self.arriving];
        assert!(self.is_active() || buffers.iter().all(|buffer| buffer.is_empty()), "no payload is left behind");
    }
}

/// How a record stands to the handlers of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Waiting,
    Handled,
    Done,
}

/// The asker, and the number of its record.
type Offer = (Peer, u64);
/// Orders the records of a topic and a stage by their numbers, and so by their age.
type Place = (Topic, Stage, u64);

/// The indexes of the questions that a lane is answering.
#[derive(Debug)]
pub(super) struct Admitted {
    free: SlotSet,
    by_offer: Ranking<Offer>,
    by_topic: Ranking<Place>,
    /// The records that are [`Step::Sending`].
    sending: SlotSet,
}

impl Admitted {
    pub(super) fn new(records: usize) -> Self {
        let mut free = SlotSet::new(records);
        free.insert_below(records);
        Self {
            free,
            by_offer: Ranking::new(records, (Exchange::FREE.peer, 0)),
            by_topic: Ranking::new(records, (Topic::from_u64(0), Stage::Done, 0)),
            sending: SlotSet::new(records),
        }
    }

    pub(super) const fn memory_bytes(records: usize) -> usize {
        2 * SlotSet::memory_bytes(records)
            + Ranking::<Offer>::memory_bytes(records)
            + Ranking::<Place>::memory_bytes(records)
    }

    /// Notes that a record has entered its present step.
    pub(super) fn update(&mut self, index: u32, record: &Exchange, topic: Topic) {
        self.sending.remove(index);
        let stage = match record.step {
            Step::Free => {
                self.by_offer.remove(index);
                self.by_topic.remove(index);
                return self.free.insert(index);
            }
            Step::Deferred => Stage::Waiting,
            step if step.takes_handler() => Stage::Handled,
            _ => Stage::Done,
        };
        if record.step == Step::Sending {
            self.sending.insert(index);
        }
        if self.free.contains(index) {
            self.free.remove(index);
            self.by_offer.set(index, (record.peer, record.peer_number));
        }
        if self.by_topic.get(index) != Some((topic, stage, record.number)) {
            self.by_topic.set(index, (topic, stage, record.number));
        }
    }

    pub(super) fn first_free(&self) -> Option<u32> {
        self.free.first_from(0)
    }

    /// Returns any record that is in use.
    pub(super) fn any(&self) -> Option<u32> {
        self.by_topic.first()
    }

    /// Returns the record that an offer has created.
    pub(super) fn find(&self, asker: Peer, number: u64) -> Option<u32> {
        self.by_offer.find((asker, number))
    }

    /// Whether an answer or a receipt is on its way.
    pub(super) fn is_sending(&self) -> bool {
        !self.sending.is_empty()
    }

    /// Returns the number of the records for a topic.
    pub(super) fn count(&self, topic: Topic) -> usize {
        self.by_topic.rank((topic, Stage::Done, u64::MAX)) - self.by_topic.rank((topic, Stage::Waiting, 0))
    }

    /// Returns the number of those that [take a handler](Step::takes_handler).
    pub(super) fn count_handled(&self, topic: Topic) -> usize {
        self.by_topic.rank((topic, Stage::Done, 0)) - self.by_topic.rank((topic, Stage::Handled, 0))
    }

    /// Returns the record that has waited longest for a handler of a topic.
    pub(super) fn first_deferred(&self, topic: Topic) -> Option<u32> {
        let (index, first) = self.by_topic.first_from((topic, Stage::Waiting, 0))?;
        (first < (topic, Stage::Handled, 0)).then_some(index)
    }

    /// Checks the indexes against a pass over the records, which come with their topics.
    #[cfg(feature = "sim-hooks")]
    pub(super) fn check_invariants(&self, records: &[(Exchange, Topic)]) {
        let used = || records.iter().zip(0..).filter(|((record, _), _)| record.step != Step::Free);
        assert_eq!((self.by_offer.len(), self.by_topic.len()), (used().count(), used().count()));
        assert_eq!(self.is_sending(), used().any(|((record, _), _)| record.step == Step::Sending));
        for (&(record, topic), index) in used() {
            assert!(self.find(record.peer, record.peer_number) == Some(index) && !self.free.contains(index));
            let alike = || used().filter(|((_, other), _)| *other == topic).map(|((record, _), index)| (record, index));
            assert_eq!(self.count(topic), alike().count());
            assert_eq!(self.count_handled(topic), alike().filter(|(it, _)| it.step.takes_handler()).count());
            let deferred = alike().filter(|(it, _)| it.step == Step::Deferred).min_by_key(|(it, _)| it.number);
            assert_eq!(self.first_deferred(topic), deferred.map(|(_, index)| index));
        }
    }
}
