//! Keeps slots of a table in order, in one set or in many: a treap (Seidel, Aragon, Algorithmica 1996).
//!
//! The tree holds no keys. A search asks the caller about each slot on its way, and a removal needs no key at all. The
//! priority of a node is a hash of its slot, so the shape is deterministic, and the expected depth is logarithmic.

use core::marker::PhantomData;

use super::{Slot, boxed_slice, scatter};

/// The number of a slot plus one, or 0 for none. So a new tree needs no physical memory.
type Link = u32;

const LEFT: usize = 0;
const RIGHT: usize = 1;
const PARENT: usize = 2;

/// An ordered set of slots. If it is `RANKED`, it can also [count](Tree::count_before) them.
#[derive(Debug, Default)]
pub struct Tree<S = u32, const RANKED: bool = false> {
    forest: Forest<S, RANKED>,
    root: Option<S>,
}

impl Tree {
    /// Returns the number of bytes that [`Tree::new`] allocates.
    pub const fn memory_bytes(slots: usize) -> usize {
        Forest::memory_bytes(slots)
    }
}

impl<S: Slot, const RANKED: bool> Tree<S, RANKED> {
    /// Creates an empty tree for the slots `0..slots`.
    pub fn new(slots: usize) -> Self {
        Self { forest: Forest::new(slots), root: None }
    }

    pub fn contains(&self, slot: S) -> bool {
        self.is_root(slot) || self.forest.node(slot.to_number() + 1)[PARENT] != 0
    }

    /// Adds a slot after those that `is_before` accepts, and before all others.
    pub fn insert(&mut self, slot: S, is_before: impl Fn(S) -> bool) {
        debug_assert!(!self.contains(slot));
        if let Some(root) = self.root {
            self.forest.insert(slot, root, is_before);
        }
        self.root = Some(self.forest.root_of(self.root.unwrap_or(slot)));
    }

    /// Adds a slot right after one that the tree has. That takes constant time on average.
    pub fn insert_after(&mut self, slot: S, before: S) {
        debug_assert!(!self.contains(slot) && self.contains(before));
        let (mut parent, mut side) = (before.to_number() + 1, RIGHT);
        while let child @ 1.. = self.forest.node(parent)[side] {
            parent = child;
            side = LEFT;
        }
        self.forest.add_leaf(slot.to_number() + 1, parent, side);
        self.root = self.root.map(|root| self.forest.root_of(root));
    }

    /// Returns the slot that follows one of the tree.
    pub fn next(&self, slot: S) -> Option<S> {
        self.forest.next(slot)
    }

    /// Removes a slot, if the tree has it.
    pub fn remove(&mut self, slot: S) {
        let other = self.forest.remove(slot);
        if self.is_root(slot) {
            self.root = other.map(|other| self.forest.root_of(other));
        }
    }

    /// Returns the first slot that `is_before` does not accept.
    pub fn partition_point(&self, is_before: impl Fn(S) -> bool) -> Option<S> {
        self.forest.partition_point(self.root?, is_before)
    }

    /// Returns the last slot that `is_before` accepts.
    pub fn last_before(&self, is_before: impl Fn(S) -> bool) -> Option<S> {
        // The search turns right at each such slot.
        let last = core::cell::Cell::new(None);
        self.partition_point(|slot| is_before(slot).then(|| last.set(Some(slot))).is_some());
        last.get()
    }

    /// Returns the slots in their order, without those that `is_before` accepts.
    pub fn iter_from<F: Fn(S) -> bool>(&self, is_before: F) -> impl Iterator<Item = S> + use<'_, S, F, RANKED> {
        core::iter::successors(self.partition_point(is_before), |slot| self.forest.neighbour(*slot, RIGHT))
    }

    /// Returns the slots that `is_before` accepts, the last one first.
    pub fn iter_back<F: Fn(S) -> bool>(&self, is_before: F) -> impl Iterator<Item = S> + use<'_, S, F, RANKED> {
        core::iter::successors(self.last_before(is_before), |slot| self.forest.neighbour(*slot, LEFT))
    }

    fn is_root(&self, slot: S) -> bool {
        self.root.is_some_and(|root| root.to_number() == slot.to_number())
    }
}

impl<S: Slot> Tree<S, true> {
    /// Returns the number of slots that `is_before` accepts.
    pub fn count_before(&self, is_before: impl Fn(S) -> bool) -> usize {
        let (mut count, mut at) = (0, self.root.map_or(0, |root| root.to_number() + 1));
        while at != 0 {
            let [left, right, _] = *self.forest.node(at);
            if is_before(S::from_number(at - 1)) {
                count += 1 + self.forest.size(left);
                at = right;
            } else {
                at = left;
            }
        }
        count as usize
    }
}

/// Ordered sets of slots that have no slot in common. Any of its slots stands for a set. At first, each slot is alone.
#[derive(Debug, Default)]
pub struct Forest<S = u32, const RANKED: bool = false> {
    nodes: Box<[[Link; 3]]>,
    /// The number of nodes below each node. Empty unless `RANKED`.
    descendants: Box<[u32]>,
    slot: PhantomData<S>,
}

impl Forest {
    /// Returns the number of bytes that [`Forest::new`] allocates.
    pub const fn memory_bytes(slots: usize) -> usize {
        slots * size_of::<[Link; 3]>()
    }
}

impl<S: Slot, const RANKED: bool> Forest<S, RANKED> {
    /// Creates a forest for the slots `0..slots`.
    pub fn new(slots: usize) -> Self {
        let descendants = boxed_slice(if RANKED { slots } else { 0 }, 0);
        Self { nodes: boxed_slice(slots, [0; 3]), descendants, slot: PhantomData }
    }

    /// Adds a slot that is alone to the set of `member`: after those that `is_before` accepts, and before all others.
    pub fn insert(&mut self, slot: S, member: S, is_before: impl Fn(S) -> bool) {
        let (new, mut parent, mut side, mut at) = (slot.to_number() + 1, 0, LEFT, self.root_of(member).to_number() + 1);
        debug_assert!(*self.node(new) == [0; 3] && at != new);
        while at != 0 {
            (parent, side) = (at, usize::from(is_before(S::from_number(at - 1))));
            at = self.node(parent)[side];
        }
        self.add_leaf(new, parent, side);
    }

    /// Hangs a new node below `parent`, and moves it up as far as its priority demands.
    fn add_leaf(&mut self, new: Link, mut parent: Link, side: usize) {
        self.attach(new, parent, side);
        self.recount_to_root(new);
        while parent != 0 && scatter(new) > scatter(parent) {
            self.rotate_up(new);
            parent = self.node(new)[PARENT];
        }
    }

    /// Takes a slot out of its set. Returns another slot of that set, unless it was alone.
    pub fn remove(&mut self, slot: S) -> Option<S> {
        let old = slot.to_number() + 1;
        if *self.node(old) == [0; 3] {
            return None;
        }
        while let [left @ (1..), right @ (1..), _] = *self.node(old) {
            self.rotate_up(if scatter(left) > scatter(right) { left } else { right });
        }
        let [left, right, parent] = *self.node(old);
        self.attach(left | right, parent, self.side_of(old));
        *self.node_mut(old) = [0; 3];
        self.recount_to_root(parent);
        Some(S::from_number(parent.max(left | right) - 1))
    }

    /// Returns the slots in the set of `member` in their order, without those that `is_before` accepts.
    pub fn iter_from<F: Fn(S) -> bool>(
        &self,
        member: S,
        is_before: F,
    ) -> impl Iterator<Item = S> + use<'_, S, F, RANKED> {
        core::iter::successors(self.partition_point(self.root_of(member), is_before), |slot| {
            self.neighbour(*slot, RIGHT)
        })
    }

    fn root_of(&self, member: S) -> S {
        let mut at = member.to_number() + 1;
        while let parent @ 1.. = self.node(at)[PARENT] {
            at = parent;
        }
        S::from_number(at - 1)
    }

    /// Returns the first slot in the tree of `root` that `is_before` does not accept.
    fn partition_point(&self, root: S, is_before: impl Fn(S) -> bool) -> Option<S> {
        let (mut found, mut at) = (0, root.to_number() + 1);
        while at != 0 {
            let side = usize::from(is_before(S::from_number(at - 1)));
            if side == LEFT {
                found = at;
            }
            at = self.node(at)[side];
        }
        found.checked_sub(1).map(S::from_number)
    }

    /// Returns the slot that follows one in its set.
    pub fn next(&self, slot: S) -> Option<S> {
        self.neighbour(slot, RIGHT)
    }

    /// Returns the slot that follows on one side.
    fn neighbour(&self, slot: S, side: usize) -> Option<S> {
        let mut at = slot.to_number() + 1;
        if self.node(at)[side] == 0 {
            while self.node(at)[PARENT] != 0 && self.side_of(at) == side {
                at = self.node(at)[PARENT];
            }
            return self.node(at)[PARENT].checked_sub(1).map(S::from_number);
        }
        at = self.node(at)[side];
        while self.node(at)[1 - side] != 0 {
            at = self.node(at)[1 - side];
        }
        Some(S::from_number(at - 1))
    }

    fn node(&self, link: Link) -> &[Link; 3] {
        &self.nodes[link as usize - 1]
    }

    fn node_mut(&mut self, link: Link) -> &mut [Link; 3] {
        &mut self.nodes[link as usize - 1]
    }

    /// Returns the side on which a node hangs below its parent. The root counts as a left child.
    fn side_of(&self, link: Link) -> usize {
        let parent = self.node(link)[PARENT];
        usize::from(parent != 0 && self.node(parent)[RIGHT] == link)
    }

    /// Hangs `child` below `parent`, or makes it the root. Either may be none.
    fn attach(&mut self, child: Link, parent: Link, side: usize) {
        if parent != 0 {
            self.node_mut(parent)[side] = child;
        }
        if child != 0 {
            self.node_mut(child)[PARENT] = parent;
        }
    }

    /// Moves a node above its parent, and keeps the order.
    fn rotate_up(&mut self, link: Link) {
        let (parent, side) = (self.node(link)[PARENT], self.side_of(link));
        self.attach(link, self.node(parent)[PARENT], self.side_of(parent));
        self.attach(self.node(link)[1 - side], parent, side);
        self.attach(parent, link, 1 - side);
        if RANKED {
            self.recount(parent);
            self.recount(link);
        }
    }

    /// Returns the number of nodes in a subtree, which may be none.
    fn size(&self, link: Link) -> u32 {
        if link == 0 { 0 } else { 1 + self.descendants[link as usize - 1] }
    }

    fn recount(&mut self, link: Link) {
        let [left, right, _] = *self.node(link);
        self.descendants[link as usize - 1] = self.size(left) + self.size(right);
    }

    /// Recounts a node, which may be none, and all above it.
    fn recount_to_root(&mut self, mut link: Link) {
        while RANKED && link != 0 {
            self.recount(link);
            link = self.node(link)[PARENT];
        }
    }
}

#[cfg(test)]
mod tests {
    use core::cell::Cell;
    use std::collections::BTreeSet;

    use super::*;
    use crate::types::Rng;

    #[test]
    fn it_matches_a_sorted_set() {
        let (mut rng, mut tree, mut model) = (Rng::from_seed(1), Tree::<u32>::new(200), BTreeSet::new());
        let keys: Vec<(u32, u32)> = (0..200).map(|slot| (rng.below(50), slot)).collect();
        for _ in 0..5_000 {
            let (slot, from) = (rng.below(200), (rng.below(51), 0));
            let key = keys[slot as usize];
            assert_eq!(tree.contains(slot), model.contains(&key));
            if model.insert(key) {
                tree.insert(slot, |other| keys[other as usize] < key);
            } else {
                model.remove(&key);
                tree.remove(slot);
            }
            assert!(tree.iter_from(|other| keys[other as usize] < from).eq(model.range(from..).map(|key| key.1)));
            let before = model.range(..from).rev().map(|key| key.1);
            assert!(tree.iter_back(|other| keys[other as usize] < from).eq(before));
        }
    }

    #[test]
    fn a_forest_keeps_its_sets_apart() {
        let (mut rng, mut forest, mut model) = (Rng::from_seed(1), Forest::<u32>::new(60), vec![BTreeSet::new(); 4]);
        for _ in 0..5_000 {
            let (slot, set) = (rng.below(60), rng.below(4) as usize);
            let former = model.iter_mut().find_map(|set| set.remove(&slot).then_some(set));
            let other = forest.remove(slot);
            assert_eq!(
                other.is_some(),
                former.is_some_and(|set| other.map_or(!set.is_empty(), |it| set.contains(&it)))
            );
            if let Some(member) = model[set].first() {
                forest.insert(slot, *member, |other| other < slot);
            }
            model[set].insert(slot);
            for (set, member) in model.iter().filter_map(|set| Some((set, *set.last()?))) {
                assert!(forest.iter_from(member, |other| other < 9).eq(set.range(9..).copied()));
            }
        }
    }

    #[test]
    fn it_stays_shallow_if_slots_come_in_order() {
        let mut tree = Tree::<u32>::new(100_000);
        (0..100_000).for_each(|slot| tree.insert(slot, |other| other < slot));
        for wanted in 0..100_000 {
            let steps = Cell::new(0);
            let found = tree.partition_point(|other| (other < wanted, steps.set(steps.get() + 1)).0);
            assert!(found == Some(wanted) && steps.get() <= 50, "{wanted} takes {} steps", steps.get());
        }
    }
}
