//! Asks members, answers their questions, and sends messages to one member.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use bruit::net::{self, Answer, Asked};
use bruit::{Question, QuestionError};
use futures_core::Stream;

use crate::Node;
use crate::turns::in_turn;

impl Node {
    /// Asks the members that a question selects, this node included if it is among them. If other questions take the
    /// room, this waits for them, within the question's timeout.
    ///
    /// ```no_run
    /// # async fn load(node: bruit_tokio::Node) -> Result<(), bruit::QuestionError> {
    /// let mut answers = node.ask(bruit::Question::new("load", "cpu").with_tag("role", "web")).await?;
    /// while let Some(answer) = answers.next().await {
    ///     println!("{}: {:?}", answer.from, answer.result);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`net::Handle::ask`].
    pub async fn ask(&self, question: Question<'_>) -> Result<Answers, QuestionError> {
        let mut answers = self.handle().queue_question(question)?;
        poll_fn(|cx| answers.poll_started(cx)).await?;
        Ok(Answers(answers))
    }

    /// Makes the node answer a topic, as long as the returned reader exists. [`Asked::reply`] never blocks.
    ///
    /// # Errors
    /// As [`net::Handle::answer`].
    pub async fn answer(&self, topic: &str) -> Result<Questions, QuestionError> {
        let topic = topic.to_owned();
        self.call(move |node| node.answer(&topic)).await.map(Questions)
    }

    /// Sends a message to one member, and waits up to 5 s until its program has taken it.
    ///
    /// # Errors
    /// As [`net::Handle::send`].
    pub async fn send(&self, name: &str, topic: &str, payload: impl AsRef<[u8]>) -> Result<(), QuestionError> {
        let mut receipts = self.ask(Question::message(topic, &payload).to(name)).await?;
        let receipt = receipts.next().await.ok_or(QuestionError::Stopped)?;
        receipt.result.map(drop).map_err(QuestionError::Unanswered)
    }
}

/// The answers to a question as they arrive: one for each member that was asked. Dropping this cancels the question.
#[derive(Debug)]
#[must_use = "dropping the answers cancels the question"]
pub struct Answers(net::Answers);

impl Answers {
    /// Returns the next answer, or `None` after the last one. If the future is dropped, no answer is lost.
    pub async fn next(&mut self) -> Option<Answer> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }

    /// Returns the number of members whose answer has not been read. After the end it is 0, unless the node has ended
    /// first.
    #[must_use]
    pub fn remaining(&self) -> usize {
        self.0.remaining()
    }
}

impl Stream for Answers {
    type Item = Answer;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Answer>> {
        in_turn(cx, |cx| self.0.poll_next(cx))
    }
}

/// The questions and messages on a topic as they arrive. Dropping this ends the answering of the topic.
#[derive(Debug)]
#[must_use = "the node answers the topic only while this exists"]
pub struct Questions(net::Questions);

impl Questions {
    /// Returns the next question, or `None` when the node has ended. If the future is dropped, no question is lost.
    pub async fn next(&mut self) -> Option<Asked> {
        poll_fn(|cx| Pin::new(&mut *self).poll_next(cx)).await
    }
}

impl Stream for Questions {
    type Item = Asked;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Asked>> {
        in_turn(cx, |cx| self.0.poll_next(cx))
    }
}
