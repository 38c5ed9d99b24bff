//! Decides which attributes of one member views show. The entries that the node holds are not always fit to be shown:
//!
//! | the node | views |
//! |---|---|
//! | lacks an earlier write of the member | wait for it |
//! | holds a part of a [group](crate::state::keys::write) | wait for the rest |
//! | has dropped an entry without a tombstone, as for each new generation | keep the value until its successor arrives |
//!
//! A successor never arrives if the node has missed the removal of the key. So a value without an entry ends when the
//! node has agreed with another member long after the loss.
//!
//! All this is about ephemeral values. A key without one shows its latest durable write.

use std::collections::{BTreeMap, BTreeSet};

use super::map::Key;
use super::member::ShownAttributes;
use super::value::ViewValue;
use crate::bounded::EntrySlot;
use crate::net::channels::view_batch::Moment;
use crate::state::store::Time;
use crate::state::{AttributeEntry, COMMIT_KEY, MARKER_KEY};
use crate::types::{BootId, Instant, Span};

/// A successor is part of the fingerprint at all members that have it after this many settle times.
const SETTLE_TIMES: u32 = 2;
/// The longest time for which a value without an entry is shown. A node with a full store never agrees with others.
const KEPT_MAX: Span = Span::secs(60);

/// An entry that the node holds.
struct Held {
    slot: EntrySlot,
    entry: AttributeEntry,
    value: ViewValue,
}

/// The origin of a value that is shown.
struct Source {
    entry: AttributeEntry,
    value: ViewValue,
    /// The time since which the node has neither this entry nor a successor.
    missing_since: Option<Instant>,
    /// The time at which a missing entry is given up. Unlike the other, it does not begin anew with a generation.
    kept_until: Option<Instant>,
}

/// The attributes of one member.
#[derive(Default)]
pub(super) struct Attributes {
    /// The boot id and the generation of the member, if the node knows it.
    instance: Option<(BootId, u32)>,
    held: BTreeMap<Key, Held>,
    /// For each generation, the sum of the hashes of the plain entries in `held`.
    sums: BTreeMap<u32, u64>,
    /// Whether the member's process has written a group.
    has_groups: bool,
    /// The keys for which `shown` may differ from `held`.
    open: BTreeSet<Key>,
    sources: BTreeMap<Key, Source>,
    /// The durable writes of each key that count, by their times and slots. An unset has no value.
    durable: BTreeMap<Key, BTreeMap<(Time, EntrySlot), Option<ViewValue>>>,
    pub shown: ShownAttributes,
}

impl Attributes {
    pub(super) fn holds_nothing(&self) -> bool {
        self.held.is_empty() && self.durable.is_empty()
    }

    /// Sets the boot id and the generation of the member; `None` if the node has forgotten it.
    pub(super) fn set_instance(&mut self, instance: Option<(BootId, u32)>) {
        let former = core::mem::replace(&mut self.instance, instance);
        if former == instance {
            return;
        }
        if former.map(|(boot, _)| boot) != instance.map(|(boot, _)| boot) {
            (self.shown, self.sources, self.has_groups) = Default::default();
            self.durable.keys().cloned().collect::<Vec<_>>().iter().for_each(|key| self.refresh(key));
        }
        self.sources.values_mut().for_each(|source| source.missing_since = None);
        self.open = self.held.keys().chain(self.sources.keys()).cloned().collect();
    }

    /// Notes the entry that the node holds for a key.
    pub(super) fn insert(&mut self, key: &Key, slot: EntrySlot, entry: AttributeEntry, value: &[u8]) {
        if let Some(former) = self.held.insert(Key::clone(key), Held { slot, entry, value: ViewValue::new(value) }) {
            self.update_sum(&former.entry, u64::wrapping_sub);
        }
        self.update_sum(&entry, u64::wrapping_add);
        self.open.insert(Key::clone(key));
    }

    /// Notes that a slot no longer holds a key. The key may be in another slot already.
    pub(super) fn vacate(&mut self, key: &Key, slot: EntrySlot) {
        let Some(entry) = self.held.get(key).filter(|held| held.slot == slot).map(|held| held.entry) else { return };
        self.held.remove(key);
        self.update_sum(&entry, u64::wrapping_sub);
        if self.sources.contains_key(key) {
            self.open.insert(Key::clone(key));
        } else {
            self.open.remove(key);
        }
    }

    /// Notes a durable write that counts.
    pub(super) fn insert_durable(&mut self, key: &Key, write: (Time, EntrySlot), value: Option<ViewValue>) {
        self.durable.entry(Key::clone(key)).or_default().insert(write, value);
        self.refresh(key);
    }

    /// Notes that a durable write counts no more.
    pub(super) fn vacate_durable(&mut self, key: &Key, write: (Time, EntrySlot)) {
        if self.durable.get_mut(key).is_some_and(|writes| writes.remove(&write).is_some() && writes.is_empty()) {
            self.durable.remove(key);
        }
        self.refresh(key);
    }

    fn update_sum(&mut self, entry: &AttributeEntry, apply: fn(u64, u64) -> u64) {
        let generation = entry.stamp.life;
        let sum = apply(self.sums.remove(&generation).unwrap_or(0), entry.plain_hash.unwrap_or(0));
        self.sums.extend((sum != 0).then_some((generation, sum)));
    }

    /// Brings `shown` as far up to date as it may be. Returns the time at which to call this again, if time alone can
    /// change the result.
    pub(super) fn update(&mut self, moment: &Moment, is_self: bool) -> Option<Instant> {
        let (_, generation) = self.instance?;
        self.has_groups |= self.held.get(MARKER_KEY).is_some_and(|held| held.entry.stamp.life == generation);
        let upto = if self.has_groups && !is_self { self.committed(generation) } else { Some(u64::MAX) };
        let mut next = None;
        for key in core::mem::take(&mut self.open) {
            let shown = self.sources.get(&key).map(|source| source.entry);
            if shown.and_then(|entry| entry.expires).is_some_and(|at| at <= moment.now) {
                self.show(&key, None);
            }
            let is_final = is_self || self.has_groups && shown.is_some_and(|entry| entry.plain_hash.is_some());
            if !upto.is_some_and(|upto| self.update_key(&key, (generation, upto), is_final, moment)) {
                let source = self.sources.get(&key);
                let check = if upto.is_some() { source.and_then(|source| source.missing_since) } else { None };
                let expiry = source.and_then(|source| source.entry.expires);
                next = [next, expiry, check.map(|_| moment.now + moment.settle_time)].into_iter().flatten().min();
                self.open.insert(key);
            }
        }
        next
    }

    /// Returns the version of the commit, if the node holds all plain entries that it covers, and no others.
    fn committed(&self, generation: u32) -> Option<u64> {
        let Held { entry, value, .. } = self.held.get(COMMIT_KEY)?;
        let sum = self.sums.get(&generation).copied().unwrap_or(0);
        let is_whole = entry.stamp.life == generation && !entry.is_after_gap && value.as_bytes() == sum.to_le_bytes();
        is_whole.then_some(entry.stamp.version)
    }

    /// Shows the entry of a key, unless it follows the version `upto` of the member's present `generation`. With
    /// `is_final`, no successor of a missing entry can be on its way. Returns whether the key is up to date.
    fn update_key(&mut self, key: &Key, (generation, upto): (u32, u64), is_final: bool, moment: &Moment) -> bool {
        let shown = self.sources.get(key).map(|source| source.entry.stamp);
        let valid = self.held.get(key).filter(|Held { entry, .. }| {
            entry.stamp.life == generation && shown.is_none_or(|shown| shown <= entry.stamp)
        });
        if let Some(Held { entry, value, .. }) = valid {
            let waits = entry.is_after_gap || entry.stamp.version > upto;
            if !waits {
                self.show(key, (!entry.is_tombstone).then(|| (*entry, value.clone())));
            } else if let Some(source) = self.sources.get_mut(key) {
                (source.missing_since, source.kept_until) = (None, None);
            }
            return !waits;
        }
        let Some(source) = self.sources.get_mut(key) else { return true };
        let since = *source.missing_since.get_or_insert(moment.now);
        let has_agreed = moment.agreed_at >= since + moment.settle_time * SETTLE_TIMES;
        if !is_final && !has_agreed && moment.now < *source.kept_until.get_or_insert(since + KEPT_MAX) {
            return false;
        }
        self.show(key, None);
        // The node may hold an older entry of the key, which counts from now on.
        self.update_key(key, (generation, upto), is_final, moment)
    }

    fn show(&mut self, key: &Key, value: Option<(AttributeEntry, ViewValue)>) {
        match value {
            Some((entry, value)) => {
                self.sources.insert(Key::clone(key), Source { entry, value, missing_since: None, kept_until: None })
            }
            None => self.sources.remove(key),
        };
        self.refresh(key);
    }

    /// Shows the ephemeral value of a key, or else the durable one.
    fn refresh(&mut self, key: &Key) {
        let durable = || self.durable.get(key)?.last_key_value()?.1.as_ref();
        self.shown.put(key, self.sources.get(key).map(|source| &source.value).or_else(durable).cloned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::Stamp;
    use crate::types::NodeId;

    #[test]
    fn new_generations_keep_no_missing_value_for_ever() {
        let (mut attributes, key) = (Attributes::default(), Key::from(&b"k"[..]));
        let stamp = Stamp { owner: NodeId::from_u64(1), life: 1, version: 1 };
        let entry = AttributeEntry { stamp, plain_hash: None, is_tombstone: false, is_after_gap: false, expires: None };
        attributes.insert(&key, EntrySlot::new(0), entry, b"v");
        let shown = (1..100).take_while(|second| {
            attributes.set_instance(Some((BootId::from_u64(1), *second)));
            attributes.update(&Moment { now: Instant::ZERO + Span::secs((*second).into()), ..Moment::START }, false);
            attributes.vacate(&key, EntrySlot::new(0));
            attributes.sources.contains_key(&key)
        });
        assert_eq!(shown.count(), 61);
    }
}
