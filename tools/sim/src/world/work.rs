//! Checks that no call of a node does more than a bounded amount of work, counted in the entries and logs that it touches.

use bruit::internals::NodeHooks;
use bruit::{Input, Instant, Node, Refusal};

use super::World;
use crate::HostId;
use crate::observe::AnyObserver;

/// A call may touch so many entries for each one in the budget of a step, since the budget counts a search as one.
const PER_LOOK: u64 = 8;
/// It may touch so many for each byte of the datagram that it reads or may write.
const PER_BYTE: u64 = 1;
/// And so many besides, for samples and for the contributions to one key.
const BESIDES: u64 = 400;
/// A node that leaves finishes its unsets. Each retraction may list only two entries, and looks for an empty log to release.
const PER_ENTRY_AT_LEAVE: u64 = 80;

/// Counts the calls whose work was checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckedCalls {
    /// The calls that were checked.
    pub all: u64,
    /// Those of them that have finished an unset because their node leaves.
    pub at_leave: u64,
}

impl<O: ?Sized> World<O> {
    /// From now on, a call of a node that touches too many entries panics.
    pub fn check_calls(&mut self) {
        self.checked_calls.get_or_insert_default();
    }

    /// Returns the counts since [`World::check_calls`].
    #[must_use]
    pub fn checked_calls(&self) -> CheckedCalls {
        self.checked_calls.unwrap_or_default()
    }
}

impl World<dyn AnyObserver + '_> {
    /// Passes an input to a node, and checks its work.
    pub(crate) fn observe_input(
        &mut self,
        id: HostId,
        node: &mut Node,
        now: Instant,
        input: Input<'_>,
    ) -> Result<(), Refusal> {
        let bytes = if let Input::Datagram { bytes, .. } = input { bytes.len() } else { 0 };
        let finishes_unsets = matches!(input, Input::Leave | Input::LeaveAtOnce) && node.is_amid_unset();
        self.check_work(id, node, (bytes, finishes_unsets), |node| node.handle_input(now, input))
    }

    /// Like [`World::observe_call`], for a call that reads or writes at most `bytes` bytes. If this world checks the work,
    /// panics if the call touches too many entries.
    pub(crate) fn observe_work<T>(
        &mut self,
        id: HostId,
        node: &mut Node,
        bytes: usize,
        call: impl FnOnce(&mut Node) -> T,
    ) -> T {
        self.check_work(id, node, (bytes, false), call)
    }

    fn check_work<T>(
        &mut self,
        id: HostId,
        node: &mut Node,
        (bytes, finishes_unsets): (usize, bool),
        call: impl FnOnce(&mut Node) -> T,
    ) -> T {
        let before = node.entries_touched();
        let entries = u64::from(node.state_used().0);
        let result = self.observe_call(id, || call(node));
        let touched = node.entries_touched() - before;
        let allowed = BESIDES + PER_LOOK * u64::from(self.hosts[id.index()].build.step()) + PER_BYTE * bytes as u64;
        let Some(calls) = &mut self.checked_calls else { return result };
        calls.all += 1;
        if touched > allowed {
            calls.at_leave += 1;
            let allowed = allowed + if finishes_unsets { PER_ENTRY_AT_LEAVE * entries } else { 0 };
            assert!(
                touched <= allowed,
                "a call of {} has touched {touched} entries, and may touch {allowed}",
                self.name(id)
            );
        }
        result
    }
}
