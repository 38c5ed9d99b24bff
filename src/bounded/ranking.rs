//! Keeps slots in the order of their keys, and finds the key at any rank: a treap whose nodes know the size of their
//! subtrees.
//!
//! Unlike a [`Tree`](super::Tree), it holds the keys itself, and is emptied without a visit to its nodes.

use core::cmp::Ordering;

use super::{Marks, Slot, boxed_slice, scatter};

/// The number of a slot plus one, or 0 for none.
type Link = u32;
/// The field of a node that holds a link.
type Place = (Link, usize);

const LEFT: usize = 0;
const RIGHT: usize = 1;
const SIZE: usize = 2;
/// The node of the link 0 has no size, and holds the root.
const ROOT: Place = (0, LEFT);

/// A key for some of the slots `0..slots`. A change or a search is expected to take O(log n) steps.
#[derive(Debug)]
pub struct Ranking<K, S = u32> {
    slots: Marks<S>,
    keys: Box<[K]>,
    nodes: Box<[[u32; 3]]>,
}

impl<K: Copy + Ord, S: Slot> Ranking<K, S> {
    /// Creates an empty ranking. `blank` is any key.
    pub fn new(slots: usize, blank: K) -> Self {
        Self { slots: Marks::new(slots), keys: boxed_slice(slots, blank), nodes: boxed_slice(slots + 1, [0; 3]) }
    }

    pub const fn memory_bytes(slots: usize) -> usize {
        Marks::memory_bytes(slots) + slots * size_of::<K>() + (slots + 1) * size_of::<[u32; 3]>()
    }

    #[cfg(any(test, feature = "sim-hooks"))]
    pub fn len(&self) -> usize {
        self.size(self.link(ROOT)) as usize
    }

    /// Returns the key of a slot. A slot beyond the capacity has none.
    pub fn get(&self, slot: S) -> Option<K> {
        let key = *self.keys.get(slot.to_number() as usize)?;
        self.slots.contains(slot).then_some(key)
    }

    /// Returns a slot that has this key.
    pub fn find(&self, key: K) -> Option<S> {
        let mut at = self.link(ROOT);
        while at != 0 {
            at = match key.cmp(&self.keys[at as usize - 1]) {
                Ordering::Less => self.link((at, LEFT)),
                Ordering::Equal => return Some(S::from_number(at - 1)),
                Ordering::Greater => self.link((at, RIGHT)),
            };
        }
        None
    }

    /// Returns the key that has `rank` keys before it.
    pub fn nth(&self, mut rank: usize) -> Option<K> {
        let mut at = self.link(ROOT);
        while at != 0 {
            let before = self.size(self.link((at, LEFT))) as usize;
            (at, rank) = match rank.cmp(&before) {
                Ordering::Less => (self.link((at, LEFT)), rank),
                Ordering::Equal => return Some(self.keys[at as usize - 1]),
                Ordering::Greater => (self.link((at, RIGHT)), rank - before - 1),
            };
        }
        None
    }

    /// Returns the number of keys before this one, which need not be in the ranking.
    pub fn rank(&self, key: K) -> usize {
        let (mut at, mut before) = (self.link(ROOT), 0);
        while at != 0 {
            if self.keys[at as usize - 1] < key {
                before += 1 + self.size(self.link((at, LEFT))) as usize;
                at = self.link((at, RIGHT));
            } else {
                at = self.link((at, LEFT));
            }
        }
        before
    }

    /// Gives a slot this key, in place of its former one.
    pub fn set(&mut self, slot: S, key: K) {
        self.remove(slot);
        self.slots.insert(slot);
        self.keys[slot.to_number() as usize] = key;
        let (new, mut place) = (slot.to_number() + 1, ROOT);
        while self.link(place) != 0 && scatter(self.link(place)) > scatter(new) {
            let at = self.link(place);
            self.nodes[at as usize][SIZE] += 1;
            place = (at, self.side_of(new, at));
        }
        self.split(self.link(place), new);
        self.attach(place, new);
    }

    /// Removes the key of a slot, if it has one.
    pub fn remove(&mut self, slot: S) {
        if self.get(slot).is_none() {
            return;
        }
        self.slots.remove(slot);
        let (old, mut place) = (slot.to_number() + 1, ROOT);
        while self.link(place) != old {
            let at = self.link(place);
            self.nodes[at as usize][SIZE] -= 1;
            place = (at, self.side_of(old, at));
        }
        // The two subtrees are merged along their inner edges.
        let mut rest = [LEFT, RIGHT].map(|side| self.link((old, side)));
        while !rest.contains(&0) {
            let side = if scatter(rest[LEFT]) > scatter(rest[RIGHT]) { LEFT } else { RIGHT };
            self.nodes[rest[side] as usize][SIZE] += self.size(rest[1 - side]);
            self.attach(place, rest[side]);
            place = (rest[side], 1 - side);
            rest[side] = self.link(place);
        }
        self.attach(place, rest[LEFT] | rest[RIGHT]);
    }

    /// Divides the subtree of `top` into the two subtrees of `new`.
    fn split(&mut self, top: Link, new: Link) {
        let (mut sizes, mut at) = ([0; 2], top);
        while at != 0 {
            let side = self.side_of(at, new);
            sizes[side] += 1 + self.size(self.link((at, side)));
            at = self.link((at, 1 - side));
        }
        self.nodes[new as usize][SIZE] = 1 + self.size(top);
        let (mut places, mut at) = ([(new, LEFT), (new, RIGHT)], top);
        while at != 0 {
            let side = self.side_of(at, new);
            self.attach(places[side], at);
            self.nodes[at as usize][SIZE] = sizes[side];
            sizes[side] -= 1 + self.size(self.link((at, side)));
            places[side] = (at, 1 - side);
            at = self.link(places[side]);
        }
        for place in places {
            self.attach(place, 0);
        }
    }

    /// Returns the side of `other` on which a node belongs. Equal keys are in the order of their slots.
    fn side_of(&self, link: Link, other: Link) -> usize {
        let order = |link: Link| (self.keys[link as usize - 1], link);
        if order(link) < order(other) { LEFT } else { RIGHT }
    }

    fn size(&self, link: Link) -> u32 {
        self.nodes[link as usize][SIZE]
    }

    fn link(&self, (node, side): Place) -> Link {
        self.nodes[node as usize][side]
    }

    fn attach(&mut self, (node, side): Place, child: Link) {
        self.nodes[node as usize][side] = child;
    }

    /// Checks the ranks against a sorted list of the keys.
    #[cfg(test)]
    fn check_invariants(&self) {
        let mut sorted: Vec<K> = self.slots.iter().filter_map(|slot| self.get(slot)).collect();
        sorted.sort_unstable();
        assert_eq!(self.len(), sorted.len());
        assert!((0..).map_while(|rank| self.nth(rank)).eq(sorted), "the ranks are wrong");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn it_matches_a_sorted_list() {
        let (mut rng, mut ranking, mut model) = (Rng::from_seed(1), Ranking::<u32>::new(100, 0), [None; 100]);
        for _ in 0..5_000 {
            let (slot, key) = (rng.below(100), rng.below(60));
            model[slot as usize] = (rng.below(3) > 0).then_some(key);
            match model[slot as usize] {
                Some(key) => ranking.set(slot, key),
                None => ranking.remove(slot),
            }
            ranking.check_invariants();
            assert!((0..100).map(|slot| ranking.get(slot)).eq(model));
            assert_eq!(ranking.rank(key), model.iter().flatten().filter(|other| **other < key).count());
            assert_eq!(ranking.find(key).and_then(|slot| ranking.get(slot)), model.contains(&Some(key)).then_some(key));
        }
    }

    #[test]
    fn it_stays_shallow_if_keys_come_in_order() {
        let mut ranking = Ranking::<u32>::new(100_000, 0);
        (0..150_000).for_each(|key| ranking.set(key % 100_000, key));
        let mut level = vec![ranking.link(ROOT)];
        for _ in 0..50 {
            let children = level.iter().flat_map(|at| [LEFT, RIGHT].map(|side| ranking.link((*at, side))));
            level = children.filter(|child| *child != 0).collect();
        }
        assert_eq!(level, [0; 0]);
    }
}
