//! Asks the voters about one member, a few at a time, and counts their votes.

use core::ops::Range;

use super::seats::majority::ReceivedVote;
use crate::types::{Instant, NodeId};

/// The maximum number of voters that are asked at the same moment.
const AT_ONCE: usize = 32;

/// The votes about one member that this node has received.
#[derive(Debug)]
pub(super) struct Poll {
    /// Sorted by expiry, the latest first.
    votes: Vec<ReceivedVote>,
    max: usize,
    /// The index of the next voter to ask. It is 0 when all of them have been asked, or none yet.
    next: usize,
}

impl Poll {
    pub fn new(max: usize) -> Self {
        Self { votes: Vec::with_capacity(max), max, next: 0 }
    }

    pub const fn memory_bytes(max: usize) -> usize {
        max * size_of::<ReceivedVote>()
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

    /// Adds a vote. Of two votes of one voter, keeps the one that expires later. If the list is full, the new vote
    /// replaces the one that expires first.
    pub fn count_vote(&mut self, vote: ReceivedVote) {
        match self.votes.iter().position(|other| other.voter == vote.voter) {
            Some(at) if self.votes[at].until >= vote.until => return,
            Some(at) => drop(self.votes.remove(at)),
            None if self.votes.len() == self.max => drop(self.votes.pop()),
            None => {}
        }
        let at = self.votes.partition_point(|other| other.until > vote.until);
        self.votes.insert(at, vote);
    }

    /// Drops the votes of all voters for which `counts` is false.
    pub fn retain(&mut self, counts: impl Fn(NodeId) -> bool) {
        self.votes.retain(|vote| counts(vote.voter));
    }

    /// Whether this voter has an unexpired vote.
    pub fn has_vote(&self, voter: NodeId, now: Instant) -> bool {
        self.votes.iter().any(|vote| vote.voter == voter && now < vote.until)
    }

    /// Whether this voter has an unexpired vote which proves that it has accepted no list of voters unknown to this
    /// node.
    pub fn has_informed_vote(&self, voter: NodeId, now: Instant) -> bool {
        self.votes.iter().any(|vote| vote.voter == voter && now < vote.until && vote.is_informed)
    }

    /// Returns the votes, the one that expires last first.
    pub fn votes(&self) -> &[ReceivedVote] {
        &self.votes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_votes_come_first() {
        let mut poll = Poll::new(3);
        let mut count = |voter, until| {
            let (voter, until) = (NodeId::from_u64(voter), Instant::from_nanos(until));
            poll.count_vote(ReceivedVote { voter, until, is_informed: true });
            [0, 1, 2].map(|nth| poll.votes().get(nth).map_or(0, |vote| vote.until.as_nanos()))
        };
        assert_eq!(count(1, 50), [50, 0, 0]);
        assert_eq!(count(1, 40), [50, 0, 0], "a late answer to an earlier request");
        assert_eq!(count(2, 70), [70, 50, 0]);
        assert_eq!(count(3, 60), [70, 60, 50]);
        assert_eq!(count(1, 80), [80, 70, 60]);
        assert_eq!(count(4, 75), [80, 75, 70], "the oldest vote gives way");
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
