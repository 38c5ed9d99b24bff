//! The reader of the questions on one topic, and the reply to each.

use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::Arc;

use super::desk::{Arrival, Caller, Desk, queue_for};
use super::inbox::{Content, Inbox};
use crate::net::channels::questions::Call;
use crate::net::channels::shared::ANSWER_WITHIN;
use crate::questions::{QuestionError, check_payload, is_reserved};
use crate::types::Name;

/// The questions and messages on a topic as they arrive. [`Handle::answer`](crate::net::Handle::answer) returns it.
///
/// It skips questions whose timeout has passed. Dropping it ends the answering of the topic. It does not keep the node
/// alive, and ends with it.
#[derive(Debug)]
#[must_use = "the node answers the topic only while this exists"]
pub struct Questions {
    desk: Arc<Desk>,
    topic: String,
    inbox: Arc<Inbox<Arrival>>,
}

impl Questions {
    /// Makes the node answer a topic, and waits until it does.
    pub(super) fn new(desk: &Arc<Desk>, topic: &str) -> Result<Self, QuestionError> {
        let this = Self { desk: Arc::clone(desk), topic: topic.to_owned(), inbox: Arc::new(Inbox::new()) };
        desk.submit(Call::Answer(topic.to_owned()), None, Caller::Answerer(Arc::clone(&this.inbox)))?;
        match this.inbox.wait(STALLED_AFTER, Content::start) {
            Poll::Ready(start) => start.map(|_| this),
            Poll::Pending => Err(QuestionError::Stalled),
        }
    }

    /// Sets the number of questions that the program handles at once. Further ones wait in their order, and their askers
    /// get [`Unanswered::Busy`](crate::Unanswered::Busy) if no handler becomes free in time. Without this call, they wait in this
    /// reader, and their askers cannot tell whether they were handled. A message counts only until it is read.
    pub fn set_at_once(&self, questions: u16) {
        // This fails only if the node has ended.
        let _ = self.desk.submit(Call::SetAtOnce(self.topic.clone(), questions), None, Caller::None);
    }

    /// Whether the node has ended, and all questions have been read.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.inbox.has_ended()
    }

    /// Returns the next question. Returns `None` if the node has ended, or if none comes within `timeout`. If several
    /// threads call this, each question goes to one of them.
    #[must_use]
    pub fn next_within(&self, timeout: Duration) -> Option<Asked> {
        let Poll::Ready(arrival) = self.inbox.wait(timeout, |content| self.pop(content)) else { return None };
        arrival.map(|arrival| self.hand_out(arrival))
    }

    /// Polls for the next question, for async code. Wakes only the task that has called this last.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Asked>> {
        self.inbox.poll(cx, |content| self.pop(content)).map(|arrival| arrival.map(|arrival| self.hand_out(arrival)))
    }

    fn pop(&self, content: &mut Content<Arrival>) -> Poll<Option<Arrival>> {
        let now = self.desk.now();
        content.items.retain(|arrival| arrival.deadline > now);
        content.pop()
    }

    /// Gives a question to the program. For a message, this is the moment of the receipt.
    fn hand_out(&self, arrival: Arrival) -> Asked {
        let (desk, is_reserved) = (Arc::clone(&self.desk), is_reserved(&self.topic));
        let mut asked = Asked { desk, arrival, is_reserved, has_reply: false };
        if asked.is_message() {
            // This fails only if the node has ended.
            let _ = asked.send_reply(&[]);
        }
        asked
    }
}

impl Iterator for Questions {
    type Item = Asked;

    fn next(&mut self) -> Option<Asked> {
        self.next_within(Duration::MAX)
    }
}

impl Drop for Questions {
    fn drop(&mut self) {
        self.desk.forget_answerer(&self.topic, &self.inbox);
    }
}

/// The time after which a call gives up on an event loop that does not respond. The call passes two threads.
pub(super) const STALLED_AFTER: Duration = ANSWER_WITHIN.saturating_mul(5);

/// A question or a message for this node. It can move to another thread, and get its reply there.
///
/// If a question is dropped without a reply, the asker learns at once that this member stays
/// [silent](crate::Unanswered::Silent).
#[derive(Debug)]
pub struct Asked {
    desk: Arc<Desk>,
    arrival: Arrival,
    is_reserved: bool,
    has_reply: bool,
}

impl Asked {
    /// Returns the name of the asker.
    #[must_use]
    pub const fn from(&self) -> Name {
        self.arrival.from
    }

    /// Returns the payload.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        &self.arrival.payload
    }

    /// Returns the time for which the asker still waits.
    #[must_use]
    pub fn time_left(&self) -> Duration {
        self.arrival.deadline.since(self.desk.now()).into()
    }

    /// Whether this is a message. Its sender has got a receipt, and does not see a reply.
    #[must_use]
    pub const fn is_message(&self) -> bool {
        self.arrival.is_message
    }

    /// Sends the answer. Never blocks: if the node has no room for it now, it waits for that in a queue.
    ///
    /// # Errors
    /// If the answer is longer than [`QUESTION_PAYLOAD_MAX`](crate::QUESTION_PAYLOAD_MAX), or the node has ended. It is no
    /// error that the asker has stopped waiting.
    pub fn reply(mut self, answer: impl AsRef<[u8]>) -> Result<(), QuestionError> {
        self.send_reply(answer.as_ref())
    }

    fn send_reply(&mut self, answer: &[u8]) -> Result<(), QuestionError> {
        check_payload(answer)?;
        if core::mem::replace(&mut self.has_reply, true) {
            return Ok(());
        }
        let place = (queue_for(true, self.is_reserved, answer), self.arrival.deadline);
        self.desk.submit(Call::Reply(self.arrival.id, answer.to_vec()), Some(place), Caller::None)
    }
}

impl Drop for Asked {
    fn drop(&mut self) {
        if !self.has_reply {
            // This fails only if the node has ended.
            let _ = self.desk.submit(Call::Decline(self.arrival.id), None, Caller::None);
        }
    }
}
