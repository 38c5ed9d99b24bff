//! The agent's answers to requests about replicated state: JSON documents with `"schema": 1`. The tables that people
//! see are made from these documents.

use serde::{Deserialize, Serialize};

use crate::protocol::hex::payload_fields;

/// The bytes of a value. They are given as text if they are UTF-8, and as hexadecimal digits otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Said {
    /// The bytes as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The bytes as hexadecimal digits, if they are not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_hex: Option<String>,
}

impl Said {
    /// Returns the bytes as text if they are UTF-8, and as hexadecimal digits otherwise.
    pub fn of(bytes: Vec<u8>) -> Self {
        let (value, value_hex) = payload_fields(bytes);
        Self { value, value_hex }
    }
}

/// A key as the agent holds it: an attribute of one member, or the merged value of a shared key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Key {
    /// The key as text. Bytes that are not text are escaped.
    pub key: String,
    /// The key as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// Whether this is a shared key, which all members may write.
    pub shared: bool,
    /// The owner of an attribute, or the writer of a shared key. This is the member's name, or its id if it is no
    /// longer a member. Null if `writers` has several entries.
    pub owner: Option<String>,
    /// The owner's id, which is the hash of its name.
    pub owner_id: Option<String>,
    /// The owner's state, or null if it is no longer a member.
    pub owner_state: Option<String>,
    /// The owner's zone.
    pub zone: Option<String>,
    /// The owner's generation when it wrote the key. Each start of a node begins a new generation.
    pub life: Option<u32>,
    /// The sequence number of the write among all writes of the same member and generation.
    pub version: Option<u64>,
    /// The value, as text or as hexadecimal digits. It is missing for a set, and for a key with several concurrent
    /// values.
    #[serde(flatten)]
    pub said: Said,
    /// The elements of a set.
    pub elements: Option<Vec<Said>>,
    /// The merge rule for concurrent writes of a shared key.
    pub rule: Option<String>,
    /// Whether the key has several concurrent values. `writers` lists them.
    pub conflict: bool,
    /// The class of the last write of the key, which sets the priority of that write.
    pub class: Option<String>,
    /// Whether the key outlives its owner.
    pub durable: bool,
    /// The lifetime of the key in milliseconds, counted from the write.
    pub ttl_ms: Option<u64>,
    /// At least this many milliseconds have passed since the key was written.
    pub age_ms: Option<u64>,
    /// The writes of a shared key that no other write has replaced.
    pub writers: Vec<Writer>,
}

/// A write of a shared key that no other write has replaced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Writer {
    /// The writer's name, or its id if it is no longer a member.
    pub writer: String,
    /// The writer's id, which is the hash of its name.
    pub writer_id: String,
    /// The writer's generation when it wrote the key. Each start of a node begins a new generation.
    pub life: u32,
    /// The sequence number of the write among all writes of the same member and generation.
    pub version: u64,
    /// Whether this write removed the key's value.
    pub absent: bool,
    /// The written value, or what this writer has added to a counter. Missing for a set.
    #[serde(flatten)]
    pub said: Said,
    /// The time of the write by the writer's clock, in milliseconds since 1970. Null for a counter, a set, a maximum
    /// and a minimum.
    pub written_at_ms: Option<u64>,
    /// The milliseconds until this write expires. Missing if it has no time to live.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_ms: Option<u64>,
}

/// The answer to a request that changes several attributes.
#[derive(Debug, Serialize)]
pub struct AttributesSet {
    /// The schema version: 1.
    pub schema: u32,
    /// The keys that have been set.
    pub set: Vec<String>,
    /// The keys that have no value any more.
    pub unset: Vec<String>,
    /// Whether the values end with the connection.
    pub bound: bool,
}

/// The answer to `bruit get`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Got {
    /// The schema version: 1.
    pub schema: u32,
    /// The key.
    #[serde(flatten)]
    pub key: Key,
}

/// Says whether a set has an element.
#[derive(Debug, Serialize, Deserialize)]
pub struct Contained {
    /// The schema version: 1.
    pub schema: u32,
    /// Whether it has.
    pub contains: bool,
}

/// The answer to `bruit keys`. `bruit conflicts` uses it too, with only the keys in conflict.
#[derive(Debug, Serialize, Deserialize)]
pub struct Keys {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// Whether the agent was ready. If not, keys may be absent or old.
    pub ready: bool,
    /// The keys, sorted by name. Among equal names the shared key comes first, then the attributes by owner.
    pub keys: Vec<Key>,
}

/// The answer to `bruit agg`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Aggregate {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the attribute. Bytes that are not text are escaped.
    pub key: String,
    /// The name of the attribute as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// The number of members whose value cannot be aggregated. Such a value is neither a number nor a sketch (a summary
    /// of many numbers).
    pub not_numbers: u64,
    /// The aggregate over all members that are up.
    #[serde(flatten)]
    pub all: Fold,
    /// The aggregate of each zone in which at least one value is a number, if the request asked for zones.
    pub by_zone: Option<Vec<InZone>>,
}

/// The aggregate of one zone.
#[derive(Debug, Serialize, Deserialize)]
pub struct InZone {
    /// The name of the zone.
    pub zone: String,
    /// The aggregate of the zone's numbers.
    #[serde(flatten)]
    pub fold: Fold,
}

/// The aggregate of several numbers. The quantiles are accurate to within 1.6 %.
#[derive(Debug, Serialize, Deserialize)]
pub struct Fold {
    /// How many numbers were aggregated.
    pub count: u64,
    /// The sum of the aggregated numbers. It is rounded only once, at the end.
    pub sum: f64,
    /// The mean of the aggregated numbers. Like the fields below, it is null if there are none.
    pub mean: Option<f64>,
    /// The lowest of the aggregated numbers.
    pub min: Option<f64>,
    /// The median.
    pub p50: Option<f64>,
    /// The 90th percentile.
    pub p90: Option<f64>,
    /// The 99th percentile.
    pub p99: Option<f64>,
    /// The highest of the aggregated numbers.
    pub max: Option<f64>,
}

/// The answer to `bruit agg --estimate`: the agent's estimate of an average that the members compute by gossip.
#[derive(Debug, Serialize, Deserialize)]
pub struct Estimate {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of an average that the members compute by gossip. Bytes that are not text are escaped.
    pub key: String,
    /// The name of the average as hexadecimal digits, if the name is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// How many members contribute. This is an estimate too, so it need not be a whole number.
    pub count: f64,
    /// The sum of all contributions.
    pub sum: f64,
    /// The mean of all contributions.
    pub mean: f64,
    /// The number of gossip rounds for which the agent has taken part in this average.
    pub rounds: u32,
}

/// The answer to `bruit agg --contribute` and `bruit agg --withdraw`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Contributed {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of an average that the members compute by gossip. Bytes that are not text are escaped.
    pub key: String,
    /// The name of the average as hexadecimal digits, if the name is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// The value that the agent contributes from now on. Null if it has withdrawn its contribution.
    pub contributes: Option<f64>,
}

/// The answer to `bruit set`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Written {
    /// The schema version: 1.
    pub schema: u32,
    /// The key. Bytes that are not text are escaped.
    pub key: String,
    /// The key as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// Whether this is a shared key, which all members may write.
    pub shared: bool,
    /// The agent's name.
    pub owner: String,
    /// The agent's id, which is the hash of its name.
    pub owner_id: String,
    /// The agent's generation, in which it wrote the key. Each start of a node begins a new generation.
    pub life: u32,
    /// The sequence number of the write among all writes of the same member and generation.
    pub version: u64,
    /// The merge rule for concurrent writes of a shared key.
    pub rule: Option<String>,
    /// Which members hold the write, if the request waited for that.
    pub held: Option<Held>,
    /// Whether the write ends with the agent, which has no data folder and is its whole cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_in_memory: bool,
}

/// The answer to the request `wait_held`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Waited {
    /// The schema version: 1.
    pub schema: u32,
    /// Which members hold all writes of the agent.
    pub held: Held,
    /// Whether the writes end with the agent, which has no data folder and is its whole cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_in_memory: bool,
}

/// Which members hold a write.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Held {
    /// Whether as many members hold the write as the request demanded.
    pub met: bool,
    /// Whether the agent was ready. If not, it may not know all members yet, and `met` is false.
    pub ready: bool,
    /// Whether the agent was stranded. If so, `met` is false.
    pub stranded: bool,
    /// How many members hold the write. If the agent's configuration declares voters, only voters count.
    pub held: u32,
    /// How many members are up, or the number of voters if the agent's configuration declares any.
    pub of: u32,
    /// Whether `held` and `of` count voters.
    pub voters: bool,
    /// For each zone, how many members hold the write and how many are up.
    pub by_zone: Vec<HeldInZone>,
    /// The names of the members that do not hold the write, or have not answered.
    pub missing: Vec<String>,
    /// Whether only members were counted that have the write on disk.
    pub stored: bool,
    /// Those of the missing members that cannot store it.
    pub unable: Vec<Unable>,
    /// How long the request waited, in milliseconds.
    pub took_ms: f64,
    /// How many datagrams the agent sent to ask the members. Each answer is one more datagram.
    pub datagrams: u64,
}

/// A member that cannot store a write.
#[derive(Debug, Serialize, Deserialize)]
pub struct Unable {
    /// The member's name.
    pub name: String,
    /// The reason: `no_folder` or `disk_fails`.
    pub why: String,
}

/// How many members of a zone hold a write.
#[derive(Debug, Serialize, Deserialize)]
pub struct HeldInZone {
    /// The name of the zone.
    pub zone: String,
    /// How many members of the zone hold the write.
    pub held: u32,
    /// How many members of the zone are up.
    pub of: u32,
}

/// The answer to `bruit unset`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Unset {
    /// The schema version: 1.
    pub schema: u32,
    /// The key whose value was removed. Bytes that are not text are escaped.
    pub unset: String,
    /// The key as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unset_hex: Option<String>,
    /// Whether this is a shared key, which all members may write.
    pub shared: bool,
    /// Which members hold the removal, if the request waited for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held: Option<Held>,
    /// Whether the removal ends with the agent, which has no data folder and is its whole cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_in_memory: bool,
}

/// The answer to `bruit trace`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The schema version: 1.
    pub schema: u32,
    /// The key. Bytes that are not text are escaped.
    pub key: String,
    /// The key as hexadecimal digits, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_hex: Option<String>,
    /// Whether this is a shared key, which all members may write.
    pub shared: bool,
    /// The writes of the key that no other write has replaced. An attribute has one such write, and a shared key can
    /// have several.
    pub writes: Vec<Traced>,
}

/// Which members hold one write.
#[derive(Debug, Serialize, Deserialize)]
pub struct Traced {
    /// The name of the member that made the write.
    pub owner: String,
    /// The id of that member, which is the hash of its name.
    pub owner_id: String,
    /// The generation of that member when it made the write. Each start of a node begins a new generation.
    pub life: u32,
    /// The sequence number of the write among all writes of the same member and generation.
    pub version: u64,
    /// How many members hold the write.
    pub held: u32,
    /// How many members are up.
    pub of: u32,
    /// How many datagrams the agent sent to ask the members. Each answer is one more datagram.
    pub datagrams: u64,
    /// All members that are up.
    pub members: Vec<Holder>,
}

/// A member that was asked whether it holds a write.
#[derive(Debug, Serialize, Deserialize)]
pub struct Holder {
    /// The member's name.
    pub name: String,
    /// The member's id, which is the hash of its name.
    pub id: String,
    /// The member's zone.
    pub zone: String,
    /// Whether the member holds the write, or a later one that replaced it. Null if the member has not answered.
    pub holds: Option<bool>,
    /// The member holds all writes of the owner up to this version. A version is the sequence number of a write,
    /// counted from the last start of the owner.
    pub complete: Option<u64>,
}

/// The answer to `bruit views`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Views {
    /// The schema version: 1.
    pub schema: u32,
    /// The name of the agent that was asked.
    #[serde(rename = "self")]
    pub own: String,
    /// How many members are up.
    pub of: u32,
    /// How many members have answered, including the agent itself.
    pub answered: u32,
    /// How many datagrams the agent sent to ask the members. Each answer is one more datagram.
    pub datagrams: u64,
    /// For each fingerprint, the value that most members have. If several values are equally common, the one that comes
    /// first in `members` counts.
    pub majority: Fingerprints,
    /// All members that are up, the agent first.
    pub members: Vec<View>,
}

/// Fingerprints of the data that a node holds. Nodes that hold the same data have equal fingerprints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fingerprints {
    /// The fingerprint of the membership, without recent changes.
    pub membership: String,
    /// The fingerprint of the rumors that the node still keeps.
    pub rumors: String,
    /// The fingerprint of the replicated state, without recent writes.
    pub state: String,
}

/// The fingerprints of one member, compared with those of the majority.
#[derive(Debug, Serialize, Deserialize)]
pub struct View {
    /// The member's name.
    pub name: String,
    /// The member's id, which is the hash of its name.
    pub id: String,
    /// The member's zone.
    pub zone: String,
    /// The member's fingerprints, or null if it has not answered.
    pub fingerprints: Option<Fingerprints>,
    /// The fingerprints in which this member differs from the majority: `membership`, `rumors`, `state`.
    pub differs: Vec<String>,
}

/// The answer to `bruit reset-state`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Reset {
    /// The schema version: 1.
    pub schema: u32,
    /// Whether all members held the same state again in time.
    pub in_step: bool,
    /// How many members have received the order to rebuild their replicated state.
    pub held: u32,
    /// How many members are up.
    pub of: u32,
    /// How long the request took, in milliseconds.
    pub took_ms: f64,
    /// The bytes that this agent sent during the request, for any purpose.
    pub bytes_sent: u64,
    /// The bytes that this agent received during the request, for any purpose.
    pub bytes_received: u64,
    /// How many datagrams the agent sent to ask the members whether they have rebuilt their state. Each answer is one
    /// more datagram.
    pub datagrams: u64,
}
