//! Shows the simulator which members a node watches.

use crate::node::Node;

impl Node {
    /// Returns the members that this node watches: it probes each of them if it stays silent for a probe interval.
    pub(crate) fn watched(&self) -> impl Iterator<Item = crate::types::NodeId> + '_ {
        self.members.watched(&self.cx)
    }
}
