//! Remembers the addresses and incarnations of members that were removed from the member table.
//!
//! A claim about such a member is outdated if its incarnation is not higher than the last known one (rule R14 in
//! `docs/rules.md`). This node keeps sending hellos to the last known address of the member (rule R17). So the two
//! sides of a long partition find each other again, even after each side has forgotten the members of the other one.

use core::net::SocketAddr;

use crate::bounded::boxed_slice;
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
        Self { entries: boxed_slice(entries, None), write_at: 0, last_tried: 0, len: 0 }
    }

    /// Returns the number of bytes that [`ForgottenMembers::new`] allocates.
    #[must_use]
    pub const fn memory_bytes(entries: usize) -> usize {
        entries * size_of::<Option<ForgottenMember>>()
    }

    /// Returns the number of records.
    #[must_use]
    pub const fn len(&self) -> u32 {
        self.len
    }

    /// Adds a record, in place of any record of the same member. In a full list, it overwrites the oldest record.
    pub fn remember(&mut self, entry: ForgottenMember) {
        self.forget(entry.id);
        if self.entries[self.write_at].is_none() {
            self.len += 1;
        }
        self.entries[self.write_at] = Some(entry);
        self.write_at = (self.write_at + 1) % self.entries.len();
        debug_assert_eq!(self.entries.iter().flatten().count(), self.len as usize);
    }

    /// Removes the record of a member, because the member is in the table again.
    pub fn forget(&mut self, id: NodeId) {
        for entry in &mut self.entries {
            if entry.is_some_and(|e| e.id == id) {
                *entry = None;
                self.len -= 1;
            }
        }
    }

    /// Returns the record of a member.
    #[must_use]
    pub fn get(&self, id: NodeId) -> Option<&ForgottenMember> {
        self.entries.iter().flatten().find(|e| e.id == id)
    }

    /// Returns the first record from an index on, with its index.
    #[must_use]
    pub fn first_from(&self, first: usize) -> Option<(usize, ForgottenMember)> {
        (first..self.entries.len()).find_map(|at| Some((at, self.entries[at]?)))
    }

    /// Returns the next record in round-robin order, for a reconnection attempt.
    pub fn next(&mut self) -> Option<ForgottenMember> {
        if self.len == 0 {
            return None;
        }
        for _ in 0..self.entries.len() {
            self.last_tried = (self.last_tried + 1) % self.entries.len();
            if let Some(entry) = self.entries[self.last_tried] {
                return Some(entry);
            }
        }
        None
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
}
