//! Asks the voters about one member, a few at a time, and counts their votes.

use core::ops::Range;

use super::seats::agreement::quorum_until;
use super::seats::seating::{Seat, Seating, VoterId};
use crate::bounded::{Marks, MemberSlot, boxed_slice};
use crate::members::table::Table;
use crate::types::Instant;

/// The maximum number of voters that are asked at the same moment.
pub(super) const AT_ONCE: usize = 32;

/// The latest vote of one voter.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedVote {
    pub voter: VoterId,
    /// The expiry of the vote.
    pub until: Instant,
}

/// The votes about one member that this node has received, by the slot of the voter.
#[derive(Debug)]
pub(super) struct Poll {
    votes: Box<[ReceivedVote]>,
    /// The slots that have a vote.
    voters: Marks<MemberSlot>,
    /// The index of the next voter to ask. It is 0 when all of them have been asked, or none yet.
    next: usize,
}

impl Poll {
    pub fn new(members: usize) -> Self {
        let votes = boxed_slice(members, ReceivedVote { voter: VoterId::UNBOUND, until: Instant::ZERO });
        Self { votes, voters: Marks::new(members), next: 0 }
    }

    pub const fn memory_bytes(members: usize) -> usize {
        members * size_of::<ReceivedVote>() + Marks::memory_bytes(members)
    }

    /// Forgets all votes, for a poll about another member.
    pub fn clear(&mut self) {
        self.voters.clear();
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

    fn get(&self, slot: MemberSlot) -> Option<ReceivedVote> {
        self.voters.contains(slot).then(|| self.votes[slot.index()])
    }

    /// Adds a vote. Of two votes of one member, keeps the one that expires later.
    pub fn count_vote(&mut self, slot: MemberSlot, vote: ReceivedVote) {
        if self.get(slot).is_none_or(|former| former.until < vote.until) {
            self.votes[slot.index()] = vote;
            self.voters.insert(slot);
        }
    }

    /// Drops the vote of a member, if there is one.
    pub fn remove(&mut self, slot: MemberSlot) {
        self.voters.remove(slot);
    }

    /// Returns the members that have a vote, which may have expired.
    pub const fn voters(&self) -> &Marks<MemberSlot> {
        &self.voters
    }

    /// Whether this member has an unexpired vote.
    pub fn has_vote(&self, slot: MemberSlot, now: Instant) -> bool {
        self.get(slot).is_some_and(|vote| now < vote.until)
    }

    /// Returns the time until which the unexpired votes are a quorum, or zero if they are none.
    pub fn quorum_until(&self, table: &Table, seating: &Seating) -> Instant {
        quorum_until(seating, |seat| {
            let ReceivedVote { voter, until } = self.get(table.find(seat.member)?)?;
            seat.is_held_by(Seat { voter, ..seat }).then_some(until)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_later_vote_counts() {
        let (mut poll, slot) = (Poll::new(2), MemberSlot::new(1));
        let mut count = |until| {
            poll.count_vote(slot, ReceivedVote { voter: VoterId::new(1), until: Instant::from_nanos(until) });
            [49, 50].map(|now| poll.has_vote(slot, Instant::from_nanos(now)))
        };
        assert_eq!([count(50), count(40), count(51)], [[true, false], [true, false], [true, true]]);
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
