//! The logs of the store. A [`Log`] records which writes of one generation of an owner this node holds.
//!
//! A tree has the logs in the order of their ids. The index has a log under its whole id, or under its owner's while that
//! is up.
//!
//! The headers of [writer logs](crate::state::shared::writer_logs) translate between the ids of these logs and those that
//! the program sees.

use super::entry::Entry;
use super::{Stamp, Store, Used};
use crate::bounded::{EntrySlot, LogSlot};
use crate::events::{Key, StateRef};
use crate::state::encoding::{DurableKey, LogId, LogKind};
use crate::types::{BootId, Instant, NodeId};
use crate::wire::state_bucket_of;

/// The key of the first entry of a writer log.
pub const HEADER_KEY: &[u8] = b"\0writer";
/// The length of its value in bytes.
pub const HEADER_LEN: usize = 20;

/// A log: all entries that one generation of an owner has written, linked in the order of their versions. An owner
/// begins a new generation with each restart.
#[derive(Clone, Copy, Debug)]
#[repr(C, align(32))]
pub struct Log {
    /// The id of the owner.
    pub owner: NodeId,
    /// The *watermark*: each write up to this version is stored here, or was superseded or removed, or has expired.
    /// Some later writes may be stored as well.
    pub complete: u64,
    /// The part of the state fingerprint that comes from this log: the sum of the hashes of its [settled](crate::state)
    /// entries and its stubs. Ephemeral entries are included only while the owner is up.
    pub(crate) sum: u64,
    /// The generation of the owner, which increases with each restart.
    pub generation: u32,
    /// Whether the owner is up in this generation. Only then are its ephemeral entries valid.
    pub owner_is_up: bool,
    /// Whether this named log has come from an old data folder, and may have had contributions to shared keys.
    pub is_old: bool,

    /// Whether this process has opened the log, and may write to it.
    pub is_writable: bool,
    /// Whether the slot holds a log.
    pub(crate) in_use: bool,
    /// The part of `sum` that comes from ephemeral entries. While the owner is down, `sum` does not include it, but it
    /// is still kept up to date.
    ephemeral_sum: u64,
    /// The *floor*: the version up to which tombstones may have been forgotten. If a write at or below both the floor
    /// and `complete` is not stored here, its key was removed or written again.
    pub floor: u64,
    /// The number of replaced entries of this log whose hashes are still part of the fingerprint.
    pub stubs: u32,
    /// The member that sent the latest new entries of this log, so they need not be sent back to it. This is its slot
    /// in the member table plus one, or 0 for none.
    pub latest_sender: u32,
    /// The entry with the highest version: its slot plus one, or 0 for none.
    pub(crate) last: u32,
    /// The first entry that gossip rounds still send: its slot plus one, or 0 for none.
    pub(super) first_to_gossip: u32,
    /// The entry with the lowest version: its slot plus one, or 0 for none. If this slot holds no log, the next free
    /// slot plus one.
    pub(crate) first: u32,
    /// The last burst (`src/state/spread/gossip.rs`) in which the entries to send did not fit into one datagram.
    pub burst: u32,
    /// If the entries to send did not fit into one datagram: the version after which the next datagram continues the
    /// log.
    pub burst_upto: u64,
    /// The time since which the owner has not been up in this generation. If the last entry of the log was removed
    /// later, this can be the time of the removal, so that the log is kept for a while longer.
    pub owner_down_since: Instant,
    /// Whether the log has had an entry with a time to live.
    pub has_expiring: bool,
}

// The fields that a comparison of logs reads fill the first 32 bytes, so the alignment keeps them in one cache line.
const _: () = assert!(size_of::<Log>() == 96 && core::mem::offset_of!(Log, ephemeral_sum) == 32);

impl Log {
    pub(crate) const NONE: Self = Self {
        owner: NodeId::from_u64(0),
        generation: 0,
        complete: 0,
        floor: 0,
        sum: 0,
        ephemeral_sum: 0,
        stubs: 0,
        latest_sender: 0,
        last: 0,
        first_to_gossip: 0,
        owner_is_up: false,
        is_old: false,
        has_expiring: false,
        is_writable: false,
        in_use: false,
        first: 0,
        burst: 0,
        burst_upto: 0,
        owner_down_since: Instant::ZERO,
    };

    #[must_use]
    pub const fn id(&self) -> LogId {
        LogId { owner: self.owner, generation: self.generation }
    }

    /// Returns the version after which this node needs the entries of a peer's log. `peer_floor` is the [`Log::floor`]
    /// of that log.
    ///
    /// Usually, only the entries after `complete` are needed. But if the peer's floor is higher than this node's, the
    /// peer may have forgotten tombstones that this node never received. Then all entries after this node's own floor
    /// are needed again. They show which keys are gone.
    #[must_use]
    pub const fn needed_after(&self, peer_floor: u64) -> u64 {
        if peer_floor > self.floor && self.complete > self.floor { self.floor } else { self.complete }
    }

    /// Whether the log has only ephemeral entries. No snapshot has it, and it ends with its generation.
    #[must_use]
    pub const fn is_ephemeral(&self) -> bool {
        matches!(self.id().kind(), LogKind::Named) && !self.is_old
    }

    /// Whether the log holds no entries.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.last == 0
    }

    /// Whether the log has neither entries nor stubs, so that it may be released.
    #[must_use]
    pub const fn is_vacant(&self) -> bool {
        self.is_empty() && self.stubs == 0
    }

    /// Returns the part of the state fingerprint that comes from this log.
    #[must_use]
    pub const fn sum(&self) -> u64 {
        self.sum
    }

    /// Adds the hash of an entry to the sums of the log, or subtracts it. `apply` is the addition or the subtraction.
    pub(super) fn update_sums(&mut self, entry: &Entry, apply: fn(u64, u64) -> u64) {
        if entry.is_ephemeral() {
            self.ephemeral_sum = apply(self.ephemeral_sum, entry.check);
        }
        if self.owner_is_up || !entry.is_ephemeral() {
            self.sum = apply(self.sum, entry.check);
        }
    }

    /// Sets whether the owner is up in this generation. Only then does the state fingerprint include the log's
    /// ephemeral entries.
    pub(crate) const fn set_owner_up(&mut self, is_up: bool) {
        self.sum = match (self.owner_is_up, is_up) {
            (false, true) => self.sum.wrapping_add(self.ephemeral_sum),
            (true, false) => self.sum.wrapping_sub(self.ephemeral_sum),
            (false, false) | (true, true) => self.sum,
        };
        self.owner_is_up = is_up;
    }
}

/// Returns the hash under which the index has a log whose owner is not up.
const fn id_hash(id: LogId) -> NodeId {
    NodeId::from_u64((id.owner.as_u64() ^ id.generation as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

const fn index_hash(log: &Log) -> NodeId {
    if log.owner_is_up { log.owner } else { id_hash(log.id()) }
}

impl Store {
    /// Returns the slot of the log of an owner's generation.
    #[must_use]
    pub fn find_log(&self, owner: NodeId, generation: u32) -> Option<LogSlot> {
        let id = LogId { owner, generation };
        let find = |hash| self.owner_index.find(hash, |at| self.log(at).id() == id && !self.is_hidden(at));
        find(owner).or_else(|| find(id_hash(id)))
    }

    /// Returns the earliest log of an owner that is marked as up. There is at most one, except while the owner takes a new
    /// generation.
    pub fn up_log_of(&self, owner: NodeId) -> Option<LogSlot> {
        let is_up = |at: &LogSlot| self.log(*at).owner == owner && self.log(*at).owner_is_up && !self.is_hidden(*at);
        let alike = self.owner_index.alike(owner, u32::BITS).inspect(|_| self.touch(1));
        alike.filter(is_up).min_by_key(|at| self.log(*at).generation)
    }

    /// Returns the slots of all logs whose owners have ids from `first` to `last`, in the order of their ids.
    pub fn logs_in(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        self.logs_between(LogId { owner: first, generation: 0 }, last)
    }

    /// Returns the slots of the logs after the id `after` and up to the owner `last`. No log has the generation 0.
    pub fn logs_between(&self, after: LogId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        self.all_logs_in(after, last).filter(|at| !self.is_hidden(*at))
    }

    /// Like [`Store::logs_between`], but includes drafts and discarded logs.
    fn all_logs_in(&self, after: LogId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        let logs = self.logs_by_id.iter_from(move |at| self.log(at).id() <= after);
        logs.take_while(move |at| self.log(*at).owner <= last).inspect(|_| self.touch(1))
    }

    /// Returns the slots of the logs from the id `last` back to the owner `first`.
    pub fn logs_back_from(&self, last: LogId, first: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        let logs = self.logs_by_id.iter_back(move |at| self.log(at).id() <= last);
        let logs = logs.take_while(move |at| self.log(*at).owner >= first).inspect(|_| self.touch(1));
        logs.filter(|at| !self.is_hidden(*at))
    }

    /// Returns the slots of the logs with a higher id than `after`, in the order of their ids.
    pub fn logs_after(&self, after: LogId) -> impl Iterator<Item = LogSlot> + '_ {
        self.logs_between(after, NodeId::from_u64(u64::MAX))
    }

    /// Adds a log to the tree, and to the count of its bucket.
    fn link_log(&mut self, at: LogSlot) {
        let (logs, id) = (&self.records.logs, self.log(at).id());
        self.logs_by_id.insert(at, |other| logs[other.index()].id() < id);
        self.bucket_logs[state_bucket_of(id.owner)] += 1;
    }

    fn unlink_log(&mut self, at: LogSlot) {
        self.logs_by_id.remove(at);
        self.bucket_logs[state_bucket_of(self.records.owner(at))] -= 1;
    }

    /// Takes a log out of all lists of logs, unless that was done when it was marked as compacted. The index keeps it.
    pub(super) fn unlist_log(&mut self, at: LogSlot) {
        if !self.is_compacted_log(at) {
            self.unlink_log(at);
            self.used_logs.remove(at);
        }
        self.logs_by_writer.remove(at);
    }

    pub(super) fn index_log(&mut self, at: LogSlot) {
        self.owner_index.insert(index_hash(self.log(at)), at);
    }

    pub(super) fn unindex_log(&mut self, at: LogSlot) {
        let hash_of = |at: LogSlot| index_hash(&self.records.logs[at.index()]);
        self.owner_index.remove_slot(hash_of(at), at, hash_of);
    }

    /// Returns the log at a slot.
    #[must_use]
    pub fn log(&self, at: LogSlot) -> &Log {
        &self.records.logs[at.index()]
    }

    /// Returns a mutable reference to the log at a slot.
    pub fn log_mut(&mut self, at: LogSlot) -> &mut Log {
        self.track_log(at);
        let log = &mut self.records.logs[at.index()];
        debug_assert!(log.in_use);
        log
    }

    /// Adds an empty log for a generation of an owner that has none yet, and returns its slot. Returns `None` if no
    /// slot is free.
    #[must_use]
    pub fn add_log(&mut self, owner: NodeId, generation: u32, now: Instant) -> Option<LogSlot> {
        debug_assert_eq!(self.find_log(owner, generation), None);
        debug_assert!(generation > 0, "generations are counted from 1");
        self.has_room_for_logs(1).then_some(())?;
        let at = match self.free_log {
            0 => {
                self.records.logs.push(Log::NONE);
                self.archived_as.push(0);
                LogSlot::new(self.records.logs.len() as u32 - 1)
            }
            free => {
                self.free_log = self.records.logs[free as usize - 1].first;
                LogSlot::new(free - 1)
            }
        };
        debug_assert!(!self.records.logs[at.index()].in_use);
        self.records.logs[at.index()] = Log { owner, generation, owner_down_since: now, in_use: true, ..Log::NONE };
        self.index_log(at);
        self.used_logs.insert(at);
        if self.log(at).id().kind() == LogKind::Checkpoint {
            self.arriving = Some((at, Used::default()));
        }
        self.link_log(at);
        self.log_count += 1;
        Some(at)
    }

    /// Removes a log that has no entries, not even superseded ones.
    pub fn release_log(&mut self, at: LogSlot) {
        let log = self.records.logs[at.index()];
        assert!(log.in_use && log.is_vacant(), "nothing of it is held or counted");
        debug_assert_eq!((log.sum, log.ephemeral_sum), (0, 0), "a released log does not count in the fingerprint");
        self.track_release(at);
        self.unindex_log(at);
        self.unlist_log(at);
        self.arriving.take_if(|(log, _)| *log == at);
        self.archived_as[at.index()] = 0;
        self.hidden.forget_log(at);
        self.records.logs[at.index()] = Log { first: self.free_log, ..Log::NONE };
        self.free_log = at.number() + 1;
        self.log_count -= 1;
    }

    /// Returns the first slot at or after `at` that has a log.
    #[must_use]
    pub fn first_log_from(&self, at: LogSlot) -> Option<LogSlot> {
        let used = core::iter::successors(self.used_logs.first_from(at), |at| self.used_logs.first_from(at.next()));
        self.touch(1);
        used.into_iter().find(|at| !self.is_hidden(*at))
    }

    /// Returns the number of logs in a [bucket](crate::state).
    #[must_use]
    pub fn bucket_log_count(&self, bucket: usize) -> u32 {
        self.bucket_logs[bucket]
    }

    #[must_use]
    pub const fn log_count(&self) -> u32 {
        self.log_count
    }

    /// Returns the highest generation among the logs of an owner.
    pub fn last_generation_of(&self, owner: NodeId) -> Option<u32> {
        self.logs_back_from(LogId { owner, generation: u32::MAX }, owner).next().map(|at| self.log(at).generation)
    }

    /// Whether comparisons show a log to peers. An ephemeral one that has ended would come back to those that have released it.
    /// But an owner has to learn of a generation above its own, whose entries would hide its attributes.
    pub fn is_offered(&self, at: LogSlot) -> bool {
        let log = self.log(at);
        !log.is_ephemeral() || self.up_log_of(log.owner).is_some_and(|up| self.log(up).generation <= log.generation)
    }

    /// Whether no log has the same owner id, unless it is compacted. Two such logs would replace each other's entries under
    /// reserved keys.
    pub fn is_unused(&self, id: LogId) -> bool {
        self.all_logs_in(LogId { generation: 0, ..id }, id.owner).next().is_none()
    }

    /// Returns the version of the last entry of a log, which may follow a gap, or 0 if it has none.
    #[must_use]
    pub fn last_version(&self, log: LogSlot) -> u64 {
        self.last_up_to(log, u64::MAX).map_or(0, |slot| self.get(slot).version())
    }
}

/// The process that writes a log, as the log's header states it.
#[derive(Clone, Copy, Debug)]
pub struct LogWriter {
    pub id: NodeId,
    pub boot: BootId,
    generation: u32,
}

/// Returns the value of the header of a log that a process opens in a generation.
pub fn header_of_log(id: NodeId, boot: BootId, generation: u32) -> [u8; HEADER_LEN] {
    let mut header = [0; HEADER_LEN];
    header[..16].copy_from_slice([id.as_u64(), boot.as_u64()].map(u64::to_le_bytes).as_flattened());
    header[16..].copy_from_slice(&generation.to_le_bytes());
    header
}

impl Store {
    fn header_of(&self, owner: NodeId) -> Option<LogWriter> {
        // The events about the entries of a hidden log name its writer too.
        let (id, rest) = self.value(self.find_where(owner, HEADER_KEY, |_| true)?).split_first_chunk()?;
        let (boot, generation) = rest.split_first_chunk()?;
        let (id, boot) = (NodeId::from_u64(u64::from_le_bytes(*id)), BootId::from_u64(u64::from_le_bytes(*boot)));
        Some(LogWriter { id, boot, generation: u32::from_le_bytes(*generation.first_chunk()?) })
    }

    /// Returns the id of the member that writes the log with this owner id. Logs of shared keys have made-up owner ids,
    /// and their first entry says who writes them. Returns `owner` itself if there is no such entry.
    pub fn member_behind(&self, owner: NodeId) -> NodeId {
        self.header_of(owner).map_or(owner, |writer| writer.id)
    }

    /// Returns the writer from the header of a writer log.
    pub fn writer_of(&self, log: LogId) -> Option<LogWriter> {
        log.kind().is_of_writer().then(|| self.header_of(log.owner))?
    }

    /// Returns the key by which a writer log is sorted: the id of its writer, and its number if it is archived.
    fn writer_order(&self, log: LogSlot) -> Option<(NodeId, u64)> {
        self.writer_of(self.log(log).id()).map(|writer| (writer.id, self.archived_as[log.index()]))
    }

    /// Sorts a log by its writer, because its header has been stored.
    pub(super) fn note_header(&mut self, log: LogSlot) {
        let mut sorted = core::mem::take(&mut self.logs_by_writer);
        sorted.remove(log);
        if let order @ Some(_) = self.writer_order(log) {
            sorted.insert(log, |other| self.writer_order(other) < order);
        }
        self.logs_by_writer = sorted;
    }

    /// Returns the writer logs of a member from a number on, with their numbers. Those that are not archived have 0.
    fn logs_of_writer(&self, writer: NodeId, first: u64) -> impl Iterator<Item = (u64, LogSlot)> + '_ {
        let from_first = self.logs_by_writer.iter_from(move |log| self.writer_order(log) < Some((writer, first)));
        let numbered = from_first.map_while(move |log| {
            self.touch(1);
            self.writer_order(log).filter(|(id, _)| *id == writer).map(|(_, number)| (number, log))
        });
        numbered.filter(|(_, log)| !self.is_hidden(*log))
    }

    /// Returns the writer logs of a member, in the reverse order of their arrival. Archived ones come last.
    pub fn latest_logs_of(&self, writer: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        self.logs_of_writer(writer, 0).map(|(_, log)| log)
    }

    /// *Archives* a log of this process, which no longer counts it among its recent ones. The numbers of
    /// archived logs begin with 1, and increase.
    pub fn archive(&mut self, id: LogId, number: u64) {
        if let Some(log) = self.find_log(id.owner, id.generation) {
            if core::mem::replace(&mut self.archived_as[log.index()], number) > 0 {
                self.archived_again = number;
            }
            self.note_header(log);
        }
    }

    /// Returns the archived logs with a higher number than `after`, each with its number and its last write. `me` is the
    /// id of this node.
    pub fn archived_after(&self, me: NodeId, after: u64) -> impl Iterator<Item = (u64, Stamp)> + '_ {
        self.logs_of_writer(me, after + 1).map(|(number, log)| (number, self.log(log).id().at(self.log(log).complete)))
    }

    /// Returns the internal ids of the writes to shared keys that the program sees under the id `shown`.
    pub fn writes_shown_as(&self, shown: Stamp) -> impl Iterator<Item = Stamp> + '_ {
        let logs = self.logs_of_writer(shown.owner, 0).map(|(_, log)| log);
        let slots = logs.filter_map(move |log| self.find_version(log, shown.version.saturating_add(1)));
        let slots = slots.filter(move |slot| self.get(*slot).is_shared() && self.shown_stamp(*slot) == shown);
        slots.map(|slot| self.stamp_of(slot))
    }

    /// Returns the id under which the program sees a write. For a log of shared keys, it has the member's id and
    /// generation instead of the log's. The version is then one less, because the log's first entry is hidden.
    pub fn shown_stamp(&self, slot: EntrySlot) -> Stamp {
        self.shown(self.stamp_of(slot))
    }

    /// Like [`Store::shown_stamp`], for the internal id of a write.
    pub fn shown(&self, stamp: Stamp) -> Stamp {
        let version = stamp.version - 1;
        self.writer_of(stamp.log()).map_or(stamp, |writer| Stamp { owner: writer.id, life: writer.generation, version })
    }

    /// Returns the durable attribute to which the entry in a slot belongs, if any.
    pub fn durable_key(&self, slot: EntrySlot) -> Option<DurableKey<'_>> {
        self.get(slot).is_shared().then(|| DurableKey::read(self.key(slot)))?
    }

    /// Describes the key in a slot for an event.
    pub fn state_ref(&self, slot: EntrySlot, removed: bool) -> StateRef {
        let Stamp { owner, life: generation, version } = self.shown_stamp(slot);
        let (owner, key, shared) = match self.durable_key(slot) {
            Some(DurableKey { owner, key }) => (owner, key, false),
            None => (owner, self.key(slot), self.get(slot).is_shared()),
        };
        StateRef {
            owner,
            life: generation,
            version,
            key: Key::of_entry(key),
            removed,
            shared,
            slot,
            follows_owner: false,
        }
    }
}
