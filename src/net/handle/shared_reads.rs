//! Copies one shared key out of the node.
//!
//! A large set takes several calls. The first lists its contributions, and the next ones copy a few contributions each. The last
//! one copies those that have changed since the first, and those from which they take elements away. So the result is the set
//! at the time of the last call.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::reads::{into_values, push_value};
use crate::bounded::EntrySlot;
use crate::net::channels::calls::{Caller, Turn};
use crate::net::channels::copies::Copies;
use crate::net::error::CommandError;
use crate::net::values::keys::{Contributed, Merged, SharedKey, Value};
use crate::node::Node;
use crate::state::{SharedContribution, SharedValue, Stamp};
use crate::types::MergeRule;

/// The highest number of contributions to a set that one call copies, unless they change during the read.
const PARTS_PER_CALL: usize = 8;
/// The highest number of writes that one call copies.
const WRITES_PER_CALL: usize = 32;

/// The meaning of a copied byte string.
enum Row {
    Value,
    Contribution(EntrySlot, Contributed),
    /// An element that the preceding contribution gives to the set.
    Element,
    /// The slot has the contribution that an earlier call has copied.
    Unchanged(EntrySlot),
}

/// The contributions that have been copied, with their elements.
type Parts = BTreeMap<EntrySlot, (Contributed, Vec<Vec<u8>>)>;

/// Returns the merged value of a shared key, and its contributions.
pub(super) fn shared(caller: &Caller, key: &[u8]) -> Result<Option<SharedKey>, CommandError> {
    let key: Arc<[u8]> = key.into();
    let (mut earlier, mut listed, mut is_first) = (Parts::new(), Vec::new(), true);
    loop {
        let known: Arc<[_]> = listed.into_iter().filter(|(slot, _)| earlier.contains_key(slot)).collect();
        let name = Arc::clone(&key);
        let (found, rows) = caller.copy(move |turn, rows| {
            let is_large = || turn.node.contribution_slots(&name).nth(PARTS_PER_CALL).is_some();
            let waits = is_first && turn.node.has_only_sets(&name) && is_large();
            (!waits).then(|| copy_key(turn.node, &name, &known, rows))
        })?;
        if let Some(found) = found {
            return Ok(found.map(|(rule, value)| assemble(rule, value, rows, earlier)));
        }
        listed = list(caller, &key)?;
        (earlier, is_first) = (copy_parts(caller, &key, &listed)?, false);
    }
}

/// Returns the writes to a shared key, in no particular order.
pub(super) fn writes(caller: &Caller, key: &[u8]) -> Result<Vec<Value>, CommandError> {
    let key: Arc<[u8]> = key.into();
    let name = Arc::clone(&key);
    let (is_small, copies) = caller.copy(move |turn, copies| {
        let is_small = turn.node.contribution_slots(&name).nth(WRITES_PER_CALL).is_none();
        if is_small {
            copy_writes(turn, &name, turn.node.contribution_slots(&name), copies);
        }
        is_small
    })?;
    let mut values: Vec<_> = into_values(copies).collect();
    if is_small {
        return Ok(values);
    }
    for some in list(caller, &key)?.chunks(WRITES_PER_CALL) {
        let (key, some): (_, Arc<[_]>) = (Arc::clone(&key), some.into());
        let ((), copies) =
            caller.copy(move |turn, copies| copy_writes(turn, &key, some.iter().map(|(slot, _)| *slot), copies))?;
        values.extend(into_values(copies));
    }
    Ok(values)
}

fn copy_writes(turn: &Turn<'_>, key: &[u8], slots: impl Iterator<Item = EntrySlot>, copies: &mut Copies<Value, 2>) {
    let views = slots.filter_map(|slot| turn.node.state_in(turn.now, slot));
    for view in views.filter(|view| view.shared && view.key == key) {
        push_value(copies, &view);
    }
}

/// Returns the entries of a shared key, sorted by slot.
fn list(caller: &Caller, key: &Arc<[u8]>) -> Result<Vec<(EntrySlot, Stamp)>, CommandError> {
    let key = Arc::clone(key);
    let ((), listed) = caller.copy(move |turn, listed| listed.extend(turn.node.contribution_stamps(&key)))?;
    let mut listed = listed.into_vec();
    listed.sort_unstable();
    Ok(listed)
}

/// Copies the contributions to a set in several calls.
fn copy_parts(caller: &Caller, key: &Arc<[u8]>, listed: &[(EntrySlot, Stamp)]) -> Result<Parts, CommandError> {
    let mut parts = Parts::new();
    for some in listed.chunks(PARTS_PER_CALL) {
        let (key, some): (_, Arc<[_]>) = (Arc::clone(key), some.into());
        let ((), rows) =
            caller.copy(move |turn, rows| some.iter().for_each(|(slot, _)| copy_part(turn.node, &key, *slot, rows)))?;
        collect(rows, &mut Parts::new(), &mut parts);
    }
    Ok(parts)
}

/// Copies a key, but not the contributions that are `known`, which is sorted, unless their part in it may have changed.
fn copy_key(
    node: &Node,
    key: &[u8],
    known: &[(EntrySlot, Stamp)],
    rows: &mut Copies<Row, 1>,
) -> Option<(MergeRule, Merged)> {
    let (rule, value) = node.shared(key)?;
    if known.is_empty() || !node.has_only_sets(key) {
        node.contributions_with_slots(key).for_each(|(slot, held)| push_part(node, slot, &held, rows));
    } else {
        for (slot, stamp) in node.contribution_stamps(key) {
            if known.binary_search(&(slot, stamp)).is_ok() {
                rows.push(Row::Unchanged(slot), [&[]]);
            } else {
                core::iter::once(slot).chain(node.dependent_slots(slot)).for_each(|it| copy_part(node, key, it, rows));
            }
        }
    }
    let merged = match value {
        SharedValue::Absent => Merged::Absent,
        SharedValue::Number(number) => Merged::Number(number),
        SharedValue::Conflict => Merged::Conflict,
        SharedValue::Set => Merged::Set(Vec::new()),
        SharedValue::Bytes(bytes) => {
            rows.push(Row::Value, [bytes]);
            Merged::Bytes(Vec::new())
        }
    };
    Some((rule, merged))
}

fn copy_part(node: &Node, key: &[u8], slot: EntrySlot, rows: &mut Copies<Row, 1>) {
    if let Some(held) = node.contribution_in(slot, key) {
        push_part(node, slot, &held, rows);
    }
}

fn push_part(node: &Node, slot: EntrySlot, held: &SharedContribution<'_>, rows: &mut Copies<Row, 1>) {
    let SharedContribution { stamp, absent, dominated, wall_ms, said, .. } = *held;
    rows.push(Row::Contribution(slot, Contributed { stamp, absent, dominated, wall_ms, said: Vec::new() }), [said]);
    for element in node.elements_in(slot).into_iter().flatten() {
        rows.push(Row::Element, [element]);
    }
}

/// Adds the contributions in `rows` to `parts`, the unchanged ones from `earlier`. Returns the value, if there is one.
fn collect(rows: Copies<Row, 1>, earlier: &mut Parts, parts: &mut Parts) -> Option<Vec<u8>> {
    let (mut value, mut last) = (None, None);
    for (row, [bytes]) in rows.into_rows() {
        match row {
            Row::Value => value = Some(bytes),
            Row::Contribution(slot, held) => {
                parts.insert(*last.insert(slot), (Contributed { said: bytes, ..held }, Vec::new()));
            }
            Row::Element => last.and_then(|slot| parts.get_mut(&slot)).expect("it comes first").1.push(bytes),
            Row::Unchanged(slot) => {
                parts.entry(slot).or_insert_with(|| earlier.remove(&slot).expect("it is known"));
            }
        }
    }
    value
}

fn assemble(rule: MergeRule, merged: Merged, rows: Copies<Row, 1>, mut earlier: Parts) -> SharedKey {
    let mut parts = Parts::new();
    let mut value = collect(rows, &mut earlier, &mut parts).map_or(merged, Merged::Bytes);
    let (mut contributions, elements): (Vec<_>, Vec<_>) = parts.into_values().unzip();
    if let Merged::Set(set) = &mut value {
        set.extend(elements.into_iter().flatten());
        set.sort_unstable();
        set.dedup();
    }
    contributions.sort_unstable_by_key(|held| held.stamp);
    SharedKey { rule, value, contributions }
}
