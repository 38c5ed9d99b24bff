//! Reads and changes a node's encryption keys.

use std::sync::Arc;

use crate::node::Node;
use crate::seal::{Key, KeyId, Keyring, SealDrops, Sealing, removal};
use crate::snapshot::RestoreError;
use crate::state::SharedValue;
use crate::types::Instant;

impl Node {
    /// Replaces the encryption keys of this node. `sealing` also says whether it seals its datagrams, and whether it
    /// refuses unsealed ones. A node that could not join for lack of the cluster's key retries soon. The node keeps no
    /// copy of removed keys, not even in [`Node::params`].
    ///
    /// Returns `false`, and changes nothing, if the node was created without keys, because it has no memory for sealing
    /// then. See [`Params::with_sealing`](crate::Params::with_sealing).
    #[must_use]
    pub fn set_sealing(&mut self, now: Instant, sealing: Sealing) -> bool {
        self.set_now(now);
        if self.members.sealer.is_none() {
            return false;
        }
        // `Node::new` has made this `Arc` unique, so `make_mut` does not allocate.
        Arc::make_mut(self.cx.params.get_mut(&self.access)).sealing = Some(sealing.clone());
        self.members.set_sealing(&mut self.cx, sealing);
        true
    }

    /// Returns these settings without the keys that were removed from the cluster, or `None` if that leaves no key.
    pub(crate) fn without_removed_keys(&self, sealing: &Sealing) -> Option<Sealing> {
        let kept = sealing.keys().iter().filter(|key| !self.is_removed(key));
        Keyring::new(kept.cloned()).ok().map(|keys| sealing.with_keys(keys))
    }

    /// Whether the shared keys of this node say that a key was removed from the cluster.
    pub(crate) fn is_removed(&self, key: &Key) -> bool {
        let name = removal::name(key.id());
        matches!(self.states.reader().shared(name.as_bytes()), Some((_, SharedValue::Bytes(value))) if removal::removes(value, key))
    }

    /// Makes a node that has just been restored forget the keys that its snapshot shows as removed.
    pub(crate) fn forget_removed_keys(&mut self) -> Result<(), RestoreError> {
        let Some(sealing) = self.sealing() else { return Ok(()) };
        let key = sealing.keys().first().id();
        let kept = self.without_removed_keys(sealing).ok_or(RestoreError::KeyRemoved { key })?;
        if kept != *sealing {
            let resumed = self.adopted_key();
            let is_set = self.set_sealing(self.cx.now(), kept);
            debug_assert!(is_set, "the node has keys");
            self.members.resume_key(resumed);
        }
        Ok(())
    }

    /// Returns the keys and the settings for encryption, or `None` if this node was created without keys.
    #[doc(hidden)]
    #[must_use]
    pub fn sealing(&self) -> Option<&Sealing> {
        self.members.sealer.as_ref().map(|sealer| &sealer.settings)
    }

    /// Returns how many datagrams were dropped by the checks of [sealing](crate::seal).
    /// [`Counters::dropped`](crate::Counters::dropped) has all other drops.
    #[doc(hidden)]
    #[must_use]
    pub const fn seal_drops(&self) -> SealDrops {
        self.seal_drops
    }

    /// Returns the key that this node has switched to by itself, in place of the one in its [`Sealing`], if any.
    ///
    /// A member that has missed a key rotation finds that the others refuse its datagrams. If its keyring has their
    /// key, it adopts that key until the next [`Node::set_sealing`], and reports
    /// [`Notice::KeyAdopted`](crate::Notice::KeyAdopted). A joining node does so only if the others remember its name.
    #[doc(hidden)]
    #[must_use]
    pub fn adopted_key(&self) -> Option<KeyId> {
        self.members.adopted_key()
    }

    /// Makes an event loop that handles only rumors encrypt with the key to which the first event loop has switched.
    #[cfg(feature = "net")]
    pub(crate) fn follow_key(&mut self, adopted: Option<KeyId>) {
        self.members.follow_key(adopted);
    }

    /// Returns the id of the key that this member lacks, if it is locked out: it has lost at least half of the members,
    /// and they seal with that key. [`Node::set_sealing`] with the key lets it in again.
    ///
    /// Datagrams with an unknown key cannot be verified. So they never make a node count as locked out while most of
    /// its members are up, or if the others have left.
    #[doc(hidden)]
    #[must_use]
    pub fn missing_key(&self) -> Option<KeyId> {
        self.members.lockout(&self.cx).map(|locked| locked.key)
    }
}
