//! The capacities for questions and answers.

use crate::types::{ConfigError, in_range};

/// The greatest length of a question's payload and of an answer, in bytes.
pub const QUESTION_PAYLOAD_MAX: usize = 64 << 10;

/// The room that a node has for [questions](crate::Question). See [`Params::with_questions`](crate::Params::with_questions).
///
/// These limits may differ between members. Topics that begin with `bruit.` do not count: they have room of their own.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct QuestionLimits {
    /// The number of this node's own questions that can be open at once: 1 to 4,096; by default 128.
    pub asked: u32,
    /// The number of members whose answers this node can await at once: 16 to 1,048,576; by default 1,024. A question to
    /// more members asks the others as the first ones answer.
    pub awaited: u32,
    /// The number of questions that this node can be answering at once: 2 to 4,096; by default 128. One topic can have
    /// half of them.
    pub handled: u32,
    /// The number of topics that this node can answer: 1 to 1,024; by default 32.
    pub topics: u32,
    /// The size of each of three buffers: for questions that are being sent, for answers that are being sent, and for
    /// payloads that are arriving. 64 KiB to 1 GiB; by default 80 KiB.
    pub bytes: u32,
}

impl Default for QuestionLimits {
    fn default() -> Self {
        Self { asked: 128, awaited: 1_024, handled: 128, topics: 32, bytes: 80 << 10 }
    }
}

impl QuestionLimits {
    /// The room for the topics that begin with `bruit.`.
    pub(crate) const RESERVED: Self = Self { asked: 16, awaited: 1_024, handled: 32, topics: 16, bytes: 66 << 10 };

    /// Checks that each limit is in its range.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let bounds = [
            ("questions.asked", self.asked, 1, 4_096),
            ("questions.awaited", self.awaited, 16, 1 << 20),
            ("questions.handled", self.handled, 2, 4_096),
            ("questions.topics", self.topics, 1, 1_024),
            ("questions.bytes", self.bytes, QUESTION_PAYLOAD_MAX as u64, 1 << 30),
        ];
        bounds.into_iter().try_for_each(|(field, got, min, max)| in_range(field, got.into(), min, max))
    }
}
