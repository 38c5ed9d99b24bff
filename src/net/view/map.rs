//! A sorted map whose clones share their nodes: a treap (Seidel and Aragon, 1996) that copies the path to each change.
//!
//! The priority of a key is a hash with a secret of this process. So the shape of a tree depends only on its keys, and
//! no sender can choose keys that make it deep.

use core::cmp::Ordering;
use core::hash::BuildHasher;
use std::hash::RandomState;
use std::sync::{Arc, LazyLock};

use smallvec::SmallVec;

/// The key of a [`Map`].
pub(super) type Key = Arc<[u8]>;

type Link<V> = Option<Arc<Tree<V>>>;

static PRIORITIES: LazyLock<RandomState> = LazyLock::new(RandomState::new);

#[derive(Clone)]
struct Tree<V> {
    key: Key,
    value: V,
    priority: u64,
    left: Link<V>,
    right: Link<V>,
}

impl<V> Tree<V> {
    /// Returns the rank of the root. It is higher than those of all other keys in the tree.
    fn rank(&self) -> (u64, &[u8]) {
        (self.priority, &self.key)
    }
}

/// A map from bytes to values. A clone takes constant time, and a change logarithmic time.
#[derive(Clone)]
pub(super) struct Map<V>(Link<V>);

impl<V> Default for Map<V> {
    fn default() -> Self {
        Self(None)
    }
}

impl<V: Clone + PartialEq> Map<V> {
    pub(super) fn get(&self, key: &[u8]) -> Option<&V> {
        let mut tree = self.0.as_deref()?;
        loop {
            tree = match compare(key, &tree.key) {
                Ordering::Less => tree.left.as_deref()?,
                Ordering::Equal => return Some(&tree.value),
                Ordering::Greater => tree.right.as_deref()?,
            };
        }
    }

    /// Returns the key, if there is exactly one.
    pub(super) fn only_key(&self) -> Option<&Key> {
        self.0.as_deref().filter(|tree| tree.left.is_none() && tree.right.is_none()).map(|tree| &tree.key)
    }

    pub(super) fn last_key(&self) -> Option<&Key> {
        core::iter::successors(self.0.as_deref(), |tree| tree.right.as_deref()).last().map(|tree| &tree.key)
    }

    /// Sets the value of a key, or removes the key.
    pub(super) fn put(&mut self, key: &Key, value: Option<V>) {
        if self.get(key) == value.as_ref() {
            return;
        }
        let priority = PRIORITIES.hash_one(key);
        put(&mut self.0, key, priority, value);
    }

    /// Returns the entries whose keys begin with `prefix`, in the order of the keys.
    pub(super) fn with_prefix<'a>(&'a self, prefix: &[u8]) -> impl Iterator<Item = (&'a [u8], &'a V)> + use<'a, V> {
        // The nodes at which the way to the next key goes left. There are about ln(n) of them, so they stay on the stack.
        let (mut path, mut link) = (SmallVec::<_, 48>::new(), &self.0);
        while let Some(tree) = link.as_deref() {
            if *tree.key < *prefix {
                link = &tree.right;
            } else {
                path.push(tree);
                link = &tree.left;
            }
        }
        // The first key has the prefix, if any has. So it can stand in for the argument, which may not live as long.
        let prefix = path.last().copied().and_then(|first| first.key.get(..prefix.len()).filter(|own| *own == prefix));
        core::iter::from_fn(move || {
            let tree = path.pop().filter(|tree| prefix.is_some_and(|prefix| tree.key.starts_with(prefix)))?;
            path.extend(core::iter::successors(tree.right.as_deref(), |tree| tree.left.as_deref()));
            Some((&*tree.key, &tree.value))
        })
    }

    /// Calls `visit` with each key that begins with `prefix` and has another value in `new`, and with both values. The
    /// keys come in their order. Shared subtrees are skipped.
    pub(super) fn diff(&self, new: &Self, prefix: &[u8], visit: &mut impl FnMut(&[u8], Option<&V>, Option<&V>)) {
        diff(&self.0, &new.0, Range { prefix, after: None, before: None }, visit);
    }
}

/// Compares as `cmp` does. Keys are short, so its call of `memcmp` would take half of a search.
#[inline]
fn compare(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let Some(((x, rest_a), (y, rest_b))) = a.split_first_chunk().zip(b.split_first_chunk()) {
        if x != y {
            return u64::from_be_bytes(*x).cmp(&u64::from_be_bytes(*y));
        }
        (a, b) = (rest_a, rest_b);
    }
    a.iter().cmp(b)
}

impl<V: Clone + PartialEq> PartialEq for Map<V> {
    fn eq(&self, other: &Self) -> bool {
        is_equal(&self.0, &other.0)
    }
}

/// Compares two trees. Trees with the same keys have the same shape.
fn is_equal<V: PartialEq>(a: &Link<V>, b: &Link<V>) -> bool {
    let (Some(a), Some(b)) = (a, b) else { return a.is_none() && b.is_none() };
    Arc::ptr_eq(a, b)
        || a.key == b.key && a.value == b.value && is_equal(&a.left, &b.left) && is_equal(&a.right, &b.right)
}

fn put<V: Clone>(link: &mut Link<V>, key: &Key, priority: u64, value: Option<V>) {
    let Some(tree) = link.as_mut().filter(|tree| tree.rank() >= (priority, key)) else {
        if let Some(value) = value {
            let (left, right) = split(link.take(), key);
            *link = Some(Arc::new(Tree { key: Arc::clone(key), value, priority, left, right }));
        }
        return;
    };
    let tree = Arc::make_mut(tree);
    match (key.cmp(&tree.key), value) {
        (Ordering::Less, value) => put(&mut tree.left, key, priority, value),
        (Ordering::Greater, value) => put(&mut tree.right, key, priority, value),
        (Ordering::Equal, Some(value)) => tree.value = value,
        (Ordering::Equal, None) => *link = join(tree.left.take(), tree.right.take()),
    }
}

/// Splits a tree into the keys below and above `key`, which it does not have.
fn split<V: Clone>(link: Link<V>, key: &[u8]) -> (Link<V>, Link<V>) {
    let Some(mut root) = link else { return (None, None) };
    let tree = Arc::make_mut(&mut root);
    if *tree.key < *key {
        let (below, above) = split(tree.right.take(), key);
        tree.right = below;
        (Some(root), above)
    } else {
        let (below, above) = split(tree.left.take(), key);
        tree.left = above;
        (below, Some(root))
    }
}

/// Joins two trees. All keys of `left` are below those of `right`.
fn join<V: Clone>(left: Link<V>, right: Link<V>) -> Link<V> {
    match (left, right) {
        (None, other) | (other, None) => other,
        (Some(mut left), Some(right)) if left.rank() > right.rank() => {
            let tree = Arc::make_mut(&mut left);
            tree.right = join(tree.right.take(), Some(right));
            Some(left)
        }
        (left, Some(mut right)) => {
            let tree = Arc::make_mut(&mut right);
            tree.left = join(left, tree.left.take());
            Some(right)
        }
    }
}

/// The keys with a prefix that lie between two keys.
#[derive(Clone, Copy)]
struct Range<'a> {
    prefix: &'a [u8],
    after: Option<&'a [u8]>,
    before: Option<&'a [u8]>,
}

impl Range<'_> {
    /// Returns the smallest subtree that has all keys of the range.
    fn narrow<V>(self, mut link: &Link<V>) -> &Link<V> {
        while let Some(tree) = link {
            let key = &*tree.key;
            if key < self.prefix || self.after.is_some_and(|after| key <= after) {
                link = &tree.right;
            } else if !key.starts_with(self.prefix) || self.before.is_some_and(|before| key >= before) {
                link = &tree.left;
            } else {
                break;
            }
        }
        link
    }
}

fn diff<V: PartialEq>(
    old: &Link<V>,
    new: &Link<V>,
    range: Range<'_>,
    visit: &mut impl FnMut(&[u8], Option<&V>, Option<&V>),
) {
    let (old, new) = (range.narrow(old), range.narrow(new));
    let top = match (old, new) {
        (None, None) => return,
        (Some(old), Some(new)) if Arc::ptr_eq(old, new) => return,
        (Some(old), Some(new)) if old.rank() < new.rank() => new,
        (Some(top), _) | (None, Some(top)) => top,
    };
    // The key has the highest rank in the range, so each tree has it at its root or not at all.
    let key = &*top.key;
    diff(old, new, Range { before: Some(key), ..range }, visit);
    let [before, after] = [old, new].map(|link| link.as_deref().filter(|it| *it.key == *key).map(|it| &it.value));
    if before != after {
        visit(key, before, after);
    }
    diff(old, new, Range { after: Some(key), ..range }, visit);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use super::*;
    use crate::types::Rng;

    #[test]
    fn maps_and_differences_match_a_model() {
        let mut rng = Rng::from_seed(1);
        let (mut map, mut model) = (Map::default(), BTreeMap::new());
        for round in 0..300 {
            let (old, mut table) = (map.clone(), model.clone());
            for _ in 0..rng.below(12) {
                let key: Key = rng.below(300).to_string().as_bytes().into();
                let value = Some(rng.below(4)).filter(|value| *value > 0);
                map.put(&key, value);
                model.remove(&*key);
                model.extend(value.map(|value| (key.to_vec(), value)));
            }
            assert_eq!(old == map, table == model, "round {round}");
            let prefix = [&b""[..], b"1", b"25", b"4"][round % 4];
            old.diff(&map, prefix, &mut |key, before, after| {
                assert!(key.starts_with(prefix) && before != after && table.remove(key).as_ref() == before);
                table.extend(after.map(|value| (key.to_vec(), *value)));
            });
            for expected in [&model, &table] {
                let expected = expected.iter().filter(|(key, _)| key.starts_with(prefix));
                assert!(map.with_prefix(prefix).eq(expected.map(|(key, value)| (&key[..], value))), "round {round}");
            }
        }
    }

    #[test]
    fn a_difference_skips_what_is_shared() {
        static COMPARED: AtomicU32 = AtomicU32::new(0);
        #[derive(Clone)]
        struct Counted(u32);
        impl PartialEq for Counted {
            fn eq(&self, other: &Self) -> bool {
                COMPARED.fetch_add(1, Relaxed);
                self.0 == other.0
            }
        }
        let key = |n: u32| Key::from(n.to_be_bytes());
        let mut map = Map::default();
        (0..20_000).for_each(|n| map.put(&key(2 * n), Some(Counted(0))));
        let (old, mut found) = (map.clone(), 0);
        [(777, Some(Counted(1))), (30_000, None)].into_iter().for_each(|(n, value)| map.put(&key(n), value));
        old.diff(&map, b"", &mut |_, _, _| found += 1);
        assert!(found == 2 && COMPARED.load(Relaxed) < 300, "{found} found with {COMPARED:?} comparisons");
    }

    #[test]
    fn keys_compare_as_bytes() {
        let with =
            |len: usize, at: usize, byte| (0..len).map(|nth| if nth == at { byte } else { 7 }).collect::<Vec<u8>>();
        let keys: Vec<_> =
            (0..18).flat_map(|len| (0..=len).flat_map(move |at| [0, 255].map(|it| with(len, at, it)))).collect();
        for a in &keys {
            assert!(keys.iter().all(|b| compare(a, b) == a.cmp(b)), "{a:?}");
        }
    }
}
