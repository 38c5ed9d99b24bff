//! Finds the entries of a shared key that *name* a write: they list it as overwritten.
//!
//! If many members overwrite a key, all their entries name the same logs. So the names of one log form a tree, with the latest
//! write first, and an index has one name of each tree. The names of one write are a *list* in that tree, in the order of
//! their arrival. Most trees have one name, and then take neither time nor physical memory.
//!
//! The names of entries that are [excluded](super::inactive) have another [`Visibility`], so a search need not skip them.
//!
//! A large set takes many entries. So the same table has all that these entries *mention*: their elements, and the
//! additions that they remove.

use core::ops::RangeInclusive;

use super::room::{arena_capacity, room_to_convert};
use super::siblings::{Shape, writer_hash};
use super::{LogId, LogKind, Stamp, Store};
use crate::bounded::{EntrySlot, Forest, Index, boxed_slice, scatter};
use crate::config::Limits;
use crate::state::encoding::{Contribution, Dot, Elements, Removals, elements_of};
use crate::types::{MergeRule, NodeId};
use crate::wire::{Draft, RawSequence, shared_hash};

/// The table has room for one name in this many bytes of the store. An element of one byte takes as many, and a removal or
/// a stamp more.
const BYTES_PER_NAME: usize = 10;
/// Even a malformed entry has at most one name in this many bytes: an empty element takes nine.
const BYTES_PER_NAME_MIN: usize = 9;
/// The number of random positions at which [`Names::any_position`] looks.
const TRIES: u32 = 64;

/// The visibilities of the names that a search may find.
const SEARCHED: &[Visibility] = &[Visibility::Always, Visibility::UntilHidden];

/// Identifies a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ListId {
    hash: u32,
    version: u64,
}

impl ListId {
    /// Returns the list of the entries that name a write to the key with this hash.
    pub const fn of_write(key_hash: NodeId, write: Stamp) -> Self {
        let hash = (writer_hash(key_hash, write.log()).as_u64() >> 32) as u32;
        Self { hash, version: write.version }
    }

    /// Returns the list for the hash of a mention.
    pub const fn of_mention(hash: u64) -> Self {
        Self { hash: (hash >> 32) as u32, version: hash & u32::MAX as u64 }
    }
}

/// Decides which searches find a name. Each visibility has its own trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Visibility {
    Always,
    /// Searches find the name until all [compacted](super::hidden) entries are hidden.
    UntilHidden,
    /// The name is in no tree: its entry is held back, or it is free.
    Never,
}

/// One stamp or mention in one entry.
#[derive(Clone, Copy, Debug)]
struct Name {
    /// The upper half of the hash of the key and the log, which is all that an index uses.
    hash: u32,
    version: RawSequence,
    /// Whether the index has this name, which stands for its tree.
    is_anchor: bool,
    visibility: Visibility,
    slot: EntrySlot,
    /// The next name of the same entry or of the free list, plus one, or 0 for none.
    link: u32,
}

impl Name {
    fn is_in(&self, list: ListId, visibility: Visibility) -> bool {
        self.hash == list.hash && self.version.get() == list.version && self.visibility == visibility
    }

    const fn hash(&self) -> NodeId {
        NodeId::from_u64((self.hash as u64) << 32)
    }
}

/// The names in all entries.
#[derive(Debug)]
pub(super) struct Names {
    /// It gets its full capacity at the start, but its memory is not touched before it is needed.
    all: Vec<Name>,
    anchors: Index,
    trees: Forest,
    /// The link to the first name of each entry.
    of_entry: Box<[u32]>,
    free: u32,
    len: usize,
    /// The length up to which there is room for the names of one more entry.
    len_max: usize,
    /// Whether searches look at [`Visibility::UntilHidden`].
    pub shows_compacted: bool,
}

const fn len_max(limits: &Limits) -> usize {
    (arena_capacity(limits) - room_to_convert(limits)) / BYTES_PER_NAME
}

const fn capacity(limits: &Limits) -> usize {
    len_max(limits) + Store::entry_len_max(limits) / BYTES_PER_NAME_MIN
}

impl Names {
    pub fn new(limits: &Limits) -> Self {
        let (capacity, of_entry) = (capacity(limits), boxed_slice(Store::entry_slots(limits), 0));
        let (all, anchors, trees) = (Vec::with_capacity(capacity), Index::dense(capacity), Forest::new(capacity));
        Self { all, anchors, trees, of_entry, free: 0, len: 0, len_max: len_max(limits), shows_compacted: false }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        capacity(limits) * size_of::<Name>()
            + Index::dense_memory_bytes(capacity(limits))
            + Forest::memory_bytes(capacity(limits))
            + Store::entry_slots(limits) * size_of::<u32>()
    }

    /// Makes the system provide the memory of the empty index now.
    pub fn fault_in(&mut self) {
        self.anchors.fault_in();
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether a search may find any name with this visibility.
    fn may_have(&self, visibility: Visibility) -> bool {
        self.len > 0 && (visibility == Visibility::Always || self.shows_compacted)
    }

    /// Whether there is room for the names of one more entry. Only malformed entries fill the table before the store.
    pub const fn has_room(&self) -> bool {
        self.len <= self.len_max
    }

    /// Adds the entry in `slot` to the end of a list. The caller has checked the room.
    pub fn insert(&mut self, list: ListId, slot: EntrySlot) {
        let at = self.free.checked_sub(1).unwrap_or(self.all.len() as u32);
        let new = Name {
            hash: list.hash,
            version: RawSequence::new(list.version),
            is_anchor: false,
            visibility: Visibility::Never,
            slot,
            link: core::mem::replace(&mut self.of_entry[slot.index()], at + 1),
        };
        match self.all.get_mut(at as usize) {
            Some(unused) => self.free = core::mem::replace(unused, new).link,
            None => self.all.push(new),
        }
        self.link(at, Visibility::Always);
        self.len += 1;
    }

    /// Removes all names of an entry.
    pub fn remove(&mut self, slot: EntrySlot) {
        let mut link = core::mem::take(&mut self.of_entry[slot.index()]);
        while let Some(at) = link.checked_sub(1) {
            self.unlink(at);
            let free = core::mem::replace(&mut self.free, link);
            link = core::mem::replace(&mut self.all[at as usize].link, free);
            self.len -= 1;
        }
    }

    /// Changes the visibility of all names of an entry.
    pub fn set_visibility(&mut self, slot: EntrySlot, visibility: Visibility) {
        let mut link = self.of_entry[slot.index()];
        while let Some(at) = link.checked_sub(1) {
            self.unlink(at);
            if visibility != Visibility::Never {
                self.link(at, visibility);
            }
            link = self.all[at as usize].link;
        }
    }

    fn link(&mut self, at: u32, visibility: Visibility) {
        let new = self.all[at as usize];
        let (anchor, all) = (self.anchor_of(new.hash, visibility), &mut self.all);
        let is_before = |other: &Name| other.version.get() >= new.version.get();
        match anchor {
            Some(anchor) => self.trees.insert(at, anchor, |other| is_before(&all[other as usize])),
            None => self.anchors.insert(new.hash(), at),
        }
        all[at as usize] = Name { is_anchor: anchor.is_none(), visibility, ..new };
    }

    fn unlink(&mut self, at: u32) {
        let (old, other) = (self.all[at as usize], self.trees.remove(at));
        self.all[at as usize] = Name { is_anchor: false, visibility: Visibility::Never, ..old };
        match other {
            _ if !old.is_anchor => {}
            Some(other) => {
                self.all[other as usize].is_anchor = true;
                self.anchors.replace_slot(old.hash(), at, other);
            }
            None => self.anchors.remove_slot(old.hash(), at, |other| self.all[other as usize].hash()),
        }
    }

    fn anchor_of(&self, hash: u32, visibility: Visibility) -> Option<u32> {
        let is_wanted = |name: &Name| name.hash == hash && name.visibility == visibility;
        self.anchors.find(NodeId::from_u64(u64::from(hash) << 32), |at| is_wanted(&self.all[at as usize]))
    }

    /// Returns the first name with this visibility that is in a list, or in one of an earlier write of the same log.
    fn first_from(&self, list: ListId, visibility: Visibility) -> Option<u32> {
        let anchor = (visibility == Visibility::Always || self.shows_compacted)
            .then(|| self.anchor_of(list.hash, visibility))??;
        self.trees.iter_from(anchor, |at| self.all[at as usize].version.get() > list.version).next()
    }

    /// Returns a name and those that follow it in its tree.
    fn rest_from(&self, from: Option<u32>) -> impl Iterator<Item = (u32, &Name)> {
        core::iter::successors(from, |at| self.trees.next(*at)).map(|at| (at, &self.all[at as usize]))
    }

    fn has_at(&self, list: ListId, visibility: Visibility, position: u32) -> bool {
        self.all.get(position as usize).is_some_and(|name| name.is_in(list, visibility))
    }

    /// Returns the entries of a list, each with its *position*, which stays the same while others come and go. Begins at
    /// `from`, or with the first entry if the list has no such position. The compacted entries come last.
    pub fn list_from(&self, list: ListId, from: Option<u32>) -> impl Iterator<Item = (u32, EntrySlot)> {
        let resumed = |visibility| from.filter(|from| self.has_at(list, visibility, *from));
        let (usual, compacted) = match resumed(Visibility::UntilHidden) {
            None => (
                resumed(Visibility::Always).or_else(|| self.first_from(list, Visibility::Always)),
                self.first_from(list, Visibility::UntilHidden),
            ),
            compacted => (None, compacted.filter(|_| self.shows_compacted)),
        };
        let in_list =
            move |first| self.rest_from(first).take_while(move |(_, name)| name.version.get() == list.version);
        in_list(usual).chain(in_list(compacted)).map(|(at, name)| (at, name.slot))
    }

    /// Tries to draw a position of a list. The larger the list's share of the table, the likelier is a result.
    pub fn any_position(&self, list: ListId, seed: u32) -> Option<u32> {
        let mut drawn = (0..TRIES).filter_map(|nth| scatter(seed.wrapping_add(nth)).checked_rem(self.all.len() as u32));
        drawn.find(|at| self.has_at(list, Visibility::Always, *at))
    }
}

impl Store {
    /// Returns the entries of a shared key that may name a write of `log` with one of these versions, each with the version
    /// that it names. Goes through one visibility after the other, each with the latest write first.
    fn namers_with<'a>(
        &'a self,
        visibilities: &'static [Visibility],
        key: &'a [u8],
        log: LogId,
        versions: RangeInclusive<u64>,
    ) -> impl Iterator<Item = (u64, EntrySlot)> + 'a {
        let (names, (first, last)) = (&self.names, versions.into_inner());
        let (mut visibilities, mut next) = (visibilities.iter(), None);
        core::iter::from_fn(move || {
            loop {
                let is_wanted = |at: &u32| names.all[*at as usize].version.get() >= first;
                let Some(at) = next.filter(is_wanted) else {
                    let visibility = *visibilities.find(|visibility| names.may_have(**visibility))?;
                    next = names.first_from(ListId::of_write(shared_hash(key), log.at(last)), visibility);
                    continue;
                };
                let name = &names.all[at as usize];
                next = names.trees.next(at);
                self.touch(1);
                if self.key(name.slot) == key && !self.is_in_hidden_log(name.slot) {
                    return Some((name.version.get(), name.slot));
                }
            }
        })
    }

    /// Returns the entries of a shared key that may name the write `last` or an earlier one of its log, each with the version
    /// that it names. There is one sequence for each visibility, with the latest write first.
    pub fn namers<'a>(
        &'a self,
        key: &'a [u8],
        last: Stamp,
    ) -> impl Iterator<Item = impl Iterator<Item = (u64, EntrySlot)>> {
        let visibilities = SEARCHED.chunks(1).filter(|visibility| self.names.may_have(visibility[0]));
        visibilities.map(move |visibility| self.namers_with(visibility, key, last.log(), 0..=last.version))
    }

    /// Returns the slots of the entries that supersede a write to a shared key. A few may be held back.
    pub fn superseders<'a>(&'a self, key: &'a [u8], write: Stamp) -> impl Iterator<Item = EntrySlot> + 'a {
        let namers = self.namers_with(SEARCHED, key, write.log(), write.version..=u64::MAX);
        let supersedes =
            move |slot: &EntrySlot| Contribution::read(self.value(*slot)).is_some_and(|it| it.supersedes(&write));
        namers.map(|(_, slot)| slot).filter(supersedes)
    }
}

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
        self.mentioning_from(key, shared_hash(key), mention, None).map(|(_, slot)| slot)
    }

    /// Returns `len` of the entries that may have a mention, or all if there are no more. `seed` selects them.
    pub fn sample_mentioning<'a>(
        &'a self,
        key: &'a [u8],
        mention: Mention<'a>,
        len: usize,
        seed: u32,
    ) -> impl Iterator<Item = EntrySlot> + 'a {
        let hash = shared_hash(key);
        let list = mention.list(hash);
        let from = self.names.list_from(list, None).nth(len).and_then(|_| self.names.any_position(list, seed));
        let around = from.into_iter().flat_map(move |_| self.mentioning(key, mention));
        self.mentioning_from(key, hash, mention, from).map(|(_, slot)| slot).chain(around).take(len)
    }

    /// Like [`Store::mentioning`], for a key with its hash, and from a [position](Names::list_from) on.
    pub fn mentioning_from<'a>(
        &'a self,
        key: &'a [u8],
        hash: NodeId,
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
        let entry = self.try_get(slot).filter(|entry| entry.is_held() && entry.is_contribution());
        entry.map(|_| self.key(slot)).into_iter().flat_map(move |key| {
            let named = self.logs_named_by(slot).flat_map(move |log| self.contributions_by(log, key));
            named.chain(self.takers(key))
        })
    }

    /// Returns the entries of a shared key that have copies (`src/state/shared/copies.rs`). Any other entry of the key may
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn they_match_a_list_in_the_order_of_arrival() {
        let (mut rng, mut names) = (Rng::from_seed(1), Names::new(&Limits::default()));
        let (key, mut model) = (shared_hash(b"key"), Vec::<(Stamp, EntrySlot, Visibility)>::new());
        let mut longest = 0;
        for _ in 0..5_000 {
            let mut draw = || {
                let (owner, generation) = (NodeId::from_u64(rng.below(3).into()), 8 * rng.below(2));
                Stamp { owner, life: generation, version: u64::from(rng.below(3)) << 40 | 1 }
            };
            let (write, others) = (draw(), [draw(), draw(), draw(), draw()]);
            let slot = EntrySlot::new(rng.below(12));
            let mut its_own: Vec<_> = model.iter().copied().filter(|name| name.1 == slot).collect();
            model.retain(|name| name.1 != slot);
            if its_own.is_empty() {
                for write in others {
                    names.insert(ListId::of_write(key, write), slot);
                    its_own.push((write, slot, Visibility::Always));
                }
            } else if let Some(&visibility) =
                [Visibility::Always, Visibility::UntilHidden, Visibility::Never].get(rng.below(4) as usize)
            {
                names.set_visibility(slot, visibility);
                its_own.iter_mut().for_each(|name| name.2 = visibility);
            } else {
                names.remove(slot);
                its_own.clear();
            }
            model.extend(its_own);
            longest = longest.max(model.len());
            names.shows_compacted = rng.below(2) == 0;

            let on = |visibility| {
                model.iter().filter(move |name| (name.0, name.2) == (write, visibility)).map(|name| name.1)
            };
            let mut expected: Vec<_> = on(Visibility::Always).collect();
            if names.shows_compacted {
                expected.extend(on(Visibility::UntilHidden));
            }
            let (list, from) = (ListId::of_write(key, write), rng.below(50));
            let whole: Vec<_> = names.list_from(list, None).collect();
            assert!(whole.iter().map(|(_, slot)| slot).eq(&expected));
            if let Some(skipped) = whole.iter().position(|(at, _)| *at == from) {
                assert_eq!(names.list_from(list, Some(from)).collect::<Vec<_>>(), whole[skipped..]);
            }
            let versions =
                names.rest_from(names.first_from(list, Visibility::Always)).map(|(_, name)| name.version.get());
            let earlier = model.iter().filter(|name| name.2 == Visibility::Always && write.covers(&name.0));
            let mut expected: Vec<_> = earlier.map(|name| name.0.version).collect();
            expected.sort_unstable();
            assert!(versions.eq(expected.into_iter().rev()) && names.len == model.len());
        }
        assert_eq!(names.all.len(), longest, "free names are used again");
    }
}
