//! Judges the members as voters: who should have a seat, and who should lead the ballot for that.

use arrayvec::ArrayVec;

use super::electorate::Electorate;
use super::poll::Poll;
use super::seats::choice::{Fitness, Names, choose};
use super::seats::majority::can_change;
use super::seats::seating::{SEATS_MAX, Seat, Seating, Seats, majority_of};
use crate::bounded::MemberSlot;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId};
use crate::wire::State;

/// The maximum number of voters to which the leader sends the messages of a ballot. The rest learn the result later.
const TOLD_MAX: usize = 2 * SEATS_MAX;
/// The search for new holders of seats looks at this many members. It skips only holders of seats and expired votes, and
/// each round of requests drops those votes.
const SEARCHED_MAX: usize = 4 * SEATS_MAX;

/// A read-only view of all that this node knows about the voters at one moment.
#[derive(Clone, Copy)]
pub(super) struct Candidates<'a> {
    pub now: Instant,
    pub members: &'a Members,
    pub electorate: &'a Electorate,
    pub seating: &'a Seating,
    /// The votes for the fence of this node. `None` if it has no fence.
    pub votes: Option<&'a Poll>,
    /// Whether members without the tag of the voters may lose their seats.
    pub may_retire: bool,
    /// Whether this node has had the time to hear the other members. Until then, it would take them for silent, or overlook
    /// seats that they know.
    pub may_choose: bool,
}

impl<'a> Candidates<'a> {
    /// Returns the list of voters that this node would choose, or `None` if it would change nothing.
    pub fn wanted(self, may_shrink: bool) -> Option<Seats> {
        let Self { electorate, seating, .. } = self;
        if !seating.has_seats() {
            return self.first_seats();
        }
        let voting = self.votes.map_or(electorate.up(), Poll::voters);
        let up = electorate.up().combined(voting, |up, voting| up & voting).take(SEARCHED_MAX);
        let others = up.filter_map(|slot| self.candidate_at(slot)).map(|seat| seat.member);
        let names = match self.may_choose {
            true => choose(electorate.declared().count, may_shrink, electorate.seated(), others, |id| self.fitness(id)),
            false => electorate.seated().iter().copied().collect::<Names>(),
        };
        // A successor of the same name takes the seat before it votes, so that the next voter can restart soon.
        let seats: Seats = names.into_iter().filter_map(|id| self.candidate(id).or(seating.seat_of(id))).collect();
        (seats != seating.seats).then_some(seats)
    }

    /// Returns the first seats, once all declared voters take part. They are most of the founders, so two such lists have a
    /// voter in common, which agrees to only one.
    fn first_seats(self) -> Option<Seats> {
        let founders = self.may_choose.then(|| self.electorate.founders())?;
        let seats: Seats = founders.iter().filter_map(|id| self.candidate(*id)).collect();
        let needed = self.electorate.declared().count.min(SEATS_MAX).max(majority_of(founders.len()));
        (seats.len() >= needed).then_some(seats)
    }

    /// Returns the voters that are up and have sent their ids, whichever seats they know.
    pub fn survivors(self) -> Seats {
        let Self { members, electorate, .. } = self;
        let up = electorate.up().iter().take(SEARCHED_MAX).filter(|slot| electorate.has_tag(members, *slot));
        let mut seats: Seats = up.filter_map(|slot| electorate.voter_at(members, slot)).take(SEATS_MAX).collect();
        seats.sort_unstable();
        seats
    }

    fn candidate(self, id: NodeId) -> Option<Seat> {
        self.candidate_at(self.members.table.find(id)?)
    }

    /// Returns the present process of a member, if it could get a seat.
    fn candidate_at(self, slot: MemberSlot) -> Option<Seat> {
        let Self { members, electorate, .. } = self;
        let voter = electorate.voter_at(members, slot)?;
        let is_eligible = electorate.has_tag(members, slot) || self.seating.has(voter);
        (is_eligible && electorate.up().contains(slot) && !electorate.is_foreign(slot)).then_some(voter)
    }

    fn fitness(self, id: NodeId) -> Fitness {
        let Self { members, electorate, .. } = self;
        let Some(slot) = members.table.find(id) else {
            return if electorate.is_gone(id) { Fitness::Left } else { Fitness::Down };
        };
        let is_voter = electorate.has_tag(members, slot);
        let is_impostor = electorate.voter_at(members, slot).is_some() && self.candidate_at(slot).is_none();
        match members.shown_state(slot) {
            State::Left => Fitness::Left,
            State::Dead => Fitness::Down,
            State::Alive | State::Suspect if is_impostor => Fitness::Down,
            State::Alive | State::Suspect if !is_voter && !self.may_retire => Fitness::Votes,
            State::Alive | State::Suspect if !self.votes_for_this_node(slot) => Fitness::Silent,
            State::Alive | State::Suspect if is_voter => Fitness::Votes,
            State::Alive | State::Suspect => Fitness::Retiring,
        }
    }

    fn votes_for_this_node(self, slot: MemberSlot) -> bool {
        self.votes.is_none_or(|votes| votes.has_vote(slot, self.now))
    }

    /// Returns the members whose answers decide a ballot, as far as they are up.
    fn deciders(self) -> ArrayVec<MemberSlot, SEATS_MAX> {
        let Self { members, electorate, seating, .. } = self;
        if !seating.has_seats() && !seating.has_proposal() {
            return electorate.founders().into_iter().filter_map(|id| members.table.find(id)).collect();
        }
        let seats = if seating.has_seats() { &seating.seats } else { &seating.proposal };
        seats.iter().filter_map(|seat| electorate.holder(members, *seat)).collect()
    }

    /// Whether this node is one of the deciders, and enough of them are up.
    pub fn can_lead(self, heeds_resignations: bool) -> bool {
        let is_up = |seat| self.electorate.holder(self.members, seat).is_some();
        let has_quorum = match self.seating.has_seats() {
            true => can_change(self.seating, heeds_resignations, is_up),
            false => self.seating.proposal.iter().copied().all(is_up),
        };
        has_quorum && self.deciders().contains(&LOCAL_SLOT)
    }

    /// Whether no decider that takes part has a lower id than `me`. If all led, voters with different views of the cluster
    /// would undo each other's changes.
    pub fn is_preferred_leader(self, me: NodeId) -> bool {
        let is_lower = |slot| self.candidate_at(slot).is_some_and(|voter| voter.member < me);
        !self.deciders().into_iter().any(|slot| is_lower(slot) && self.votes_for_this_node(slot))
    }

    /// Whether a change justifies a ballot by another voter than the preferred leader. Each change of the voters delays
    /// the votes that dead members hold no fence. Ballots that only undo each other would block those votes for ever.
    pub fn is_urgent(self, wanted: Option<&Seats>) -> bool {
        let is_lost = |seat: &Seat| {
            wanted.is_some_and(|wanted| !wanted.contains(seat)) && self.electorate.holder(self.members, *seat).is_none()
        };
        let seating = self.seating;
        self.votes.is_none() || !seating.has_seats() || seating.has_proposal() || seating.seats.iter().any(is_lost)
    }

    /// Returns the other voters that are told of a ballot: first the deciders, and then others.
    pub fn told(self) -> impl Iterator<Item = MemberSlot> + use<'a> {
        let deciders = self.deciders();
        let first = deciders.clone().into_iter().filter(|slot| *slot != LOCAL_SLOT);
        first.chain(self.electorate.peers().filter(move |slot| !deciders.contains(slot))).take(TOLD_MAX)
    }

    /// Returns those of them whose ids this node lacks, or whose seats were foreign when they last answered.
    pub fn strangers(self) -> impl Iterator<Item = MemberSlot> + use<'a> {
        let Self { members, electorate, .. } = self;
        let is_stranger =
            move |slot: &MemberSlot| electorate.voter_at(members, *slot).is_none() || electorate.is_foreign(*slot);
        self.told().filter(is_stranger).take(SEATS_MAX)
    }
}
