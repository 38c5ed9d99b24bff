//! Copies the entries of a large shared key out of the node in steps.
//!
//! The node notes the entries that change meanwhile, and these are copied again. Each step copies a few entries, and as many
//! more as have changed since the last one. So the copy catches up, and its result is the key at the time of the last step.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use super::Inner;
use crate::bounded::{EntrySlot, SlotSet};
use crate::events::Key;
use crate::net::channels::calls::Turn;
use crate::net::channels::copies::{Copies, ROOM};
use crate::net::error::CommandError;
use crate::state::store::{KeyChanges, KeyWalk};

/// An upper bound for the rows of one entry. Those of a set have up to 255 elements.
const ROWS_OF_ENTRY: usize = 260;
/// The room for rows at first. It doubles whenever a call has filled it.
const FIRST_ROWS: usize = 4 * ROWS_OF_ENTRY;

/// A row of the copy.
pub(super) enum Row<T> {
    /// All earlier rows are void.
    Restart,
    /// The next items are all that this slot has.
    Slot(EntrySlot),
    Item(T),
}

/// The items of each slot, with their byte strings.
pub(super) type Items<T, const N: usize> = BTreeMap<EntrySlot, Vec<(T, [Vec<u8>; N])>>;

/// Pushes the items of a slot, if it has an entry of the key.
pub(super) type CopySlot<T, const N: usize> = fn(&Turn<'_>, &[u8], EntrySlot, &mut Copies<Row<T>, N>);

/// The size of a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    /// The number of slots of the store.
    pub slots: usize,
    pub entries_per_step: usize,
}

/// The part of a read that goes to the event loop and back.
struct Read<T, const N: usize> {
    walk: KeyWalk,
    /// Is `None` while the node has it. The caller frees it, also that of a former read that has failed.
    changes: Option<Box<KeyChanges>>,
    has_begun: bool,
    rows: Copies<Row<T>, N>,
}

impl<T, const N: usize> Read<T, N> {
    /// Copies some entries. Returns `Some(true)` after the last one, and `Some(false)` if the room is used up.
    fn step(&mut self, turn: &mut Turn<'_>, copy: CopySlot<T, N>, count: usize, catches_up: bool) -> Option<bool> {
        if !core::mem::replace(&mut self.has_begun, true) {
            core::mem::swap(turn.node.key_changes(), &mut self.changes);
        }
        let (key, changes) = (self.walk.key, turn.node.key_changes().as_mut().expect("the node has them"));
        let changed = core::mem::take(&mut changes.count);
        for _ in 0..if catches_up { count + changed } else { count } {
            if !self.rows.has_room(ROWS_OF_ENTRY, ROOM) {
                return Some(false);
            }
            let changes = turn.node.key_changes().as_mut().expect("the node has them");
            if core::mem::take(&mut changes.is_void) {
                self.walk = KeyWalk::new(key);
                self.rows.push(Row::Restart, [&[]; N]);
            }
            let Some(slot) = changes.slots.pop().or_else(|| turn.node.walk_on(&mut self.walk)) else {
                return Some(true);
            };
            self.rows.push(Row::Slot(slot), [&[]; N]);
            copy(turn, key.as_bytes(), slot, &mut self.rows);
        }
        None
    }
}

/// Returns the items of all entries of a key.
pub(super) fn read<T: Send + 'static, const N: usize>(
    handle: &Inner,
    key: Key,
    size: Size,
    copy: CopySlot<T, N>,
) -> Result<Items<T, N>, CommandError> {
    let _only_one = handle.large_read.lock().unwrap_or_else(PoisonError::into_inner);
    let changes = Some(Box::new(KeyChanges { key, slots: SlotSet::new(size.slots), count: 0, is_void: false }));
    let mut read = Read { walk: KeyWalk::new(key), changes, has_begun: false, rows: Copies::new(0, 0) };
    let (mut items, mut factor) = (Items::new(), 1);
    loop {
        read.rows = Copies::new(factor * FIRST_ROWS, (factor + 1) * ROOM);
        // The changes between two calls may be those of many rounds, so the first step does not owe them.
        let (mut lent, mut catches_up) = (Some(read), false);
        let end;
        (read, end) = handle.state.call_in_steps(move |turn| {
            let catches_up = core::mem::replace(&mut catches_up, true);
            let read = lent.as_mut()?;
            let is_whole = read.step(turn, copy, size.entries_per_step, catches_up)?;
            let end = is_whole.then(|| turn.node.key_changes().take());
            Some((lent.take()?, end))
        })?;
        collect(read.rows.take().into_rows(), &mut items);
        if end.is_some() {
            return Ok(items);
        }
        factor *= 2;
    }
}

/// Applies rows to the items of earlier ones.
pub(super) fn collect<T, const N: usize>(rows: impl Iterator<Item = (Row<T>, [Vec<u8>; N])>, items: &mut Items<T, N>) {
    let mut last = EntrySlot::FIRST;
    for (row, strings) in rows {
        match row {
            Row::Restart => items.clear(),
            Row::Slot(slot) => {
                items.remove(&slot);
                last = slot;
            }
            Row::Item(item) => items.entry(last).or_default().push((item, strings)),
        }
    }
}
