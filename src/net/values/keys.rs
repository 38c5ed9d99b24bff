//! Keys, their values and their changes, as a program reads them.

use core::fmt;
use core::time::Duration;

use crate::events::StateRef;
use crate::state::{Coverage, Stamp};
use crate::types::{Class, Excerpt, MergeRule, NodeId, debug_with_excerpt};
use crate::wire::Progress;

/// One key of one owner, with its value. The reader owns this copy.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Value {
    /// The member that owns the key.
    pub owner: NodeId,
    /// The generation of the owner that wrote the value. An owner begins a new generation when it restarts.
    pub life: u32,
    /// The sequence number of the write among all writes that the owner has made in the generation `life`.
    pub version: u64,
    /// The key.
    pub key: Vec<u8>,
    /// The value of the key. If the key is shared, these bytes are encoded, and
    /// [`Handle::shared`](crate::net::Handle::shared) decodes them.
    pub value: Vec<u8>,
    /// The class of the write: how urgently the change spreads.
    pub class: Class,
    /// Whether the other members keep the key after its owner has left or died.
    pub durable: bool,
    /// Whether the value is the owner's contribution to a shared key, and not the value of a key that only the owner
    /// writes.
    pub shared: bool,
    /// The time since the write. This is only a lower bound if the write was already old when this node received it,
    /// because only recent writes are sent with their age.
    pub age: Duration,
    /// The time to live, counted from the write. `None` when the value holds until it is changed.
    pub ttl: Option<Duration>,
}

debug_with_excerpt! { Value, "Value" { owner, life, version, class, durable, shared, age, ttl; key, value } }

/// A shared key: its merged value, and the values that the writers have contributed to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SharedKey {
    /// The rule that merges concurrent writes.
    pub rule: MergeRule,
    /// The merged value.
    pub value: Merged,
    /// The contributions that this node has received, one for each writer, sorted by writer.
    pub contributions: Vec<Contributed>,
}

/// The merged value of all contributions to a shared key.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Merged {
    /// The key has no value.
    Absent,
    /// The value, if the key holds neither a counter nor a set.
    Bytes(Vec<u8>),
    /// The sum of a counter.
    Number(i64),
    /// The elements of a set, sorted, without duplicates.
    Set(Vec<Vec<u8>>),
    /// A conflict: concurrent writes that no later write has replaced. These are the contributions whose field
    /// [`Contributed::dominated`] is `false`.
    Conflict,
}

impl fmt::Debug for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("Absent"),
            Self::Bytes(bytes) => f.debug_tuple("Bytes").field(&Excerpt(bytes)).finish(),
            Self::Number(number) => f.debug_tuple("Number").field(number).finish(),
            Self::Set(elements) => {
                f.write_str("Set")?;
                f.debug_set().entries(elements.iter().map(|element| Excerpt(element))).finish()
            }
            Self::Conflict => f.write_str("Conflict"),
        }
    }
}

/// The value that one writer has contributed to a shared key.
#[derive(Clone, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Contributed {
    /// The write that made this contribution.
    pub stamp: Stamp,
    /// Whether the writer has removed the value of the key instead of setting one.
    pub absent: bool,
    /// Whether the contribution no longer counts. Usually, another member has received it and then replaced it.
    pub dominated: bool,
    /// The time of the write by a hybrid clock, in milliseconds of wall time; 0 for a counter, a set, a maximum and a
    /// minimum.
    pub wall_ms: u64,
    /// The contributed bytes. In a [conflict](Merged::Conflict), a counter has the sum of all writers in decimal digits, and a set its
    /// elements, one in each line.
    pub said: Vec<u8>,
}

debug_with_excerpt! { Contributed, "Contributed" { stamp, absent, dominated, wall_ms; said } }

/// The answers of the members to a survey, which asks them up to which version they hold the writes of one owner.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Surveyed {
    /// The version that the survey asks for, and the number of members that hold it.
    pub coverage: Coverage,
    /// Each member that is up, this node first, with the version up to which it holds the writes of the owner. The
    /// progress is `None` for a member that has not answered yet.
    pub members: Vec<(NodeId, Option<Progress>)>,
}

/// A change of the watched keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Change {
    /// A key has a new value, or none any more.
    Changed(StateRef),
    /// Members have written a shared key concurrently, and its rule is [`MergeRule::Conflict`]. The key has several
    /// values until a member overwrites them.
    Conflict(StateRef),
    /// Changes were lost at this point because nobody read them in time. Read the watched keys again to get their
    /// present values.
    Resync {
        /// The number of lost changes.
        lost: u64,
    },
}
