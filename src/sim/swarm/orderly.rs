//! Predicts the values of shared keys in [orderly](super::plan::Plan::is_orderly) plans, where each write sees all earlier ones.
//!
//! The oracle in [`check`](crate::sim::check) must allow for concurrent writes, and for writes whose holders have all died.
//! This model knows that there are none, so it predicts each value exactly.

use std::collections::{BTreeMap, BTreeSet};

use super::act::SharedDeed;
use crate::node::Node;
use crate::sim::check::oracle::Value;
use crate::types::{Instant, MergeRule};

/// The value that each shared key must have at every member.
#[derive(Debug, Default)]
pub(super) struct OrderlyValues {
    values: BTreeMap<String, Value>,
    /// Each key with the hosts that have written it while an older member was up. These writes are in the logs of their names.
    writers_among_older: BTreeSet<(String, u32)>,
    /// By host, the removals that its data folder has missed while an older member was up: each key, and the time at which
    /// its removal is forgotten.
    missed_removals: BTreeMap<u32, Vec<(String, Instant)>>,
    /// The keys for which such a folder was opened after that time.
    revived: BTreeSet<String>,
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

    pub(super) fn note_writer_among_older(&mut self, host: u32, key: &str) {
        self.writers_among_older.insert((key.to_owned(), host));
    }

    /// Returns the hosts that have written a key while an older member was up.
    pub(super) fn writers_among_older(&self, key: &str) -> impl Iterator<Item = u32> {
        self.writers_among_older.iter().filter(move |(written, _)| written == key).map(|(_, host)| *host)
    }

    /// Notes that a host with a data folder is down during a removal, and that a member of an older version is up.
    pub(super) fn note_missed_removal(&mut self, host: u32, key: &str, forgotten_at: Instant) {
        self.missed_removals.entry(host).or_default().push((key.to_owned(), forgotten_at));
    }

    pub(super) fn note_restart(&mut self, now: Instant, host: u32) {
        let missed = self.missed_removals.remove(&host).into_iter().flatten();
        self.revived.extend(missed.filter(|(_, forgotten_at)| now >= *forgotten_at).map(|(key, _)| key));
    }

    /// Whether a node may show a value of this key that such a folder has brought back. Nothing may be missing.
    pub(super) fn may_have_returned(&self, node: &Node, key: &str) -> bool {
        let got = Value::at(node, key.as_bytes());
        self.revived.contains(key)
            && got != Value::Absent
            && elements_of(got).is_superset(&elements_of(self.values[key].clone()))
    }

    /// Returns each key that has a wrong value at this node, with a description.
    pub(super) fn wrong_at(&self, node: &Node) -> impl Iterator<Item = (&str, String)> {
        self.values.iter().filter_map(|(key, expected)| {
            let got = Value::at(node, key.as_bytes());
            let is_empty = |value: &Value| *value == Value::Absent || *value == Value::Set(BTreeSet::new());
            let is_right = got == *expected || is_empty(&got) && is_empty(expected);
            let describe = || format!("holds {got:?} as {key}, but the writes in their order give {expected:?}");
            (!is_right).then(|| (key.as_str(), describe()))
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
