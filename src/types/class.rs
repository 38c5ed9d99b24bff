//! The priority of rumors, and of writes to the replicated state.

use super::closed_enum::closed_enum;

closed_enum! {
    /// The priority of a rumor or a write. It decides whether the content is pushed at once or sent in gossip rounds.
    Class {
        /// Each member forwards the content on first receipt (eager push), within its rate limits. So it spreads at the
        /// latency of the network.
        Urgent = "urgent",
        /// The content is sent in gossip rounds. If a node publishes rumors steadily, it batches them for one gossip
        /// interval instead, and they are then forwarded like urgent ones.
        Normal = "normal",
        /// The content is sent in gossip rounds, in the room that the other classes leave in a datagram. When the store
        /// of rumors is full, rumors of this class are refused first.
        Bulk = "bulk",
    }
}

impl Class {
    /// Returns the class with this wire code.
    pub(crate) fn from_code(code: u8) -> Option<Self> {
        Self::ALL.get(usize::from(code)).copied()
    }
}
