//! Asks the voters about one member, a few at a time, and counts their votes.

use core::cmp::Reverse;
use core::ops::Range;

use arrayvec::ArrayVec;

use super::seats::majority::ReceivedVote;
use super::seats::seating::{SEATS_MAX, Seating};
use crate::bounded::{Marks, MemberSlot, Ranking};
use crate::members::table::Table;
use crate::types::{Instant, NodeId};

/// The maximum number of voters that are asked at the same moment.
pub(super) const AT_ONCE: usize = 32;

/// The votes about one member that this node has received, by the slot of the voter.
#[derive(Debug)]
pub(super) struct Poll {
    /// The expiry of each vote, the latest first.
    votes: Ranking<Reverse<Instant>, MemberSlot>,
    /// Those votes that are [informed](ReceivedVote::is_informed). The bit of a slot without a vote means nothing.
    informed: Marks<MemberSlot>,
    /// The index of the next voter to ask. It is 0 when all of them have been asked, or none yet.
    next: usize,
}

impl Poll {
    pub fn new(members: usize) -> Self {
        Self { votes: Ranking::new(members, Reverse(Instant::ZERO)), informed: Marks::new(members), next: 0 }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Ranking::<Instant>::memory_bytes(members) + Marks::memory_bytes(members)
    }

    /// Forgets all votes, for a poll about another member.
    pub fn clear(&mut self) {
        self.votes.clear();
        self.next = 0;
    }

    /// Whether the next voter to ask is the first one: all voters have been asked, or none yet.
    pub const fn begins_anew(&self) -> bool {
        self.next == 0
    }

    /// Returns the indexes of the voters to ask now. `voters` is the number of voters that are up. When all voters have
    /// been asked, the next call begins with the first one again.
    pub fn next_voters(&mut self, voters: usize) -> Range<usize> {
        let from = if self.next < voters { self.next } else { 0 };
        let to = voters.min(from + AT_ONCE);
        self.next = if to == voters { 0 } else { to };
        from..to
    }

    /// Adds a vote. Of two votes of one voter, keeps the one that expires later.
    pub fn count_vote(&mut self, slot: MemberSlot, vote: ReceivedVote) {
        if self.votes.get(slot).is_none_or(|Reverse(until)| until < vote.until) {
            self.votes.set(slot, Reverse(vote.until));
            self.informed.set(slot, vote.is_informed);
        }
    }

    /// Drops the vote of a member, if there is one.
    pub fn remove(&mut self, slot: MemberSlot) {
        self.votes.remove(slot);
    }

    /// Returns the members that have a vote, which may have expired.
    pub const fn voters(&self) -> &Marks<MemberSlot> {
        self.votes.slots()
    }

    /// Whether this voter has an unexpired vote.
    pub fn has_vote(&self, slot: MemberSlot, now: Instant) -> bool {
        self.votes.get(slot).is_some_and(|Reverse(until)| now < until)
    }

    /// Whether this voter has an unexpired vote which proves that it has accepted no list of voters unknown to this
    /// node.
    pub fn has_informed_vote(&self, slot: MemberSlot, now: Instant) -> bool {
        self.has_vote(slot, now) && self.informed.contains(slot)
    }

    /// Returns the time until which at least `count` votes are unexpired, or zero if there are fewer.
    pub fn until(&self, count: usize) -> Instant {
        count.checked_sub(1).and_then(|rank| self.votes.nth(rank)).map_or(Instant::ZERO, |Reverse(until)| until)
    }

    /// Returns the votes of the seats and of the proposal, the one that expires last first.
    pub fn votes_of_seats(&self, table: &Table, seating: &Seating) -> ArrayVec<ReceivedVote, { 2 * SEATS_MAX }> {
        let vote_of = |voter: &NodeId| {
            let slot = table.find(*voter)?;
            let Reverse(until) = self.votes.get(slot)?;
            Some(ReceivedVote { voter: *voter, until, is_informed: self.informed.contains(slot) })
        };
        let proposed = seating.proposal.iter().filter(|id| seating.seats.binary_search(id).is_err());
        let mut votes: ArrayVec<_, { 2 * SEATS_MAX }> =
            seating.seats.iter().chain(proposed).filter_map(vote_of).collect();
        votes.sort_unstable_by_key(|vote| Reverse(vote.until));
        votes
    }

    /// Checks the order of the votes, and that all their voters may count.
    #[cfg(feature = "sim")]
    pub fn check_invariants(&self, may_count: impl Fn(MemberSlot) -> bool) {
        self.votes.check_invariants();
        assert!(self.voters().iter().all(may_count), "a vote was not dropped");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_votes_come_first() {
        let mut poll = Poll::new(5);
        let mut count = |slot: u32, until| {
            let (voter, until) = (NodeId::from_u64(slot.into()), Instant::from_nanos(until));
            poll.count_vote(MemberSlot::new(slot), ReceivedVote { voter, until, is_informed: true });
            [1, 2, 3].map(|count| poll.until(count).as_nanos())
        };
        assert_eq!(count(1, 50), [50, 0, 0]);
        assert_eq!(count(1, 40), [50, 0, 0], "a late answer to an earlier request");
        assert_eq!(count(2, 70), [70, 50, 0]);
        assert_eq!(count(3, 60), [70, 60, 50]);
        assert_eq!(count(1, 80), [80, 70, 60]);
        assert_eq!(count(4, 75), [80, 75, 70]);
    }

    #[test]
    fn all_voters_take_turns() {
        let mut poll = Poll::new(1);
        assert_eq!([5, 5].map(|voters| poll.next_voters(voters)), [0..5, 0..5]);
        assert_eq!([70, 70, 70, 70].map(|voters| poll.next_voters(voters)), [0..32, 32..64, 64..70, 0..32]);
        assert_eq!(
            (poll.begins_anew(), poll.next_voters(20), poll.begins_anew()),
            (false, 0..20, true),
            "some voters have gone"
        );
        assert_eq!(poll.next_voters(0), 0..0);
    }
}
