//! Merges the [shares](Share) of a shared key outside of the node, by the same rules. A change of one share costs no more
//! than that share, however many the key has.

use core::cmp::Ordering;
use std::collections::BTreeMap;

use super::map::{Key, Map};
use super::value::ViewValue;
use crate::net::values::keys::Merged;
use crate::state::encoding::greater;
use crate::state::shared::values::{Share, clamped, is_conflicting_unset};
use crate::state::store::Stamp;
use crate::types::MergeRule;

/// The length of the clock and the stamp with which an item of [`Merge::timed`] begins.
const TIME_LEN: usize = 2 * size_of::<u64>() + size_of::<u32>() + size_of::<u64>();

/// A value in the order of maximums and minimums.
#[derive(PartialEq, Eq)]
struct Ranked(Key);

impl Ord for Ranked {
    fn cmp(&self, other: &Self) -> Ordering {
        greater(&self.0, &other.0).cmp(&greater(&other.0, &self.0))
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

/// The value of a key, in the form in which a [`Merge`] has it.
enum Outcome {
    Absent,
    Bytes(Key),
    Sum,
    Set,
    Conflict,
}

/// The merge of the shares of one key.
#[derive(Default)]
pub(crate) struct Merge {
    /// For each rule, the number of shares with a value, and that of unsets.
    valued: [u32; MergeRule::ALL.len()],
    unsets: [u32; MergeRule::ALL.len()],
    /// The number of unsets that conflict with a value.
    conflicting: u32,
    sum: i128,
    elements: Bag,
    /// The values of all other rules, which a conflict shows.
    values: Bag,
    /// The candidates for a maximum or a minimum.
    ranking: BTreeMap<Ranked, u32>,
    /// The shares with the rule `Latest`, in the order of their times. Each has its time, and unless it is an unset, a zero
    /// byte and its value.
    timed: Bag,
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
        let (rule, Stamp { owner, life, version }) = (share.head.rule, share.stamp);
        let count = &mut if share.head.absent { &mut self.unsets } else { &mut self.valued }[rule as usize];
        *count = count.saturating_add_signed(sign);
        if share.head.absent && is_conflicting_unset(&share.stamp) {
            self.conflicting = self.conflicting.saturating_add_signed(sign);
        }
        self.sum += share.amount * i128::from(sign);
        for text in texts {
            if rule == MergeRule::Set { &mut self.elements } else { &mut self.values }.apply(text, sign);
            if matches!(rule, MergeRule::Max | MergeRule::Min) {
                recount(&mut self.ranking, Ranked(Key::clone(text)), sign);
            }
        }
        if rule == MergeRule::Latest {
            let [clock, owner, version] = [share.head.clock, owner.as_u64(), version].map(u64::to_be_bytes);
            let mut item = [&clock[..], &owner, &life.to_be_bytes(), &version].concat();
            texts.iter().for_each(|value| item.extend([0].iter().chain(&**value)));
            self.timed.apply(&item.into(), sign);
        }
    }

    /// Whether the key has no shares.
    pub(super) fn is_empty(&self) -> bool {
        self.valued.iter().chain(&self.unsets).all(|count| *count == 0)
    }

    fn outcome(&self) -> Option<(MergeRule, Outcome)> {
        let rules = |counts: [u32; MergeRule::ALL.len()]| {
            MergeRule::ALL.iter().copied().filter(move |rule| counts[*rule as usize] > 0)
        };
        let (mut valued, unset) = (rules(self.valued), rules(self.unsets).min_by_key(|it| *it == MergeRule::Latest));
        let Some(rule) = valued.next() else { return unset.map(|rule| (rule, Outcome::Absent)) };
        if valued.next().is_some() {
            return Some((MergeRule::Conflict, Outcome::Conflict));
        }
        let outcome = match rule {
            MergeRule::Conflict => match self.values.distinct.only_key() {
                Some(value) if self.conflicting == 0 => Outcome::Bytes(Key::clone(value)),
                Some(_) | None => Outcome::Conflict,
            },
            MergeRule::Latest => {
                let value = self.timed.distinct.last_key()?.get(TIME_LEN + 1..);
                value.map_or(Outcome::Absent, |value| Outcome::Bytes(value.into()))
            }
            MergeRule::Max => Outcome::Bytes(Key::clone(&self.ranking.last_key_value()?.0.0)),
            MergeRule::Min => Outcome::Bytes(Key::clone(&self.ranking.first_key_value()?.0.0)),
            MergeRule::Counter => Outcome::Sum,
            MergeRule::Set => Outcome::Set,
        };
        Some((rule, outcome))
    }

    /// Returns the value that a view shows.
    pub(super) fn shown(&self) -> Option<ViewValue> {
        match self.outcome()?.1 {
            Outcome::Absent => None,
            Outcome::Bytes(bytes) => Some(ViewValue::of_bytes(bytes)),
            Outcome::Sum => Some(ViewValue::new(clamped(self.sum).to_string().as_bytes())),
            Outcome::Set => Some(ViewValue::of_set(self.elements.distinct.clone())),
            Outcome::Conflict => Some(ViewValue::of_conflict(self.values.distinct.clone())),
        }
    }

    /// Returns the rule and the value, or `None` if the key has no shares.
    pub(crate) fn merged(&self) -> Option<(MergeRule, Merged)> {
        let (rule, outcome) = self.outcome()?;
        let value = match outcome {
            Outcome::Absent => Merged::Absent,
            Outcome::Bytes(bytes) => Merged::Bytes(bytes.to_vec()),
            Outcome::Sum => Merged::Number(clamped(self.sum)),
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
        let head = ContributionHead { rule, absent: value.is_none(), retracts: false, clock: number };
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
            assert!(merge.is_empty() && merge.merged().is_none(), "{reason}");
        }
    }
}
