//! Answers questions about one entry or log that need nothing but the store.

use super::{Entry, Shape, Stamp, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::types::NodeId;
use crate::wire::WholePage;

impl Store {
    /// Returns the stamp of the entry in a slot: its owner, generation and version.
    pub fn stamp_of(&self, slot: EntrySlot) -> Stamp {
        let entry = self.get(slot);
        let log = self.log(entry.log());
        Stamp { owner: log.owner, life: log.generation, version: entry.version() }
    }

    /// Whether an entry is *held back*: it follows a gap in a writer log, and has no effect until the gap is filled.
    pub fn is_held_back(&self, slot: EntrySlot) -> bool {
        let (entry, log) = (self.get(slot), self.log(self.get(slot).log()));
        entry.version() > log.complete && log.id().kind().is_of_writer()
    }

    /// Whether this node lacks earlier writes of the member that has written an entry. Returns `false` for the entries
    /// of this node's present generation.
    pub fn is_after_gap(&self, me: NodeId, slot: EntrySlot) -> bool {
        let entry = self.get(slot);
        let log = self.log(entry.log());
        entry.version() > log.complete && !(log.owner == me && log.owner_is_up)
    }

    /// Whether a slot has the same entry as before. A write of this node may remove other entries, and take their
    /// slots.
    pub fn still_holds(&self, slot: EntrySlot, entry: &Entry) -> bool {
        self.get(slot).is_held() && self.get(slot).write_id() == entry.write_id()
    }

    /// Whether an entry still matches the hash that its owner gave it.
    pub fn is_intact(&self, slot: EntrySlot) -> bool {
        let log = self.log(self.get(slot).log());
        self.draft(slot).is_whole(log.owner, log.generation)
    }

    /// Whether the sender has forgotten more versions (up to `floor`) only because an entry has expired there, or an unset has
    /// ended, a little earlier than here. The log need not be fetched again then.
    pub fn is_about_to_end(&self, log: LogSlot, floor: u64) -> bool {
        let record = self.log(log);
        let is_ending = |slot| self.get(slot).has_ttl() || self.shape_of(slot).is_some_and(Shape::is_unset_of_accounts);
        floor > record.floor && self.find_version(log, floor).is_some_and(is_ending)
    }

    /// Whether a page has another write of the same key, so that the key is not gone.
    pub fn is_replaced_by(&self, slot: EntrySlot, log: LogSlot, page: &WholePage<'_>) -> bool {
        let (held, shared, complete) = (self.key(slot), self.get(slot).is_shared(), self.log(log).complete);
        // The floor of a converted log is no proof that an overwriting write has ever spread.
        let after = if self.log(log).id().is_converted() { 0 } else { complete };
        page.entries()
            .map(|entry| entry.draft)
            .any(|draft| draft.version > after && draft.key == held && draft.nature.shared == shared)
    }
}
