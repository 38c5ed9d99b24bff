//! Remembers the votes that this node has given, so that it never gives two that contradict each other.

use arrayvec::ArrayVec;

use super::UNKNOWN_RELEASES_MAX;
use crate::bounded::{Deadlines, Index};
use crate::types::{BootId, Instant, NodeId, Span};

/// Returns how long a voter must not give the opposite vote, after a vote with the lifetime `span`.
///
/// Votes are safe as long as the voter's clock is not faster than the requester's by more than a quarter. Linux lets a
/// clock run 10 % and 500 ppm too fast or too slow, so one can be 22.4 % faster than another.
pub(super) fn binding_time(span: Span) -> Span {
    span + span / 4
}

/// The two votes that a voter can give about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vote {
    /// The member may hold a [fence](super).
    Fence,
    /// The member holds no fence, so others may take over its work.
    Release,
}

/// A vote that this node has given.
#[derive(Clone, Copy, Debug)]
struct GivenVote {
    /// The member that the vote is about.
    member: NodeId,
    /// The last instance of the member that got a vote for its fence.
    instance: Option<BootId>,
    vote: Vote,
    /// Until this time, this node does not give the opposite vote about the member.
    until: Instant,
}

/// The last vote that this node has given about each member. It is kept for as long as this node must not contradict
/// it.
#[derive(Debug)]
pub(super) struct GivenVotes {
    votes: Vec<GivenVote>,
    /// The positions in `votes`, by member.
    index: Index,
    /// The same by expiry. If `votes` is full, an expired vote gives way.
    expiries: Deadlines,
    /// The members of the last releases, each once and with the expiry of its vote. The latest comes last.
    last_releases: ArrayVec<(NodeId, Instant), UNKNOWN_RELEASES_MAX>,
    max: usize,
    /// No vote is given before this time. Votes are not stored on disk, so an earlier instance of this node may have
    /// given votes that are still valid.
    votes_from: Instant,
}

impl GivenVotes {
    /// Creates an empty list of given votes, for a node that was started at `now`. It has room for votes about `max`
    /// members. `ttl` is the time for which votes count.
    pub fn new(max: usize, now: Instant, ttl: Span) -> Self {
        let votes_from = now + binding_time(ttl);
        let (votes, index, expiries) = (Vec::with_capacity(max), Index::dense(max), Deadlines::new(max));
        Self { votes, index, expiries, last_releases: ArrayVec::new(), max, votes_from }
    }

    /// Whether all votes of earlier instances of this node have expired.
    pub fn may_vote(&self, now: Instant) -> bool {
        now >= self.votes_from
    }

    /// Returns until when a vote that some member holds no fence may be valid at its receiver: one of this process or,
    /// with `has_predecessor`, also of an earlier one.
    pub fn releases_bind_until(&self, has_predecessor: bool) -> Instant {
        let earlier = if has_predecessor { self.votes_from } else { Instant::ZERO };
        self.last_releases.last().map_or(earlier, |(_, until)| *until)
    }

    /// Returns the number of votes that some member holds no fence, which still bind this node. It counts at most
    /// [`UNKNOWN_RELEASES_MAX`].
    pub fn releases(&self, now: Instant) -> usize {
        self.last_releases.iter().filter(|(_, until)| now < *until).count()
    }

    /// Returns until when a vote of this node for the member's fence may be valid, if that is after `now`.
    pub fn backed_until(&self, now: Instant, member: NodeId) -> Option<Instant> {
        let given = self.votes[self.position(member)?];
        (given.vote == Vote::Fence && now < given.until).then_some(given.until)
    }

    /// Whether this instance of the member has got a vote for its fence before.
    pub fn knows(&self, member: NodeId, instance: BootId) -> bool {
        self.position(member).is_some_and(|at| self.votes[at].instance == Some(instance))
    }

    /// Records the instance that has got the last vote for the member's fence.
    pub fn note_instance(&mut self, member: NodeId, instance: BootId) {
        if let Some(at) = self.position(member) {
            self.votes[at].instance = Some(instance);
        }
    }

    fn position(&self, member: NodeId) -> Option<usize> {
        self.index.find(member, |at| self.votes[at as usize].member == member).map(|at| at as usize)
    }

    pub const fn memory_bytes(max: usize) -> usize {
        max * size_of::<GivenVote>() + Index::dense_memory_bytes(max) + Deadlines::memory_bytes(max)
    }

    /// Records a vote with the lifetime `span`. Returns `false` if the vote must not be given: the wait after the start
    /// is not over, it contradicts an unexpired vote, or the table is full.
    pub fn give(&mut self, now: Instant, member: NodeId, vote: Vote, span: Span) -> bool {
        if !self.may_vote(now) {
            return false;
        }
        let new = GivenVote { member, instance: None, vote, until: now + binding_time(span) };
        let Some(at) = self.position(member).or_else(|| self.insert(now, new)) else { return false };
        if self.votes[at].vote != vote && now < self.votes[at].until {
            return false;
        }
        self.votes[at] = GivenVote { instance: self.votes[at].instance, ..new };
        self.expiries.set(at as u32, new.until);
        if vote == Vote::Release {
            self.last_releases.retain(|(other, _)| *other != member);
            if self.last_releases.is_full() {
                self.last_releases.remove(0);
            }
            self.last_releases.push((member, new.until));
        }
        true
    }

    /// Adds the first vote about a member, and returns its position. `None` if there is no room, and no vote has expired.
    fn insert(&mut self, now: Instant, new: GivenVote) -> Option<usize> {
        let mut at = self.votes.len();
        if at < self.max {
            self.votes.push(new);
        } else {
            at = self.expiries.pop_due(now)?.1 as usize;
            self.index.remove(self.votes[at].member, |other| self.votes[other as usize].member);
            self.votes[at] = new;
        }
        self.index.insert(new.member, at as u32);
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Span = Span::millis(2_640);

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    fn member(n: u64) -> NodeId {
        NodeId::from_u64(n)
    }

    #[test]
    fn opposite_votes_never_overlap() {
        let mut given = GivenVotes::new(4, at(100), TTL);
        let cases = [
            (3_399, Vote::Fence, false, "an earlier instance may have given the opposite vote"),
            (3_400, Vote::Fence, true, "that vote is over by now"),
            (5_000, Vote::Fence, true, "the same vote again"),
            (8_299, Vote::Release, false, "the second vote still binds"),
            (8_300, Vote::Release, true, "it does not any more"),
            (8_301, Vote::Fence, false, "the release binds in turn"),
            (11_600, Vote::Fence, true, "until it is over"),
        ];
        for (now, vote, expected, why) in cases {
            assert_eq!(given.give(at(now), member(1), vote, TTL), expected, "at {now} ms: {why}");
        }
        assert!(given.give(at(11_600), member(2), Vote::Release, TTL), "each member by itself");
    }

    #[test]
    fn a_repeated_release_counts_once() {
        let mut given = GivenVotes::new(200, at(0), TTL);
        let mut release = |millis, members: core::ops::Range<u64>| {
            members.for_each(|n| assert!(given.give(at(millis), member(n), Vote::Release, TTL)));
            given.releases(at(millis))
        };
        assert_eq!([release(10_000, 0..40), release(10_000, 0..41), release(11_000, 30..50)], [40, 41, 50]);
        assert_eq!([release(13_300, 0..0), release(13_300, 100..200)], [20, UNKNOWN_RELEASES_MAX]);
    }

    #[test]
    fn a_full_memory_gives_no_votes() {
        let mut given = GivenVotes::new(2, at(0), TTL);
        let now = at(10_000);
        assert_eq!([3, 1, 2].map(|n| given.give(now, member(n), Vote::Fence, TTL)), [true, true, false]);
        assert!(given.give(now, member(3), Vote::Fence, TTL), "a member that it remembers");
        assert!(given.give(now + TTL * 2, member(2), Vote::Release, TTL), "the others are over");
        assert_eq!(given.votes.capacity(), 2);
    }
}
