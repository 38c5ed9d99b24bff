//! Copies shared keys out of the node: several small ones in one call, and a large one in steps.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Handle, Inner};
use crate::bounded::{EntrySlot, SlotSet};
use crate::events::Key;
use crate::net::channels::calls::{AnyJob, Copies, ROOM, Turn};
use crate::net::error::CommandError;
use crate::net::lock::Lock;
use crate::net::values::{Contributed, Merged, SharedKey};
use crate::net::view::merge::Merge;
use crate::node::Node;
use crate::state::encoding::Dot;
use crate::state::shared::merge::{Share, clamped};
use crate::state::store::{KeyChanges, KeyWalk, Store};
use crate::state::{SharedContribution, SharedValue};
use crate::types::{Class, MergeRule};
use crate::wire::KEY_MAX;

/// The number of entries that a step copies, if each has many elements.
const COSTLY_PER_STEP: usize = 8;
/// The number of other entries that a step copies.
const ENTRIES_PER_STEP: usize = 64;

/// The age of a write, its class, and its time to live.
pub(super) type Written = (Duration, Class, Option<Duration>);

/// A shared key, and the write of each of its contributions.
pub(super) type Found = (SharedKey, Vec<Written>);

/// The meaning of a copied byte string.
enum Item {
    /// A contribution with its rule. If it counts, its share follows.
    Contribution(Contributed, MergeRule, Written),
    Share(Share),
    /// An element or the value of the share.
    Bytes,
}

/// The read of a plain value or a counter, in memory that serves the next read too.
pub(super) struct ValueJob {
    key: Vec<u8>,
    bytes: Vec<u8>,
    /// The value without its bytes. `None` if the key is too large for one step.
    found: Option<SharedValue<'static>>,
    is_conflict: bool,
}

impl Default for ValueJob {
    fn default() -> Self {
        Self { key: Vec::with_capacity(KEY_MAX), bytes: Vec::with_capacity(ROOM), found: None, is_conflict: false }
    }
}

impl AnyJob for ValueJob {
    fn run(&mut self, turn: &mut Turn<'_>) -> bool {
        let Self { key, bytes, found, is_conflict } = self;
        if is_large(turn.node, key) || turn.node.has_set(key) {
            *found = None;
            return true;
        }
        let merged = turn.node.merged(key);
        *is_conflict = matches!(merged, Some((_, SharedValue::Conflict)));
        let shown = if *is_conflict { turn.node.shared(key) } else { merged };
        *found = Some(match shown.map_or(SharedValue::Absent, |(_, value)| value) {
            SharedValue::Bytes(value) => {
                value.clone_into(bytes);
                SharedValue::Bytes(&[])
            }
            SharedValue::Absent => SharedValue::Absent,
            SharedValue::Number(number) => SharedValue::Number(number),
            SharedValue::Set => SharedValue::Set,
            SharedValue::Conflict => SharedValue::Conflict,
        });
        true
    }
}

impl Handle {
    /// Passes the value of a shared key to `read`, and whether it is in conflict, without an allocation and without views.
    /// Returns `None` for a set and for
    /// a key with many writers, which need [`Handle::shared`].
    ///
    /// # Errors
    /// As [`Handle::shared`].
    #[doc(hidden)]
    pub fn read_plain<R>(
        &self,
        key: &[u8],
        read: impl FnOnce(SharedValue<'_>, bool) -> R,
    ) -> Result<Option<R>, CommandError> {
        self.check_ready()?;
        let take = |job: &ValueJob| match job.found? {
            SharedValue::Bytes(_) => Some(read(SharedValue::Bytes(&job.bytes), job.is_conflict)),
            other => Some(read(other, job.is_conflict)),
        };
        self.0.state.call_reusing(&self.0.value_jobs, |job| key.clone_into(&mut job.key), take)
    }
}

/// Whether a read of a shared key takes several steps.
pub(super) fn is_large(node: &Node, key: &[u8]) -> bool {
    node.has_more_entries(key, ENTRIES_PER_STEP)
}

/// Returns the items that `copy` makes of each entry, for the first of some shared keys and as many more as a step takes.
fn read_some<T: Send + 'static, const N: usize>(
    handle: &Inner,
    keys: Arc<[Key]>,
    copy: CopySlot<T, N>,
) -> Result<Vec<Items<T, N>>, CommandError> {
    let first = keys[0];
    let (size, rows) = handle.state.copy(move |turn, rows| {
        let (node, mut work) = (&*turn.node, 0);
        for key in keys.iter().map(Key::as_bytes) {
            let entries_per_step = if node.has_set(key) { COSTLY_PER_STEP } else { ENTRIES_PER_STEP };
            if work >= ENTRIES_PER_STEP || node.has_more_entries(key, entries_per_step) {
                return (work == 0)
                    .then(|| Size { slots: Store::entry_slots(node.params().limits()), entries_per_step });
            }
            rows.push(Row::Restart, [&[]; N]);
            let slots = node.contribution_slots(key).map(|slot| {
                rows.push(Row::Slot(slot), [&[]; N]);
                copy(turn, key, slot, rows);
            });
            work += slots.count().max(1) * (ENTRIES_PER_STEP / entries_per_step);
        }
        None
    })?;
    if let Some(size) = size {
        return Ok(vec![read_in_steps(handle, first, size, copy)?]);
    }
    let (mut rows, mut all) = (rows.into_rows().skip(1).peekable(), Vec::new());
    // The rows of each key begin with a restart.
    while all.is_empty() || rows.next().is_some() {
        let of_key = core::iter::from_fn(|| rows.next_if(|(row, _)| !matches!(row, Row::Restart)));
        collect(of_key, all.push_mut(Items::new()));
    }
    Ok(all)
}

/// Returns the items that `copy` makes of each entry of a shared key.
fn read<T: Send + 'static, const N: usize>(
    handle: &Inner,
    key: &[u8],
    copy: CopySlot<T, N>,
) -> Result<Items<T, N>, CommandError> {
    let Some(key) = Key::new(key) else { return handle.state.call(|_| Items::new()) };
    Ok(read_some(handle, [key].into(), copy)?.remove(0))
}

/// Returns the merged value of a shared key, its contributions, and the write of each.
pub(super) fn shared(handle: &Inner, key: &[u8]) -> Result<Option<Found>, CommandError> {
    read(handle, key, copy_entry).map(assemble)
}

/// Like [`shared`], for the first of some keys and as many more as one call of the event loop takes.
pub(super) fn some_shared<'a>(
    handle: &Inner,
    keys: impl Iterator<Item = &'a [u8]>,
) -> Result<Vec<Option<Found>>, CommandError> {
    let keys: Arc<[Key]> = keys.take(ENTRIES_PER_STEP).map_while(Key::new).collect();
    if keys.is_empty() {
        return Ok(vec![None]);
    }
    Ok(read_some(handle, keys, copy_entry)?.into_iter().map(assemble).collect())
}

/// Returns the additions of an element to a set that count.
pub(super) fn additions(handle: &Inner, key: &[u8], element: &[u8]) -> Result<Vec<Dot>, CommandError> {
    let all = read(handle, key, copy_additions)?.into_values().flatten();
    Ok(all.filter(|(_, [other])| other == element).map(|(dot, _)| dot).collect())
}

fn copy_additions(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Dot>, 1>) {
    turn.node.additions_in(slot, key).for_each(|(dot, element)| _ = rows.push(Row::Item(dot), [element]));
}

fn copy_entry(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Item>, 1>) {
    let Some((held, view)) = turn.node.contribution_in(slot, key).zip(turn.node.state_in(turn.now, slot)) else {
        return;
    };
    let written = (view.age.into(), view.class, view.ttl.map(Into::into));
    let SharedContribution { stamp, rule, absent, dominated, wall_ms, said } = held;
    let mut push = |item, bytes: &[u8]| _ = rows.push(Row::Item(item), [bytes]);
    push(Item::Contribution(Contributed { stamp, absent, dominated, wall_ms, said: Vec::new() }, rule, written), said);
    if let Some((share, texts)) = turn.node.share_in(slot) {
        push(Item::Share(share), &[]);
        texts.for_each(|text| push(Item::Bytes, text));
    }
}

/// Makes a key of its items, or returns `None` if none of them counts.
fn assemble(items: Items<Item, 1>) -> Option<Found> {
    let (mut merge, mut all) = (Merge::default(), Vec::new());
    for items in items.into_values() {
        let (mut found, mut share, mut texts) = (None, None, Vec::new());
        for (item, [bytes]) in items {
            match item {
                Item::Contribution(held, rule, written) => {
                    found = Some((Contributed { said: bytes, ..held }, rule, written))
                }
                Item::Share(its_share) => share = Some(its_share),
                Item::Bytes => texts.push(bytes.into()),
            }
        }
        share.iter().for_each(|share| merge.add(share, &texts));
        all.extend(found.map(|found| (found, share, texts)));
    }
    let (rule, value) = merge.merged()?;
    let mut contributions = Vec::with_capacity(all.len());
    for ((mut held, its_rule, written), share, texts) in all {
        // In a conflict of rules, the reader could not tell how to decode a part.
        if value == Merged::Conflict && matches!(its_rule, MergeRule::Counter | MergeRule::Set) {
            held.said = match share {
                Some(_) if its_rule == MergeRule::Counter && !held.absent => merge.tally.sum().to_string().into_bytes(),
                Some(_) | None => texts.join(&b'\n'),
            };
        }
        // An export tells the amounts that expire from those that last, so they must not include an unset part.
        if let (Some(share), MergeRule::Counter, (.., Some(_))) = (share, its_rule, written)
            && value != Merged::Conflict
        {
            held.said = clamped(share.amount).to_le_bytes().to_vec();
        }
        contributions.push((held, written));
    }
    contributions.sort_unstable_by_key(|(held, _)| held.stamp);
    let (contributions, writes) = contributions.into_iter().unzip();
    Some((SharedKey { rule, value, contributions }, writes))
}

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
type CopySlot<T, const N: usize> = fn(&Turn<'_>, &[u8], EntrySlot, &mut Copies<Row<T>, N>);

/// The size of a read.
#[derive(Clone, Copy, Debug)]
struct Size {
    /// The number of slots of the store.
    slots: usize,
    entries_per_step: usize,
}

/// The part of a read of a large key that goes to the event loop and back, once for each step.
///
/// The node notes the entries that change meanwhile, and these are copied again. Each step copies a few entries, and as many
/// more as have changed since the last one. So the copy catches up, and its result is the key at the time of the last step.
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
fn read_in_steps<T: Send + 'static, const N: usize>(
    handle: &Inner,
    key: Key,
    size: Size,
    copy: CopySlot<T, N>,
) -> Result<Items<T, N>, CommandError> {
    let _only_one = handle.large_read.locked();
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
