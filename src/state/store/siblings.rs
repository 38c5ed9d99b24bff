//! Finds the entries of one shared key, which may have thousands of writers.
//!
//! The entries of a key that have the same [`Shape`] form a list, and an index has the first entry of each list. So a
//! write finds the few entries that concern it, without a look at the others.

use super::Store;
use crate::bounded::EntrySlot;
use crate::state::encoding::{Contribution, Removals};
use crate::types::{MergeRule, NodeId};
use crate::wire::shared_hash;

/// The properties by which the entries of a shared key are selected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// The merge rule. `None` if the entry has no value: it is a tombstone, an unset or malformed.
    pub rule: Option<MergeRule>,
    pub has_stamps: bool,
    /// Whether the entry removes elements of a set.
    pub has_removals: bool,
    /// Whether the index of [mentions](super::mentions) has the entry.
    pub is_indexed: bool,
}

impl Shape {
    pub(super) fn of(contribution: Option<&Contribution<'_>>, is_indexed: bool) -> Self {
        let Some(contribution) = contribution else { return Self::default() };
        let rule = (!contribution.head.absent).then_some(contribution.head.rule);
        let has_removals = rule == Some(MergeRule::Set) && Removals::any_in(contribution.content);
        Self { rule, has_stamps: contribution.has_stamps(), has_removals, is_indexed }
    }
}

/// The merge rules of the values that the store has for a key, whether or not these values count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    None,
    Only(MergeRule),
    Several,
}

/// The place of an entry in its list. A link is a slot plus one, or 0 for none.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sibling {
    previous: u32,
    next: u32,
    /// The upper half of the hash of the key, which is all that an index uses. With it, an entry can be removed even
    /// if a memory error has changed its key.
    hash: u32,
    /// `None` unless the slot has an entry of a shared key.
    pub shape: Option<Shape>,
}

impl Sibling {
    pub const fn key_hash(&self) -> NodeId {
        NodeId::from_u64((self.hash as u64) << 32)
    }
}

/// Returns the hash by which the store finds the entries of one owner for a shared key.
pub(super) const fn writer_hash(key_hash: NodeId, owner: NodeId) -> NodeId {
    NodeId::from_u64((key_hash.as_u64() >> 32 ^ owner.as_u64()).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

impl Store {
    /// Returns the slots of all contributions to a shared key and of their tombstones, in no particular order.
    pub fn contributions<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.contributions_with(key, |_| true)
    }

    /// Like [`Store::contributions`], but only for the shapes that `is_wanted` accepts. The others take no time.
    pub fn contributions_with<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        self.siblings(key, is_wanted).filter(|slot| !self.is_in_hidden_log(*slot))
    }

    /// Returns the slots of the contributions to a shared key in the logs with this owner id.
    pub fn contributions_by<'a>(&'a self, owner: NodeId, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.key_index.alike(writer_hash(shared_hash(key), owner), u32::BITS).filter(move |slot| {
            self.touch(1);
            let entry = self.get(*slot);
            // While an entry is replaced, the index still has its slot.
            entry.is_held()
                && entry.is_shared()
                && self.log(entry.log()).owner == owner
                && self.key(*slot) == key
                && !self.is_hidden(entry.log())
        })
    }

    /// Adds the visible values of a shared key that `is_seen` accepts to [`Store::unset`]. Returns their number, and
    /// whether any other is [held back](Store::is_held_back).
    pub fn mark_unset(&mut self, key: &[u8], is_seen: impl Fn(EntrySlot) -> bool) -> (u32, bool) {
        let (mut unset, mut count, mut is_any_held_back) = (core::mem::take(&mut self.unset), 0, false);
        for slot in self.siblings(key, |shape| shape.rule.is_some()).filter(|slot| !self.is_entry_hidden(*slot)) {
            if self.is_held_back(slot) {
                is_any_held_back = true;
            } else if is_seen(slot) {
                unset.insert(slot);
                count += 1;
            }
        }
        self.unset = unset;
        (count, is_any_held_back)
    }

    /// Whether an entry is in [`Store::unset`].
    pub fn is_unset(&self, slot: EntrySlot) -> bool {
        !self.unset.is_empty() && self.unset.contains(slot)
    }

    /// Removes the entries of a shared key from [`Store::unset`].
    pub fn unmark_unset(&mut self, key: &[u8]) {
        let mut unset = core::mem::take(&mut self.unset);
        self.siblings(key, |_| true).for_each(|slot| unset.remove(slot));
        self.unset = unset;
    }

    /// Returns the merge rules of the values of a shared key. Entries that are hidden or held back are included.
    pub fn rules_of(&self, key: &[u8]) -> Rules {
        let mut rules = self.lists(shared_hash(key), key).filter_map(|(_, shape)| shape.rule);
        match rules.next() {
            None => Rules::None,
            Some(first) if rules.all(|other| other == first) => Rules::Only(first),
            Some(_) => Rules::Several,
        }
    }

    /// Like [`Store::contributions_with`], but includes the entries of hidden logs.
    pub(super) fn siblings<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let (mut lists, mut link) = (self.lists(shared_hash(key), key), 0);
        core::iter::from_fn(move || {
            let slot = match link {
                0 => lists.find(|(_, shape)| is_wanted(*shape))?.0,
                _ => EntrySlot::new(link - 1),
            };
            self.touch(1);
            link = self.records.siblings[slot.index()].next;
            Some(slot)
        })
    }

    /// Returns the first entry and the shape of each list of a key.
    fn lists<'a>(&'a self, hash: NodeId, key: &'a [u8]) -> impl Iterator<Item = (EntrySlot, Shape)> + 'a {
        self.first_siblings.alike(hash, u32::BITS).filter_map(move |first| {
            let sibling = &self.records.siblings[first.index()];
            // A memory error in the key of the first entry must not hide the others.
            let has_key =
                || self.key(first) == key || sibling.next != 0 && self.key(EntrySlot::new(sibling.next - 1)) == key;
            (u64::from(sibling.hash) == hash.as_u64() >> 32 && has_key()).then_some((first, sibling.shape?))
        })
    }

    /// Adds an entry that has just been stored to the list of its key and shape.
    pub(super) fn add_sibling(&mut self, slot: EntrySlot, key: &[u8], hash: NodeId, shape: Shape) {
        let first = self.lists(hash, key).find(|(_, other)| *other == shape);
        let (siblings, link) = (&mut self.records.siblings, slot.number() + 1);
        let mut new = Sibling { hash: (hash.as_u64() >> 32) as u32, shape: Some(shape), ..Sibling::default() };
        if let Some((first, _)) = first {
            (new.previous, new.next) =
                (first.number() + 1, core::mem::replace(&mut siblings[first.index()].next, link));
        } else {
            self.first_siblings.insert(hash, slot);
        }
        if new.next != 0 {
            siblings[new.next as usize - 1].previous = link;
        }
        siblings[slot.index()] = new;
    }

    /// Takes an entry out of its list.
    pub(super) fn remove_sibling(&mut self, slot: EntrySlot) {
        let siblings = &mut self.records.siblings;
        let old @ Sibling { previous, next, .. } = core::mem::take(&mut siblings[slot.index()]);
        if next != 0 {
            siblings[next as usize - 1].previous = previous;
        }
        match (previous, next) {
            (0, 0) => self.first_siblings.remove_slot(old.key_hash(), slot, |other| siblings[other.index()].key_hash()),
            (0, _) => self.first_siblings.replace_slot(old.key_hash(), slot, EntrySlot::new(next - 1)),
            _ => siblings[previous as usize - 1].next = next,
        }
    }
}
