//! Reads the copies of [accounts](super) that data folders of format 1 can hold. No node writes them any more.
//!
//! An entry with such copies (a *taker*, or their *holder*) has taken over the accounts of departed writers, and has an
//! [`AccountCopy`] of each. Each side of a partition may have done so. Only the latest copy of an account is merged, and only
//! once. The others are *outdated*. A copy is compared with all its rivals, which takes time only for a key that has copies.

use super::values::Held;
use crate::bounded::EntrySlot;
use crate::state::Reader;
use crate::state::encoding::AccountCopy;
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
        let mut covering = self.named_stamps().filter(|named| named.covers(account));
        if account.has_same_generation(by) {
            return covering.any(|named| !self.has_copied(&named));
        }
        self.stamp.has_same_generation(account) && self.stamp.version > account.version
            || covering.any(|named| named.version > account.version || !self.has_copied(&named))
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
            && (copy.stamp.has_same_generation(&holder.stamp) || !self.takers(holder.key).any(is_first))
    }

    /// Returns the amount that a writer's entry adds to a counter: its sum, minus any amount that was concurrently
    /// unset, and minus outdated or duplicate copies of other writers' amounts.
    pub(crate) fn counted_amount(self, held: &Held<'_>) -> i128 {
        debug_assert_eq!(held.head.rule, MergeRule::Counter);
        if !held.has_stamps() {
            let unset = held.unset_upto.and_then(|unset| unset.total).or_else(|| held.cut().map(|(_, total)| total));
            return i128::from(held.total()) - i128::from(unset.unwrap_or(0));
        }
        let left_out = held.copies(&held.stamp).filter(|copy| !self.copy_counts(held, copy));
        i128::from(held.total()) - left_out.map(|copy| i128::from(copy.amount)).sum::<i128>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::SlotSet;
    use crate::config::Limits;
    use crate::state::disk::estimates::Estimates;
    use crate::state::manifest::Installed;
    use crate::state::shared::values::SharedValue;
    use crate::state::store::{Born, LogId, Stamp, Store};
    use crate::types::{Class, Instant, NodeId, Rng, Span};
    use crate::wire::{Draft, Nature};

    const KEY: &[u8] = b"key";
    const VERSIONS: u32 = 3;

    fn log_of(nth: u32) -> LogId {
        let owner = NodeId::from_u64(u64::from(nth / 2 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        LogId { owner, generation: 1 + nth % 2 }
    }

    /// Encodes a contribution of `own` in the form that old data folders have. It copies and overwrites writes of `logs`.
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
        // Without this byte, the removals are inexact.
        value.extend((removes > 0 && age > 0).then_some(1));
        value
    }

    fn limits() -> Limits {
        Limits { state_keys: 2_048, state_bytes: 1 << 18, ..Limits::for_members(8) }
    }

    struct Writers {
        store: Store,
        estimates: Estimates,
        installed: Installed,
    }

    impl Writers {
        fn new() -> Self {
            let limits = limits();
            let estimates = Estimates::new(Store::entry_slots(&limits), Instant::ZERO);
            Self { store: Store::new(&limits), estimates, installed: Installed::new(&limits) }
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

        /// Returns the slots that a view copies again because of an entry.
        fn marked_for(&mut self, slot: EntrySlot) -> Box<SlotSet<EntrySlot>> {
            self.store.changed = Some(Box::new(SlotSet::new(Store::entry_slots(&limits()))));
            self.store.mark_changed(slot);
            self.store.changed.take().expect("it was just set")
        }

        /// Writes an entry, and checks that a view learns of each share that it changes.
        fn write_in_view(&mut self, stamp: Stamp, value: &[u8]) -> usize {
            let slots: Vec<_> = self.store.contributions(KEY).collect();
            let before: Vec<_> = slots.iter().map(|slot| self.share(*slot)).collect();
            let new = self.write(stamp, value);
            let marks = self.marked_for(new);
            let changed = slots.iter().zip(before).filter(|(slot, share)| self.share(**slot) != *share);
            changed.map(|(slot, _)| assert!(marks.contains(*slot), "a view misses a change by {stamp:?}")).count()
        }

        /// Compares the result for each copy with that of the specification, which looks at all entries. Returns the number
        /// of outdated copies.
        fn check_copies(&self) -> usize {
            let keys = self.reader();
            let all: Vec<_> = keys.contributions_to(KEY).collect();
            let others = |held: &Held<'_>| {
                let slot = held.slot;
                all.iter().filter(move |other| other.slot != slot)
            };
            let is_outdated = |held: &Held<'_>, copy| others(held).any(|other| other.outdates(held, &copy));
            let is_superseded = |held: &Held<'_>| {
                others(held).any(|other| other.supersedes(&held.stamp))
                    || held.has_only_copies() && held.copies(&held.stamp).all(|copy| is_outdated(held, copy))
            };
            let mut outdated = 0;
            for (holder, copy) in all.iter().flat_map(|held| held.copies(&held.stamp).map(move |copy| (held, copy))) {
                let is_first = |other: &Held<'_>| {
                    let equal = other.copies(&other.stamp).find(|equal| equal.stamp == copy.stamp);
                    other.stamp < holder.stamp
                        && equal.is_some_and(|equal| !is_outdated(other, equal) && !is_superseded(other))
                };
                let is_own = copy.stamp.has_same_generation(&holder.stamp);
                let counts = !is_outdated(holder, copy) && (is_own || !all.iter().any(is_first));
                assert_eq!(keys.copy_counts(holder, &copy), counts, "{copy:?} in {:?}", holder.stamp);
                assert_eq!(keys.is_superseded(holder), is_superseded(holder), "{:?}", holder.stamp);
                outdated += usize::from(is_outdated(holder, copy));
            }
            assert_eq!(keys.each_counting(KEY, |_| true).count(), keys.counting(KEY).count());
            outdated
        }
    }

    /// Encodes a counter that has nothing but copies of 7 each.
    fn taker(copied: &[Stamp], overwritten: &[Stamp]) -> Vec<u8> {
        let only_copies = Stamp { owner: NodeId::from_u64(1), life: 0, version: 0 };
        let all = [copied, &[only_copies], overwritten].concat();
        let mut value = vec![MergeRule::Counter as u8, 0, all.len() as u8, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        value.extend(all.iter().flat_map(|stamp| stamp.to_bytes()));
        value.extend((7 * copied.len() as i64).to_le_bytes());
        value.extend(copied.iter().flat_map(|_| 7_i64.to_le_bytes()));
        value
    }

    /// Returns the entries of a partition in which one member on each side has taken over the same account. Then each of
    /// the first half has been taken over in turn, and the first of the second half has run on after all had done that to it.
    fn after_partition(sides: u32) -> Vec<(Stamp, Vec<u8>)> {
        let (account, mut logs) = (log_of(0).at(1), Vec::from_iter((1..=sides).map(|nth| log_of(2 * nth))));
        logs.sort_unstable();
        let (gone, left) = logs.split_at(logs.len() / 2);
        let gone_ones = gone.iter().map(|log| (log.at(1), taker(&[account], &[])));
        let successors = gone.iter().zip(left).map(|(gone, log)| {
            let mut value = taker(&[account], &[gone.at(1), left[0].at(1)]);
            // The mark after the first one says that the copy was in the version before this one already.
            value[2] += 1;
            let (at, age) = (12 + 2 * Stamp::LEN, Stamp { owner: NodeId::from_u64(1), life: 0, version: 0 });
            value.splice(at..at, age.to_bytes());
            (log.at(2), value)
        });
        gone_ones.chain(successors).collect()
    }

    #[test]
    fn the_index_finds_all_that_a_scan_does() {
        const LOGS: u32 = 8;
        let (mut outdated, mut changed) = (0, 0);
        for seed in 0..400 {
            let (mut rng, mut writers) = (Rng::from_seed(seed), Writers::new());
            let rule = if seed % 2 == 0 { MergeRule::Counter } else { MergeRule::Set };
            // With more writers than logs that they name, a copy has many rivals.
            for log in (0..if seed % 50 < 2 { 8 * LOGS } else { LOGS }).map(log_of) {
                let value = draw(&mut rng, rule, log, 0..LOGS + 2);
                changed += writers.write_in_view(log.at((1 + rng.below(VERSIONS)).into()), &value);
            }
            outdated += writers.check_copies();
        }
        assert!(outdated > 1_000 && changed > 1_000, "{outdated} copies were outdated, and {changed} shares changed");
    }

    #[test]
    fn one_of_many_rivals_counts_in_any_order() {
        for seed in 0..4 {
            let (mut rng, mut writers, mut entries) = (Rng::from_seed(seed), Writers::new(), after_partition(40));
            while !entries.is_empty() {
                let (stamp, value) = entries.swap_remove(rng.below(entries.len() as u32) as usize);
                writers.write_in_view(stamp, &value);
                assert_eq!(writers.reader().shared(KEY), Some((MergeRule::Counter, SharedValue::Number(7))));
            }
            writers.check_copies();
        }
    }

    #[test]
    fn a_view_learns_that_many_copies_are_outdated_at_once() {
        let (mut writers, sides) = (Writers::new(), 40);
        for nth in 1..=sides {
            writers.write(log_of(2 * nth).at(1), &taker(&[log_of(0).at(1)], &[]));
        }
        assert_eq!(writers.write_in_view(log_of(1).at(1), &taker(&[log_of(0).at(2)], &[])), sides as usize);
    }
}
