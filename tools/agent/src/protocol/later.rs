//! The requests and fields that are newer than the released types of this module. Programs can match and build those
//! types exhaustively, so they cannot grow. These can.

use bruit_terminal::failure::Failure;
use serde::{Deserialize, Serialize};

use super::framing;
use super::view::{Info, Left, Stranded};

/// A request to the agent that is not a [`Request`](super::Request). Each has one short answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cmd", rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum LaterRequest {
    /// Remove all members that are not up, so that a stranded agent accepts the smaller cluster.
    RemoveMissing {},
    /// Ask the voters whether a member may still hold a fence.
    MayHoldFence {
        /// The member's name. The agent need not know it.
        node: String,
    },
}

impl LaterRequest {
    /// Parses a line. Returns `None` if it names none of these requests.
    pub fn parse(line: &str) -> Option<Result<Self, Failure>> {
        #[derive(Deserialize)]
        struct Named {
            cmd: String,
        }
        let Named { cmd } = serde_json::from_str(line).ok()?;
        matches!(&*cmd, "remove_missing" | "may_hold_fence").then(|| framing::parse_as(line))
    }
}

/// The whole answer to `info`.
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FullInfo {
    /// The other fields.
    #[serde(flatten)]
    pub info: Info,
    /// How much of its cluster the agent sees, if that is half of it or less. Otherwise null.
    #[serde(default)]
    pub stranded: Option<Stranded>,
}

/// The whole answer to `leave`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Departure {
    /// The other fields.
    #[serde(flatten)]
    pub left: Left,
    /// Whether the agent knew other members, but none has confirmed that it holds all keys and rumors.
    #[serde(default)]
    pub unconfirmed: bool,
}

#[cfg(test)]
mod tests {
    use bruit_terminal::output;

    use super::*;

    #[test]
    fn requests_are_json_with_known_fields() {
        let cases = [
            (LaterRequest::RemoveMissing {}, r#"{"cmd":"remove_missing"}"#),
            (LaterRequest::MayHoldFence { node: "a".to_owned() }, r#"{"cmd":"may_hold_fence","node":"a"}"#),
        ];
        for (request, text) in cases {
            assert_eq!(output::json(&request), text);
            assert_eq!(LaterRequest::parse(text).and_then(Result::ok), Some(request));
        }
        let wrong = LaterRequest::parse(r#"{"cmd":"may_hold_fence"}"#).and_then(Result::err);
        assert!(wrong.is_some_and(|no| no.cause.contains("missing field `node`")));
        assert!(LaterRequest::parse(r#"{"cmd":"members"}"#).is_none());
    }
}
