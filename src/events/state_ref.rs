//! The description of a changed key.

use super::key::Key;
use crate::bounded::EntrySlot;
use crate::types::NodeId;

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
