//! Finds, adds and removes logs. The searches by owner leave out [dormant](super::dormant) logs.

use super::dormant::dormant_hash;
use super::log::Log;
use super::{LogId, LogKind, Store, Used};
use crate::bounded::LogSlot;
use crate::types::{Instant, NodeId};
use crate::wire::{LogDigest, UNLISTED};

impl Store {
    /// Returns the slot of the log of an owner's generation.
    #[must_use]
    pub fn find_log(&self, owner: NodeId, generation: u32) -> Option<LogSlot> {
        let id = LogId { owner, generation };
        let find = |hash| self.owner_index.find(hash, |at| self.log(at).id() == id && !self.is_hidden(at));
        find(owner).or_else(|| (!self.dormant.is_empty()).then(|| find(dormant_hash(id)))?)
    }

    /// Returns the slots of all logs whose owners have ids from `first` to `last`, in the order of their ids.
    pub fn logs_in(&self, first: NodeId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        self.all_logs_in(LogId { owner: first, generation: 0 }, last).filter(|at| !self.is_hidden(*at))
    }

    /// Returns the slots of the logs with a higher id than `after`, including dormant ones, in the order of their ids.
    pub fn logs_after(&self, after: LogId) -> impl Iterator<Item = LogSlot> + '_ {
        self.logs_by_id
            .iter_from(move |at| self.log(at).id() <= after)
            .inspect(|_| self.touch(1))
            .filter(|at| !self.is_hidden(*at))
    }

    /// Returns the slots of the logs after the id `after` and up to the owner `last`, including hidden ones. No log has
    /// the generation 0.
    pub(super) fn all_logs_in(&self, after: LogId, last: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        let logs_after = move |after: LogId| self.logs_by_id.iter_from(move |at| self.log(at).id() <= after);
        let mut logs = logs_after(after);
        core::iter::from_fn(move || {
            loop {
                let at = logs.next().filter(|at| self.log(*at).owner <= last)?;
                self.touch(1);
                if !self.dormant.contains(at) {
                    return Some(at);
                }
                logs = logs_after(self.end_of_dormant(self.log(at).id()));
            }
        })
    }

    /// Returns the slots of the logs whose owner ids have the same prefix as `owner`. A [listing](crate::state) has
    /// only this prefix.
    pub fn logs_listed_as(&self, owner: NodeId) -> impl Iterator<Item = LogSlot> + '_ {
        let (first, last) = LogDigest::alike(owner);
        let alike = move |at: &LogSlot| (first..=last).contains(&self.log(*at).owner) && !self.is_hidden(*at);
        self.owner_index.alike(owner, UNLISTED.count_ones()).filter(alike).filter(|at| !self.dormant.contains(*at))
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
        let logs = &self.records.logs;
        self.logs_by_id.insert(at, |other| logs[other.index()].id() < LogId { owner, generation });
        self.log_count += 1;
        Some(at)
    }

    /// Removes a log that has no entries, not even superseded ones.
    pub fn release_log(&mut self, at: LogSlot) {
        let log = self.records.logs[at.index()];
        assert!(log.in_use && log.is_empty() && log.ghosts == 0, "nothing of it is held or counted");
        debug_assert_eq!((log.sum, log.ephemeral_sum), (0, 0), "a released log does not count in the fingerprint");
        self.track_loss(at);
        self.unindex_log(at);
        self.dormant.remove(at);
        self.used_logs.remove(at);
        self.arriving.take_if(|(log, _)| *log == at);
        self.logs_by_id.remove(at);
        self.logs_by_writer.remove(at);
        self.archived_as[at.index()] = 0;
        self.hidden.forget_log(at);
        self.checked.take_if(|log| *log == at);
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
        let last = self.logs_by_id.last_before(|at| self.log(at).owner <= owner).map(|at| self.log(at))?;
        (last.owner == owner).then_some(last.generation)
    }

    /// Returns the next log of an owner after `previous`, in the order of generations.
    pub fn next_log_of(&self, id: NodeId, previous: Option<LogSlot>) -> Option<LogSlot> {
        let generation = previous.map_or(0, |previous| self.log(previous).generation);
        self.all_logs_in(LogId { owner: id, generation }, id).find(|at| !self.is_hidden(*at))
    }

    /// Whether no log in the store has the same owner id. Two such logs would replace each other's entries under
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
