//! The fence of a node, which any thread can check without a lock and without the event loop.

use core::time::Duration;

use crate::net::system;

/// Tells whether a node belongs to the majority of the voters, and may act for the cluster. See [`Handle::fence`].
///
/// A fence is a deadline, and each check compares it with the clock. So a check is right in the first instruction after
/// the process was paused or the machine was suspended, even before the node itself has noticed. A check takes no lock.
/// It lasts some 30 ns, which is the time to read the clock.
///
/// The deadline of a `Fence` never changes, so an expired one never becomes valid again. Call [`Handle::fence`] anew
/// for each piece of work, and check that fence before each step that must not happen on two sides of a partition:
///
/// ```no_run
/// use bruit::{Config, Identity, Notice, Params, Voters, net};
/// # fn identity() -> Identity<'static> { unimplemented!() }
/// # fn rows() -> Vec<u32> { vec![] }
/// # fn archive(_: u32) {}
/// # fn main() -> Result<(), Box<dyn core::error::Error>> {
/// # let seeds = [];
/// let ttl = core::time::Duration::from_secs(3);
/// let params = Params::try_from(Config::default())?.with_fence(Voters::new(3).ok_or("at least one")?, ttl)?;
/// let node = net::start(params, &identity(), &seeds, &net::Options::default())?;
/// let fence = node.fence();
/// for row in rows() {
///     if !fence.is_valid() {
///         break; // this node may have lost contact to the majority, and another one may do the work
///     }
///     archive(row);
/// }
/// # Ok(())
/// # }
/// ```
///
/// A valid fence does not mean that no other node does the same work: all nodes of the majority hold one. If only one
/// of them may work at a time, let it claim the work, for example under a shared key. [`Notice::Released`] reports when
/// the work of a dead member can be claimed by others, and [`Handle::may_hold_fence`] tells that at any time.
///
/// The fence can expire between the check and the step that follows it. If a late step would do harm, its receiver has
/// to refuse it. So tell the receiver how much time is [left](Fence::remaining).
///
/// [`Handle::fence`]: crate::net::Handle::fence
/// [`Handle::may_hold_fence`]: crate::net::Handle::may_hold_fence
/// [`Notice::Released`]: crate::Notice::Released
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fence {
    /// The deadline, on the clock of `system::since_boot`.
    until: Duration,
}

impl Fence {
    pub(crate) const fn new(until: Duration) -> Self {
        Self { until }
    }

    /// Whether the node may still act for the cluster.
    #[must_use]
    pub fn is_valid(self) -> bool {
        system::since_boot() < self.until
    }

    /// Returns for how long the fence is still valid: zero if it is not valid any more.
    #[must_use]
    pub fn remaining(self) -> Duration {
        self.until.saturating_sub(system::since_boot())
    }
}
