//! Keeps the merge of a shared key outside of the node. A change of one [share](Share) costs no more than that share, however
//! many the key has.

use core::cmp::Ordering;
use std::collections::BTreeMap;

use super::map::{Key, Map};
use super::value::ViewValue;
use crate::net::values::Merged;
use crate::state::encoding::LOGICAL_BITS;
use crate::state::shared::merge::{Candidates, Outcome, Share, Tally};
use crate::state::store::Stamp;
use crate::types::MergeRule;

/// A candidate for a maximum or a minimum. Among those of one rule, the winner is the greatest.
#[derive(PartialEq, Eq)]
struct Ranked(MergeRule, Key);

impl Ord for Ranked {
    fn cmp(&self, Self(other_rule, other): &Self) -> Ordering {
        let Self(rule, value) = self;
        (*rule as u8)
            .cmp(&(*other_rule as u8))
            .then_with(|| rule.prefers(value, other).cmp(&rule.prefers(other, value)))
    }
}

impl PartialOrd for Ranked {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Counts an item up or down, and returns its new count. The map has no item whose count is 0.
fn recount<T: Ord>(counts: &mut BTreeMap<T, u32>, item: T, sign: i32) -> u32 {
    let count = counts.remove(&item).unwrap_or(0).saturating_add_signed(sign);
    if count > 0 {
        counts.insert(item, count);
    }
    count
}

/// A multiset of byte strings. Most of them occur once, and need no count.
#[derive(Default)]
struct Bag {
    distinct: Map<()>,
    repeats: BTreeMap<Key, u32>,
}

impl Bag {
    fn apply(&mut self, item: &Key, sign: i32) {
        let is_repeat = if sign > 0 { self.distinct.get(item).is_some() } else { self.repeats.contains_key(item) };
        if !is_repeat {
            self.distinct.put(item, (sign > 0).then_some(()));
        } else if recount(&mut self.repeats, Key::clone(item), sign) == 0 && self.repeats.is_empty() {
            // An empty map keeps its last node.
            self.repeats = BTreeMap::new();
        }
    }
}

/// The merge of the shares of one key.
#[derive(Default)]
pub(crate) struct Merge {
    pub tally: Tally,
    elements: Bag,
    /// The values of all other rules, which a conflict shows.
    values: Bag,
    /// The candidates for a maximum or a minimum.
    ranking: BTreeMap<Ranked, u32>,
    /// The values with the rules `Conflict` and `Latest`, and the unsets with `Latest`, in the order of their times.
    timed: Vec<Timed>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Timed {
    clock: u64,
    stamp: Stamp,
    /// `None` for an unset.
    value: Option<Key>,
}

impl Merge {
    /// Adds a share with its elements or its value.
    pub(crate) fn add(&mut self, share: &Share, texts: &[Key]) {
        self.apply(share, texts, 1);
    }

    /// Removes a share that was added before.
    pub(super) fn remove(&mut self, share: &Share, texts: &[Key]) {
        self.apply(share, texts, -1);
    }

    fn apply(&mut self, share: &Share, texts: &[Key], sign: i32) {
        let rule = share.head.rule;
        self.tally.apply(share, sign);
        for text in texts {
            if rule == MergeRule::Set { &mut self.elements } else { &mut self.values }.apply(text, sign);
            if matches!(rule, MergeRule::Max | MergeRule::Min) {
                recount(&mut self.ranking, Ranked(rule, Key::clone(text)), sign);
            }
        }

        if rule == MergeRule::Latest || rule == MergeRule::Conflict && !share.head.absent {
            let timed = Timed { clock: share.head.clock, stamp: share.stamp, value: texts.first().cloned() };
            match self.timed.binary_search(&timed) {
                Ok(at) if sign < 0 => drop(self.timed.remove(at)),
                Ok(at) | Err(at) if sign > 0 => {
                    // Most keys never have a second one.
                    self.timed.reserve_exact(usize::from(self.timed.is_empty()));
                    self.timed.insert(at, timed);
                }
                Ok(_) | Err(_) => {}
            }
        }
    }

    fn outcome(&self) -> Option<(MergeRule, Outcome<&Key>)> {
        self.tally.decide(|rule| {
            // The timed values of a maximum or a minimum have left their rule open.
            let ranked = self.ranking.last_key_value().map(|(Ranked(_, best), _)| best);
            let others = self.timed.iter().filter_map(|it| it.value.as_ref());
            Candidates {
                only: self.values.distinct.only_key(),
                latest: self.timed.last().and_then(|it| it.value.as_ref()),
                extreme: ranked
                    .map(|best| others.fold(best, |best, new| if rule.prefers(new, best) { new } else { best })),
            }
        })
    }

    /// Returns the value that a view shows.
    pub(super) fn shown(&self) -> Option<ViewValue> {
        match self.outcome()?.1 {
            Outcome::Absent => None,
            Outcome::Bytes(bytes) => Some(ViewValue::of_bytes(Key::clone(bytes))),
            Outcome::Number(sum) => Some(ViewValue::new(sum.to_string().as_bytes())),
            Outcome::Set => Some(ViewValue::of_set(self.elements.distinct.clone())),
            Outcome::Conflict => Some(self.conflict()),
        }
    }

    /// Returns all values of a conflict. It reads as the last one by their milliseconds, and then by their bytes.
    fn conflict(&self) -> ViewValue {
        let mut values = self.values.distinct.clone();
        if self.tally.has(MergeRule::Counter) {
            values.put(&self.tally.sum().to_string().as_bytes().into(), Some(()));
        }
        if self.tally.has(MergeRule::Set) {
            let elements: Vec<_> = self.elements.distinct.with_prefix(&[]).map(|(element, ())| element).collect();
            values.put(&elements.join(&b'\n').into(), Some(()));
        }
        let timed = self.timed.iter().rev().filter_map(|it| Some((it.clock >> LOGICAL_BITS, it.value.as_ref()?)));
        let last_ms = timed.clone().next().map(|(ms, _)| ms).filter(|ms| *ms > 0);
        let last = timed.take_while(|(ms, _)| Some(*ms) == last_ms).map(|(_, value)| value).max();
        ViewValue::of_conflict(last.or(values.last_key()).cloned().unwrap_or_default(), values)
    }

    /// Returns the rule and the value, or `None` if the key has no shares.
    pub(crate) fn merged(&self) -> Option<(MergeRule, Merged)> {
        let (rule, outcome) = self.outcome()?;
        let value = match outcome {
            Outcome::Absent => Merged::Absent,
            Outcome::Bytes(bytes) => Merged::Bytes(bytes.to_vec()),
            Outcome::Number(sum) => Merged::Number(sum),
            Outcome::Set => Merged::Set(self.elements.distinct.with_prefix(&[]).map(|(it, ())| it.to_vec()).collect()),
            Outcome::Conflict => Merged::Conflict,
        };
        Some((rule, value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::encoding::ContributionHead;
    use crate::types::MergeRule::{Conflict, Counter, Latest, Max, Min, Set};
    use crate::types::NodeId;

    /// A share by its rule, its clock or amount, and its value. It is an unset if it has none.
    type Written = (MergeRule, u64, Option<&'static str>);

    fn share(writer: usize, (rule, number, value): Written) -> (Share, Vec<Key>) {
        let head = ContributionHead { absent: value.is_none(), clock: number, ..ContributionHead::of_value(rule) };
        let stamp = Stamp { owner: NodeId::from_u64(writer as u64), life: 1, version: 2 };
        let texts = value.filter(|_| rule != Counter).map(|value| value.as_bytes().into());
        (Share { head, stamp, amount: if rule == Counter { number.into() } else { 0 } }, texts.into_iter().collect())
    }

    #[test]
    fn each_rule_merges_whatever_has_come_and_gone() {
        let bytes = |text: &str| Merged::Bytes(text.into());
        let cases: [(&[Written], MergeRule, Merged, &str); 13] = [
            (&[(Conflict, 0, Some("a")), (Conflict, 0, Some("a"))], Conflict, bytes("a"), "equal values agree"),
            (&[(Conflict, 0, Some("a")), (Conflict, 0, Some("b"))], Conflict, Merged::Conflict, "others do not"),
            (&[(Conflict, 0, Some("a")), (Latest, 1, None)], Conflict, Merged::Conflict, "nor does an unset"),
            (&[(Latest, 256, Some("a")), (Latest, 2, Some("b"))], Latest, bytes("a"), "the time decides"),
            (&[(Latest, 1, Some("b")), (Latest, 1, Some("a"))], Latest, bytes("a"), "and then the stamp"),
            (&[(Latest, 1, Some("a")), (Latest, 2, None)], Latest, Merged::Absent, "a later unset wins"),
            (&[(Latest, 2, Some("")), (Latest, 1, None)], Latest, bytes(""), "an empty value is no unset"),
            (&[(Max, 0, Some("9")), (Max, 0, Some("10"))], Max, bytes("10"), "numbers compare as numbers"),
            (&[(Min, 0, Some("9")), (Min, 0, Some("10")), (Min, 0, None)], Min, bytes("9"), "parts outlive an unset"),
            (&[(Counter, 2, Some("")), (Counter, 3, Some(""))], Counter, Merged::Number(5), "amounts add up"),
            (&[(Set, 0, Some("a")), (Set, 0, Some("a"))], Set, Merged::Set(vec!["a".into()]), "no element repeats"),
            (&[(Set, 0, Some("a")), (Latest, 1, Some("a"))], Conflict, Merged::Conflict, "rules differ"),
            (&[(Counter, 0, None)], Counter, Merged::Absent, "an unset has a rule"),
        ];
        let all: Vec<_> =
            cases.iter().flat_map(|case| case.0.iter().enumerate()).map(|(n, it)| share(n, *it)).collect();
        for (written, rule, value, reason) in cases {
            let shares: Vec<_> = written.iter().enumerate().map(|(writer, it)| share(writer, *it)).collect();
            let mut merge = Merge::default();
            all.iter().chain(&shares).for_each(|(share, texts)| merge.add(share, texts));
            all.iter().for_each(|(share, texts)| merge.remove(share, texts));
            assert_eq!(merge.merged(), Some((rule, value)), "{reason}");
            shares.iter().for_each(|(share, texts)| merge.remove(share, texts));
            assert!(merge.tally.is_empty() && merge.merged().is_none(), "{reason}");
        }
    }

    fn merge_of(written: &[Written], is_open: bool) -> Merge {
        let mut merge = Merge::default();
        for (mut share, texts) in written.iter().enumerate().map(|(writer, it)| share(writer, *it)) {
            share.head.leaves_rule_open = is_open && share.head.rule == Conflict;
            merge.add(&share, &texts);
        }
        merge
    }

    #[test]
    fn a_value_without_a_rule_follows_the_named_one() {
        for (rule, value) in [(Max, "100"), (Min, "99"), (Latest, "99")] {
            let merge = merge_of(&[(rule, 1, Some("100")), (Conflict, 2, Some("99"))], true);
            assert_eq!(merge.merged(), Some((rule, Merged::Bytes(value.into()))));
        }
    }

    #[test]
    fn a_conflict_reads_as_its_latest_value_and_lists_all() {
        let ms = |ms: u64| ms << LOGICAL_BITS;
        let plain = [(Conflict, ms(1), Some("on")), (Conflict, ms(2), Some("off")), (Conflict, ms(2), Some("idle"))];
        let parts = [(Counter, 3, Some("")), (Counter, 3, Some("")), (Set, 0, Some("a")), (Set, 0, Some("b"))];
        let shown = merge_of(&[&plain[..], &parts].concat(), true).shown().expect("a value");
        assert_eq!(shown, "off");
        assert!(shown.conflict().expect("a conflict").eq(["6", "a\nb", "idle", "off", "on"].map(str::as_bytes)));
    }
}
