//! Replaces the encryption key of a running cluster.

use std::time::Duration;

use bruit::net::{self, ClusterKeysError, Handle, KeyReport, KeyringChange};
use bruit::seal::{Key, KeyId};

use crate::{Node, blocking};

impl Node {
    /// Returns the calls that replace the encryption key of the whole cluster. From the first call on, this node follows
    /// the orders of other members; see [`Handle::keyring`].
    ///
    /// # Errors
    /// As [`Handle::keyring`].
    pub async fn keyring(&self) -> Result<ClusterKeys, ClusterKeysError> {
        self.call(Handle::keyring).await.map(ClusterKeys)
    }
}

/// Lists and replaces the encryption keys of a running cluster, as [`net::ClusterKeys`] does.
///
/// A call goes on if its future is dropped, and the runtime waits for it when it ends. The end of the node ends the call.
#[derive(Clone, Debug)]
pub struct ClusterKeys(net::ClusterKeys);

impl ClusterKeys {
    /// Asks all members which keys they have and use.
    ///
    /// # Errors
    /// As [`net::ClusterKeys::list`].
    pub async fn list(&self) -> Result<KeyReport, ClusterKeysError> {
        self.call(net::ClusterKeys::list).await
    }

    /// Makes this node accept a further key. Store the key first.
    ///
    /// # Errors
    /// As [`net::ClusterKeys::install`].
    pub async fn install(&self, key: Key) -> Result<(), ClusterKeysError> {
        self.call(move |keys| keys.install(key)).await
    }

    /// Makes all members encrypt with a key, when all of them have it.
    ///
    /// # Errors
    /// As [`net::ClusterKeys::use_key`].
    pub async fn use_key(&self, id: KeyId, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        self.call(move |keys| keys.use_key(id, timeout)).await
    }

    /// Makes all members forget a key with which none of them encrypts.
    ///
    /// # Errors
    /// As [`net::ClusterKeys::remove`].
    pub async fn remove(&self, id: KeyId, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        self.call(move |keys| keys.remove(id, timeout)).await
    }

    /// Replaces all keys of the cluster by one, when all other members have installed it.
    ///
    /// # Errors
    /// As [`net::ClusterKeys::rotate`].
    pub async fn rotate(&self, key: Key, timeout: Duration) -> Result<KeyReport, ClusterKeysError> {
        self.call(move |keys| keys.rotate(key, timeout)).await
    }

    /// Sets the function that stores the keys after a change; see [`net::ClusterKeys::on_change`]. It runs outside of the
    /// runtime, and may block briefly.
    pub fn on_change(&self, store: impl FnMut(&KeyringChange) -> bool + Send + 'static) {
        self.0.on_change(store);
    }

    async fn call<T: Send + 'static>(&self, work: impl FnOnce(&net::ClusterKeys) -> T + Send + 'static) -> T {
        let keys = self.0.clone();
        blocking(move || work(&keys)).await
    }
}
