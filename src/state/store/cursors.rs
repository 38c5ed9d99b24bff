//! The budget and the cursors with which a [job](crate::state::jobs) passes over the store in steps. The store may
//! change between any two calls. A cursor returns each log or entry that stays, and may miss those that are added.

use super::siblings::Shape;
use super::{LogId, Store};
use crate::bounded::{EntrySlot, LogSlot};
use crate::events::Key;
use crate::types::NodeId;
use crate::wire::shared_hash;

/// The work that one call may still do, counted in entries that are looked at.
#[derive(Clone, Copy, Debug)]
pub struct Budget(u32);

impl Budget {
    /// The cost of a search for a key, in the unit of a look at an entry.
    pub const SEARCH: u32 = 3;
    /// The cost of storing, removing or merging an entry.
    pub const CHANGE: u32 = 8;
    /// Decoding this many bytes of a shared key, which may list others, costs as much as a look.
    const BYTES_PER_LOOK: usize = 8;

    pub const fn new(looks: u32) -> Self {
        Self(looks)
    }

    pub const fn left(self) -> u32 {
        self.0
    }

    /// Pays for a piece of work, unless the budget is spent. The last piece may cost more than is left, so each step
    /// makes progress.
    #[must_use]
    pub const fn take(&mut self, cost: u32) -> bool {
        let has_any = self.0 > 0;
        self.spend(cost);
        has_any
    }

    pub const fn spend(&mut self, cost: u32) {
        self.0 = self.0.saturating_sub(cost);
    }

    /// Pays for storing, removing or merging an entry that is held.
    pub fn spend_on(&mut self, store: &Store, slot: EntrySlot) {
        let decoded = if store.get(slot).is_shared() { store.stored_len(slot) } else { 0 };
        self.spend(Self::CHANGE + (decoded / Self::BYTES_PER_LOOK) as u32);
    }
}

/// Goes through the entries of one log in the order of their versions.
#[derive(Clone, Copy, Debug)]
pub struct LogCursor {
    pub log: LogSlot,
    id: LogId,
    after: u64,
    /// The slot and the version of the next entry, as of the last call. They save a search.
    next: Option<(EntrySlot, u64)>,
}

impl LogCursor {
    pub fn new(store: &Store, log: LogSlot, after: u64) -> Self {
        Self { log, id: store.log(log).id(), after, next: None }
    }

    /// Returns the next entry, or `None` after the last one, or if the log has gone.
    pub fn next(&mut self, store: &Store) -> Option<EntrySlot> {
        if store.log(self.log).id() != self.id || store.is_hidden(self.log) {
            return None;
        }
        let slot = match self.next {
            Some((slot, version)) if store.holds_at(slot, self.log, version) => slot,
            Some(_) | None => store.first_after(self.log, self.after)?,
        };
        self.after = store.get(slot).version();
        self.next = store.next_in_log(slot).map(|next| (next, store.get(next).version()));
        Some(slot)
    }
}

/// Goes through all logs, and through the entries of those that the caller [enters](LogPass::enter).
#[derive(Clone, Copy, Debug, Default)]
pub struct LogPass {
    next_log: LogSlot,
    inside: Option<LogCursor>,
}

/// A station of a [`LogPass`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    Log(LogSlot),
    /// An entry of the log that was entered.
    Entry(EntrySlot),
    /// The end of the log that was entered. The log may have gone.
    EndOfLog(LogSlot),
    /// The end of the pass. The next call begins another one.
    End,
}

impl LogPass {
    /// Returns the next stop, or `None` if the budget is spent.
    pub fn next(&mut self, store: &Store, budget: &mut Budget) -> Option<Stop> {
        budget.take(1).then_some(())?;
        if let Some(mut cursor) = self.inside.take() {
            let Some(slot) = cursor.next(store) else { return Some(Stop::EndOfLog(cursor.log)) };
            self.inside = Some(cursor);
            return Some(Stop::Entry(slot));
        }
        let log = store.first_log_from(self.next_log);
        self.next_log = log.map_or(LogSlot::FIRST, LogSlot::next);
        Some(log.map_or(Stop::End, Stop::Log))
    }

    /// Continues with the entries of a log after a version.
    pub fn enter(&mut self, store: &Store, log: LogSlot, after: u64) {
        self.inside = Some(LogCursor::new(store, log, after));
    }

    /// Skips the remaining entries of the log that was entered, and its end.
    pub const fn leave(&mut self) {
        self.inside = None;
    }

    /// Calls `visit` with the next logs. Returns whether the pass has ended.
    pub fn for_each_log(&mut self, store: &Store, budget: &mut Budget, mut visit: impl FnMut(LogSlot)) -> bool {
        while let Some(stop) = self.next(store, budget) {
            let Stop::Log(log) = stop else { return true };
            visit(log);
        }
        false
    }
}

/// Returns the logs that are not hidden among at most `count` slots from `cursor` on, and moves the cursor past them.
/// The first slot follows the last. So a search that cannot wait for a job looks at all logs of a small store, and at
/// another sample of a large one each time.
pub fn sample_logs(store: &Store, cursor: &mut LogSlot, count: usize, mut visit: impl FnMut(LogSlot)) {
    for _ in 0..count.min(store.log_count as usize) {
        let Some(log) = store.used_logs.first_around(*cursor) else { return };
        store.touch(1);
        *cursor = log.next();
        if !store.is_hidden(log) {
            visit(log);
        }
    }
}

/// Goes through the [lists](super::siblings) of a shared key. The store may change between any two calls. The walk returns
/// each entry that stays in its list, and may miss the others. If its next entry has gone, it begins that list again.
#[derive(Clone, Copy, Debug)]
pub struct KeyWalk {
    pub key: Key,
    hash: NodeId,
    /// The list that the walk has reached.
    shape: Option<Shape>,
    /// The next entry of this list, or `None` after its last one.
    next: Option<EntrySlot>,
}

impl KeyWalk {
    pub fn new(key: Key) -> Self {
        Self { key, hash: shared_hash(key.as_bytes()), shape: None, next: None }
    }

    /// Returns the next entry, which may be hidden, or `None` after the last one.
    pub fn next(&mut self, store: &Store) -> Option<EntrySlot> {
        let (key, siblings) = (self.key.as_bytes(), &store.records.siblings);
        // Another entry of the list may have taken the slot. That is no harm, since new entries come before the old ones.
        let is_there = |slot: &EntrySlot| siblings[slot.index()].is_in(self.hash, self.shape);
        let next_list = || {
            let lowest = self.shape.map_or(0, |shape| shape.rank() + u32::from(self.next.is_none()));
            let lists = store.lists(self.hash, key).filter(|(_, shape)| shape.rank() >= lowest);
            lists.min_by_key(|(_, shape)| shape.rank()).map(|(first, _)| first)
        };
        let slot = self.next.filter(is_there).or_else(next_list)?;
        store.touch(1);
        let sibling = &siblings[slot.index()];
        (self.shape, self.next) = (sibling.shape, sibling.next.checked_sub(1).map(EntrySlot::new));
        Some(slot)
    }
}
