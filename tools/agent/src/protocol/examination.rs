//! The answer to the request `examine`, with which `bruit doctor` makes an agent compare its settings and its clock
//! with those of the other members, and test the network between them.

use serde::{Deserialize, Serialize};

/// The results of an examination. Members are given by their names, in alphabetical order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Examination {
    /// The schema version: 1.
    pub schema: u32,
    /// How many other members were up.
    pub others: u32,
    /// The agent's `protocol.max_datagram`.
    pub max_datagram: u32,
    /// Among the routes to all members, the one with the smallest MTU. Null if the system does not tell.
    pub narrowest_route: Option<Route>,
    /// The comparison of the settings. Null if the members were not asked.
    pub settings: Option<Comparison>,
    /// The test whether a long value reaches the members. Null if it was not made.
    pub long_value: Option<LongValue>,
    /// The members whose wall clocks differ from the agent's by a second or more. Null if the members were not asked.
    pub clocks: Option<Vec<Clock>>,
    /// The test of the links between the members. Null if it was not made, or has not ended in time.
    pub links: Option<TestedLinks>,
    /// The reason why the members were not asked, or why the long value was not sent.
    pub skipped: Option<String>,
    /// Whether `skipped` is an error. If not, there was no reason to ask the members.
    pub failed: bool,
}

/// The route from the agent's host to a member, as the kernel knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The member.
    pub member: String,
    /// The MTU of the route, in bytes.
    pub mtu: u32,
    /// The length of the longest datagram that needs no fragments, in bytes of UDP payload.
    pub datagram_max: u32,
}

/// The settings of the other members, compared with those of the agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// How many members were asked.
    pub asked: u32,
    /// How many members have answered that they have the same settings.
    pub same: u32,
    /// The members that did not answer.
    pub silent: Vec<String>,
    /// The members that have not confirmed that they have received the question.
    pub unreached: Vec<String>,
    /// The members with other settings, in groups whose settings are the same.
    pub groups: Vec<Group>,
    /// Always false.
    pub more_may_differ: bool,
}

/// Members whose settings differ from those of the agent in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The members.
    pub members: Vec<String>,
    /// The settings that differ.
    pub differences: Vec<Difference>,
    /// Whether these are all differences. They may not be if the members run a version with other keys or defaults, or
    /// if their settings did not fit into a reply.
    pub complete: bool,
}

/// A setting with two values. A value is empty if the setting has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    /// The key, as in the configuration.
    pub key: String,
    /// The value at the agent.
    pub here: String,
    /// The value at the other members.
    pub there: String,
    /// Whether both values are the defaults of different profiles.
    pub from_profile: bool,
}

/// The result of sending a long value to all members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LongValue {
    /// The length of the value in bytes. Its datagram is about a hundred bytes longer.
    pub bytes: u32,
    /// How many members have received it.
    pub arrived: u32,
    /// The members that have received short values before and after the long one, but not the long one.
    pub lost: Vec<String>,
    /// Always empty.
    pub behind: Vec<String>,
}

/// A member whose wall clock differs from the agent's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    /// The member.
    pub member: String,
    /// Its clock is at least so many milliseconds ahead. Negative if it is behind.
    pub ahead_ms: i64,
}

/// The result of testing the links among a sample of the members. Each direction counts as a link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestedLinks {
    /// The size of the sample, with the agent.
    pub members: u32,
    /// How many links work.
    pub working: u32,
    /// How many links fail although the members at both ends are alive.
    pub broken: u32,
    /// The faults as sentences, the largest first.
    pub findings: Vec<String>,
}
