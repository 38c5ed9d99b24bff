//! Asks members, answers their questions, and sends messages to one member.

mod desk;

use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::Arc;

use super::Handle;
use crate::net::channels::questions::{Call, OwnedQuestion};
use crate::net::channels::shared::ANSWER_WITHIN;
use crate::net::values::Answer;
use crate::questions::{Question, QuestionError, check_payload, is_reserved};
use crate::types::Name;
use desk::{Arrival, Caller, Content, Inbox, queue_for};

pub(super) use desk::Desk;

/// # Questions, and messages to one member
impl Handle {
    /// Asks the members that a question selects, this node included if it is among them. Returns as soon as the node has
    /// begun. If other questions take the room, it waits for them, within the question's timeout.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), bruit::QuestionError> {
    /// # let node: bruit::net::Handle = unimplemented!();
    /// for answer in node.ask(bruit::Question::new("load", "cpu").with_tag("role", "web"))? {
    ///     match answer.result {
    ///         Ok(payload) => println!("{}: {}", answer.from, String::from_utf8_lossy(&payload)),
    ///         Err(reason) => println!("{}: {reason}", answer.from),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the node is no member, or if the question selects nobody, is too long, or has found no room in time.
    pub fn ask(&self, question: Question<'_>) -> Result<Answers, QuestionError> {
        let answers = self.queue_question(question)?;
        answers.wait_started(Duration::from(question.timeout) + STALLED_AFTER)?;
        Ok(answers)
    }

    /// Like [`Handle::ask`], but does not wait until the node has begun. This is for `bruit-tokio`.
    #[doc(hidden)]
    pub fn queue_question(&self, question: Question<'_>) -> Result<Answers, QuestionError> {
        Answers::new(&self.0.desk, &question)
    }

    /// Makes the node answer a topic, as long as the returned reader exists. This works before the node has joined.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), bruit::QuestionError> {
    /// # let node: bruit::net::Handle = unimplemented!();
    /// for asked in node.answer("load")? {
    ///     asked.reply("0.75")?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the node answers this topic already, or too many others.
    pub fn answer(&self, topic: &str) -> Result<Questions, QuestionError> {
        Questions::new(&self.0.desk, topic)
    }

    /// Sends a message to one member, and waits up to 5 s until its program has taken it from [`Handle::answer`]. For
    /// another timeout or several receivers, pass a [`Question::message`] to [`Handle::ask`].
    ///
    /// # Errors
    /// As [`Handle::ask`], or [`QuestionError::Unanswered`] if no receipt has come.
    pub fn send(&self, name: &str, topic: &str, payload: impl AsRef<[u8]>) -> Result<(), QuestionError> {
        let message = Question::message(topic, &payload).to(name);
        let mut receipts = self.ask(message)?;
        match receipts.next_within(Duration::from(message.timeout) + STALLED_AFTER) {
            Some(receipt) => receipt.result.map(drop).map_err(QuestionError::Unanswered),
            None if receipts.has_ended() => Err(QuestionError::Stopped),
            None => Err(QuestionError::Stalled),
        }
    }
}

/// The answers to a question as they arrive. [`Handle::ask`](crate::net::Handle::ask) returns it.
///
/// It yields one [`Answer`] for each member that was asked, and ends with the last one: at the latest after the timeout of
/// the question, unless the node's own event loop hangs. Dropping it cancels the question.
/// It does not keep the node alive, and ends early if the node does.
#[derive(Debug)]
#[must_use = "dropping the answers cancels the question"]
pub struct Answers {
    desk: Arc<Desk>,
    inbox: Arc<Inbox<Answer>>,
}

impl Answers {
    /// Queues a question for the node.
    fn new(desk: &Arc<Desk>, question: &Question<'_>) -> Result<Self, QuestionError> {
        question.check()?;
        let (inbox, deadline) = (Arc::new(Inbox::new()), desk.now() + question.timeout);
        let place = (queue_for(false, is_reserved(question.topic), question.payload), deadline);
        desk.submit(Call::Ask(OwnedQuestion::new(question, deadline)), Some(place), Caller::Asker(Arc::clone(&inbox)))?;
        Ok(Self { desk: Arc::clone(desk), inbox })
    }

    /// Waits until the node has begun the question.
    fn wait_started(&self, timeout: Duration) -> Result<(), QuestionError> {
        match self.inbox.wait(timeout, Content::start) {
            Poll::Ready(start) => start.map(drop),
            Poll::Pending => Err(QuestionError::Stalled),
        }
    }

    /// Polls whether the node has begun the question. This is for `bruit-tokio`.
    #[doc(hidden)]
    pub fn poll_started(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), QuestionError>> {
        self.inbox.poll(cx, Content::start).map_ok(drop)
    }

    /// Returns the number of members whose [`Answer`] has not been read. After the end it is 0, unless the node has ended
    /// first.
    #[must_use]
    pub fn remaining(&self) -> usize {
        let content = self.inbox.lock();
        content.items.len() + content.start.and_then(Result::ok).unwrap_or(0) as usize
    }

    /// Whether no further answer will come, and all have been read.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.inbox.has_ended()
    }

    /// Returns the next answer. Returns `None` at the end, or if none comes within `timeout`.
    pub fn next_within(&mut self, timeout: Duration) -> Option<Answer> {
        let Poll::Ready(answer) = self.inbox.wait(timeout, Content::pop) else { return None };
        answer
    }

    /// Polls for the next answer, for async code. Wakes only the task that has called this last.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Answer>> {
        self.inbox.poll(cx, Content::pop)
    }
}

impl Iterator for Answers {
    type Item = Answer;

    fn next(&mut self) -> Option<Answer> {
        self.next_within(Duration::MAX)
    }
}

impl Drop for Answers {
    fn drop(&mut self) {
        self.desk.forget_asker(&self.inbox);
    }
}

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
    fn new(desk: &Arc<Desk>, topic: &str) -> Result<Self, QuestionError> {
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
const STALLED_AFTER: Duration = ANSWER_WITHIN.saturating_mul(5);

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
