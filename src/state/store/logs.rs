//! Finds, adds and removes logs. A tree has them in the order of their ids. The index has a log under its whole id, or under
//! its owner's while that is up.

use super::log::Log;
use super::{LogId, LogKind, Store, Used};
use crate::bounded::LogSlot;
use crate::types::{Instant, NodeId};
use crate::wire::state_bucket_of;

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
    pub(super) fn all_logs_in(&self, after: LogId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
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
    pub(super) fn link_log(&mut self, at: LogSlot) {
        let (logs, id) = (&self.records.logs, self.log(at).id());
        self.logs_by_id.insert(at, |other| logs[other.index()].id() < id);
        self.bucket_logs[state_bucket_of(id.owner)] += 1;
    }

    pub(super) fn unlink_log(&mut self, at: LogSlot) {
        self.logs_by_id.remove(at);
        self.bucket_logs[state_bucket_of(self.records.owner(at))] -= 1;
    }

    /// Takes a log out of all lists of logs, unless its doom has done so. The index keeps it.
    pub(super) fn unlist_log(&mut self, at: LogSlot) {
        if !self.is_doomed_log(at) {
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
        assert!(log.in_use && log.is_empty() && log.ghosts == 0, "nothing of it is held or counted");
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

    /// Whether no log has the same owner id, unless it is doomed. Two such logs would replace each other's entries under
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
