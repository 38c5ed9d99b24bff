//! Decides whether the keys in a data folder belong to the cluster that its node has found.
//!
//! A label proves nothing, since most clusters have the default one. A process that both sides know is proof. Without
//! one, all members may have been replaced, or have restarted without folders, and then an encryption key or a name must
//! show that this is the same cluster.

/// The link between a node and a cluster, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Acquaintance {
    #[default]
    None,
    /// The name of a member. Hosts keep their names when they move, and many clusters have the same ones.
    Name,
    /// A process that one side has had as a member, and the other remembers or still has.
    Process,
}

/// How the encryption key of a cluster relates to those with which the folder was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyMatch {
    /// It is one of them, and was made for this cluster.
    Own,
    /// It is the default key, which all clusters of its user have, or one side has no key. Or it may be the successor of a
    /// stored key, since the node has both.
    Common,
    /// It is none of them.
    Other,
}

/// The facts about a cluster that a restored node has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    pub acquaintance: Acquaintance,
    /// Whether an import has made counters there.
    pub has_import: bool,
}

impl Found {
    /// Whether the stored keys may enter this cluster.
    pub const fn is_own_cluster(self, key: KeyMatch) -> bool {
        match (self.acquaintance, key) {
            (Acquaintance::Process, _) => true,
            // It may be the same cluster, recovered from an export. The stored additions would then count twice.
            _ if self.has_import => false,
            (Acquaintance::None | Acquaintance::Name, KeyMatch::Own) | (Acquaintance::Name, KeyMatch::Common) => true,
            (Acquaintance::None | Acquaintance::Name, KeyMatch::Other) | (Acquaintance::None, KeyMatch::Common) => {
                false
            }
        }
    }
}
