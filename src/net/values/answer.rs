//! The answer of one member to a question.

use crate::questions::Unanswered;
use crate::types::Name;

/// The outcome of a question at one member.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The name of the member.
    pub from: Name,
    /// The member's answer, or the reason why there is none.
    pub result: Result<Vec<u8>, Unanswered>,
}
