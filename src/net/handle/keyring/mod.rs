//! Replaces the encryption key of a running cluster. Only the ids of keys travel, never the keys.
//!
//! Members say which keys they have when they are asked (`report`). The orders to use and to forget a key are shared keys
//! (`orders`), so they also reach members that were away. A thread (`following`) applies them to the keys of the node
//! (`own`), as `arrangement` decides.

mod arrangement;
mod cluster;
mod error;
mod following;
mod held;
mod orders;
mod own;
mod report;

use std::sync::Arc;

pub use cluster::ClusterKeys;
pub use error::ClusterKeysError;
pub use held::MemberKeys;
pub use own::KeyringChange;
pub(super) use own::OwnKeys;
pub use report::KeyReport;

use super::Handle;
use crate::config::Params;
use crate::seal::Sealing;

/// # Encryption keys
impl Handle {
    /// Returns the calls that replace the encryption key of the whole cluster, as `bruit keyring` does.
    ///
    /// **From the first call on, this node takes part**: it tells other members the ids of its keys, and follows their
    /// orders to use or forget one. Until then only [`Handle::set_sealing`] changes its keys, and while it is up, the
    /// others refuse to give such orders. So call this at the start of every member.
    ///
    /// ```no_run
    /// # fn rotate(node: &bruit::net::Handle, new: bruit::seal::Key) -> Result<(), bruit::net::ClusterKeysError> {
    /// let keys = node.keyring()?;
    /// // At every member, when it has got the new key from your store of secrets:
    /// keys.install(new.clone())?;
    /// // At one member:
    /// keys.rotate(new, std::time::Duration::from_secs(60))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the node was started without keys or without questions, or has ended.
    pub fn keyring(&self) -> Result<ClusterKeys, ClusterKeysError> {
        let own = self.0.keys.get().ok_or(ClusterKeysError::NoKeys)?;
        following::start(self, own)?;
        Ok(ClusterKeys::new(self, own))
    }

    /// Like [`Handle::keyring`], but only if the node takes part already. This is for the agent's control socket.
    #[doc(hidden)]
    #[must_use]
    pub fn followed_keyring(&self) -> Option<ClusterKeys> {
        self.0.keys.get().filter(|own| own.is_following()).map(|own| ClusterKeys::new(self, own))
    }

    /// Returns the keys that the node has now. This is for the agent.
    #[doc(hidden)]
    #[must_use]
    pub fn sealing(&self) -> Option<Sealing> {
        self.0.keys.get()?.sealing()
    }

    /// Notes the keys with which the node is created, if there are any.
    pub(crate) fn note_first_keys(&self, params: &Params) {
        if let Some(sealing) = params.sealing() {
            // Long enough for nodes that start together to found a cluster, even if some hellos are lost.
            let join_patience = params.cold_start_wait * 2 + params.hello_interval * 10;
            self.0.keys.get_or_init(|| Arc::new(OwnKeys::new(sealing, join_patience.into())));
        }
    }
}
