//! Maintains the sums over the hashes of all [settled](crate::state) entries and [ghosts](EntryStage::Superseded): one
//! for each log, one for each bucket, and the fingerprint over all. Two nodes compare these sums to find out whether
//! they have the same entries.

use super::Store;
use super::entry::EntryStage;
use crate::bounded::{EntrySlot, LogSlot};
use crate::wire::state_bucket_of;

impl Store {
    /// Returns the state [fingerprint](crate::state).
    #[must_use]
    pub const fn root(&self) -> u64 {
        self.root
    }

    /// Returns the part of the state fingerprint that comes from one [bucket](crate::state).
    #[must_use]
    pub const fn bucket_sum(&self, bucket: usize) -> u64 {
        self.bucket_sums[bucket]
    }

    /// Frees the slot of a replaced entry that was kept only for its hash, and removes the hash from the fingerprint.
    pub fn release_ghost(&mut self, slot: EntrySlot) {
        debug_assert_eq!(self.records.entries[slot.index()].stage(), EntryStage::Superseded);
        self.update_sums(slot, u64::wrapping_sub);
        let log = self.records.entries[slot.index()].log();
        self.records.logs[log.index()].ghosts -= 1;
        self.ghosts.remove(slot);
        self.free_slot(slot);
    }

    /// Marks an entry as [settled](crate::state), and adds its hash to the state fingerprint.
    pub fn settle(&mut self, slot: EntrySlot) {
        debug_assert_eq!(self.records.entries[slot.index()].stage(), EntryStage::Settling);
        self.records.entries[slot.index()].set_stage(EntryStage::Settled);
        self.settling_count -= 1;
        self.update_sums(slot, u64::wrapping_add);
    }

    /// Adds the hash of an entry to the sums of its log and its bucket and to the state fingerprint, or subtracts it.
    /// `apply` is the addition or the subtraction.
    pub(super) fn update_sums(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let entry = self.records.entries[slot.index()];
        self.touch(1);
        let log = &mut self.records.logs[entry.log().index()];
        let before = log.sum();
        log.update_sums(&entry, apply);
        self.apply_sum_change(entry.log(), before);
    }

    /// Updates the sum of a log's bucket and the state fingerprint, after the sum of the log has changed. `before` is
    /// the former sum of the log.
    pub(super) fn apply_sum_change(&mut self, log: LogSlot, before: u64) {
        let log = &self.records.logs[log.index()];
        let change = log.sum().wrapping_sub(before);
        let sum = &mut self.bucket_sums[state_bucket_of(log.owner)];
        *sum = sum.wrapping_add(change);
        self.root = self.root.wrapping_add(change);
    }

    /// Computes the state fingerprint anew from all entries. Tests compare it with the stored one.
    #[cfg(any(test, feature = "sim-hooks"))]
    #[must_use]
    pub fn recomputed_root(&self) -> u64 {
        let counts = |entry: &&super::entry::Entry| {
            let owner_is_up = self.records.logs[entry.log().index()].owner_is_up;
            matches!(entry.stage(), EntryStage::Settled | EntryStage::Superseded)
                && (owner_is_up || !entry.is_ephemeral())
        };
        self.records.entries.iter().filter(counts).fold(0, |sum, entry| sum.wrapping_add(entry.check))
    }

    /// Sets whether the owner of a log is up, in the generation that wrote the log. Only then do its ephemeral entries
    /// count in the state fingerprint.
    pub fn set_owner_up(&mut self, log: LogSlot, is_up: bool) {
        self.unindex_log(log);
        let record = &mut self.records.logs[log.index()];
        let before = record.sum();
        record.set_owner_up(is_up);
        self.apply_sum_change(log, before);
        self.index_log(log);
    }
}
