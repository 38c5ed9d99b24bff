//! Maintains the sums over the hashes of all [settled](crate::state) entries and [ghosts](EntryStage::Superseded): one
//! for each log, one for each bucket, and the fingerprint over all. Two nodes compare these sums to find out whether
//! they have the same entries.
//!
//! From time to time the node computes the sums of one bucket anew, because a memory error could have changed a sum.
//! The node would then seem to differ from others although it holds the same entries.

use super::entry::EntryStage;
use super::log::Log;
use super::{Budget, LogCursor, LogId, LogKind, Store};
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
        self.checked.take_if(|log| *log == entry.log());
        let log = &mut self.records.logs[entry.log().index()];
        let before = log.sum();
        log.update_sums(&entry, apply);
        self.apply_sum_change(entry.log(), before);
        self.recount_sums(slot, apply);
    }

    /// Updates the sum of a log's bucket and the state fingerprint, after the sum of the log has changed. `before` is
    /// the former sum of the log.
    pub(super) fn apply_sum_change(&mut self, log: LogSlot, before: u64) {
        let log = &self.records.logs[log.index()];
        let change = log.sum().wrapping_sub(before);
        let sum = &mut self.bucket_sums[state_bucket_of(log.owner)];
        *sum = sum.wrapping_add(change);
        self.root = self.root.wrapping_add(change);
        if let Some((last, sum)) = &mut self.checked_logs
            && log.id() <= *last
            && state_bucket_of(log.owner) == state_bucket_of(last.owner)
        {
            *sum = sum.wrapping_add(change);
        }
    }

    /// Notes that a [`SumCheck`] has reached the log `last`, and adds to the sum of the logs up to that.
    fn add_checked(&mut self, last: LogId, amount: u64) {
        self.checked_logs = Some((last, self.checked_logs.map_or(amount, |(_, sum)| sum.wrapping_add(amount))));
    }

    /// Repairs the sum of a bucket, whose logs have all been checked. The call for the last bucket also repairs the state
    /// fingerprint. `corrections` is the amount by which the sums of these logs have just been corrected. Returns
    /// whether any sum was wrong.
    fn repair_bucket(&mut self, bucket: usize, corrections: u64) -> bool {
        let sum = self.checked_logs.take().map_or(0, |(_, sum)| sum);
        let old = core::mem::replace(&mut self.bucket_sums[bucket], sum);
        if old.wrapping_add(corrections) == sum {
            // If the sum of a log was wrong, the sum of the bucket and the fingerprint contain the same error. So
            // correct the fingerprint by the same amount.
            self.root = self.root.wrapping_add(corrections);
        }
        let mut root = self.root;
        if bucket + 1 == self.bucket_sums.len() {
            // By now, the sums of all buckets have been checked, so the fingerprint can be computed from them.
            root = self.bucket_sums.iter().fold(0, |root: u64, sum| root.wrapping_add(*sum));
        }
        (old != sum) | (core::mem::replace(&mut self.root, root) != root)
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
        self.wake_log(log);
        self.checked.take_if(|checked| *checked == log);
        self.unindex_log(log);
        let record = &mut self.records.logs[log.index()];
        let before = record.sum();
        record.set_owner_up(is_up);
        self.apply_sum_change(log, before);
        self.index_log(log);
    }
}

/// A [job](crate::state::jobs) that repairs the sums of one bucket, in case a memory error has changed them. It skips
/// the logs that change meanwhile, and those with [ghosts](EntryStage::Superseded), which are part of the sums but are
/// not linked into the log.
#[derive(Clone, Copy, Debug)]
pub struct SumCheck {
    bucket: usize,
    last_log: LogId,
    /// The log that is being checked, and a record with the sums of its entries so far.
    present: Option<(LogCursor, Log)>,
    /// The amount by which the sums of logs were corrected.
    corrections: u64,
    has_corrected: bool,
}

impl SumCheck {
    pub fn new(bucket: usize) -> Self {
        let last_log = LogId { owner: state_bucket_range(bucket).0, generation: 0 };
        Self { bucket, last_log, present: None, corrections: 0, has_corrected: false }
    }

    /// Takes a step. After the last one, returns whether any sum was wrong.
    pub fn step(&mut self, store: &mut Store, budget: &mut Budget) -> Option<bool> {
        // Doomed logs are part of the sums, but of no list.
        while !store.has_doomed_logs() && budget.take(1) {
            let present = self.present.as_mut().filter(|(cursor, _)| store.checked == Some(cursor.log));
            let Some((cursor, computed)) = present else {
                let last = state_bucket_range(self.bucket).1;
                let Some(log) = store.all_logs_in(self.last_log, last).next() else {
                    return Some(store.repair_bucket(self.bucket, self.corrections) | self.has_corrected);
                };
                let &Log { owner_is_up, ghosts, .. } = store.log(log);
                // A hidden log may have the same id.
                let logs = store.all_logs_in(self.last_log, last).map(|at| store.log(at));
                let same = logs.take_while(|other| other.id() == store.log(log).id());
                let sum = same.fold(0, |sum: u64, other| sum.wrapping_add(other.sum()));
                if store.log(log).id().kind() == LogKind::Named {
                    budget.spend(Budget::CHANGE);
                    store.rest_if_old(log);
                }
                budget.spend(Budget::SEARCH);
                self.last_log = store.log(log).id();
                store.add_checked(self.last_log, sum);
                self.present = Some((LogCursor::new(store, log, 0), Log { owner_is_up, ..Log::NONE }));
                store.checked = (ghosts == 0).then_some(log);
                continue;
            };
            match cursor.next(store).map(|slot| store.get(slot)) {
                Some(entry) if entry.stage() == EntryStage::Settled => computed.update_sums(entry, u64::wrapping_add),
                Some(_) => {}
                None if store.is_hidden(cursor.log) => store.checked = None,
                None => {
                    let record = &mut store.records.logs[cursor.log.index()];
                    let correction = computed.sum.wrapping_sub(record.sum);
                    self.corrections = self.corrections.wrapping_add(correction);
                    self.has_corrected |= (record.sum, record.ephemeral_sum) != (computed.sum, computed.ephemeral_sum);
                    (record.sum, record.ephemeral_sum, store.checked) = (computed.sum, computed.ephemeral_sum, None);
                    store.add_checked(self.last_log, correction);
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::store::Born;
    use crate::types::{Class, Instant, NodeId, Span};
    use crate::wire::{Draft, Nature};

    #[test]
    fn a_check_follows_the_logs_that_change_meanwhile() {
        let (mut store, mut version) = (Store::new(&Limits::default()), 0);
        let mut write = |store: &mut Store, log| {
            version += 1_u64;
            let nature = Nature { class: Class::Normal, durable: true, shared: false, removed: false };
            let draft = Draft { version, check: version, nature, ttl_ms: 0, key: &version.to_le_bytes(), value: b"" };
            let slot = store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("there is room");
            store.settle(slot);
        };
        let mut logs = Vec::new();
        // The last owner is in another bucket.
        for (owner, is_discarded) in [(1, false), (2, true), (2, false), (3, false), (u64::MAX, false)] {
            let log = store.add_log(NodeId::from_u64(owner), 1, Instant::ZERO).expect("there is room");
            write(&mut store, log);
            if is_discarded {
                store.discard(log);
            }
            logs.push(log);
        }
        let mut check = SumCheck::new(0);
        let was_wrong = (0..20).find_map(|_| {
            logs.iter().for_each(|log| write(&mut store, *log));
            check.step(&mut store, &mut Budget::new(1))
        });
        assert_eq!((was_wrong, store.root()), (Some(false), store.recomputed_root()));
    }
}
