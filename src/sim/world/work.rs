//! Checks that no call of a node does more than a bounded amount of work, counted in the entries and logs that it touches.

use super::World;
use crate::node::{Input, Node};
use crate::sim::HostId;
use crate::sim::observe::AnyObserver;
use crate::state::shared::writer_logs::FOLDS_SINCE;
use crate::types::{Instant, Refusal};

/// A call may touch so many entries for each one in the budget of a step, since the budget counts a search as one.
const PER_LOOK: u64 = 8;
/// It may touch so many for each byte of the datagram that it reads or may write.
const PER_BYTE: u64 = 1;
/// And so many besides, for samples and for the contributions to one key.
const BESIDES: u64 = 400;
/// And so many more in a cluster with older members, whose contributions are not indexed. `docs/latency.md` says so.
const UNINDEXED: u64 = 400;

impl World<dyn AnyObserver + '_> {
    /// Passes an input to a node, and checks its work.
    pub(in crate::sim) fn observe_input(
        &mut self,
        id: HostId,
        node: &mut Node,
        now: Instant,
        input: Input<'_>,
    ) -> Result<(), Refusal> {
        let bytes = if let Input::Datagram { bytes, .. } = input { bytes.len() } else { 0 };
        self.observe_work(id, node, bytes, |node| node.handle_input(now, input))
    }

    /// Like [`World::observe_call`], for a call that reads or writes at most `bytes` bytes. If this world checks the work,
    /// panics if the call touches too many entries. The repair of a memory error is exempt, as `docs/latency.md` says.
    pub(in crate::sim) fn observe_work<T>(
        &mut self,
        id: HostId,
        node: &mut Node,
        bytes: usize,
        call: impl FnOnce(&mut Node) -> T,
    ) -> T {
        let (before, damaged) = (node.entries_touched(), node.counters().state_corrupt);
        let result = self.observe_call(id, || call(node));
        let touched = node.entries_touched() - before;
        let allowed = BESIDES + PER_LOOK * u64::from(self.hosts[id.index()].build.step()) + PER_BYTE * bytes as u64;
        let has_older = || self.hosts.iter().any(|host| host.build.protocol() < FOLDS_SINCE);
        let allowed = if touched > allowed && has_older() { allowed + UNINDEXED } else { allowed };
        let is_exempt = !self.checks_work || node.counters().state_corrupt != damaged;
        assert!(
            touched <= allowed || is_exempt,
            "a call of {} has touched {touched} entries, and may touch {allowed}",
            self.name(id)
        );
        result
    }
}
