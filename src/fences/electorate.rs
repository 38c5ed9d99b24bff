//! Finds the voters among the members, and decides which sets of them are a quorum for fences and releases.

use arrayvec::ArrayString;

use super::poll::Poll;
use super::seats::majority::{Needed, quorum_until};
use super::seats::seating::{SEATS_MAX, Seating, Seats, majority_of};
use crate::bounded::{MemberSlot, SlotSet};
use crate::config::{SeenVoters, Voters};
use crate::members::table::{Member, raw_tags};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId};
use crate::wire::State;

/// The first protocol version in which the voters agree on their list by Paxos, and allow more clock drift.
pub(super) const SEATS_VERSION: u8 = 4;

/// Whether a member speaks a protocol version below [`SEATS_VERSION`].
pub(super) const fn is_older(member: &Member) -> bool {
    member.protocol.1 < SEATS_VERSION
}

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

/// A voter that counts even if the member table has forgotten it.
#[derive(Clone, Copy, Debug)]
struct Remembered {
    id: NodeId,
    /// Whether the voter was last known to have left, been removed, or stopped being a voter.
    is_gone: bool,
}

/// The members that vote, as this node knows them.
#[derive(Debug)]
pub(super) struct Electorate {
    declared: Declared,
    /// The slots of the members that may have the tag of the voters, so that a count need not pass over all members. Each
    /// count removes those that have none, except this node's, whose tags can change at any time.
    tagged: SlotSet<MemberSlot>,
    /// The slots of the members that are up and whose votes count: the voters, and former voters that are still in the
    /// agreed list.
    up: Vec<MemberSlot>,
    /// The voters in the agreed list or, without a valid list, the largest set of voters that were up together. This
    /// keeps the quorum from shrinking when the member table forgets dead voters.
    remembered: Vec<Remembered>,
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
        let mut tagged = SlotSet::new(members);
        tagged.insert(LOCAL_SLOT);
        Self {
            declared: voters.into(),
            tagged,
            up: Vec::with_capacity(members),
            remembered: Vec::with_capacity(members + SEATS_MAX),
            left_proposal: Seats::new(),
            counted: voters.count() as usize,
            reachable: 0,
            counts_retiring: false,
            seen: SeenVoters { declared: voters.count(), up: 0, known: 0 },
        }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<u32>() + (members + SEATS_MAX) * size_of::<Remembered>() + SlotSet::memory_bytes(members)
    }

    pub const fn declared(&self) -> &Declared {
        &self.declared
    }

    /// Replaces the number and the tag of the voters.
    pub fn declare(&mut self, members: &Members, declared: &Declared) {
        if declared.tag != self.declared.tag {
            self.tagged.insert_below(members.table.end() as usize);
        }
        self.declared = *declared;
    }

    /// Notes that a member is new, or may have other tags.
    pub fn note_profile(&mut self, members: &Members, slot: MemberSlot) {
        if self.is_voter(members, slot) {
            self.tagged.insert(slot);
        }
    }

    /// Whether the slot holds a member with the tag of the voters.
    pub fn is_voter(&self, members: &Members, slot: MemberSlot) -> bool {
        let has_tag = || self.declared.tag.is_none() || self.declared.includes(members.table.text_parts(slot).2);
        members.table.at(slot).is_some() && has_tag()
    }

    /// Returns the slots of all members with the tag of the voters, in whatever state.
    pub fn voters<'a>(&'a self, members: &'a Members) -> impl Iterator<Item = MemberSlot> + 'a {
        self.tagged.iter().filter(|slot| self.is_voter(members, *slot))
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
            let is_given_up = |id| former.epoch == seating.epoch && !seating.seats.contains(&id);
            for voter in &mut self.remembered {
                voter.is_gone |= is_given_up(voter.id) && members.table.find(voter.id).is_none();
            }
            return;
        }
        self.remembered.retain(|voter| seating.has(voter.id));
        for id in &seating.seats {
            if !self.remembered.iter().any(|voter| voter.id == *id) {
                self.remembered.push(Remembered { id: *id, is_gone: false });
            }
        }
    }

    /// Notes that the operator has removed a voter that the member table has forgotten. Returns whether it counted.
    pub fn remove(&mut self, id: NodeId) -> bool {
        let voter = self.remembered.iter_mut().find(|voter| voter.id == id && !voter.is_gone);
        voter.map(|voter| voter.is_gone = true).is_some()
    }

    /// Notes that the operator has removed all voters that the member table has forgotten.
    pub fn remove_forgotten(&mut self, members: &Members) {
        for voter in &mut self.remembered {
            // One that is still missing has failed after the command.
            voter.is_gone |= members.table.find(voter.id).is_none() && !members.missing.is_missing(voter.id);
        }
    }

    /// Returns the voters that count even if the member table has forgotten them, and whether each is gone.
    pub fn remembered(&self) -> impl Iterator<Item = (NodeId, bool)> + '_ {
        self.remembered.iter().map(|voter| (voter.id, voter.is_gone))
    }

    /// Adds a voter from a snapshot, if there is room.
    pub fn remember(&mut self, id: NodeId, is_gone: bool) {
        self.remembered.retain(|voter| voter.id != id);
        if self.remembered.len() < self.remembered.capacity() {
            self.remembered.push(Remembered { id, is_gone });
        }
    }

    /// Whether the voter has left or was removed, as far as this node remembers.
    pub fn is_gone(&self, id: NodeId) -> bool {
        self.remembered.iter().any(|voter| voter.id == id && voter.is_gone)
    }

    /// Whether a majority of `seats` could still take part in a ballot, assuming that all dead voters come back.
    pub fn can_agree(&self, members: &Members, seats: &Seats) -> bool {
        let takes_part = |id: &&NodeId| match members.table.find(**id).map(|slot| members.table.get(slot)) {
            Some(member) => member.state != State::Left && !is_older(member),
            None => !self.is_gone(**id),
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
        for voter in &mut self.remembered {
            if let Some(slot) = table.find(voter.id) {
                let has_retired = seating.is_void && !self.declared.includes(table.texts(slot).2);
                voter.is_gone = has_retired || table.get(slot).state == State::Left;
            }
        }
        let has_left = |id: &NodeId| match table.find(*id).map(|slot| table.get(slot).state) {
            Some(State::Left) => true,
            Some(State::Alive | State::Suspect) => false,
            Some(State::Dead) | None => self.left_proposal.contains(id) || self.is_gone(*id),
        };
        self.left_proposal = seating.proposal.iter().copied().filter(has_left).collect();
        let mut known = 0;
        self.up.clear();
        let mut next = MemberSlot::FIRST;
        while let Some(slot) = self.tagged.first_from(next) {
            next = slot.next();
            if self.is_voter(members, slot) {
                known += usize::from(table.get(slot).state != State::Left);
                self.up.extend(is_up(slot).then_some(slot));
            } else if slot != LOCAL_SLOT {
                self.tagged.remove(slot);
            }
        }
        let up = self.up.len();

        // A member without the tag of the voters counts only during a transition, in which enough tagged voters are up
        // to take over.
        let (declared, seats) = (self.declared.count, seating.seats.len());
        self.counts_retiring = up >= majority_of(declared.min(seats));
        for slot in seating.seats.iter().chain(&seating.proposal).filter_map(|id| table.find(*id)) {
            if let (Err(at), true) = (self.up.binary_search(&slot), is_up(slot) && self.counts(members, seating, slot))
            {
                self.up.insert(at, slot);
            }
        }

        let mut remaining = self.remembered.iter().filter(|voter| !voter.is_gone).count();
        if seating.is_void && up >= remaining {
            self.remembered.clear();
            self.remembered.extend(self.up.iter().map(|slot| Remembered { id: table.get(*slot).id, is_gone: false }));
            remaining = up;
        }
        known = known.max(remaining);
        (self.counted, self.reachable) = (known.max(declared), up);

        let holders = seating.seats.iter().filter_map(|id| table.find(*id)).map(|slot| table.get(slot));
        // A member of an older protocol version ignores the agreed list, so it may belong to any majority of the
        // declared voters.
        let has_older_seat = holders.filter(|member| member.state != State::Left).any(is_older);
        let (declared, up, known) = if seating.is_void {
            (declared, up, known)
        } else {
            let declared = if has_older_seat { declared } else { declared.min(seats) };
            let up = self.up.iter().filter(|slot| seating.has(table.get(**slot).id)).count();
            (declared, up, if seats > declared { seats } else { remaining })
        };
        self.seen = SeenVoters { declared: declared as u32, up: up as u32, known: known as u32 };
    }

    /// Returns the slots of the members that are asked for votes, in ascending order.
    pub fn up(&self) -> &[MemberSlot] {
        &self.up
    }

    /// Returns the number of voters, regardless of the list on which they have agreed.
    pub const fn counted(&self) -> usize {
        self.counted
    }

    /// Whether this node counts more voters than are declared, and reaches no majority of them.
    pub const fn is_outnumbered(&self) -> bool {
        self.counted > self.declared.count && self.reachable < majority_of(self.counted)
    }

    /// Returns a value that changes whenever the agreed list of voters may have to change.
    pub fn summary(&self) -> impl Eq + use<> {
        (self.counted, self.reachable, self.up.len(), self.seen)
    }

    /// Returns how many voters there are, and how many of them this node saw at the last count.
    pub const fn seen(&self) -> SeenVoters {
        self.seen
    }

    /// Returns the time until which a poll has unexpired votes of a quorum, or zero if it has no quorum.
    pub fn majority_until(&self, seating: &Seating, poll: &Poll) -> Instant {
        let needed = Needed { by_number: majority_of(self.counted), by_seats: self.seen.majority() as usize };
        quorum_until(seating, poll.votes(), needed)
    }
}
