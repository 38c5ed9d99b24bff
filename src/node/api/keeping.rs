//! The calls that make sure that this node's writes survive its crash.

use crate::node::Node;
use crate::state::keeping::OwnLogs;
use crate::types::{Instant, Span};

impl Node {
    /// Begins to make sure that all writes of this node so far survive its crash. Returns a number: they do once
    /// [`Node::kept_writes`] has reached it. The node tries for the time `within`. Returns `None` if it has neither a
    /// disk nor another member that is up.
    ///
    /// A node that [keeps snapshots](Node::keep_snapshots) stores the writes at once. Otherwise, or if its disk fails or
    /// takes half a second, it sends them to one member, which confirms them. That takes one round trip. Requests that
    /// wait at the same time share that work, and do not disturb a [survey](Node::survey).
    #[doc(hidden)]
    pub fn keep_writes(&mut self, now: Instant, within: Span) -> Option<u64> {
        self.set_now(now);
        let disk = self.snapshot_status();
        if disk.is_none() && self.members.roster.up_len() == 0 {
            return None;
        }
        let has_disk = disk.is_some_and(|disk| !disk.is_failing);
        let request = self.states.keeping.request(&mut self.cx, within, has_disk);
        if has_disk && disk.is_some_and(|disk| disk.is_current) && !self.states.store.has_marks() {
            self.states.keeping.note_snapshot_end();
            self.states.keeping.note_stored(&mut self.cx);
        } else {
            self.request_snapshot();
        }
        Some(request)
    }

    /// Returns the highest number from [`Node::keep_writes`] whose writes are on this node's disk or at another member.
    #[doc(hidden)]
    #[must_use]
    pub const fn kept_writes(&self) -> u64 {
        self.states.keeping.kept()
    }

    pub(crate) fn on_keeping_timer(&mut self) {
        let states = &mut self.states;
        let own = OwnLogs { store: &states.store, writers: &states.writers, writes: states.own_writes.count };
        states.keeping.on_timer(&mut self.cx, &self.members, own);
    }
}
