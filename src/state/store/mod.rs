//! Stores the keys and values of all members. `logs` manages the logs, `order` links the entries of a log, `sums`
//! maintains the [fingerprint](crate::state), `tracking` records changes for snapshots, and `changed` for
//! views. `queries`, `pages` and `writers` only interpret the entries.
//!
//! A key that only its owner writes has one entry: the write of the latest generation, and within a generation the one
//! with the highest version. A shared key has one entry for each contribution.
//!
//! The fingerprint includes an entry once it has [settled](crate::state). The age of the entry decides, not the time of
//! its arrival, so all nodes change their fingerprints at nearly the same time, and healthy nodes agree while others
//! write. For the same reason, a superseded entry stays in the fingerprint as a [ghost](EntryStage::Superseded) until
//! its successor has settled.

mod born;
mod changed;
mod entry;
mod log;
mod log_id;
mod logs;
mod order;
mod pages;
mod queries;
mod stamp;
mod sums;
#[cfg(test)]
mod tests;
mod tracking;
mod writers;

pub(crate) use born::Born;
pub(crate) use entry::{Entry, EntryStage, SENDS_DONE};
pub(crate) use log::Log;
pub(crate) use log_id::{LogId, LogKind};
pub(crate) use pages::{MAYBE_REMOVED, PageExtent, STATE_PAGE_HEAD};
pub use stamp::Stamp;
pub(crate) use tracking::CopiedLog;
pub(crate) use writers::HEADER_KEY;

use crate::bounded::{Arena, EntrySlot, Index, LogSlot, SlotSet, boxed_slice};
use crate::config::Limits;
use crate::types::{NodeId, Span};
use crate::wire::{Draft, KEY_MAX, MAX_MAX_DATAGRAM, STATE_BUCKETS, TTL_LEN, key_hash, shared_hash};

/// For each group of this many entries, there is one more slot for a replaced entry whose hash is still needed.
const ENTRIES_PER_GHOST: usize = 32;
/// For each byte written, the compaction of the [`Arena`] scans at most about this many stored bytes.
const PACE: usize = 64;

/// The number of bits of an entry that its hash protects, not counting the bits of its key and value.
#[cfg(feature = "sim")]
pub const PROTECTED_BITS: usize = 64 + 8 + Entry::PROTECTED_BITS;

/// The reason why the store has no room for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Full {
    /// The maximum number of entries is held.
    Entries,
    /// There are not enough free bytes for the key and the value.
    Bytes,
}

/// All entries and logs by slot, and the bytes of the keys and values. Both lists get their full capacity at the start,
/// but their memory is not touched before it is needed.
#[derive(Debug)]
struct Records {
    entries: Vec<Entry>,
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

    /// Returns the hash by which [`Store::key_index`] will find an entry that is about to be stored.
    fn draft_hash(&self, log: LogSlot, draft: &Draft<'_>) -> NodeId {
        draft.key_hash(self.owner(log))
    }

    /// Returns the hash by which [`Store::key_index`] finds an entry.
    fn entry_hash(&self, slot: EntrySlot) -> NodeId {
        let (entry, (_, key, _)) = (&self.entries[slot.index()], self.content(slot));
        if entry.is_shared() { shared_hash(key) } else { key_hash(self.owner(entry.log()), key) }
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
    records: Records,
    /// Finds the slots of entries by the hash of owner and key. For contributions to shared keys this is the hash of
    /// the key alone.
    key_index: Index<EntrySlot>,
    /// Finds the slots of logs by the id of their owner.
    owner_index: Index<LogSlot>,
    /// The head of the free list of entry slots: a slot plus one, or 0 if the list is empty.
    free_entry: u32,
    /// The head of the free list of log slots, in the same form.
    free_log: u32,
    /// The slot at which the search for a replaced entry begins, if its slot is needed early for a new entry.
    next_ghost: u32,
    /// The number of entries that have not [settled](crate::state) yet.
    settling_count: u32,
    /// The maximum number of entries, without superseded ones.
    entries_max: u32,
    /// The number of logs in each [bucket](crate::state).
    bucket_logs: Box<[u32]>,
    /// The changes that snapshots need to know. `None` if the node keeps no snapshots.
    pub tracker: Option<Box<tracking::Tracker>>,
    /// The slots whose entries have changed. `None` unless a copy outside of the node follows the store.
    pub changed: Option<Box<SlotSet<EntrySlot>>>,
    /// The log for which [`Store::plain_sum`] was called last, and its present sum.
    summed: Option<(LogSlot, u64)>,
}

/// The capacity of the store, as a multiple of the configured limits. A shared key has an entry for each writer, so its
/// writes may exceed the limits by three eighths. Writers do not coordinate, so each side of a partition may use that
/// much. The store has room for the writes of both sides, and for a checkpoint.
const CAPACITY_FACTOR: usize = 3;

/// Returns the maximum number of entries, without superseded ones.
const fn entries_max(limits: &Limits) -> usize {
    CAPACITY_FACTOR * limits.state_keys as usize
}

/// Returns the number of slots for entries, including superseded ones.
const fn entry_slots(limits: &Limits) -> usize {
    entries_max(limits) + entries_max(limits) / ENTRIES_PER_GHOST + 1
}

/// Returns the maximum number of bytes that all keys and values may have together.
const fn bytes_max(limits: &Limits) -> usize {
    CAPACITY_FACTOR * limits.state_bytes as usize
}

/// Other members may be configured to write longer entries than this node. The store accepts such an entry only if its
/// length is at most the size of the store divided by this number.
const LONG_ENTRY_PART: usize = 96;

/// Returns the capacity of the [`Arena`] for keys and values, in bytes. The arena adds spare room for five entries of
/// maximum length. If that length is above this node's own limit, the capacity is reduced by the extra spare room, so
/// that the allocation does not grow.
const fn arena_capacity(limits: &Limits) -> usize {
    bytes_max(limits) - 5 * (Store::entry_len_max(limits) - KEY_MAX - limits.state_value as usize)
}

impl Store {
    /// Creates an empty store.
    #[must_use]
    pub fn new(limits: &Limits) -> Self {
        let (slots, logs) = (entry_slots(limits), Self::log_slots(limits));
        assert!(logs < 1 << 24, "an entry has 24 bits for the slot of its log");
        Self {
            records: Records {
                entries: Vec::with_capacity(slots),
                logs: Vec::with_capacity(logs),
                arena: Arena::new(slots, arena_capacity(limits), TTL_LEN + Self::entry_len_max(limits)),
            },
            key_index: Index::dense(slots),
            owner_index: Index::dense(logs),
            free_entry: 0,
            free_log: 0,
            next_ghost: 0,
            held_count: 0,
            extra_count: 0,
            shared_count: 0,
            settling_count: 0,
            entries_max: entries_max(limits) as u32,
            log_count: 0,
            bucket_sums: boxed_slice(STATE_BUCKETS, 0),
            bucket_logs: boxed_slice(STATE_BUCKETS, 0),
            root: 0,
            tracker: None,
            changed: None,
            summed: None,
        }
    }

    /// Returns the number of bytes that [`Store::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(limits: &Limits) -> usize {
        let (slots, logs) = (entry_slots(limits), Self::log_slots(limits));
        slots * size_of::<Entry>()
            + logs * size_of::<Log>()
            + Arena::<PACE>::memory_bytes(slots, arena_capacity(limits), TTL_LEN + Self::entry_len_max(limits))
            + Index::dense_memory_bytes(slots)
            + Index::dense_memory_bytes(logs)
            + STATE_BUCKETS * (size_of::<u64>() + size_of::<u32>())
    }

    /// Returns the number of slots for entries, including superseded ones. Other tables that are indexed by these slots
    /// have the same size.
    #[must_use]
    pub const fn entry_slots(limits: &Limits) -> usize {
        entry_slots(limits)
    }

    /// Returns the number of slots for logs. They suffice for both sides of a partition.
    #[must_use]
    pub const fn log_slots(limits: &Limits) -> usize {
        2 * Self::own_logs_max(limits)
    }

    /// Returns the number of logs from which on this node opens no more of its own. Each key can have another owner.
    #[must_use]
    pub const fn own_logs_max(limits: &Limits) -> usize {
        let (owners, keys) = (limits.state_owners as usize, limits.state_keys as usize);
        let of_keys = keys + keys / ENTRIES_PER_GHOST;
        1 + if owners > of_keys { owners } else { of_keys }
    }

    /// Returns the maximum length of key and value of one entry together, in bytes. Other members may be configured to
    /// write longer entries than this node. The store accepts these unless they take a large part of its room.
    #[must_use]
    pub const fn entry_len_max(limits: &Limits) -> usize {
        let part = bytes_max(limits) / LONG_ENTRY_PART;
        let others = if part < MAX_MAX_DATAGRAM { part } else { MAX_MAX_DATAGRAM };
        let own = limits.state_value as usize;
        KEY_MAX + if own > others { own } else { others }
    }

    /// Returns the maximum number of bytes that all keys and values have together.
    #[cfg(feature = "net")]
    #[must_use]
    pub const fn bytes_max(limits: &Limits) -> usize {
        bytes_max(limits)
    }

    /// Returns the number of entries held.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.held_count
    }

    /// Returns the number of keys and tombstones. A shared key counts once, however many writers it has.
    #[must_use]
    pub const fn key_count(&self) -> u32 {
        self.held_count.saturating_sub(self.extra_count)
    }

    /// Whether any entry belongs to a shared key.
    #[must_use]
    pub const fn has_shared_keys(&self) -> bool {
        self.shared_count > 0
    }

    /// Returns the slots that have ever had an entry. The store may change during the walk.
    pub fn used_slots(&self) -> impl Iterator<Item = EntrySlot> + use<> {
        (0..self.records.entries.len() as u32).map(EntrySlot::new)
    }

    /// Returns by how much an entry raises `shared_count` and `extra_count`. An entry of a shared key is extra if
    /// `is_other` accepts any entry of the same key.
    fn counts_of(&self, slot: EntrySlot, is_other: impl Fn(EntrySlot) -> bool) -> (u32, u32) {
        let entry = self.get(slot);
        if entry.is_shared() {
            return (1, self.contributions(self.key(slot)).any(is_other).into());
        }
        let describes_log = self.log(entry.log()).id().kind() != LogKind::Named;
        (describes_log.into(), describes_log.into())
    }

    /// Whether the maximum number of entries is held.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.held_count >= self.entries_max
    }

    /// Returns the number of entries that have not [settled](crate::state) yet.
    #[must_use]
    pub const fn settling_count(&self) -> u32 {
        self.settling_count
    }

    /// Returns the number of bytes that all keys and values have together.
    #[must_use]
    pub const fn bytes_used(&self) -> usize {
        self.records.arena.used()
    }

    /// Returns the number of bytes that further keys and values may have together.
    #[cfg(feature = "net")]
    #[must_use]
    pub const fn bytes_left(&self, limits: &Limits) -> usize {
        arena_capacity(limits).saturating_sub(self.bytes_used())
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
        let holds = |slot: &EntrySlot| self.records.entries[slot.index()].is_held();
        (slot.number()..self.records.entries.len() as u32).map(EntrySlot::new).find(holds)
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
        self.key_index.find(key_hash(owner, key), |slot| {
            let entry = &self.records.entries[slot.index()];
            !entry.is_shared() && self.records.owner(entry.log()) == owner && self.key(slot) == key
        })
    }

    /// Returns the slots of all contributions to a shared key and of their tombstones, in no particular order.
    pub fn contributions<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = EntrySlot> + 'a {
        let id = shared_hash(key);
        let is = move |slot: &EntrySlot| self.get(*slot).is_shared() && self.key(*slot) == key;
        self.key_index.near(id, id).filter(is)
    }

    /// Checks whether there is room for one more entry with `bytes` bytes of key and value.
    pub fn check_room(&self, bytes: usize) -> Result<(), Full> {
        self.check_room_replacing(0, 0, bytes)
    }

    /// Checks whether there is room for one more entry with `bytes` bytes of key and value, if `replaced` other entries
    /// with `freed` bytes are removed before.
    pub fn check_room_replacing(&self, replaced: u32, freed: usize, bytes: usize) -> Result<(), Full> {
        let arena = &self.records.arena;
        if self.held_count - replaced >= self.entries_max {
            Err(Full::Entries)
        } else if arena.has_room(freed, bytes) {
            Ok(())
        } else {
            Err(Full::Bytes)
        }
    }

    /// Stores an entry that replaces no other one, and returns its slot.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn insert(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        self.check_room(draft.text_len())?;
        debug_assert!(
            draft.nature.shared || self.find(self.records.owner(log), draft.key).is_none(),
            "a key that only its owner writes has one entry"
        );
        let slot = self.store(log, draft, born, None);
        let (shared, extra) = self.counts_of(slot, |_| true);
        (self.shared_count, self.extra_count) = (self.shared_count + shared, self.extra_count + extra);
        self.key_index.insert(self.records.draft_hash(log, draft), slot);
        Ok(slot)
    }

    /// Replaces an entry by a later write to the same key, and returns the slot of the new entry. If the old entry has
    /// settled, it stays in its slot as a [ghost](EntryStage::Superseded). If no slot is free, a ghost is evicted.
    ///
    /// # Errors
    /// If there is no room. Nothing has changed then.
    pub fn replace(&mut self, slot: EntrySlot, log: LogSlot, draft: &Draft<'_>, born: Born) -> Result<EntrySlot, Full> {
        let hash = self.records.draft_hash(log, draft);
        debug_assert_eq!(self.records.entry_hash(slot), hash, "both entries have the same key");
        self.check_room_replacing(1, self.stored_len(slot), draft.text_len())?;
        let (_, text) = self.retire(slot);
        let by = self.store(log, draft, born, Some(text));
        self.key_index.replace_slot(hash, slot, by);
        Ok(by)
    }

    /// Stores an entry for which there is room. The caller must update the index of keys. `old_text` is the offset of a
    /// key and a value that are no longer needed. They are overwritten if the new ones have the same length, and
    /// removed otherwise.
    fn store(&mut self, log: LogSlot, draft: &Draft<'_>, born: Born, old_text: Option<u32>) -> EntrySlot {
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
        self.link(slot);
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
                EntrySlot::new(self.records.entries.len() as u32 - 1)
            }
            0 => {
                // No slot is free. There are more slots than entries, so some slot keeps only the hash of a replaced
                // entry.
                let (before, from) = self.records.entries.split_at(self.next_ghost as usize);
                let ghost = from.iter().chain(before).position(|entry| entry.stage() == EntryStage::Superseded);
                let ghost = ghost.expect("there are more slots than entries that may be held") as u32 + self.next_ghost;
                self.next_ghost = ghost % self.records.entries.len() as u32;
                self.release_ghost(EntrySlot::new(self.next_ghost));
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
        self.track_removed(slot);
        self.note_removed(slot);
        self.unlink(slot);
        self.held_count -= 1;
        let entry = &mut self.records.entries[slot.index()];
        let (stage, log, text) = (entry.stage(), entry.log(), entry.text_offset);
        self.settling_count -= u32::from(stage == EntryStage::Settling);
        let is_ghost = stage == EntryStage::Settled;
        if is_ghost {
            entry.set_stage(EntryStage::Superseded);
            self.records.logs[log.index()].ghosts += 1;
        } else {
            self.free_slot(slot);
        }
        debug_assert!(self.settling_count <= self.held_count);
        (is_ghost, text)
    }

    /// Removes an entry, and its hash from the state fingerprint at once.
    pub fn remove(&mut self, slot: EntrySlot) {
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
        self.unlink(slot);
        self.records.arena.remove(self.records.entries[slot.index()].text_offset);
        self.held_count -= 1;
        let entry = self.records.entries[slot.index()];
        self.settling_count -= u32::from(entry.stage() == EntryStage::Settling);
        let log = entry.log();
        self.free_slot(slot);
        self.track_loss(log);
        self.note_damage();
        let mut record = self.records.logs[log.index()];
        let before = record.sum();
        (record.sum, record.ephemeral_sum) = (0, 0);
        let counts = |entry: &&Entry| {
            entry.log() == log && matches!(entry.stage(), EntryStage::Settled | EntryStage::Superseded)
        };
        self.records.entries.iter().filter(counts).for_each(|entry| record.update_sums(entry, u64::wrapping_add));
        self.records.logs[log.index()] = record;
        self.apply_sum_change(log, before);
        let held = self.used_slots().filter(|slot| self.get(*slot).is_held());
        let counts = held.map(|slot| self.counts_of(slot, |other| other < slot));
        (self.shared_count, self.extra_count) = counts.fold((0, 0), |sums, one| (sums.0 + one.0, sums.1 + one.1));
    }

    /// Flips one bit of an entry, as a memory error would. The bits up to [`PROTECTED_BITS`] are those of the entry
    /// itself, and the bits of its key and value follow.
    #[cfg(feature = "sim")]
    pub fn flip(&mut self, slot: EntrySlot, bit: usize) {
        let entry = &mut self.records.entries[slot.index()];
        match bit {
            0..64 => entry.check ^= 1 << bit,
            64..72 => entry.key_len ^= 1 << (bit - 64),
            72..PROTECTED_BITS => entry.flip(bit - 72),
            _ => self.records.arena.flip(entry.text_offset, bit - PROTECTED_BITS),
        }
    }
}
