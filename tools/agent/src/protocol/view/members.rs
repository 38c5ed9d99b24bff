//! The documents about members, their zones and their tags. The request `view` is answered in `running/server/views.rs`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Route;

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
    /// Milliseconds since the agent last heard from the member. Null for the agent itself, and if it never has.
    pub last_heard_ms: Option<u64>,
    /// The boot id, which identifies this instance of the member: 16 hexadecimal digits.
    pub boot_id: String,
    /// Whether the member is in a zone that cannot be reached. Its state is then the last known one.
    pub unreachable: bool,
    /// Whether the member has announced that it will leave. It still takes part in the cluster.
    pub leaving: bool,
    /// The link to the member, and whether it is left behind.
    #[serde(flatten)]
    pub route: Route,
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
