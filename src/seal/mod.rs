//! Sealing: encryption and authentication of datagrams with a key that all nodes of a cluster share.
//!
//! A [`Keyring`] holds up to four [`Key`]s. A node seals its datagrams with the first key, and can open datagrams that
//! were sealed with any of the keys. So a key can be replaced while the cluster runs. [`Sealing`] adds two switches,
//! with which a running cluster begins to seal, or stops. [`Params::with_sealing`](crate::Params::with_sealing) gives
//! the keys and the switches to a node.
//!
//! Every node has a key, unless its program says [`unsealed`](crate::Params::unsealed). A node that `net` starts
//! without one takes the user's default key, see `Params::with_default_key`.
//!
//! ```
//! # #[cfg(feature = "seal")]
//! # fn main() -> Result<(), Box<dyn core::error::Error>> {
//! use bruit::seal::{Key, Keyring, Sealing};
//! use bruit::{Config, Params};
//!
//! // In a program, this text comes from a file or another place for secrets.
//! let key: Key = "c0ffee0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d".parse()?;
//! let sealing = Sealing::new(Keyring::new([key])?);
//! let params = Params::try_from(Config::default())?.with_sealing(sealing)?;
//! # Ok(())
//! # }
//! # #[cfg(not(feature = "seal"))]
//! # fn main() {}
//! ```
//!
//! **A nonce must never repeat**, or an attacker can read and forge datagrams. It consists of the sender's
//! [`BootId`](crate::BootId), its packet counter, and a [`Salt`], which sets apart the copies of a virtual machine. Take
//! a new boot id from [`BootId::random`](crate::BootId::random) for each node that you create, and call
//! [`Node::set_salt`](crate::Node::set_salt) before you send. `net::Builder` does both itself.
//!
//! A member that misses a change of keys adopts the key of the others if it has that key.
//! If it does not, it is locked out, and not ready.
//!
//! Each key is made for one [`Cipher`], and datagrams name only the key. So all nodes agree on the cipher, and a
//! cluster changes it as it replaces a key. A node that does not know the cipher reports the key as missing.
//!
//! The types exist in every build, but a key can only be made with the feature `seal`, and one for AES-256-GCM only
//! with the feature `aes`. So only the ciphers depend on the features, not the code that uses them. `SECURITY.md` says
//! what sealing protects from, and what it does not. `docs/spec/wire.md` specifies the format of sealed datagrams.

pub(crate) mod cipher;
mod key;
#[cfg(feature = "seal")]
pub(crate) mod key_text;
mod keyring;
pub(crate) mod removal;
mod salt;
mod window;

pub use cipher::Cipher;
pub(crate) use cipher::{Nonce, TAG_LEN};
pub use key::{Key, KeyFingerprint, KeyId};
pub use keyring::{KEYS_MAX, Keyring, KeyringError, Sealing};
pub use salt::Salt;
pub(crate) use window::{Arrival, Verdict, Windows};

use crate::types::{DropReason, closed_enum};

#[cfg(feature = "seal")]
pub use key::KeyError;

closed_enum! {
    /// The reason for which a datagram was dropped because of its seal. [`DropReason`] has all other
    /// reasons.
    #[doc(hidden)]
    SealDrop {
        /// The datagram was changed on its way, or its sender does not have the key whose id it names.
        Forged = "seal_forged",
        /// The datagram is authentic, but has arrived before, or may have: it is much older than others from its
        /// sender, or the sender has to answer a challenge first.
        Replayed = "seal_replayed",
        /// This node does not have the key that has sealed the datagram.
        UnknownKey = "seal_unknown_key",
        /// The datagram is not sealed, and this node accepts only sealed ones.
        Unsealed = "seal_missing",
    }
}

impl SealDrop {
    /// Says what the counter of this reason counts.
    #[cfg(feature = "metrics")]
    pub(crate) const fn meaning(self) -> &'static str {
        match self {
            Self::Forged => "Datagrams that failed authentication.",
            Self::Replayed => "Authentic datagrams that were dropped as possible replays.",
            Self::UnknownKey => "Datagrams that were encrypted with a key that the node lacks.",
            Self::Unsealed => "Datagrams that were dropped because they were not encrypted.",
        }
    }
}

/// The number of datagrams dropped for each [`SealDrop`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct SealDrops([u64; SealDrop::ALL.len()]);

impl SealDrops {
    /// Returns the number of datagrams that were dropped for one reason.
    #[must_use]
    pub const fn of(&self, reason: SealDrop) -> u64 {
        self.0[reason as usize]
    }

    /// Returns the name of each reason with the number of datagrams that were dropped for it, in a fixed order.
    pub fn named(self) -> impl Iterator<Item = (&'static str, u64)> {
        SealDrop::ALL.iter().map(move |reason| (reason.name(), self.of(*reason)))
    }

    /// Counts one dropped datagram.
    pub(crate) const fn count(&mut self, reason: SealDrop) {
        self.0[reason as usize] += 1;
    }
}

/// The reason why a datagram was dropped: a general one, or one that concerns the seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dropped {
    For(DropReason),
    Seal(SealDrop),
}

impl From<DropReason> for Dropped {
    fn from(reason: DropReason) -> Self {
        Self::For(reason)
    }
}

impl From<SealDrop> for Dropped {
    fn from(reason: SealDrop) -> Self {
        Self::Seal(reason)
    }
}
