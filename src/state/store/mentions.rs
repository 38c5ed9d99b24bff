//! Finds the entries of a shared key that have an element, or that remove an element of a log.
//!
//! A large set takes many entries. So the store indexes all that these entries *mention*. Other
//! entries are few for each key, and are not indexed: a search returns all of them that have a fitting shape. The same
//! happens to an entry for which the index has no room, so a full index costs only time.

use super::siblings::Shape;
use super::{LogId, LogKind, Store};
use crate::bounded::EntrySlot;
use crate::config::Limits;
use crate::state::encoding::{Contribution, Elements, Removals};
use crate::types::{MergeRule, NodeId};
use crate::wire::{Draft, shared_hash};

/// The index has room for one mention in this many bytes of `limits.state_bytes`. A removal or an element of seven
/// bytes takes as many.
const BYTES_PER_MENTION: usize = 16;

/// The position of the entries that are not indexed. It is behind all others.
const NOT_INDEXED: usize = 1 << 30;

/// Returns the capacity of the index.
pub(super) const fn capacity(limits: &Limits) -> usize {
    limits.state_bytes as usize / BYTES_PER_MENTION
}

/// Something that an entry of a shared key refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mention<'a> {
    /// An element of a set that the entry has.
    Element(&'a [u8]),
    /// A log of which the entry removes an element.
    Removal(LogId),
}

impl Mention<'_> {
    fn hash(self, key_hash: NodeId) -> u64 {
        let own = match self {
            Self::Element(element) => shared_hash(element).as_u64(),
            Self::Removal(log) => !log.owner.as_u64() ^ u64::from(log.generation),
        };
        let mixed = (own ^ key_hash.as_u64() >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ mixed >> 32
    }

    /// Whether an entry of this shape can have such a mention.
    fn fits(self, shape: Shape) -> bool {
        match self {
            Self::Element(_) => shape.rule == Some(MergeRule::Set),
            Self::Removal(_) => shape.has_removals(),
        }
    }
}

/// Calls `visit` with all that a contribution mentions. Successive removals in the same log count once.
fn for_each_mention(contribution: &Contribution<'_>, mut visit: impl FnMut(Mention<'_>)) {
    if contribution.head.rule == MergeRule::Set {
        Elements::of(contribution.content).for_each(|(.., element)| visit(Mention::Element(element)));
        let mut last = None;
        let logs = Removals::of(contribution.content).map(|dot| dot.log());
        logs.filter(|log| last.replace(*log) != Some(*log)).for_each(|log| visit(Mention::Removal(log)));
    }
}

impl Store {
    /// Returns the slots of the entries of a shared key that may have a mention. A slot may occur repeatedly.
    pub fn mentioning<'a>(&'a self, key: &'a [u8], mention: Mention<'a>) -> impl Iterator<Item = EntrySlot> + 'a {
        self.mentioning_from(key, mention, 0).map(|(_, slot)| slot)
    }

    /// Returns the number of [positions](crate::bounded::MultiIndex::get_from) that the indexed entries with a mention may have.
    pub fn mention_positions(&self, key: &[u8], mention: Mention<'_>) -> usize {
        self.mentions.positions(mention.hash(shared_hash(key)))
    }

    /// Like [`Store::mentioning`], but from a [position](crate::bounded::MultiIndex::get_from) on. The entries that are not indexed come last,
    /// and all have the same position.
    pub fn mentioning_from<'a>(
        &'a self,
        key: &'a [u8],
        mention: Mention<'a>,
        from: usize,
    ) -> impl Iterator<Item = (usize, EntrySlot)> + 'a {
        // Most keys have no indexed entry, and should not load the memory of the index.
        let has_any = self.siblings(key, move |shape| shape.is_indexed() && mention.fits(shape)).next().is_some();
        let indexed = has_any.then(|| self.mentions.get_from(mention.hash(shared_hash(key)), from));
        let is_of_key = move |(_, slot): &(usize, EntrySlot)| {
            self.touch(1);
            self.records.siblings[slot.index()].shape.is_some()
                && self.key(*slot) == key
                && !self.is_in_hidden_log(*slot)
        };
        let others = self.contributions_with(key, move |shape| !shape.is_indexed() && mention.fits(shape));
        indexed.into_iter().flatten().filter(is_of_key).chain(others.map(|slot| (NOT_INDEXED, slot)))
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
        let indexed = contribution.filter(|new| {
            let is_set = kind == LogKind::Values && new.head.rule == MergeRule::Set && !new.head.absent;
            // No mention takes fewer than nine bytes.
            let mentions = if new.head.rule == MergeRule::Set { new.content.len() / 9 } else { 0 };
            (is_set || new.has_stamps() && kind.is_of_writer())
                && mentions <= self.mentions.room()
                && new.stamp_count() <= self.names.room()
        });
        if let Some(new) = &indexed {
            new.named_stamps().for_each(|named| self.names.insert(key_hash, named, slot));
            for_each_mention(new, |mention| self.mentions.insert(mention.hash(key_hash), slot));
        }
        if kind != LogKind::Totals && contribution.is_some_and(|new| new.head.absent) {
            self.removals.insert(slot);
        }
        self.add_sibling(slot, draft.key, key_hash, Shape::of(contribution.as_ref(), kind, indexed.is_some()));
    }

    /// Takes an entry out of the indexes of its shared key, if it has one. The mentions of a damaged entry may stay.
    pub(super) fn unindex_contribution(&mut self, slot: EntrySlot) {
        let sibling = self.records.siblings[slot.index()];
        let Some(shape) = sibling.shape else { return };
        if let Some(old) = shape.is_indexed().then(|| Contribution::read(self.records.content(slot).2)).flatten() {
            for_each_mention(&old, |mention| self.mentions.remove(mention.hash(sibling.key_hash()), slot));
        }
        if shape.has_stamps() {
            self.names.remove(slot);
        }
        self.remove_sibling(slot);
    }
}
