//! Keeps an attribute for a while after a page has omitted it.
//!
//! A page omits an entry that was overwritten just like one that has expired. In the first case the key still has a
//! value, and must not vanish until that arrives. So the entry is dropped only if two comparisons of the whole log, some
//! settle times apart, have shown no write of its key. One does not suffice, since the peer's log changes meanwhile.
//!
//! If the owner fails before its last writes have spread, members are left with different earlier writes of a key,
//! although their watermarks become equal. They all take the latest of these.

use super::{Entry, EntryStage, LogKind, SENDS_DONE, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::wire::{Draft, StateHead};

/// A mark in [`Entry::sends`] for an entry that is dropped as soon as all missing versions of its log have arrived.
pub const MAYBE_REMOVED: u8 = SENDS_DONE - 1;
/// A mark for an attribute that has waited for its successor in vain.
const OVERDUE: u8 = SENDS_DONE - 2;
/// A mark for an attribute that waits for its successor.
pub const OMITTED: u8 = SENDS_DONE - 3;
/// A mark for an attribute of which the peer has an earlier write. All counts of transmissions are lower.
pub const AHEAD: u8 = SENDS_DONE - 4;

impl Entry {
    /// Notes that a comparison of the whole log omits this attribute. Returns whether its wait for a successor begins.
    pub fn note_omission(&mut self) -> bool {
        if self.stage() != EntryStage::Settled || self.sends == OMITTED || self.is_overdue() {
            return false;
        }
        self.sends = if self.sends == AHEAD { SENDS_DONE } else { OMITTED };
        self.sends == OMITTED
    }

    /// Ends the wait for a successor, because the entry's deadline has come.
    pub const fn note_deadline(&mut self) {
        if self.sends == OMITTED {
            self.sends = OVERDUE;
        }
    }

    /// Forgets an omission, since the owner has gone, and its last writes may be lost.
    pub const fn forget_omission(&mut self) {
        if matches!(self.sends, OMITTED | OVERDUE) {
            self.sends = SENDS_DONE;
        }
    }

    /// Whether the entry has waited long enough for its successor.
    pub const fn is_overdue(&self) -> bool {
        matches!(self.sends, OVERDUE | MAYBE_REMOVED)
    }
}

impl Store {
    /// Whether an entry that a page omits is an attribute that may have been overwritten. `is_former` says that its owner
    /// is known in a later generation.
    pub fn may_have_successor(&self, slot: EntrySlot, head: &StateHead, is_former: impl FnOnce() -> bool) -> bool {
        let (entry, log) = (self.get(slot), self.log(self.get(slot).log()));
        if log.id().kind() != LogKind::Named || entry.is_shared() {
            return false;
        }
        if head.floor <= log.floor || head.floor < entry.version() {
            return true;
        }
        // A higher floor usually shows a missed tombstone. But it also rises when a later generation overwrites a value.
        let has_followed = self
            .last_up_to(entry.log(), head.floor)
            .map(|last| self.get(last))
            .is_some_and(|last| last.version() == head.floor || last.stage() == EntryStage::Settling);
        !entry.is_tombstone() && (has_followed || is_former()) && !self.is_crowded()
    }

    /// Whether the store is more than half full. It then forgets tombstones early, and has no room for doubt.
    fn is_crowded(&self) -> bool {
        // Waiting entries give way to others, so their room counts as free.
        let (used, waiting) = (self.used_by_writes(), self.waiting.used);
        !self.has_room_for(used.entries.saturating_sub(waiting.entries), used.bytes.saturating_sub(waiting.bytes))
    }

    /// Compares a peer's entry, which is not held here, with the held one of its attribute. Returns whether it is later, or
    /// `None` if none is held. If it is earlier, the key is not gone at the peer, so the next omission of the held entry means nothing.
    pub fn weigh_other_write(&mut self, log: LogSlot, draft: &Draft<'_>) -> Option<bool> {
        let held = if draft.nature.shared { None } else { self.find(self.log(log).owner, draft.key) };
        let slot = held?;
        let is_later = self.stamp_of(slot) < self.log(log).id().at(draft.version);
        if !is_later && self.get(slot).stage() == EntryStage::Settled {
            self.get_mut(slot).sends = AHEAD;
        }
        Some(is_later)
    }
}
