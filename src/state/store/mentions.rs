//! Finds the entries of a shared key that have an element, or that remove an addition.
//!
//! A large set takes many entries. So the store indexes all that its entries *mention*, among its [names](super::names).

use super::names::ListId;
use super::siblings::Shape;
use super::{LogId, LogKind, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::{Contribution, Dot, Elements, Removals, elements_of};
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
}

/// Returns the elements and removals of a contribution, which are none unless it is one to a set.
fn set_in<'a>(contribution: &Contribution<'a>) -> &'a [u8] {
    if contribution.head.rule == MergeRule::Set { contribution.content } else { &[] }
}

/// Whether a contribution in `log` has taken over the amount or the elements of another log.
fn is_taker(contribution: &Contribution<'_>, log: LogId) -> bool {
    let has_foreign_elements = || elements_of(log.owner, set_in(contribution)).any(|(dot, _)| dot.log() != log);
    contribution.has_stamps() && contribution.copied_stamps().next().is_some()
        || log.kind() == LogKind::Named && has_foreign_elements()
}

/// Calls `add` with each list to which a contribution belongs.
fn each_list(key_hash: NodeId, new: &Contribution<'_>, mut add: impl FnMut(ListId)) {
    let set = set_in(new);
    if set.is_empty() && !new.has_stamps() {
        return;
    }
    new.named_stamps().for_each(|named| add(ListId::of_write(key_hash, named)));
    Elements::of(set).for_each(|(.., element)| add(Mention::Element(element).list(key_hash)));
    Removals::of(set).for_each(|dot| add(Mention::Removal(dot).list(key_hash)));
}

impl Store {
    /// Returns the slots of the entries of a shared key that may have a mention.
    pub fn mentioning<'a>(&'a self, key: &'a [u8], mention: Mention<'a>) -> impl Iterator<Item = EntrySlot> + 'a {
        self.mentioning_from((key, shared_hash(key)), mention, None).map(|(_, slot)| slot)
    }

    /// Returns `len` of the entries that may have a mention, or all if there are no more. `seed` selects them.
    pub fn sample_mentioning<'a>(
        &'a self,
        key: &'a [u8],
        mention: Mention<'a>,
        (len, seed): (usize, u32),
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let hash = shared_hash(key);
        let list = mention.list(hash);
        let from = self.names.list_from(list, None).nth(len).and_then(|_| self.names.any_position(list, seed));
        let around = from.into_iter().flat_map(move |_| self.mentioning(key, mention));
        self.mentioning_from((key, hash), mention, from).map(|(_, slot)| slot).chain(around).take(len)
    }

    /// Like [`Store::mentioning`], for a key with its hash, and from a [position](Names::list_from) on.
    pub fn mentioning_from<'a>(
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

    /// Returns the logs of the writes that the entry in `slot` names, and of the additions that it removes.
    fn logs_named_by(&self, slot: EntrySlot) -> impl Iterator<Item = LogId> {
        Contribution::read(self.value(slot)).into_iter().flat_map(|contribution| {
            let removed = Removals::of(set_in(&contribution)).map(|dot| dot.log());
            // Successive removals are usually of the same log.
            let mut last = None;
            let removed = removed.filter(move |log| last.replace(*log) != Some(*log));
            contribution.named_stamps().map(|stamp| stamp.log()).chain(removed)
        })
    }

    /// Returns the entries from which the entry in `slot` may take something away, some of them repeatedly.
    pub fn dependents(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let entry = self.try_get(slot).filter(|entry| entry.is_held() && entry.is_shared() && !entry.is_tombstone());
        entry.map(|_| self.key(slot)).into_iter().flat_map(move |key| {
            let named = self.logs_named_by(slot).flat_map(move |log| self.contributions_by(log, key));
            named.chain(self.takers(key))
        })
    }

    /// Returns the entries of a shared key that have [copies](crate::state::shared::copies). Any other entry of the key may
    /// decide whether they count.
    pub fn takers<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.contributions_with(key, Shape::is_taker)
    }

    /// Adds an entry of a shared key that has just been stored to the indexes of its key.
    pub(super) fn index_contribution(&mut self, slot: EntrySlot, draft: &Draft<'_>, key_hash: NodeId) {
        let contribution = if draft.nature.removed { None } else { Contribution::read(draft.value) };
        let log = self.log(self.get(slot).log()).id();
        if let Some(new) = &contribution {
            each_list(key_hash, new, |list| self.names.insert(list, slot));
        }
        let is_taker = contribution.is_some_and(|new| is_taker(&new, log));
        if log.kind() != LogKind::Totals && contribution.is_some_and(|new| new.head.absent) {
            self.removals.insert(slot);
        }
        self.add_sibling(slot, draft.key, key_hash, Shape::of(contribution.as_ref(), log.kind(), is_taker));
    }

    /// Takes an entry out of the indexes of its shared key, if it has one.
    pub(super) fn unindex_contribution(&mut self, slot: EntrySlot) {
        if self.shape_of(slot).is_some() {
            self.names.remove(slot);
            self.remove_sibling(slot);
        }
    }
}
