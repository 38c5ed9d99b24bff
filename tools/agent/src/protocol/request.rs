//! The requests of a client, and the answer to a request that fails.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::load::{Publishing, Step};
use super::state::asked;
use super::{owners, questions};
use crate::config::RumorClass;
use crate::terminal::failure::{Code, Failure};

/// The longest request, in bytes. A value or a payload of 64 KiB fits, even if JSON needs six characters for each byte.
pub const REQUEST_MAX: u64 = 512 << 10;

/// The beginning of the error message with which an agent refuses a line that is not a valid request.
pub const NOT_A_REQUEST: &str = "not a request";

/// The beginning of the error message with which an agent refuses requests while no seed has an address.
pub const NOT_STARTED: &str = "the agent has not started its node yet";

/// The order in which a subscriber receives rumors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum RumorOrder {
    /// In the order of their arrival
    #[default]
    Arrival,
    /// The rumors of each origin in the order of their publication
    Origin,
}

impl From<RumorOrder> for bruit::Order {
    fn from(order: RumorOrder) -> Self {
        match order {
            RumorOrder::Arrival => Self::Arrival,
            RumorOrder::Origin => Self::Origin,
        }
    }
}

/// The form in which a subscriber receives rumors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Framing {
    /// Lines of JSON.
    #[default]
    Json,
    /// The frames of [`compact`](super::compact).
    Compact,
}

/// A request to the agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "cmd", rename_all = "snake_case", deny_unknown_fields)]
pub enum Request {
    /// List the members that the agent knows.
    Members {},
    /// List the zones that the agent knows.
    Zones {},
    /// Describe the agent.
    Info {},
    /// Return the agent's counters and measurements.
    Stat {
        /// Count only about so many of the last milliseconds, up to a minute.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_ms: Option<u64>,
    },
    /// Return the state of the agent and its cluster at a glance.
    Status {},
    /// Compare the settings of the members with the agent's, and test the network to them. The answer is an
    /// [`Examination`](crate::protocol::examination::Examination).
    Examine {
        /// Whether to leave out all checks that send datagrams.
        #[serde(default)]
        local: bool,
        /// How long each step waits for the members, at most 6 s. The agent chooses a time if this is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
    },
    /// Send every event that happens after this request, one per line, until either side closes the connection.
    Events {},
    /// Publish a rumor to all subscribers of a topic.
    Publish(Publish),
    /// Publish the rumors that follow as [`compact`](super::compact) frames, until either side closes the connection.
    PublishFrames {},
    /// Send every rumor of a topic that arrives after this request, one per line, until either side closes the
    /// connection.
    Subscribe(Subscribe),
    /// Publish rumors at a given rate for a load test. The agent reports its progress as
    /// [`Published`](crate::protocol::measuring::Published), one per line, until it has finished.
    Load(Publishing),
    /// Lead a load test of the cluster. The agent sends [`Heard`](crate::protocol::load::Heard), one per line.
    LoadStep(Step),
    /// Join the cluster through the nodes at these addresses as well.
    Join {
        /// The addresses, each as HOST:PORT.
        addrs: Vec<String>,
    },
    /// Leave gracefully and end the agent.
    Leave {
        /// The time limit for leaving; the agent's own setting if missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
        /// The time between the announcement of the departure and the departure; the agent's own setting if missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        delay_ms: Option<u64>,
    },
    /// Remove a member that is dead or in an unreachable zone.
    Remove {
        /// The member's name or id.
        node: String,
    },
    /// Remove all members of a zone in which none is up.
    RemoveZone {
        /// The name of the zone.
        zone: String,
    },
    /// Remove all members that are not up, so that a stranded agent accepts the smaller cluster.
    RemoveMissing {},
    /// Give all seats to the voters that are up. The client vouches that the others are gone for good.
    ForceVotersGone {},
    /// Ask the voters whether a member may still hold a fence.
    MayHoldFence {
        /// The member's name. The agent need not know it.
        node: String,
    },
    /// Change the agent's own tags, and return all of them.
    Tags {
        /// The tags to add or to change.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        set: BTreeMap<String, String>,
        /// The keys of the tags to remove.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unset: Vec<String>,
    },
    /// Write a key.
    Set(asked::Set),
    /// Change several attributes of the agent at once.
    SetAttributes(asked::SetAttributes),
    /// Return the value of a key.
    Get(asked::Named),
    /// Say whether a set has an element.
    Contains(asked::Contains),
    /// Remove the value of a key.
    Unset(asked::Unset),
    /// Wait until members hold all writes that the agent has made so far.
    WaitHeld(asked::WaitHeld),
    /// List all keys with a prefix.
    Keys(asked::Keys),
    /// Send all keys with a prefix, and then every change of them, one per line, until either side closes the
    /// connection.
    Watch(asked::Watch),
    /// Aggregate an attribute over all members that have it.
    Agg(asked::Agg),
    /// Return the agent's estimate of an average that the members compute by gossip.
    Estimate(asked::Average),
    /// Contribute a value to an average that the members compute by gossip.
    Contribute(asked::Contribution),
    /// Withdraw the agent's contribution to an average that the members compute by gossip.
    Withdraw(asked::Average),
    /// List all shared keys that are in conflict.
    Conflicts {},
    /// Find out which members hold the last write of a key.
    Trace(asked::Named),
    /// Compare the fingerprints of the members, which show whether all hold the same data.
    Views(asked::Views),
    /// Make all members rebuild their copy of the replicated state.
    ResetState(asked::Reset),
    /// Return the usable members with their attributes, and the shared keys.
    View(owners::View),
    /// Return the members that own a key.
    Owner(owners::Owner),
    /// Ask members. The agent sends an [`Outcome`](questions::Outcome) for each, one per line, and then a last one.
    Ask(questions::Ask),
    /// Send every [`Question`](questions::Question) on a topic, one per line, until either side closes the connection.
    Answer(questions::Answer),
    /// Answer a question, on the connection that has received it.
    Reply(questions::Reply),
    /// Tell the asker of a question that no answer will come.
    Decline {
        /// The id of the question.
        id: u64,
    },
    /// Say which members have which encryption keys.
    Keyring {},
    /// Make all members encrypt with a key that all of them have.
    UseKey {
        /// The id of the key.
        key: String,
    },
    /// Make all members forget an encryption key with which none of them encrypts.
    RemoveKey {
        /// The id of the key.
        key: String,
    },
    /// Read the agent's key file again.
    ReloadKeys {},
    /// Read the agent's configuration again. The answer comes when it is applied or refused.
    Reload {},
}

/// A subscription to rumors.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Subscribe {
    /// The name of the topic; all topics if missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The order in which the rumors are sent.
    pub order: RumorOrder,
    /// The form of everything after the first line.
    pub framing: Framing,
    /// Whether the rumors that the clients of this agent publish are sent too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub local: bool,
}

/// A rumor to publish.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Publish {
    /// The topic's name.
    pub topic: String,
    /// The class of the rumor, which sets its priority.
    #[serde(default)]
    pub class: RumorClass,
    /// The payload as text. If `payload_hex` is missing too, the payload is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload as hexadecimal digits, instead of `payload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_hex: Option<String>,
}

/// The answer to a request that failed.
#[derive(Debug, Serialize, Deserialize)]
pub struct Refused {
    /// The schema version: 1.
    pub schema: u32,
    /// The cause of the failure.
    pub error: String,
    /// Advice for the user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The exit code for the command line.
    pub code: u8,
}

impl From<&Failure> for Refused {
    fn from(failure: &Failure) -> Self {
        Self { schema: 1, error: failure.cause.clone(), advice: failure.advice.clone(), code: failure.code as u8 }
    }
}

impl From<Refused> for Failure {
    fn from(no: Refused) -> Self {
        Self { code: Code::from_number(no.code), cause: no.error, advice: no.advice }
    }
}

#[cfg(test)]
mod tests {
    use crate::terminal::output;

    use super::*;

    #[test]
    fn requests_are_json_with_known_fields() {
        let cases = [
            (Request::Members {}, r#"{"cmd":"members"}"#),
            (Request::Leave { timeout_ms: None, delay_ms: None }, r#"{"cmd":"leave"}"#),
            (Request::Remove { node: "a".into() }, r#"{"cmd":"remove","node":"a"}"#),
            (Request::RemoveZone { zone: "a".into() }, r#"{"cmd":"remove_zone","zone":"a"}"#),
            (Request::RemoveMissing {}, r#"{"cmd":"remove_missing"}"#),
            (Request::ForceVotersGone {}, r#"{"cmd":"force_voters_gone"}"#),
            (Request::MayHoldFence { node: "a".into() }, r#"{"cmd":"may_hold_fence","node":"a"}"#),
            (Request::Tags { set: BTreeMap::new(), unset: Vec::new() }, r#"{"cmd":"tags"}"#),
            (Request::Join { addrs: vec!["h:1".into()] }, r#"{"cmd":"join","addrs":["h:1"]}"#),
            (
                Request::Subscribe(Subscribe { order: RumorOrder::Origin, ..Subscribe::default() }),
                r#"{"cmd":"subscribe","order":"origin","framing":"json"}"#,
            ),
            (
                Request::Watch(asked::Watch { prefix: "lo".into(), prefix_hex: None }),
                r#"{"cmd":"watch","prefix":"lo"}"#,
            ),
            (Request::ResetState(asked::Reset { timeout_ms: Some(5) }), r#"{"cmd":"reset_state","timeout_ms":5}"#),
        ];
        for (request, text) in cases {
            assert_eq!(output::json(&request), text);
            assert_eq!(serde_json::from_str::<Request>(text).expect("a request"), request);
        }
        assert!(serde_json::from_str::<Request>(r#"{"cmd":"members","all":true}"#).is_err());
        assert!(serde_json::from_str::<Request>(r#"{"cmd":"watch","all":true}"#).is_err());
        assert!(serde_json::from_str::<Request>(r#"{"cmd":"watch"}"#).is_ok());
        assert!(serde_json::from_str::<Request>(r#"{"cmd":"destroy"}"#).is_err());
    }
}
