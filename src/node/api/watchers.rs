//! Shows the simulator which members a node watches.

use crate::node::Node;

impl Node {
    /// Returns the members that this node watches: it probes each of them if it stays silent for a probe interval.
    pub(crate) fn watched(&self) -> impl Iterator<Item = crate::types::NodeId> + '_ {
        self.members.watched(&self.cx)
    }

    /// Whether a member is in the same failure detection ring as this node.
    pub(crate) fn shares_ring_with(&self, id: crate::types::NodeId) -> bool {
        let members = &self.members;
        let has_far = members.roster.near().len() < members.roster.up().len();
        members.table.find(id).is_some_and(|slot| !has_far || members.zones.is_own(slot))
    }
}
