//! Finds the entries of a shared key that have an element, or that remove an addition.
//!
//! A large set takes many entries. So the store indexes all that its entries *mention*, among its [names](super::names).

use arrayvec::ArrayVec;

use super::names::{ListId, Naming};
use super::siblings::Shape;
use super::{LogId, LogKind, Stamp, Store};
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
    /// The owner of the entry, if that is of a set and has taken elements over.
    TakenBy(NodeId),
}

impl Mention<'_> {
    fn list(self, key_hash: NodeId) -> ListId {
        let own = match self {
            Self::Element(element) => shared_hash(element).as_u64(),
            Self::Removal(dot) => !dot.owner.as_u64() ^ (u64::from(dot.generation) << 32 | u64::from(dot.tag)),
            Self::TakenBy(owner) => owner.as_u64().rotate_left(16),
        };
        ListId::of_mention(own.wrapping_add(key_hash.as_u64()).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }
}

/// Returns the elements and removals of a contribution, which are none unless it is one to a set.
pub(super) fn set_in<'a>(contribution: &Contribution<'a>) -> &'a [u8] {
    if contribution.head.rule == MergeRule::Set { contribution.content } else { &[] }
}

/// Calls `note` with the last copied write of each log from which a contribution in `log` has taken something over. Its version
/// is 0 if the contribution has elements of that log, but no copy. Returns whether there is any such log.
fn each_taken(contribution: &Contribution<'_>, log: LogId, note: impl FnMut(Stamp)) -> bool {
    let set = if log.kind() == LogKind::Named { set_in(contribution) } else { &[] };
    let adders = elements_of(log.owner, set).map(|(dot, _)| dot.log()).filter(|adder| *adder != log);
    // An entry has at most 255 stamps and as many elements.
    let mut taken = ArrayVec::<Stamp, 510>::new();
    for stamp in contribution.copied_stamps().chain(adders.map(|adder| adder.at(0))) {
        match taken.iter_mut().find(|known| known.has_same_generation(&stamp)) {
            Some(known) => *known = stamp.max(*known),
            None => taken.push(stamp),
        }
    }
    taken.iter().copied().for_each(note);
    !taken.is_empty()
}

/// Calls `add` with each list to which a contribution in `log` belongs. Returns whether it has taken anything over.
fn each_list(key_hash: NodeId, (new, log): (&Contribution<'_>, LogId), mut add: impl FnMut(ListId)) -> bool {
    let set = set_in(new);
    if set.is_empty() && !new.has_stamps() {
        return false;
    }
    let copies = new.copied_stamps().count();
    let naming = if copies == 0 { Naming::Plain } else { Naming::BesideCopies };
    let overwritten = new.named_stamps().skip(copies).filter(|named| copies == 0 || !new.has_copied(named));
    overwritten.for_each(|named| add(ListId::of_write(key_hash, named, naming)));
    Elements::of(set).for_each(|(.., element)| add(Mention::Element(element).list(key_hash)));
    Removals::of(set).for_each(|dot| add(Mention::Removal(dot).list(key_hash)));
    let is_taker = each_taken(new, log, |last| add(ListId::of_write(key_hash, last, Naming::Taken)));
    if is_taker && !set.is_empty() {
        add(Mention::TakenBy(log.owner).list(key_hash));
    }
    is_taker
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
    pub(super) fn logs_named_by(&self, slot: EntrySlot) -> impl Iterator<Item = LogId> {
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
                let taker = self.is_taker(named).then(|| Contribution::read(self.value(named))).flatten();
                let copied = taker.into_iter().flat_map(|taker| taker.copied_stamps());
                copied.flat_map(move |stamp| self.all_takers_of(key, stamp.log())).chain([named])
            };
            let named = self.logs_named_by(slot).flat_map(move |log| self.contributions_by(log, key));
            named.flat_map(with_rivals).chain(self.takers_near(slot))
        })
    }

    /// Adds an entry of a shared key that has just been stored to the indexes of its key.
    pub(super) fn index_contribution(&mut self, slot: EntrySlot, draft: &Draft<'_>, key_hash: NodeId) {
        let contribution = if draft.nature.removed { None } else { Contribution::read(draft.value) };
        let log = self.log(self.get(slot).log()).id();
        let add = |list| self.names.insert(list, slot, &|other| self.records.rank(other));
        let is_taker = contribution.is_some_and(|new| each_list(key_hash, (&new, log), add));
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
