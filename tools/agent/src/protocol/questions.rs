//! The requests and lines by which clients ask members, and answer their questions.

use std::collections::BTreeMap;

use bruit::{QUESTION_PAYLOAD_MAX, QuestionError};
use serde::{Deserialize, Serialize};

use super::hex::{payload_fields, text_or_hex};
use crate::terminal::failure::{Code, Failure};

/// The number of questions that a client answers at the same time, unless it asks for another.
pub const AT_ONCE: u16 = 16;
/// The most questions that a client can answer at the same time. The node takes no more for one topic.
pub const AT_ONCE_MAX: u16 = 64;

/// A question to members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ask {
    /// The name of the topic.
    pub topic: String,
    /// The payload as text. If `payload_hex` is missing too, the payload is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload as hexadecimal digits, instead of `payload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_hex: Option<String>,
    /// The name of the only member to ask.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The tags that a member must have to be asked.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The zone whose members are asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// How long to wait for answers; 5 s if missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Whether this is a message, whose answer is an empty receipt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub message: bool,
}

/// A request to answer the questions on a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// The name of the topic.
    pub topic: String,
    /// The most questions that the client has without having replied; [`AT_ONCE`] if missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_once: Option<u16>,
}

/// The answer of a client to a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reply {
    /// The id of the question.
    pub id: u64,
    /// The answer as text. If `payload_hex` is missing too, the answer is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The answer as hexadecimal digits, instead of `payload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_hex: Option<String>,
}

impl Ask {
    /// Returns the bytes of the payload.
    ///
    /// # Errors
    /// As [`Payload::bytes`].
    pub fn payload(&self) -> Result<Vec<u8>, Failure> {
        bytes(self.payload.as_deref(), self.payload_hex.as_deref())
    }
}

impl Reply {
    /// Returns the bytes of the answer.
    ///
    /// # Errors
    /// As [`Payload::bytes`].
    pub fn payload(&self) -> Result<Vec<u8>, Failure> {
        bytes(self.payload.as_deref(), self.payload_hex.as_deref())
    }
}

fn bytes(text: Option<&str>, hex: Option<&str>) -> Result<Vec<u8>, Failure> {
    let bytes = text_or_hex("payload", text, hex)?.into_owned();
    check_length(&bytes).map(|()| bytes)
}

/// Checks the length of a question's payload, or of an answer.
///
/// # Errors
/// If it is longer than [`QUESTION_PAYLOAD_MAX`].
pub fn check_length(payload: &[u8]) -> Result<(), Failure> {
    let got = payload.len();
    if got > QUESTION_PAYLOAD_MAX { Err(Failure::because(QuestionError::TooLong { got })) } else { Ok(()) }
}

/// Checks that a client may use a topic.
///
/// # Errors
/// [`Code::Usage`] if the topic is empty, or one of bruit's own.
pub fn check_topic(topic: &str) -> Result<(), Failure> {
    if topic.is_empty() {
        return Err(Failure::new(Code::Usage, "the topic is empty; give it a name"));
    }
    if topic.starts_with("bruit.") {
        return Err(Failure::new(Code::Usage, "bruit uses the topics that begin with `bruit.` for itself")
            .advise("choose another name"));
    }
    Ok(())
}

/// The bytes of a question or an answer in a line of the agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payload {
    /// The bytes as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The bytes as hexadecimal digits, if they are not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_hex: Option<String>,
}

impl Payload {
    /// Returns the bytes as text if they are UTF-8, and as hexadecimal digits otherwise.
    pub fn of(bytes: Vec<u8>) -> Self {
        let (payload, payload_hex) = payload_fields(bytes);
        Self { payload, payload_hex }
    }

    /// Returns the bytes.
    ///
    /// # Errors
    /// If both fields are present, the digits are not valid, or the bytes are too many.
    pub fn bytes(&self) -> Result<Vec<u8>, Failure> {
        bytes(self.payload.as_deref(), self.payload_hex.as_deref())
    }
}

/// The answer of one member.
#[derive(Debug, Serialize, Deserialize)]
pub struct Answered {
    /// The name of the member.
    pub name: String,
    /// Its answer.
    #[serde(flatten)]
    pub payload: Payload,
}

/// A member that has not answered.
#[derive(Debug, Serialize, Deserialize)]
pub struct Missing {
    /// The name of the member.
    pub name: String,
    /// The [name](bruit::Unanswered::name) of the reason.
    pub reason: String,
}

/// One of the lines that follow an [`Ask`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Outcome {
    /// A member has answered.
    Answer(Answered),
    /// A member will not answer.
    Missing(Missing),
    /// The last line.
    Done {
        /// The time since the request.
        took_ms: u64,
    },
}

/// A question for the client that answers its topic.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename = "question")]
pub struct Question {
    /// The time at which the agent sent the question, by RFC 3339.
    pub time: String,
    /// The number by which the client replies.
    pub id: u64,
    /// The name of the asker.
    pub from: String,
    /// The payload.
    #[serde(flatten)]
    pub payload: Payload,
    /// The time that the client has for its reply, from `time` on.
    pub left_ms: u64,
    /// Whether this is a message. Its sender has got a receipt, and does not see the reply.
    pub message: bool,
}

/// The document of `bruit ask`.
#[derive(Debug, Serialize)]
pub struct Answers {
    /// The schema version: 1.
    pub schema: u32,
    /// The answers, sorted by name.
    pub answers: Vec<Answered>,
    /// The members that have not answered, sorted by name.
    pub missing: Vec<Missing>,
    /// The time until the last member was accounted for.
    pub took_ms: u64,
}
