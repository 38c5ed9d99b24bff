//! Keeps the merge of the parts of each counter, set, maximum and minimum, so that a change of one part costs no more than
//! that part.

use core::cmp::Ordering;
use std::collections::{BTreeMap, HashMap};

use super::map::{Key, Map};
use super::value::ViewValue;
use crate::state::encoding::greater;
use crate::state::shared::values::clamped;
use crate::types::MergeRule;

/// The share of one contribution in the value of its key.
pub(super) struct Part {
    pub rule: MergeRule,
    /// The amount, for a counter.
    pub amount: i128,
    /// The elements for a set, or the value for a maximum or a minimum.
    pub values: Vec<Key>,
}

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

/// The merge of the parts of one key that have the same rule. The maps say how often the parts have each value.
enum Merge {
    Sum(i128),
    Union(Box<(HashMap<Key, u32>, Map<()>)>),
    Ranking(BTreeMap<Ranked, u32>),
}

impl Merge {
    fn new(rule: MergeRule) -> Self {
        match rule {
            MergeRule::Counter => Self::Sum(0),
            MergeRule::Set => Self::Union(Box::default()),
            _ => Self::Ranking(BTreeMap::new()),
        }
    }

    /// Adds a part with `sign` 1, or removes it with -1.
    fn apply(&mut self, part: &Part, sign: i32) {
        let recount = |count: &mut u32| {
            *count = count.saturating_add_signed(sign);
            *count
        };
        match self {
            Self::Sum(sum) => *sum += part.amount * i128::from(sign),
            Self::Union(union) => {
                let (counts, elements) = &mut **union;
                for element in &part.values {
                    match recount(counts.entry(Key::clone(element)).or_default()) {
                        0 => {
                            counts.remove(element);
                            elements.put(element, None);
                        }
                        1 if sign > 0 => elements.put(element, Some(())),
                        _ => {}
                    }
                }
            }
            Self::Ranking(counts) => {
                for value in &part.values {
                    if recount(counts.entry(Ranked(Key::clone(value))).or_default()) == 0 {
                        counts.remove(&Ranked(Key::clone(value)));
                    }
                }
            }
        }
    }
}

/// The merges that have at least one part, each with their number.
#[derive(Default)]
pub(super) struct Merges(HashMap<(Key, MergeRule), (u32, Merge)>);

impl Merges {
    /// Returns the value of a key, or `None` if it has no part with this rule.
    pub(super) fn value(&self, key: &Key, rule: MergeRule) -> Option<ViewValue> {
        Some(match &self.0.get(&(Key::clone(key), rule))?.1 {
            Merge::Sum(sum) => ViewValue::new(clamped(*sum).to_string().as_bytes()),
            Merge::Union(union) => ViewValue::of_set(union.1.clone()),
            Merge::Ranking(counts) if rule == MergeRule::Max => ViewValue::new(&counts.last_key_value()?.0.0),
            Merge::Ranking(counts) => ViewValue::new(&counts.first_key_value()?.0.0),
        })
    }

    pub(super) fn add(&mut self, key: &Key, part: &Part) {
        let (parts, merge) = self.0.entry((Key::clone(key), part.rule)).or_insert_with(|| (0, Merge::new(part.rule)));
        *parts += 1;
        merge.apply(part, 1);
    }

    /// Removes a part that was added before.
    pub(super) fn remove(&mut self, key: &Key, part: &Part) {
        let id = (Key::clone(key), part.rule);
        match self.0.get_mut(&id) {
            Some((parts, merge)) if *parts > 1 => {
                *parts -= 1;
                merge.apply(part, -1);
            }
            Some(_) | None => drop(self.0.remove(&id)),
        }
    }
}
