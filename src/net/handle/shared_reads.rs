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
use crate::state::shared::values::{Outline, Part, clamped, extreme};
use crate::state::store::Store;
use crate::state::{SharedContribution, SharedValue};
use crate::types::MergeRule;

/// The number of entries of a set that a step copies, element by element.
const SET_PARTS_PER_STEP: usize = 8;
/// The number of other entries that a step copies.
const ENTRIES_PER_STEP: usize = 64;

/// The meaning of a copied byte string.
enum Item {
    /// A contribution with its rule. The items of its part follow.
    Contribution(Contributed, MergeRule),
    /// An element that the contribution gives to the set, or its candidate for a maximum or a minimum.
    Bytes,
    Amount(i128),
    /// The value of the key, unless that is merged from parts.
    Value,
}

/// The rule of a key, and its value without the bytes. The value is `None` if the caller has to merge it from the parts.
type Found = Option<(MergeRule, Option<Merged>)>;

/// Returns the size of a read, if one step is not enough for the key.
fn size_if_large(node: &Node, key: &[u8], entries_per_step: usize) -> Option<Size> {
    let size = Size { slots: Store::entry_slots(node.params().limits()), entries_per_step };
    node.contribution_slots(key).nth(entries_per_step).map(|_| size)
}

/// Returns the merged value of a shared key, and its contributions.
pub(super) fn shared(handle: &Inner, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
    let Some(key) = Key::new(key) else { return handle.state.call(|_| None) };
    let (whole_or_size, rows) = handle.state.copy(move |turn, rows| {
        let (node, key) = (&*turn.node, key.as_bytes());
        let per_step = if node.has_set(key) { SET_PARTS_PER_STEP } else { ENTRIES_PER_STEP };
        if let Some(size) = size_if_large(node, key, per_step).filter(|_| !node.has_many_unindexed(key)) {
            return Err(size);
        }
        for (slot, held) in node.contributions_with_slots(key) {
            rows.push(Row::Slot(slot), [&[]]);
            push_contribution(&held, rows);
            push_part(node, slot, rows);
        }
        Ok(copy_value(turn, key, rows))
    })?;
    let mut items = Items::new();
    let found;
    match whole_or_size {
        Ok(whole) => {
            large_reads::collect(rows, &mut items);
            found = whole;
        }
        Err(size) => (items, found) = large_reads::read(handle, key, size, (copy_entry, copy_value))?,
    }
    Ok(found.map(|(rule, value)| assemble(rule, value, items)))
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
        Some(size) => (items, ()) = large_reads::read(handle, key, size, (copy_write, |_, _, _| ()))?,
        None => large_reads::collect(rows, &mut items),
    }
    Ok(items.into_values().flatten().map(|(row, [key, value])| Value { key, value, ..row }).collect())
}

fn copy_write(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Value>, 2>) {
    if let Some(view) = turn.node.state_in(turn.now, slot).filter(|view| view.shared && view.key == key) {
        rows.push(Row::Item(row_of(&view)), [view.key, view.value]);
    }
}

fn copy_value(turn: &Turn<'_>, key: &[u8], rows: &mut Copies<Row<Item>, 1>) -> Found {
    Some(match turn.node.outline(key)? {
        Outline::Parts(rule) => (rule, None),
        Outline::Value(rule, SharedValue::Bytes(bytes)) => {
            rows.push(Row::Item(Item::Value), [bytes]);
            (rule, Some(Merged::Bytes(Vec::new())))
        }
        Outline::Value(rule, SharedValue::Conflict) => (rule, Some(Merged::Conflict)),
        Outline::Value(rule, _) => (rule, Some(Merged::Absent)),
    })
}

fn copy_entry(turn: &Turn<'_>, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row<Item>, 1>) {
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

/// Makes a key of its items. Without a `value`, merges its parts as the node does.
fn assemble(rule: MergeRule, mut value: Option<Merged>, items: Items<Item, 1>) -> SharedKey {
    let (mut contributions, mut all, mut sum) = (Vec::new(), Vec::new(), 0);
    for items in items.into_values() {
        let (mut found, mut texts) = (None, Vec::new());
        for (item, [bytes]) in items {
            match item {
                Item::Contribution(held, rule) => found = Some((Contributed { said: bytes, ..held }, rule)),
                Item::Bytes => texts.push(bytes),
                Item::Amount(amount) => {
                    sum += amount;
                    texts.push(amount.to_string().into_bytes());
                }
                Item::Value => value = Some(Merged::Bytes(bytes)),
            }
        }
        let Some((mut held, its_rule)) = found else { continue };
        // In a conflict of rules, the reader could not tell how to decode a part.
        if value == Some(Merged::Conflict) && matches!(its_rule, MergeRule::Counter | MergeRule::Set) {
            held.said = texts.join(&b'\n');
        }
        contributions.push(held);
        all.append(&mut texts);
    }
    contributions.sort_unstable_by_key(|held| held.stamp);
    let value = value.unwrap_or_else(|| match rule {
        MergeRule::Counter => Merged::Number(clamped(sum)),
        MergeRule::Set => {
            all.sort_unstable();
            all.dedup();
            Merged::Set(all)
        }
        _ => {
            Merged::Bytes(all.iter().map(Vec::as_slice).reduce(|a, b| extreme(rule, a, b)).unwrap_or_default().to_vec())
        }
    });
    SharedKey { rule, value, contributions }
}
