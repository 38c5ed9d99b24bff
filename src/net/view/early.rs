//! Keeps the attributes that a program sets before its node has joined. Only a member can write.

use std::collections::BTreeMap;

use super::is_reserved;
use crate::config::Limits;
use crate::state::{AttributeChange, check_attribute};
use crate::types::Refusal;

/// Refuses a key that views do not show.
pub(crate) fn check_visible(key: &[u8]) -> Result<(), Refusal> {
    if is_reserved(key) { Err(Refusal::ReservedKey) } else { Ok(()) }
}

/// The attributes that wait for the join.
#[derive(Debug, Default)]
pub(crate) struct Early {
    /// The values by key, each with the number of its write.
    values: BTreeMap<Vec<u8>, (u64, Vec<u8>)>,
    bytes: usize,
    /// Whether some of the values were set together.
    pub(super) is_group: bool,
    /// The number of changes so far.
    pub(super) revision: u64,
}

impl Early {
    /// Checks and keeps the attributes of a builder.
    pub(crate) fn of(limits: &Limits, attributes: &[(Vec<u8>, Vec<u8>)]) -> Result<Self, Refusal> {
        let mut early = Self::default();
        for (key, value) in attributes {
            check_visible(key)?;
            check_attribute(limits, (key, Some(value)))?;
            early.keep(limits, &[(key, Some(value))])?;
        }
        Ok(early)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.values.is_empty()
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
        if keys > limits.state_keys as usize {
            return Err(Refusal::StateFull { what: "limits.state_keys", max: limits.state_keys });
        }
        if bytes > limits.state_bytes as usize {
            return Err(Refusal::StateFull { what: "limits.state_bytes", max: limits.state_bytes });
        }
        for (key, value) in changes {
            self.forget(key);
            self.values.extend(value.map(|value| (key.to_vec(), (self.revision, value.to_vec()))));
        }
        self.bytes = bytes;
        self.is_group |= changes.len() > 1;
        Ok(())
    }

    pub(super) fn forget(&mut self, key: &[u8]) {
        self.revision += 1;
        self.bytes -= self.values.remove(key).map_or(0, |(_, value)| key.len() + value.len());
    }

    pub(super) fn clear(&mut self) {
        *self = Self { revision: self.revision + 1, ..Self::default() };
    }
}
