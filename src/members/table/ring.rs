//! Finds neighbours in the ring of members. The ring is the order of the ids, and after the highest id follows the
//! lowest. Nodes that know the same members find the same ring, without exchanging messages about it.

use super::Table;
use crate::bounded::MemberSlot;
use crate::types::NodeId;

/// A search scans the id space in steps. Each step covers the ids of this many members on average.
const MEMBERS_IN_STEP: u64 = 4;

/// Returns the first member for which `wanted` holds, in ascending order of the ids, beginning with the id `from`.
pub fn first_from(table: &Table, from: NodeId, wanted: impl Fn(MemberSlot) -> bool) -> Option<MemberSlot> {
    search(table, from, wanted, true)
}

/// A direction in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Towards higher ids.
    Forward,
    /// Towards lower ids.
    Backward,
}

/// Returns the nearest member in a direction from the id `of` for which `wanted` holds.
pub fn neighbour(
    table: &Table,
    of: NodeId,
    direction: Direction,
    wanted: impl Fn(MemberSlot) -> bool,
) -> Option<MemberSlot> {
    let ascending = direction == Direction::Forward;
    let begin = if ascending { of.as_u64().wrapping_add(1) } else { of.as_u64().wrapping_sub(1) };
    search(table, NodeId::from_u64(begin), wanted, ascending)
}

/// Searches the whole ring from the id `begin` on, in ascending or descending order.
fn search(table: &Table, begin: NodeId, wanted: impl Fn(MemberSlot) -> bool, ascending: bool) -> Option<MemberSlot> {
    let step = (u64::MAX / u64::from(table.len().max(1))).saturating_mul(MEMBERS_IN_STEP);
    let mut begin = begin.as_u64();
    for _ in 0..u64::MAX / step + 2 {
        let end = if ascending { begin.saturating_add(step) } else { begin.saturating_sub(step) };
        let (first, last) = (NodeId::from_u64(begin.min(end)), NodeId::from_u64(begin.max(end)));
        let mut nearest = None;
        for slot in table.range(first, last) {
            let distance = table.get(slot).id.as_u64().abs_diff(begin);
            if nearest.is_none_or(|(least, _)| distance < least) && wanted(slot) {
                nearest = Some((distance, slot));
            }
        }
        if let Some((_, slot)) = nearest {
            return Some(slot);
        }
        begin = if ascending { end.wrapping_add(1) } else { end.wrapping_sub(1) };
    }
    None
}
