//! Selects the peers to which a member forwards an urgent rumor at once. The members are the nodes of a directed graph.
//! Every member can compute its part of the graph without any messages, from the ids of the members that are up.
//!
//! If each member chose random peers, some members would be left out: with a fanout of `f`, a share of `e^-f` of the
//! members would be chosen by nobody. At fanout 4 this is one in 55. In the generalized graph of Imase and Itoh (1983),
//! each member gets the rumor from `f` others, a few members only from `f - 1`. The rank of a member is its position in
//! the order of ids. The member of rank `i` among `n` sends to those of ranks `-(f·i + k) mod n` for `k = 1..=f`.
//!
//! Without loss, the graph leaves no member out. With a packet loss of `p`, it leaves out a share of about `p^f`. Any
//! member reaches any other within `⌈log_f n⌉` hops, which is the least possible. While members disagree about which of
//! them are up, the graph is as good as a random one.
//!
//! No ranks are stored. The id space is divided into buckets, and the members that are up are counted for each bucket,
//! in a Fenwick tree. Only few members share a bucket, so their ranks within it are computed from their ids.

use crate::bounded::{MemberSlot, boxed_slice};
use crate::config::DEGREE_MAX;
use crate::types::NodeId;

/// Returns the number of buckets into which the id space is divided. The upper bits of an id select its bucket. At most
/// 16 members share a bucket, on average.
const fn buckets_for(members: usize) -> usize {
    if members > 16 * 512 { members.div_ceil(16).next_power_of_two() } else { 512 }
}

/// Finds members by their rank, which is their position in the order of ids. Holds the number of members that are up in
/// each bucket of the id space, this node included.
#[derive(Debug)]
pub struct Ranks {
    /// The entry at `n - 1` counts the members in the last `2^k` of the first `n` buckets, where `2^k` is the highest power
    /// of two that divides `n`.
    counts: Box<[u32]>,
    /// The number of members in all buckets.
    len: usize,
}

impl Ranks {
    /// Creates the counts for a member table with `members` slots.
    #[must_use]
    pub fn new(members: usize) -> Self {
        Self { counts: boxed_slice(buckets_for(members), 0), len: 0 }
    }

    /// Returns the number of bytes that [`Ranks::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(members: usize) -> usize {
        buckets_for(members) * size_of::<u32>()
    }

    /// Returns the number of low bits in which the ids of one bucket differ.
    fn low_bits(&self) -> u32 {
        u64::BITS - self.counts.len().ilog2()
    }

    fn bucket_of(&self, id: NodeId) -> usize {
        (id.as_u64() >> self.low_bits()) as usize
    }

    /// Returns the first and the last id of a bucket.
    fn range_of(&self, bucket: usize) -> (NodeId, NodeId) {
        let first = (bucket as u64) << self.low_bits();
        (NodeId::from_u64(first), NodeId::from_u64(first | !(u64::MAX << self.low_bits())))
    }

    /// Changes each count that includes the bucket of an id.
    fn change_counts(&mut self, id: NodeId, change: impl Fn(u32) -> u32) {
        let mut at = self.bucket_of(id);
        while let Some(count) = self.counts.get_mut(at) {
            *count = change(*count);
            at |= at + 1;
        }
    }

    /// Counts a member that has come up.
    fn add(&mut self, id: NodeId) {
        self.change_counts(id, |count| count + 1);
        self.len += 1;
    }

    /// Stops counting a member that has gone down.
    fn remove(&mut self, id: NodeId) {
        self.change_counts(id, |count| count - 1);
        self.len -= 1;
    }

    /// Notes whether a member was and is counted.
    pub fn note_change(&mut self, id: NodeId, was_counted: bool, is_counted: bool) {
        match (was_counted, is_counted) {
            (false, true) => self.add(id),
            (true, false) => self.remove(id),
            (true, true) | (false, false) => {}
        }
    }

    /// Returns the number of members in all buckets before this one.
    fn members_before(&self, mut bucket: usize) -> usize {
        let mut before = 0;
        while bucket > 0 {
            before += self.counts[bucket - 1] as usize;
            bucket &= bucket - 1;
        }
        before
    }

    /// Returns the rank of an id: the number of members with lower ids that are up.
    fn rank_of<I: Iterator<Item = (NodeId, MemberSlot)>>(&self, id: NodeId, up: impl Fn(NodeId, NodeId) -> I) -> usize {
        let bucket = self.bucket_of(id);
        let (first, last) = self.range_of(bucket);
        self.members_before(bucket) + up(first, last).filter(|(other, _)| *other < id).count()
    }

    /// Returns the slot of the member with this rank in the order of ids.
    fn slot_at<I: Iterator<Item = (NodeId, MemberSlot)>>(
        &self,
        rank: usize,
        up: impl Fn(NodeId, NodeId) -> I,
    ) -> Option<MemberSlot> {
        let (mut bucket, mut rest) = (0, rank);
        for width in (0..self.counts.len().ilog2()).rev().map(|bit| 1 << bit) {
            if let Some(behind) = rest.checked_sub(self.counts[bucket + width - 1] as usize) {
                (bucket, rest) = (bucket + width, behind);
            }
        }
        let (first, last) = self.range_of(bucket);
        let mut lowest = up(first, last).min()?;
        for _ in 0..rest {
            lowest = up(first, last).filter(|other| *other > lowest).min()?;
        }
        Some(lowest.1)
    }

    /// Finds the peers to which the member `me` forwards a rumor. Writes their slots to `targets`, at most `degree`,
    /// and returns their number. `up` returns the ids and slots of the members that are up in a range of ids, in any order.
    pub fn forward_targets<I: Iterator<Item = (NodeId, MemberSlot)>>(
        &self,
        me: NodeId,
        own_slot: MemberSlot,
        degree: usize,
        targets: &mut [MemberSlot; DEGREE_MAX],
        up: impl Fn(NodeId, NodeId) -> I,
    ) -> usize {
        let (n, degree) = (self.len, degree.min(DEGREE_MAX));
        let rank = self.rank_of(me, &up);
        debug_assert!(rank < n, "the member itself is counted");
        // In a small cluster, everybody forwards to everybody.
        let (to_all, mut found) = (n <= degree + 1, 0);
        for k in 1..=if to_all { n } else { degree } {
            let to = if to_all { k - 1 } else { (n - (degree * rank + k) % n) % n };
            let slot = self.slot_at(to, &up).filter(|slot| *slot != own_slot && !targets[..found].contains(slot));
            if let Some(slot) = slot {
                targets[found] = slot;
                found += 1;
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// The slots of the members that are up, by id.
    #[derive(Default)]
    struct Up {
        ids: BTreeMap<NodeId, MemberSlot>,
        ranks: Option<Ranks>,
    }

    impl Up {
        fn all(n: u32) -> Self {
            let mut up = Self { ranks: Some(Ranks::new(n as usize)), ..Self::default() };
            (0..n).for_each(|slot| up.set(MemberSlot::new(slot), true));
            up
        }

        fn set(&mut self, slot: MemberSlot, is_up: bool) {
            let ranks = self.ranks.as_mut().expect("made with it");
            if is_up {
                self.ids.insert(id_of(slot), slot);
                ranks.add(id_of(slot));
            } else {
                self.ids.remove(&id_of(slot));
                ranks.remove(id_of(slot));
            }
        }

        fn forward_targets(&self, me: MemberSlot, degree: usize) -> Vec<MemberSlot> {
            let mut targets = [MemberSlot::NONE; DEGREE_MAX];
            let up = |first, last| self.ids.range(first..=last).rev().map(|(id, slot)| (*id, *slot));
            let ranks = self.ranks.as_ref().expect("made with it");
            let found = ranks.forward_targets(id_of(me), me, degree, &mut targets, up);
            targets[..found].to_vec()
        }

        /// Computes the expected result of `Ranks::forward_targets` from a sorted list of all members.
        fn expected(&self, me: MemberSlot, degree: usize) -> Vec<MemberSlot> {
            let sorted: Vec<MemberSlot> = self.ids.values().copied().collect();
            let n = sorted.len();
            if n <= degree + 1 {
                return sorted.into_iter().filter(|slot| *slot != me).collect();
            }
            let rank = sorted.iter().position(|slot| *slot == me).expect("it is up");
            let mut targets: Vec<MemberSlot> = Vec::new();
            for k in 1..=degree {
                let slot = sorted[(n - (degree * rank + k) % n) % n];
                if slot != me && !targets.contains(&slot) {
                    targets.push(slot);
                }
            }
            targets
        }
    }

    /// Returns a test id for a slot. The ids are spread over the whole id space, but some are adjacent. Their order
    /// differs from that of the slots.
    fn id_of(slot: MemberSlot) -> NodeId {
        let spread = u64::from(slot.number() / 3).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        NodeId::from_u64(spread & !0xff | u64::from(slot.number() % 3))
    }

    #[test]
    fn ranks_match_a_sorted_list() {
        for n in [1, 2, 5, 6, 30, 700, 5_000] {
            let mut up = Up::all(n);
            for round in 0..3 {
                for me in
                    (0..n).filter(|me| up.ids.contains_key(&id_of(MemberSlot::new(*me)))).step_by(n as usize / 40 + 1)
                {
                    assert_eq!(
                        up.forward_targets(MemberSlot::new(me), 4),
                        up.expected(MemberSlot::new(me), 4),
                        "{me} of {n}, round {round}"
                    );
                }
                (1..n).filter(|slot| slot % 4 == round).for_each(|slot| up.set(MemberSlot::new(slot), false));
            }
        }
    }

    #[test]
    fn rumors_reach_everyone_in_minimal_hops() {
        for (n, degree) in [(2, 4), (5, 4), (6, 4), (7, 3), (50, 4), (100, 3), (1_000, 4), (1_001, 4), (4_097, 4)] {
            let up = Up::all(n);
            let mut reached = vec![false; n as usize];
            reached[0] = true;
            let (mut newest, mut hops) = (vec![0], 0);
            while !newest.is_empty() {
                let next: Vec<MemberSlot> =
                    newest.iter().flat_map(|me| up.forward_targets(MemberSlot::new(*me), degree)).collect();
                newest = next
                    .into_iter()
                    .filter(|s| !std::mem::replace(&mut reached[s.index()], true))
                    .map(MemberSlot::number)
                    .collect();
                hops += u32::from(!newest.is_empty());
            }
            assert!(reached.iter().all(|r| *r), "{n} nodes, degree {degree}");
            let least = (1..).find(|h| (degree as u64).pow(*h) >= u64::from(n)).expect("some power is as large");
            assert!(hops <= least, "{n} nodes, degree {degree}: {hops} hops, {least} would do");
        }
    }

    #[test]
    fn almost_all_members_have_four_senders() {
        let up = Up::all(1_000);
        let mut senders = vec![0; 1_000];
        (0..1_000)
            .for_each(|me| up.forward_targets(MemberSlot::new(me), 4).iter().for_each(|to| senders[to.index()] += 1));
        // By the formula of the graph, a few members would forward to themselves. They do not, so each of them gets the
        // rumor from three peers instead of four.
        assert!(senders.iter().all(|n| (3..=4).contains(n)));
        assert!(senders.iter().filter(|n| **n < 4).count() <= 5);
    }

    #[test]
    fn departed_members_get_no_rumors() {
        let mut up = Up::all(10);
        (3..10).for_each(|slot| up.set(MemberSlot::new(slot), false));
        let mut targets = up.forward_targets(MemberSlot::new(1), 4);
        targets.sort_unstable();
        assert_eq!(targets, [0, 2].map(MemberSlot::new));
    }

    #[test]
    fn a_search_reads_few_members_in_any_cluster() {
        let [small, large] = [16_000, 160_000].map(|n| {
            let (up, reads) = (Up::all(n), core::cell::Cell::new(0));
            let read = |(id, slot): (&NodeId, &MemberSlot)| {
                reads.set(reads.get() + 1);
                (*id, *slot)
            };
            let (ranks, mut targets) = (up.ranks.as_ref().expect("made with it"), [MemberSlot::NONE; DEGREE_MAX]);
            for me in (0..10).map(MemberSlot::new) {
                ranks.forward_targets(id_of(me), me, 4, &mut targets, |a, b| up.ids.range(a..=b).map(read));
            }
            assert_eq!(targets[..4], up.expected(MemberSlot::new(9), 4));
            reads.get() / 10
        });
        assert!(large <= 2 * small, "{large} reads, and {small} in a smaller cluster");
    }
}
