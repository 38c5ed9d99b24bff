//! Caches the peers to which this node forwards urgent data at once.

use arrayvec::ArrayVec;

use crate::config::DEGREE_MAX;

/// The peers for eager push. The first component that needs them after a change of the membership computes them again.
#[derive(Debug, Default)]
pub(crate) struct EagerPeers {
    /// The slots of the peers.
    pub slots: ArrayVec<u32, DEGREE_MAX>,
    /// The version of the graph for which `slots` was computed.
    pub version: u32,
}
