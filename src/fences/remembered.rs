//! Remembers the voters that count even if the member table has forgotten them.
//!
//! A voter is *gone* if it was last known to have left, been removed, or stopped being a voter. Voters in the table are bits
//! of their slots, so all can be replaced at once. Only the forgotten ones are kept by id.

use arrayvec::ArrayVec;

use super::census::Census;
use super::seats::seating::SEATS_MAX;
use crate::bounded::{Marks, MemberSlot, Ranking};
use crate::members::table::missing::NAMED_MAX;
use crate::types::NodeId;

#[derive(Debug)]
pub(super) struct Remembered {
    in_table: Marks<MemberSlot>,
    /// Those of them that were not gone at the last count.
    counting_in_table: Marks<MemberSlot>,
    /// The others, in the places `0..len`.
    forgotten: Ranking<NodeId>,
    /// The places of those that are not gone.
    counting_forgotten: Marks,
    forgotten_max: usize,
}

impl Remembered {
    pub fn new(members: usize) -> Self {
        Self {
            in_table: Marks::new(members),
            counting_in_table: Marks::new(members),
            forgotten: Ranking::new(members + SEATS_MAX, NodeId::from_u64(0)),
            counting_forgotten: Marks::new(members + SEATS_MAX),
            forgotten_max: members + SEATS_MAX,
        }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        2 * Marks::memory_bytes(members)
            + Ranking::<NodeId>::memory_bytes(members + SEATS_MAX)
            + Marks::memory_bytes(members + SEATS_MAX)
    }

    /// Returns the number of voters that are not gone.
    pub fn remaining(&self) -> usize {
        self.counting_in_table.iter().count() + self.counting_forgotten.iter().count()
    }

    /// Returns each voter, and whether it is gone.
    pub fn iter<'a>(&'a self, census: &'a Census) -> impl Iterator<Item = (NodeId, bool)> + 'a {
        let in_table = |slot| Some((census.id_at(slot)?, !self.counting_in_table.contains(slot)));
        let forgotten = |place| Some((self.forgotten.get(place)?, !self.counting_forgotten.contains(place)));
        self.in_table.iter().filter_map(in_table).chain((0..).map_while(forgotten))
    }

    /// Returns whether a voter is gone, or `None` if it is not remembered. `slot` is its slot in the table.
    pub fn is_gone(&self, id: NodeId, slot: Option<MemberSlot>) -> Option<bool> {
        match slot.filter(|slot| self.in_table.contains(*slot)) {
            Some(slot) => Some(!self.counting_in_table.contains(slot)),
            None => self.forgotten.find(id).map(|place| !self.counting_forgotten.contains(place)),
        }
    }

    /// Adds a voter, if there is room, or changes whether it is gone.
    pub fn set(&mut self, id: NodeId, slot: Option<MemberSlot>, is_gone: bool) {
        if let Some(slot) = slot {
            self.in_table.insert(slot);
            return self.counting_in_table.set(slot, !is_gone);
        }
        let place = self.forgotten.find(id).unwrap_or(self.forgotten.len() as u32);
        if (place as usize) < self.forgotten_max {
            self.forgotten.set(place, id);
            self.counting_forgotten.set(place, !is_gone);
        }
    }

    /// Notes that a member no longer has this slot.
    pub fn note_forgotten(&mut self, id: NodeId, slot: MemberSlot) {
        if self.in_table.contains(slot) {
            self.set(id, None, !self.counting_in_table.contains(slot));
            self.in_table.remove(slot);
            self.counting_in_table.remove(slot);
        }
    }

    /// Notes that a member has this slot. It may have been forgotten.
    pub fn note_known(&mut self, id: NodeId, slot: MemberSlot) {
        let Some(place) = self.forgotten.find(id) else { return };
        self.set(id, Some(slot), !self.counting_forgotten.contains(place));
        let last = self.forgotten.len() as u32 - 1;
        if let Some(moved) = self.forgotten.get(last) {
            self.forgotten.set(place, moved);
            self.counting_forgotten.set(place, self.counting_forgotten.contains(last));
        }
        self.forgotten.remove(last);
        self.counting_forgotten.remove(last);
    }

    /// Finds out which voters in the table are gone. `needs_tag` says whether those without the tag are.
    pub fn update(&mut self, census: &Census, needs_tag: bool) {
        self.counting_in_table.assign(&self.in_table, &census.left, |voters, left| voters & !left);
        if needs_tag {
            self.counting_in_table.retain(&census.tagged);
        }
    }

    /// Marks the forgotten voters as gone, except for at most [`NAMED_MAX`] ones.
    pub fn give_up_forgotten(&mut self, except: impl Iterator<Item = NodeId>) {
        const _: () = assert!(SEATS_MAX <= NAMED_MAX, "the seats can be the exceptions");
        let places = except.filter_map(|id| self.forgotten.find(id));
        let kept: ArrayVec<u32, NAMED_MAX> = places.filter(|place| self.counting_forgotten.contains(*place)).collect();
        self.counting_forgotten.clear();
        kept.into_iter().for_each(|place| self.counting_forgotten.insert(place));
    }

    pub fn clear(&mut self) {
        self.in_table.clear();
        self.counting_in_table.clear();
        self.forgotten.clear();
        self.counting_forgotten.clear();
    }

    /// Remembers only these members, none of which is gone.
    pub fn replace(&mut self, voters: &Marks<MemberSlot>) {
        self.clear();
        self.in_table.copy_from(voters);
        self.counting_in_table.copy_from(voters);
    }

    /// Checks that each voter is remembered once, and in the right way. `is_known` says whether the table has a member.
    #[cfg(feature = "sim")]
    pub fn check_invariants(&self, census: &Census, is_known: impl Fn(NodeId) -> bool) {
        self.forgotten.check_invariants();
        assert!(self.forgotten.slots().iter().eq(0..self.forgotten.len() as u32), "the places have a gap");
        assert!(!(0..).map_while(|place| self.forgotten.get(place)).any(is_known), "a voter is not forgotten");
        assert!(self.in_table.iter().all(|slot| census.id_at(slot).is_some()), "a free slot is remembered");
        assert_eq!(self.remaining(), self.iter(census).filter(|(_, is_gone)| !is_gone).count());
    }
}
