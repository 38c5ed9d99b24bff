//! Caches the peers to which this node forwards urgent data at once.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::config::DEGREE_MAX;

/// The cached peers for eager push. They are recomputed at the first use after a membership change.
#[derive(Debug, Default)]
pub(crate) struct EagerPeers {
    /// The slots of the peers.
    pub slots: ArrayVec<MemberSlot, DEGREE_MAX>,
    /// The version of the graph for which `slots` was computed.
    pub version: u32,
}
