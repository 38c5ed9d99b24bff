//! Remembers the addresses and incarnations of members that were removed from the member table.
//!
//! A claim about such a member is outdated if its incarnation is not higher than the last known one (rule R14 in
//! `docs/rules.md`). This node keeps sending hellos to the last known address of the member (rule R17). So the two
//! sides of a long partition find each other again, even after each side has forgotten the members of the other one.

use core::net::SocketAddr;

use crate::bounded::{Index, SlotSet, boxed_slice};
use crate::types::{BootId, Incarnation, NodeId};

/// The last known data of a member that was removed from the member table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForgottenMember {
    /// The id of the member.
    pub id: NodeId,
    /// The boot id of the last known instance of the member.
    pub boot: BootId,
    /// The last known incarnation of the member. Claims with this incarnation or a lower one are outdated.
    pub floor: Incarnation,
    /// The address at which the member listened.
    pub addr: SocketAddr,
}

/// The records of forgotten members. Their number is bounded, and the oldest is replaced first.
#[derive(Debug)]
pub struct ForgottenMembers {
    entries: Box<[Option<ForgottenMember>]>,
    by_id: Index,
    /// The indexes that hold a record.
    used: SlotSet,
    /// The index at which the next record is written. If the list is full, the oldest record is there.
    write_at: usize,
    /// The index of the record that `next` has returned last.
    last_tried: usize,
    len: u32,
}

impl ForgottenMembers {
    /// Creates an empty list with room for `entries` records.
    #[must_use]
    pub fn new(entries: usize) -> Self {
        assert!(entries > 0, "the entries are used in turn");
        let (by_id, used) = (Index::new(entries), SlotSet::new(entries));
        Self { entries: boxed_slice(entries, None), by_id, used, write_at: 0, last_tried: 0, len: 0 }
    }

    /// Returns the number of bytes that [`ForgottenMembers::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(entries: usize) -> usize {
        entries * size_of::<Option<ForgottenMember>>() + Index::memory_bytes(entries) + SlotSet::memory_bytes(entries)
    }

    /// Returns the number of records.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len
    }

    /// Adds a record, in place of any record of the same member. In a full list, it overwrites the oldest record.
    pub fn remember(&mut self, entry: ForgottenMember) {
        self.forget(entry.id);
        if let Some(oldest) = self.entries[self.write_at] {
            self.forget(oldest.id);
        }
        self.entries[self.write_at] = Some(entry);
        self.by_id.insert(entry.id, self.write_at as u32);
        self.used.insert(self.write_at as u32);
        self.len += 1;
        self.write_at = (self.write_at + 1) % self.entries.len();
    }

    /// Removes the record of a member, because the member is in the table again.
    pub fn forget(&mut self, id: NodeId) {
        let Some(at) = self.index_of(id) else { return };
        self.by_id.remove(id, |at| self.entries[at as usize].expect("only records are indexed").id);
        self.used.remove(at);
        self.entries[at as usize] = None;
        self.len -= 1;
    }

    fn index_of(&self, id: NodeId) -> Option<u32> {
        self.by_id.find(id, |at| self.entries[at as usize].is_some_and(|entry| entry.id == id))
    }

    /// Returns the record of a member.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&ForgottenMember> {
        self.entries[self.index_of(id)? as usize].as_ref()
    }

    /// Returns the first record from an index on, with its index.
    #[must_use]
    pub fn first_from(&self, first: usize) -> Option<(usize, ForgottenMember)> {
        let at = self.used.first_from(first as u32)? as usize;
        Some((at, self.entries[at]?))
    }

    /// Returns the next record in round-robin order, for a reconnection attempt.
    pub fn next(&mut self) -> Option<ForgottenMember> {
        self.last_tried = self.used.first_around(self.last_tried as u32 + 1)? as usize;
        self.entries[self.last_tried]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(n: u64, floor: u32) -> ForgottenMember {
        ForgottenMember {
            id: NodeId::from_u64(n),
            boot: BootId::from_u64(n),
            floor: Incarnation::new(floor, 0),
            addr: ([127, 0, 0, 1], 4_000).into(),
        }
    }

    #[test]
    fn the_oldest_entry_is_replaced_first() {
        let mut list = ForgottenMembers::new(2);
        for e in [entry(1, 1), entry(1, 2), entry(2, 1), entry(3, 1)] {
            list.remember(e);
        }
        assert_eq!((list.get(NodeId::from_u64(1)), list.len()), (None, 2));
        let mut tried: Vec<_> = (0..4).filter_map(|_| list.next()).map(|e| e.id.as_u64()).collect();
        tried.sort_unstable();
        assert_eq!(tried, [2, 2, 3, 3]);
        list.forget(NodeId::from_u64(2));
        assert_eq!((list.len(), list.next().map(|e| e.id.as_u64())), (1, Some(3)));
    }

    #[test]
    fn no_search_passes_other_entries() {
        let mut list = ForgottenMembers::new(100);
        (0..100).for_each(|n| list.remember(entry(n, 1)));
        (0..99).for_each(|n| list.forget(NodeId::from_u64(n)));
        // A pass would stop at these decoys.
        list.entries[..99].fill(Some(entry(99, 2)));
        let found = [list.get(NodeId::from_u64(99)).copied(), list.next(), list.first_from(0).map(|(_, it)| it)];
        assert_eq!(found, [Some(entry(99, 1)); 3]);
    }
}
