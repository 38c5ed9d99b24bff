//! Judges the members as voters: who should have a seat, and who should lead the ballot for that.

use arrayvec::ArrayVec;

use super::electorate::Electorate;
use super::poll::Poll;
use super::seats::choice::{Fitness, choose};
use super::seats::seating::{SEATS_MAX, Seating, Seats};
use crate::bounded::MemberSlot;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId};
use crate::wire::State;

/// The maximum number of voters to which the leader sends the messages of a ballot. The rest learn the result later.
pub(super) const TOLD_MAX: usize = 2 * SEATS_MAX;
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
}

impl Candidates<'_> {
    /// Returns the list of voters that this node would choose, or `None` if it would change nothing.
    pub fn wanted(self, may_shrink: bool) -> Option<Seats> {
        let Self { members, electorate, seating, .. } = self;
        let declared = electorate.declared().count;
        let id = |slot: MemberSlot| members.table.get(slot).id;
        let fitness = |id| self.fitness(id);
        let voting = self.votes.map_or(electorate.up(), Poll::voters);
        let up = electorate.up().combined(voting, |up, voting| up & voting).take(SEARCHED_MAX).map(id);
        if !seating.is_void {
            let seats = choose(declared, may_shrink, &seating.seats, up, fitness);
            return (seats != seating.seats).then_some(seats);
        }
        if electorate.counted() > SEATS_MAX {
            return None;
        }
        // The first list must have all declared voters: voters that this node has never seen might form a majority
        // elsewhere.
        let known: Seats = electorate.voters(false).chain(electorate.voters(true)).map(id).take(SEATS_MAX).collect();
        let seats = choose(declared, may_shrink, &known, up, fitness);
        (known.len() >= declared && electorate.can_agree(members, &seats)).then_some(seats)
    }

    fn fitness(self, id: NodeId) -> Fitness {
        let Some(slot) = self.members.table.find(id) else {
            return if self.electorate.is_gone(self.members, id) { Fitness::Left } else { Fitness::Down };
        };
        let is_voter = self.electorate.is_voter(self.members, slot);
        match self.members.shown_state(slot) {
            State::Left => Fitness::Left,
            State::Dead => Fitness::Down,
            State::Alive | State::Suspect if !is_voter && !self.may_retire => Fitness::Votes,
            State::Alive | State::Suspect if self.votes.is_some_and(|votes| !votes.has_vote(slot, self.now)) => {
                Fitness::Silent
            }
            State::Alive | State::Suspect if is_voter => Fitness::Votes,
            State::Alive | State::Suspect => Fitness::Retiring,
        }
    }

    /// Whether the member is an acceptor in the Paxos instance for the next list of voters.
    pub fn is_decider(self, slot: MemberSlot) -> bool {
        let counts = self.electorate.counts_by_number(self.members, slot);
        self.seating.is_decider(self.members.table.get(slot).id, counts)
    }

    /// Whether no eligible voter has a lower id than `me`. If all led, voters with different views of the cluster would
    /// undo each other's changes.
    pub fn is_preferred_leader(self, me: NodeId) -> bool {
        !self.other_deciders().into_iter().any(|slot| {
            self.members.table.get(slot).id < me
                && self.votes.is_none_or(|votes| votes.has_informed_vote(slot, self.now))
        })
    }

    /// Whether a change justifies a ballot by another voter than the preferred leader. Each change of the voters delays
    /// the votes that dead members hold no fence. Ballots that only undo each other would block those votes for ever.
    pub fn is_urgent(self, wanted: Option<&Seats>) -> bool {
        let is_lost = |id: &NodeId| {
            wanted.is_some_and(|wanted| !wanted.contains(id))
                && matches!(self.fitness(*id), Fitness::Down | Fitness::Left)
        };
        let seating = self.seating;
        self.votes.is_none() || seating.is_void || seating.has_proposal() || seating.seats.iter().any(is_lost)
    }

    /// Returns the first [`TOLD_MAX`] of the [peers](Electorate::peers) that are acceptors. There are more only while the
    /// seats are void, and no ballot can get a majority of so many.
    pub fn other_deciders(self) -> ArrayVec<MemberSlot, TOLD_MAX> {
        if self.seating.is_void {
            return self.electorate.peers().take(TOLD_MAX).collect();
        }
        let is_peer = |slot: &MemberSlot| *slot != LOCAL_SLOT;
        let mut slots: ArrayVec<_, TOLD_MAX> =
            self.electorate.seated_up(self.members, self.seating).filter(is_peer).collect();
        slots.sort_unstable();
        slots
    }
}
