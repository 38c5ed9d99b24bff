//! The document that shows the state of an agent and its cluster at a glance. The page of the agent, `/status.json` and
//! `bruit top` are made from it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::view::{self, Fence, Usage, Voters, Zone};

/// How much attention a problem needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Nothing is wrong.
    Ok,
    /// Something needs attention, but not at once.
    Warning,
    /// Something does not work now.
    Critical,
}

/// The state of an agent and its cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// The schema version: 1.
    pub schema: u32,
    /// The time, for people.
    pub time: String,
    /// The severity of the worst problem.
    pub severity: Severity,
    /// The state of the cluster in one sentence.
    pub summary: String,
    /// All problems, the worst first.
    pub problems: Vec<Problem>,
    /// The agent that was asked.
    pub agent: About,
    /// How many members are in each state.
    pub counts: Counts,
    /// All members that the agent knows, the agent itself first, then in the order of their names.
    pub members: Vec<Member>,
    /// All zones, in the order of their names. The members without a zone are listed under an empty name.
    pub zones: Vec<ZoneStatus>,
    /// The recent traffic of the agent.
    pub traffic: Traffic,
    /// The rumors and the changes of keys that arrive from other members, by kind.
    pub messages: Vec<Messages>,
    /// How long the rounds of the event loop have taken in the last minute. Null if there were none.
    #[serde(default)]
    pub rounds: Option<Rounds>,
    /// The datagrams that were dropped or lost since the start, by reason. Reasons that did not occur are left out.
    pub drops: Vec<Drops>,
    /// The limits of the agent, for example on members and keys, and how much of each is used.
    pub limits: Vec<Limit>,
    /// Up to 32 of the shared keys that are in conflict.
    pub conflicts: Vec<String>,
    /// The number of all shared keys that are in conflict.
    pub conflict_count: usize,
    /// The last events and notices, the newest first.
    pub recent: Vec<Line>,
    /// The seeds that are given by a name, with the results of their last lookups.
    pub seed_names: Vec<SeedName>,
}

/// A seed that is given by a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedName {
    /// The seed, as HOST:PORT.
    pub name: String,
    /// How many addresses the last lookup has found.
    pub addresses: u32,
    /// The reason why the last lookup has failed. Null if it has not, or if none has ended yet.
    pub error: Option<String>,
    /// How long the last lookup took, or how long the present one has lasted if that is longer.
    pub took_ms: u64,
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// How much attention the problem needs.
    pub severity: Severity,
    /// The kind of the problem, for scripts.
    pub kind: String,
    /// A description of the problem, with names and numbers.
    pub text: String,
    /// Advice on how to solve the problem. Empty if `text` already contains it.
    pub advice: String,
}

/// The agent that was asked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct About {
    /// The name of the agent.
    pub name: String,
    /// The label of the cluster.
    pub cluster: String,
    /// The second label that the agent accepts, while the cluster changes its label.
    pub accept_cluster: Option<String>,
    /// The zone of the agent; may be empty.
    pub zone: String,
    /// The address at which other members reach the agent.
    pub addr: String,
    /// The version of the program.
    pub version: String,
    /// The phase that the agent is in: `idle`, `joining`, `joined`, `leaving` or `left`.
    pub phase: String,
    /// Seconds since the agent started.
    pub uptime_s: f64,
    /// The local health score, as in Lifeguard; 0 is healthy.
    pub health: u32,
    /// Milliseconds since the last round of the event loop.
    pub since_last_round_ms: u64,
    /// The age of the counters in this document, in milliseconds. It grows while the event loop stands still.
    pub data_age_ms: u64,
    /// Whether the agent sees a majority of the voters: `majority`, `minority`, or `undeclared` if its configuration
    /// declares no voters.
    pub standing: String,
    /// How many voters the agent sees. Null if its configuration declares none.
    pub voters: Option<Voters>,
    /// The agent's fence, which is valid while a majority of the voters answers the agent. Null if it has none.
    pub fence: Option<Fence>,
    /// The data folder. Null if the agent has none, or has not opened it yet.
    pub storage: Option<view::Storage>,
}

/// How many members are in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Members in zones that can be reached, by state.
    #[serde(flatten)]
    pub reachable: view::Counts,
    /// Members in a zone that cannot be reached.
    pub unreachable: u32,
}

impl Counts {
    /// Returns the number of members with this state, or `None` if there is no such state.
    pub fn of_mut(&mut self, state: &str) -> Option<&mut u32> {
        if state == "unreachable" { Some(&mut self.unreachable) } else { self.reachable.of_mut(state) }
    }

    /// Returns the number of members that should be up: all but those that have left.
    pub const fn expected(&self) -> u32 {
        self.reachable.alive + self.reachable.suspect + self.reachable.dead + self.unreachable
    }
}

/// A member as the agent sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    /// The name of the member.
    pub name: String,
    /// `alive`, `suspect`, `dead`, `left`, or `unreachable` if its zone cannot be reached.
    pub state: String,
    /// The zone of the member; may be empty.
    pub zone: String,
    /// The address of the member.
    pub addr: String,
    /// The smoothed round-trip time in microseconds. Null until a ping has been answered.
    pub rtt_us: Option<u64>,
    /// Milliseconds since the agent last heard from the member. Null for the agent itself, and if it never has.
    pub last_heard_ms: Option<u64>,
    /// The tags of the member.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// Whether the member has announced that it will leave. Missing if it has not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
    /// The members that suspect this one to have failed. Missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub suspected_by: Vec<String>,
    /// The link to the member, and whether it is left behind.
    #[serde(flatten)]
    pub route: view::Route,
}

/// A zone, and the recent traffic of the agent with it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ZoneStatus {
    /// The zone, as in `bruit zones --json`.
    #[serde(flatten)]
    pub zone: Zone,
    /// Bytes that the agent sends to the zone in a second.
    pub sent_bytes_s: f64,
    /// Bytes that the agent receives from the zone in a second.
    pub received_bytes_s: f64,
}

/// The recent traffic of the agent, per second. Bytes are UDP payload.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Traffic {
    /// The time over which all rates in this document are averaged, in seconds. The first document after the start of
    /// the agent covers the time since the start, and so does every further document within the next second.
    pub over_s: f64,
    /// Datagrams sent.
    pub sent_datagrams_s: f64,
    /// Bytes sent.
    pub sent_bytes_s: f64,
    /// Datagrams received.
    pub received_datagrams_s: f64,
    /// Bytes received.
    pub received_bytes_s: f64,
    /// Datagrams dropped or lost.
    pub dropped_datagrams_s: f64,
    /// Rumors published here.
    #[serde(default)]
    pub published_s: f64,
    /// Keys written or removed here.
    #[serde(default)]
    pub written_s: f64,
}

/// The durations of the recent rounds of the event loop. Each is rounded up to the end of its range.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Rounds {
    /// The time that the figures cover, in seconds.
    pub over_s: f64,
    /// The number of rounds that were measured.
    pub count: u64,
    /// The median.
    pub p50_us: u64,
    /// The 99th percentile.
    pub p99_us: u64,
    /// The longest.
    pub max_us: u64,
}

/// The rumors of one class, or the changes of keys, that arrive from other members.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Messages {
    /// `urgent`, `normal` or `bulk` for rumors of that class, and `changes` for changes of keys.
    pub kind: String,
    /// Messages since the start.
    pub total: u64,
    /// How many messages have recently arrived per second.
    pub per_s: f64,
    /// The median of the estimated ages of the recent messages when they arrived, in microseconds, rounded up to the end
    /// of its range. Null if there was none.
    pub age_p50_us: Option<u64>,
    /// The 99th percentile of the ages of the recent messages when they arrived, in microseconds.
    pub age_p99_us: Option<u64>,
}

/// Datagrams that were dropped or lost for one reason.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Drops {
    /// The reason, as in `bruit stat`.
    pub reason: String,
    /// The reason in words.
    pub meaning: String,
    /// Datagrams since the start.
    pub total: u64,
    /// How many datagrams were recently dropped or lost per second for this reason.
    pub per_s: f64,
}

/// A limit, and how much of it is used.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Limit {
    /// The name of the limit, as in the configuration.
    pub name: String,
    /// How much of the limit is used, and the limit itself.
    #[serde(flatten)]
    pub usage: Usage,
    /// Whether new entries are refused when the limit is reached. At the other limits, old entries make room for new
    /// ones, or the node waits a moment.
    pub refuses: bool,
}

impl Limit {
    /// Whether at least 80 % of the limit is used, and new entries are refused when the limit is reached.
    pub fn fills_up(&self) -> bool {
        self.refuses && u64::from(self.usage.used) * 10 >= u64::from(self.usage.max) * 8
    }
}

/// An event or notice that the agent has logged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The time, for people.
    pub time: String,
    /// `info`, `warn` or `error`.
    pub level: String,
    /// The name of the event.
    pub event: String,
    /// The event as a sentence.
    pub text: String,
}
