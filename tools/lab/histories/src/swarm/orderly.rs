//! Predicts the values of shared keys in [orderly](super::plan::Plan::is_orderly) plans, where each write sees all earlier ones.
//!
//! The oracle in [`check`](crate::check) must allow for concurrent writes, and for writes whose holders have all died.
//! This model knows that there are none, so it predicts each value exactly.

use std::collections::{BTreeMap, BTreeSet};

use bruit::{MergeRule, Node};

use super::deed::SharedDeed;
use crate::check::oracle::Value;

/// The value that each shared key must have at every member.
#[derive(Debug, Default)]
pub(super) struct OrderlyValues {
    values: BTreeMap<String, Value>,
}

impl OrderlyValues {
    /// Notes a write that a host has accepted.
    pub(super) fn note_write(&mut self, key: &str, rule: MergeRule, deed: SharedDeed) {
        let value = self.values.entry(key.to_owned()).or_insert(Value::Absent);
        let text = |number: u16| number.to_string().into_bytes();
        *value = match (deed, core::mem::replace(value, Value::Absent)) {
            (SharedDeed::Unset, _) => Value::Absent,
            (SharedDeed::Set(new), Value::Bytes(old)) if stays(rule, &old, &text(new)) => Value::Bytes(old),
            (SharedDeed::Set(new), _) => Value::Bytes(text(new)),
            (SharedDeed::Add(amount), Value::Number(sum)) => Value::Number(sum + i64::from(amount)),
            (SharedDeed::Add(amount), _) => Value::Number(amount.into()),
            (SharedDeed::Insert(element), old) => {
                Value::Set(&elements_of(old) | &BTreeSet::from([text(element.into())]))
            }
            (SharedDeed::Remove(element), old) => {
                Value::Set(&elements_of(old) - &BTreeSet::from([text(element.into())]))
            }
        };
    }

    /// Describes the first key that has a wrong value at this node.
    pub(super) fn first_wrong_at(&self, node: &Node) -> Option<String> {
        self.values.iter().find_map(|(key, expected)| {
            let got = Value::at(node, key.as_bytes());
            let is_empty = |value: &Value| *value == Value::Absent || *value == Value::Set(BTreeSet::new());
            let is_right = got == *expected || is_empty(&got) && is_empty(expected);
            let describe = || format!("holds {got:?} as {key}, but the writes in their order give {expected:?}");
            (!is_right).then(describe)
        })
    }
}

/// Whether the number `old` remains the value when `new` is written. Both are decimal and have no sign.
fn stays(rule: MergeRule, old: &[u8], new: &[u8]) -> bool {
    let is_higher = (old.len(), old) > (new.len(), new);
    rule == MergeRule::Max && is_higher || rule == MergeRule::Min && !is_higher
}

/// Returns the elements of a set, and none for any other value.
fn elements_of(value: Value) -> BTreeSet<Vec<u8>> {
    if let Value::Set(elements) = value { elements } else { BTreeSet::new() }
}
