//! Changes the label of a running cluster.
//!
//! A node sends with one label, and can accept a second one. So all nodes first accept the new label, then send with
//! it, and at last stop accepting the old one. Checksums and seals cover the label that the header of their datagram
//! names.

use crate::node::Node;
use crate::types::{ClusterKey, Instant, Phase};

impl Node {
    /// Makes this node send with the label of `cluster`, and also accept datagrams with the label of `also_accepted`.
    ///
    /// To change the label of a running cluster from `old` to `new`, take each of these steps at all members before the
    /// next one: `(old, Some(new))`, `(new, Some(old))`, `(new, None)`. A node that starts in between gets the second
    /// label from [`Params::with_accepted_cluster`](crate::Params::with_accepted_cluster).
    pub fn set_cluster(&mut self, now: Instant, cluster: ClusterKey, also_accepted: Option<ClusterKey>) {
        self.set_now(now);
        let me = self.cx.me.get_mut(&self.access);
        (me.cluster, me.also_accepted) = (cluster, also_accepted);
        if self.cx.phase() == Phase::Joining {
            self.members.join.targets.iter_mut().for_each(|target| target.other_cluster = false);
            self.members.join.send_hellos_soon(&mut self.cx);
        }
    }
}
