//! The documents that say what came of a request, such as joining, leaving or removing a member.

use serde::{Deserialize, Serialize};

use super::Stranded;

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
    pub unsent: u32,
    /// How long leaving took, in milliseconds.
    pub took_ms: u64,
    /// Whether the agent knew other members, but none has confirmed that it holds all keys and rumors.
    pub unconfirmed: bool,
    /// Whether the keys and rumors are handed over. The last member has nobody for that, so it only stores its keys, if
    /// it has a data folder.
    pub kept: bool,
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
