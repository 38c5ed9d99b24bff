//! The reasons for which a snapshot is refused.

use core::fmt;

use crate::members::TagsError;
use crate::seal::KeyId;
use crate::types::Name;

/// The reason why a node could not be restored from a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RestoreError {
    /// The node has begun to join, or was restored before.
    Started,
    /// The snapshot is damaged or incomplete.
    Malformed {
        /// The offset of the first record that is not valid.
        at: usize,
    },
    /// A later version has written a record that this version does not know and must not skip.
    NewerFormat {
        /// The kind of the record.
        kind: u8,
    },
    /// The snapshot is of a node with another name.
    OtherName {
        /// The name in the snapshot.
        stored: Name,
    },
    /// The snapshot is of a cluster with another label.
    OtherCluster,
    /// The snapshot shows that all encryption keys of the node were removed from the cluster.
    KeyRemoved {
        /// The id of the first one.
        key: KeyId,
    },
    /// The keys do not fit, because a limit is lower than when they were stored.
    TooLarge {
        /// The name of the setting as in the configuration, such as `limits.state_keys`.
        setting: &'static str,
        /// The value of the setting at this node.
        ours: u32,
        /// The value with which the snapshot was written.
        needed: u32,
    },
    /// The tags that were set while running do not fit beside the configured ones.
    Tags(TagsError),
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started => f.write_str("the node has started already; restore it once, before it joins"),
            Self::Malformed { at } => write!(f, "the stored state is damaged at byte {at}; use a backup"),
            Self::NewerFormat { kind } => write!(
                f,
                "the stored state has a newer format (a record of kind {kind}); run the version of bruit that wrote it"
            ),
            Self::OtherName { stored } => write!(
                f,
                "the stored state belongs to a node with another name, {stored}; start with that name, or give each \
                 node a folder of its own"
            ),
            Self::OtherCluster => f.write_str(
                "the stored state belongs to another cluster; start with the label of that cluster, also accept that \
                 label if it is being changed, or use an empty folder",
            ),
            Self::KeyRemoved { key } => write!(
                f,
                "the stored state shows that the encryption key {key} was removed from this cluster; start with the key \
                 that has replaced it"
            ),
            Self::TooLarge { setting, ours, needed } => write!(
                f,
                "the stored keys do not fit, because {setting} is {ours} and was {needed} when they were stored; raise \
                 it again, and remove keys before lowering it"
            ),
            Self::Tags(error) => write!(f, "the tags that were set while running cannot be restored: {error}"),
        }
    }
}

impl core::error::Error for RestoreError {}
