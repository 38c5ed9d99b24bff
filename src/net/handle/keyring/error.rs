//! The reasons why the keys of a cluster were not changed.

use core::fmt;

use crate::net::error::CommandError;
use crate::questions::QuestionError;
use crate::seal::{KeyId, KeyringError};
use crate::types::Name;

/// The reason why a call of [`ClusterKeys`](crate::net::ClusterKeys) has failed. Each call may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterKeysError {
    /// The node was started without keys.
    NoKeys,
    /// The node is not [ready](crate::net::Handle::is_ready), so it may not know all members.
    NotReady,
    /// No member has a key with this id.
    NoSuchKey(KeyId),
    /// These members lack the key that all shall use.
    Missing(Vec<Name>),
    /// These members do not say which keys they have.
    Unknown(Vec<Name>),
    /// The key to remove is in use, or is the one that all members were told to use.
    InUse(KeyId),
    /// The order was given, but these members have not confirmed it in time. They follow when it reaches them.
    NotConfirmed(Vec<Name>),
    /// This key was removed from the cluster, which is final.
    Removed(KeyId),
    /// The key does not fit to those that the node has.
    Keyring(KeyringError),
    /// The members could not be asked.
    Question(QuestionError),
    /// The node has refused a command, or has not answered it.
    Command(CommandError),
}

impl fmt::Display for ClusterKeysError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listed = |names: &[Name]| names.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        match self {
            Self::NoKeys => f.write_str("the node was started without keys; give it some with `Params::with_sealing`"),
            Self::NotReady => f.write_str("the node is not ready, and may not know all members; try again when it is"),
            Self::NoSuchKey(id) => write!(f, "no member has a key with the id {id}; `list` shows the ids"),
            Self::Missing(names) => write!(f, "the key is missing at {}; install it there", listed(names)),
            Self::Unknown(names) => write!(
                f,
                "no answer about keys from {}; a program must call `Handle::keyring`, and an agent needs a key file",
                listed(names)
            ),
            Self::InUse(id) => write!(f, "the key {id} is in use; make all members use another one first"),
            Self::NotConfirmed(names) => {
                write!(f, "the change is not confirmed by {}; members follow when it reaches them", listed(names))
            }
            Self::Removed(id) => write!(f, "the key {id} was removed from the cluster for good; make another key"),
            Self::Keyring(error) => error.fmt(f),
            Self::Question(error) => error.fmt(f),
            Self::Command(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for ClusterKeysError {}
