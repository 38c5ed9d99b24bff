//! Keeps slots of a table in order: a treap (Seidel, Aragon, Algorithmica 1996).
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

/// An ordered set of slots.
#[derive(Debug, Default)]
pub struct Tree<S = u32> {
    nodes: Box<[[Link; 3]]>,
    root: Link,
    slot: PhantomData<S>,
}

impl Tree {
    /// Returns the number of bytes that [`Tree::new`] allocates.
    pub const fn memory_bytes(slots: usize) -> usize {
        slots * size_of::<[Link; 3]>()
    }
}

impl<S: Slot> Tree<S> {
    /// Creates an empty tree for the slots `0..slots`.
    pub fn new(slots: usize) -> Self {
        Self { nodes: boxed_slice(slots, [0; 3]), root: 0, slot: PhantomData }
    }

    pub fn contains(&self, slot: S) -> bool {
        let link = slot.to_number() + 1;
        self.root == link || self.node(link)[PARENT] != 0
    }

    /// Adds a slot after those that `is_before` accepts, and before all others.
    pub fn insert(&mut self, slot: S, is_before: impl Fn(S) -> bool) {
        debug_assert!(!self.contains(slot));
        let (new, mut parent, mut side, mut at) = (slot.to_number() + 1, 0, LEFT, self.root);
        while at != 0 {
            (parent, side) = (at, usize::from(is_before(S::from_number(at - 1))));
            at = self.node(parent)[side];
        }
        self.attach(new, parent, side);
        while parent != 0 && scatter(new) > scatter(parent) {
            self.rotate_up(new);
            parent = self.node(new)[PARENT];
        }
    }

    /// Removes a slot, if the tree has it.
    pub fn remove(&mut self, slot: S) {
        if !self.contains(slot) {
            return;
        }
        let old = slot.to_number() + 1;
        while let [left @ (1..), right @ (1..), _] = *self.node(old) {
            self.rotate_up(if scatter(left) > scatter(right) { left } else { right });
        }
        let [left, right, parent] = *self.node(old);
        self.attach(left | right, parent, self.side_of(old));
        *self.node_mut(old) = [0; 3];
    }

    /// Returns the first slot that `is_before` does not accept.
    pub fn partition_point(&self, is_before: impl Fn(S) -> bool) -> Option<S> {
        let (mut found, mut at) = (0, self.root);
        while at != 0 {
            let side = usize::from(is_before(S::from_number(at - 1)));
            if side == LEFT {
                found = at;
            }
            at = self.node(at)[side];
        }
        found.checked_sub(1).map(S::from_number)
    }

    /// Returns the slots in their order, without those that `is_before` accepts.
    pub fn iter_from<F: Fn(S) -> bool>(&self, is_before: F) -> impl Iterator<Item = S> + use<'_, S, F> {
        core::iter::successors(self.partition_point(is_before), |slot| self.next(*slot))
    }

    fn next(&self, slot: S) -> Option<S> {
        let mut at = slot.to_number() + 1;
        if self.node(at)[RIGHT] == 0 {
            while self.side_of(at) == RIGHT {
                at = self.node(at)[PARENT];
            }
            return self.node(at)[PARENT].checked_sub(1).map(S::from_number);
        }
        at = self.node(at)[RIGHT];
        while self.node(at)[LEFT] != 0 {
            at = self.node(at)[LEFT];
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
        match parent {
            0 => self.root = child,
            _ => self.node_mut(parent)[side] = child,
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
