//! The state of a node that sees too few members to act for its cluster.

use core::fmt;

/// How much of its cluster a [stranded](crate::Node::stranded) node sees: half of it, or less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct Stranded {
    /// The number of members that are up, including this node.
    pub up: u32,
    /// The number of members that are up or missing.
    pub of: u32,
    /// Whether both numbers count only the declared [voters](crate::Voters).
    pub counts_voters: bool,
}

/// Prints the numbers, for example `1 of 5 members`.
impl fmt::Display for Stranded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.up, self.of, if self.counts_voters { "voters" } else { "members" })
    }
}
