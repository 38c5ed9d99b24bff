//! The queries of a round, and their replies.

use serde::{Deserialize, Serialize};

use crate::running::queries::Query;

/// The most members in a round. The number of calls is the square of it.
pub const MEMBERS_MAX: usize = 24;

/// A step of a round, for one member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    pub task: Task,
    /// The ids of the members of the round.
    pub ids: Vec<u64>,
    /// The id of a member that the asker cannot reach. The receiver passes the request on, and returns that member's reply.
    pub relay_to: Option<u64>,
}

/// The action of a [`Request`], which is taken for each member of the round.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Task {
    /// Read the highest packet counter that was received from it.
    Count,
    /// Send it a [`Ping`], and measure the loss on the way to it.
    Call,
}

/// The results of a [`Task`], in the order of the ids.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Counters(Vec<u64>),
    Calls {
        calls: Vec<Call>,
        /// Whether the link to each member is lossy.
        lossy: Vec<bool>,
        /// Whether the caller has been left behind by a stream within the last minute.
        is_left_behind: bool,
    },
}

impl Query for Request {
    const TOPIC: &str = "bruit.links";
    type Reply = Reply;
}

/// The query of a call. No member has a handler for it, so the event loop itself responds, after one round trip.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ping;

impl Query for Ping {
    const TOPIC: &str = "bruit.links.call";
    type Reply = ();
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// The call was not made, or may not have been sent.
    Unsure,
    /// The member has responded, so both directions work.
    Answered,
    /// The call was sent again and again, without a response.
    Silent,
    /// The caller counts the member as down, and so does not call it.
    Down,
}
