//! Merges the contributions of all writers of a shared key into its value.
//!
//! Any contribution may supersede any other, and comparing all pairs would be slow for a key with many writers. So a
//! read sorts a batch of contributions by log, and looks up each [target](super) in it by binary search.

use core::ops::Deref;

use arrayvec::ArrayVec;

use crate::bounded::{EntrySlot, LogSlot};
use crate::context::Context;
use crate::events::Event;
use crate::state::States;
use crate::state::encoding::{Contribution, LOGICAL_BITS, Target, elements_of, greater};
use crate::state::reader::Reader;
use crate::state::store::{LogId, LogKind, Stamp};
use crate::types::MergeRule;

/// A read of a shared key compares this many writers' entries, or additions to a set, with all others in one pass.
pub(super) const BATCH: usize = 1_024;

/// One bit for each item of a batch.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::state) struct BatchBits([u64; BATCH / 64]);

impl BatchBits {
    /// Sets the bit of an item. `nth` is its index in the whole sequence, not in the batch.
    pub(in crate::state) const fn set(&mut self, nth: usize) {
        self.0[nth % BATCH / 64] |= 1 << (nth % 64);
    }

    pub(in crate::state) const fn get(&self, nth: usize) -> bool {
        self.0[nth % BATCH / 64] & 1 << (nth % 64) != 0
    }
}

/// The merged value of a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SharedValue<'a> {
    /// No value: no member has written the key, or it was unset.
    Absent,
    /// A value.
    Bytes(&'a [u8]),
    /// The value of a counter: the sum of all amounts, limited to the range of an `i64`.
    Number(i64),
    /// A set. [`Node::shared_elements`](crate::Node::shared_elements) returns its elements.
    Set,
    /// Concurrent writes that no other write has replaced.
    /// [`Node::shared_contributions`](crate::Node::shared_contributions) returns them.
    Conflict,
}

/// The contribution of one writer to a shared key.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct SharedContribution<'a> {
    /// The writer, the generation in which it began to write shared keys, and the version of the write in one of its
    /// logs. If the contribution is a checkpoint's sum over many former writers, the owner is not the id of a member.
    pub stamp: Stamp,
    /// The rule by which concurrent writes are merged.
    pub rule: MergeRule,
    /// Whether the contribution says that the key has no value.
    pub absent: bool,
    /// Whether the contribution has no part in the value: another write has replaced it, or it only retracts other
    /// writes.
    pub dominated: bool,
    /// The time of the write by a hybrid clock, in milliseconds since 1970. It is 0 unless the rule is
    /// [`MergeRule::Latest`].
    pub wall_ms: u64,
    /// The value, or for a counter the sum of the amounts in this contribution (a little-endian `i64`). The sum can
    /// include amounts of departed members, and amounts that a concurrent unset has removed. For a set, use
    /// [`Node::shared_elements`](crate::Node::shared_elements).
    pub said: &'a [u8],
}

/// One writer's decoded entry for a shared key, with its place in the store.
#[derive(Clone, Copy, Debug)]
pub(in crate::state) struct Held<'a> {
    pub slot: EntrySlot,
    pub stamp: Stamp,
    pub key: &'a [u8],
    /// The last addition in this entry that a concurrent unset has removed, if any. Later additions still count.
    /// Only [`Reader::judged`] sets this field.
    pub unset_upto: Option<Target>,
    contribution: Contribution<'a>,
}

impl<'a> Deref for Held<'a> {
    type Target = Contribution<'a>;

    fn deref(&self) -> &Contribution<'a> {
        &self.contribution
    }
}

/// Converts to `i64`, saturating.
pub(in crate::state) fn clamped(amount: i128) -> i64 {
    i64::try_from(amount).unwrap_or(if amount > 0 { i64::MAX } else { i64::MIN })
}

/// Returns the greater of two values for [`MergeRule::Max`], the smaller one for [`MergeRule::Min`], and otherwise `a`.
pub(in crate::state) fn extreme<'a>(rule: MergeRule, a: &'a [u8], b: &'a [u8]) -> &'a [u8] {
    if rule == MergeRule::Max && greater(b, a) || rule == MergeRule::Min && greater(a, b) { b } else { a }
}

impl<'a> Reader<'a> {
    /// Decodes the entry in a slot as one writer's entry for a shared key. Returns `None` for other entries, for
    /// tombstones, for entries that [wait for earlier versions](crate::state::store::Store::is_held_back), and for
    /// those of a checkpoint that is not installed.
    pub(in crate::state) fn held_at(self, slot: EntrySlot) -> Option<Held<'a>> {
        let (entry, stamp) = (self.store.get(slot), self.store.stamp_of(slot));
        if !entry.is_shared()
            || entry.is_tombstone()
            || self.installed.is_pending(stamp.log())
            || self.store.is_held_back(slot)
        {
            return None;
        }
        let (key, value) = self.store.key_value(slot);
        Some(Held { slot, stamp, key, unset_upto: None, contribution: Contribution::read(value)? })
    }

    /// Returns the entries of shared keys in a log.
    pub(in crate::state) fn held_in(self, log: LogSlot) -> impl Iterator<Item = Held<'a>> + 'a {
        self.store.entries_after(log, 0).filter_map(move |slot| self.held_at(slot))
    }

    /// Returns the entries of all writers of a shared key.
    pub(in crate::state) fn contributions_to(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.store.contributions(key).filter_map(move |slot| self.held_at(slot))
    }

    /// Returns the other entries of the shared key to which `held` belongs.
    pub(in crate::state) fn others(self, held: &Held<'a>) -> impl Iterator<Item = Held<'a>> + use<'a> {
        let slot = held.slot;
        self.contributions_to(held.key).filter(move |other| other.slot != slot)
    }

    /// Returns the next contribution from the slot `from` on that `is_wanted` accepts. Only the first accepted
    /// contribution of each key is returned, so a scan of the store visits each key once.
    pub(in crate::state) fn next_key_with(
        self,
        from: EntrySlot,
        is_wanted: impl Fn(&Held<'_>) -> bool,
    ) -> Option<Held<'a>> {
        let slots =
            core::iter::successors(self.store.first_held_from(from), |slot| self.store.first_held_from(slot.next()));
        let mut wanted = slots.filter_map(|slot| self.held_at(slot)).filter(&is_wanted);
        wanted
            .find(|held| self.contributions_to(held.key).find(&is_wanted).is_some_and(|first| first.slot == held.slot))
    }

    /// Whether a writer's entry for a shared key is obsolete: another entry lists it as overwritten, or it has nothing
    /// but outdated copies of other writers' entries.
    pub(in crate::state) fn is_superseded(self, held: &Held<'_>) -> bool {
        self.others(held).any(|other| other.supersedes(&held.stamp)) || self.has_only_outdated_copies(held, |_| true)
    }

    /// Returns the contributions to a key that have not [lapsed](crate::state::disk::estimates), and for each whether it
    /// [is superseded](Self::is_superseded).
    fn judged(self, key: &'a [u8]) -> impl Iterator<Item = (Held<'a>, bool)> + 'a {
        let has_stamps = self.contributions_to(key).any(|held| held.has_stamps());
        let (mut named, mut partly_unset) = (BatchBits::default(), BatchBits::default());
        let all = self.contributions_to(key).enumerate().map(move |(nth, mut held)| {
            if !has_stamps {
                return (held, false);
            }
            if nth % BATCH == 0 {
                (named, partly_unset) = self.named_in_batch(key, nth);
            }
            if partly_unset.get(nth) {
                let unsets = self.others(&held).filter(|other| other.stamp.log().kind() == LogKind::Totals);
                let targets =
                    unsets.flat_map(|unset| unset.targets()).filter(|target| held.stamp.covers(&target.stamp));
                held.unset_upto = targets.max_by_key(|target| target.stamp);
            }
            (held, named.get(nth) || self.has_only_outdated_copies(&held, |_| true))
        });
        all.filter(move |(held, _)| !self.estimates.has_lapsed(held.slot))
    }

    /// Returns two bits for each entry of a shared key, in the batch that begins at `first`: whether the entry is
    /// overwritten, and whether an unset has removed its earlier additions.
    fn named_in_batch(self, key: &[u8], first: usize) -> (BatchBits, BatchBits) {
        let mut batch = ArrayVec::<(LogId, EntrySlot, u16), BATCH>::new();
        batch.extend(
            self.contributions_to(key)
                .skip(first)
                .take(BATCH)
                .zip(0..)
                .map(|(held, nth)| (held.stamp.log(), held.slot, nth)),
        );
        batch.sort_unstable();
        let (mut named, mut partly_unset) = (BatchBits::default(), BatchBits::default());
        for namer in self.contributions_to(key) {
            for target in namer.named_stamps() {
                let Ok(at) = batch.binary_search_by_key(&target.log(), |(log, ..)| *log) else { continue };
                let (log, slot, nth) = batch[at];
                if target.version >= self.store.get(slot).version() && slot != namer.slot {
                    named.set(nth.into());
                } else if namer.stamp.log().kind() == LogKind::Totals
                    && log.kind().is_of_writer()
                    && self.held_at(slot).is_some_and(|held| has_part_upto(&held, &target))
                {
                    partly_unset.set(nth.into());
                }
            }
        }
        (named, partly_unset)
    }

    /// Returns the entries of a shared key that no other write has overwritten. The key's value is merged from them.
    pub(in crate::state) fn counting(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.judged(key).filter_map(|(held, is_superseded)| (!is_superseded && !held.head.retracts).then_some(held))
    }

    pub(crate) fn shared(self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        let (mut unset, mut merged) = (None, None::<(MergeRule, &[u8])>);
        let (mut latest_at, mut latest) = (None, SharedValue::Absent);
        // The sum has 128 bits until the end, so that it does not depend on the order of the contributions.
        let (mut sum, mut all_equal) = (0, true);
        for held in self.counting(key) {
            let rule = held.head.rule;
            if latest_at < Some((held.head.clock, held.stamp)) {
                latest_at = Some((held.head.clock, held.stamp));
                latest = if held.head.absent { SharedValue::Absent } else { SharedValue::Bytes(held.content) };
            }
            if held.head.absent {
                unset = Some(rule);
                continue;
            }
            let (first_rule, value) = merged.get_or_insert((rule, held.content));
            if *first_rule != rule {
                return Some((MergeRule::Conflict, SharedValue::Conflict));
            }
            match rule {
                MergeRule::Conflict => all_equal &= *value == held.content,
                MergeRule::Max | MergeRule::Min => *value = extreme(rule, value, held.content),
                MergeRule::Counter => sum += self.counted_amount(&held),
                MergeRule::Latest | MergeRule::Set => {}
            }
        }
        let Some((rule, value)) = merged else { return unset.map(|rule| (rule, SharedValue::Absent)) };
        let value = match rule {
            MergeRule::Conflict if unset.is_some() || !all_equal => SharedValue::Conflict,
            MergeRule::Conflict | MergeRule::Max | MergeRule::Min => SharedValue::Bytes(value),
            MergeRule::Latest => latest,
            MergeRule::Counter => SharedValue::Number(clamped(sum)),
            MergeRule::Set => SharedValue::Set,
        };
        Some((rule, value))
    }

    /// Returns all contributions to a shared key in their public form.
    pub(crate) fn shown_contributions(self, key: &'a [u8]) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.judged(key).map(move |(held, is_superseded)| SharedContribution {
            stamp: self.store.shown_stamp(held.slot),
            rule: held.head.rule,
            absent: held.head.absent,
            dominated: held.head.retracts || is_superseded,
            wall_ms: held.head.clock >> LOGICAL_BITS,
            // The content of a counter begins with its sum, in 8 bytes. Amounts copied from departed writers may
            // follow.
            said: if held.head.rule == MergeRule::Counter {
                held.content.get(..8).unwrap_or(held.content)
            } else {
                held.content
            },
        })
    }
}

impl States {
    /// Emits [`Event::Conflict`] if the key of the newly stored contribution in `slot` has conflicting values.
    pub(in crate::state) fn emit_conflict(&mut self, cx: &mut Context, slot: EntrySlot) {
        let key = self.store.key(slot);
        let rule = self.reader().held_at(slot).map(|held| held.head.rule);
        let merges = rule != Some(MergeRule::Conflict)
            && self.reader().contributions_to(key).all(|held| Some(held.head.rule) == rule);
        let is_sum = self.store.stamp_of(slot).log().kind() == LogKind::Checkpoint;
        if !merges && !is_sum && matches!(self.reader().shared(key), Some((_, SharedValue::Conflict))) {
            cx.counters.state_conflicts += 1;
            let conflict = self.store.state_ref(slot, false);
            cx.emit(Event::Conflict(conflict));
        }
    }
}

/// Whether a writer's entry for a shared key still includes an element or an amount that was added by `write` or before
/// it.
pub(super) fn has_part_upto(account: &Held<'_>, write: &Stamp) -> bool {
    has_element_upto(account, write) || account.since().is_some_and(|since| since <= write.version)
}

/// Whether a writer's entry for a set has an element that its log added by `write` or before it.
pub(in crate::state) fn has_element_upto(held: &Held<'_>, write: &Stamp) -> bool {
    is_set(held)
        && elements_of(held.stamp.owner, held.content).any(|(dot, _)| write.covers(&dot.log().at(dot.tag.into())))
}

/// Whether a contribution has the rule [`MergeRule::Set`] and is not an unset.
pub(in crate::state) fn is_set(held: &Held<'_>) -> bool {
    held.head.rule == MergeRule::Set && !held.head.absent
}
