//! Asks members, answers their questions, and sends messages to one member.

mod answers;
mod asked;
mod desk;
mod inbox;

pub use answers::Answers;
pub use asked::{Asked, Questions};
pub(super) use desk::Desk;

use core::time::Duration;

use super::Handle;
use crate::questions::{Question, QuestionError};
use asked::STALLED_AFTER;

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
