//! Keeps all that a count of the voters needs to know about the members, as one bit for each fact and member. A change of a
//! member updates its bits, so a count reads no member.

use crate::bounded::{Marks, MemberSlot, boxed_slice};
use crate::types::NodeId;

/// The facts about one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub id: NodeId,
    /// Whether it has the tag of the voters.
    pub is_tagged: bool,
    /// Whether it is up, and can be reached.
    pub is_up: bool,
    pub has_left: bool,
}

/// The facts about all members. A free slot has no bit.
#[derive(Debug)]
pub(super) struct Census {
    ids: Box<[NodeId]>,
    taken: Marks<MemberSlot>,
    pub tagged: Marks<MemberSlot>,
    pub up: Marks<MemberSlot>,
    pub left: Marks<MemberSlot>,
}

impl Census {
    pub fn new(members: usize) -> Self {
        let [taken, tagged, up, left] = core::array::from_fn(|_| Marks::new(members));
        Self { ids: boxed_slice(members, NodeId::from_u64(0)), taken, tagged, up, left }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<NodeId>() + 4 * Marks::memory_bytes(members)
    }

    #[cfg(feature = "sim-hooks")]
    pub fn get(&self, slot: MemberSlot) -> Option<Entry> {
        let [is_tagged, is_up, has_left] = [&self.tagged, &self.up, &self.left].map(|marks| marks.contains(slot));
        self.id_at(slot).map(|id| Entry { id, is_tagged, is_up, has_left })
    }

    pub fn id_at(&self, slot: MemberSlot) -> Option<NodeId> {
        self.taken.contains(slot).then(|| self.ids[slot.index()])
    }

    pub fn set(&mut self, slot: MemberSlot, entry: Option<Entry>) {
        self.taken.set(slot, entry.is_some());
        self.tagged.set(slot, entry.is_some_and(|entry| entry.is_tagged));
        self.up.set(slot, entry.is_some_and(|entry| entry.is_up));
        self.left.set(slot, entry.is_some_and(|entry| entry.has_left));
        if let Some(entry) = entry {
            self.ids[slot.index()] = entry.id;
        }
    }

    /// Returns the members with the tag of the voters that have not left.
    pub fn voters(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.tagged.combined(&self.left, |tagged, left| tagged & !left)
    }
}
