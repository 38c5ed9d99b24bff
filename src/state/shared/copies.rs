//! Evaluates the copies of [accounts](super) in the contributions of members of protocol versions below 4.
//!
//! Such a member takes over the accounts of departed writers. Its contribution (the *holder*) then has an
//! [`AccountCopy`] of each. Only the latest copy of an account is merged, and only once. The others are *outdated*.

use super::values::Held;
use crate::bounded::EntrySlot;
use crate::state::encoding::AccountCopy;
use crate::state::reader::Reader;
use crate::types::MergeRule;

impl Held<'_> {
    /// Whether this contribution outdates `copy`, a copy of writer A's [account](super) in the contribution `holder`.
    /// It does if:
    ///
    /// - It has overwritten the last write in the copy, or a later write of A.
    /// - It is a later write of A, or has a later copy of A's account.
    /// - It has overwritten a version of `holder` that included the copy, and has no copy of A's account itself. The
    ///   account was then merged into another one, or taken over by another member.
    ///
    /// If the holder is A's own contribution, only the first case applies.
    pub(super) fn outdates(&self, holder: &Self, copy: &AccountCopy) -> bool {
        let (account, by) = (&copy.stamp, &holder.stamp);
        let is_copied = |named| self.copied_stamps().any(|other| other == named);
        let mut covering = self.named_stamps().filter(|named| named.covers(account));
        if account.has_same_generation(by) {
            return covering.any(|named| !is_copied(named));
        }
        self.stamp.has_same_generation(account) && self.stamp.version > account.version
            || covering.any(|named| named.version > account.version || !is_copied(named))
            || self.named_stamps().any(|named| named.has_same_generation(by) && named.version >= copy.since)
                && !self.copied_stamps().any(|other| other.has_same_generation(account))
    }
}

impl<'a> Reader<'a> {
    /// Returns the other entries that [outdate](Held::outdates) a copy in `holder`, some of them repeatedly.
    fn outdating(self, holder: Held<'a>, copy: AccountCopy) -> impl Iterator<Item = Held<'a>> + 'a {
        let (key, since) = (holder.key, holder.stamp.log().at(copy.since));
        let namers = self.superseders(key, copy.stamp).chain(self.superseders(key, since));
        let all = self.contribution_in(copy.stamp.log(), key).into_iter().chain(namers);
        all.filter(move |other| other.slot != holder.slot && other.outdates(&holder, &copy))
    }

    /// Whether an entry has nothing but outdated copies of what writers had added to a shared key. `is_evidence`
    /// selects the slots of the entries that may show a copy to be outdated.
    pub(super) fn has_only_outdated_copies(self, held: &Held<'a>, is_evidence: impl Fn(EntrySlot) -> bool) -> bool {
        let is_outdated = |copy| self.outdating(*held, copy).any(|other| is_evidence(other.slot));
        held.has_only_copies() && held.copies(&held.stamp).all(is_outdated)
    }

    /// Whether a copy of what a departed writer had added is merged into the key's value. If several entries have equal
    /// copies, only the entry with the lowest stamp counts.
    pub(super) fn copy_counts(self, holder: &Held<'a>, copy: &AccountCopy) -> bool {
        let is_first = |other: Held<'a>| {
            let equal =
                other.copies(&other.stamp).find(|equal| other.stamp < holder.stamp && equal.stamp == copy.stamp);
            equal.is_some_and(|equal| self.outdating(other, equal).next().is_none() && !self.is_superseded(&other))
        };
        self.outdating(*holder, *copy).next().is_none()
            && (copy.stamp.has_same_generation(&holder.stamp)
                || !self.takers_of(holder.key, copy.stamp.log()).any(is_first))
    }

    /// Returns the amount that a writer's entry adds to a counter: its sum, minus any amount that was concurrently
    /// unset, and minus outdated or duplicate copies of other writers' amounts.
    pub(in crate::state) fn counted_amount(self, held: &Held<'_>) -> i128 {
        debug_assert_eq!(held.head.rule, MergeRule::Counter);
        if !held.has_stamps() {
            return i128::from(held.total()) - i128::from(held.unset_upto.and_then(|unset| unset.total).unwrap_or(0));
        }
        let left_out = held.copies(&held.stamp).filter(|copy| !self.copy_counts(held, copy));
        i128::from(held.total()) - left_out.map(|copy| i128::from(copy.amount)).sum::<i128>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::disk::estimates::Estimates;
    use crate::state::installed::Installed;
    use crate::state::store::{Born, LogId, Stamp, Store};
    use crate::types::{Class, Instant, NodeId, Rng, Span};
    use crate::wire::{Draft, Nature};

    const KEY: &[u8] = b"key";
    const VERSIONS: u32 = 3;

    fn log_of(nth: u32) -> LogId {
        let owner = NodeId::from_u64(u64::from(nth / 2 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        LogId { owner, generation: 1 + nth % 2 }
    }

    /// Encodes a contribution of `own` as a member of protocol version 2 does. It copies and overwrites writes of `logs`.
    fn draw(rng: &mut Rng, rule: MergeRule, own: LogId, logs: core::ops::Range<u32>) -> Vec<u8> {
        let [copies, overwrites, removes, only_copies, age] = [3, 2, 2, 2, 3].map(|bound| rng.below(bound));
        let mut stamps = |count| -> Vec<Stamp> {
            let draw = |_| log_of(logs.start + rng.below(logs.len() as u32)).at((1 + rng.below(VERSIONS)).into());
            (0..count).map(draw).collect()
        };
        let (copied, overwritten, removed) = (stamps(copies), stamps(overwrites), stamps(removes));
        let marks = [only_copies, age].map(|it| Stamp { owner: NodeId::from_u64(it.into()), life: 0, version: 0 });
        let all = [&copied[..], &marks[..2 * usize::from(copies > 0)], &overwritten].concat();
        let mut value = vec![rule as u8, 0, all.len() as u8, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        value.extend(all.iter().flat_map(|stamp| stamp.to_bytes()));
        if rule == MergeRule::Counter {
            value.extend([111_i64, 1, 10].iter().take(1 + copied.len()).flat_map(|amount| amount.to_le_bytes()));
            return value;
        }
        let dot = |stamp: &Stamp| [stamp.life.to_le_bytes(), (stamp.version as u32).to_le_bytes()].concat();
        value.extend([1 + copies as u8, removes as u8]);
        value.extend([own.at(1)].iter().chain(&copied).flat_map(|stamp| [dot(stamp), vec![1, b'x']].concat()));
        value.extend(removed.iter().flat_map(|it| [it.owner.as_u64().to_le_bytes().to_vec(), dot(it)].concat()));
        value.extend(copied.iter().flat_map(|stamp| stamp.owner.as_u64().to_le_bytes()));
        // Without this byte, the removals are those of protocol version 1.
        value.extend((removes > 0 && age > 0).then_some(1));
        value
    }

    struct Writers {
        store: Store,
        estimates: Estimates,
        installed: Installed,
    }

    impl Writers {
        fn new() -> Self {
            let limits = Limits { state_keys: 1_024, state_bytes: 1 << 16, ..Limits::for_members(8) };
            let estimates = Estimates::new(Store::entry_slots(&limits), Instant::ZERO);
            Self { store: Store::new(&limits), estimates, installed: Installed::default() }
        }

        fn reader(&self) -> Reader<'_> {
            Reader { store: &self.store, estimates: &self.estimates, installed: &self.installed }
        }

        fn write(&mut self, stamp: Stamp, value: &[u8]) -> EntrySlot {
            let log = self.store.add_log(stamp.owner, stamp.life, Instant::ZERO).expect("there is room");
            let nature = Nature { class: Class::Normal, durable: true, shared: true, removed: false };
            let draft = Draft { version: stamp.version, check: 1, nature, ttl_ms: 0, key: KEY, value };
            let slot = self.store.insert(log, &draft, Born::ago(Instant::ZERO, Span::ZERO)).expect("there is room");
            self.store.note_effect(slot);
            slot
        }

        /// Returns the amount and the number of elements that an entry adds to the value, or `None` if it does not count.
        fn share(&self, slot: EntrySlot) -> Option<(i128, usize)> {
            let keys = self.reader();
            let held = keys.counted(keys.held_at(slot)?)?;
            let amount = if held.head.rule == MergeRule::Counter { keys.counted_amount(&held) } else { 0 };
            Some((amount, keys.elements_left(held).count()))
        }

        /// Returns the number of entries that a view touches for a new entry.
        fn cost(&self, slot: EntrySlot) -> u64 {
            let before = self.store.touched();
            let _ = (self.share(slot), self.store.dependents(slot).count());
            self.store.touched() - before
        }
    }

    #[test]
    fn the_index_finds_all_that_a_scan_does() {
        const LOGS: u32 = 8;
        let (mut outdated, mut changed) = (0, 0);
        for seed in 0..400 {
            let (mut rng, mut writers, mut slots) = (Rng::from_seed(seed), Writers::new(), Vec::new());
            let rule = if seed % 2 == 0 { MergeRule::Counter } else { MergeRule::Set };
            for log in (0..LOGS).map(log_of) {
                let before: Vec<_> = slots.iter().map(|slot| writers.share(*slot)).collect();
                let value = draw(&mut rng, rule, log, 0..LOGS + 2);
                let new = writers.write(log.at((1 + rng.below(VERSIONS)).into()), &value);
                for (slot, _) in slots.iter().zip(before).filter(|(slot, share)| writers.share(**slot) != *share) {
                    assert!(writers.store.dependents(new).any(|it| it == *slot), "seed {seed}: a view misses a change");
                    changed += 1;
                }
                slots.push(new);
            }
            let keys = writers.reader();
            let all: Vec<_> = keys.contributions_to(KEY).collect();
            for (holder, copy) in all.iter().flat_map(|held| held.copies(&held.stamp).map(move |copy| (held, copy))) {
                assert!(keys.takers_of(KEY, copy.stamp.log()).any(|taker| taker.slot == holder.slot), "seed {seed}");
                for other in all.iter().filter(|other| other.slot != holder.slot && other.outdates(holder, &copy)) {
                    assert!(keys.outdating(*holder, copy).any(|found| found.slot == other.slot), "seed {seed}");
                    assert!(keys.store.takers_near(other.slot).any(|near| near == holder.slot), "seed {seed}");
                    outdated += 1;
                }
            }
            assert_eq!(keys.each_counting(KEY, |_| true).count(), keys.counting(KEY).count(), "seed {seed}");
        }
        assert!(outdated > 1_000 && changed > 1_000, "{outdated} copies were outdated, and {changed} shares changed");
    }

    #[test]
    fn a_taker_costs_the_same_among_many() {
        let [small, large] = [40, 400].map(|count| {
            let (mut rng, mut writers) = (Rng::from_seed(1), Writers::new());
            let mut write = |nth: u32| {
                let value = draw(&mut rng, MergeRule::Set, log_of(nth), nth + 1..nth + 5);
                writers.write(log_of(nth).at(2), &value)
            };
            let slots: Vec<_> = (0..count).map(&mut write).collect();
            slots.iter().map(|slot| writers.cost(*slot)).sum::<u64>() / u64::from(count)
        });
        assert!(large <= 2 * small, "an entry takes {large} looks, and {small} among few");
    }

    #[test]
    fn a_taker_takes_a_few_looks_at_each_rival() {
        // On each side of a partition, one member has taken over the same account.
        for sides in [10, 100] {
            let (mut writers, marks) = (Writers::new(), Stamp { owner: NodeId::from_u64(1), life: 0, version: 0 });
            let mut value = vec![MergeRule::Counter as u8, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0];
            value.extend([log_of(0).at(1), marks, marks].iter().flat_map(|stamp| stamp.to_bytes()));
            value.extend([7_i64, 7].map(i64::to_le_bytes).as_flattened());
            let slots: Vec<_> = (1..=sides).map(|nth| writers.write(log_of(2 * nth).at(1), &value)).collect();
            assert_eq!(slots.iter().filter_map(|slot| writers.share(*slot)).map(|it| it.0).sum::<i128>(), 7);
            let looks = slots.iter().map(|slot| writers.cost(*slot)).max().unwrap_or(0);
            assert!(looks <= 7 * u64::from(sides), "an entry takes {looks} looks among {sides}");
        }
    }
}
