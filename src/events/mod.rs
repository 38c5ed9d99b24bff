//! The events and notices that a node reports to its program, and the values that they contain.

mod notice;

pub use notice::{Notice, Stranded};

use core::fmt;
use core::net::SocketAddr;

use crate::bounded::EntrySlot;
use crate::types::{BootId, Class, Incarnation, Name, NodeId, RumorId, Span, Topic};
use crate::wire::{KEY_MAX, STORED_KEY_MAX};

/// A member as it was when an event was reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MemberRef {
    /// The id of the member: the hash of its name.
    pub id: NodeId,
    /// The name of the member.
    pub name: Name,
    /// The address at which the member receives.
    pub addr: SocketAddr,
    /// The boot id of the member: random bits that each run of its process draws.
    pub boot: BootId,
    /// The member's incarnation, which says how often it has restarted and how often it has refuted claims about
    /// itself.
    pub incarnation: Incarnation,
}

/// A change that a node reports.
///
/// Unread events wait in a queue of [`Limits::events`](crate::Limits::events) entries. When the queue is full, later
/// events are lost and counted, until the program has read the queue to its end. Then one [`Event::Resync`] says how
/// many were lost.
///
/// With the feature `serde`, events can be serialized and deserialized. A deserialized [`RumorRef`] or [`StateRef`] has
/// all its public fields, but no longer refers to the memory of a node. It does not equal the original, and
/// [`Node::rumor`](crate::Node::rumor) and [`Node::state_at`](crate::Node::state_at) return `None` for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// This node has become a member: it has copied the member list of a cluster, or has founded one.
    Joined {
        /// The number of members that this node knows to be up, itself included.
        members: u32,
    },
    /// This node cannot join now, and keeps retrying at its longest interval. A node that was a member also gets this
    /// event when it loses a name conflict, or when the member tables of the others have no room for it.
    JoinRefused {
        /// The reason for the refusal.
        reason: JoinRefusal,
        /// The address of the node that has refused.
        by: SocketAddr,
    },
    /// A member is new, or has begun a new generation: its process was restarted, or it has another address or other
    /// tags, or it has come back after it was removed.
    Up(MemberRef),
    /// A member is suspected to have failed, because it has not answered a probe of this node or of another member.
    Suspected(MemberRef),
    /// A suspected or dead member has refuted this with a higher incarnation. Also reported, possibly with the same
    /// incarnation, when the member's zone becomes reachable again.
    Refuted(MemberRef),
    /// A member has been declared dead, by this node or by another member. Also reported when the member's zone becomes
    /// unreachable, and then again if the member is declared dead later. A joining node
    /// reports the members that are dead already, without an [`Event::Up`] before.
    Failed(MemberRef),
    /// A member has left the cluster, or an operator has removed it.
    Left(MemberRef),
    /// A member that was down has been removed from the member table.
    Forgotten(MemberRef),
    /// This node has taken a higher incarnation, because another node claimed that it was suspect or dead, or because
    /// another process has used its name in the same generation.
    SelfRefuted {
        /// This node's new incarnation.
        incarnation: Incarnation,
    },
    /// An operator has removed this node from the cluster although it was running. The node stays a member, with a new
    /// generation (see [`Incarnation::generation`]).
    SelfRemoved {
        /// This node's new incarnation.
        incarnation: Incarnation,
    },
    /// Two processes run under this node's name. A member keeps the name against a node that is still joining.
    /// Of two members, one that has [replaced](crate::Notice::Replaced) the other keeps it, and otherwise the one that
    /// has been in touch with its cluster for longer.
    NameConflict {
        /// The name that both processes use.
        name: Name,
        /// This node's address.
        ours: SocketAddr,
        /// The address of the other process.
        theirs: SocketAddr,
        /// Whether this node keeps the name. If not, it forgets all members, and tries to join again.
        kept: bool,
    },
    /// More than 80 % of a capacity, such as the number of members, is now in use.
    TableFilling {
        /// The capacity that is running out.
        capacity: Capacity,
        /// The amount in use.
        used: u32,
        /// The capacity's limit.
        max: u32,
    },
    /// A new member, or a new origin of rumors, was refused because a table is full. Reported at most once in a probe
    /// interval. Existing entries stay, except for members that joined at the same moment (see
    /// [`Limits::members`](crate::Limits::members)).
    TableFull {
        /// The id of the member or origin that was refused.
        refused: NodeId,
        /// The capacity that is exhausted.
        capacity: Capacity,
        /// The capacity's limit.
        max: u32,
    },
    /// This node has left the cluster: enough peers have acknowledged its departure, or the wait has timed out.
    /// Before this event, it has reported the rumors that it still missed as lost, and delivered those held behind them.
    LeaveDone {
        /// The number of peers that have acknowledged the departure.
        told: u32,
    },
    /// A rumor has arrived on a topic that this node subscribes to. No rumor is delivered twice. A rumor that cannot be
    /// delivered is reported in [`Event::RumorsLost`].
    Rumor(RumorRef),
    /// These rumors will never be delivered: no member can supply them any more, they exceed a limit of this node, or
    /// it has left without them. Their topics are unknown, so the event also reports rumors on topics that this node
    /// does not subscribe to.
    RumorsLost {
        /// The node that published the lost rumors.
        origin: NodeId,
        /// The lower half of the origin's boot id, which says which run of its process published the lost rumors.
        boot: u32,
        /// The first sequence number that is lost.
        from: u64,
        /// The last sequence number that is lost.
        to: u64,
    },
    /// The value of a watched key has changed, or the key has been removed. Keys that are not durable also disappear
    /// and appear with their owner: see [`StateRef::follows_owner`]. A fold reports its keys, even if their values stay.
    Changed(StateRef),
    /// A shared key with the rule [`MergeRule::Conflict`](crate::MergeRule::Conflict) has been written concurrently.
    /// The key has several values until a member overwrites them. This event is emitted whether the key is watched or
    /// not. If the key is in conflict already, a write that repeats one of its values may have no event.
    Conflict(StateRef),
    /// The replicated state of this node and its peers still differs after several anti-entropy sessions that repaired
    /// nothing. The node keeps comparing with backoff, and repeats this event after every fifth comparison.
    Diverged {
        /// The peer with which this node last compared its replicated state.
        peer: NodeId,
        /// The last owner whose entries differed from a peer's copy at the same version. `None` if there was none.
        owner: Option<NodeId>,
        /// The number of successive comparisons after which a difference remained.
        comparisons: u32,
    },
    /// Events were lost because the queue was full. To catch up, read the member list and the retained rumors again.
    Resync {
        /// The number of lost events. A lost [`Event::RumorsLost`] counts once for each rumor that it reported.
        lost: u64,
    },
}

impl Event {
    /// The name under which the event is printed.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Joined { .. } => "joined",
            Self::JoinRefused { .. } => "join_refused",
            Self::Up(_) => "up",
            Self::Suspected(_) => "suspected",
            Self::Refuted(_) => "refuted",
            Self::Failed(_) => "failed",
            Self::Left(_) => "left",
            Self::Forgotten(_) => "forgotten",
            Self::SelfRefuted { .. } => "self_refuted",
            Self::SelfRemoved { .. } => "self_removed",
            Self::NameConflict { .. } => "name_conflict",
            Self::TableFilling { .. } => "table_filling",
            Self::TableFull { .. } => "table_full",
            Self::LeaveDone { .. } => "leave_done",
            Self::Rumor(_) => "rumor",
            Self::RumorsLost { .. } => "rumors_lost",
            Self::Changed(_) => "changed",
            Self::Conflict(_) => "conflict",
            Self::Diverged { .. } => "diverged",
            Self::Resync { .. } => "resync",
        }
    }

    /// The member that the event is about, if it is about one.
    #[must_use]
    pub const fn member(&self) -> Option<&MemberRef> {
        match self {
            Self::Up(m)
            | Self::Suspected(m)
            | Self::Refuted(m)
            | Self::Failed(m)
            | Self::Left(m)
            | Self::Forgotten(m) => Some(m),
            Self::Joined { .. }
            | Self::JoinRefused { .. }
            | Self::SelfRefuted { .. }
            | Self::SelfRemoved { .. }
            | Self::NameConflict { .. }
            | Self::TableFilling { .. }
            | Self::TableFull { .. }
            | Self::LeaveDone { .. }
            | Self::Rumor(_)
            | Self::RumorsLost { .. }
            | Self::Changed(_)
            | Self::Conflict(_)
            | Self::Diverged { .. }
            | Self::Resync { .. } => None,
        }
    }
}

#[cfg(feature = "serde")]
mod forms {
    use serde::{Deserialize, Deserializer};

    use super::RumorRef;
    use crate::types::{Class, RumorId, Span, Topic};

    /// The fields of a [`RumorRef`] that are serialized.
    #[derive(Deserialize)]
    #[serde(rename = "RumorRef")]
    struct Fields {
        id: RumorId,
        topic: Topic,
        class: Class,
        age: Span,
        hops: u8,
        len: u16,
    }

    /// The result lacks the rumor's index in the store. So it does not equal the original, and
    /// [`Node::rumor`](crate::Node::rumor) returns `None` for it.
    impl<'de> Deserialize<'de> for RumorRef {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            let Fields { id, topic, class, age, hops, len } = Fields::deserialize(deserializer)?;
            // No store has this index.
            Ok(Self { id, topic, class, age, hops, len, index: u32::MAX, offset: 0 })
        }
    }
}

/// The reason why a node may not join now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum JoinRefusal {
    /// The member that was asked has no free slot in its table, or its program [refuses](crate::Params::with_admit)
    /// this node. In that case there is also a [`Notice::NotAdmitted`].
    Full,
    /// A live node has the same name, and keeps it: it is a member already, or has run for longer.
    NameTaken,
    /// The keys in this node's data folder are of another cluster than the one that it has found. The node leaves.
    ForeignFolder,
}

impl JoinRefusal {
    /// Returns the name of this reason in printed output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Full => "full",
            Self::NameTaken => "name_taken",
            Self::ForeignFolder => "foreign_folder",
        }
    }
}

/// A limited resource that can run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Capacity {
    /// Slots for members: [`Limits::members`](crate::Limits::members).
    Members,
    /// Bytes for names, zones and tags: [`Limits::text_bytes`](crate::Limits::text_bytes) for each slot.
    TextBytes,
    /// Slots for members that have published rumors: [`Limits::origins`](crate::Limits::origins).
    Origins,
}

impl Capacity {
    /// Returns the name under which the resource is printed: the name of its field in [`Limits`](crate::Limits).
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Members => "members",
            Self::TextBytes => "text_bytes",
            Self::Origins => "origins",
        }
    }
}

/// A rumor that has arrived. [`Node::rumor`](crate::Node::rumor) returns its payload for as long as it is retained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct RumorRef {
    /// The id of the rumor.
    pub id: RumorId,
    /// The topic of the rumor.
    pub topic: Topic,
    /// The priority of the rumor.
    pub class: Class,
    /// The estimated time from the publication to the delivery, or to the moment at which it is read
    /// again. It is the time spent in each node on the path, plus half a round trip
    /// for each hop. A hop counts as zero while its receiver has not measured the round-trip time.
    pub age: Span,
    /// The number of hops that the rumor took to this node: 1 if it came straight from its origin, 0 if this node is
    /// the origin. Numbers above 128 are given as 128.
    pub hops: u8,
    /// The length of the payload in bytes.
    pub len: u16,
    /// The index of the rumor's batch in the store of the node that returned this description.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) index: u32,
    /// The offset of the payload in that batch.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) offset: u16,
}

/// A key whose value has changed. [`Node::state_at`](crate::Node::state_at) returns the value as long as it is the
/// latest one.
///
/// The feature `serde` omits the value's slot in the store. So a deserialized copy does not equal the original, and
/// `state_at` returns `None` for it. Read the value by its owner and key instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct StateRef {
    /// The owner of the key.
    pub owner: NodeId,
    /// The generation that the owner had when it wrote the value. It increases with each restart.
    pub life: u32,
    /// The sequence number of the write. Each generation of the owner numbers its writes from 1.
    pub version: u64,
    /// The key. It is copied, because the entry of a removed key may be gone when the program learns of the change.
    pub key: Key,
    /// Whether the key has no value any more, because it was removed, has expired, or its owner is no longer up. It may
    /// be `false` for an emptied set, and if an unset has beaten a concurrent value with the rule *latest*.
    pub removed: bool,
    /// Whether all members may write the key, and not only one owner. `owner` is then the member that made this write.
    pub shared: bool,
    /// The slot that the entry of this write has, or had, in the store.
    #[cfg_attr(feature = "serde", serde(skip, default = "no_slot"))]
    pub(crate) slot: EntrySlot,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(crate) follows_owner: bool,
}

impl StateRef {
    /// Whether the key has not been written, but has disappeared or appeared because its owner went down or came up. A
    /// deserialized copy returns `false`.
    #[must_use]
    pub const fn follows_owner(&self) -> bool {
        self.follows_owner
    }
}

/// Returns a slot that no store has.
#[cfg(feature = "serde")]
const fn no_slot() -> EntrySlot {
    EntrySlot::new(u32::MAX)
}

/// An inline copy of a key of the replicated state. It stays valid after the entry is removed.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Key {
    len: u8,
    bytes: [u8; STORED_KEY_MAX],
}

impl Key {
    /// Copies a key. Returns `None` if it is longer than [`KEY_MAX`].
    #[must_use]
    pub fn new(key: &[u8]) -> Option<Self> {
        (key.len() <= KEY_MAX).then(|| Self::of_entry(key))
    }

    /// Copies the key of an entry in the store, which may be longer than that of a program.
    pub(crate) fn of_entry(key: &[u8]) -> Self {
        let mut bytes = [0; STORED_KEY_MAX];
        bytes[..key.len()].copy_from_slice(key);
        Self { len: key.len() as u8, bytes }
    }

    /// Returns the bytes of the key.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..usize::from(self.len)]
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.as_bytes().escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlong_keys_are_refused() {
        for len in [0, 1, KEY_MAX] {
            let text = [b'k'; KEY_MAX];
            assert_eq!(Key::new(&text[..len]).expect("short enough").as_bytes(), &text[..len]);
        }
        assert_eq!(Key::new(&[b'k'; KEY_MAX + 1]), None);
        assert_eq!(format!("{:?}", Key::new(b"a\n\xff").expect("short")), r#""a\n\xff""#);
    }
}
