//! Checks that a node allocates no memory after its start. The test supplies the counter of a counting allocator. The
//! check reads it before and after each call of a method of a node.

/// Compares the number of allocations before and after each call of a method of a node.
#[derive(Debug)]
pub(super) struct Allocation {
    /// Returns how many allocations this thread has made so far.
    count: fn() -> u64,
    /// The number of allocations before the simulator's latest call of a node's method.
    before: u64,
}

impl Allocation {
    pub const fn new(count: fn() -> u64) -> Self {
        Self { count, before: 0 }
    }

    /// Notes that the simulator is about to call a method of a node.
    pub fn calling(&mut self) {
        self.before = (self.count)();
    }

    /// Returns an error message if the node has allocated memory since [`Allocation::calling`].
    pub fn called(&self) -> Option<String> {
        let made = (self.count)() - self.before;
        (made > 0).then(|| format!("{made} allocations in one call"))
    }
}
