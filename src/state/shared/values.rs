//! Merges the contributions of all writers of a shared key into its value.
//!
//! Any contribution may supersede any other, and comparing all pairs would be slow for a key with many writers. So a
//! search for a few contributions asks the store's index. A read of all sorts a batch of them by log, and looks up each
//! [target](super) in it by binary search.

use core::fmt::Write;
use core::ops::Deref;

use arrayvec::{ArrayString, ArrayVec};

use super::merge::{Candidates, Outcome, Share, Tally, clamped};
use crate::bounded::EntrySlot;
use crate::context::Context;
use crate::events::Event;
use crate::state::Reader;
use crate::state::encoding::extremes::{Step, steps_in};
use crate::state::encoding::{Contribution, ContributionHead, LOGICAL_BITS, Target, elements_of};
use crate::state::store::{Exclusion, FEW, LogId, LogKind, Mention, Rules, Shape, Stamp};
use crate::types::MergeRule;
use crate::wire::shared_hash;

/// A read of a shared key compares this many writers' entries with all others in one pass.
const BATCH: usize = 1_024;

/// One bit for each item of a batch of 64 times `WORDS`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bits<const WORDS: usize>([u64; WORDS]);

type BatchBits = Bits<{ BATCH / 64 }>;

impl<const WORDS: usize> Bits<WORDS> {
    pub const NONE: Self = Self([0; WORDS]);

    /// Sets the bit of an item. `nth` is its index in the whole sequence, not in the batch.
    pub const fn set(&mut self, nth: usize) {
        self.0[nth / 64 % WORDS] |= 1 << (nth % 64);
    }

    pub const fn get(&self, nth: usize) -> bool {
        self.0[nth / 64 % WORDS] & 1 << (nth % 64) != 0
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
    /// Concurrent writes that no other write has replaced. Only [`Node::merged`](crate::Node::merged) reports this, and
    /// [`Node::shared_contributions`](crate::Node::shared_contributions) returns them.
    Conflict,
}

impl<'a> From<Outcome<&'a [u8]>> for SharedValue<'a> {
    fn from(outcome: Outcome<&'a [u8]>) -> Self {
        match outcome {
            Outcome::Absent => Self::Absent,
            Outcome::Bytes(bytes) => Self::Bytes(bytes),
            Outcome::Number(number) => Self::Number(number),
            Outcome::Set => Self::Set,
            Outcome::Conflict => Self::Conflict,
        }
    }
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
    /// The time of the write by a hybrid clock, in milliseconds since 1970. It is 0 for a counter, a set, a
    /// maximum and a minimum.
    pub wall_ms: u64,
    /// The value, or for a counter the sum of the amounts in this contribution (a little-endian `i64`). The sum can
    /// include amounts of departed members, and amounts that a concurrent unset has removed. For a set, use
    /// [`Node::shared_elements`](crate::Node::shared_elements).
    pub said: &'a [u8],
}

/// One writer's decoded entry for a shared key, with its place in the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Held<'a> {
    pub slot: EntrySlot,
    pub stamp: Stamp,
    pub key: &'a [u8],
    /// The last addition in this entry that an unset has removed, unless the writer has recorded that. Later ones still count.
    /// Only [`Reader::counting`] and [`Reader::counted`] set this field.
    pub unset_upto: Option<UnsetUpto>,
    contribution: Contribution<'a>,
}

const _: () = assert!(size_of::<Held<'_>>() <= 128, "each copy of a larger value calls `memcpy`");

/// A [target](super) in the log of the entry that it refers to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnsetUpto {
    pub version: u64,
    /// For a counter: its running total at that version.
    pub total: Option<i64>,
}

/// Returns the share of a write in a [checksum](checksum_of).
pub(crate) fn hash_of(write: Stamp) -> u64 {
    shared_hash(&write.to_bytes()).as_u64()
}

/// Returns the checksum of a checkpoint's total. For an account, and for a total without one, it is the hash of the stamp.
pub(crate) fn checksum_of(held: &Held<'_>) -> u64 {
    held.checksum().filter(|_| held.stamp.log().kind() == LogKind::Checkpoint).unwrap_or_else(|| hash_of(held.stamp))
}

impl<'a> Deref for Held<'a> {
    type Target = Contribution<'a>;

    fn deref(&self) -> &Contribution<'a> {
        &self.contribution
    }
}

impl<'a> Held<'a> {
    fn steps(&self) -> impl Iterator<Item = Step<'a>> + Clone + use<'a> {
        steps_in(self.encoded_steps())
    }

    /// Takes the part away that an unset has removed.
    fn cut_at(mut self, upto: Option<UnsetUpto>) -> Self {
        let reached = upto.and_then(|upto| self.steps().take_while(|step| step.from <= upto.version).last());
        self.contribution.content = reached.map_or(self.content, |step| step.value);
        Self { unset_upto: upto, ..self }
    }

    /// Returns the steps of a maximum or a minimum that no unset has reached.
    pub fn steps_left(&self) -> impl Iterator<Item = Step<'a>> + Clone + use<'a> {
        let cut = self.unset_upto.map_or(0, |upto| upto.version);
        self.steps().filter(move |step| step.from > cut)
    }

    /// Returns the program's last write that the entry stands for. Its writer may have [cleaned](super::cleaning) it since.
    pub fn last_write(&self) -> Stamp {
        self.cleaned_from.map_or(self.stamp, |version| self.stamp.log().at(version.get().min(self.stamp.version)))
    }
}

/// Returns the greater of two values for [`MergeRule::Max`], the smaller one for [`MergeRule::Min`], and otherwise `a`.
pub(crate) fn extreme<'a>(rule: MergeRule, a: &'a [u8], b: &'a [u8]) -> &'a [u8] {
    if rule.prefers(b, a) { b } else { a }
}

impl<'a> Reader<'a> {
    /// Decodes the entry in a slot as one writer's entry for a shared key. Returns `None` for other entries, for
    /// tombstones, for entries that [wait for earlier versions](crate::state::store::Store::is_held_back), and for
    /// those that are hidden, cancelled, or in a checkpoint that is not installed.
    #[inline(always)]
    pub(crate) fn held_at(self, slot: EntrySlot) -> Option<Held<'a>> {
        let held = self.decoded(slot)?;
        if self.installed.hides(held.stamp.log(), slot) || self.store.is_entry_hidden(slot) { None } else { Some(held) }
    }

    /// Like [`Self::held_at`], but also for hidden entries and all checkpoints.
    #[inline(always)]
    pub(crate) fn decoded(self, slot: EntrySlot) -> Option<Held<'a>> {
        let entry = self.store.get(slot);
        if !entry.is_shared() || entry.is_tombstone() || self.store.is_held_back(slot) {
            return None;
        }
        let (stamp, (key, value)) = (self.store.stamp_of(slot), self.store.key_value(slot));
        Some(Held { slot, stamp, key, unset_upto: None, contribution: Contribution::read(value)? })
    }

    /// Returns a log's entry for a shared key.
    pub(crate) fn contribution_in(self, log: LogId, key: &'a [u8]) -> Option<Held<'a>> {
        self.store.contributions_by(log, key).find_map(|slot| self.held_at(slot))
    }

    /// Returns the entries of a shared key that may have a mention.
    pub(super) fn mentioning(self, key: &'a [u8], mention: Mention<'a>) -> impl Iterator<Item = Held<'a>> + 'a {
        self.store.mentioning(key, mention).filter_map(move |slot| self.held_at(slot))
    }

    /// Returns the entries that supersede a write to a shared key, some of them repeatedly.
    pub(super) fn superseders(self, key: &'a [u8], write: Stamp) -> impl Iterator<Item = Held<'a>> + 'a {
        self.store.superseders(key, write).filter_map(move |slot| self.held_at(slot))
    }

    /// Returns the other entries that supersede `held`, some of them repeatedly.
    pub(crate) fn superseders_of(self, held: &Held<'a>) -> impl Iterator<Item = Held<'a>> + use<'a> {
        let slot = held.slot;
        self.superseders(held.key, held.last_write()).filter(move |other| other.slot != slot)
    }

    /// Returns the last write to a key that a wanted entry names, among `last` and the earlier writes of its log. Looks
    /// at `tried` entries of each visibility of names, and stops at the first version that `matters` rejects.
    pub(super) fn last_named(
        self,
        key: &'a [u8],
        last: Stamp,
        tried: usize,
        matters: impl Fn(u64) -> bool,
        is_wanted: impl Fn(&Held<'a>) -> bool,
    ) -> Option<Target> {
        let named = self.store.namers(key, last).filter_map(|namers| {
            namers.take(tried).take_while(|(version, _)| matters(*version)).find_map(|(version, slot)| {
                let mut targets = self.held_at(slot).filter(&is_wanted)?.targets();
                targets.find(|target| target.stamp == last.log().at(version))
            })
        });
        named.max_by_key(|target| target.stamp)
    }

    /// Returns the entries of a shared key that have [copies](super::copies) of the accounts or elements of other logs.
    pub(super) fn takers(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.shaped(key, Shape::is_taker)
    }

    /// Returns the entries of a shared key that list any stamps.
    fn with_stamps(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.shaped(key, Shape::has_stamps)
    }

    /// Returns the entries of a shared key whose shape is wanted. The others take no time.
    pub(super) fn shaped(
        self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = Held<'a>> + 'a {
        let is_wanted = move |shape: Shape| is_wanted(shape) && !shape.is_excluded(Exclusion::HeldBack);
        self.store.contributions_with(key, is_wanted).filter_map(move |slot| self.held_at(slot))
    }

    /// Returns the entries of all writers of a shared key.
    pub(super) fn contributions_to(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.shaped(key, |shape| shape.may_count() || shape.has_stamps())
    }

    /// Whether a writer's entry for a shared key is obsolete: another entry lists it as overwritten, or it has nothing
    /// but outdated copies of other writers' entries.
    pub(crate) fn is_superseded(self, held: &Held<'_>) -> bool {
        self.superseders_of(held).next().is_some() || self.has_only_outdated_copies(held, |_| true)
    }

    /// Returns one entry as [`Self::counting`] would, or `None` if it has no part in the value.
    pub(crate) fn counted(self, held: Held<'a>) -> Option<Held<'a>> {
        let counts = !held.head.retracts
            && !self.estimates.seems_expired(held.slot)
            && !self.store.is_marked(held.slot)
            && !self.is_superseded(&held);
        counts.then(|| held.cut_at(self.unset_upto(&held)))
    }

    /// Returns the last addition in a writer's entry that a concurrent unset has removed.
    fn unset_upto(self, held: &Held<'a>) -> Option<UnsetUpto> {
        let has_parts = is_set(held) || held.since().is_some() || held.steps().next().is_some();
        (held.stamp.log().kind().is_of_writer() && has_parts).then_some(())?;
        let is_unset = |other: &Held<'_>| other.slot != held.slot && other.stamp.log().kind() == LogKind::Totals;
        // Thousands of values may name a write from the time when the key had another rule.
        let removes_part = |version| has_part_upto(held, &held.stamp.log().at(version));
        let last = self.last_named(held.key, held.stamp, usize::MAX, removes_part, is_unset)?;
        Some(UnsetUpto { version: last.stamp.version, total: last.total })
    }

    /// Returns the contributions to a key that do not [seem expired](crate::state::disk::estimates), and for each whether it
    /// [is superseded](Self::is_superseded).
    fn judged(self, key: &'a [u8]) -> impl Iterator<Item = (Held<'a>, bool)> + 'a {
        let all_count = self.with_stamps(key).next().is_none() && !self.store.has_marks();
        let (mut named, mut partly_unset) = (BatchBits::NONE, BatchBits::NONE);
        let all = self.contributions_to(key).enumerate().map(move |(nth, mut held)| {
            if all_count {
                return (held, false);
            }
            if nth % BATCH == 0 {
                (named, partly_unset) = self.named_in_batch(key, nth);
            }
            if partly_unset.get(nth) {
                held = held.cut_at(self.unset_upto(&held));
            }
            (held, named.get(nth) || self.store.is_marked(held.slot) || self.has_only_outdated_copies(&held, |_| true))
        });
        all.filter(move |(held, _)| !self.estimates.seems_expired(held.slot))
    }

    /// Returns two bits for each entry of a shared key, in the batch that begins at `first`: whether the entry is
    /// overwritten, and whether an unset may have removed its earlier additions.
    fn named_in_batch(self, key: &[u8], first: usize) -> (BatchBits, BatchBits) {
        let mut batch = ArrayVec::<(LogId, u64, EntrySlot, u16), BATCH>::new();
        batch.extend(
            self.contributions_to(key)
                .skip(first)
                .take(BATCH)
                .zip(0..)
                .map(|(held, nth)| (held.stamp.log(), held.last_write().version, held.slot, nth)),
        );
        batch.sort_unstable();
        let (mut named, mut partly_unset) = (BatchBits::NONE, BatchBits::NONE);
        for namer in self.with_stamps(key) {
            for target in namer.named_stamps() {
                // A log may have many unsets of one key.
                let end =
                    batch.partition_point(|(log, version, ..)| (*log, *version) <= (target.log(), target.version));
                let covered = batch[..end].iter().rev().take_while(|(log, ..)| *log == target.log());
                covered.filter(|(.., slot, _)| *slot != namer.slot).for_each(|(.., nth)| named.set((*nth).into()));
                let later = batch.get(end).filter(|(log, ..)| *log == target.log());
                if namer.stamp.log().kind() == LogKind::Totals
                    && let Some((.., nth)) = later
                {
                    partly_unset.set((*nth).into());
                }
            }
        }
        (named, partly_unset)
    }

    /// Returns the entries of a shared key that no other write has overwritten. The key's value is merged from them.
    pub(crate) fn counting(self, key: &'a [u8]) -> impl Iterator<Item = Held<'a>> + 'a {
        self.judged(key).filter_map(|(held, is_superseded)| (!is_superseded && !held.head.retracts).then_some(held))
    }

    /// Like [`Self::counting`], but judges the entries one by one, and only those of the wanted shapes. So a caller can take
    /// the first few of thousands.
    pub(crate) fn each_counting(
        self,
        key: &'a [u8],
        is_wanted: impl Fn(Shape) -> bool + 'a,
    ) -> impl Iterator<Item = Held<'a>> + 'a {
        let all = self.store.contributions_left(key, is_wanted).filter_map(move |slot| self.held_at(slot));
        all.filter_map(move |held| self.counted(held))
    }

    /// Whether an entry unsets a plain value, and its key has one. A conflict may end when it goes, even if it is hidden.
    pub(crate) fn is_unset_beside_value(self, slot: EntrySlot) -> bool {
        let (key, value) = self.store.key_value(slot);
        let is_unset = |it: Contribution<'_>| it.head.absent && !it.head.retracts;
        self.store.get(slot).is_shared()
            && self.store.stamp_of(slot).log().kind() != LogKind::Totals
            && Contribution::read(value).is_some_and(is_unset)
            && self.has_shared_value(key)
    }

    /// Whether any value of a key counts.
    pub(crate) fn has_shared_value(self, key: &'a [u8]) -> bool {
        self.each_counting(key, Shape::has_value).next().is_some()
    }

    /// Returns the rules of the values of a key that count.
    pub(super) fn counting_rules(self, key: &'a [u8]) -> impl Iterator<Item = MergeRule> + 'a {
        let held = self.store.rules_of(key);
        let may_count = move |rule: &MergeRule| held == Rules::Only(*rule) || held == Rules::Several;
        let is_adopted = self.adopting_rule(key).is_some();
        let counts = move |rule: MergeRule| {
            let has_rule = move |shape: Shape| shape.rule == Some(rule) && !(is_adopted && shape.leaves_rule_open());
            self.each_counting(key, has_rule).next().is_some()
        };
        MergeRule::ALL.iter().copied().filter(may_count).filter(move |rule| counts(*rule))
    }

    /// Returns the rule for the values of a key that leave theirs open, if another write has named one.
    fn adopting_rule(self, key: &'a [u8]) -> Option<MergeRule> {
        (self.store.rules_of(key) == Rules::Several).then_some(())?;
        let adopts = |shape: Shape| shape.rule.is_some_and(MergeRule::adopts_plain_values);
        self.each_counting(key, adopts).next().map(|held| held.head.rule)
    }

    /// Returns the rule of a key without a merge. If only unsets count, it is that of any one of them.
    #[cfg(feature = "net")]
    pub(crate) fn rule_of(self, key: &'a [u8]) -> Option<MergeRule> {
        let mut rules = self.counting_rules(key);
        match (rules.next(), rules.next()) {
            (Some(_), Some(_)) => Some(MergeRule::Conflict),
            (Some(rule), None) => Some(rule),
            (None, _) => self.each_counting(key, |shape| !shape.has_value()).next().map(|unset| unset.head.rule),
        }
    }

    pub(crate) fn shared(self, key: &'a [u8]) -> Option<(MergeRule, SharedValue<'a>)> {
        if matches!(self.store.rules_of(key), Rules::Only(MergeRule::Counter | MergeRule::Max | MergeRule::Min)) {
            return self.merge(None, self.counting(key));
        }
        let has_parts = self.store.contributions_left(key, Shape::is_part).next().is_some();
        let mut rules = has_parts.then(|| self.counting_rules(key)).into_iter().flatten();
        match (rules.next(), rules.next()) {
            (Some(_), Some(_)) => Some((MergeRule::Conflict, SharedValue::Conflict)),
            (Some(MergeRule::Set), None) => Some((MergeRule::Set, SharedValue::Set)),
            (Some(rule), None) if !rule.replaces() => self.merge(Some(rule), self.each_counting(key, |_| true)),
            (_, _) => {
                // Any one unset stands for all of its kind, unless they have times.
                let unset = |of_totals| {
                    let is_wanted = move |it: Shape| !it.is_part() && !it.competes() && it.is_in_totals() == of_totals;
                    self.each_counting(key, is_wanted).take(1)
                };
                let all = self.each_counting(key, Shape::competes).chain(unset(true)).chain(unset(false));
                self.merge(self.adopting_rule(key), all)
            }
        }
    }

    /// Returns the value as which a conflict reads, as in a view: the last one by its millisecond, and then by its bytes. If
    /// none has a time, the greatest one, where a counter stands for its digits and a set for its least element.
    pub(crate) fn value_of_conflict(self, key: &'a [u8]) -> SharedValue<'a> {
        let (mut last, mut sum, mut has_set) = (None, None, false);
        for held in self.counting(key).filter(|held| !held.head.absent) {
            match held.head.rule {
                MergeRule::Counter => *sum.get_or_insert(0) += self.counted_amount(&held),
                MergeRule::Set => has_set = true,
                MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => {
                    last = last.max(Some((held.head.clock >> LOGICAL_BITS, held.content)));
                }
            }
        }
        if let Some((1.., value)) = last {
            return SharedValue::Bytes(value);
        }
        let (sum, mut digits) = (sum.map(clamped), ArrayString::<20>::new());
        if let Some(sum) = sum {
            write!(digits, "{sum}").expect("64 bits have at most 20 characters");
        }
        let least = || self.elements(key).map(|found| found.element).min().unwrap_or_default();
        let candidates = [
            last.map(|(_, value)| (value, SharedValue::Bytes(value))),
            sum.map(|sum| (digits.as_bytes(), SharedValue::Number(sum))),
            has_set.then(|| (least(), SharedValue::Set)),
        ];
        candidates.into_iter().flatten().max_by_key(|(text, _)| *text).map_or(SharedValue::Absent, |(_, value)| value)
    }

    /// Merges entries. Those that leave their rule open get the rule `adopting`, if there is one.
    fn merge(
        self,
        adopting: Option<MergeRule>,
        counting: impl Iterator<Item = Held<'a>>,
    ) -> Option<(MergeRule, SharedValue<'a>)> {
        let (mut tally, mut are_equal) = (Tally::default(), true);
        let (mut best, mut latest, mut latest_at) = (None, None, None);
        counting.for_each(|held| {
            let mut share = self.share_of(&held);
            if let Some(rule) = adopting.filter(|_| held.head.leaves_rule_open) {
                share.head = ContributionHead { rule, leaves_rule_open: false, ..held.head };
            }
            tally.apply(&share, 1);
            let value = (!held.head.absent).then_some(held.content);
            if latest_at < Some((held.head.clock, held.stamp)) {
                latest_at = Some((held.head.clock, held.stamp));
                latest = value;
            }
            if let Some(value) = value.filter(|_| share.head.rule != MergeRule::Counter) {
                let best = best.get_or_insert(value);
                are_equal &= *best == value;
                *best = extreme(share.head.rule, best, value);
            }
        });
        let candidates = Candidates { only: best.filter(|_| are_equal), latest, extreme: best };
        tally.decide(|_| candidates).map(|(rule, outcome)| (rule, outcome.into()))
    }

    fn share_of(self, held: &Held<'a>) -> Share {
        let adds = held.head.rule == MergeRule::Counter && !held.head.absent;
        Share { head: held.head, stamp: held.stamp, amount: if adds { self.counted_amount(held) } else { 0 } }
    }

    /// Returns all contributions to a shared key in their public form.
    pub(crate) fn shown_contributions(self, key: &'a [u8]) -> impl Iterator<Item = SharedContribution<'a>> + 'a {
        self.judged(key).map(move |(held, is_superseded)| self.shown(&held, is_superseded))
    }

    /// Returns the entry in a slot as [`Self::shown_contributions`] does.
    #[cfg(feature = "net")]
    pub(crate) fn shown_contribution(self, slot: EntrySlot) -> Option<SharedContribution<'a>> {
        let held = self.held_at(slot).filter(|held| !self.estimates.seems_expired(held.slot))?;
        Some(self.shown(&held, self.store.is_marked(slot) || self.is_superseded(&held)))
    }

    /// Returns the share of the entry in a slot, with its elements or its value. Returns `None` unless it counts.
    #[cfg(feature = "net")]
    pub(crate) fn share(self, slot: EntrySlot) -> Option<(Share, impl Iterator<Item = &'a [u8]> + 'a)> {
        let held = self.counted(self.held_at(slot)?)?;
        let (mut elements, mut value) = (None, None);
        if !held.head.absent {
            match held.head.rule {
                MergeRule::Counter => {}
                MergeRule::Set => elements = Some(self.elements_in(held).map(|found| found.element)),
                MergeRule::Conflict | MergeRule::Latest | MergeRule::Max | MergeRule::Min => value = Some(held.content),
            }
        }
        Some((self.share_of(&held), elements.into_iter().flatten().chain(value)))
    }

    fn shown(self, held: &Held<'a>, is_superseded: bool) -> SharedContribution<'a> {
        SharedContribution {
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
        }
    }
}

impl Reader<'_> {
    /// Whether the contribution in `slot` and a few others to its key merge into a conflict. That finds each conflict that
    /// its value begins, since all others are then equal.
    fn has_other_value(self, key: &[u8], slot: EntrySlot) -> bool {
        let new = self.held_at(slot).filter(|held| held.head.absent || held.head.rule.replaces());
        let few = self.each_counting(key, |shape| !shape.is_part() && !shape.is_in_totals()).take(FEW / 2);
        let all = few.chain(new.and_then(|new| self.counted(new)));
        matches!(self.merge(self.adopting_rule(key), all), Some((_, SharedValue::Conflict)))
    }

    /// Emits [`Event::Conflict`] if the newly stored contribution in `slot` leaves its key in conflict.
    pub(crate) fn emit_conflict(self, cx: &mut Context, slot: EntrySlot) {
        let key = self.store.key(slot);
        let is_conflict = || match self.store.rules_of(key) {
            Rules::Several => self.counting_rules(key).nth(1).is_some() || self.has_other_value(key, slot),
            Rules::Only(MergeRule::Conflict) => {
                self.store.contributions_left(key, |_| true).nth(1).is_some() && self.has_other_value(key, slot)
            }
            Rules::Only(_) | Rules::None => false,
        };
        if self.store.stamp_of(slot).log().kind() != LogKind::Checkpoint && is_conflict() {
            cx.counters.state_conflicts += 1;
            let conflict = self.store.state_ref(slot, false);
            cx.emit(Event::Conflict(conflict));
        }
    }
}

/// Whether a writer's entry for a shared key still includes an element, an amount or an extreme that was added by `write` or before
/// it.
pub(super) fn has_part_upto(account: &Held<'_>, write: &Stamp) -> bool {
    let first = account.since().or_else(|| account.steps().next().map(|step| step.from));
    has_element_upto(account, write) || first.is_some_and(|first| first <= write.version)
}

/// Whether a writer's entry for a set has an element that its log added by `write` or before it.
fn has_element_upto(held: &Held<'_>, write: &Stamp) -> bool {
    is_set(held)
        && elements_of(held.stamp.owner, held.content).any(|(dot, _)| write.covers(&dot.log().at(dot.tag.into())))
}

/// Whether a contribution has the rule [`MergeRule::Set`] and is not an unset.
pub(crate) fn is_set(held: &Held<'_>) -> bool {
    held.head.rule == MergeRule::Set && !held.head.absent
}
