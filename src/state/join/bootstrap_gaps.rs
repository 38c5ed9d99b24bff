//! Records which parts of the state were lost on the way while this node copied it before joining. Only these parts are
//! requested again.

use arrayvec::ArrayVec;

use crate::wire::StatePoint;

/// The maximum number of lost parts that are recorded. If more are lost, comparisons with other members repair them
/// once this node has joined.
pub(super) const MISSING_RANGES_MAX: usize = 32;

/// A lost part of the copied state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MissingRange {
    pub(super) from: StatePoint,
    to: StatePoint,
    /// The estimated number of datagrams that were lost in this range.
    pub(super) datagrams: u8,
}

/// The lost parts, sorted by owner, generation and version. This is the order in which the state is copied.
#[derive(Debug, Default)]
pub(super) struct MissingRanges {
    ranges: ArrayVec<MissingRange, MISSING_RANGES_MAX>,
    /// Whether a lost part was not recorded, because there was no room.
    pub has_overflowed: bool,
}

impl MissingRanges {
    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.ranges.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &MissingRange> {
        self.ranges.iter()
    }

    /// Whether anything between two points is missing.
    pub(super) fn any_between(&self, from: StatePoint, to: StatePoint) -> bool {
        self.iter().any(|range| range.from < to && from < range.to)
    }

    /// Records that everything between two points was lost. `datagrams` is the number of lost datagrams.
    pub(super) fn add(&mut self, (from, to): (StatePoint, StatePoint), datagrams: u8) {
        if from >= to {
            return;
        }
        let index = self.ranges.partition_point(|range| range.from < from);
        self.has_overflowed |= self.ranges.try_insert(index, MissingRange { from, to, datagrams }).is_err();
        debug_assert!(self.ranges.is_sorted_by_key(|range| range.from));
    }

    /// Records that everything between two points has arrived. Returns whether any of it was missing.
    pub(super) fn fill(&mut self, from: StatePoint, to: StatePoint) -> bool {
        let mut filled = false;
        let mut index = 0;
        while let Some(range) = self.ranges.get(index).copied().filter(|range| range.from < to) {
            if range.to <= from {
                index += 1;
                continue;
            }
            filled = true;
            self.ranges.remove(index);
            let left = range.datagrams.saturating_sub(1).max(1);
            for rest in [(range.from, from), (to, range.to)] {
                if rest.0 < rest.1 {
                    self.add(rest, left);
                    index += 1;
                }
            }
        }
        filled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::NodeId;

    fn at(owner: u64) -> StatePoint {
        StatePoint { owner: NodeId::from_u64(owner), life: 1, after: 0 }
    }

    fn left(ranges: &MissingRanges) -> Vec<(u64, u64)> {
        ranges.iter().map(|range| (range.from.owner.as_u64(), range.to.owner.as_u64())).collect()
    }

    #[test]
    fn only_received_ranges_are_filled() {
        let cases = [
            // The range that arrives (from, to), the parts of 10..20 and 30..40 that are still missing then, whether
            // the range has filled any of them, and the name of the case.
            (0, 10, vec![(10, 20), (30, 40)], false, "before"),
            (20, 30, vec![(10, 20), (30, 40)], false, "between"),
            (10, 20, vec![(30, 40)], true, "all of one"),
            (10, 15, vec![(15, 20), (30, 40)], true, "its begin"),
            (15, 25, vec![(10, 15), (30, 40)], true, "its end"),
            (12, 14, vec![(10, 12), (14, 20), (30, 40)], true, "its middle"),
            (15, 35, vec![(10, 15), (35, 40)], true, "of both"),
            (0, 50, vec![], true, "everything"),
        ];
        for (from, to, expected, filled, because) in cases {
            let mut ranges = MissingRanges::default();
            ranges.add((at(30), at(40)), 1);
            ranges.add((at(10), at(20)), 1);
            assert_eq!(ranges.fill(at(from), at(to)), filled, "{because}");
            assert_eq!(left(&ranges), expected, "{because}");
        }
    }

    #[test]
    fn the_number_of_ranges_is_bounded() {
        let mut ranges = MissingRanges::default();
        (0..100).for_each(|nth| ranges.add((at(10 * nth), at(10 * nth + 5)), 1));
        assert_eq!(ranges.len(), MISSING_RANGES_MAX);
        // This splits a range in two. There is no room for the second half, so it is forgotten.
        assert!(ranges.fill(at(2), at(3)));
        assert_eq!(ranges.len(), MISSING_RANGES_MAX);
    }
}
