//! The fields of requests about replicated state.

use std::collections::BTreeMap;

use bruit::MergeRule;
use serde::{Deserialize, Serialize};

use crate::config::RumorClass;
use crate::protocol::hex::from_hex;
use crate::terminal::failure::{Code, Failure};

/// The merge rule for concurrent writes of a shared key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Rule {
    /// All concurrent values are kept and reported until a member writes the key again
    Conflict,
    /// The latest value by the writers' clocks is kept; the others are lost
    Latest,
    /// The highest value is kept
    Max,
    /// The lowest value is kept
    Min,
    /// The value is the sum of all additions
    Counter,
    /// The value is a set of elements, which can be inserted and removed
    Set,
}

impl From<Rule> for MergeRule {
    fn from(rule: Rule) -> Self {
        match rule {
            Rule::Conflict => Self::Conflict,
            Rule::Latest => Self::Latest,
            Rule::Max => Self::Max,
            Rule::Min => Self::Min,
            Rule::Counter => Self::Counter,
            Rule::Set => Self::Set,
        }
    }
}

/// Declares a request that names a key, or an average. A nested struct with `serde(flatten)` would spoil the error
/// message for an unknown field, which lists the known ones.
macro_rules! key_request {
    ($(#[$doc:meta])* pub struct $name:ident { $($fields:tt)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// The key as text.
            #[serde(default, skip_serializing_if = "String::is_empty")]
            pub key: String,
            /// The key as hexadecimal digits, instead of `key`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub key_hex: Option<String>,
            $($fields)*
        }

        impl $name {
            /// Returns the bytes of the key.
            ///
            /// # Errors
            /// [`Code::Usage`] unless exactly one of `key` and `key_hex` is present, and it is valid.
            pub fn key(&self) -> Result<Vec<u8>, Failure> {
                let key = bytes("key", &self.key, self.key_hex.as_deref())?;
                if key.is_empty() { Err(Failure::new(Code::Usage, "key or key_hex is expected")) } else { Ok(key) }
            }
        }
    };
}

/// Declares a request that changes a key, and can wait until other members have the change.
macro_rules! write_request {
    ($(#[$doc:meta])* pub struct $name:ident { $($fields:tt)* }) => {
        key_request! {
            $(#[$doc])*
            pub struct $name {
                $($fields)*
                /// The share of the members, from 0 to 1, that must hold the write before the agent answers. If the
                /// agent's configuration declares voters, only voters count.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub wait: Option<f64>,
                /// With `wait`: whether only members count that have the write on disk.
                #[serde(default, skip_serializing_if = "std::ops::Not::not")]
                pub stored: bool,
                /// Whether the agent answers as soon as it holds the write. Otherwise it answers when the write would
                /// survive its crash.
                #[serde(default, skip_serializing_if = "std::ops::Not::not")]
                pub quick: bool,
                /// How long to wait until the write is kept, or these members hold it, in milliseconds.
                #[serde(default, skip_serializing_if = "Option::is_none")]
                pub timeout_ms: Option<u64>,
            }
        }

        impl $name {
            /// Returns what the request waits for, if it does.
            ///
            /// # Errors
            /// [`Code::Usage`] if `stored` is given without `wait`.
            pub fn waits(&self) -> Result<Option<WaitHeld>, Failure> {
                if self.stored && self.wait.is_none() {
                    let cause = "stored needs wait, the share of the members that must store the write";
                    return Err(Failure::new(Code::Usage, cause));
                }
                Ok(self.wait.map(|wait| WaitHeld { wait, stored: self.stored, timeout_ms: self.timeout_ms }))
            }
        }
    };
}

write_request! {
    /// A request to write a key. Exactly one of `value`, `value_hex`, `add`, `total`, `insert`, `insert_hex`, `remove`
    /// and
    /// `remove_hex` must be present.
    pub struct Set {
        /// The new value as text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value: Option<String>,
        /// The new value as hexadecimal digits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub value_hex: Option<String>,
        /// The amount to add to a counter.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub add: Option<i64>,
        /// The value that a counter shall have. The agent adds the difference.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub total: Option<i64>,
        /// The element to insert into a set.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub insert: Option<String>,
        /// The element to insert, as hexadecimal digits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub insert_hex: Option<String>,
        /// The element to remove, as hexadecimal digits.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub remove_hex: Option<String>,
        /// The element to remove from a set.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub remove: Option<String>,
        /// Whether to add the value as a concurrent one, instead of replacing the values that the key has.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub beside: bool,
        /// Whether the answer lacks the version and the rule.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub brief: bool,
        /// Whether the write is part of an import. Its key may then begin with `bruit.`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub imported: bool,
        /// Whether this is an attribute of the agent itself, and not a shared key, which all members may write.
        #[serde(default)]
        pub mine: bool,
        /// Whether the attribute outlives the agent.
        #[serde(default)]
        pub durable: bool,
        /// Whether the attribute ends with the connection.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub bound: bool,
        /// The time to live of the value, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub ttl_ms: Option<u64>,
        /// The class of the change, which sets its priority. If missing, it is urgent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub class: Option<RumorClass>,
        /// The merge rule for concurrent writes of a shared key. If missing, the key keeps its present rule.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub rule: Option<Rule>,
    }
}

write_request! {
    /// A request to remove the value of a key. Without `mine`, it names a shared key.
    pub struct Unset {
        /// Whether the key is an attribute of the agent itself.
        #[serde(default)]
        pub mine: bool,
        /// Another member. The agent refuses this with an explanation, since only its owner can remove an attribute.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub of: Option<String>,
    }
}

/// A request to change several attributes of the agent, so that no view shows a part of the change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SetAttributes {
    /// The attributes to add or to change.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<String, String>,
    /// The keys of the attributes to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unset: Vec<String>,
    /// Whether the attributes in `set` end with the connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bound: bool,
}

/// A request to wait until members hold all writes that the agent has made so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WaitHeld {
    /// As [`Set::wait`].
    pub wait: f64,
    /// As [`Set::stored`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stored: bool,
    /// As [`Set::timeout_ms`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

key_request! {
    /// A request that names one key. Without `mine` and `of`, it names a shared key.
    pub struct Named {
        /// Whether the key is an attribute of the agent itself.
        #[serde(default)]
        pub mine: bool,
        /// The name or id of the member that owns the key, if the key is an attribute.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub of: Option<String>,
        /// How long to wait for the answers of other members, in milliseconds, if the request needs any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub timeout_ms: Option<u64>,
    }
}

key_request! {
    /// A request that asks whether a set has an element.
    pub struct Contains {
        /// The element as text.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub element: Option<String>,
        /// The element as hexadecimal digits, instead of `element`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub element_hex: Option<String>,
    }
}

impl Contains {
    /// Returns the bytes of the element.
    ///
    /// # Errors
    /// [`Code::Usage`] unless exactly one of `element` and `element_hex` is present, and it is valid.
    pub fn element(&self) -> Result<Vec<u8>, Failure> {
        if self.element.is_some() == self.element_hex.is_some() {
            return Err(Failure::new(Code::Usage, "one of element and element_hex is expected"));
        }
        bytes("element", self.element.as_deref().unwrap_or_default(), self.element_hex.as_deref())
    }
}

/// A request that selects keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    /// The prefix of the keys as text; all keys if missing.
    #[serde(default)]
    pub prefix: String,
    /// The prefix as hexadecimal digits, instead of `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix_hex: Option<String>,
    /// Select only attributes of this member, given by its name or id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// Select only shared keys.
    #[serde(default)]
    pub shared: bool,
}

key_request! {
    /// A request to aggregate an attribute over all members.
    pub struct Agg {
        /// Whether to aggregate over each zone separately as well.
        #[serde(default)]
        pub by_zone: bool,
    }
}

key_request! {
    /// A request about an average that the members compute by gossip.
    pub struct Average {}
}

key_request! {
    /// A request to contribute a value to an average that the members compute by gossip.
    pub struct Contribution {
        /// The value that the agent contributes from now on.
        pub value: f64,
    }
}

/// A request to watch keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Watch {
    /// The prefix of the keys as text; all keys if missing.
    #[serde(default)]
    pub prefix: String,
    /// The prefix as hexadecimal digits, instead of `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix_hex: Option<String>,
}

fn bytes(field: &str, text: &str, hex: Option<&str>) -> Result<Vec<u8>, Failure> {
    let Some(hex) = hex else { return Ok(text.as_bytes().to_vec()) };
    if !text.is_empty() {
        return Err(Failure::new(Code::Usage, format_args!("{field} or {field}_hex is expected, not both")));
    }
    let no_pairs = || format!("{field}_hex must consist of pairs of hexadecimal digits");
    from_hex(hex).ok_or_else(|| Failure::new(Code::Usage, no_pairs()))
}

impl Unset {
    /// Returns the fields that name the key.
    pub fn named(&self) -> Named {
        let Self { key, key_hex, mine, of, .. } = self.clone();
        Named { key, key_hex, mine, of, timeout_ms: None }
    }
}

impl Keys {
    /// Returns the bytes of the prefix.
    ///
    /// # Errors
    /// [`Code::Usage`] if both `prefix` and `prefix_hex` are present, or the hexadecimal digits are not valid.
    pub fn prefix(&self) -> Result<Vec<u8>, Failure> {
        bytes("prefix", &self.prefix, self.prefix_hex.as_deref())
    }
}

impl Watch {
    /// Returns the bytes of the prefix.
    ///
    /// # Errors
    /// [`Code::Usage`] if both `prefix` and `prefix_hex` are present, or the hexadecimal digits are not valid.
    pub fn prefix(&self) -> Result<Vec<u8>, Failure> {
        bytes("prefix", &self.prefix, self.prefix_hex.as_deref())
    }
}

/// A request to compare the fingerprints of the data that the members hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Views {
    /// The number of other members whose answers are enough; all members if missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<usize>,
    /// How long to wait for the answers, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

/// A request that all members rebuild their replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reset {
    /// How long to wait until all members hold the same state again, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_name_exactly_one_key() {
        let named =
            |key: &str, hex: Option<&str>| Named { key: key.into(), key_hex: hex.map(Into::into), ..Named::default() };
        assert_eq!(named("a\\", None).key().ok(), Some(b"a\\".to_vec()));
        assert_eq!(named("", Some("ff00")).key().ok(), Some(vec![0xff, 0]));
        for (key, hex) in [("", None), ("", Some("")), ("a", Some("61")), ("", Some("6"))] {
            assert!(named(key, hex).key().is_err_and(|no| no.code == Code::Usage), "{key} {hex:?}");
        }
        assert_eq!(Watch::default().prefix().ok(), Some(Vec::new()));
    }
}
