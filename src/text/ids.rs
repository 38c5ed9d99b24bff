//! The text forms of ids, incarnations and the stamps of writes.

use core::fmt;
use core::str::FromStr;

use super::digits::{hex, number};
use super::error::ParseError;
use crate::seal::KeyId;
use crate::state::Stamp;
use crate::types::{BootId, ClusterKey, Incarnation, NodeId, RumorId, Topic};

macro_rules! hex_ids {
    ($($type:ty, $what:literal;)*) => {$(
        impl FromStr for $type {
            type Err = ParseError;

            fn from_str(text: &str) -> Result<Self, ParseError> {
                let number = hex(text, 16).ok_or_else(|| ParseError::new(text, $what, "16 hexadecimal digits"))?;
                Ok(Self::from_u64(number))
            }
        }
    )*};
}
hex_ids! {
    NodeId, "id of a node";
    BootId, "boot id";
    ClusterKey, "id of a cluster";
}

/// Reads what `Display` prints: the hash, and not the name of the topic. For a name, use [`Topic::new`].
///
/// Names are not accepted. Otherwise a mistyped hash would be read as the name of another topic.
impl FromStr for Topic {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let form = "16 hexadecimal digits, or call Topic::new to get the topic with this name";
        hex(text, 16).map(Self::from_u64).ok_or_else(|| ParseError::new(text, "hash of a topic", form))
    }
}

impl FromStr for KeyId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        // Leave long input out of the error: the user may have pasted the secret key instead of its id.
        let shown = if text.len() <= 4 { text } else { "…" };
        let id = hex(text, 2).and_then(|id| Self::new(id as u8));
        id.ok_or_else(|| ParseError::new(shown, "id of a key", "two hexadecimal digits, from 01 to ff"))
    }
}

impl FromStr for Incarnation {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let parts =
            text.split_once('.').and_then(|(generation, refutation)| Some((number(generation)?, number(refutation)?)));
        let (generation, refutation) = parts.ok_or_else(|| {
            ParseError::new(text, "incarnation", "the generation, a point and the refutation, such as 3.0")
        })?;
        Ok(Self::new(generation, refutation))
    }
}

impl FromStr for RumorId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = || {
            let mut parts = text.split('.');
            let (origin, boot) = (hex(parts.next()?, 16)?, hex(parts.next()?, 8)?);
            let id = Self { origin: NodeId::from_u64(origin), boot: boot as u32, sequence: number(parts.next()?)? };
            parts.next().is_none().then_some(id)
        };
        let form = "origin, boot id and sequence number, such as 7c2f5a9c41d3e8b0.5eed0001.17";
        read().ok_or_else(|| ParseError::new(text, "id of a rumor", form))
    }
}

/// Prints the owner, its generation and the version, separated by points.
impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.owner, self.life, self.version)
    }
}

impl FromStr for Stamp {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let read = || {
            let mut parts = text.split('.');
            let owner = NodeId::from_u64(hex(parts.next()?, 16)?);
            let stamp = Self { owner, life: number(parts.next()?)?, version: number(parts.next()?)? };
            parts.next().is_none().then_some(stamp)
        };
        let form = "owner, generation and version, such as 7c2f5a9c41d3e8b0.1.17";
        read().ok_or_else(|| ParseError::new(text, "write", form))
    }
}
