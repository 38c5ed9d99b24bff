//! Stores the keys and values of all members.
//!
//! | file | job |
//! |---|---|
//! | `entry`, `slots` | defines an entry; inserts and removes entries, and maintains the [fingerprint](crate::state) |
//! | `logs`, `order` | manages the logs; links the entries of each |
//! | `siblings`, `names`, `inactive` | find the entries of a shared key, and skip those that do not count |
//! | `room` | counts the entries, and checks the room for more |
//! | `tracking` | records the changes for snapshots and views |
//! | `cursors`, `hidden` | serve the [jobs](crate::state::jobs) |
//!
//! An ephemeral attribute has one entry: the write of the latest generation, and within a generation the one with the
//! highest version. A shared key has one entry for each contribution.
//!
//! The fingerprint includes an entry once it has [settled](crate::state). The age of the entry decides, not the time of
//! its arrival, so all nodes change their fingerprints at nearly the same time, and healthy nodes agree while others
//! write. For the same reason, a superseded entry stays in the fingerprint as a [stub](EntryStage::Superseded) until
//! its successor has settled.

mod cursors;
mod entry;
mod hidden;
mod inactive;
mod logs;
mod names;
mod order;
mod room;
mod siblings;
mod slots;
#[cfg(test)]
mod tests;
mod tracking;

pub use super::encoding::Stamp;
pub(crate) use super::encoding::{LogId, LogKind};
pub(crate) use cursors::{Budget, KeyWalk, LogCursor, LogPass, Stop, sample_logs};
pub(crate) use entry::{Born, Entry, EntryStage, MAYBE_REMOVED, SENDS_DONE};
pub(crate) use logs::{HEADER_KEY, HEADER_LEN, Log, header_of_log};
pub(crate) use names::Mention;
pub(crate) use order::{ENTRIES_MAX, PageExtent, STATE_PAGE_HEAD};
pub(crate) use room::{Full, LogRoom, Used};
pub(crate) use siblings::{Exclusion, FEW, Rules, Shape, Time};
#[cfg(feature = "sim-hooks")]
pub use slots::PROTECTED_BITS;
pub(crate) use tracking::{CopiedLog, KeyChanges};

use crate::bounded::{Arena, EntrySlot, Forest, Index, LogSlot, SlotSet, Tree, boxed_slice};
use crate::config::Limits;
use crate::types::{NodeId, Span};
use crate::wire::{Draft, STATE_BUCKETS, TTL_LEN, WholePage, key_hash};
use hidden::Hidden;
use names::Names;
use room::{arena_capacity, entries_max, entry_slots};
use siblings::{Sibling, unset_hash, writer_hash};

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
        let (entry, sibling) = (&self.entries[slot.index()], &self.siblings[slot.index()]);
        let log = self.logs[entry.log().index()].id();
        match sibling.shape {
            Some(shape) if shape.is_unset_of_accounts() => unset_hash(sibling.key_hash(), log.at(entry.version())),
            Some(_) => writer_hash(sibling.key_hash(), log),
            None => sibling.key_hash(),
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
    /// The room for the retractions that the [marked](inactive) entries wait for. Nothing else may take it.
    /// It grows by the room that a retraction frees, and ends with the last mark.
    pub for_unsets: LogRoom,
    records: Records,
    /// The slots of the entries that are held, of the stubs, and of the entries that may be forgotten when room is
    /// short: tombstones, unsets of values, and unsets of accounts whose effect shows.
    held: SlotSet<EntrySlot>,
    stubs: SlotSet<EntrySlot>,
    pub removals: SlotSet<EntrySlot>,
    /// Finds an attribute by its owner and key, and a contribution to a shared key by its log and key.
    key_index: Index<EntrySlot>,
    /// Finds the first entry of each list of [`siblings`] by the hash of the key.
    first_siblings: Index<EntrySlot>,
    names: Names,
    /// An entry that is [known to supersede no other](Store::note_if_idle), until the next one is stored.
    idle_namer: Option<EntrySlot>,
    times: Forest<EntrySlot>,
    /// A sample of all entries in the order of log and version: see [`order`].
    signposts: Tree,
    /// The entry that was last linked into its log, or [gone to](Store::go_to_version): its slot plus one, or 0 if it is gone.
    bookmark: u32,
    /// The slots of all logs that are not [compacted](hidden): as a set, in the order of their ids, and for writer logs in the order of their writers.
    used_logs: SlotSet<LogSlot>,
    logs_by_id: Tree<LogSlot>,
    logs_by_writer: Tree<LogSlot>,
    /// For each slot of a log: the number under which it was [archived](Store::archive), or 0.
    archived_as: Vec<u64>,
    /// The last number that was given to a log that had been archived before, and was written again.
    pub archived_again: u64,
    hidden: Hidden,
    /// The first entry of each list that [is marked as unset](inactive).
    unset: SlotSet<EntrySlot>,
    /// Finds the slots of [`logs`] by their ids.
    owner_index: Index<LogSlot>,
    /// The head of the free list of entry slots: a slot plus one, or 0 if the list is empty.
    free_entry: u32,
    /// The head of the free list of log slots, in the same form.
    free_log: u32,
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
    /// The changes of the shared key that is being read in steps, if any.
    pub read: Option<Box<KeyChanges>>,
    /// Counts the slots that are added to `changed` one by one.
    pub mark_count: u64,
    /// The log for which [`Store::plain_sum`] was called last, and its present sum.
    summed: Option<(LogSlot, u64)>,
    /// The number of entries and logs that were visited or changed. Simulations check by it that no call does too much.
    #[cfg(feature = "sim-hooks")]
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
            stubs: SlotSet::new(slots),
            removals: SlotSet::new(slots),
            unset: SlotSet::new(slots),
            key_index: Index::dense(slots),
            first_siblings: Index::dense(slots),
            names: Names::new(limits),
            idle_namer: None,
            times: Forest::new(slots),
            signposts: Tree::new(order::signposts_for(slots)),
            used_logs: SlotSet::new(logs),
            logs_by_id: Tree::new(logs),
            logs_by_writer: Tree::new(logs),
            archived_as: Vec::with_capacity(logs),
            archived_again: 0,
            hidden: Hidden::new(slots, logs),
            owner_index: Index::dense(logs),
            bookmark: 0,
            free_entry: 0,
            free_log: 0,
            held_count: 0,
            extra_count: 0,
            shared_count: 0,
            durable_count: 0,
            arriving: None,
            reserved: Used::default(),
            reserved_by: None,
            for_unsets: LogRoom::default(),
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
            #[cfg(feature = "sim-hooks")]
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
            + 4 * SlotSet::memory_bytes(slots)
            + 2 * Index::dense_memory_bytes(slots)
            + Names::memory_bytes(limits)
            + Forest::memory_bytes(slots)
            + Tree::memory_bytes(order::signposts_for(slots))
            + SlotSet::memory_bytes(logs)
            + 2 * Tree::memory_bytes(logs)
            + Hidden::memory_bytes(slots, logs)
            + Index::dense_memory_bytes(logs)
            + STATE_BUCKETS * (size_of::<u64>() + size_of::<u32>())
    }

    /// Counts entries or logs that were visited or changed.
    #[inline]
    #[cfg_attr(not(feature = "sim-hooks"), allow(clippy::unused_self, clippy::missing_const_for_fn, unused_variables))]
    pub fn touch(&self, count: u64) {
        #[cfg(feature = "sim-hooks")]
        self.touched.store(self.touched() + count, core::sync::atomic::Ordering::Relaxed);
    }

    /// Returns the sum of all that [`Store::touch`] has counted.
    #[cfg(feature = "sim-hooks")]
    pub fn touched(&self) -> u64 {
        self.touched.load(core::sync::atomic::Ordering::Relaxed)
    }

    /// Corrects the time of a write.
    pub fn set_born(&mut self, slot: EntrySlot, born: Born) {
        self.get_mut(slot).born = born;
    }

    /// Returns the slots of all entries that are held. Only a restore may do so much in one call.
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

    /// Returns the first stub at or after a slot, or else the lowest one.
    #[must_use]
    pub fn next_stub(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.stubs.first_around(slot)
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
        })
    }

    /// Returns the stamp of the entry in a slot: its owner, generation and version.
    pub fn stamp_of(&self, slot: EntrySlot) -> Stamp {
        let entry = self.get(slot);
        let log = self.log(entry.log());
        Stamp { owner: log.owner, life: log.generation, version: entry.version() }
    }

    /// Whether an entry is *held back*: it follows a gap in a writer log, and has no effect until the gap is filled.
    pub fn is_held_back(&self, slot: EntrySlot) -> bool {
        let (entry, log) = (self.get(slot), self.log(self.get(slot).log()));
        entry.version() > log.complete && log.id().kind().is_of_writer()
    }

    /// Whether this node lacks earlier writes of the member that has written an entry. Returns `false` for the entries
    /// of this node's present generation.
    pub fn is_after_gap(&self, me: NodeId, slot: EntrySlot) -> bool {
        let entry = self.get(slot);
        let log = self.log(entry.log());
        entry.version() > log.complete && !(log.owner == me && log.owner_is_up)
    }

    /// Whether a slot has the same entry as before. A write of this node may remove other entries, and take their
    /// slots.
    pub fn still_holds(&self, slot: EntrySlot, entry: &Entry) -> bool {
        self.holds_at(slot, entry.log(), entry.version())
    }

    /// Whether a slot has the entry with this version of a log. A cursor asks this before it relies on a slot.
    pub fn holds_at(&self, slot: EntrySlot, log: LogSlot, version: u64) -> bool {
        self.try_get(slot).is_some_and(|entry| entry.is_held() && entry.write_id() == (log, version))
    }

    /// Whether an entry still matches the hash that its owner gave it.
    pub fn is_intact(&self, slot: EntrySlot) -> bool {
        let log = self.log(self.get(slot).log());
        self.draft(slot).is_whole(log.owner, log.generation)
    }

    /// Whether the sender has forgotten more versions (up to `floor`) only because an entry has expired there, or an unset has
    /// ended, a little earlier than here. The log need not be fetched again then.
    pub fn is_about_to_end(&self, log: LogSlot, floor: u64) -> bool {
        let record = self.log(log);
        let is_ending = |slot| self.get(slot).has_ttl() || self.shape_of(slot).is_some_and(Shape::is_unset_of_accounts);
        floor > record.floor && self.find_version(log, floor).is_some_and(is_ending)
    }

    /// Whether a page has another write of the same key, so that the key is not gone.
    pub fn is_replaced_by(&self, slot: EntrySlot, log: LogSlot, page: &WholePage<'_>) -> bool {
        let (held, shared, complete) = (self.key(slot), self.get(slot).is_shared(), self.log(log).complete);
        // The floor of a converted log is no proof that an overwriting write has ever spread.
        let after = if self.log(log).id().is_converted() { 0 } else { complete };
        page.entries()
            .map(|entry| entry.draft)
            .any(|draft| draft.version > after && draft.key == held && draft.nature.shared == shared)
    }
}
