//! Merges the contributions of all writers of a shared key into its value. The head of `takeover` explains the words
//! that are used here, such as *account*, *superseded* and *outdated*.
//!
//! Any contribution may replace any other one, but most replace none. To compare all pairs would take long if a key has
//! many writers. So a read first collects in a Bloom filter what the contributions replace or remove. A contribution
//! or an element is compared with all contributions only if the filter may contain it.

use crate::bounded::BloomFilter;
use crate::event::Event;
use crate::merge_rule::MergeRule;
use crate::node::Node;
use crate::node::context::Context;
use crate::node::state::States;
use crate::node::state::accounts::clamped;
use crate::node::state::shared_keys::LOGICAL_BITS;
use crate::state::{AccountCopy, Contribution, Stamp, elements_of, greater};

/// The merged value of a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SharedValue<'a> {
    /// No value: no member has written the key, or it was unset.
    Absent,
    /// A value.
    Bytes(&'a [u8]),
    /// The value of a counter: the sum of all amounts, limited to the range of an `i64`.
    Number(i64),
    /// A set. [`Node::shared_elements`] returns its elements.
    Set,
    /// Concurrent writes that no other write has replaced. [`Node::shared_contributions`] returns them.
    Conflict,
}

/// The contribution of one writer to a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SharedContribution<'a> {
    /// The identity of the write: its owner, generation and version.
    pub stamp: Stamp,
    /// The rule by which concurrent writes are merged.
    pub rule: MergeRule,
    /// Whether the contribution says that the key has no value.
    pub absent: bool,
    /// Whether the contribution does not count any more. Another write has replaced it, or it only takes back an
    /// earlier contribution of its own writer.
    pub dominated: bool,
    /// The time of the write by a hybrid clock, in milliseconds since 1970. It is 0 unless the rule is
    /// [`MergeRule::Latest`].
    pub wall_ms: u64,
    /// The content. This is the value, or for a counter the sum of the amounts in this contribution (an `i64` in 8
    /// bytes, little-endian). It can include amounts of members that have gone. Use [`Node::shared_elements`] for a
    /// set.
    pub said: &'a [u8],
    slot: u32,
}

/// Returns the number that stands for the owner and the generation of a write in a Bloom filter.
fn generation_hash(write: &Stamp) -> u64 {
    write.owner.as_u64() ^ u64::from(write.life)
}

impl States {
    /// Returns all contributions to a shared key that are held here, with their slots. Tombstones are left out.
    pub(super) fn contributions_to<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (u32, Contribution<'a>)> + 'a {
        let store = &self.store;
        let held = store.contributions(key).filter(|slot| !store.get(*slot).is_tombstone());
        held.filter_map(|slot| Some((slot, Contribution::read(store.value(slot))?)))
    }

    /// Whether a contribution does not count any more. Either another one names it as replaced, or it contains only
    /// copies of other contributions, and all of these are out of date.
    pub(super) fn is_superseded(&self, key: &[u8], slot: u32) -> bool {
        let stamp = self.stamp_of(slot);
        let others = || self.contributions_to(key).filter(|(other, _)| *other != slot);
        if others().any(|(_, held)| held.supersedes(&stamp)) {
            return true;
        }
        self.has_only_outdated_copies(key, slot, |_| true)
    }

    /// Returns the same as [`States::contributions_to`], and for each contribution whether it
    /// [is superseded](States::is_superseded).
    fn contributions_with_superseded_flag<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = (u32, Contribution<'a>, bool)> + 'a {
        let mut replaced = BloomFilter::EMPTY;
        for (slot, held) in self.contributions_to(key) {
            // Skip the writer's own generation. It has only this contribution, which cannot supersede itself.
            for write in held.named_stamps().filter(|write| !write.has_same_generation(&self.stamp_of(slot))) {
                replaced.insert(generation_hash(&write));
            }
        }
        self.contributions_to(key).map(move |(slot, held)| {
            let needs_check = replaced.may_contain(generation_hash(&self.stamp_of(slot))) || held.has_only_copies();
            debug_assert!(needs_check || !self.is_superseded(key, slot));
            (slot, held, needs_check && self.is_superseded(key, slot))
        })
    }

    /// Whether a contribution contains nothing but copies of others, and none of them counts any more. Other
    /// contributions show whether a copy counts. `is_evidence` selects those that are examined.
    pub(super) fn has_only_outdated_copies(&self, key: &[u8], slot: u32, is_evidence: impl Fn(u32) -> bool) -> bool {
        let by = self.stamp_of(slot);
        let is_outdated = |copy: AccountCopy| {
            let mut others = self.contributions_to(key).filter(|(other, _)| *other != slot && is_evidence(*other));
            others.any(|(other, held)| self.outdates(other, &held, &by, &copy))
        };
        let held = Contribution::read(self.store.value(slot)).filter(Contribution::has_only_copies);
        held.is_some_and(|held| held.copies(&by).all(is_outdated))
    }

    /// Whether the contribution `held` in `slot` shows that a copy in another contribution is outdated. `copy` is a
    /// copy of the account of a member A: of everything that A had contributed up to one of its writes. The copy is in
    /// the contribution with the stamp `by`. It is outdated in each of these cases:
    ///
    /// - `held` has replaced that write of A or a later one, and has no copy of A's account up to the replaced write.
    /// - `held` is a later write of A, or has a later copy of A's account.
    /// - `held` has replaced or copied a contribution from the writer of `by` that had the copy already, but has no
    ///   copy of A's account itself. Then the writer of `held` has merged this account into its own, or another member
    ///   has taken it over.
    ///
    /// If A itself has written `by` in the same generation, only the first case applies, because `by` is then A's
    /// latest write.
    pub(super) fn outdates(&self, slot: u32, held: &Contribution<'_>, by: &Stamp, copy: &AccountCopy) -> bool {
        let (stamp, account) = (self.stamp_of(slot), &copy.stamp);
        let is_copied = |named: Stamp| held.copied_stamps().any(|other| other == named);
        let mut covering = held.named_stamps().filter(|named| named.covers(account));
        if account.has_same_generation(by) {
            return covering.any(|named| !is_copied(named));
        }
        stamp.has_same_generation(account) && stamp.version > account.version
            || covering.any(|named| named.version > account.version || !is_copied(named))
            || held.named_stamps().any(|named| named.has_same_generation(by) && named.version >= copy.since)
                && !held.copied_stamps().any(|other| other.has_same_generation(account))
    }

    /// Returns the contributions that count in the value of a key.
    pub(super) fn counting<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.shared_contributions(key).filter(|held| !held.dominated)
    }

    pub(in crate::node) fn shared_contributions<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.contributions_with_superseded_flag(key).map(move |(slot, held, is_superseded)| SharedContribution {
            stamp: self.stamp_of(slot),
            rule: held.head.rule,
            absent: held.head.absent,
            dominated: held.head.retracts || is_superseded,
            wall_ms: held.head.clock >> LOGICAL_BITS,
            // The content of a counter begins with the total, in 8 bytes. The amounts of the copies follow, and are
            // left out here.
            said: if held.head.rule == MergeRule::Counter {
                held.content.get(..8).unwrap_or(held.content)
            } else {
                held.content
            },
            slot,
        })
    }

    #[cfg(any(test, feature = "sim"))]
    pub(in crate::node) fn shared_writes<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (Stamp, Stamp)> + 'a {
        self.contributions_to(key).flat_map(|(slot, held)| {
            let holder = self.stamp_of(slot);
            held.copied_stamps().chain(core::iter::once(holder)).map(move |write| (holder, write))
        })
    }

    pub(in crate::node) fn shared<'a>(&'a self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        let mut rules = self.counting(key).filter(|held| !held.absent).map(|held| held.rule);
        let rule = rules.next().or_else(|| self.counting(key).next().map(|held| held.rule))?;
        if rules.any(|other| other != rule) {
            return Some((MergeRule::Conflict, SharedValue::Conflict));
        }
        let mut values = self.counting(key).filter(|held| !held.absent);
        let value = match (rule, values.next()) {
            (MergeRule::Conflict, first) => {
                let absent = self.counting(key).any(|held| held.absent);
                match first {
                    None => SharedValue::Absent,
                    // Two equal values are no conflict.
                    Some(one) if !absent && values.all(|other| other.said == one.said) => SharedValue::Bytes(one.said),
                    Some(_) => SharedValue::Conflict,
                }
            }
            (_, None) => SharedValue::Absent,
            (MergeRule::Latest, Some(_)) => {
                let clock = |held: &SharedContribution<'_>| (self.clock_of(held), held.stamp);
                let last = self.counting(key).max_by_key(clock)?;
                if last.absent { SharedValue::Absent } else { SharedValue::Bytes(last.said) }
            }
            (MergeRule::Max, Some(one)) => SharedValue::Bytes(
                values.map(|other| other.said).fold(one.said, |a, b| if greater(b, a) { b } else { a }),
            ),
            (MergeRule::Min, Some(one)) => SharedValue::Bytes(
                values.map(|other| other.said).fold(one.said, |a, b| if greater(a, b) { b } else { a }),
            ),
            (MergeRule::Counter, Some(_)) => SharedValue::Number(self.sum_of(key)),
            (MergeRule::Set, Some(_)) => SharedValue::Set,
        };
        Some((rule, value))
    }

    /// Returns the hybrid clock of a contribution. Unlike [`SharedContribution::wall_ms`], it also counts the writes
    /// within one millisecond.
    fn clock_of(&self, held: &SharedContribution<'_>) -> u64 {
        Contribution::read(self.store.value(held.slot)).map_or(0, |held| held.head.clock)
    }

    /// Returns the sum of a counter. The sum is computed in 128 bits and limited to 64 bits only at the end, so it does
    /// not depend on the order of the contributions.
    fn sum_of(&self, key: &[u8]) -> i64 {
        let counting = self.contributions_with_superseded_flag(key).filter(|(_, _, is_superseded)| !is_superseded);
        clamped(counting.map(|(slot, held, _)| self.counted_amount(key, slot, &held)).sum())
    }

    /// Reports a conflict to the embedder, if concurrent writes to the key of the contribution in `slot` conflict.
    /// Called when this contribution was stored.
    pub(super) fn emit_conflict(&mut self, cx: &mut Context, slot: u32) {
        let (key, value) = self.store.key_value(slot);
        let rule = Contribution::read(value).map(|held| held.head.rule);
        let is_same = |(_, held): (u32, Contribution<'_>)| Some(held.head.rule) == rule;
        if rule != Some(MergeRule::Conflict) && self.contributions_to(key).all(is_same) {
            // All contributions have the same rule, and it merges concurrent writes without a conflict.
            return;
        }
        if matches!(self.shared(key), Some((_, SharedValue::Conflict))) {
            cx.counters.state_conflicts += 1;
            let conflict = self.state_ref(slot, false);
            cx.emit(Event::Conflict(conflict));
        }
    }
}

impl Node {
    /// Returns the contributions of all writers to a shared key, in no particular order. Contributions that do not
    /// count any more are included until they are removed.
    pub fn shared_contributions<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.states.shared_contributions(key)
    }

    /// Returns the writes that the contributions to a shared key hold: the contribution's own, and the last write in
    /// each of its copies. Each pair has the stamp of the contribution, and then that of the write. Only tests and
    /// simulations use this.
    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn shared_writes<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (Stamp, Stamp)> + 'a {
        self.states.shared_writes(key)
    }

    /// Returns the value of a shared key and its merge rule, or `None` if nothing is held of the key.
    #[must_use]
    pub fn shared<'a>(&'a self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        self.states.shared(key)
    }

    /// Returns the elements of a set, in no particular order. An element that several members have added may occur
    /// repeatedly.
    pub fn shared_elements<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a [u8]> + 'a {
        let (states, removals) = (&self.states, self.states.removal_filter(key));
        let all = states.counting(key).flat_map(|held| {
            elements_of(held.stamp.owner, held.said).map(move |(dot, element)| (held.slot, dot, element))
        });
        all.filter_map(move |(slot, dot, element)| {
            states.is_element(key, &removals, slot, dot, |copy| states.copy_counts(key, slot, copy)).then_some(element)
        })
    }
}
