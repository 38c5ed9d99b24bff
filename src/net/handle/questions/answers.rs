//! The reader of the answers to one question.

use core::task::{Context, Poll};
use core::time::Duration;
use std::sync::Arc;

use super::desk::{Caller, Desk, queue_for};
use super::inbox::{Content, Inbox};
use crate::net::channels::questions::{Call, OwnedQuestion};
use crate::net::values::answer::Answer;
use crate::questions::{Question, QuestionError, is_reserved};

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
    pub(super) fn new(desk: &Arc<Desk>, question: &Question<'_>) -> Result<Self, QuestionError> {
        question.check()?;
        let (inbox, deadline) = (Arc::new(Inbox::new()), desk.now() + question.timeout);
        let place = (queue_for(false, is_reserved(question.topic), question.payload), deadline);
        desk.submit(Call::Ask(OwnedQuestion::new(question, deadline)), Some(place), Caller::Asker(Arc::clone(&inbox)))?;
        Ok(Self { desk: Arc::clone(desk), inbox })
    }

    /// Waits until the node has begun the question.
    pub(super) fn wait_started(&self, timeout: Duration) -> Result<(), QuestionError> {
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
