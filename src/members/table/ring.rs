//! Finds neighbours in the ring of members. The ring is the order of the ids, and after the highest id follows the
//! lowest. Nodes that know the same members find the same ring, without exchanging messages about it.
//!
//! Most searches want a live member of some zone, and there may be few of these among thousands. So each member that is
//! up belongs to a [`Group`], and a binary tree over the id space says which groups have members in each part of it.

use core::ops::BitOr;

use super::Table;
use crate::bounded::{MemberSlot, boxed_slice};
use crate::types::NodeId;

/// A leaf of the tree covers the ids of at most this many members of a full table, on average.
const MEMBERS_IN_LEAF: usize = 16;
/// A search gives up after it has refused about this many members.
const REFUSED_MAX: u32 = 256;
/// The number of zones that groups tell apart.
pub const SITES: u8 = 32;

/// The members of one zone that are alive, or those that are suspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Group(u8);

impl Group {
    /// The group of the members that are down, which no search finds.
    pub const NONE: Self = Self(2 * SITES);

    pub const fn new(site: u8, is_suspected: bool) -> Self {
        Self(if is_suspected { site + SITES } else { site })
    }

    fn bit(self) -> u64 {
        1_u64.checked_shl(self.0.into()).unwrap_or(0)
    }
}

/// A set of groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Groups(u64);

impl Groups {
    pub const ALL: Self = Self(u64::MAX);

    /// Returns both groups of a zone.
    pub const fn at(site: u8) -> Self {
        Self((1 | 1 << SITES) << site)
    }

    pub const fn alive(self) -> Self {
        Self(self.0 & u64::MAX >> SITES)
    }

    pub const fn suspected(self) -> Self {
        Self(self.0 & u64::MAX << SITES)
    }
}

impl BitOr for Groups {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// A direction in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Towards higher ids.
    Forward,
    /// Towards lower ids.
    Backward,
}

/// The members that are up, by group and id.
#[derive(Debug)]
pub struct MemberRing {
    by_slot: Box<[Group]>,
    /// The groups below each node of the tree. The root is node 1, and node `n` has the children `2n` and `2n + 1`.
    tree: Box<[u64]>,
    lens: [u32; Group::NONE.0 as usize + 1],
}

const fn leaves_for(members: usize) -> usize {
    2 * members.div_ceil(2 * MEMBERS_IN_LEAF).next_power_of_two()
}

impl MemberRing {
    pub fn new(members: usize) -> Self {
        let mut lens = [0; Group::NONE.0 as usize + 1];
        lens[usize::from(Group::NONE.0)] = members as u32;
        Self { by_slot: boxed_slice(members, Group::NONE), tree: boxed_slice(2 * leaves_for(members), 0), lens }
    }

    /// Returns the number of bytes that [`MemberRing::new`] allocates.
    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<Group>() + 2 * leaves_for(members) * size_of::<u64>()
    }

    pub fn group(&self, slot: MemberSlot) -> Group {
        self.by_slot[slot.index()]
    }

    /// Returns the number of members in these groups.
    pub fn count(&self, groups: Groups) -> u32 {
        (0..).zip(self.lens).filter(|(group, _)| Group(*group).bit() & groups.0 != 0).map(|(_, len)| len).sum()
    }

    pub fn is_in(&self, slot: MemberSlot, groups: Groups) -> bool {
        self.group(slot).bit() & groups.0 != 0
    }

    /// Returns the members of these groups, roughly in the order of their ids.
    pub fn members(&self, table: &Table, groups: Groups) -> impl Iterator<Item = MemberSlot> {
        self.between(table, NodeId::from_u64(0), NodeId::from_u64(u64::MAX), groups)
    }

    /// Like [`MemberRing::members`], for the ids in `first..=last`.
    pub fn between(
        &self,
        table: &Table,
        first: NodeId,
        last: NodeId,
        groups: Groups,
    ) -> impl Iterator<Item = MemberSlot> {
        let next = move |leaf: &usize| self.next_leaf(*leaf, Direction::Forward, groups);
        let leaves = core::iter::successors(Some(self.leaf_of(first)), next).map(|leaf| self.ids_of(leaf));
        let ranges = leaves.map(move |(from, to)| (from.max(first), to.min(last))).take_while(|(from, to)| from <= to);
        ranges.flat_map(move |(from, to)| self.members_in(table, from, to, groups))
    }

    /// Moves a member to a group.
    pub fn set(&mut self, table: &Table, slot: MemberSlot, group: Group) {
        let former = core::mem::replace(&mut self.by_slot[slot.index()], group);
        if former == group {
            return;
        }
        self.lens[usize::from(former.0)] -= 1;
        self.lens[usize::from(group.0)] += 1;
        let mut node = self.leaf_of(table.get(slot).id);
        let (first, last) = self.ids_of(node);
        let was_last =
            former != Group::NONE && self.members_in(table, first, last, Groups(former.bit())).next().is_none();
        let mut groups = self.tree[node] & !if was_last { former.bit() } else { 0 } | group.bit();
        while node > 0 && self.tree[node] != groups {
            self.tree[node] = groups;
            (groups, node) = (groups | self.tree[node ^ 1], node / 2);
        }
    }

    /// Returns the first member of `groups` for which `wanted` holds, in ascending order of the ids from `from` on.
    pub fn first_from(
        &self,
        table: &Table,
        from: NodeId,
        groups: Groups,
        wanted: impl Fn(MemberSlot) -> bool,
    ) -> Option<MemberSlot> {
        self.neighbour(table, NodeId::from_u64(from.as_u64().wrapping_sub(1)), Direction::Forward, groups, wanted)
    }

    /// Returns the nearest member of `groups` in a direction from the id `of` for which `wanted` holds. The search visits
    /// the members that `wanted` refuses one by one, and finds nothing behind [`REFUSED_MAX`] of them.
    pub fn neighbour(
        &self,
        table: &Table,
        of: NodeId,
        direction: Direction,
        groups: Groups,
        wanted: impl Fn(MemberSlot) -> bool,
    ) -> Option<MemberSlot> {
        if self.tree[1] & groups.0 == 0 {
            return None;
        }
        // With this key, both directions are ascending.
        let key = |id: NodeId| if direction == Direction::Forward { id.as_u64() } else { !id.as_u64() };
        let (mut leaf, mut has_wrapped, mut refused) = (self.leaf_of(of), false, 0);
        while refused < REFUSED_MAX {
            let (first, last) = self.ids_of(leaf);
            let (from, to) = match direction {
                _ if has_wrapped => (first, last),
                Direction::Forward => (first.max(of), last),
                Direction::Backward => (first, last.min(of)),
            };
            let members = self.members_in(table, from, to, groups).map(|slot| (key(table.get(slot).id), slot));
            let members = members.filter(|(at, _)| (*at > key(of)) != has_wrapped).inspect(|_| refused += 1);
            let nearest = members.filter(|(_, slot)| wanted(*slot)).min();
            if let Some((_, slot)) = nearest {
                return Some(slot);
            }
            leaf = match self.next_leaf(leaf, direction, groups) {
                Some(next) => next,
                None if core::mem::replace(&mut has_wrapped, true) => return None,
                None => self.first_leaf(1, direction, groups),
            };
        }
        None
    }

    /// Returns the number of low bits in which the ids of one leaf differ.
    fn leaf_bits(&self) -> u32 {
        u64::BITS + 1 - self.tree.len().trailing_zeros()
    }

    fn leaf_of(&self, id: NodeId) -> usize {
        self.tree.len() / 2 + (id.as_u64() >> self.leaf_bits()) as usize
    }

    /// Returns the first and the last id of a leaf.
    fn ids_of(&self, leaf: usize) -> (NodeId, NodeId) {
        let first = (leaf as u64) << self.leaf_bits();
        (NodeId::from_u64(first), NodeId::from_u64(first | !(u64::MAX << self.leaf_bits())))
    }

    fn members_in(
        &self,
        table: &Table,
        first: NodeId,
        last: NodeId,
        groups: Groups,
    ) -> impl Iterator<Item = MemberSlot> {
        let is_there =
            move |slot: &MemberSlot| self.is_in(*slot, groups) && (first..=last).contains(&table.get(*slot).id);
        table.index.near_in_short_range(first, last).filter(is_there)
    }

    /// Returns the next leaf that has members of `groups`, or `None` at the end of the id space.
    fn next_leaf(&self, leaf: usize, direction: Direction, groups: Groups) -> Option<usize> {
        let mut way_up = core::iter::successors(Some(leaf), |node| (*node > 3).then_some(node / 2));
        let turn = way_up.find(|node| node & 1 == first_child(direction) && self.tree[node ^ 1] & groups.0 != 0)?;
        Some(self.first_leaf(turn ^ 1, direction, groups))
    }

    /// Returns the first leaf with members of `groups` below a node that has some.
    fn first_leaf(&self, mut node: usize, direction: Direction, groups: Groups) -> usize {
        while node < self.tree.len() / 2 {
            let first = 2 * node + first_child(direction);
            node = if self.tree[first] & groups.0 != 0 { first } else { first ^ 1 };
        }
        node
    }
}

/// Returns which child of a node a walk in this direction visits first: 0 for the left one, 1 for the right one.
fn first_child(direction: Direction) -> usize {
    usize::from(direction == Direction::Backward)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::members::tests::table_of;
    use crate::types::Rng;

    #[test]
    fn a_search_finds_what_a_scan_finds() {
        let mut rng = Rng::from_seed(1);
        for (len, limit) in [(1, 2), (5, 5), (3, 5_000), (300, 300)] {
            let (table, mut ring) = (table_of(&Limits::for_members(limit), len), MemberRing::new(limit as usize));
            let id = |slot: MemberSlot| table.get(slot).id.as_u64();
            for _ in 0..3_000 {
                let site = [0, 0, 0, 0, 1, SITES - 1][rng.below(6) as usize];
                let group = if rng.below(3) == 0 { Group::NONE } else { Group::new(site, rng.below(9) == 0) };
                ring.set(&table, MemberSlot::new(rng.below(len)), group);
                let present = table.slots().fold(0, |groups, slot| groups | ring.group(slot).bit());
                assert_eq!(ring.tree[1], present, "a group goes with its last member");

                let (groups, one_in) = (Groups(rng.next_u64() & rng.next_u64()), 1 + rng.below(4));
                let members = || table.slots().filter(|slot| ring.is_in(*slot, groups));
                assert_eq!(ring.count(groups) as usize, members().count());
                assert_eq!(ring.members(&table, groups).count(), members().count());
                let of = [0, u64::MAX, rng.next_u64(), id(MemberSlot::new(rng.below(len)))][rng.below(4) as usize];
                let range = (NodeId::from_u64(of), NodeId::from_u64(rng.next_u64()));
                let inside = members().filter(|slot| (range.0..=range.1).contains(&table.get(*slot).id));
                assert_eq!(ring.between(&table, range.0, range.1, groups).count(), inside.count());
                let wanted = |slot: MemberSlot| slot.number().is_multiple_of(one_in);
                let find = |direction| ring.neighbour(&table, NodeId::from_u64(of), direction, groups, wanted);
                let matching = || members().filter(|slot| wanted(*slot));
                assert_eq!(find(Direction::Forward), matching().max_by_key(|slot| of.wrapping_sub(id(*slot))));
                assert_eq!(find(Direction::Backward), matching().max_by_key(|slot| id(*slot).wrapping_sub(of)));
            }
        }
    }

    #[test]
    fn a_search_refuses_few_members() {
        let (table, mut ring) = (table_of(&Limits::for_members(5_000), 5_000), MemberRing::new(5_000));
        table.slots().for_each(|slot| ring.set(&table, slot, Group::new(0, false)));
        let asked = core::cell::Cell::new(0);
        let nobody = |_| {
            asked.set(asked.get() + 1);
            false
        };
        assert_eq!(ring.first_from(&table, NodeId::from_u64(0), Groups::ALL, nobody), None);
        assert!((256..300).contains(&asked.get()), "{asked:?}");
    }
}
