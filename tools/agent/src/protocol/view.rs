//! The JSON documents that `--json` prints, each with `"schema": 1`. The tables that people see are made from these
//! documents.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};

/// Names with values, in the order in which they were added. In JSON this is an object.
#[derive(Clone, Debug)]
pub struct Pairs<T>(pub Vec<(String, T)>);

impl<T> Pairs<T> {
    /// Returns the value with this name.
    pub fn get(&self, name: &str) -> Option<&T> {
        self.0.iter().find(|(n, _)| n == name).map(|(_, value)| value)
    }
}

impl<T, N: Into<String>> FromIterator<(N, T)> for Pairs<T> {
    fn from_iter<I: IntoIterator<Item = (N, T)>>(pairs: I) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }
}

impl<T: Serialize> Serialize for Pairs<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Pairs<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader<T>(std::marker::PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Reader<T> {
            type Value = Pairs<T>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs<T>, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Pairs(pairs))
            }
        }
        deserializer.deserialize_map(Reader(std::marker::PhantomData))
    }
}

/// The answer to `bruit members --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Members {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// All members in the agent's table, the agent itself first.
    pub members: Vec<Member>,
    /// The fingerprint of the membership. Agents with the same membership have equal fingerprints.
    pub membership_fingerprint: String,
}

/// A member as the agent sees it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Member {
    /// The member's name.
    pub name: String,
    /// The member's id: the hash of its name, as 16 hexadecimal digits.
    pub id: String,
    /// The address at which the member listens.
    pub addr: String,
    /// The state of the member: `alive`, `suspect`, `dead` or `left`.
    pub state: String,
    /// The incarnation in the form that members send to each other: the generation and the count of refutations in one
    /// number.
    pub incarnation: u64,
    /// The member's generation. This number grows with each start of a node with this name, and also when a running
    /// node changes its address or its tags.
    pub life: u32,
    /// The member's zone.
    pub zone: String,
    /// The member's tags.
    pub tags: BTreeMap<String, String>,
    /// The smoothed round-trip time in microseconds. Null until a ping has been answered.
    pub rtt_us: Option<u64>,
    /// Milliseconds since the agent last heard from the member. Null for the agent itself, and if it never has. Missing
    /// in answers from earlier builds.
    #[serde(default)]
    pub last_heard_ms: Option<u64>,
    /// The boot id, which identifies this instance of the member: 16 hexadecimal digits.
    pub boot_id: String,
    /// Whether the member is in a zone that cannot be reached. Its state is then the last known one. Missing in answers
    /// from earlier builds.
    #[serde(default)]
    pub unreachable: bool,
    /// Whether the member has announced that it will leave. It still takes part in the cluster. Missing in answers from
    /// earlier builds.
    #[serde(default)]
    pub leaving: bool,
}

/// The answer to `bruit zones --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Zones {
    /// The schema version: 1.
    pub schema: u32,
    /// The agent's own zone; empty if it has none.
    #[serde(rename = "self")]
    pub own: String,
    /// All zones in the order of their names. The members without a zone are listed under an empty name.
    pub zones: Vec<Zone>,
}

/// A zone as the agent sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Zone {
    /// The name of the zone.
    pub zone: String,
    /// Members that are alive, the agent included.
    pub alive: u32,
    /// Members that are suspected.
    pub suspect: u32,
    /// Members that are dead.
    pub dead: u32,
    /// Members that are not dead, but in a zone that cannot be reached.
    pub unreachable: u32,
    /// For how many milliseconds the zone has been unreachable. Null if it can be reached.
    pub unreachable_ms: Option<u64>,
    /// If the zone answers other members but not the agent: a member that reaches it. Otherwise null.
    #[serde(default)]
    pub through: Option<String>,
    /// The agent's bridges to the zone: the members that receive its rumors, updates and writes, and forward them
    /// inside the zone.
    pub bridges: Vec<String>,
    /// Datagrams that the agent has sent to the zone.
    pub sent_datagrams: u64,
    /// Bytes of UDP payload that the agent has sent to the zone.
    pub sent_bytes: u64,
    /// Datagrams that the agent has received from the zone.
    pub received_datagrams: u64,
    /// Bytes of UDP payload that the agent has received from the zone.
    pub received_bytes: u64,
}

/// The answer to `bruit info --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Info {
    /// The schema version: 1.
    pub schema: u32,
    /// The agent's name.
    pub name: String,
    /// The agent's id, which is the hash of its name.
    pub id: String,
    /// The boot id, which identifies this instance of the agent.
    pub boot_id: String,
    /// The cluster's label.
    pub cluster: String,
    /// The second label that the agent accepts, while the cluster changes its label.
    #[serde(default)]
    pub accept_cluster: Option<String>,
    /// The address at which other members reach the agent.
    pub addr: String,
    /// The address to which the agent's socket is bound.
    pub bind: String,
    /// The agent's zone.
    pub zone: String,
    /// The profile (`lan`, `wan`, `local` or `realtime`) that the protocol's parameters come from.
    pub profile: String,
    /// The phase that the agent is in: `idle`, `joining`, `joined`, `leaving` or `left`.
    pub phase: String,
    /// Whether the agent is a member that holds the keys of its cluster. Missing in answers from earlier builds.
    #[serde(default)]
    pub ready: Option<bool>,
    /// Seconds since the agent started.
    pub uptime_s: f64,
    /// The local health score, as in Lifeguard; 0 is healthy.
    pub health: u32,
    /// How much of each limit is used.
    pub limits: Pairs<Usage>,
    /// The bytes of memory that the node allocated at its start.
    pub memory_bytes: u64,
    /// How many allocations the node's event loop has made since it started. Null unless the agent is built with
    /// `count-alloc`.
    pub allocations_after_start: Option<u64>,
    /// The fingerprints of the data that the agent holds.
    pub fingerprints: Fingerprints,
    /// How many datagrams one system call sends or receives: several (`mmsg`) or one (`single`).
    pub io: String,
    /// How many event loops work for the node. Missing in answers from earlier builds, which have one.
    #[serde(default)]
    pub loops: Option<u32>,
    /// The socket buffers that the kernel granted.
    pub socket: Socket,
    /// Milliseconds since the last round of the node's event loop. More than a second or two means that the loop is
    /// stuck or gets too little processor time.
    pub since_last_round_ms: u64,
    /// The version of the program.
    pub version: String,
    /// The process id.
    pub pid: u32,
    /// The path of the control socket.
    pub control: String,
    /// The address at which the agent answers HTTP requests. Null if it does not.
    #[serde(default)]
    pub http: Option<String>,
    /// How many members are in each state. Missing in answers from earlier builds.
    #[serde(default)]
    pub members: Option<Counts>,
    /// The limits of the control socket, and how much of each limit the clients use. Missing in answers from earlier
    /// builds.
    #[serde(default)]
    pub clients: Option<Clients>,
    /// Whether the agent sees a majority of the voters: `majority`, `minority`, or `undeclared` if its configuration
    /// declares no voters. Missing in answers from earlier builds.
    #[serde(default)]
    pub standing: Option<String>,
    /// How many voters the agent sees. Null if its configuration declares none.
    #[serde(default)]
    pub voters: Option<Voters>,
    /// The agent's fence, which is valid while a majority of the voters answers the agent. Null if it has none.
    #[serde(default)]
    pub fence: Option<Fence>,
    /// How the agent encrypts its datagrams. Null if it does not, and missing in answers from earlier builds.
    #[serde(default)]
    pub seal: Option<Seal>,
    /// The id of the key that the agent lacks, if it is locked out of its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_key: Option<String>,
    /// The members that are up and speak a version of the protocol below 4. Missing in answers from earlier builds.
    #[serde(default)]
    pub older_members: Option<Vec<String>>,
    /// The setting `limits.state_value`. Missing in answers from earlier builds.
    #[serde(default)]
    pub state_value_max: Option<u32>,
    /// The data folder. Null if the agent has none.
    #[serde(default)]
    pub storage: Option<Storage>,
    /// The folding of shared keys. Null while the event loop does not answer, and in answers from earlier builds.
    #[serde(default)]
    pub folding: Option<Folding>,
    /// How much of its cluster the agent sees, if that is half of it or less. Otherwise null.
    #[serde(default)]
    pub stranded: Option<Stranded>,
}

/// How much of its cluster a stranded agent sees.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Stranded {
    /// The number of members that are up, including the agent.
    pub up: u32,
    /// The number of members that are up or missing.
    pub of: u32,
    /// Whether both numbers count only the declared voters.
    pub counts_voters: bool,
}

impl From<bruit::Stranded> for Stranded {
    fn from(bruit::Stranded { up, of, counts_voters, .. }: bruit::Stranded) -> Self {
        Self { up, of, counts_voters }
    }
}

impl Stranded {
    /// Returns the numbers, for example `1 of 5 members`.
    #[must_use]
    pub fn seen(&self) -> String {
        format!("{} of {} {}", self.up, self.of, if self.counts_voters { "voters" } else { "members" })
    }

    /// Returns what an operator can do.
    #[must_use]
    pub const fn remedy(&self) -> &'static str {
        if self.counts_voters {
            "Start the other voters, or repair the network to them. If they are gone for good, run `bruit remove --missing`, \
             and lower `voters` at every agent"
        } else {
            "Start the other members, or repair the network to them. If they are gone for good, run `bruit remove --missing`"
        }
    }
}

/// The folding of shared keys, which replaces old writes by a checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Folding {
    /// How many checkpoints the agent has installed since its start.
    pub checkpoints: u64,
    /// The name or id of the member for which a fold waits.
    pub waits_for: Option<String>,
}

/// The data folder of an agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Storage {
    /// The path of the folder.
    pub dir: String,
    /// When the state was last stored, in milliseconds since 1970. Null if it never was.
    pub stored_at_ms: Option<u64>,
    /// The milliseconds since then.
    pub stored_ago_ms: Option<u64>,
    /// Whether nothing has changed since then.
    pub current: bool,
    /// The size of the last snapshot.
    pub bytes: u64,
    /// How many snapshots the agent has stored since its start.
    pub snapshots: u64,
    /// How many attempts have failed since its start.
    pub failures: u64,
    /// Whether the last attempt has failed.
    pub failing: bool,
    /// The reason for that.
    pub error: Option<String>,
}

impl Storage {
    /// Says when the state was last stored, such as `stored 2m 5s ago, and unchanged since`.
    pub fn when(&self) -> String {
        let ago = |ms: u64| humantime::format_duration(std::time::Duration::from_secs(ms / 1_000));
        let when = self.stored_ago_ms.map_or_else(|| "never stored".to_owned(), |ms| format!("stored {} ago", ago(ms)));
        match (self.failing, self.current) {
            (true, _) => format!("{when}; FAILING: {}", self.error.as_deref().unwrap_or("the disk refuses writes")),
            (false, true) if self.stored_ago_ms.is_some() => format!("{when}, and unchanged since"),
            (false, _) => when,
        }
    }
}

/// How an agent encrypts and authenticates its datagrams.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Seal {
    /// The name of the cipher with which the agent encrypts.
    pub suite: String,
    /// The ids of the keys that the agent has. The first one is that of the key with which it encrypts.
    pub keys: Vec<String>,
    /// Whether the agent also accepts datagrams without encryption.
    pub accepts_unsealed: bool,
    /// Whether the agent sends its datagrams without encryption.
    pub sends_unsealed: bool,
}

/// The fence of an agent, which shows whether the agent may act for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fence {
    /// Whether the fence is valid: a majority of the voters has answered the agent within the time to live of the
    /// fence.
    pub valid: bool,
    /// Milliseconds until the fence is no longer valid, unless voters answer the agent again. 0 if it is not valid now.
    pub remaining_ms: u64,
}

/// How many voters an agent sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voters {
    /// Voters that are up. This includes suspected ones.
    pub up: u32,
    /// Voters in the member table that are up or dead, but have not left. This is at least the highest number of voters
    /// that the agent has seen up at the same time.
    pub known: u32,
    /// The number of voters that the agent's configuration declares.
    pub declared: u32,
}

/// How many members are in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Members that are up and not suspected.
    pub alive: u32,
    /// Members that are up but suspected to have failed.
    pub suspect: u32,
    /// Members that have failed.
    pub dead: u32,
    /// Members that have left: they announced it before they ended.
    pub left: u32,
}

impl Counts {
    /// Counts members by the names of their states.
    pub fn of<'a>(states: impl Iterator<Item = &'a str>) -> Self {
        let mut counts = Self::default();
        for state in states {
            if let Some(count) = counts.of_mut(state) {
                *count += 1;
            }
        }
        counts
    }

    /// Returns the number of members with this state, or `None` if there is no such state.
    pub fn of_mut(&mut self, state: &str) -> Option<&mut u32> {
        Some(match state {
            "alive" => &mut self.alive,
            "suspect" => &mut self.suspect,
            "dead" => &mut self.dead,
            "left" => &mut self.left,
            _ => return None,
        })
    }
}

impl fmt::Display for Counts {
    /// Writes the counts like `3 up, 1 dead, 2 left`. States without members are left out.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} up", self.alive + self.suspect)?;
        for (count, state) in [(self.suspect, "suspected"), (self.dead, "dead"), (self.left, "left")] {
            if count > 0 {
                write!(f, ", {count} {state}")?;
            }
        }
        Ok(())
    }
}

/// The limits of the control socket, and how much of each limit the clients use.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Clients {
    /// Open connections.
    pub connections: Usage,
    /// Bytes of answers that are being built or have not been read.
    pub answer_bytes: Usage,
    /// Bytes of events and rumors that subscribers have not read.
    pub line_bytes: Usage,
}

/// How much of a limit is used.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// The amount in use.
    pub used: u32,
    /// The largest amount that can be in use.
    pub max: u32,
}

/// Fingerprints of the data that the agent holds. Nodes that hold the same data have equal fingerprints.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fingerprints {
    /// The fingerprint of the membership, without recent changes.
    pub membership: String,
    /// The fingerprint of the replicated state, without recent writes; all zeros if there is no state.
    pub state: String,
}

/// The socket buffers that the kernel granted.
#[derive(Debug, Serialize, Deserialize)]
pub struct Socket {
    /// Size of the buffer for datagrams that wait to be read.
    pub receive_buffer_bytes: u64,
    /// Size of the buffer for datagrams that wait to be sent.
    pub send_buffer_bytes: u64,
    /// The size of the receive buffer that the agent has asked for: `net.recv_buffer`. Missing in answers from earlier
    /// builds.
    #[serde(default)]
    pub receive_buffer_wanted_bytes: Option<u64>,
}

/// The answer to `bruit stat --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Stat {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// Seconds since the agent started.
    pub uptime_s: f64,
    /// Microseconds of processor time that the agent's process has used. Missing in answers from earlier builds.
    #[serde(default)]
    pub cpu_us: Option<u64>,
    /// The node's counters.
    pub counters: Pairs<u64>,
    /// The counters of the node's event loop.
    pub io: Pairs<u64>,
    /// The number of dropped datagrams, by reason.
    pub drops: Pairs<u64>,
    /// The number of sections in received datagrams, by kind of section.
    pub received: Pairs<u64>,
    /// The number of sections in sent datagrams, by kind of section.
    pub sent: Pairs<u64>,
    /// The distributions of the values that the node measures.
    pub histograms: Pairs<Distribution>,
}

/// The answer to `bruit join --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Asked {
    /// The schema version: 1.
    pub schema: u32,
    /// The addresses through which the agent tries to join: those to which the given names resolved, except its own.
    pub asked: Vec<String>,
    /// The names that the resolver has not answered for yet. The agent joins through them as soon as it has the
    /// answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<String>,
}

/// The answer to `bruit leave --json`, which the agent sends before it ends.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Left {
    /// The schema version: 1.
    pub schema: u32,
    /// Whether the agent left in time.
    pub left: bool,
    /// How many members acknowledged the departure.
    pub told: u32,
    /// How many rumors the agent had accepted, but could not send in time.
    #[serde(default)]
    pub unsent: u32,
    /// How long leaving took, in milliseconds.
    pub took_ms: u64,
}

/// The answer to `bruit publish --json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Published {
    /// The schema version: 1.
    pub schema: u32,
    /// The rumor's id, unique in the cluster.
    pub id: String,
    /// The agent's name.
    pub origin: String,
    /// The agent's id, which is the hash of its name.
    pub origin_id: String,
    /// The low half of the boot id, which identifies this instance of the agent: 8 hexadecimal digits.
    pub boot: String,
    /// The topic's name.
    pub topic: String,
    /// The topic's id, which is the hash of its name.
    pub topic_id: String,
    /// The sequence number of the rumor among all that this instance of the agent has published.
    pub sequence: u64,
    /// The class of the rumor: `urgent`, `normal` or `bulk`.
    pub class: String,
    /// The length of the payload, in bytes.
    pub bytes: usize,
}

/// The answer to `bruit remove --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Removed {
    /// The schema version: 1.
    pub schema: u32,
    /// The member's name.
    pub removed: String,
    /// The member's id.
    pub id: String,
}

/// The answer to `bruit remove --zone Z --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct RemovedZone {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the zone.
    pub zone: String,
    /// The names of the removed members, without those that had left already.
    pub removed: Vec<String>,
}

/// The answer to the request `may_hold_fence`.
#[derive(Debug, Serialize, Deserialize)]
pub struct FenceOfMember {
    /// The schema version: 1.
    pub schema: u32,
    /// `false` if a majority of the voters has confirmed that the member holds no fence.
    pub may_hold_fence: bool,
}

/// The answer to `bruit remove --missing --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct RemovedMissing {
    /// The schema version: 1.
    pub schema: u32,
    /// The number of members that are up.
    pub members: u32,
    /// Null, unless the agent is still stranded because too many voters are declared.
    pub stranded: Option<Stranded>,
}

/// The answer to `bruit tags --json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Tags {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// The tags of the agent.
    pub tags: BTreeMap<String, String>,
}

/// A summary of measured values.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Distribution {
    /// The unit of the values below.
    pub unit: String,
    /// How many values were recorded.
    pub count: u64,
    /// The smallest value.
    pub min: u64,
    /// The median.
    pub p50: u64,
    /// The 90th percentile.
    pub p90: u64,
    /// The 99th percentile.
    pub p99: u64,
    /// The 99.9th percentile.
    pub p999: u64,
    /// The largest value.
    pub max: u64,
}

impl Distribution {
    /// Combines a summary with the unit of its values.
    pub fn new(unit: &str, s: bruit::Summary) -> Self {
        Self {
            unit: unit.to_owned(),
            count: s.count,
            min: s.min,
            p50: s.p50,
            p90: s.p90,
            p99: s.p99,
            p999: s.p999,
            max: s.max,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn left_members_are_counted_separately() {
        let counts = Counts::of(["alive", "left", "dead", "left", "suspect", "alive"].into_iter());
        assert_eq!(counts.to_string(), "3 up, 1 suspected, 1 dead, 2 left");
        assert_eq!(Counts { alive: 1, ..Counts::default() }.to_string(), "1 up");
    }
}
