//! The identity of rumors and topics. A rumor is identified by its origin (the node that published it), the instance of
//! that node, and a sequence number. A topic is the hash of a name.

use core::fmt;

use xxhash_rust::xxh3::xxh3_64;

use super::ids::NodeId;

/// The topic of a rumor: the XXH3-64 hash of the topic's name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Topic(u64);

impl Topic {
    /// Returns the topic with this name.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(xxh3_64(name.as_bytes()))
    }

    /// Returns the topic with this number.
    #[must_use]
    pub const fn from_u64(n: u64) -> Self {
        Self(n)
    }

    /// Returns the number of the topic.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The id of a rumor. No two rumors have the same id, even if their origin has restarted in between.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RumorId {
    /// The node that published the rumor.
    pub origin: NodeId,
    /// The lower half of the origin's boot id, which says which run of its process published the rumor.
    pub boot: u32,
    /// The number of the rumor among those that this instance has published, from 1.
    pub sequence: u64,
}

impl fmt::Display for RumorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:08x}.{}", self.origin, self.boot, self.sequence)
    }
}

impl fmt::Debug for RumorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
