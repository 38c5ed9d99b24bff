//! Corrects in steps all that a damaged entry has left wrong: the sums of its log, the number of durable entries, and the
//! lists of the entries that it had [overwritten](super::overwritten). Neither its hash, nor its flags, nor its value tell
//! what it had added to them.
//!
//! A *recount* passes over all slots, since ghosts are not linked into their logs. It follows the changes behind its cursor,
//! so it ends however busy the log is. Until then the fingerprint may be wrong, which only leads to comparisons.

use super::{Budget, EntryStage, Log, Store};
use crate::bounded::{EntrySlot, LogSlot, SlotSet};

/// The recounts that wait, and the one in progress.
#[derive(Debug)]
pub(super) struct Recounts {
    waiting: SlotSet<LogSlot>,
    present: Option<Recount>,
}

/// The counts of the slots before `next`.
#[derive(Debug)]
struct Recount {
    log: LogSlot,
    next: EntrySlot,
    /// A record with the sums of the log. Its owner is not up.
    sums: Log,
    /// The [plain sum](Store::plain_sum) of the log.
    plain_sum: u64,
    durable_count: u32,
}

impl Recounts {
    pub fn new(logs: usize) -> Self {
        Self { waiting: SlotSet::new(logs), present: None }
    }

    /// Asks for a recount, because an entry of this log was damaged.
    pub fn add(&mut self, log: LogSlot) {
        self.waiting.insert(log);
    }

    /// Whether the sums of a log may be wrong.
    pub fn has(&self, log: LogSlot) -> bool {
        self.waiting.contains(log) || self.present.as_ref().is_some_and(|recount| recount.log == log)
    }

    fn past(&mut self, slot: EntrySlot) -> Option<&mut Recount> {
        self.present.as_mut().filter(|recount| slot < recount.next)
    }
}

impl Store {
    /// Whether a recount is unfinished.
    pub fn is_recounting(&self) -> bool {
        self.recounts.present.is_some() || !self.recounts.waiting.is_empty()
    }

    /// Adds an entry to the number of durable ones, or subtracts it, if it is durable.
    pub(super) fn count_durable(&mut self, slot: EntrySlot, apply: fn(u32, u32) -> u32) {
        let one = u32::from(!self.get(slot).is_ephemeral());
        self.durable_count = apply(self.durable_count, one);
        if let Some(recount) = self.recounts.past(slot) {
            recount.durable_count = apply(recount.durable_count, one);
        }
    }

    /// Tells a recount that the hash of an entry is added to the sums of its log, or subtracted.
    pub(super) fn recount_sums(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let entry = &self.records.entries[slot.index()];
        if let Some(recount) = self.recounts.past(slot).filter(|recount| recount.log == entry.log()) {
            recount.sums.update_sums(entry, apply);
        }
    }

    /// Tells a recount that an entry is stored or removed, which may change the plain sum of its log.
    pub(super) fn recount_plain_sum(&mut self, slot: EntrySlot, apply: fn(u64, u64) -> u64) {
        let Some(&mut Recount { log, .. }) = self.recounts.past(slot) else { return };
        let entry = self.get(slot);
        let amount = if entry.is_held() && entry.log() == log && self.is_plain(slot) { entry.check } else { 0 };
        if let Some(recount) = &mut self.recounts.present {
            recount.plain_sum = apply(recount.plain_sum, amount);
        }
    }

    /// Takes the next steps of the recounts.
    pub fn continue_recounts(&mut self, budget: &mut Budget) {
        while self.is_recounting() && budget.take(1) {
            let Some(recount) = &mut self.recounts.present else {
                let begin =
                    |log| Recount { log, next: EntrySlot::FIRST, sums: Log::NONE, plain_sum: 0, durable_count: 0 };
                self.recounts.present = self.recounts.waiting.pop().map(begin);
                continue;
            };
            let slot = recount.next;
            let Some(entry) = self.records.entries.get(slot.index()) else {
                let Recount { log, sums, plain_sum, durable_count, .. } = *recount;
                (self.recounts.present, self.durable_count) = (None, durable_count);
                self.set_sums(log, sums);
                if let Some((_, sum)) = self.summed.as_mut().filter(|(summed, _)| *summed == log) {
                    *sum = plain_sum;
                }
                continue;
            };
            recount.next = slot.next();
            recount.durable_count += u32::from(entry.is_held() && !entry.is_ephemeral());
            if entry.log() == recount.log && matches!(entry.stage(), EntryStage::Settled | EntryStage::Superseded) {
                recount.sums.update_sums(entry, u64::wrapping_add);
            }
            self.recount_plain_sum(slot, u64::wrapping_add);
            self.touch(1);
            if self.release_if_free(slot) {
                budget.spend(2 * Budget::CHANGE);
            }
        }
    }

    /// Replaces the sums of a log by those of `sums`.
    pub(super) fn set_sums(&mut self, log: LogSlot, mut sums: Log) {
        let record = &mut self.records.logs[log.index()];
        if record.in_use {
            let before = record.sum();
            sums.set_owner_up(record.owner_is_up);
            (record.sum, record.ephemeral_sum) = (sums.sum, sums.ephemeral_sum);
            self.apply_sum_change(log, before);
        }
    }
}

#[cfg(all(test, feature = "sim"))]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::encoding::{ContributionHead, ContributionWriter};
    use crate::state::store::{Born, LogId, LogKind, PROTECTED_BITS, Stamp};
    use crate::types::{Class, Instant, MergeRule, NodeId, Rng, Span};
    use crate::wire::{Draft, Nature};

    #[test]
    fn they_end_with_the_right_counts_while_the_store_changes() {
        let (mut rng, mut store) = (Rng::from_seed(1), Store::new(&Limits::default()));
        let logs = [1, 2].map(|nth| store.add_log(NodeId::from_u64(nth), 1, Instant::ZERO).expect("there is room"));
        let mut checked = 0;
        store.plain_sum(logs[0]);
        for version in 1..20_000 {
            let (log, key) = (logs[rng.below(2) as usize], rng.below(40).to_le_bytes());
            let nature = Nature { class: Class::Normal, durable: rng.below(2) == 0, shared: false, removed: false };
            let draft = Draft { version, check: rng.next_u64(), nature, ttl_ms: 0, key: &key, value: b"" };
            match (store.find(store.log(log).owner, &key), rng.below(40)) {
                (None, _) => drop(store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("room")),
                (Some(slot), 0) => {
                    store.flip(slot, rng.below(PROTECTED_BITS as u32 + 32) as usize);
                    store.remove_corrupt(slot);
                }
                (Some(_), 1..4) => store.set_owner_up(log, rng.below(2) == 0),
                (Some(slot), 4..30) if store.get(slot).stage() == EntryStage::Settling => store.settle(slot),
                (Some(slot), 4..20) => drop(store.supersede(slot)),
                (Some(_), _) => store.next_ghost(EntrySlot::FIRST).into_iter().for_each(|it| store.release_ghost(it)),
            }
            let was_recounting = store.is_recounting();
            store.continue_recounts(&mut Budget::new(8));
            if was_recounting && !store.is_recounting() {
                let durable = store.held_slots().filter(|slot| !store.get(*slot).is_ephemeral()).count();
                assert_eq!((store.root(), store.durable_count as usize), (store.recomputed_root(), durable));
                assert_eq!((store.key_count(), store.has_shared_keys()), (store.len(), false));
                assert_eq!(store.summed.take(), Some((logs[0], store.plain_sum(logs[0]))));
                checked += 1;
            }
        }
        assert!(checked > 50, "{checked} recounts have ended");
    }

    /// Stores a value of a shared key in the log of another writer.
    fn share(store: &mut Store, key: &[u8], overwritten: Option<Stamp>) -> EntrySlot {
        let id = LogId::of_writer(LogKind::Values, 1, u64::from(store.log_count() + 1) << 50);
        let head = ContributionHead { rule: MergeRule::Conflict, absent: false, retracts: false, clock: 0 };
        let mut buf = [0; 64];
        let mut writer = ContributionWriter::with(&head, &mut buf, b"value").expect("it fits");
        overwritten.into_iter().for_each(|stamp| writer.add_stamp(stamp).expect("it fits"));
        let (len, nature) =
            (writer.len(), Nature { class: Class::Normal, durable: true, shared: true, removed: false });
        let draft = Draft { version: 1, check: 1, nature, ttl_ms: 0, key, value: &buf[..len] };
        let log = store.add_log(id.owner, id.generation, Instant::ZERO).expect("there is room");
        store.log_mut(log).complete = 1;
        let slot = store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("there is room");
        store.note_effect(slot);
        slot
    }

    #[test]
    fn only_the_values_that_a_damaged_entry_had_overwritten_come_back() {
        // The bit that says that the key is shared, and one of the key.
        for bit in [64 + 8 + 3, PROTECTED_BITS] {
            let mut store = Store::new(&Limits::default());
            let [[old, damaged], [_, new]] = [b"a", b"b"].map(|key| {
                let old = share(&mut store, key, None);
                let stamp = store.stamp_of(old);
                [old, share(&mut store, key, Some(stamp))]
            });
            assert!(store.contributions_left(b"a", |_| true).eq([damaged]));
            store.flip(damaged, bit);
            store.remove_corrupt(damaged);
            store.continue_recounts(&mut Budget::new(100));
            assert!(store.contributions_left(b"a", |_| true).eq([old]));
            assert!(store.contributions_left(b"b", |_| true).eq([new]));
            assert_eq!((store.key_count(), store.shared_count, store.durable_count), (2, 3, 3));
        }
    }
}
