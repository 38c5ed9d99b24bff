//! Finds the entries of a shared key that have an element, or that remove an addition.
//!
//! A large set takes many entries. So the store indexes all that these entries *mention*, among its [names](super::names). Other
//! entries are few for each key, and are not indexed: a search returns all of them that have a fitting shape. The same
//! happens to an entry for which the index has no room, so a full index costs only time.

use super::names::{ListId, Names};
use super::siblings::Shape;
use super::{LogKind, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::{Contribution, Dot, Elements, Removals};
use crate::types::{MergeRule, NodeId};
use crate::wire::{Draft, shared_hash};

/// Something that an entry of a shared key refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mention<'a> {
    /// An element of a set that the entry has.
    Element(&'a [u8]),
    /// An addition that the entry removes.
    Removal(Dot),
}

impl Mention<'_> {
    fn list(self, key_hash: NodeId) -> ListId {
        let own = match self {
            Self::Element(element) => shared_hash(element).as_u64(),
            Self::Removal(dot) => !dot.owner.as_u64() ^ (u64::from(dot.generation) << 32 | u64::from(dot.tag)),
        };
        ListId::of_mention(own.wrapping_add(key_hash.as_u64()).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    /// Whether an entry of this shape can have such a mention.
    fn fits(self, shape: Shape) -> bool {
        match self {
            Self::Element(_) => shape.rule == Some(MergeRule::Set),
            Self::Removal(_) => shape.has_removals(),
        }
    }
}

/// Indexes all that the contribution in `slot` names or mentions. Returns `false` and adds nothing if there is no room.
fn add_names(names: &mut Names, key_hash: NodeId, new: &Contribution<'_>, slot: EntrySlot) -> bool {
    let set = if new.head.rule == MergeRule::Set { new.content } else { &[] };
    // No mention takes fewer than nine bytes.
    let has_room = set.len() / 9 + new.stamp_count() <= names.room();
    if has_room {
        new.named_stamps().for_each(|named| names.insert(ListId::of_write(key_hash, named), slot));
        Elements::of(set).for_each(|(.., element)| names.insert(Mention::Element(element).list(key_hash), slot));
        Removals::of(set).for_each(|dot| names.insert(Mention::Removal(dot).list(key_hash), slot));
    }
    has_room
}

impl Store {
    /// Returns the slots of the entries of a shared key that may have a mention. A slot may occur repeatedly.
    pub fn mentioning<'a>(&'a self, key: &'a [u8], mention: Mention<'a>) -> impl Iterator<Item = EntrySlot> + 'a {
        self.mentioning_from(key, mention, None).map(|(_, slot)| slot)
    }

    /// Returns `len` of the entries that may have a mention, or all if there are no more. `seed` selects them.
    pub fn sample_mentioning<'a>(
        &'a self,
        key: &'a [u8],
        mention: Mention<'a>,
        (len, seed): (usize, u32),
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let list = mention.list(shared_hash(key));
        let from = self.names.list_from(list, None).nth(len).and_then(|_| self.names.any_position(list, seed));
        let around = from.into_iter().flat_map(move |_| self.mentioning(key, mention));
        self.mentioning_from(key, mention, from).map(|(_, slot)| slot).chain(around).take(len)
    }

    /// Like [`Store::mentioning`], but from a [position](Names::list_from) on. The entries that are not
    /// indexed come last, and have no position.
    pub fn mentioning_from<'a>(
        &'a self,
        key: &'a [u8],
        mention: Mention<'a>,
        from: Option<u32>,
    ) -> impl Iterator<Item = (Option<u32>, EntrySlot)> + 'a {
        let indexed = self.indexed_mentioning((key, shared_hash(key)), mention, from);
        let others = self.contributions_with(key, move |shape| !shape.is_indexed() && mention.fits(shape));
        indexed.map(|(at, slot)| (Some(at), slot)).chain(others.map(|slot| (None, slot)))
    }

    /// Like [`Store::mentioning_from`], for the indexed entries of a key with this hash.
    pub fn indexed_mentioning<'a>(
        &'a self,
        (key, hash): (&'a [u8], NodeId),
        mention: Mention<'a>,
        from: Option<u32>,
    ) -> impl Iterator<Item = (u32, EntrySlot)> + 'a {
        self.names.list_from(mention.list(hash), from).filter(move |(_, slot)| {
            self.touch(1);
            self.key(*slot) == key && !self.is_in_hidden_log(*slot)
        })
    }

    /// Returns the entries from which the entry in `slot` may take something away, some of them repeatedly.
    pub fn dependents(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let entry = self.try_get(slot).filter(|entry| entry.is_held() && entry.is_shared() && !entry.is_tombstone());
        entry.map(|_| self.key_value(slot)).into_iter().flat_map(move |(key, value)| {
            let logs = Contribution::read(value).into_iter().flat_map(|contribution| {
                let content = (contribution.head.rule == MergeRule::Set).then_some(contribution.content);
                let removed = content.into_iter().flat_map(Removals::of).map(|dot| dot.log());
                contribution.named_stamps().map(|stamp| stamp.log()).chain(removed)
            });
            // The entries of protocol versions below 4 may have what other logs have added. They are not indexed.
            let may_take = |shape: Shape| shape.rule == Some(MergeRule::Set) || shape.has_stamps();
            let takers =
                self.contributions_with(key, move |shape| shape.is_part() && may_take(shape) && !shape.is_indexed());
            logs.flat_map(move |log| self.contributions_by(log.owner, key))
                .chain(takers.filter(move |slot| self.stamp_of(*slot).log().kind() == LogKind::Named))
        })
    }

    /// Adds an entry of a shared key that has just been stored to the indexes of its key.
    pub(super) fn index_contribution(&mut self, slot: EntrySlot, draft: &Draft<'_>, key_hash: NodeId) {
        let contribution = if draft.nature.removed { None } else { Contribution::read(draft.value) };
        let kind = self.log(self.get(slot).log()).id().kind();
        let is_indexed = contribution.is_some_and(|new| {
            let is_set = kind == LogKind::Values && new.head.rule == MergeRule::Set && !new.head.absent;
            (is_set || new.has_stamps() && kind.is_of_writer()) && add_names(&mut self.names, key_hash, &new, slot)
        });
        if kind != LogKind::Totals && contribution.is_some_and(|new| new.head.absent) {
            self.removals.insert(slot);
        }
        self.add_sibling(slot, draft.key, key_hash, Shape::of(contribution.as_ref(), kind, is_indexed));
    }

    /// Adds the names of an entry again, after they were removed. Returns whether there was room.
    pub(super) fn add_names_again(&mut self, slot: EntrySlot) -> bool {
        let (_, key, value) = self.records.content(slot);
        Contribution::read(value).is_some_and(|it| add_names(&mut self.names, shared_hash(key), &it, slot))
    }

    /// Takes an entry out of the indexes of its shared key, if it has one.
    pub(super) fn unindex_contribution(&mut self, slot: EntrySlot) {
        let Some(shape) = self.shape_of(slot) else { return };
        if shape.is_indexed() {
            self.names.remove(slot);
        }
        self.remove_sibling(slot);
    }
}
