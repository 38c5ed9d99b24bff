//! The public types of questions: what a program asks, and what it gets back.

use core::fmt;
use core::time::Duration;

use super::messages::question_offer::TIMEOUT_MAX_MS;
use crate::config::QUESTION_PAYLOAD_MAX;
use crate::types::{Name, NodeId, Span, Topic};

/// The greatest number of tags by which a question selects members.
pub(super) const TAGS_MAX: usize = 8;

/// A question, and the members that it is for. By default these are all members, the asker included.
///
/// ```
/// # use core::time::Duration;
/// let question = bruit::Question::new("load", "cpu").with_tag("role", "web").timeout(Duration::from_secs(1));
/// ```
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Question<'a> {
    pub(crate) topic: &'a str,
    pub(crate) payload: &'a [u8],
    pub(crate) to: Option<NodeId>,
    pub(crate) zone: Option<&'a str>,
    tags: [(&'a str, &'a str); TAGS_MAX],
    /// The number of calls of [`Question::with_tag`], which may exceed [`TAGS_MAX`].
    tag_count: usize,
    pub(crate) timeout: Span,
    pub(crate) is_message: bool,
}

impl<'a> Question<'a> {
    /// Creates a question to all members. The payload can have up to [`QUESTION_PAYLOAD_MAX`] bytes.
    pub fn new(topic: &'a str, payload: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self {
            topic,
            payload: payload.as_ref(),
            to: None,
            zone: None,
            tags: [("", ""); TAGS_MAX],
            tag_count: 0,
            timeout: Span::secs(5),
            is_message: false,
        }
    }

    /// Creates a message: a question whose empty answer, the receipt, is sent when the receiving program takes it.
    pub fn message(topic: &'a str, payload: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        Self { is_message: true, ..Self::new(topic, payload) }
    }

    /// Asks only the member with this name.
    pub fn to(self, name: &str) -> Self {
        Self { to: Some(NodeId::from_name(name)), ..self }
    }

    /// Asks only members with this tag. With several calls, at most 8, a member must have all of the tags.
    pub fn with_tag(mut self, key: &'a str, value: &'a str) -> Self {
        if let Some(tag) = self.tags.get_mut(self.tag_count) {
            *tag = (key, value);
        }
        self.tag_count += 1;
        self
    }

    /// Asks only members of this zone.
    pub const fn in_zone(self, zone: &'a str) -> Self {
        Self { zone: Some(zone), ..self }
    }

    /// Sets how long to wait for answers. The default is 5 s, and more than a day counts as a day.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(Duration::from_millis(TIMEOUT_MAX_MS.into())).into(), ..self }
    }

    /// Returns the tags that a member must have.
    pub(crate) fn tags(&self) -> &[(&'a str, &'a str)] {
        &self.tags[..self.tag_count.min(TAGS_MAX)]
    }

    /// Checks the limits that do not depend on a node.
    pub(crate) const fn check(&self) -> Result<(), QuestionError> {
        if self.tag_count > TAGS_MAX { Err(QuestionError::TooManyTags) } else { check_payload(self.payload) }
    }
}

/// Checks the length of a question's payload or of an answer.
pub(crate) const fn check_payload(payload: &[u8]) -> Result<(), QuestionError> {
    if payload.len() > QUESTION_PAYLOAD_MAX { Err(QuestionError::TooLong { got: payload.len() }) } else { Ok(()) }
}

/// Identifies a question at one node: one that the node has asked, or one that it shall answer. It is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QuestionId(pub(super) u64);

impl QuestionId {
    /// Returns the id as a number.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }

    /// Returns the id with this number.
    #[must_use]
    pub const fn from_u64(number: u64) -> Self {
        Self(number)
    }
}

/// An item of [`Node::poll_question`](crate::Node::poll_question). Its bytes lie in the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QuestionEvent<'a> {
    /// A member asks this node. Call [`Node::reply`](crate::Node::reply) or [`Node::decline`](crate::Node::decline),
    /// at once or later.
    #[non_exhaustive]
    Asked {
        /// The id for the reply.
        id: QuestionId,
        /// The name of the asker.
        from: Name,
        /// The topic: `Topic::new` of its name.
        topic: Topic,
        /// The payload.
        payload: &'a [u8],
        /// The time for which the asker still waits.
        within: Span,
        /// Whether this is a [message](Question::message), which needs no reply.
        is_message: bool,
    },
    /// A member has answered a question of this node, or will not answer it. Each member that was asked appears once.
    #[non_exhaustive]
    Answered {
        /// The id that [`Node::ask`](crate::Node::ask) has returned.
        id: QuestionId,
        /// The name of the member. If the node has forgotten the member meanwhile, its id in hexadecimal.
        from: Name,
        /// The answer, or the reason why there is none.
        answer: Result<&'a [u8], Unanswered>,
        /// The number of members that are still to come. With 0, the question has ended.
        remaining: u32,
    },
}

/// The reason why a member has not answered a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Unanswered {
    /// The member has failed, left or restarted, or its zone cannot be reached. It may have handled the question.
    Dead,
    /// The member does not answer the topic. It has not handled the question.
    NoHandler,
    /// The member had no room or no free handler for the question until the deadline. It has not handled the question.
    Busy,
    /// Does not occur: a node with another version of the protocol is no member.
    TooOld,
    /// No answer has come by the deadline, or the member's program has dropped the question. It may have handled it.
    Silent,
}

impl Unanswered {
    /// Returns the name of the reason: `dead`, `no_handler`, `busy`, `too_old` or `silent`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::NoHandler => "no_handler",
            Self::Busy => "busy",
            Self::TooOld => "too_old",
            Self::Silent => "silent",
        }
    }
}

impl fmt::Display for Unanswered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dead => "the member has failed, left or restarted",
            Self::NoHandler => "the member does not answer this topic",
            Self::Busy => "the member is busy with other questions",
            Self::TooOld => "the member's version of bruit is too old for questions",
            Self::Silent => "the member has not answered",
        })
    }
}

impl core::error::Error for Unanswered {}

/// The reason why a call about questions has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum QuestionError {
    /// The node is not a member of a cluster.
    NotJoined,
    /// No member has the name that [`Question::to`] got.
    UnknownMember,
    /// No member has the tags and the zone of the question.
    NoMatch,
    /// The payload is longer than [`QUESTION_PAYLOAD_MAX`].
    TooLong {
        /// The length in bytes.
        got: usize,
    },
    /// The question names more than 8 tags.
    TooManyTags,
    /// Other questions or answers take the room. Nothing was sent.
    NoRoom,
    /// The node answers as many topics as [`QuestionLimits::topics`](crate::QuestionLimits::topics) permits.
    TooManyTopics,
    /// The node answers this topic already.
    TopicTaken,
    /// The question needs no reply any more: it has one, or its asker has stopped waiting.
    Over,
    /// The node was created [without questions](crate::Params::without_questions).
    Disabled,
    /// The node has ended.
    Stopped,
    /// The event loop has not responded in time: it hangs, or has too little processor time.
    Stalled,
    /// The thread that passes questions and answers to the program could not be started.
    NoThread,
    /// A message has got no receipt.
    Unanswered(Unanswered),
}

impl fmt::Display for QuestionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotJoined => "the node is not a member of a cluster; try again when it has joined",
            Self::UnknownMember => "no member has this name; list the members to see their names",
            Self::NoMatch => "no member has these tags and this zone; list the members to see theirs",
            Self::TooLong { got } => {
                return write!(
                    f,
                    "the payload has {got} bytes, and the limit is {QUESTION_PAYLOAD_MAX}; send it in parts"
                );
            }
            Self::TooManyTags => "a question can select members by at most 8 tags; name fewer",
            Self::NoRoom => "other questions or answers take all room; try again later, or raise the QuestionLimits",
            Self::TooManyTopics => "the node answers as many topics as it can; raise QuestionLimits::topics",
            Self::TopicTaken => "the node answers this topic already; stop that first, or choose another topic",
            Self::Over => "the question has a reply already, or its asker has stopped waiting",
            Self::Disabled => "the node was created without questions; remove the call of Params::without_questions",
            Self::Stopped => "the node is stopped; start a new one",
            Self::Stalled => "the node's event loop has not responded in time; give the process more processor time",
            Self::NoThread => "the system refused a thread for questions; raise the limit on threads",
            Self::Unanswered(reason) => return reason.fmt(f),
        })
    }
}

impl core::error::Error for QuestionError {}
