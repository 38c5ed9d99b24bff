//! Asks members, and answers their questions.

use crate::node::Node;
use crate::questions::{Question, QuestionError, QuestionEvent, QuestionId, Search};
use crate::types::{Instant, Topic};

impl Node {
    /// Asks the members that a question selects, this node included if it is among them. [`Node::poll_question`] then
    /// returns one [`QuestionEvent::Answered`] for each, at the latest when the question's timeout has passed.
    /// Unless the question names a member, this call compares each member with it.
    ///
    /// # Errors
    /// If the node is no member, if the question selects nobody or is too long, or with [`QuestionError::NoRoom`] while
    /// other questions take the room.
    pub fn ask(&mut self, now: Instant, question: &Question<'_>) -> Result<QuestionId, QuestionError> {
        let mut search = Search::default();
        loop {
            if let Some(id) = self.continue_asking(now, question, &mut search)? {
                return Ok(id);
            }
        }
    }

    /// Takes a step of [`Node::ask`]. Returns the result after the last one.
    pub(crate) fn continue_asking(
        &mut self,
        now: Instant,
        question: &Question<'_>,
        search: &mut Search,
    ) -> Result<Option<QuestionId>, QuestionError> {
        self.set_now(now);
        self.questions.ask(&mut self.cx, &self.members, question, search)
    }

    /// Ends a question of this node early. There are no further events about it. If it awaits more than 256 members, the
    /// next ticks free the rest of its room.
    pub fn cancel_question(&mut self, now: Instant, id: QuestionId) {
        self.set_now(now);
        self.questions.cancel(&mut self.cx, &self.members, id);
    }

    /// Makes the node answer a topic: [`Node::poll_question`] returns its questions as [`QuestionEvent::Asked`].
    ///
    /// # Errors
    /// If the node answers this topic already, or too many others.
    pub fn answer(&mut self, topic: &str) -> Result<(), QuestionError> {
        self.questions.answer(topic)
    }

    /// Ends the answering of a topic. Questions that the program has taken can still get their replies.
    pub fn stop_answering(&mut self, topic: &str) {
        self.questions.stop_answering(Topic::new(topic));
    }

    /// Sets the number of questions on a topic that the program can handle at once.
    #[cfg(feature = "net")]
    pub(crate) fn set_questions_at_once(&mut self, now: Instant, topic: &str, at_once: u16) {
        self.set_now(now);
        self.questions.set_at_once(&mut self.cx, &self.members, Topic::new(topic), at_once);
    }

    /// Returns the next question for this node, or the next outcome of a question that it has asked. Drain these after
    /// the datagrams, like the events. None is lost if the program is slow: the node stops fetching payloads instead.
    ///
    /// A node that has left takes no ticks. So if it has left amid a question without a name, this call compares the
    /// remaining members with the question until it has an outcome.
    #[must_use]
    pub fn poll_question(&mut self, now: Instant) -> Option<QuestionEvent<'_>> {
        self.set_now(now);
        self.questions.poll(&mut self.cx, &self.members, true)
    }

    /// Answers a question that [`Node::poll_question`] has returned.
    ///
    /// # Errors
    /// If the answer is too long, or the asker waits no more. With [`QuestionError::NoRoom`], other answers are still
    /// being sent: try again after the next input.
    pub fn reply(&mut self, now: Instant, id: QuestionId, answer: &[u8]) -> Result<(), QuestionError> {
        self.set_now(now);
        self.questions.reply(&mut self.cx, &self.members, id, Some(answer))
    }

    /// Tells the asker of a question that no answer will come, so that it need not wait for its deadline.
    pub fn decline(&mut self, now: Instant, id: QuestionId) {
        self.set_now(now);
        // This fails only if the asker needs no reply.
        let _ = self.questions.reply(&mut self.cx, &self.members, id, None);
    }

    /// Whether an answer is on its way to its asker. It is lost if this node leaves now.
    #[must_use]
    pub fn is_sending_answers(&self) -> bool {
        self.questions.is_sending_answers(&self.cx)
    }
}

#[cfg(feature = "net")]
impl Node {
    /// Like [`Node::poll_question`], but the caller sends the receipt of a message, as an empty reply. It
    /// also calls [`Node::continue_listing_after_leave`].
    pub(crate) fn poll_question_without_receipt(&mut self, now: Instant) -> Option<QuestionEvent<'_>> {
        self.set_now(now);
        self.questions.poll(&mut self.cx, &self.members, false)
    }

    /// Whether the node has left, and a question still looks for its members.
    pub(crate) fn is_listing_after_leave(&self) -> bool {
        self.questions.is_listing_after_leave(&self.cx)
    }

    /// Takes a step of that search, if there is one.
    pub(crate) fn continue_listing_after_leave(&mut self) {
        if self.is_listing_after_leave() {
            self.questions.continue_listing(&mut self.cx, &self.members);
        }
    }

    /// Returns the tables of questions.
    pub(crate) const fn questions(&self) -> &crate::questions::Questions {
        &self.questions
    }
}
