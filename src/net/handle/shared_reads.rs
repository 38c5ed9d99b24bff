//! Copies one shared key out of the node: a small one in one call, and a [large one](super::large_reads) in steps.

use super::Inner;
use super::large_reads::{self, Items, Row, Size};
use super::reads::row_of;
use crate::bounded::EntrySlot;
use crate::events::Key;
use crate::net::channels::calls::Turn;
use crate::net::channels::copies::Copies;
use crate::net::error::CommandError;
use crate::net::values::keys::{Contributed, Merged, SharedKey, Value};
use crate::node::Node;
use crate::state::shared::values::{Part, clamped, extreme};
use crate::state::store::Store;
use crate::state::{SharedContribution, SharedValue};
use crate::types::MergeRule;

/// The number of entries of a set that a step copies, element by element.
const SET_PARTS_PER_STEP: usize = 8;
/// The number of other entries that a step copies.
const ENTRIES_PER_STEP: usize = 64;

/// The meaning of a copied byte string.
enum Item {
    /// A contribution with its rule.
    Contribution(Contributed, MergeRule),
    /// An element that the contribution gives to the set, or its candidate for a maximum or a minimum.
    Bytes,
    Amount(i128),
}

/// The result of the first call.
enum First<T> {
    Whole(T),
    Large(Size),
}

/// Returns the size of a read, if one step is not enough for the key.
fn size_if_large(node: &Node, key: &[u8], entries_per_step: usize) -> Option<Size> {
    let size = Size { slots: Store::entry_slots(node.params().limits()), entries_per_step };
    node.contribution_slots(key).nth(entries_per_step).map(|_| size)
}

/// Returns the merged value of a shared key, and its contributions.
pub(super) fn shared(handle: &Inner, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
    let Some(key) = Key::new(key) else { return handle.state.call(|_| None) };
    loop {
        let (first, rows) = handle.state.copy(move |turn, rows| {
            let per_step = |rule| if rule == MergeRule::Set { SET_PARTS_PER_STEP } else { ENTRIES_PER_STEP };
            let rule = turn.node.rule_of_parts(key.as_bytes());
            match rule.and_then(|rule| size_if_large(turn.node, key.as_bytes(), per_step(rule))) {
                Some(size) => First::Large(size),
                None => First::Whole(copy_whole(turn.node, key.as_bytes(), rows)),
            }
        })?;
        match first {
            First::Whole(found) => return Ok(found.map(|(rule, value)| assemble_whole(rule, value, rows))),
            First::Large(size) => {
                // Otherwise the key has got a value of another rule meanwhile.
                if let (items, Some(rule)) = large_reads::read(handle, key, size, copy_part)? {
                    return Ok(merge(rule, items));
                }
            }
        }
    }
}

/// Returns the writes to a shared key, in no particular order.
pub(super) fn writes(handle: &Inner, key: &[u8]) -> Result<Vec<Value>, CommandError> {
    let Some(key) = Key::new(key) else { return handle.state.call(|_| Vec::new()) };
    let (size, rows) = handle.state.copy(move |turn, rows| {
        let size = size_if_large(turn.node, key.as_bytes(), ENTRIES_PER_STEP);
        if size.is_none() {
            turn.node.contribution_slots(key.as_bytes()).for_each(|slot| copy_write(turn, key.as_bytes(), slot, rows));
        }
        size
    })?;
    let mut items = Items::new();
    match size {
        Some(size) => (items, _) = large_reads::read(handle, key, size, copy_write)?,
        None => large_reads::collect(rows, &mut items),
    }
    Ok(items.into_values().flatten().map(|(row, [key, value])| Value { key, value, ..row }).collect())
}

fn copy_write(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Value>, 2>) {
    if let Some(view) = turn.node.state_in(turn.now, slot).filter(|view| view.shared && view.key == key) {
        rows.push(Row::Item(row_of(&view)), [view.key, view.value]);
    }
}

/// Copies all contributions to a key, and returns its value. If that has bytes, they are the last row.
fn copy_whole(node: &Node, key: &[u8], rows: &mut Copies<Row<Item>, 1>) -> Option<(MergeRule, Merged)> {
    let (rule, value) = node.shared(key)?;
    for (slot, held) in node.contributions_with_slots(key) {
        let is_encoded = matches!(held.rule, MergeRule::Counter | MergeRule::Set) && !held.absent;
        let is_spelled = is_encoded && value == SharedValue::Conflict;
        push_contribution(&SharedContribution { said: if is_spelled { &[] } else { held.said }, ..held }, rows);
        if is_spelled || value == SharedValue::Set {
            push_part(node, slot, rows);
        }
    }
    let merged = match value {
        SharedValue::Absent => Merged::Absent,
        SharedValue::Number(number) => Merged::Number(number),
        SharedValue::Conflict => Merged::Conflict,
        SharedValue::Set => Merged::Set(Vec::new()),
        SharedValue::Bytes(bytes) => {
            rows.push(Row::Item(Item::Bytes), [bytes]);
            Merged::Bytes(Vec::new())
        }
    };
    Some((rule, merged))
}

fn copy_part(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Item>, 1>) {
    if let Some(held) = turn.node.contribution_in(slot, key) {
        push_contribution(&held, rows);
        push_part(turn.node, slot, rows);
    }
}

fn push_contribution(held: &SharedContribution<'_>, rows: &mut Copies<Row<Item>, 1>) {
    let SharedContribution { stamp, rule, absent, dominated, wall_ms, said } = *held;
    let contributed = Contributed { stamp, absent, dominated, wall_ms, said: Vec::new() };
    rows.push(Row::Item(Item::Contribution(contributed, rule)), [said]);
}

fn push_part(node: &Node, slot: EntrySlot, rows: &mut Copies<Row<Item>, 1>) {
    let mut push = |item, bytes: &[u8]| _ = rows.push(Row::Item(item), [bytes]);
    match node.part_in(slot) {
        Some(Part::Elements(elements)) => elements.for_each(|element| push(Item::Bytes, element)),
        Some(Part::Amount(amount)) => push(Item::Amount(amount), &[]),
        Some(Part::Extreme(_, value)) => push(Item::Bytes, value),
        None => {}
    }
}

/// The items of a key, by their kind.
#[derive(Default)]
struct Sorted {
    /// In the order of their stamps.
    contributions: Vec<Contributed>,
    /// The rule of an unset that counts, if there is one.
    unset: Option<MergeRule>,
    /// In the order of bytes, without duplicates.
    bytes: Vec<Vec<u8>>,
    sum: i128,
}

impl Sorted {
    fn of(items: Items<Item, 1>) -> Self {
        let mut sorted = Self::default();
        for (item, [bytes]) in items.into_values().flatten() {
            match item {
                Item::Contribution(held, rule) => {
                    sorted.unset = sorted.unset.or((held.absent && !held.dominated).then_some(rule));
                    sorted.contributions.push(Contributed { said: bytes, ..held });
                }
                Item::Bytes => sorted.bytes.push(bytes),
                Item::Amount(amount) => sorted.sum += amount,
            }
        }
        sorted.contributions.sort_unstable_by_key(|held| held.stamp);
        sorted.bytes.sort_unstable();
        sorted.bytes.dedup();
        sorted
    }
}

fn assemble_whole(rule: MergeRule, merged: Merged, rows: Copies<Row<Item>, 1>) -> SharedKey {
    let mut items = Items::new();
    large_reads::collect(rows, &mut items);
    if merged == Merged::Conflict {
        items.values_mut().for_each(|items| spell_parts(items));
    }
    let Sorted { contributions, mut bytes, .. } = Sorted::of(items);
    let value = match merged {
        Merged::Bytes(_) => Merged::Bytes(bytes.pop().unwrap_or_default()),
        Merged::Set(_) => Merged::Set(bytes),
        Merged::Absent | Merged::Number(_) | Merged::Conflict => merged,
    };
    SharedKey { rule, value, contributions }
}

/// Writes the amount or the elements of each part into its contribution, as text. In a conflict of rules, the reader could not
/// tell how to decode them.
fn spell_parts(items: &mut [(Item, [Vec<u8>; 1])]) {
    for same in items.chunk_by_mut(|_, (next, _)| !matches!(next, Item::Contribution(..))) {
        let [(_, [said]), parts @ ..] = same else { continue };
        let texts = parts.iter().map(|(item, [bytes])| match item {
            Item::Amount(amount) => amount.to_string().into_bytes(),
            Item::Contribution(..) | Item::Bytes => bytes.clone(),
        });
        said.extend(texts.collect::<Vec<_>>().join(&b'\n'));
    }
}

/// Merges the parts of a key, as the node does.
fn merge(rule: MergeRule, items: Items<Item, 1>) -> Option<SharedKey> {
    let Sorted { contributions, unset, bytes, sum } = Sorted::of(items);
    if contributions.iter().all(|held| held.absent || held.dominated) {
        return unset.map(|rule| SharedKey { rule, value: Merged::Absent, contributions });
    }
    let value = match rule {
        MergeRule::Set => Merged::Set(bytes),
        MergeRule::Counter => Merged::Number(clamped(sum)),
        _ => Merged::Bytes(bytes.iter().map(Vec::as_slice).reduce(|a, b| extreme(rule, a, b))?.to_vec()),
    };
    Some(SharedKey { rule, value, contributions })
}
