//! Hands out the entries that have changed, so that a driver can keep a copy of all keys.

use super::write::{COMMIT_KEY, MARKER_KEY};
use crate::bounded::EntrySlot;
use crate::state::Reader;
use crate::state::encoding::DurableKey;
use crate::state::store::{LogKind, Stamp, Time};
use crate::types::Instant;

/// The content of a slot of the store.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SlotContent<'a> {
    /// No entry, or one that the program never sees.
    Vacant,
    /// An ephemeral attribute: its properties, its key and its value.
    Attribute(AttributeEntry, &'a [u8], &'a [u8]),
    /// A write of a durable attribute that counts: its time, and its value unless it is an unset. The latest one is shown.
    Durable(DurableKey<'a>, Time, Option<&'a [u8]>),
    /// A contribution to the shared key with this name.
    Contribution(&'a [u8]),
}

/// The properties of an attribute's entry. The entry is there whether or not its owner is up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AttributeEntry {
    pub stamp: Stamp,
    /// The hash of the entry if it is [plain](crate::state::store::Store::is_plain).
    pub plain_hash: Option<u64>,
    pub is_tombstone: bool,
    /// Whether an earlier write of the same log may be missing.
    pub is_after_gap: bool,
    pub expires: Option<Instant>,
}

impl<'a> Reader<'a> {
    /// Returns the content of a slot.
    pub(crate) fn slot_content(self, slot: EntrySlot) -> SlotContent<'a> {
        let (store, entry) = (self.store, self.store.get(slot));
        if !entry.is_held() || store.is_in_hidden_log(slot) {
            return SlotContent::Vacant;
        }
        let ((key, value), log) = (store.key_value(slot), store.log(entry.log()));
        if let Some(attribute) = store.durable_key(slot) {
            let Some(held) = self.held_at(slot).and_then(|held| self.counted(held)) else { return SlotContent::Vacant };
            let value = (!held.head.absent).then_some(held.content);
            return SlotContent::Durable(attribute, (held.head.clock, held.stamp), value);
        }
        if entry.is_shared() {
            return SlotContent::Contribution(key);
        }
        let is_reserved = key.starts_with(&[0]) && key != MARKER_KEY && key != COMMIT_KEY;
        if log.id().kind() != LogKind::Named || is_reserved || self.estimates.seems_expired(slot) {
            return SlotContent::Vacant;
        }
        let properties = AttributeEntry {
            stamp: self.store.stamp_of(slot),
            plain_hash: store.is_plain(slot).then_some(entry.check),
            is_tombstone: entry.is_tombstone(),
            is_after_gap: entry.version() > log.complete,
            expires: store.ttl(slot).map(|ttl| entry.born.at_age(ttl)),
        };
        SlotContent::Attribute(properties, key, value)
    }
}
