//! Finds the entries of a shared key that *name* a write: they list it as overwritten.
//!
//! If many members overwrite a key at once, all their entries name the same writes. So the names of one write form a list,
//! in the order of their arrival, and an index has the first name of each list. No operation depends on the length of a list.
//!
//! The [mentions](super::mentions) of sets are in the same table.
//!
//! The names of entries that are set [aside](super::aside) are on another [`Shelf`], so a search need not skip them.

use super::siblings::writer_hash;
use super::sizes::arena_capacity;
use super::{LogId, Stamp, Store};
use crate::bounded::{EntrySlot, Index, boxed_slice, scatter};
use crate::config::Limits;
use crate::state::encoding::Contribution;
use crate::types::NodeId;
use crate::wire::{RawSequence, shared_hash};

/// The table has room for one name in this many bytes of the store. An element of one byte takes as many, and a removal or
/// a stamp more.
const BYTES_PER_NAME: usize = 10;
/// Even a malformed entry has at most one name in this many bytes: an empty element that was taken over has two in nine.
const BYTES_PER_NAME_MIN: usize = 4;
/// The number of random positions at which [`Names::any_position`] looks.
const TRIES: u32 = 64;

/// Identifies a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ListId {
    hash: u32,
    version: u64,
}

impl ListId {
    /// Returns the list of the entries that name a write to the key with this hash.
    pub const fn of_write(key_hash: NodeId, write: Stamp) -> Self {
        Self { hash: (name_hash(key_hash, write.log()).as_u64() >> 32) as u32, version: write.version }
    }

    /// Returns the list for the hash of a mention.
    pub const fn of_mention(hash: u64) -> Self {
        Self { hash: (hash >> 32) as u32, version: hash & u32::MAX as u64 }
    }
}

/// Decides which searches find a name. Each list has a separate chain on the first two shelves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shelf {
    Usual,
    /// Searches find the name until all [doomed](super::hidden) entries are hidden.
    Doomed,
    /// The name is in no list: its entry is held back, or it is free.
    None,
}

/// One stamp or mention in one entry.
#[derive(Clone, Copy, Debug)]
struct Name {
    /// The upper half of the hash of the key and the log, which is all that an index uses.
    hash: u32,
    version: RawSequence,
    is_first: bool,
    shelf: Shelf,
    slot: EntrySlot,
    /// The neighbours in the list. The first name follows the last.
    previous: u32,
    next: u32,
    /// The next name of the same entry or of the free list, plus one, or 0 for none.
    link: u32,
}

impl Name {
    fn list(&self) -> ListId {
        ListId { hash: self.hash, version: self.version.get() }
    }

    fn is_in(&self, list: ListId, shelf: Shelf) -> bool {
        self.list() == list && self.shelf == shelf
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
    firsts: Index,
    /// The link to the first name of each entry. With it, the names can be removed even if a memory error has changed the entry.
    of_entry: Box<[u32]>,
    free: u32,
    len: usize,
    /// The length up to which there is room for the names of one more entry.
    len_max: usize,
    /// Whether searches look at [`Shelf::Doomed`].
    pub shows_doomed: bool,
}

const fn len_max(limits: &Limits) -> usize {
    arena_capacity(limits) / BYTES_PER_NAME
}

const fn capacity(limits: &Limits) -> usize {
    len_max(limits) + Store::entry_len_max(limits) / BYTES_PER_NAME_MIN
}

/// Returns the hash under which the names of a log's writes to a key are indexed.
const fn name_hash(key_hash: NodeId, log: LogId) -> NodeId {
    writer_hash(key_hash, NodeId::from_u64(log.owner.as_u64() ^ log.generation as u64))
}

impl Names {
    pub fn new(limits: &Limits) -> Self {
        let (capacity, of_entry) = (capacity(limits), boxed_slice(Store::entry_slots(limits), 0));
        let (all, firsts) = (Vec::with_capacity(capacity), Index::dense(capacity));
        Self { all, firsts, of_entry, free: 0, len: 0, len_max: len_max(limits), shows_doomed: false }
    }

    pub const fn memory_bytes(limits: &Limits) -> usize {
        capacity(limits) * size_of::<Name>()
            + Index::dense_memory_bytes(capacity(limits))
            + Store::entry_slots(limits) * size_of::<u32>()
    }

    /// Makes the system provide the memory of the empty index now.
    pub fn fault_in(&mut self) {
        self.firsts.fault_in();
    }

    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether there is room for the names of one more entry. Only malformed entries fill the table before the store.
    pub const fn has_room(&self) -> bool {
        self.len <= self.len_max
    }

    /// Adds the entry in `slot` to the end of a list, unless it is there already. The caller has checked the room.
    pub fn insert(&mut self, list: ListId, slot: EntrySlot) {
        let first = self.first_of(list, Shelf::Usual);
        if first.is_some_and(|first| self.all[self.all[first as usize].previous as usize].slot == slot) {
            return;
        }
        let at = self.free.checked_sub(1).unwrap_or(self.all.len() as u32);
        let new = Name {
            hash: list.hash,
            version: RawSequence::new(list.version),
            is_first: false,
            shelf: Shelf::Usual,
            slot,
            previous: at,
            next: at,
            link: core::mem::replace(&mut self.of_entry[slot.index()], at + 1),
        };
        match self.all.get_mut(at as usize) {
            Some(unused) => self.free = core::mem::replace(unused, new).link,
            None => self.all.push(new),
        }
        self.append(at, first);
        self.len += 1;
    }

    /// Removes all names of an entry.
    pub fn remove(&mut self, slot: EntrySlot) {
        let mut link = core::mem::take(&mut self.of_entry[slot.index()]);
        while let Some(at) = link.checked_sub(1) {
            self.take_off_shelf(at);
            let free = core::mem::replace(&mut self.free, link);
            link = core::mem::replace(&mut self.all[at as usize].link, free);
            self.len -= 1;
        }
    }

    /// Moves all names of an entry to a shelf.
    pub fn shelve(&mut self, slot: EntrySlot, shelf: Shelf) {
        let mut link = self.of_entry[slot.index()];
        while let Some(at) = link.checked_sub(1) {
            self.take_off_shelf(at);
            let name = self.all[at as usize];
            if shelf != Shelf::None {
                let first = self.first_of(name.list(), shelf);
                self.all[at as usize].shelf = shelf;
                self.append(at, first);
            }
            link = name.link;
        }
    }

    /// Puts a name at the end of the chain that begins with `first`, or begins a chain with it.
    fn append(&mut self, at: u32, first: Option<u32>) {
        let (previous, next) = first.map_or((at, at), |first| (self.all[first as usize].previous, first));
        self.all[previous as usize].next = at;
        self.all[next as usize].previous = at;
        let name = &mut self.all[at as usize];
        (name.previous, name.next, name.is_first) = (previous, next, first.is_none());
        if name.is_first {
            self.firsts.insert(name.hash(), at);
        }
    }

    fn take_off_shelf(&mut self, at: u32) {
        if core::mem::replace(&mut self.all[at as usize].shelf, Shelf::None) == Shelf::None {
            return;
        }
        let old = self.all[at as usize];
        self.all[old.previous as usize].next = old.next;
        self.all[old.next as usize].previous = old.previous;
        if old.next == at {
            self.firsts.remove_slot(old.hash(), at, |other| self.all[other as usize].hash());
        } else if old.is_first {
            self.all[old.next as usize].is_first = true;
            self.firsts.replace_slot(old.hash(), at, old.next);
        }
    }

    fn first_of(&self, list: ListId, shelf: Shelf) -> Option<u32> {
        let hash = NodeId::from_u64(u64::from(list.hash) << 32);
        self.firsts.find(hash, |first| self.all[first as usize].is_in(list, shelf))
    }

    fn has_at(&self, list: ListId, shelf: Shelf, position: u32) -> bool {
        self.all.get(position as usize).is_some_and(|name| name.is_in(list, shelf))
    }

    /// Returns the entries of a list, each with its *position*, which stays the same while others come and go. Begins at
    /// `from`, or with the first entry if the list has no such position. The doomed entries come last.
    pub fn list_from(&self, list: ListId, from: Option<u32>) -> impl Iterator<Item = (u32, EntrySlot)> {
        let resumed = |shelf| from.filter(|from| self.has_at(list, shelf, *from));
        let (usual, doomed) = match resumed(Shelf::Doomed) {
            None => (resumed(Shelf::Usual).or_else(|| self.first_of(list, Shelf::Usual)), None),
            doomed => (None, doomed),
        };
        let doomed = if self.shows_doomed { doomed.or_else(|| self.first_of(list, Shelf::Doomed)) } else { None };
        self.rest_from(usual).chain(self.rest_from(doomed))
    }

    fn rest_from(&self, from: Option<u32>) -> impl Iterator<Item = (u32, EntrySlot)> {
        let next = |at: &u32| Some(self.all[*at as usize].next).filter(|next| !self.all[*next as usize].is_first);
        core::iter::successors(from, next).map(|at| (at, self.all[at as usize].slot))
    }

    /// Tries to draw a position of a list. The larger the list's share of the table, the likelier is a result.
    pub fn any_position(&self, list: ListId, seed: u32) -> Option<u32> {
        let mut drawn = (0..TRIES).filter_map(|nth| scatter(seed.wrapping_add(nth)).checked_rem(self.all.len() as u32));
        drawn.find(|at| self.has_at(list, Shelf::Usual, *at))
    }

    /// Returns each named version of a log with the entries that name it, and in rare cases others. A version may occur twice.
    fn lists(&self, key_hash: NodeId, log: LogId) -> impl Iterator<Item = (u64, impl Iterator<Item = EntrySlot>)> {
        let hash = name_hash(key_hash, log);
        self.firsts.alike(hash, u32::BITS).filter_map(move |at| {
            let (first, slots) = (&self.all[at as usize], self.rest_from(Some(at)).map(|(_, slot)| slot));
            let is_shown = first.shelf == Shelf::Usual || self.shows_doomed;
            (u64::from(first.hash) == hash.as_u64() >> 32 && is_shown).then(|| (first.version.get(), slots))
        })
    }
}

impl Store {
    /// Returns each version of a log that entries of a shared key may name, with the slots of these entries.
    pub fn namers<'a>(
        &'a self,
        key: &'a [u8],
        log: LogId,
    ) -> impl Iterator<Item = (u64, impl Iterator<Item = EntrySlot>)> {
        let is_of_key = move |slot: &EntrySlot| {
            self.touch(1);
            self.key(*slot) == key && !self.is_in_hidden_log(*slot)
        };
        let lists = (!self.names.is_empty()).then(|| self.names.lists(shared_hash(key), log));
        lists.into_iter().flatten().map(move |(version, slots)| (version, slots.filter(is_of_key)))
    }

    /// Returns the slots of the entries that supersede a write to a shared key. A few may be held back.
    pub fn superseders<'a>(&'a self, key: &'a [u8], write: Stamp) -> impl Iterator<Item = EntrySlot> + 'a {
        let lists = self.namers(key, write.log()).filter(move |(version, _)| *version >= write.version);
        let supersedes =
            move |slot: &EntrySlot| Contribution::read(self.value(*slot)).is_some_and(|it| it.supersedes(&write));
        lists.flat_map(|(_, slots)| slots).filter(supersedes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn they_match_a_list_in_the_order_of_arrival() {
        let (mut rng, mut names) = (Rng::from_seed(1), Names::new(&Limits::default()));
        let (key, mut model) = (shared_hash(b"key"), Vec::<(Stamp, EntrySlot, Shelf)>::new());
        let mut longest = 0;
        for _ in 0..5_000 {
            let mut draw = || {
                let (owner, life) = (NodeId::from_u64(rng.below(3).into()), 8 * rng.below(2));
                Stamp { owner, life, version: u64::from(rng.below(3)) << 40 | 1 }
            };
            let (write, others) = (draw(), [draw(), draw(), draw(), draw()]);
            let slot = EntrySlot::new(rng.below(12));
            let mut its_own: Vec<_> = model.iter().copied().filter(|name| name.1 == slot).collect();
            model.retain(|name| name.1 != slot);
            if its_own.is_empty() {
                for write in others {
                    names.insert(ListId::of_write(key, write), slot);
                    if !its_own.contains(&(write, slot, Shelf::Usual)) {
                        its_own.push((write, slot, Shelf::Usual));
                    }
                }
            } else if let Some(&shelf) = [Shelf::Usual, Shelf::Doomed, Shelf::None].get(rng.below(4) as usize) {
                names.shelve(slot, shelf);
                its_own.iter_mut().for_each(|name| name.2 = shelf);
            } else {
                names.remove(slot);
                its_own.clear();
            }
            model.extend(its_own);
            longest = longest.max(model.len());
            names.shows_doomed = rng.below(2) == 0;

            let on = |shelf| model.iter().filter(move |name| (name.0, name.2) == (write, shelf)).map(|name| name.1);
            let mut expected: Vec<_> = on(Shelf::Usual).collect();
            if names.shows_doomed {
                expected.extend(on(Shelf::Doomed));
            }
            let (list, from) = (ListId::of_write(key, write), rng.below(50));
            let whole: Vec<_> = names.list_from(list, None).collect();
            assert!(whole.iter().map(|(_, slot)| slot).eq(&expected));
            if let Some(skipped) = whole.iter().position(|(at, _)| *at == from) {
                assert_eq!(names.list_from(list, Some(from)).collect::<Vec<_>>(), whole[skipped..]);
            }
            let lists = names.lists(key, write.log()).filter(|(version, _)| *version == write.version);
            let mut found: Vec<_> = lists.flat_map(|(_, slots)| slots).collect();
            found.sort_unstable();
            expected.sort_unstable();
            assert_eq!((found, names.len), (expected, model.len()));
        }
        assert_eq!(names.all.len(), longest, "free names are used again");
    }
}
