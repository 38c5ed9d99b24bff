//! Shards the origins of rumors across the event loops of a node.

use super::ids::NodeId;

/// The maximum number of event loops of one node.
pub const LOOPS_MAX: u8 = 32;

/// One event loop's shard of the rumor origins (the nodes that publish rumors).
///
/// The ids of all nodes form a ring, which is divided into equal parts, one for each event loop. The first part begins
/// with the id of the node itself. So the first event loop handles the node's own rumors, and every other node can
/// compute which event loop handles the rumors of an origin. Parts are ranges of ids, so that a page of digests, which
/// covers a range, comes from one event loop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    node: NodeId,
    index: u8,
    count: u8,
}

impl Part {
    /// Returns the only part of a node with one event loop: all origins.
    #[must_use]
    pub const fn whole(node: NodeId) -> Self {
        Self { node, index: 0, count: 1 }
    }

    /// Returns the part of the event loop with this index. The node has `count` event loops.
    #[must_use]
    pub const fn new(node: NodeId, index: u8, count: u8) -> Self {
        assert!(index < count && count <= LOOPS_MAX, "each event loop has a part");
        Self { node, index, count }
    }

    /// Returns the index of the event loop.
    #[must_use]
    pub const fn index(self) -> u8 {
        self.index
    }

    /// Returns the number of event loops of the node.
    #[must_use]
    pub const fn count(self) -> u8 {
        self.count
    }

    /// Whether the node has only one event loop, which handles all rumors.
    #[must_use]
    pub const fn is_whole(self) -> bool {
        self.count == 1
    }

    /// Returns the index of the event loop that handles the rumors of an origin.
    #[must_use]
    pub const fn index_of(self, origin: NodeId) -> u8 {
        let distance = origin.as_u64().wrapping_sub(self.node.as_u64());
        ((distance as u128 * self.count as u128) >> u64::BITS) as u8
    }

    /// Whether the origin is in this part.
    #[must_use]
    pub const fn has(self, origin: NodeId) -> bool {
        self.is_whole() || self.index_of(origin) == self.index
    }

    /// Returns the last id of the part that contains `from`, or the highest id if that part wraps around before it
    /// ends.
    #[must_use]
    pub const fn end_of_range(self, from: NodeId) -> NodeId {
        if self.is_whole() {
            return NodeId::from_u64(u64::MAX);
        }
        let next_begins = ((self.index_of(from) as u128 + 1) << u64::BITS).div_ceil(self.count as u128);
        let last = self.node.as_u64().wrapping_add((next_begins - 1) as u64);
        NodeId::from_u64(if last < from.as_u64() { u64::MAX } else { last })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::rng::Rng;

    #[test]
    fn each_origin_is_in_one_part() {
        let mut rng = Rng::from_seed(3);
        for count in [1, 2, 3, 7, LOOPS_MAX] {
            let node = NodeId::from_u64(rng.next_u64());
            let parts = || (0..count).map(|index| Part::new(node, index, count));
            assert!(Part::new(node, 0, count).has(node), "the first event loop handles the node's own rumors");
            let mut origins = [0; LOOPS_MAX as usize];
            for _ in 0..1_000 {
                let origin = NodeId::from_u64(rng.next_u64());
                assert_eq!(parts().filter(|part| part.has(origin)).count(), 1);
                origins[usize::from(Part::new(node, 0, count).index_of(origin))] += 1;
            }
            let even = 1_000 / i32::from(count);
            assert!(origins[..usize::from(count)].iter().all(|n| (n - even).abs() < 100), "{origins:?}");
        }
    }

    #[test]
    fn ranges_end_where_another_part_begins() {
        let mut rng = Rng::from_seed(4);
        for count in [1, 2, 3, 7] {
            for node in [0, u64::MAX, rng.next_u64(), rng.next_u64()] {
                let part = Part::new(NodeId::from_u64(node), 0, count);
                let (mut from, mut ranges) = (NodeId::from_u64(0), 0);
                loop {
                    let last = part.end_of_range(from);
                    assert!(last >= from && part.index_of(last) == part.index_of(from), "{count}: {from} to {last}");
                    ranges += 1;
                    let Some(next) = last.as_u64().checked_add(1) else { break };
                    from = NodeId::from_u64(next);
                    assert!(count == 1 || part.index_of(from) != part.index_of(last), "{count}: {last}");
                }
                assert!((count..=count + 1).contains(&ranges), "{ranges} ranges for {count} event loops");
            }
        }
    }
}
