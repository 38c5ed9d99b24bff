//! Stops a node that has turned out to be [a copy](crate::members::messages::counter_seen) of an earlier moment.

use core::net::SocketAddr;

use crate::events::Notice;
use crate::node::Node;
use crate::types::Phase;

impl Node {
    /// Stops this node without a farewell, so that its next instance takes its place.
    ///
    /// Since the restore, it may have made writes under versions that the members hold with other content, and nothing
    /// shows which. So its last snapshot has no keys, and the next instance fetches them. It has forgotten its promises as a
    /// voter too.
    #[cold]
    pub(crate) fn stop_as_copy(&mut self, by: SocketAddr) {
        self.is_copy = true;
        self.cx.notify(Notice::RestoredCopy { by });
        self.note_restored_copy();
        self.request_snapshot();
        self.members.set_phase(&mut self.cx, Phase::Left);
        self.cx.disarm_all();
    }
}
