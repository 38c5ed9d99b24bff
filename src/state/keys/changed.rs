//! Hands out the entries that have changed, so that a driver can keep a copy of all keys.

use super::groups::{COMMIT_KEY, MARKER_KEY};
use crate::bounded::EntrySlot;
use crate::state::reader::Reader;
use crate::state::store::{LogKind, Stamp};
use crate::types::Instant;

/// The content of a slot of the store.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SlotContent<'a> {
    /// No entry, or one that the program never sees.
    Vacant,
    /// An attribute: its properties, its key and its value.
    Attribute(AttributeEntry, &'a [u8], &'a [u8]),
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
    pub is_durable: bool,
    /// Whether an earlier write of the same log may be missing.
    pub is_after_gap: bool,
    pub expires: Option<Instant>,
}

impl<'a> Reader<'a> {
    /// Returns the content of a slot.
    pub(crate) fn slot_content(self, slot: EntrySlot) -> SlotContent<'a> {
        let (store, entry) = (self.store, self.store.get(slot));
        if !entry.is_held() || store.is_in_hidden_log(slot) || store.is_waiting(slot) {
            return SlotContent::Vacant;
        }
        let ((key, value), log) = (store.key_value(slot), store.log(entry.log()));
        if entry.is_shared() {
            return SlotContent::Contribution(key);
        }
        let is_reserved = key.starts_with(&[0]) && key != MARKER_KEY && key != COMMIT_KEY;
        if log.id().kind() != LogKind::Named || is_reserved || self.estimates.has_lapsed(slot) {
            return SlotContent::Vacant;
        }
        let properties = AttributeEntry {
            stamp: self.store.stamp_of(slot),
            plain_hash: store.is_plain(slot).then_some(entry.check),
            is_tombstone: entry.is_tombstone(),
            is_durable: !entry.is_ephemeral(),
            is_after_gap: entry.version() > log.complete,
            expires: store.ttl(slot).map(|ttl| entry.born.at_age(ttl)),
        };
        SlotContent::Attribute(properties, key, value)
    }
}
