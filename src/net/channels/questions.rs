//! Carries questions and answers between the event loop and the thread that serves their readers.
//!
//! That thread owns all memory for payloads. A [`Call`] returns to it with its result, and it lends the event loop empty
//! [`Batch`]es to fill. So the event loop neither allocates nor frees, and the queues never overflow.
//!
//! These calls do not go through `calls`, because no thread waits for one: it is repeated when the node has room, and
//! its result must keep its place among the batches.

use core::ops::Range;
use core::time::Duration;
use std::sync::Arc;

use super::view_feed::FeedWriter;
use crate::config::QUESTION_PAYLOAD_MAX;
use crate::net::lock_free::queue::{Outlet, Queue, to_loop};
use crate::net::wakeups::mailbox::{Mailbox, Receiver, Sender, from_loop};
use crate::node::Node;
use crate::questions::{Question, QuestionError, QuestionEvent, QuestionId, Search, Unanswered};
use crate::types::{Instant, Name, NodeId, Topic};

/// The greatest number of calls that are under way at once.
pub(crate) const CALLS: usize = 9;
/// The number of batches: the event loop fills one while the other is read.
pub(crate) const BATCHES: usize = 2;
/// Each call can cause two reports: its result, and later [`Report::Room`].
const REPORTS: usize = 2 * CALLS + BATCHES + 1;
const ITEMS_PER_BATCH: usize = 256;

/// A [`Question`] that owns its parts.
#[derive(Debug)]
pub(crate) struct OwnedQuestion {
    topic: String,
    payload: Vec<u8>,
    to: Option<NodeId>,
    zone: Option<String>,
    tags: Vec<(String, String)>,
    is_message: bool,
    deadline: Instant,
}

impl OwnedQuestion {
    pub(crate) fn new(question: &Question<'_>, deadline: Instant) -> Self {
        Self {
            topic: question.topic.to_owned(),
            payload: question.payload.to_vec(),
            to: question.to,
            zone: question.zone.map(str::to_owned),
            tags: question.tags().iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            is_message: question.is_message,
            deadline,
        }
    }

    fn borrowed(&self, now: Instant) -> Question<'_> {
        let mut question = Question::new(&self.topic, &self.payload).timeout(Duration::from(self.deadline.since(now)));
        (question.to, question.zone, question.is_message) = (self.to, self.zone.as_deref(), self.is_message);
        self.tags.iter().fold(question, |question, (key, value)| question.with_tag(key, value))
    }
}

/// A call of a method of the node.
#[derive(Debug)]
pub(crate) enum Call {
    Ask(OwnedQuestion),
    Cancel(QuestionId),
    Answer(String),
    SetAtOnce(String, u16),
    StopAnswering(String),
    Reply(QuestionId, Vec<u8>),
    Decline(QuestionId),
}

/// The result of a call. For [`Call::Ask`], it has the question's id and the number of members that are asked.
pub(crate) type CallResult = Result<Option<(QuestionId, u32)>, QuestionError>;

/// A [`QuestionEvent`] whose bytes lie in a [`Batch`].
#[derive(Debug)]
pub(crate) enum Item {
    Asked { id: QuestionId, from: Name, topic: Topic, payload: Range<usize>, deadline: Instant, is_message: bool },
    Answered { id: QuestionId, from: Name, answer: Result<Range<usize>, Unanswered>, remaining: u32 },
}

/// Room for several events and their payloads.
#[derive(Debug)]
pub(crate) struct Batch {
    pub items: Vec<Item>,
    pub bytes: Vec<u8>,
}

impl Batch {
    pub(crate) fn new() -> Self {
        Self { items: Vec::with_capacity(ITEMS_PER_BATCH), bytes: Vec::with_capacity(2 * QUESTION_PAYLOAD_MAX) }
    }

    /// Whether any event fits without an allocation.
    fn has_room(&self) -> bool {
        self.items.len() < self.items.capacity() && self.bytes.capacity() - self.bytes.len() >= QUESTION_PAYLOAD_MAX
    }

    fn push(&mut self, now: Instant, event: QuestionEvent<'_>) {
        let mut store = |bytes: &[u8]| {
            self.bytes.extend_from_slice(bytes);
            self.bytes.len() - bytes.len()..self.bytes.len()
        };
        self.items.push(match event {
            QuestionEvent::Asked { id, from, topic, payload, within, is_message } => {
                Item::Asked { id, from, topic, payload: store(payload), deadline: now + within, is_message }
            }
            QuestionEvent::Answered { id, from, answer, remaining } => {
                Item::Answered { id, from, answer: answer.map(store), remaining }
            }
        });
    }
}

/// An item of the queue to the event loop.
#[derive(Debug)]
pub(crate) enum Order {
    /// A call, with the index of the queue from which it comes.
    Call(usize, Call),
    Batch(Batch),
}

/// An item of the queue from the event loop.
#[derive(Debug)]
pub(crate) enum Report {
    Done(usize, Call, CallResult),
    Batch(Batch),
    /// Room has become free since a call failed with [`QuestionError::NoRoom`].
    Room,
}

/// The handles' ends of the queues.
#[derive(Debug)]
pub(crate) struct HandleEnds {
    pub orders: Arc<Queue<Order>>,
    pub reports: Receiver<Report>,
}

/// The event loop's ends of the queues.
#[derive(Debug)]
pub(crate) struct LoopEnds {
    orders: Outlet<Order>,
    reports: Sender<Report>,
    batches: [Option<Batch>; BATCHES],
    /// How often the node had freed room when a call first found none.
    refused_at: Option<u64>,
    /// A question whose members are being counted. The other orders wait behind it.
    unfinished: Option<(Order, Search)>,
}

/// Allocates the queues.
pub(crate) fn channel() -> (HandleEnds, LoopEnds) {
    let (orders_in, orders) = to_loop(CALLS + BATCHES);
    let (reports_in, reports) = from_loop(REPORTS);
    let loop_ends = LoopEnds {
        orders,
        reports: reports_in,
        batches: [const { None }; BATCHES],
        refused_at: None,
        unfinished: None,
    };
    (HandleEnds { orders: orders_in, reports }, loop_ends)
}

impl LoopEnds {
    /// Returns the number of bytes of the queues' slots.
    pub(crate) const fn memory_bytes() -> usize {
        Queue::<Order>::memory_bytes(CALLS + BATCHES) + Mailbox::<Report>::memory_bytes(REPORTS)
    }

    /// Whether a call or a batch waits.
    pub(crate) fn has_orders(&self) -> bool {
        self.is_amid_call() || !self.orders.is_empty()
    }

    /// Whether a call has steps left, so that the event loop must not sleep.
    pub(crate) const fn is_amid_call(&self) -> bool {
        self.unfinished.is_some()
    }

    /// Carries out the calls that wait. An order that comes later wakes the event loop again.
    pub(crate) fn take_orders(&mut self, now: Instant, node: &mut Node) {
        for _ in 0..CALLS + BATCHES {
            match self.unfinished.take().or_else(|| Some((self.orders.pop()?, Search::default()))) {
                Some((Order::Call(queue, call), mut search)) => {
                    let result = carry_out(now, node, &call, &mut search);
                    if let (Call::Ask(_), Ok(None)) = (&call, &result) {
                        self.unfinished = Some((Order::Call(queue, call), search));
                        return;
                    }
                    if result == Err(QuestionError::NoRoom) {
                        self.refused_at.get_or_insert(node.questions().frees());
                    }
                    self.report(Report::Done(queue, call, result));
                }
                Some((Order::Batch(batch), _)) => {
                    let [first, second] = &mut self.batches;
                    *(if first.is_none() { first } else { second }) = Some(batch);
                }
                None => return,
            }
        }
    }

    /// Passes on one batch of the node's events. Returns `false` if there is no event, or no empty batch.
    pub(crate) fn report_events(&mut self, now: Instant, node: &mut Node, views: &mut FeedWriter) -> bool {
        let Some(place) = self.batches.iter_mut().find(|batch| batch.is_some()) else { return false };
        while let Some(batch) = place.as_mut().filter(|batch| batch.has_room()) {
            let Some(event) = node.poll_question_without_receipt(now) else { break };
            batch.push(now, event);
        }
        let Some(filled) = place.take_if(|batch| !batch.items.is_empty()) else { return false };
        views.precede_arrival(node);
        self.report(Report::Batch(filled));
        true
    }

    /// Reports it if a call that has found no room may find some now.
    pub(crate) fn report_room(&mut self, node: &Node) {
        if self.refused_at.take_if(|frees| *frees != node.questions().frees()).is_some() {
            self.report(Report::Room);
        }
    }

    fn report(&self, report: Report) {
        let has_room = self.reports.put(report);
        debug_assert!(has_room, "there is room for all reports");
    }
}

/// Makes a call. A question takes one step of `search`, and has no id before the last one.
fn carry_out(now: Instant, node: &mut Node, call: &Call, search: &mut Search) -> CallResult {
    match call {
        Call::Ask(question) => {
            let id = node.continue_asking(now, &question.borrowed(now), search)?;
            return Ok(id.map(|id| (id, node.questions().remaining(id))));
        }
        Call::Cancel(id) => node.cancel_question(now, *id),
        Call::Answer(topic) => node.answer(topic)?,
        Call::SetAtOnce(topic, at_once) => node.set_questions_at_once(now, topic, *at_once),
        Call::StopAnswering(topic) => node.stop_answering(topic),
        Call::Reply(id, answer) => node.reply(now, *id, answer)?,
        Call::Decline(id) => node.decline(now, *id),
    }
    Ok(None)
}
