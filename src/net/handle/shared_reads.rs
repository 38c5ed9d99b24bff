//! Copies shared keys out of the node: several small ones in one call, and a [large one](super::large_reads) in steps.

use core::time::Duration;
use std::sync::Arc;

use super::Inner;
use super::large_reads::{self, CopySlot, Items, Row, Size};
use crate::bounded::EntrySlot;
use crate::events::Key;
use crate::net::channels::calls::Turn;
use crate::net::channels::copies::Copies;
use crate::net::error::CommandError;
use crate::net::values::keys::{Contributed, Merged, SharedKey};
use crate::net::view::merge::Merge;
use crate::node::Node;
use crate::state::SharedContribution;
use crate::state::encoding::Dot;
use crate::state::shared::values::Share;
use crate::state::store::Store;
use crate::types::{Class, MergeRule};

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
        return Ok(vec![large_reads::read(handle, first, size, copy)?]);
    }
    let (mut rows, mut all) = (rows.into_rows().skip(1).peekable(), Vec::new());
    // The rows of each key begin with a restart.
    while all.is_empty() || rows.next().is_some() {
        let of_key = core::iter::from_fn(|| rows.next_if(|(row, _)| !matches!(row, Row::Restart)));
        large_reads::collect(of_key, all.push_mut(Items::new()));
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
                Some(_) if its_rule == MergeRule::Counter && !held.absent => merge.sum().to_string().into_bytes(),
                Some(_) | None => texts.join(&b'\n'),
            };
        }
        contributions.push((held, written));
    }
    contributions.sort_unstable_by_key(|(held, _)| held.stamp);
    let (contributions, writes) = contributions.into_iter().unzip();
    Some((SharedKey { rule, value, contributions }, writes))
}
