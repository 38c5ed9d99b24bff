//! Remembers the earlier instances with this node's name.

use arrayvec::ArrayVec;

use crate::context::Context;

/// The number of earlier instances of its own name that a node remembers.
const PREDECESSORS_MAX: usize = 4;

/// The short boot ids of this node's *predecessors*: earlier instances with its name in its cluster, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Predecessors(ArrayVec<u16, PREDECESSORS_MAX>);

impl Predecessors {
    /// Whether an instance with this short boot id had this node's name.
    pub(crate) fn contains(&self, boot: u16) -> bool {
        self.0.contains(&boot)
    }

    /// Removes the instances that `others` has.
    pub(crate) fn remove_all(&mut self, others: &Self) {
        self.0.retain(|boot| !others.contains(*boot));
    }

    /// Returns the short boot ids of the last instances, followed by `own`.
    pub(crate) fn with(&self, own: u16) -> ArrayVec<u16, PREDECESSORS_MAX> {
        self.0.iter().copied().skip(usize::from(self.0.is_full())).chain([own]).collect()
    }

    /// Records the boot id of an earlier instance of this node that another member still lists. Ignores the current
    /// one.
    pub(crate) fn note(&mut self, cx: &Context, boot: u16) {
        if boot != cx.me.boot.short() && !self.0.contains(&boot) {
            if self.0.is_full() {
                self.0.remove(0);
            }
            self.0.push(boot);
        }
    }
}
