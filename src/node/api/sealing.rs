//! Reads and changes the keys with which a node seals.

use std::sync::Arc;

use crate::node::Node;
use crate::seal::{KeyId, SealDrops, Sealing};
use crate::types::Instant;

impl Node {
    /// Replaces the keys of this node. `sealing` also says whether this node seals its datagrams, and whether it
    /// demands seals from others. A node that could not join, because it did not have the key of its cluster, tries
    /// again soon. The node keeps no copy of the keys that `sealing` lacks, not even in [`Node::params`].
    ///
    /// Returns `false`, and changes nothing, if the node was created without keys, because it has no memory for sealing
    /// then. See [`Params::with_sealing`](crate::Params::with_sealing).
    #[must_use]
    pub fn set_sealing(&mut self, now: Instant, sealing: Sealing) -> bool {
        self.set_now(now);
        if self.members.sealer.is_none() {
            return false;
        }
        // A node with keys shares its parameters with no other, so this allocates nothing.
        Arc::make_mut(self.cx.params.get_mut(&self.access)).sealing = Some(sealing.clone());
        self.members.set_sealing(&mut self.cx, sealing);
        true
    }

    /// Returns how this node seals, or `None` if it was created without keys.
    #[must_use]
    pub fn sealing(&self) -> Option<&Sealing> {
        self.members.sealer.as_ref().map(|sealer| &sealer.settings)
    }

    /// Returns how many datagrams were dropped because of their seals.
    /// [`Counters::dropped`](crate::Counters::dropped) has all others.
    #[must_use]
    pub const fn seal_drops(&self) -> SealDrops {
        self.seal_drops
    }

    /// Returns the key with which this node seals although its [`Sealing`] names another one, or none.
    ///
    /// A member that has missed a change of keys finds that the others refuse its datagrams. If it has the key with
    /// which they seal, it adopts that key, and reports [`Notice::KeyAdopted`](crate::Notice::KeyAdopted). The next
    /// [`Node::set_sealing`] ends this.
    /// A joining node does so only if the others remember a member with its name.
    #[must_use]
    pub fn adopted_key(&self) -> Option<KeyId> {
        self.members.adopted_key()
    }

    /// Makes a rumor loop seal with the key that the first event loop has adopted.
    #[cfg(any(feature = "net", feature = "sim"))]
    pub(crate) fn follow_key(&mut self, adopted: Option<KeyId>) {
        self.members.follow_key(adopted);
    }

    /// Returns the id of the key that this member lacks, if it is locked out: it has lost at least half of the members,
    /// and they seal with that key. [`Node::set_sealing`] with the key lets it in again.
    ///
    /// Datagrams with an unknown key cannot be verified. So they never make a node count as locked out while most of
    /// its members are up, or if the others have left.
    #[must_use]
    pub fn missing_key(&self) -> Option<KeyId> {
        self.members.lockout(&self.cx).map(|locked| locked.key)
    }
}
