//! Finds the entries of a shared key that *name* a write: they list it as overwritten.
//!
//! If many members overwrite a key at once, all their entries name the same writes. So the names of one write form a list,
//! in the order of their arrival, and an index has the first name of each list. No operation depends on the length of a list.
//!
//! The [mentions](super::mentions) of sets are in the same table.
//!
//! Only writer logs are indexed, and only while there is room. A search looks at each other entry that has stamps.

use super::siblings::writer_hash;
use super::{LogId, Stamp, Store};
use crate::bounded::{EntrySlot, Index, boxed_slice, scatter};
use crate::config::Limits;
use crate::state::encoding::Contribution;
use crate::types::NodeId;
use crate::wire::{RawSequence, shared_hash};

/// The table has room for one name in this many bytes of `limits.state_bytes`. An element of one byte takes as many,
/// and a removal or a stamp more.
const BYTES_PER_NAME: usize = 10;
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

/// One stamp or mention in one entry.
#[derive(Clone, Copy, Debug)]
struct Name {
    /// The upper half of the hash of the key and the log, which is all that an index uses.
    hash: u32,
    version: RawSequence,
    is_first: bool,
    is_used: bool,
    slot: EntrySlot,
    /// The neighbours in the list. The first name follows the last.
    previous: u32,
    next: u32,
    /// The next name of the same entry or of the free list, plus one, or 0 for none.
    link: u32,
}

impl Name {
    fn is_in(&self, list: ListId) -> bool {
        self.hash == list.hash && self.version.get() == list.version && self.is_used
    }

    const fn hash(&self) -> NodeId {
        NodeId::from_u64((self.hash as u64) << 32)
    }
}

/// The names in all indexed entries.
#[derive(Debug)]
pub(super) struct Names {
    /// It gets its full capacity at the start, but its memory is not touched before it is needed.
    all: Vec<Name>,
    firsts: Index,
    /// The link to the first name of each entry. With it, the names can be removed even if a memory error has changed the entry.
    of_entry: Box<[u32]>,
    free: u32,
    len: usize,
    capacity: usize,
}

const fn capacity(limits: &Limits) -> usize {
    limits.state_bytes as usize / BYTES_PER_NAME
}

/// Returns the hash under which the names of a log's writes to a key are indexed.
const fn name_hash(key_hash: NodeId, log: LogId) -> NodeId {
    writer_hash(key_hash, NodeId::from_u64(log.owner.as_u64() ^ log.generation as u64))
}

impl Names {
    pub fn new(limits: &Limits) -> Self {
        let (capacity, of_entry) = (capacity(limits), boxed_slice(Store::entry_slots(limits), 0));
        Self { all: Vec::with_capacity(capacity), firsts: Index::dense(capacity), of_entry, free: 0, len: 0, capacity }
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

    /// Returns the number of further names for which there is room.
    pub const fn room(&self) -> usize {
        self.capacity - self.len
    }

    /// Adds the entry in `slot` to the end of a list. The caller has checked the room.
    pub fn insert(&mut self, list: ListId, slot: EntrySlot) {
        let at = self.free.checked_sub(1).unwrap_or(self.all.len() as u32);
        let mut new = Name {
            hash: list.hash,
            version: RawSequence::new(list.version),
            is_first: false,
            is_used: true,
            slot,
            previous: at,
            next: at,
            link: core::mem::replace(&mut self.of_entry[slot.index()], at + 1),
        };
        if let Some(first) = self.first_of(list) {
            (new.previous, new.next) = (core::mem::replace(&mut self.all[first as usize].previous, at), first);
            self.all[new.previous as usize].next = at;
        } else {
            new.is_first = true;
            self.firsts.insert(new.hash(), at);
        }
        match self.all.get_mut(at as usize) {
            Some(unused) => self.free = core::mem::replace(unused, new).link,
            None => self.all.push(new),
        }
        self.len += 1;
    }

    /// Removes all names of an entry.
    pub fn remove(&mut self, slot: EntrySlot) {
        let mut link = core::mem::take(&mut self.of_entry[slot.index()]);
        while let Some(at) = link.checked_sub(1) {
            let old = self.all[at as usize];
            self.all[old.previous as usize].next = old.next;
            self.all[old.next as usize].previous = old.previous;
            if old.next == at {
                self.firsts.remove_slot(old.hash(), at, |other| self.all[other as usize].hash());
            } else if old.is_first {
                self.all[old.next as usize].is_first = true;
                self.firsts.replace_slot(old.hash(), at, old.next);
            }
            self.all[at as usize].link = core::mem::replace(&mut self.free, link);
            self.all[at as usize].is_used = false;
            self.len -= 1;
            link = old.link;
        }
    }

    fn first_of(&self, list: ListId) -> Option<u32> {
        self.firsts.find(NodeId::from_u64(u64::from(list.hash) << 32), |first| self.all[first as usize].is_in(list))
    }

    fn has_at(&self, list: ListId, position: u32) -> bool {
        self.all.get(position as usize).is_some_and(|name| name.is_in(list))
    }

    /// Returns the entries of a list, each with its *position*, which stays the same while others come and go. Begins at
    /// `from`, or with the first entry if the list has no such position.
    pub fn list_from(&self, list: ListId, from: Option<u32>) -> impl Iterator<Item = (u32, EntrySlot)> {
        self.rest_from(from.filter(|from| self.has_at(list, *from)).or_else(|| self.first_of(list)))
    }

    fn rest_from(&self, from: Option<u32>) -> impl Iterator<Item = (u32, EntrySlot)> {
        let next = |at: &u32| Some(self.all[*at as usize].next).filter(|next| !self.all[*next as usize].is_first);
        core::iter::successors(from, next).map(|at| (at, self.all[at as usize].slot))
    }

    /// Tries to draw a position of a list. The larger the list's share of the table, the likelier is a result.
    pub fn any_position(&self, list: ListId, seed: u32) -> Option<u32> {
        let mut drawn = (0..TRIES).filter_map(|nth| scatter(seed.wrapping_add(nth)).checked_rem(self.all.len() as u32));
        drawn.find(|at| self.has_at(list, *at))
    }

    /// Returns each named version of a log with the entries that name it, and in rare cases others.
    fn lists(&self, key_hash: NodeId, log: LogId) -> impl Iterator<Item = (u64, impl Iterator<Item = EntrySlot>)> {
        let hash = name_hash(key_hash, log);
        self.firsts.alike(hash, u32::BITS).filter_map(move |at| {
            let (first, slots) = (&self.all[at as usize], self.rest_from(Some(at)).map(|(_, slot)| slot));
            (u64::from(first.hash) == hash.as_u64() >> 32).then(|| (first.version.get(), slots))
        })
    }
}

impl Store {
    /// Returns each version of a log that indexed entries of a shared key may name, with the slots of these entries.
    pub fn indexed_namers<'a>(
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

    /// Returns the slots of the indexed entries that supersede a write to a shared key. A few may be held back.
    pub fn indexed_superseders<'a>(&'a self, key: &'a [u8], write: Stamp) -> impl Iterator<Item = EntrySlot> + 'a {
        let lists = self.indexed_namers(key, write.log()).filter(move |(version, _)| *version >= write.version);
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
        let limits = Limits { state_bytes: 40 * BYTES_PER_NAME as u32, ..Limits::default() };
        let (mut rng, mut names, mut model) = (Rng::from_seed(1), Names::new(&limits), Vec::new());
        let key = shared_hash(b"key");
        for _ in 0..5_000 {
            let (owner, slot) = (NodeId::from_u64(rng.below(3).into()), EntrySlot::new(rng.below(12)));
            let write = Stamp { owner, life: 8 * rng.below(2), version: u64::from(rng.below(3)) << 40 | 1 };
            if rng.below(5) > 0 && names.room() > 0 {
                names.insert(ListId::of_write(key, write), slot);
                model.push((write, slot));
            } else {
                names.remove(slot);
                model.retain(|(_, other)| *other != slot);
            }
            let lists = names.lists(key, write.log()).filter(|(version, _)| *version == write.version);
            let expected = model.iter().filter(|(other, _)| *other == write).map(|(_, slot)| *slot);
            assert!(lists.flat_map(|(_, slots)| slots).eq(expected.clone()));
            let (list, from) = (ListId::of_write(key, write), rng.below(50));
            let whole: Vec<_> = names.list_from(list, None).collect();
            let skipped = whole.iter().position(|(at, _)| *at == from).unwrap_or(0);
            assert!(whole.iter().map(|(_, slot)| *slot).eq(expected));
            assert_eq!(names.list_from(list, Some(from)).collect::<Vec<_>>(), whole[skipped..]);
            assert_eq!(names.room(), 40 - model.len());
        }
        assert_eq!(names.all.len(), 40, "it was full, and did not grow");
    }
}
