//! Reads a shared key at a node, through the same calls as a program.

use std::collections::BTreeSet;

use bruit::{Node, SharedValue};
use bruit_sim::inserted::Inserted;

/// The value of a shared key, which all members may write.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Value {
    /// The key has no value.
    Absent,
    Bytes(Vec<u8>),
    /// The value of a counter.
    Number(i64),
    Set(BTreeSet<Vec<u8>>),
    /// Several members have written the key at the same time, and all of their values are kept.
    Conflict(BTreeSet<Vec<u8>>),
}

impl Value {
    /// Returns the value of a shared key at a node.
    pub(crate) fn at(node: &Node, key: &[u8]) -> Self {
        match node.merged(key) {
            None | Some((_, SharedValue::Absent)) => Self::Absent,
            Some((_, SharedValue::Bytes(bytes))) => Self::Bytes(bytes.to_vec()),
            Some((_, SharedValue::Number(number))) => Self::Number(number),
            Some((_, SharedValue::Set)) => Self::Set(node.shared_elements(key).map(<[u8]>::to_vec).inserted()),
            Some((_, SharedValue::Conflict)) => Self::Conflict(candidates(node, key)),
        }
    }

    /// Returns the values or elements of which this value consists. A counter has none.
    pub(super) fn parts(&self) -> Vec<&[u8]> {
        match self {
            Self::Absent | Self::Number(_) => Vec::new(),
            Self::Bytes(bytes) => vec![bytes],
            Self::Set(all) | Self::Conflict(all) => all.iter().map(Vec::as_slice).collect(),
        }
    }
}

impl core::fmt::Debug for Value {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let parts = self.parts().into_iter().map(text).collect::<Vec<_>>().join(", ");
        match self {
            Self::Absent => write!(f, "nothing"),
            Self::Number(number) => write!(f, "{number}"),
            Self::Bytes(_) => write!(f, "{parts}"),
            Self::Set(_) => write!(f, "the set [{parts}]"),
            Self::Conflict(_) => write!(f, "the conflict [{parts}]"),
        }
    }
}

/// Returns the beginning of a value, for messages.
pub(super) fn text(bytes: &[u8]) -> String {
    bytes[..bytes.len().min(16)].escape_ascii().to_string()
}

/// A shared key, as a program reads it from a node.
#[derive(Clone, Debug)]
pub(super) struct Shown {
    pub value: Value,
    /// The values among which the rule *latest*, *max* or *min* has chosen. Empty for the other rules.
    pub candidates: BTreeSet<Vec<u8>>,
}

impl Shown {
    /// Reads a key at a node. `chooses` says whether the rule of the key chooses one of several values.
    pub fn at(node: &Node, key: &[u8], chooses: bool) -> Self {
        Self { value: Value::at(node, key), candidates: if chooses { candidates(node, key) } else { BTreeSet::new() } }
    }
}

/// Returns the values of a key that no write has replaced.
fn candidates(node: &Node, key: &[u8]) -> BTreeSet<Vec<u8>> {
    let current = node.shared_contributions(key).filter(|held| !held.dominated && !held.absent);
    current.map(|held| held.said.to_vec()).inserted()
}
