//! Finds the entries of a shared key that have an element, that remove an addition, or that have taken over what another
//! log has added.
//!
//! A large set takes many entries. So the store indexes all that its entries *mention*, among its [names](super::names).

use arrayvec::ArrayVec;

use super::names::{ListId, Names};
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
    /// A log whose account the entry has [copied](crate::state::shared), or whose elements it has taken over.
    TakenFrom(LogId),
    /// The owner of the entry, if that is of a set and has taken elements over.
    TakenBy(NodeId),
}

impl Mention<'_> {
    fn list(self, key_hash: NodeId) -> ListId {
        let own = match self {
            Self::Element(element) => shared_hash(element).as_u64(),
            Self::Removal(dot) => !dot.owner.as_u64() ^ (u64::from(dot.generation) << 32 | u64::from(dot.tag)),
            Self::TakenFrom(log) => log.owner.as_u64().rotate_left(32) ^ u64::from(log.generation),
            Self::TakenBy(owner) => owner.as_u64().rotate_left(16),
        };
        ListId::of_mention(own.wrapping_add(key_hash.as_u64()).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
}

/// Returns the elements and removals of a contribution, which are none unless it is one to a set.
fn set_in<'a>(contribution: &Contribution<'a>) -> &'a [u8] {
    if contribution.head.rule == MergeRule::Set { contribution.content } else { &[] }
}

/// Returns the logs from which a contribution in `log` has taken something over, some of them repeatedly. Only members of
/// protocol versions below 4 do that.
fn sources<'a>(contribution: &Contribution<'a>, log: LogId) -> impl Iterator<Item = LogId> + use<'a> {
    let set = if log.kind() == LogKind::Named { set_in(contribution) } else { &[] };
    let adders = elements_of(log.owner, set).map(|(dot, _)| dot.log()).filter(move |adder| *adder != log);
    contribution.copied_stamps().map(|stamp| stamp.log()).chain(adders)
}

/// Indexes all that the contribution in `slot` names or mentions. Returns whether it has taken anything over.
fn add_names(names: &mut Names, key_hash: NodeId, (new, log): (&Contribution<'_>, LogId), slot: EntrySlot) -> bool {
    let set = set_in(new);
    if set.is_empty() && !new.has_stamps() {
        return false;
    }
    new.named_stamps().for_each(|named| names.insert(ListId::of_write(key_hash, named), slot));
    Elements::of(set).for_each(|(.., element)| names.insert(Mention::Element(element).list(key_hash), slot));
    Removals::of(set).for_each(|dot| names.insert(Mention::Removal(dot).list(key_hash), slot));
    // An entry has at most 255 stamps and as many elements.
    let mut known = ArrayVec::<LogId, 510>::new();
    for source in sources(new, log) {
        if !known.contains(&source) && known.try_push(source).is_ok() {
            names.insert(Mention::TakenFrom(source).list(key_hash), slot);
        }
    }
    if !known.is_empty() && !set.is_empty() {
        names.insert(Mention::TakenBy(log.owner).list(key_hash), slot);
    }
    !known.is_empty()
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

    /// Returns the entries of a shared key that may have taken over what a log has added, each of them once.
    pub fn takers_of<'a>(&'a self, key: &'a [u8], log: LogId) -> impl Iterator<Item = EntrySlot> + 'a {
        self.mentioning(key, Mention::TakenFrom(log))
    }

    /// Returns the entries with a copy or an element of another log that the entry in `slot` may outdate or remove, some of
    /// them repeatedly. They are in a log to which it refers, or have taken something from such a log or from its own.
    pub fn takers_near(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let (key, own) = (self.key(slot), self.stamp_of(slot).log());
        let logs = self.has_shape(key, Shape::is_taker).then(|| self.logs_named_by(slot).chain([own]));
        let is_taker = move |other: &EntrySlot| *other != slot && self.shape_of(*other).is_some_and(Shape::is_taker);
        let near = move |log: LogId| self.takers_of(key, log).chain(self.contributions_by(log, key));
        logs.into_iter().flat_map(move |logs| logs.flat_map(near).chain(self.holders_named_by(slot))).filter(is_taker)
    }

    /// Returns the takers whose owner an [inexact removal](Removals::inexact_of) in `slot` may name. Such a removal does not
    /// say which generation holds the element.
    fn holders_named_by(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let set = Contribution::read(self.value(slot)).map_or(&[][..], |contribution| set_in(&contribution));
        Removals::inexact_of(set).flat_map(move |dot| self.mentioning(self.key(slot), Mention::TakenBy(dot.owner)))
    }

    /// Returns the logs of the writes that the entry in `slot` names, and of the additions that it removes.
    fn logs_named_by(&self, slot: EntrySlot) -> impl Iterator<Item = LogId> {
        Contribution::read(self.value(slot)).into_iter().flat_map(|contribution| {
            let removed = Removals::of(set_in(&contribution)).map(|dot| dot.log());
            contribution.named_stamps().map(|stamp| stamp.log()).chain(removed)
        })
    }

    /// Returns the entries from which the entry in `slot` may take something away, some of them repeatedly.
    pub fn dependents(&self, slot: EntrySlot) -> impl Iterator<Item = EntrySlot> {
        let entry = self.try_get(slot).filter(|entry| entry.is_held() && entry.is_shared() && !entry.is_tombstone());
        entry.map(|_| self.key(slot)).into_iter().flat_map(move |key| {
            // Of equal copies only one counts. So if a taker is overwritten, another one may count in its place.
            let with_rivals = move |named: EntrySlot| {
                let is_taker = self.shape_of(named).is_some_and(Shape::is_taker);
                let taker = is_taker.then(|| Contribution::read(self.value(named))).flatten();
                let copied = taker.into_iter().flat_map(|taker| taker.copied_stamps());
                copied.flat_map(move |stamp| self.takers_of(key, stamp.log())).chain([named])
            };
            let named = self.logs_named_by(slot).flat_map(move |log| self.contributions_by(log, key));
            named.flat_map(with_rivals).chain(self.takers_near(slot))
        })
    }

    /// Adds an entry of a shared key that has just been stored to the indexes of its key.
    pub(super) fn index_contribution(&mut self, slot: EntrySlot, draft: &Draft<'_>, key_hash: NodeId) {
        let contribution = if draft.nature.removed { None } else { Contribution::read(draft.value) };
        let log = self.log(self.get(slot).log()).id();
        let is_taker = contribution.is_some_and(|new| add_names(&mut self.names, key_hash, (&new, log), slot));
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
