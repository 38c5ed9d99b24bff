//! Finds the voters among the members, and decides which sets of them are a quorum for fences and releases.

use core::ops::Range;

use arrayvec::{ArrayString, ArrayVec};

use super::census::{Census, Entry};
use super::poll::Poll;
use super::remembered::Remembered;
use super::seats::majority::quorum_until;
use super::seats::seating::{SEATS_MAX, Seating, Seats, majority_of};
use crate::bounded::{Marks, MemberSlot, marked};
use crate::config::{SeenVoters, Voters};
use crate::members::table::raw_tags;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId};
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
    pub fn includes(&self, tags: &[u8]) -> bool {
        let is_among =
            |(key, value): &(TagText, TagText)| raw_tags(tags).any(|tag| tag == (key.as_bytes(), value.as_bytes()));
        self.tag.as_ref().is_none_or(is_among)
    }
}

/// The members that vote, as this node knows them.
#[derive(Debug)]
pub(super) struct Electorate {
    declared: Declared,
    census: Census,
    /// The slots whose members have not been compared with the tag since it has changed. While there are any, there is no
    /// count, and no quorum.
    unread: Range<u32>,
    /// The members that were up at the last count, and whose votes count: the voters, and former voters that are still in
    /// the agreed list.
    up: Marks<MemberSlot>,
    up_len: usize,
    /// The voters in the agreed list or, without a valid list, the largest set of voters that were up together. This
    /// keeps the quorum from shrinking when the member table forgets dead voters.
    remembered: Remembered,
    /// The voters in the proposed next list that have left. The member table may have forgotten them, or never
    /// have heard of it.
    left_proposal: Seats,
    /// The number of voters, regardless of the list on which they have agreed.
    counted: usize,
    /// The number of members with the tag of the voters that are up and can be reached.
    reachable: usize,
    /// Whether members in the agreed list of voters count although they lack the tag of the voters.
    counts_retiring: bool,
    seen: SeenVoters,
}

impl Electorate {
    pub fn new(voters: &Voters, members: usize) -> Self {
        Self {
            declared: voters.into(),
            census: Census::new(members),
            unread: 0..0,
            up: Marks::new(members),
            up_len: 0,
            remembered: Remembered::new(members),
            left_proposal: Seats::new(),
            counted: voters.count() as usize,
            reachable: 0,
            counts_retiring: false,
            seen: SeenVoters { declared: voters.count(), up: 0, known: 0 },
        }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Census::memory_bytes(members) + Marks::memory_bytes(members) + Remembered::memory_bytes(members)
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
        let id = entry.map(|entry| entry.id);
        self.census.set(slot, entry);
        if let Some(former) = former.filter(|former| Some(*former) != id) {
            self.remembered.note_forgotten(former, slot);
        }
        if let Some(id) = id {
            self.remembered.note_known(id, slot);
        }
        former == id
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

    /// Whether the slot holds a member with the tag of the voters.
    pub fn is_voter(&self, members: &Members, slot: MemberSlot) -> bool {
        members.table.at(slot).is_some() && self.has_tag(members, slot)
    }

    /// Like [`Self::is_voter`], for a slot that is not free.
    fn has_tag(&self, members: &Members, slot: MemberSlot) -> bool {
        self.declared.tag.is_none() || self.declared.includes(members.table.text_parts(slot).2)
    }

    /// Returns the slots of the members with the tag of the voters that have left, or else of those that have not.
    pub fn voters(&self, have_left: bool) -> impl Iterator<Item = MemberSlot> + '_ {
        self.census.voters(have_left)
    }

    /// Whether a vote of this member may count after the next count. Only a member with a seat needs a closer look then.
    pub fn may_count(&self, seating: &Seating, slot: MemberSlot) -> bool {
        self.census.get(slot).is_some_and(|entry| entry.is_tagged && !entry.has_left || seating.has(entry.id))
    }

    /// Whether the member counts while no seats are in force.
    pub fn counts_by_number(&self, members: &Members, slot: MemberSlot) -> bool {
        members.table.get(slot).state != State::Left && self.is_voter(members, slot)
    }

    /// Whether a vote of this member counts.
    pub fn counts(&self, members: &Members, seating: &Seating, slot: MemberSlot) -> bool {
        let member = members.table.get(slot);
        member.state != State::Left && (self.is_voter(members, slot) || self.counts_retiring && seating.has(member.id))
    }

    /// Updates `remembered` after the agreed list of voters has changed from `former` to `seating`.
    pub fn note_seats(&mut self, members: &Members, former: &Seating, seating: &Seating) {
        if seating.is_void {
            // The sender of the list may know that voters have left which this node's member table has forgotten.
            if former.epoch == seating.epoch {
                self.remembered.give_up_forgotten(seating.seats.iter().copied());
            }
            return;
        }
        let voters: ArrayVec<_, SEATS_MAX> = seating.seats.iter().map(|id| (*id, self.is_gone(members, *id))).collect();
        self.remembered.clear();
        voters.into_iter().for_each(|(id, is_gone)| self.remember(members, id, is_gone));
    }

    /// Notes that the operator has removed a voter that the member table has forgotten. Returns whether it counted.
    pub fn remove(&mut self, id: NodeId) -> bool {
        let has_counted = self.remembered.is_gone(id, None) == Some(false);
        if has_counted {
            self.remembered.set(id, None, true);
        }
        has_counted
    }

    /// Notes that the operator has removed all voters that the member table has forgotten.
    pub fn remove_forgotten(&mut self, members: &Members) {
        // One that is still missing has failed after the command.
        self.remembered.give_up_forgotten(members.missing.named().map(|missing| missing.id));
    }

    /// Returns the voters that count even if the member table has forgotten them, and whether each is gone.
    pub fn remembered(&self) -> impl Iterator<Item = (NodeId, bool)> + '_ {
        self.remembered.iter(&self.census)
    }

    /// Adds such a voter, if there is room.
    pub fn remember(&mut self, members: &Members, id: NodeId, is_gone: bool) {
        self.remembered.set(id, self.noted_slot(members, id), is_gone);
    }

    /// Whether the voter has left or was removed, as far as this node remembers.
    pub fn is_gone(&self, members: &Members, id: NodeId) -> bool {
        self.remembered.is_gone(id, self.noted_slot(members, id)) == Some(true)
    }

    /// Returns the slot of a member, unless the census has not been told of it yet.
    fn noted_slot(&self, members: &Members, id: NodeId) -> Option<MemberSlot> {
        members.table.find(id).filter(|slot| self.census.id_at(*slot) == Some(id))
    }

    /// Whether a majority of `seats` could still take part in a ballot, assuming that all dead voters come back.
    pub fn can_agree(&self, members: &Members, seats: &Seats) -> bool {
        let takes_part = |id: &&NodeId| match members.table.find(**id).map(|slot| members.table.get(slot)) {
            Some(member) => member.state != State::Left,
            None => !self.is_gone(members, **id),
        };
        seats.iter().filter(takes_part).count() >= majority_of(seats.len())
    }

    /// Returns the voters in the proposed next list that have left.
    pub fn left_proposal(&self) -> &[NodeId] {
        &self.left_proposal
    }

    /// Notes that another member has seen a proposed voter leave.
    pub fn note_left(&mut self, id: NodeId) {
        if !self.left_proposal.contains(&id) && !self.left_proposal.is_full() {
            self.left_proposal.push(id);
        }
    }

    /// Whether so many voters in the proposed next list have left that it can never have a majority.
    pub fn is_proposal_lost(&self, seating: &Seating) -> bool {
        let remaining = seating.proposal.iter().filter(|id| !self.left_proposal.contains(id)).count();
        seating.has_proposal() && remaining < majority_of(seating.proposal.len())
    }

    /// Counts the voters again.
    pub fn update(&mut self, members: &Members, seating: &Seating) {
        let table = &members.table;
        let is_up = |slot: MemberSlot| members.shown_state(slot).is_up();
        debug_assert!(!self.is_reading(), "a count needs all members");
        self.remembered.update(&self.census, seating.is_void);
        let has_left = |id: &NodeId| match table.find(*id).map(|slot| table.get(slot).state) {
            Some(State::Left) => true,
            Some(State::Alive | State::Suspect) => false,
            Some(State::Dead) | None => self.left_proposal.contains(id) || self.is_gone(members, *id),
        };
        self.left_proposal = seating.proposal.iter().copied().filter(has_left).collect();
        self.up.assign(&self.census.tagged, &self.census.up, |tagged, up| tagged & up);
        let (up, mut known) = (self.up.iter().count(), self.voters(false).count());
        self.up_len = up;

        // A member without the tag of the voters counts only during a transition, in which enough tagged voters are up
        // to take over.
        let (declared, seats) = (self.declared.count, seating.seats.len());
        self.counts_retiring = up >= majority_of(declared.min(seats));
        for slot in seating.seats.iter().chain(&seating.proposal).filter_map(|id| table.find(*id)) {
            if !self.up.contains(slot) && is_up(slot) && self.counts(members, seating, slot) {
                self.up.insert(slot);
                self.up_len += 1;
            }
        }

        let mut remaining = self.remembered.remaining();
        if seating.is_void && up >= remaining {
            self.remembered.replace(&self.up);
            remaining = up;
        }
        known = known.max(remaining);
        (self.counted, self.reachable) = (known.max(declared), up);

        let (declared, up, known) = if seating.is_void {
            (declared, up, known)
        } else {
            let declared = declared.min(seats);
            let up = self.seated_up(members, seating).count();
            (declared, up, if seats > declared { seats } else { remaining })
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

    /// Returns those of them that have a seat.
    pub fn seated_up<'a>(
        &'a self,
        members: &'a Members,
        seating: &'a Seating,
    ) -> impl Iterator<Item = MemberSlot> + 'a {
        seating.seats.iter().filter_map(|id| members.table.find(*id)).filter(|slot| self.up.contains(*slot))
    }

    /// Returns those of them that are not this node.
    pub fn peers(&self) -> impl Iterator<Item = MemberSlot> + '_ {
        self.up.iter().filter(|slot| *slot != LOCAL_SLOT)
    }

    /// Returns the `nth` of the members that have a vote in `poll`, but are no voters or have left.
    pub fn nth_doubtful(&self, poll: &Poll, nth: usize) -> Option<MemberSlot> {
        let words = poll.voters().words().iter().zip(self.census.tagged.words()).zip(self.census.left.words());
        marked(words.map(|((votes, tagged), left)| votes & (!tagged | left))).nth(nth)
    }

    /// Returns the number of voters, regardless of the list on which they have agreed.
    pub const fn counted(&self) -> usize {
        self.counted
    }

    /// Whether this node counts more voters than are declared, and reaches no majority of them. That is assumed while it
    /// cannot count.
    pub const fn is_outnumbered(&self) -> bool {
        self.is_reading() || self.counted > self.declared.count && self.reachable < majority_of(self.counted)
    }

    /// Returns a value that changes whenever the agreed list of voters may have to change.
    pub fn summary(&self) -> impl Eq + use<> {
        (self.counted, self.reachable, self.up_len, self.seen)
    }

    /// Returns how many voters there are, and how many of them this node saw at the last count.
    pub const fn seen(&self) -> SeenVoters {
        self.seen
    }

    /// Returns the time until which a poll has unexpired votes of a quorum, or zero if it has no quorum.
    pub fn majority_until(&self, members: &Members, seating: &Seating, poll: &Poll) -> Instant {
        if self.is_reading() {
            return Instant::ZERO;
        }
        quorum_until(seating, &poll.votes_of_seats(&members.table, seating), poll.until(majority_of(self.counted)))
    }

    /// Compares the census with the members. This node's own entry is read at each count.
    #[cfg(feature = "sim")]
    pub fn check_invariants(&self, members: &Members) {
        for slot in members.table.used_slots(LOCAL_SLOT.next()) {
            let is_read = !self.unread.contains(&slot.number());
            let entries = [self.census.get(slot), self.entry_at(members, slot)];
            let [kept, real] = entries.map(|entry| entry.map(|it| Entry { is_tagged: it.is_tagged && is_read, ..it }));
            assert_eq!(kept, real, "a change of a member was not reported");
        }
        assert_eq!(self.up_len, self.up.iter().count());
        self.remembered.check_invariants(&self.census, |id| self.noted_slot(members, id).is_some());
    }
}
