//! Stores the keys and values of all members. `logs` and `dormant` manage the logs, `order` links the entries of a log, `siblings`,
//! `overwritten`, `aside`, `names`, `mentions` and `times` find those of a shared key, `sums` maintains the [fingerprint](crate::state), `tracking`
//! records changes for snapshots, and `changed` for views. `cursors`, `key_walk`, `hidden` and `unset_marks` serve the
//! [jobs](crate::state::jobs). `room` counts the entries. `queries`, `pages` and `writers` only interpret the entries.
//!
//! A key that only its owner writes has one entry: the write of the latest generation, and within a generation the one
//! with the highest version. Its successor may be `waiting` beside it, and `omitted` keeps it until that arrives. A
//! shared key has one entry for each contribution.
//!
//! The fingerprint includes an entry once it has [settled](crate::state). The age of the entry decides, not the time of
//! its arrival, so all nodes change their fingerprints at nearly the same time, and healthy nodes agree while others
//! write. For the same reason, a superseded entry stays in the fingerprint as a [ghost](EntryStage::Superseded) until
//! its successor has settled.

mod aside;
mod born;
mod changed;
mod cursors;
mod dormant;
mod entry;
mod hidden;
mod key_walk;
mod log;
mod logs;
#[cfg(feature = "sim")]
mod memory_errors;
mod mentions;
mod names;
mod omitted;
mod order;
mod overwritten;
mod pages;
mod queries;
mod room;
mod siblings;
mod sizes;
mod sums;
#[cfg(test)]
mod tests;
mod times;
mod tracking;
mod unset_marks;
mod waiting;
mod writers;

pub use super::encoding::Stamp;
pub(crate) use super::encoding::{LogId, LogKind};
pub(crate) use born::Born;
pub(crate) use changed::KeyChanges;
pub(crate) use cursors::{Budget, LogCursor, Stop, Tour, sample_logs};
pub(crate) use entry::{Entry, EntryStage, SENDS_DONE};
pub(crate) use key_walk::KeyWalk;
pub(crate) use log::Log;
#[cfg(feature = "sim")]
pub use memory_errors::PROTECTED_BITS;
pub(crate) use mentions::Mention;
pub(crate) use omitted::{AHEAD, MAYBE_REMOVED, OMITTED};
pub(crate) use pages::{ENTRIES_MAX, PageExtent, STATE_PAGE_HEAD};
pub(crate) use room::{Full, Used};
pub(crate) use siblings::{Aside, FEW, Rules, Shape};
pub(crate) use sums::SumCheck;
pub(crate) use times::Time;
pub(crate) use tracking::CopiedLog;
pub(crate) use writers::HEADER_KEY;

use crate::bounded::{Arena, EntrySlot, Forest, Index, LogSlot, SlotSet, Tree, boxed_slice};
use crate::config::Limits;
use crate::types::{NodeId, Span};
use crate::wire::{Draft, STATE_BUCKETS, TTL_LEN, key_hash};
use hidden::Hidden;
use names::Names;
use siblings::{Sibling, writer_hash};
use sizes::{arena_capacity, entries_max, entry_slots};

/// For each byte written, the compaction of the [`Arena`] scans at most about this many stored bytes.
const PACE: usize = 64;

/// All entries and logs by slot, and the bytes of the keys and values. The lists get their full capacity at the start,
/// but their memory is not touched before it is needed.
#[derive(Debug)]
struct Records {
    entries: Vec<Entry>,
    /// The place of each entry among those of its shared key.
    siblings: Vec<Sibling>,
    logs: Vec<Log>,
    arena: Arena<PACE>,
}

impl Records {
    /// Returns the time to live of an entry in milliseconds (0 for none), its key, and its value.
    #[inline]
    fn content(&self, slot: EntrySlot) -> (u32, &[u8], &[u8]) {
        let entry = &self.entries[slot.index()];
        debug_assert!(entry.is_held(), "a superseded entry has no key and no value");
        let text = self.arena.get(entry.text_offset);
        let (ttl_ms, text) = match text.split_first_chunk::<TTL_LEN>() {
            Some((ttl_ms, text)) if entry.has_ttl() => (u32::from_le_bytes(*ttl_ms), text),
            Some(_) | None => (0, text),
        };
        let (key, value) = text.split_at(usize::from(entry.key_len).min(text.len()));
        (ttl_ms, key, value)
    }

    fn owner(&self, log: LogSlot) -> NodeId {
        self.logs[log.index()].owner
    }

    /// Returns the hash by which [`Store::key_index`] finds an entry.
    fn entry_hash(&self, slot: EntrySlot) -> NodeId {
        let (owner, sibling) = (self.owner(self.entries[slot.index()].log()), &self.siblings[slot.index()]);
        if sibling.shape.is_some() {
            writer_hash(sibling.key_hash(), owner)
        } else {
            key_hash(owner, self.content(slot).1)
        }
    }
}

/// The store of all entries that this node holds.
#[derive(Debug)]
pub struct Store {
    /// The state fingerprint: the sum of `bucket_sums`.
    root: u64,
    /// The part of the state fingerprint that comes from each [bucket](crate::state).
    bucket_sums: Box<[u64]>,
    log_count: u32,
    /// The number of entries held, without superseded ones.
    held_count: u32,
    /// The number of entries that [`Store::key_count`] leaves out: all but one entry of each shared key, and the
    /// entries with the metadata of logs and checkpoints.
    extra_count: u32,
    /// The number of entries that belong to shared keys.
    shared_count: u32,
    /// The number of entries that outlive their owners.
    durable_count: u32,
    /// The log of the latest checkpoint until it is installed, and the room that it takes.
    arriving: Option<(LogSlot, Used)>,
    /// The room that a [write in steps](crate::state::keys::write_all) still needs. No other entry may take it.
    pub reserved: Used,
    /// This node's id, between two such steps. The room of its attributes that go meanwhile is reserved too.
    pub reserved_by: Option<NodeId>,
    /// The time of the earliest write that the store has ever held.
    oldest: Option<Born>,
    records: Records,
    /// The slots of the entries that are held, of the ghosts, and of the entries that may be forgotten when room is
    /// short: tombstones, and unsets of values.
    held: SlotSet<EntrySlot>,
    ghosts: SlotSet<EntrySlot>,
    pub removals: SlotSet<EntrySlot>,
    /// Finds the slots of entries by the hash of owner and key.
    key_index: Index<EntrySlot>,
    /// Finds the first entry of each list of [`siblings`] by the hash of the key.
    first_siblings: Index<EntrySlot>,
    names: Names,
    times: Forest<EntrySlot>,
    /// A sample of all entries in the order of log and version: see [`order`].
    signposts: Tree,
    /// The entry that was linked into its log last: its slot plus one, or 0 if it is gone.
    last_linked: u32,
    /// The slots of all logs: as a set, in the order of their ids, and for writer logs in the order of their writers.
    used_logs: SlotSet<LogSlot>,
    logs_by_id: Tree<LogSlot>,
    logs_by_writer: Tree<LogSlot>,
    /// For each slot of a log: the number under which it was [archived](Store::archive), or 0.
    archived_as: Vec<u64>,
    hidden: Hidden,
    waiting: waiting::Waiting,
    dormant: SlotSet<LogSlot>,
    /// The first entry of each list that [is marked as unset](unset_marks).
    unset: SlotSet<EntrySlot>,
    /// Finds the slots of logs by the id of their owner.
    owner_index: Index<LogSlot>,
    /// The head of the free list of entry slots: a slot plus one, or 0 if the list is empty.
    free_entry: u32,
    /// The head of the free list of log slots, in the same form.
    free_log: u32,
    /// The number of entries that have not [settled](crate::state) yet.
    settling_count: u32,
    /// The maximum number of entries, without superseded ones.
    entries_max: u32,
    /// The number of logs in each [bucket](crate::state), without the [`dormant`] ones.
    bucket_logs: Box<[u32]>,
    /// The changes that snapshots need to know. `None` if the node keeps no snapshots.
    pub tracker: Option<Box<tracking::Tracker>>,
    /// The slots whose entries have changed. `None` unless a copy outside of the node follows the store.
    pub changed: Option<Box<SlotSet<EntrySlot>>>,
    /// The changes of the shared key that is being read in steps, if any.
    pub read: Option<Box<KeyChanges>>,
    /// Counts the slots that are added to `changed` one by one.
    pub mark_count: u64,
    /// The log for which [`Store::plain_sum`] was called last, and its present sum.
    summed: Option<(LogSlot, u64)>,
    /// The log whose sums a [`SumCheck`] is computing, until they change.
    checked: Option<LogSlot>,
    /// The number of entries and logs that were visited or changed. Simulations check by it that no call does too much.
    #[cfg(feature = "sim")]
    touched: core::sync::atomic::AtomicU64,
}

impl Store {
    /// Creates an empty store.
    #[must_use]
    pub fn new(limits: &Limits) -> Self {
        let (slots, logs) = (entry_slots(limits), Self::log_slots(limits));
        assert!(logs < 1 << 24, "an entry has 24 bits for the slot of its log");
        let mut store = Self {
            records: Records {
                entries: Vec::with_capacity(slots),
                siblings: Vec::with_capacity(slots),
                logs: Vec::with_capacity(logs),
                arena: Arena::new(slots, arena_capacity(limits), TTL_LEN + Self::entry_len_max(limits)),
            },
            held: SlotSet::new(slots),
            ghosts: SlotSet::new(slots),
            removals: SlotSet::new(slots),
            unset: SlotSet::new(slots),
            key_index: Index::dense(slots),
            first_siblings: Index::dense(slots),
            names: Names::new(limits),
            times: Forest::new(slots),
            signposts: Tree::new(order::signposts_for(slots)),
            used_logs: SlotSet::new(logs),
            dormant: SlotSet::new(logs),
            logs_by_id: Tree::new(logs),
            logs_by_writer: Tree::new(logs),
            archived_as: Vec::with_capacity(logs),
            waiting: waiting::Waiting::new(slots),
            hidden: Hidden::new(slots, logs),
            owner_index: Index::dense(logs),
            last_linked: 0,
            free_entry: 0,
            free_log: 0,
            held_count: 0,
            extra_count: 0,
            shared_count: 0,
            durable_count: 0,
            arriving: None,
            reserved: Used::default(),
            reserved_by: None,
            oldest: None,
            settling_count: 0,
            entries_max: entries_max(limits) as u32,
            log_count: 0,
            bucket_sums: boxed_slice(STATE_BUCKETS, 0),
            bucket_logs: boxed_slice(STATE_BUCKETS, 0),
            root: 0,
            tracker: None,
            changed: None,
            read: None,
            mark_count: 0,
            summed: None,
            checked: None,
            #[cfg(feature = "sim")]
            touched: 0.into(),
        };
        // In a large hash table, each of the first entries would take a page fault, and one datagram has dozens.
        let default = Limits::default();
        if limits.state_keys > default.state_keys || limits.state_bytes > default.state_bytes {
            store.key_index.fault_in();
            store.first_siblings.fault_in();
            store.owner_index.fault_in();
            store.names.fault_in();
        }
        store
    }

    /// Returns the number of bytes that [`Store::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(limits: &Limits) -> usize {
        let (slots, logs) = (entry_slots(limits), Self::log_slots(limits));
        slots * (size_of::<Entry>() + size_of::<Sibling>())
            + logs * (size_of::<Log>() + size_of::<u64>())
            + Arena::<PACE>::memory_bytes(slots, arena_capacity(limits), TTL_LEN + Self::entry_len_max(limits))
            + 5 * SlotSet::memory_bytes(slots)
            + 2 * Index::dense_memory_bytes(slots)
            + Names::memory_bytes(limits)
            + Forest::memory_bytes(slots)
            + Tree::memory_bytes(order::signposts_for(slots))
            + 2 * SlotSet::memory_bytes(logs)
            + 2 * Tree::memory_bytes(logs)
            + Hidden::memory_bytes(slots, logs)
            + Index::dense_memory_bytes(logs)
            + STATE_BUCKETS * (size_of::<u64>() + size_of::<u32>())
    }

    /// Counts entries or logs that were visited or changed.
    #[inline]
    #[cfg_attr(not(feature = "sim"), allow(clippy::unused_self, clippy::missing_const_for_fn, unused_variables))]
    pub fn touch(&self, count: u64) {
        #[cfg(feature = "sim")]
        self.touched.store(self.touched() + count, core::sync::atomic::Ordering::Relaxed);
    }

    /// Returns the sum of all that [`Store::touch`] has counted.
    #[cfg(feature = "sim")]
    pub fn touched(&self) -> u64 {
        self.touched.load(core::sync::atomic::Ordering::Relaxed)
    }

    /// Returns the time of the earliest write that the store has ever held.
    pub const fn oldest(&self) -> Option<Born> {
        self.oldest
    }

    /// Corrects the time of a write.
    pub fn set_born(&mut self, slot: EntrySlot, born: Born) {
        self.get_mut(slot).born = born;
        self.oldest = Some(self.oldest.map_or(born, |oldest| oldest.min(born)));
    }

    /// Returns the slots of all entries that are held. Only a restore and the repair of a memory error may do so much
    /// in one call.
    pub fn held_slots(&self) -> impl Iterator<Item = EntrySlot> + '_ {
        core::iter::successors(self.first_held_from(EntrySlot::FIRST), |slot| self.first_held_from(slot.next()))
    }

    /// Returns the entry at a slot, if the slot has ever been used.
    #[must_use]
    pub fn try_get(&self, slot: EntrySlot) -> Option<&Entry> {
        self.records.entries.get(slot.index())
    }

    /// Returns the entry at a slot. Panics if the slot was never used.
    #[must_use]
    pub fn get(&self, slot: EntrySlot) -> &Entry {
        &self.records.entries[slot.index()]
    }

    /// Returns a mutable reference to the entry at a slot.
    pub fn get_mut(&mut self, slot: EntrySlot) -> &mut Entry {
        &mut self.records.entries[slot.index()]
    }

    /// Returns the first slot at or after `slot` that holds a key.
    #[must_use]
    pub fn first_held_from(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.held.first_from(slot)
    }

    /// Returns the first ghost at or after a slot, or else the lowest one.
    #[must_use]
    pub fn next_ghost(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.ghosts.first_around(slot)
    }

    /// Returns the key and the value of an entry that is held.
    #[must_use]
    pub fn key_value(&self, slot: EntrySlot) -> (&[u8], &[u8]) {
        let (_, key, value) = self.records.content(slot);
        (key, value)
    }

    /// Returns the key of an entry that is held.
    #[must_use]
    pub fn key(&self, slot: EntrySlot) -> &[u8] {
        self.key_value(slot).0
    }

    /// Returns the value of an entry that is held. It is empty if the entry is a tombstone.
    #[must_use]
    pub fn value(&self, slot: EntrySlot) -> &[u8] {
        self.key_value(slot).1
    }

    /// Returns the number of bytes that an entry takes in the arena: its key, its value, and its time to live if it has
    /// one.
    #[must_use]
    pub fn stored_len(&self, slot: EntrySlot) -> usize {
        debug_assert!(self.get(slot).is_held());
        self.records.arena.len_at(self.get(slot).text_offset)
    }

    /// Returns the time to live of an entry that is held, counted from its write. Returns `None` if it does not expire.
    #[must_use]
    pub fn ttl(&self, slot: EntrySlot) -> Option<Span> {
        let has_ttl = self.records.entries[slot.index()].has_ttl();
        has_ttl.then(|| Span::millis(u64::from(self.records.content(slot).0)))
    }

    /// Returns an entry that is held, in the form in which entries are sent.
    #[must_use]
    pub fn draft(&self, slot: EntrySlot) -> Draft<'_> {
        let entry = &self.records.entries[slot.index()];
        let (ttl_ms, key, value) = self.records.content(slot);
        Draft { version: entry.version(), check: entry.check, nature: entry.nature(), ttl_ms, key, value }
    }

    /// Returns the slot of a key that only its owner writes, whichever generation wrote it.
    #[must_use]
    pub fn find(&self, owner: NodeId, key: &[u8]) -> Option<EntrySlot> {
        self.find_where(owner, key, |log| !self.is_hidden(log))
    }

    fn find_where(&self, owner: NodeId, key: &[u8], is_wanted: impl Fn(LogSlot) -> bool) -> Option<EntrySlot> {
        self.touch(1);
        self.key_index.find(key_hash(owner, key), |slot| {
            let entry = &self.records.entries[slot.index()];
            !entry.is_shared()
                && self.records.owner(entry.log()) == owner
                && self.key(slot) == key
                && is_wanted(entry.log())
                && !self.is_waiting(slot)
        })
    }

    /// Stores an entry that replaces no other one, and returns its slot.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn insert(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        self.check_room(draft.text_len())?;
        debug_assert!(
            draft.nature.shared
                || self.find(self.records.owner(log), draft.key).is_none_or(|it| self.must_wait(log, draft, it)),
            "a key that only its owner writes has one visible entry"
        );
        let slot = self.store(log, draft, born, None);
        let (shared, extra) = self.counts_of(slot, |other| other != slot);
        (self.shared_count, self.extra_count) = (self.shared_count + shared, self.extra_count + extra);
        self.key_index.insert(self.records.entry_hash(slot), slot);
        if draft.key == HEADER_KEY {
            self.note_header(log);
        }
        Ok(slot)
    }

    /// Replaces an entry by a later write to the same key, and returns the slot of the new entry. If the old entry has
    /// settled, it stays in its slot as a [ghost](EntryStage::Superseded). If no slot is free, a ghost is evicted.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn replace(&mut self, slot: EntrySlot, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        let hash = self.records.entry_hash(slot);
        self.check_room_replacing(1, self.stored_len(slot), draft.text_len())?;
        let (_, text) = self.retire(slot);
        let by = self.store(log, draft, born, Some(text));
        debug_assert_eq!(self.records.entry_hash(by), hash, "both entries have the same key");
        self.key_index.replace_slot(hash, slot, by);
        Ok(by)
    }

    /// Stores an entry for which there is room. The caller must update the index of keys. `old_text` is the offset of a
    /// key and a value that are no longer needed. They are overwritten if the new ones have the same length, and
    /// removed otherwise.
    fn store(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born, old_text: Option<u32>) -> EntrySlot {
        self.wake_log(log);
        let slot = self.take_slot();
        let Records { entries, arena, .. } = &mut self.records;
        let ttl = draft.ttl_ms.to_le_bytes();
        let ttl = if draft.ttl_ms > 0 { &ttl[..] } else { &[] };
        let text = [ttl, draft.key, draft.value];
        let overwritten = old_text.filter(|offset| arena.overwrite(*offset, slot.number(), &text));
        let offset = overwritten.unwrap_or_else(|| {
            old_text.into_iter().for_each(|offset| arena.remove(offset));
            let moved = |owner: u32, to: u32| entries[owner as usize].text_offset = to;
            arena.insert(slot.number(), &text, moved).expect("there is room for it")
        });
        entries[slot.index()] = Entry::new(log, offset, draft, born);
        self.set_born(slot, born);
        self.link(slot);
        if draft.nature.shared {
            self.index_contribution(slot, draft, draft.key_hash(self.records.owner(log)));
        }
        if draft.nature.removed {
            self.removals.insert(slot);
        }
        self.held.insert(slot);
        self.count_arriving(slot, usize::saturating_add);
        self.durable_count += u32::from(draft.nature.durable);
        self.track_stored(slot);
        self.note_stored(slot);
        self.held_count += 1;
        self.settling_count += 1;
        debug_assert!(
            self.held_count <= self.entries_max && self.settling_count <= self.held_count,
            "the caller has checked the room"
        );
        slot
    }

    /// Returns a free slot for an entry. If there is none, frees the slot of a superseded entry early.
    fn take_slot(&mut self) -> EntrySlot {
        match self.free_entry {
            0 if self.records.entries.len() < self.records.entries.capacity() => {
                self.records.entries.push(Entry::NONE);
                self.records.siblings.push(Sibling::default());
                EntrySlot::new(self.records.entries.len() as u32 - 1)
            }
            0 => {
                // No slot is free. There are more slots than entries, so some slot keeps only the hash of a replaced
                // entry.
                let ghost = self.ghosts.pop().expect("there are more slots than entries that may be held");
                self.release_ghost(ghost);
                self.take_slot()
            }
            free => {
                let entry = &self.records.entries[free as usize - 1];
                debug_assert_eq!(entry.stage(), EntryStage::Free);
                self.free_entry = entry.next;
                EntrySlot::new(free - 1)
            }
        }
    }

    /// Makes the slot of an entry free for another one.
    fn free_slot(&mut self, slot: EntrySlot) {
        self.records.entries[slot.index()] = Entry::free(self.free_entry);
        self.free_entry = slot.number() + 1;
    }

    /// Removes the key and the value of an entry. A settled entry stays in its slot as a
    /// [ghost](EntryStage::Superseded). Returns whether it does.
    pub fn supersede(&mut self, slot: EntrySlot) -> bool {
        let (shared, extra) = self.counts_of(slot, |other| other != slot);
        self.shared_count = self.shared_count.saturating_sub(shared);
        self.extra_count = self.extra_count.saturating_sub(extra);
        if !self.get(slot).is_shared() && self.key(slot) == HEADER_KEY {
            self.logs_by_writer.remove(self.get(slot).log());
        }
        let records = &self.records;
        self.key_index.remove_slot(records.entry_hash(slot), slot, |other| records.entry_hash(other));
        let (is_ghost, text) = self.retire(slot);
        self.records.arena.remove(text);
        is_ghost
    }

    /// Unlinks an entry that is removed or replaced. The caller must update the key index and free the bytes in the
    /// arena. Returns whether a [ghost](EntryStage::Superseded) stays in the slot, and the offset of these bytes.
    fn retire(&mut self, slot: EntrySlot) -> (bool, u32) {
        debug_assert!(self.get(slot).is_held(), "an entry is superseded or removed only once");
        self.release_targets(slot);
        self.track_removed(slot);
        self.note_removed(slot);
        self.take_out(slot);
        let entry = &mut self.records.entries[slot.index()];
        let (stage, log, text) = (entry.stage(), entry.log(), entry.text_offset);
        let is_ghost = stage == EntryStage::Settled;
        if is_ghost {
            entry.set_stage(EntryStage::Superseded);
            self.records.logs[log.index()].ghosts += 1;
            self.ghosts.insert(slot);
        } else {
            self.free_slot(slot);
        }
        (is_ghost, text)
    }

    /// Takes an entry out of its log, the lists of its shared key, and all sets and counts of held entries.
    fn take_out(&mut self, slot: EntrySlot) {
        let entry = *self.get(slot);
        self.touch(1);
        self.end_waiting(slot);
        self.unlink(slot);
        self.unindex_contribution(slot);
        self.count_arriving(slot, usize::saturating_sub);
        for set in [&mut self.held, &mut self.removals, &mut self.hidden.doomed_entries] {
            set.remove(slot);
        }
        self.checked.take_if(|log| *log == entry.log());
        self.held_count -= 1;
        self.durable_count = self.durable_count.saturating_sub((!entry.is_ephemeral()).into());
        self.settling_count -= u32::from(entry.stage() == EntryStage::Settling);
        debug_assert!(self.settling_count <= self.held_count);
    }

    /// Removes an entry, and its hash from the state fingerprint at once.
    pub fn remove(&mut self, slot: EntrySlot) {
        if self.reserved_by.is_some_and(|me| self.stamp_of(slot).owner == me) {
            self.reserved =
                Used { entries: self.reserved.entries + 1, bytes: self.reserved.bytes + self.stored_len(slot) };
        }
        if self.supersede(slot) {
            self.release_ghost(slot);
        }
    }

    /// Removes an entry that a memory error has damaged. Neither its key nor its hash can be trusted, so the whole
    /// index is searched for its slot, and the sum of its log is computed anew.
    pub fn remove_corrupt(&mut self, slot: EntrySlot) {
        let records = &self.records;
        debug_assert!(self.get(slot).is_held());
        self.key_index.remove_anywhere(slot, |other| records.entry_hash(other));
        self.take_out(slot);
        let entry = self.records.entries[slot.index()];
        self.records.arena.remove(entry.text_offset);
        let log = entry.log();
        self.free_slot(slot);
        self.track_loss(log);
        self.note_damage();
        self.release_all();
        let mut record = self.records.logs[log.index()];
        let before = record.sum();
        (record.sum, record.ephemeral_sum) = (0, 0);
        let counts = |entry: &&Entry| {
            entry.log() == log && matches!(entry.stage(), EntryStage::Settled | EntryStage::Superseded)
        };
        self.records.entries.iter().filter(counts).for_each(|entry| record.update_sums(entry, u64::wrapping_add));
        self.records.logs[log.index()] = record;
        self.apply_sum_change(log, before);
        let counts = self.held_slots().map(|slot| self.counts_of(slot, |other| other < slot));
        (self.shared_count, self.extra_count) = counts.fold((0, 0), |sums, one| (sums.0 + one.0, sums.1 + one.1));
        self.durable_count = self.held_slots().filter(|slot| !self.get(*slot).is_ephemeral()).count() as u32;
    }
}
