//! Finds the voters among the members, and which of them hold the seats.
//!
//! The [`Census`] keeps all that a count of the voters needs to know, as one bit for each fact and member. A change of a
//! member updates its bits, so a count reads no member.

use core::ops::Range;

use arrayvec::ArrayString;

use super::seats::pacing::Names;
use super::seats::seating::{SEATS_MAX, Seat, Seating, VoterId};
use crate::bounded::{Marks, MemberSlot, boxed_slice};
use crate::config::{SeenVoters, Voters};
use crate::members::table::raw_tags;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{BootId, NodeId};
use crate::wire::State;

/// The key or the value of a tag.
type TagText = ArrayString<{ u8::MAX as usize }>;

/// A copy of [`Voters`] that needs no heap, so that it can be replaced while the node runs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Declared {
    pub count: usize,
    pub tag: Option<(TagText, TagText)>,
}

impl From<&Voters> for Declared {
    fn from(voters: &Voters) -> Self {
        // A text that is too long matches no member. Replace it by a control character, which matches none either.
        let text = |text| TagText::from(text).or_else(|_| TagText::from("\0")).unwrap_or_default();
        Self { count: voters.count() as usize, tag: voters.tag().map(|(key, value)| (text(key), text(value))) }
    }
}

impl Declared {
    /// Whether a member with these encoded tags is a voter.
    fn includes(&self, tags: &[u8]) -> bool {
        let is_among =
            |(key, value): &(TagText, TagText)| raw_tags(tags).any(|tag| tag == (key.as_bytes(), value.as_bytes()));
        self.tag.as_ref().is_none_or(is_among)
    }
}

/// The voter id that a process has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Introduction {
    boot: BootId,
    voter: VoterId,
}

impl Introduction {
    const NONE: Self = Self { boot: BootId::from_u64(0), voter: VoterId::UNBOUND };
}

/// The members that vote, as this node knows them.
#[derive(Debug)]
pub(super) struct Electorate {
    declared: Declared,
    census: Census,
    introductions: Box<[Introduction]>,
    /// The members whose seats were [founded apart](Seating::is_foreign_to) from those of this node.
    foreign: Marks<MemberSlot>,
    /// The slots whose members have not been compared with the tag since it has changed. While there are any, there is no
    /// count.
    unread: Range<u32>,
    /// The members that were up at the last count, and are asked for votes: those with the tag, and those that are seated or
    /// proposed.
    up: Marks<MemberSlot>,
    up_len: usize,
    /// The number of members with the tag of the voters that are up and can be reached.
    reachable: usize,
    /// The members that have the seats.
    seated: Names,
    /// Those of them that have left or were removed. The member table may have forgotten them.
    gone: Names,
    /// Whether as many voters with foreign seats are up as holders of this node's seats.
    is_outnumbered: bool,
    seen: SeenVoters,
}

impl Electorate {
    pub fn new(voters: &Voters, members: usize) -> Self {
        Self {
            declared: voters.into(),
            census: Census::new(members),
            introductions: boxed_slice(members, Introduction::NONE),
            foreign: Marks::new(members),
            unread: 0..0,
            up: Marks::new(members),
            up_len: 0,
            reachable: 0,
            seated: Names::new(),
            gone: Names::new(),
            is_outnumbered: false,
            seen: SeenVoters { declared: voters.count(), up: 0, known: 0 },
        }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Census::memory_bytes(members) + members * size_of::<Introduction>() + 2 * Marks::memory_bytes(members)
    }

    pub const fn declared(&self) -> &Declared {
        &self.declared
    }

    /// Replaces the number and the tag of the voters.
    pub fn declare(&mut self, members: &Members, declared: &Declared) {
        if declared.tag != self.declared.tag {
            self.unread = 0..members.table.end();
        }
        self.declared = *declared;
    }

    /// Whether members have yet to be compared with a new tag.
    pub const fn is_reading(&self) -> bool {
        self.unread.start < self.unread.end
    }

    /// Returns the next step of these members. The caller must [note](Electorate::note_member) each.
    pub fn take_unread(&mut self, members: &Members) -> impl Iterator<Item = MemberSlot> + use<> {
        members.sweeps.take_step(&mut self.unread)
    }

    /// Notes that a slot or its member may have changed. Returns whether it still has the same member.
    pub fn note_member(&mut self, members: &Members, slot: MemberSlot) -> bool {
        let (former, entry) = (self.census.id_at(slot), self.entry_at(members, slot));
        self.census.set(slot, entry);
        if self.foreign.contains(slot) && self.voter_at(members, slot).is_none() {
            self.foreign.remove(slot);
        }
        former == entry.map(|entry| entry.id)
    }

    fn entry_at(&self, members: &Members, slot: MemberSlot) -> Option<Entry> {
        let member = members.table.at(slot)?;
        Some(Entry {
            id: member.id,
            is_tagged: self.has_tag(members, slot),
            is_up: members.shown_state(slot).is_up(),
            has_left: member.state == State::Left,
        })
    }

    /// Whether the member has the tag of the voters. The slot must not be free.
    pub fn has_tag(&self, members: &Members, slot: MemberSlot) -> bool {
        self.declared.tag.is_none() || self.declared.includes(members.table.text_parts(slot).2)
    }

    /// Notes the voter id of a member's present process, and whether it has foreign seats. Returns whether that is news.
    pub fn introduce(&mut self, members: &Members, slot: MemberSlot, voter: VoterId, is_foreign: bool) -> bool {
        let new = Introduction { boot: members.table.get(slot).boot, voter };
        let former = (core::mem::replace(&mut self.introductions[slot.index()], new), self.foreign.contains(slot));
        self.foreign.set(slot, is_foreign);
        former != (new, is_foreign)
    }

    /// Returns the present process of a member as a voter, if it has sent its id.
    pub fn voter_at(&self, members: &Members, slot: MemberSlot) -> Option<Seat> {
        let (member, Introduction { boot, voter }) = (members.table.at(slot)?, self.introductions[slot.index()]);
        (boot == member.boot && voter != VoterId::UNBOUND).then_some(Seat { member: member.id, voter })
    }

    pub fn is_foreign(&self, slot: MemberSlot) -> bool {
        self.foreign.contains(slot)
    }

    /// Notes that this node has taken seats of another lineage, to which no others are known to be foreign.
    pub fn forget_foreign(&mut self) {
        self.foreign.clear();
    }

    /// Returns the slot of a seat's holder, if it is up. A process that has not sent its id yet is taken for the holder.
    pub fn holder(&self, members: &Members, seat: Seat) -> Option<MemberSlot> {
        let slot = members.table.find(seat.member).filter(|slot| self.up.contains(*slot) && !self.is_foreign(*slot))?;
        self.voter_at(members, slot).is_none_or(|voter| seat.is_held_by(voter)).then_some(slot)
    }

    /// Returns the members that have seats.
    pub fn seated(&self) -> &[NodeId] {
        &self.seated
    }

    /// Whether a member with a seat has left or was removed, as far as this node remembers.
    pub fn is_gone(&self, id: NodeId) -> bool {
        self.gone.contains(&id)
    }

    /// Returns the members that have seats, and that the member table has forgotten although they are not gone.
    pub fn forgotten<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = NodeId> + 'a {
        self.seated.iter().copied().filter(|id| members.table.find(*id).is_none() && !self.is_gone(*id))
    }

    /// Notes that the operator has removed some of the [forgotten](Electorate::forgotten) ones. Returns whether there were any.
    pub fn remove_forgotten(&mut self, members: &Members, is_removed: impl Fn(NodeId) -> bool) -> bool {
        let removed: Names = self.forgotten(members).filter(|id| is_removed(*id)).collect();
        self.gone.extend(removed.iter().copied());
        !removed.is_empty()
    }

    /// Notes that the seats have changed.
    pub fn note_seats(&mut self, seating: &Seating) {
        self.seated = seating.seats.iter().map(|seat| seat.member).collect();
        self.gone.retain(|id| self.seated.contains(id));
    }

    /// Counts the voters again.
    pub fn update(&mut self, members: &Members, seating: &Seating) {
        debug_assert!(!self.is_reading(), "a count needs all members");
        let table = &members.table;
        let has_left =
            |id: &NodeId| table.find(*id).map_or(self.is_gone(*id), |slot| table.get(slot).state == State::Left);
        self.gone = self.seated.iter().copied().filter(has_left).collect();
        self.up.assign(&self.census.tagged, &self.census.up, |tagged, up| tagged & up);
        self.reachable = self.up.iter().count();
        let foreign = self.up.combined(&self.foreign, |up, foreign| up & foreign).count();
        for slot in seating.seats.iter().chain(&seating.proposal).filter_map(|seat| table.find(seat.member)) {
            self.up.set(slot, members.shown_state(slot).is_up());
        }
        self.up_len = self.up.iter().count();

        let (declared, seats) = (self.declared.count, seating.seats.len());
        let held = seating.seats.iter().filter_map(|seat| self.holder(members, *seat)).count();
        self.is_outnumbered = foreign > 0 && foreign >= held;
        let (declared, up, known) = if seating.has_seats() {
            let known = if seats > declared { seats } else { seats - self.gone.len() };
            (declared.min(seats), held, known.max(held + foreign))
        } else {
            (declared, self.reachable, self.census.voters().count())
        };
        self.seen = SeenVoters { declared: declared as u32, up: up as u32, known: known as u32 };
    }

    /// Returns the members that are asked for votes.
    pub const fn up(&self) -> &Marks<MemberSlot> {
        &self.up
    }

    pub const fn up_len(&self) -> usize {
        self.up_len
    }

    /// Returns those of them that are not this node.
    pub fn peers(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.up.iter().filter(|slot| *slot != LOCAL_SLOT)
    }

    /// Returns the members from which the first seats are chosen: the voters with the lowest ids, so that all leaders choose
    /// from the same ones. There are none unless all declared voters are up, and this node is one of them.
    pub fn founders(&self) -> Names {
        let mut lowest = Names::new();
        if self.reachable < self.declared.count || !self.census.tagged.contains(LOCAL_SLOT) {
            return lowest;
        }
        for id in self.up.iter().filter_map(|slot| self.census.id_at(slot)) {
            if lowest.get(SEATS_MAX - 1).is_none_or(|highest| id < *highest) {
                lowest.truncate(SEATS_MAX - 1);
                lowest.insert(lowest.partition_point(|other| *other < id), id);
            }
        }
        lowest
    }

    /// Whether another cluster's voters are so many that this node's seats must give no fence. Of two clusters that have
    /// met, at most one then goes on.
    pub const fn is_outnumbered(&self) -> bool {
        self.is_outnumbered
    }

    /// Returns a value that changes whenever the agreed list of voters may have to change.
    pub fn summary(&self) -> impl Eq + use<> {
        (self.reachable, self.up_len, self.seen)
    }

    /// Returns how many voters there are, and how many of them this node saw at the last count.
    pub const fn seen(&self) -> SeenVoters {
        self.seen
    }

    /// Compares the census with the members. This node's own entry is read at each count.
    #[cfg(feature = "sim-hooks")]
    pub fn check_invariants(&self, members: &Members) {
        for slot in members.table.used_slots(LOCAL_SLOT.next()) {
            let is_read = !self.unread.contains(&slot.number());
            let entries = [self.census.get(slot), self.entry_at(members, slot)];
            let [kept, real] = entries.map(|entry| entry.map(|it| Entry { is_tagged: it.is_tagged && is_read, ..it }));
            assert_eq!(kept, real, "a change of a member was not reported");
        }
        assert_eq!(self.up_len, self.up.iter().count());
    }
}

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
struct Census {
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
