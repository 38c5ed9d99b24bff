//! Finds the entries of one shared key, which may have thousands of writers.
//!
//! The entries of a key that have the same [`Shape`] form a list, and an index has the first entry of each list. So a
//! write finds the few entries that concern it, without a look at the others.
//!
//! Each list of entries with the rule `Latest` is also a tree, with the latest entry first. So a write finds the latest
//! time without a look at all concurrent values. Most lists have one entry, whose tree takes neither time nor physical memory.

use super::{LogId, LogKind, Records, Stamp, Store};
use crate::bounded::EntrySlot;
use crate::state::encoding::{Contribution, Removals};
use crate::types::{MergeRule, NodeId};
use crate::wire::shared_hash;

/// The [group](Shape::group) of retractions, and of [overwritten](super::inactive) entries.
pub(super) const OVERWRITTEN: u8 = u8::MAX;

/// The number of entries of a key that a call may look at one by one, although it needs only one or two of them.
pub const FEW: usize = 8;

/// Marks the first entry of a list in [`Sibling::previous`]. No slot is that high.
const FIRST: u32 = 1 << 31;

/// A reason for which an entry is [excluded](super::inactive). Several may apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// The entry or its log is [compacted](super::hidden). It counts until all compacted entries are hidden.
    Compacted = 1,
    /// It is [held back](Store::is_held_back). It overwrites and removes nothing yet, so its [names](super::names) wait too.
    HeldBack = 2,
    /// It [seems expired](crate::state::disk::estimates).
    SeemsExpired = 4,
}

/// The properties by which the entries of a shared key are selected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// The merge rule. `None` if the entry has no value: it is a tombstone, an unset or malformed.
    pub rule: Option<MergeRule>,
    flags: u8,
    /// Separates the entries that are [unset](super::inactive) from later ones of the same shape.
    pub(super) group: u8,
    /// One bit for each reason for which the entries are [excluded](super::inactive).
    pub(super) exclusions: u8,
}

impl Shape {
    const STAMPS: u8 = 1;
    const REMOVALS: u8 = 2;
    const TAKER: u8 = 4;
    const MAY_COUNT: u8 = 8;
    const CLOCK: u8 = 16;
    const TOTALS: u8 = 32;
    const OPEN: u8 = 64;

    pub(super) fn of(contribution: Option<&Contribution<'_>>, kind: LogKind, is_taker: bool) -> Self {
        let Some(contribution) = contribution else { return Self::default() };
        let rule = (!contribution.head.absent).then_some(contribution.head.rule);
        let has_removals = rule == Some(MergeRule::Set) && Removals::any_in(contribution.content);
        let flags = (u8::from(contribution.has_stamps()) * Self::STAMPS)
            | (u8::from(has_removals) * Self::REMOVALS)
            | (u8::from(is_taker) * Self::TAKER)
            | (u8::from(!contribution.head.retracts) * Self::MAY_COUNT)
            | (u8::from(contribution.head.rule == MergeRule::Latest) * Self::CLOCK)
            | (u8::from(contribution.head.leaves_rule_open) * Self::OPEN)
            | (u8::from(kind == LogKind::Totals) * Self::TOTALS);
        Self { rule, flags, group: if contribution.head.retracts { OVERWRITTEN } else { 0 }, exclusions: 0 }
    }

    /// Whether the entry sets or unsets its key. Otherwise it is a retraction, a tombstone or malformed.
    pub const fn may_count(self) -> bool {
        self.flags & Self::MAY_COUNT != 0
    }

    /// Whether the entry [may count](Self::may_count), and is not known to be overwritten or held back, or to seem expired.
    pub(super) const fn is_left(self) -> bool {
        self.may_count()
            && self.group != OVERWRITTEN
            && !self.is_excluded(Exclusion::HeldBack)
            && !self.is_excluded(Exclusion::SeemsExpired)
    }

    /// Whether the entry has a value. Otherwise it may be an unset.
    pub const fn has_value(self) -> bool {
        self.rule.is_some()
    }

    /// Whether the entry has a value or an unset with the rule [`MergeRule::Latest`].
    pub const fn has_clock(self) -> bool {
        self.flags & Self::CLOCK != 0
    }

    /// Whether the entry is a value whose writer has named no rule.
    pub const fn leaves_rule_open(self) -> bool {
        self.flags & Self::OPEN != 0
    }

    /// Whether the entry is in a log of totals.
    pub const fn is_in_totals(self) -> bool {
        self.flags & Self::TOTALS != 0
    }

    /// Whether the entry is an unset or a retraction in a log of totals. Such entries never replace each other.
    pub const fn is_unset_of_accounts(self) -> bool {
        self.is_in_totals() && !self.has_value()
    }

    /// Whether the entry is a *part*, which adds to a counter, a set, a maximum or a minimum whatever the others have. A key
    /// may have thousands of parts, so they are read and unset in steps.
    pub fn is_part(self) -> bool {
        self.rule.is_some_and(|rule| !rule.replaces())
    }

    /// Whether the entry has a value that replaces others, or an unset with a time. A key has several only after concurrent
    /// writes, and its value depends on each of them.
    pub fn competes(self) -> bool {
        self.rule.map_or(self.may_count() && self.has_clock(), MergeRule::replaces)
    }

    pub const fn is_excluded(self, reason: Exclusion) -> bool {
        self.exclusions & reason as u8 != 0
    }

    pub const fn has_stamps(self) -> bool {
        self.flags & Self::STAMPS != 0
    }

    /// Whether the entry removes elements of a set.
    pub const fn has_removals(self) -> bool {
        self.flags & Self::REMOVALS != 0
    }

    /// Whether the entry has copies (`src/state/shared/copies.rs`) of what other logs have added.
    pub const fn is_taker(self) -> bool {
        self.flags & Self::TAKER != 0
    }

    /// Returns a number that orders the lists of a key.
    pub(super) fn rank(self) -> u32 {
        u32::from_le_bytes([self.rule.map_or(0, |rule| rule as u8 + 1), self.flags, self.group, self.exclusions])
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
    /// In the first entry, [`FIRST`] plus the number of entries that follow it.
    previous: u32,
    pub next: u32,
    /// The upper half of the hash of the key, which is all that an index uses.
    hash: u32,
    /// `None` unless the slot has an entry of a shared key.
    pub shape: Option<Shape>,
}

const _: () = assert!(size_of::<Sibling>() == 16);

impl Sibling {
    /// Returns the record of an entry that is not of a shared key. It has only the hash.
    pub fn alone(hash: NodeId) -> Self {
        Self { hash: (hash.as_u64() >> 32) as u32, ..Self::default() }
    }

    /// Whether the entry is in the list with this shape, of the key with this hash.
    pub fn is_in(&self, hash: NodeId, shape: Option<Shape>) -> bool {
        self.shape == shape && u64::from(self.hash) == hash.as_u64() >> 32
    }

    pub const fn key_hash(&self) -> NodeId {
        NodeId::from_u64((self.hash as u64) << 32)
    }
}

/// Returns the hash by which the store finds the entries of one log for a shared key, and the names of these entries.
pub(super) const fn writer_hash(key_hash: NodeId, log: LogId) -> NodeId {
    let log = log.owner.as_u64() ^ log.generation as u64;
    NodeId::from_u64((key_hash.as_u64() >> 32 ^ log).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// Like [`writer_hash`], for an [unset of accounts](Shape::is_unset_of_accounts), of which a log may have many for one key.
pub(super) const fn unset_hash(key_hash: NodeId, write: Stamp) -> NodeId {
    let version = write.version.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    NodeId::from_u64(writer_hash(key_hash, write.log()).as_u64() ^ version)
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
        let is_wanted = move |shape| is_wanted(shape) && !self.hides(shape);
        self.siblings(key, is_wanted).filter(|slot| !self.is_in_hidden_log(*slot))
    }

    /// Returns the slots of the contributions to a shared key in one log: a visible one, and one that is held back.
    /// Leaves out [unsets of accounts](Shape::is_unset_of_accounts).
    pub fn contributions_by<'a>(&'a self, log: LogId, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        self.key_index.alike(writer_hash(shared_hash(key), log), u32::BITS).filter(move |slot| {
            self.touch(1);
            let entry = self.get(*slot);
            // While an entry is replaced, the index still has its slot.
            entry.is_held()
                && entry.is_shared()
                && self.log(entry.log()).id() == log
                && self.key(*slot) == key
                && !self.is_hidden(entry.log())
        })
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

    /// Whether a shared key has an entry of a wanted shape. Entries that are hidden or held back are included.
    pub fn has_shape(&self, key: &[u8], is_wanted: impl Fn(Shape) -> bool) -> bool {
        self.lists(shared_hash(key), key).any(|(_, shape)| is_wanted(shape))
    }

    /// Whether a shared key has more entries than `count`. Those of hidden logs are included, since a search passes them.
    #[cfg(feature = "net")]
    pub fn has_more_than(&self, key: &[u8], count: usize) -> bool {
        self.siblings(key, |_| true).nth(count).is_some()
    }

    /// Returns the shape of an entry of a shared key.
    pub fn shape_of(&self, slot: EntrySlot) -> Option<Shape> {
        self.records.siblings[slot.index()].shape
    }

    /// Like [`Store::contributions_with`], but includes the entries of hidden logs.
    pub(super) fn siblings<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        self.entries_of(self.lists(shared_hash(key), key).filter(move |(_, shape)| is_wanted(*shape)))
    }

    /// Returns the entries of lists, each from the given one on.
    pub(super) fn entries_of<'a>(
        &'a self,
        mut lists: impl Iterator<Item = (EntrySlot, Shape)> + 'a,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let mut link = 0;
        core::iter::from_fn(move || {
            let slot = match link {
                0 => lists.next()?.0,
                _ => EntrySlot::new(link - 1),
            };
            self.touch(1);
            link = self.records.siblings[slot.index()].next;
            Some(slot)
        })
    }

    /// Returns the first entry and the shape of each list of a key.
    pub(super) fn lists<'a>(&'a self, hash: NodeId, key: &'a [u8]) -> impl Iterator<Item = (EntrySlot, Shape)> + 'a {
        self.first_siblings.alike(hash, u32::BITS).filter_map(move |first| {
            let sibling = &self.records.siblings[first.index()];
            (u64::from(sibling.hash) == hash.as_u64() >> 32 && self.key(first) == key)
                .then_some((first, sibling.shape?))
        })
    }

    /// Returns the length of the list that begins with `first`.
    pub(super) fn list_len(&self, first: EntrySlot) -> usize {
        (self.records.siblings[first.index()].previous - FIRST) as usize + 1
    }

    /// Returns the first entry of the list that has the entry in `slot`.
    fn first_sibling(&self, slot: EntrySlot) -> Option<EntrySlot> {
        let (siblings, sibling) = (&self.records.siblings, self.records.siblings[slot.index()]);
        let alike = self.first_siblings.alike(sibling.key_hash(), u32::BITS);
        let firsts = alike.filter(|first| siblings[first.index()].is_in(sibling.key_hash(), sibling.shape));
        // The keys decide only between equal hashes.
        firsts.reduce(|first, other| if self.key(other) == self.key(slot) { other } else { first })
    }

    /// Adds an entry that has just been stored to the list of its key and shape.
    pub(super) fn add_sibling(&mut self, slot: EntrySlot, key: &[u8], hash: NodeId, shape: Shape) {
        let shape = if self.unset.is_empty() { shape } else { self.fitting_shape(hash, key, shape, false) };
        let first = self.lists(hash, key).find(|(_, other)| *other == shape);
        self.link_sibling(slot, hash, shape, first.map(|(first, _)| first));
    }

    /// Puts an entry behind the first one of a list, or begins a list with it.
    pub(super) fn link_sibling(&mut self, slot: EntrySlot, hash: NodeId, shape: Shape, first: Option<EntrySlot>) {
        let (siblings, link) = (&mut self.records.siblings, slot.number() + 1);
        let mut new = Sibling { previous: FIRST, next: 0, hash: (hash.as_u64() >> 32) as u32, shape: Some(shape) };
        if let Some(first) = first {
            siblings[first.index()].previous += 1;
            (new.previous, new.next) =
                (first.number() + 1, core::mem::replace(&mut siblings[first.index()].next, link));
        } else {
            self.first_siblings.insert(hash, slot);
        }
        if new.next != 0 {
            siblings[new.next as usize - 1].previous = link;
        }
        siblings[slot.index()] = new;
        if shape.has_clock()
            && let Some(first) = first
        {
            self.add_time(slot, first);
        }
    }

    /// Takes an entry out of its list.
    pub(super) fn remove_sibling(&mut self, slot: EntrySlot) {
        let old @ Sibling { previous, next, .. } = self.records.siblings[slot.index()];
        let is_first = previous >= FIRST;
        let first = if is_first { next.checked_sub(1).map(EntrySlot::new) } else { self.first_sibling(slot) };
        let siblings = &mut self.records.siblings;
        siblings[slot.index()] = Sibling::default();
        if next != 0 {
            siblings[next as usize - 1].previous = previous;
        }
        if let Some(first) = first {
            siblings[first.index()].previous = FIRST.max(siblings[first.index()].previous - 1);
        }
        if (!is_first || next != 0) && old.shape.is_some_and(Shape::has_clock) {
            self.times.remove(slot);
        }
        if !is_first {
            siblings[previous as usize - 1].next = next;
        } else if let Some(first) = first {
            self.first_siblings.replace_slot(old.key_hash(), slot, first);
        } else {
            self.first_siblings.remove_slot(old.key_hash(), slot, |other| siblings[other.index()].key_hash());
        }
        if is_first && self.unset.contains(slot) {
            self.unset.remove(slot);
            if let Some(first) = first {
                self.unset.insert(first);
            }
        }
    }
}

/// The hybrid clock of a write, and its stamp, which breaks a tie.
pub type Time = (u64, Stamp);

impl Records {
    fn time_of(&self, slot: EntrySlot) -> Time {
        let entry = &self.entries[slot.index()];
        let clock = Contribution::read(self.content(slot).2).map_or(0, |it| it.head.clock);
        (clock, self.logs[entry.log().index()].id().at(entry.version()))
    }
}

impl Store {
    /// Returns the entries of each wanted list of a key that [has clocks](Shape::has_clock), the latest first. Skips the
    /// entries whose time `is_later` accepts. `is_wanted` gets the first entry and the shape of a list.
    pub fn by_time<'a>(
        &'a self,
        key: &'a [u8],
        is_wanted: impl Fn(EntrySlot, Shape) -> bool + 'a,
        is_later: impl Fn(Time) -> bool + Copy + 'a,
    ) -> impl Iterator<Item = impl Iterator<Item = (EntrySlot, Time)> + 'a> + 'a {
        let lists = self.lists(shared_hash(key), key);
        let shown = lists.filter(|(_, shape)| !self.hides(*shape) && !shape.is_excluded(Exclusion::HeldBack));
        shown.filter(move |(first, shape)| shape.has_clock() && is_wanted(*first, *shape)).map(move |(first, _)| {
            let slots = self.times.iter_from(first, move |slot| is_later(self.records.time_of(slot)));
            slots.inspect(|_| self.touch(1)).map(|slot| (slot, self.records.time_of(slot)))
        })
    }

    /// Adds an entry to the tree of the list that begins with `first`.
    fn add_time(&mut self, slot: EntrySlot, first: EntrySlot) {
        let (records, time) = (&self.records, self.records.time_of(slot));
        self.times.insert(slot, first, |other| records.time_of(other) > time);
    }
}
