//! Keeps the attributes that a program sets before its node has joined.

use std::collections::{BTreeMap, BTreeSet};

use super::check_visible;
use crate::config::Limits;
use crate::state::{AttributeChange, check_attribute};
use crate::types::Refusal;

/// The attributes that wait for the join.
#[derive(Debug, Default)]
pub(crate) struct Early {
    /// The values by key, each with the number of its write.
    values: BTreeMap<Vec<u8>, (u64, Vec<u8>)>,
    bytes: usize,
    /// The keys to remove. An earlier process may have left durable values under them.
    pub(super) removals: BTreeSet<Vec<u8>>,
    /// The attributes of the builder that the node still has, with their present values.
    given: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Whether some of the values were set together.
    pub(super) is_group: bool,
    /// The number of changes so far.
    pub(super) revision: u64,
}

impl Early {
    /// Checks and keeps the attributes of a builder. An error names the key.
    pub(crate) fn of(limits: &Limits, attributes: &[(Vec<u8>, Vec<u8>)]) -> Result<Self, String> {
        let mut early = Self::default();
        for (key, value) in attributes {
            let change = (&key[..], Some(&value[..]));
            check_visible(key)
                .and_then(|()| check_attribute(limits, change))
                .and_then(|()| early.keep(limits, &[change]))
                .map_err(|refusal| format!("\"{}\": {refusal}", key.escape_ascii()))?;
            early.given.insert(key.clone(), value.clone());
        }
        Ok(early)
    }

    /// Notes that the program has changed an attribute. `None` means that it is not to be written again.
    pub(super) fn note_change(&mut self, (key, value): AttributeChange<'_>) {
        match (self.given.get_mut(key), value) {
            (Some(given), Some(value)) => value.clone_into(given),
            (Some(_), None) => drop(self.given.remove(key)),
            (None, _) => {}
        }
    }

    /// Lets the attributes of the builder wait for the next join, because the node has lost its membership.
    pub(super) fn renew_given(&mut self) {
        for (key, value) in self.given.clone() {
            self.forget(&key);
            self.bytes += key.len() + value.len();
            self.values.insert(key, (self.revision, value));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty() && self.removals.is_empty()
    }

    /// Returns the attributes in the order in which they were set.
    pub(super) fn in_order(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut all: Vec<_> = self.values.iter().collect();
        all.sort_unstable_by_key(|(_, (nth, _))| *nth);
        all.into_iter().map(|(key, (_, value))| (&key[..], &value[..]))
    }

    /// Keeps all changes, whose keys must differ from each other, or none if they exceed the limits.
    pub(super) fn keep(&mut self, limits: &Limits, changes: &[AttributeChange<'_>]) -> Result<(), Refusal> {
        let (mut keys, mut bytes) = (self.values.len(), self.bytes);
        for (key, value) in changes {
            let former = self.values.get(*key).map(|(_, value)| key.len() + value.len());
            keys = keys + usize::from(value.is_some()) - usize::from(former.is_some());
            bytes = bytes + value.map_or(0, |value| key.len() + value.len()) - former.unwrap_or(0);
        }
        let removed = changes.iter().filter(|(key, value)| value.is_none() && !self.removals.contains(*key));
        if keys.max(self.removals.len() + removed.count()) > limits.state_keys as usize {
            return Err(Refusal::StateFull { what: "limits.state_keys", max: limits.state_keys });
        }
        if bytes > limits.state_bytes as usize {
            return Err(Refusal::StateFull { what: "limits.state_bytes", max: limits.state_bytes });
        }
        for (key, value) in changes {
            self.forget(key);
            self.removals.extend(value.is_none().then(|| key.to_vec()));
            self.values.extend(value.map(|value| (key.to_vec(), (self.revision, value.to_vec()))));
        }
        self.bytes = bytes;
        self.is_group |= changes.len() > 1;
        Ok(())
    }

    pub(super) fn forget(&mut self, key: &[u8]) {
        self.revision += 1;
        self.removals.remove(key);
        self.bytes -= self.values.remove(key).map_or(0, |(_, value)| key.len() + value.len());
    }

    pub(super) fn clear(&mut self) {
        *self = Self { revision: self.revision + 1, given: core::mem::take(&mut self.given), ..Self::default() };
    }
}
