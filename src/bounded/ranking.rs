//! Keeps slots in the order of their keys, and counts the keys before any other: a [`Tree`] that holds its keys.

use super::{Slot, Tree, boxed_slice};

/// A key for some of the slots `0..slots`. A change or a search is expected to take O(log n) steps.
#[derive(Debug)]
pub struct Ranking<K, S = u32> {
    tree: Tree<S, true>,
    keys: Box<[K]>,
}

impl<K: Copy + Ord, S: Slot> Ranking<K, S> {
    /// Creates an empty ranking. `blank` is any key.
    pub fn new(slots: usize, blank: K) -> Self {
        Self { tree: Tree::new(slots), keys: boxed_slice(slots, blank) }
    }

    /// Returns the number of bytes that [`Ranking::new`] allocates. Each slot has a node, a count and a key.
    pub const fn memory_bytes(slots: usize) -> usize {
        Tree::memory_bytes(slots) + slots * (size_of::<u32>() + size_of::<K>())
    }

    #[cfg(any(test, feature = "sim-hooks"))]
    pub fn len(&self) -> usize {
        self.tree.count_before(|_| true)
    }

    /// Returns the key of a slot, if it has one.
    pub fn get(&self, slot: S) -> Option<K> {
        self.tree.contains(slot).then(|| self.key(slot))
    }

    /// Returns the slot with the lowest key.
    pub fn first(&self) -> Option<S> {
        self.tree.partition_point(|_| false)
    }

    /// Returns the slot with the lowest key that is not below `key`, and that key.
    pub fn first_from(&self, key: K) -> Option<(S, K)> {
        let slot = self.tree.partition_point(|slot| self.key(slot) < key)?;
        Some((slot, self.key(slot)))
    }

    /// Returns a slot that has this key.
    pub fn find(&self, key: K) -> Option<S> {
        let (slot, found) = self.first_from(key)?;
        (found == key).then_some(slot)
    }

    /// Returns the number of keys before this one, which need not be in the ranking.
    pub fn rank(&self, key: K) -> usize {
        self.tree.count_before(|slot| self.key(slot) < key)
    }

    /// Gives a slot this key, in place of its former one.
    pub fn set(&mut self, slot: S, key: K) {
        self.tree.remove(slot);
        self.keys[slot.to_number() as usize] = key;
        self.tree.insert(slot, |other| self.keys[other.to_number() as usize] < key);
    }

    /// Removes the key of a slot, if it has one.
    pub fn remove(&mut self, slot: S) {
        self.tree.remove(slot);
    }

    fn key(&self, slot: S) -> K {
        self.keys[slot.to_number() as usize]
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
            let (keys, wanted) = (model.iter().flatten().copied(), rng.below(61));
            assert!((0..100).map(|slot| ranking.get(slot)).eq(model));
            assert_eq!(ranking.len(), keys.clone().count());
            assert_eq!(ranking.rank(wanted), keys.clone().filter(|other| *other < wanted).count());
            assert_eq!(ranking.first().and_then(|slot| ranking.get(slot)), keys.clone().min());
            assert_eq!(ranking.first_from(wanted).map(|(_, key)| key), keys.filter(|other| *other >= wanted).min());
            assert_eq!(ranking.find(key).and_then(|slot| ranking.get(slot)), model.contains(&Some(key)).then_some(key));
        }
    }
}
