//! Keeps the missing rumors that are presumed to be from before this node's join, because their origin has never been in
//! the member table.
//!
//! Such an origin has usually gone before the join. But it may also run in a part of the cluster that this node has not
//! met yet. If it comes up, it is asked, and the rumors that it has published since the join are reported as lost.

use core::ops::RangeInclusive;

use arrayvec::ArrayVec;

use crate::types::NodeId;

/// The maximum number of ranges of rumors. Nothing is presumed about further ones.
const RUNS_MAX: usize = 32;

/// An instance of an origin: its id, and the lower half of its boot id.
type Instance = (NodeId, u32);

/// The ranges of rumors that were given up without a report, each with its origin.
#[derive(Debug, Default)]
pub struct PresumedOld(ArrayVec<(Instance, RangeInclusive<u64>), RUNS_MAX>);

impl PresumedOld {
    /// Whether no further range fits.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.0.is_full()
    }

    /// Whether rumors of this origin are presumed to be old.
    #[must_use]
    pub fn has(&self, origin: Instance) -> bool {
        self.0.iter().any(|(other, _)| *other == origin)
    }

    /// Adds the rumors `from..=to` of an origin. Returns `false` if there is no room.
    #[must_use]
    pub fn add(&mut self, origin: Instance, from: u64, to: u64) -> bool {
        if let Some((_, run)) = self.0.iter_mut().find(|(other, run)| *other == origin && run.end() + 1 == from) {
            *run = *run.start()..=to;
            return true;
        }
        self.0.try_push((origin, from..=to)).is_ok()
    }

    /// Removes and returns the first range of an origin.
    pub fn take(&mut self, origin: Instance) -> Option<RangeInclusive<u64>> {
        let at = self.0.iter().position(|(other, _)| *other == origin)?;
        Some(self.0.remove(at).1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_runs_merge_and_a_full_list_refuses_others() {
        let (mut presumed, [first, second]) = (PresumedOld::default(), [1, 2].map(|boot| (NodeId::from_u64(1), boot)));
        assert!(presumed.add(first, 1, 2) && presumed.add(first, 3, 4) && presumed.add(first, 6, 6));
        assert_eq!((1..).take_while(|n| presumed.add(second, 2 * n, 2 * n)).count(), RUNS_MAX - 2);
        assert_eq!([(); 3].map(|()| presumed.take(first)), [Some(1..=4), Some(6..=6), None]);
        assert_eq!((presumed.has(first), presumed.has(second)), (false, true));
    }
}
