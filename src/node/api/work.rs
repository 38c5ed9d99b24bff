//! Lets the simulator slow down the [jobs](crate::state::jobs) of a node, and count its work.

use crate::node::Node;
use crate::types::Span;

impl Node {
    /// Sets the budget of a step of the jobs, and the pause after a step that has spent it.
    pub(crate) fn set_pace(&mut self, step: u32, pause: Span) {
        self.states.jobs.set_pace(step, pause);
        self.members.sweeps.set_pace(step, pause);
    }

    /// Returns the number of entries and logs that this node has visited or changed so far. Tests check by it that
    /// no call does too much.
    #[doc(hidden)]
    #[must_use]
    pub fn entries_touched(&self) -> u64 {
        self.states.store.touched()
    }

    /// Returns how often this node has read a record of its member table. Only a debug build counts that.
    #[cfg(debug_assertions)]
    #[doc(hidden)]
    #[must_use]
    pub fn members_read(&self) -> u64 {
        self.members.table.reads.load(core::sync::atomic::Ordering::Relaxed)
    }

    /// Whether an unset waits for further steps.
    pub(crate) fn is_amid_unset(&self) -> bool {
        self.states.store.has_marks()
    }

    /// Returns the name of the step of a fold that is in progress and takes several calls, if any.
    pub(crate) const fn fold_job(&self) -> Option<&'static str> {
        self.states.folds.job_name()
    }
}
