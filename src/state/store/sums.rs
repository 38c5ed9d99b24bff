//! Maintains the sums over the hashes of all [settled](crate::state) entries and [ghosts](EntryStage::Superseded): one
//! for each log, one for each bucket, and the fingerprint over all. Two nodes compare these sums to find out whether
//! they have the same entries.
//!
//! From time to time the node computes the sums of one bucket anew, because a memory error could have changed a sum.
//! The node would then seem to differ from others although it holds the same entries.

use super::Store;
use super::entry::EntryStage;
use super::log::Log;
use crate::bounded::{EntrySlot, LogSlot};
use crate::wire::{state_bucket_of, state_bucket_range};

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
    fn update_sums(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let entry = self.records.entries[slot.index()];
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

    /// Repairs the sums of one bucket, in case a memory error has changed them. The call for the last bucket also
    /// repairs the state fingerprint. Returns whether any sum was wrong.
    ///
    /// Skips logs with [ghosts](EntryStage::Superseded), because these are part of the sums but are not linked into the
    /// log.
    pub fn repair_sums(&mut self, bucket: usize) -> bool {
        let (first, last) = state_bucket_range(bucket);
        let first_wrong =
            |store: &Self| store.logs_in(first, last).find_map(|log| Some((log, store.corrected_sums(log)?)));
        let sum_of_logs =
            |store: &Self| store.logs_in(first, last).fold(0, |sum: u64, log| sum.wrapping_add(store.log(log).sum()));
        let before = sum_of_logs(self);
        let mut wrong = false;
        while let Some((log, sums)) = first_wrong(self) {
            let record = &mut self.records.logs[log.index()];
            (record.sum, record.ephemeral_sum) = sums;
            wrong = true;
        }
        let (sum, old) = (sum_of_logs(self), self.bucket_sums[bucket]);
        self.bucket_sums[bucket] = sum;
        if old == before {
            // If the sum of a log was wrong, the sum of the bucket and the fingerprint contain the same error. So
            // correct the fingerprint by the same amount.
            self.root = self.root.wrapping_add(sum.wrapping_sub(old));
        }
        let mut root = self.root;
        if bucket + 1 == self.bucket_sums.len() {
            // By now, the sums of all buckets have been checked, so the fingerprint can be computed from them.
            root = self.bucket_sums.iter().fold(0, |root: u64, sum| root.wrapping_add(*sum));
        }
        wrong | (old != sum) | (core::mem::replace(&mut self.root, root) != root)
    }

    /// Computes `sum` and `ephemeral_sum` of a log from its entries. Returns them if they differ from the stored ones,
    /// and `None` if the stored ones are right or cannot be checked.
    fn corrected_sums(&self, log: LogSlot) -> Option<(u64, u64)> {
        let record = &self.records.logs[log.index()];
        if record.ghosts > 0 {
            return None;
        }
        let mut computed = Log { owner_is_up: record.owner_is_up, ..Log::NONE };
        let settled = |slot: &EntrySlot| self.records.entries[slot.index()].stage() == EntryStage::Settled;
        let entries = self.entries_after(log, 0).filter(settled).map(|slot| self.get(slot));
        entries.for_each(|entry| computed.update_sums(entry, u64::wrapping_add));
        let sums = (computed.sum, computed.ephemeral_sum);
        (sums != (record.sum, record.ephemeral_sum)).then_some(sums)
    }

    /// Flips one bit in one of the stored sums, as a memory error would. The sums have 64 bits each, in this order: the
    /// state fingerprint, the sum of the log's bucket, and the two sums of the log.
    #[cfg(feature = "sim")]
    pub fn flip_sum(&mut self, log: LogSlot, bit: usize) {
        let record = &mut self.records.logs[log.index()];
        let sum = match bit / 64 {
            0 => &mut self.root,
            1 => &mut self.bucket_sums[state_bucket_of(record.owner)],
            2 => &mut record.sum,
            _ => &mut record.ephemeral_sum,
        };
        *sum ^= 1 << (bit % 64);
    }

    /// Computes the state fingerprint anew from all entries. Tests compare it with the stored one.
    #[cfg(any(test, feature = "sim"))]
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
        let record = &mut self.records.logs[log.index()];
        let before = record.sum();
        record.set_owner_up(is_up);
        self.apply_sum_change(log, before);
    }
}
