//! Remembers the *former* members: those that are not in the member table, with the last that is known of each.
//!
//! - A *forgotten* member has left the table after `down_retention`, or to make room. A claim about it is outdated unless
//!   it has a higher incarnation (rule R14 in `CONTRIBUTING.md`). Its address gets hellos for ever (rule R17), so the
//!   two sides of a long partition find each other even after each has forgotten the other.
//! - A *recalled* member is listed in the snapshot from which this node was restored. It may well be up, so no claim about
//!   it is outdated. It is forgotten if [the search](crate::members::join::recall) gives it up.
//!
//! A member has one record at most, and none while it is in the table.

use core::net::SocketAddr;
use core::ops::Range;

use crate::bounded::{Index, MemberSlot, SlotSet, boxed_slice};
use crate::members::table::{LOCAL_SLOT, Table};
use crate::types::{BootId, Incarnation, NodeId};
use crate::wire::{Held, State};

/// The last known state of a member, with its code in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Up = 0,
    Dead = 1,
    Left = 2,
    Forgotten = 3,
}

impl Presence {
    /// All states, in the order of their codes.
    pub const ALL: [Self; 4] = [Self::Up, Self::Dead, Self::Left, Self::Forgotten];

    /// Whether the member is expected to come back.
    pub const fn is_awaited(self) -> bool {
        matches!(self, Self::Up | Self::Dead)
    }
}

/// The last that is known of a member or a former member. A snapshot has one for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    pub id: NodeId,
    pub incarnation: Incarnation,
    pub boot: BootId,
    pub addr: SocketAddr,
    pub presence: Presence,
}

impl Known {
    /// Returns the record of the member at a slot that is taken.
    fn at(table: &Table, slot: MemberSlot) -> Self {
        let member = table.get(slot);
        let presence = match member.state {
            State::Alive | State::Suspect => Presence::Up,
            State::Dead => Presence::Dead,
            State::Left => Presence::Left,
        };
        Self { id: member.id, incarnation: member.incarnation, boot: member.boot, addr: table.addr(slot), presence }
    }
}

/// A cursor over all known members: first those in the table, then the former ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KnownCursor {
    /// A slot of the member table.
    Table(MemberSlot),
    /// An index among the former members.
    Former(u32),
}

impl KnownCursor {
    /// The position of the first member after this node.
    pub const FIRST: Self = Self::Table(LOCAL_SLOT.next());
}

/// The records of one kind, which take turns for hellos.
#[derive(Debug)]
struct Part {
    indexes: Range<u32>,
    /// The number of these indexes that hold a record.
    len: u32,
    /// The index from which on the next turn is looked for.
    next: u32,
}

impl Part {
    /// Returns the index of the next record in round-robin order.
    fn take_turn(&mut self, used: &SlotSet) -> Option<u32> {
        let index = self.first_from(used, self.next).or_else(|| self.first_from(used, self.indexes.start))?;
        self.next = index + 1;
        Some(index)
    }

    fn first_from(&self, used: &SlotSet, first: u32) -> Option<u32> {
        used.first_from(first).filter(|index| self.indexes.contains(index))
    }
}

/// The records of the former members.
#[derive(Debug)]
pub(crate) struct FormerMembers {
    records: Box<[Option<Known>]>,
    by_id: Index,
    /// The indexes that hold a record.
    used: SlotSet,
    /// The first records, in the order of their ids. None is added later.
    recalled: Part,
    /// The other records, which form a ring.
    forgotten: Part,
    /// The index for the next forgotten member. If the ring is full, the oldest one is there.
    write_at: u32,
    /// The number of recalled members that are expected back.
    awaited: u32,
}

impl FormerMembers {
    /// Creates an empty list with room for `book` forgotten members.
    pub fn new(book: u32) -> Self {
        Self::with_room(0, book)
    }

    fn with_room(recalled: u32, book: u32) -> Self {
        assert!(book > 0, "the ring has room for a record");
        let end = recalled + book;
        Self {
            records: boxed_slice(end as usize, None),
            by_id: Index::new(end as usize),
            used: SlotSet::new(end as usize),
            recalled: Part { indexes: 0..recalled, len: 0, next: 0 },
            forgotten: Part { indexes: recalled..end, len: 0, next: recalled + 1 },
            write_at: recalled,
            awaited: 0,
        }
    }

    /// Creates the list of the node `own`, which recalls the members of its snapshot.
    pub fn restored(book: u32, own: NodeId, mut stored: Vec<Known>) -> Self {
        // A member that has changed while the snapshot was written may be listed twice.
        stored.sort_unstable_by_key(|known| (known.id, known.presence as u8));
        stored.dedup_by_key(|known| known.id);
        let mut former = Self::with_room(stored.len() as u32, book);
        // Each node begins at its own id, so that the first hellos of all nodes cover all members.
        former.recalled.next = stored.partition_point(|known| known.id < own) as u32;
        for (index, known) in (0..).zip(stored) {
            former.put(index, known);
        }
        former
    }

    /// Returns the number of bytes that [`FormerMembers::new`] allocates.
    pub const fn memory_bytes(book: usize) -> usize {
        book * size_of::<Option<Known>>() + Index::memory_bytes(book) + SlotSet::memory_bytes(book)
    }

    pub const fn len(&self) -> u32 {
        self.recalled.len + self.forgotten.len
    }

    pub const fn forgotten_len(&self) -> u32 {
        self.forgotten.len
    }

    pub const fn recalled_len(&self) -> u32 {
        self.recalled.len
    }

    /// Whether any recalled member is expected back.
    pub const fn is_any_awaited(&self) -> bool {
        self.awaited > 0
    }

    /// Returns the record of a former member.
    pub fn get(&self, id: NodeId) -> Option<Known> {
        self.records[self.index_of(id)? as usize]
    }

    /// Returns the record of a forgotten member.
    pub fn forgotten(&self, id: NodeId) -> Option<Known> {
        self.get_in(&self.forgotten, id)
    }

    /// Returns the record of a recalled member.
    pub fn recalled(&self, id: NodeId) -> Option<Known> {
        self.get_in(&self.recalled, id)
    }

    /// Returns the last incarnation of a forgotten member. Claims up to this one are outdated.
    pub fn floor(&self, id: NodeId) -> Option<Incarnation> {
        self.forgotten(id).map(|known| known.incarnation)
    }

    /// Returns the forgotten member whose turn it is to get a hello.
    pub fn next_forgotten(&mut self) -> Option<Known> {
        self.records[self.forgotten.take_turn(&self.used)? as usize]
    }

    /// Returns the recalled member whose turn it is to get a hello.
    pub fn next_recalled(&mut self) -> Option<Known> {
        self.records[self.recalled.take_turn(&self.used)? as usize]
    }

    /// Records the member at a slot as forgotten, before it is removed from the table.
    pub fn forget_slot(&mut self, table: &Table, slot: MemberSlot) {
        self.forget(Known::at(table, slot));
    }

    /// Records a member as forgotten. If the ring is full, the record replaces the oldest one.
    pub fn forget(&mut self, known: Known) {
        self.remove(known.id);
        self.clear(self.write_at);
        self.put(self.write_at, Known { presence: Presence::Forgotten, ..known });
        self.write_at += 1;
        if self.write_at == self.forgotten.indexes.end {
            self.write_at = self.forgotten.indexes.start;
        }
    }

    /// Removes the record of a member, if there is one.
    pub fn remove(&mut self, id: NodeId) {
        if let Some(index) = self.index_of(id) {
            self.clear(index);
        }
    }

    /// Removes all recalled members.
    pub fn remove_recalled(&mut self) {
        for index in self.recalled.indexes.clone() {
            self.clear(index);
        }
    }

    fn index_of(&self, id: NodeId) -> Option<u32> {
        self.by_id.find(id, |index| self.records[index as usize].is_some_and(|known| known.id == id))
    }

    fn get_in(&self, part: &Part, id: NodeId) -> Option<Known> {
        let index = self.index_of(id).filter(|index| part.indexes.contains(index))?;
        self.records[index as usize]
    }

    fn part_of(&mut self, index: u32) -> &mut Part {
        if self.recalled.indexes.contains(&index) { &mut self.recalled } else { &mut self.forgotten }
    }

    /// Writes a record at a free index.
    fn put(&mut self, index: u32, known: Known) {
        self.records[index as usize] = Some(known);
        self.by_id.insert(known.id, index);
        self.used.insert(index);
        self.part_of(index).len += 1;
        self.awaited += u32::from(known.presence.is_awaited());
    }

    /// Removes the record at an index, if there is one.
    fn clear(&mut self, index: u32) {
        let Some(known) = self.records[index as usize] else { return };
        self.by_id.remove(known.id, |other| self.records[other as usize].expect("only records are indexed").id);
        self.records[index as usize] = None;
        self.used.remove(index);
        self.part_of(index).len -= 1;
        self.awaited -= u32::from(known.presence.is_awaited());
    }
}

/// Reads the members in the table and the former ones together.
impl FormerMembers {
    /// Returns the last address of a member.
    pub fn last_addr(&self, table: &Table, id: NodeId) -> Option<SocketAddr> {
        match table.find(id) {
            Some(slot) => Some(table.addr(slot)),
            None => self.get(id).map(|known| known.addr),
        }
    }

    /// Returns what a cookie says about another member. It has no address for a forgotten one.
    pub fn held(&self, table: &Table, id: NodeId) -> Option<Held> {
        if let Some(slot) = table.find_other(id) {
            let member = table.get(slot);
            let (incarnation, boot, state) = (member.incarnation, member.boot, member.state);
            return Some(Held { incarnation, boot, state, addr: Some(table.addr(slot)) });
        }
        let Known { incarnation, boot, .. } = self.get(id)?;
        Some(Held { incarnation, boot, state: State::Dead, addr: self.recalled(id).map(|known| known.addr) })
    }

    /// Returns the member at a position, and the next position. A free slot of the table has no member.
    pub fn next_known(&self, table: &Table, cursor: KnownCursor) -> Option<(Option<Known>, KnownCursor)> {
        match cursor {
            KnownCursor::Table(first) => match table.used_slots(first).next() {
                Some(slot) => Some((table.at(slot).map(|_| Known::at(table, slot)), KnownCursor::Table(slot.next()))),
                None => self.next_known(table, KnownCursor::Former(0)),
            },
            KnownCursor::Former(first) => {
                let index = self.used.first_from(first)?;
                Some((self.records[index as usize], KnownCursor::Former(index + 1)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::tests::{Fixture, addr, boot, id};
    use crate::types::Phase;

    fn known(n: u32, presence: Presence) -> Known {
        Known { id: id(n), incarnation: Incarnation::new(n, 0), boot: boot(n), addr: addr(n), presence }
    }

    #[test]
    fn the_oldest_forgotten_member_is_replaced_first() {
        let mut former = FormerMembers::restored(2, id(0), vec![known(9, Presence::Up)]);
        for n in [1, 1, 2, 3] {
            former.forget(known(n, Presence::Dead));
        }
        assert_eq!([1, 2, 3, 9].map(|n| former.get(id(n)).is_some()), [false, true, true, true]);
        assert_eq!([(); 4].map(|()| former.next_forgotten().map(|it| it.id)), [3, 2, 3, 2].map(|n| Some(id(n))));
        former.remove(id(3));
        assert_eq!((former.forgotten_len(), former.next_forgotten().map(|it| it.id)), (1, Some(id(2))));
    }

    #[test]
    fn only_a_forgotten_member_has_a_floor() {
        let stored = vec![known(1, Presence::Dead), known(2, Presence::Forgotten), known(1, Presence::Up)];
        let mut former = FormerMembers::restored(2, id(0), stored);
        assert_eq!((former.len(), former.floor(id(1)), former.floor(id(2))), (2, None, None));
        assert!(former.is_any_awaited());
        former.forget(known(1, Presence::Up));
        assert_eq!(
            (former.len(), former.floor(id(1)), former.recalled(id(1))),
            (2, Some(Incarnation::new(1, 0)), None)
        );
        assert!(!former.is_any_awaited());
        former.remove_recalled();
        assert_eq!((former.len(), former.next_recalled()), (1, None));
    }

    #[test]
    fn recalled_members_take_turns_from_the_own_id_on() {
        let mut former = FormerMembers::restored(1, id(3), [5, 1, 4, 2].map(|n| known(n, Presence::Up)).to_vec());
        former.forget(known(9, Presence::Dead));
        former.remove(id(1));
        assert_eq!([(); 4].map(|()| former.next_recalled().map(|it| it.id)), [4, 5, 2, 4].map(|n| Some(id(n))));
    }

    #[test]
    fn a_snapshot_lists_the_table_and_then_the_former_members() {
        let fx = Fixture::new(Phase::Joined, 1);
        let mut former = FormerMembers::restored(4, id(0), vec![known(3, Presence::Left)]);
        former.forget(known(2, Presence::Dead));
        let (mut cursor, mut listed) = (KnownCursor::FIRST, Vec::new());
        while let Some((known, next)) = former.next_known(&fx.table, cursor) {
            listed.extend(known);
            cursor = next;
        }
        assert_eq!(listed, [known(1, Presence::Up), known(3, Presence::Left), known(2, Presence::Forgotten)]);
    }

    #[test]
    fn no_search_passes_other_records() {
        let mut former = FormerMembers::new(100);
        (0..100).for_each(|n| former.forget(known(n, Presence::Dead)));
        (0..99).for_each(|n| former.remove(id(n)));
        // A pass would stop at these decoys.
        former.records[..99].fill(Some(known(99, Presence::Up)));
        let table = Fixture::new(Phase::Joined, 0).table;
        let listed = former.next_known(&table, KnownCursor::FIRST).and_then(|(known, _)| known);
        assert_eq!([former.get(id(99)), former.next_forgotten(), listed], [Some(known(99, Presence::Forgotten)); 3]);
    }
}
