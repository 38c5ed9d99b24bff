//! Hides logs and entries in one step, so that they can be written or removed in many.
//!
//! No search finds a hidden log or its entries, and no page has them. They still take room, and are part of the
//! fingerprint. There are three causes:
//!
//! - A *draft* is a log that is being written, and appears when it is whole.
//! - A *discarded* log waits for its removal.
//! - *Compacted* logs and entries are those that a new checkpoint replaces. They are marked one by one, and stay visible
//!   until all of them are hidden together. Pages still have a compacted entry, since its log goes on. A compacted log
//!   leaves the lists of all logs at once, so that no listing or pass has to skip thousands of them. Only reads of keys and
//!   the search by id still find it.

use super::{Exclusion, Shape, Store};
use crate::bounded::{EntrySlot, LogSlot, SlotSet};

/// The logs and entries that are hidden, or are about to be.
#[derive(Debug)]
pub(super) struct Hidden {
    /// Whether anything may be hidden. Usually nothing is, and a search need not look at the other fields.
    has_any: bool,
    draft: Option<LogSlot>,
    discarded: SlotSet<LogSlot>,
    hides_compacted: bool,
    compacted_logs: SlotSet<LogSlot>,
    pub compacted_entries: SlotSet<EntrySlot>,
}

impl Hidden {
    pub fn new(entries: usize, logs: usize) -> Self {
        Self {
            has_any: false,
            draft: None,
            discarded: SlotSet::new(logs),
            hides_compacted: false,
            compacted_logs: SlotSet::new(logs),
            compacted_entries: SlotSet::new(entries),
        }
    }

    pub const fn memory_bytes(entries: usize, logs: usize) -> usize {
        2 * SlotSet::memory_bytes(logs) + SlotSet::memory_bytes(entries)
    }

    /// Forgets a log that is released.
    pub fn forget_log(&mut self, log: LogSlot) {
        self.discarded.remove(log);
        self.compacted_logs.remove(log);
        self.update();
    }

    fn update(&mut self) {
        self.has_any = self.draft.is_some() || self.hides_compacted || !self.discarded.is_empty();
    }

    #[cold]
    fn has_log(&self, log: LogSlot) -> bool {
        self.draft == Some(log)
            || self.discarded.contains(log)
            || self.hides_compacted && self.compacted_logs.contains(log)
    }
}

impl Store {
    /// Whether a log is [hidden](self).
    #[inline]
    pub fn is_hidden(&self, log: LogSlot) -> bool {
        self.hidden.has_any && self.hidden.has_log(log)
    }

    pub(super) const fn may_hide_any(&self) -> bool {
        self.hidden.has_any
    }

    #[inline]
    pub fn is_in_hidden_log(&self, slot: EntrySlot) -> bool {
        self.hidden.has_any && self.hidden.has_log(self.get(slot).log())
    }

    /// Whether reads must skip an entry, because it or its log is hidden.
    #[inline]
    pub fn is_entry_hidden(&self, slot: EntrySlot) -> bool {
        self.hidden.has_any && (self.is_in_hidden_log(slot) || self.hidden.hides_compacted && self.is_compacted(slot))
    }

    /// Whether all entries of this shape are hidden.
    pub(super) const fn hides(&self, shape: Shape) -> bool {
        shape.is_excluded(Exclusion::Compacted) && self.hidden.hides_compacted
    }

    /// Whether an entry is in a log that waits for its removal.
    pub fn is_garbage(&self, slot: EntrySlot) -> bool {
        self.is_in_hidden_log(slot) && self.hidden.draft != Some(self.get(slot).log())
    }

    /// Hides an empty log while it is written, or shows it with `None`.
    pub fn set_draft(&mut self, log: Option<LogSlot>) {
        if let Some(whole) = core::mem::replace(&mut self.hidden.draft, log) {
            self.track_log(whole);
        }
        self.hidden.update();
    }

    /// Hides a log for good.
    pub fn discard(&mut self, log: LogSlot) {
        self.hidden.draft.take_if(|draft| *draft == log);
        self.hidden.discarded.insert(log);
        self.hidden.update();
        self.track_loss(log);
        self.mark_all_changed();
    }

    /// Returns a hidden log that waits for its removal.
    pub fn first_garbage(&self) -> Option<LogSlot> {
        let Hidden { discarded, hides_compacted, compacted_logs, .. } = &self.hidden;
        let compacted = || hides_compacted.then(|| compacted_logs.first_from(LogSlot::FIRST))?;
        discarded.first_from(LogSlot::FIRST).or_else(compacted)
    }

    /// Returns the first log that is hidden for good, from a slot on.
    pub fn garbage_from(&self, from: LogSlot) -> Option<LogSlot> {
        let Hidden { discarded, hides_compacted, compacted_logs, .. } = &self.hidden;
        let compacted = hides_compacted.then(|| compacted_logs.first_from(from)).flatten();
        discarded.first_from(from).into_iter().chain(compacted).min()
    }

    pub fn mark_log_compacted(&mut self, log: LogSlot) {
        debug_assert!(!self.hidden.hides_compacted, "all are hidden together");
        self.unlist_log(log);
        self.hidden.compacted_logs.insert(log);
    }

    pub(super) fn is_compacted_log(&self, log: LogSlot) -> bool {
        self.hidden.compacted_logs.contains(log)
    }

    pub fn set_compacted(&mut self, slot: EntrySlot, is_compacted: bool) {
        debug_assert!(!self.hidden.hides_compacted && self.get(slot).is_held(), "all are hidden together");
        let compacted = &mut self.hidden.compacted_entries;
        if is_compacted {
            compacted.insert(slot)
        } else {
            compacted.remove(slot)
        }
        self.exclude_if_compacted(slot);
    }

    /// [Excludes](super::inactive) an entry if it or its log is compacted, and otherwise ends that. Returns whether it has moved.
    pub fn exclude_if_compacted(&mut self, slot: EntrySlot) -> bool {
        self.set_excluded(slot, Exclusion::Compacted, self.is_compacted(slot) || self.is_in_compacted_log(slot))
    }

    pub fn is_compacted(&self, slot: EntrySlot) -> bool {
        self.hidden.compacted_entries.contains(slot)
    }

    pub(super) fn is_in_compacted_log(&self, slot: EntrySlot) -> bool {
        self.is_compacted_log(self.get(slot).log())
    }

    /// Returns the first compacted entry at or after a slot.
    pub fn first_compacted_from(&self, slot: EntrySlot) -> Option<EntrySlot> {
        self.touch(1);
        self.hidden.compacted_entries.first_from(slot)
    }

    /// Hides all compacted logs and entries.
    pub fn hide_compacted(&mut self) {
        (self.hidden.hides_compacted, self.names.shows_compacted) = (true, false);
        if let Some(tracker) = &mut self.tracker {
            // A copy may have the hidden logs, and further records cannot take them back.
            tracker.is_spoiled |= !self.hidden.compacted_logs.is_empty();
        }
        self.hidden.update();
        self.mark_all_changed();
    }

    /// Notes that all compacted logs and entries are removed or spared.
    pub fn end_compaction(&mut self) {
        let hidden = &mut self.hidden;
        debug_assert!(hidden.compacted_logs.is_empty() && hidden.compacted_entries.is_empty());
        (hidden.hides_compacted, self.names.shows_compacted) = (false, false);
        hidden.update();
    }
}

#[cfg(all(test, feature = "sim-hooks"))]
mod tests {
    use super::*;
    use crate::config::Limits;
    use crate::state::store::{LogId, LogKind};
    use crate::types::{Instant, NodeId};

    #[test]
    fn no_search_skips_compacted_logs_one_by_one() {
        let mut store = Store::new(&Limits::default());
        let ids = (1..=1_000).map(|nth| LogId::of_writer(LogKind::Totals, 1, nth << 32));
        let logs: Vec<_> = ids.filter_map(|id| store.add_log(id.owner, id.generation, Instant::ZERO)).collect();
        let (&kept, compacted) = logs.split_last().expect("there is room");
        compacted.iter().for_each(|log| store.mark_log_compacted(*log));
        store.hide_compacted();
        let (before, [first, last]) = (store.touched(), [0, u64::MAX].map(NodeId::from_u64));
        assert_eq!(store.first_log_from(LogSlot::FIRST), Some(kept));
        assert!(store.logs_in(first, last).eq([kept]));
        assert!(store.logs_after(LogId { owner: first, generation: 0 }).eq([kept]));
        assert_eq!(store.touched() - before, 3);
    }
}
