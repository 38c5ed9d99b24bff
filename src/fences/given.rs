//! Remembers the votes that this node has given, so that it never gives two that contradict each other.

use crate::types::{BootId, Instant, NodeId, Span};

/// The allowance for clock drift: how much longer a voter honours a vote than the requester may use it. Votes are safe
/// as long as the voter's clock is not faster than the requester's by more than this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Margin {
    /// A quarter of the vote's lifetime. Linux lets a clock run 10 % and 500 ppm too fast or too slow, so one can be
    /// 22.4 % faster than another.
    Wide,
    /// A 32nd of the vote's lifetime, which members of protocol versions below 4 use.
    Narrow,
}

impl Margin {
    /// Returns how long a voter must not give the opposite vote, after a vote with the lifetime `span`.
    pub fn binding_time(self, span: Span) -> Span {
        match self {
            Self::Wide => span + span / 4,
            Self::Narrow => span + span / 32,
        }
    }

    /// Returns for how long a vote with the lifetime `span` may be used. If the voter has allowed for less clock drift
    /// than [`Self::Wide`], the time is shortened to make up for that.
    pub fn safe_time(self, span: Span) -> Span {
        self.binding_time(span).permille(800)
    }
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
    /// Sorted by member.
    votes: Vec<GivenVote>,
    max: usize,
    /// No vote is given before this time. Votes are not stored on disk, so an earlier instance of this node may have
    /// given votes that are still valid.
    votes_from: Instant,
    /// The time until which this node must honour its last vote that some member holds no fence.
    releases_until: Instant,
    margin: Margin,
}

impl GivenVotes {
    /// Creates an empty list of given votes, for a node that was started at `now`. It has room for votes about `max`
    /// members. `ttl` is the time for which votes count.
    pub fn new(max: usize, now: Instant, ttl: Span, margin: Margin) -> Self {
        let votes_from = now + margin.binding_time(ttl);
        Self { votes: Vec::with_capacity(max), max, votes_from, releases_until: Instant::ZERO, margin }
    }

    /// Whether all votes of earlier instances of this node have expired.
    pub fn may_vote(&self, now: Instant) -> bool {
        now >= self.votes_from
    }

    /// Whether a vote of this node that some member holds no fence may still be valid at its receiver.
    pub fn is_bound_by_a_release(&self, now: Instant) -> bool {
        now < self.releases_until
    }

    /// Returns the number of votes that some member holds no fence, which still bind this node.
    pub fn releases(&self, now: Instant) -> usize {
        self.votes.iter().filter(|given| given.vote == Vote::Release && now < given.until).count()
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
        self.votes.binary_search_by_key(&member, |given| given.member).ok()
    }

    pub const fn memory_bytes(max: usize) -> usize {
        max * size_of::<GivenVote>()
    }

    /// Records a vote with the lifetime `span`. Returns `false` if the vote must not be given: the wait after the start
    /// is not over, it contradicts an unexpired vote, or the table is full.
    pub fn give(&mut self, now: Instant, member: NodeId, vote: Vote, span: Span) -> bool {
        if !self.may_vote(now) {
            return false;
        }
        if self.votes.len() == self.max {
            self.votes.retain(|given| now < given.until);
        }
        let new = GivenVote { member, instance: None, vote, until: now + self.margin.binding_time(span) };
        match self.votes.binary_search_by_key(&member, |given| given.member) {
            Ok(at) if self.votes[at].vote != vote && now < self.votes[at].until => return false,
            Ok(at) => self.votes[at] = GivenVote { instance: self.votes[at].instance, ..new },
            Err(_) if self.votes.len() == self.max => return false,
            Err(at) => self.votes.insert(at, new),
        }
        if vote == Vote::Release {
            self.releases_until = new.until;
        }
        true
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
        let mut given = GivenVotes::new(4, at(100), TTL, Margin::Wide);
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
    fn a_full_memory_gives_no_votes() {
        let mut given = GivenVotes::new(2, at(0), TTL, Margin::Wide);
        let now = at(10_000);
        assert_eq!([3, 1, 2].map(|n| given.give(now, member(n), Vote::Fence, TTL)), [true, true, false]);
        assert!(given.give(now, member(3), Vote::Fence, TTL), "a member that it remembers");
        assert!(given.give(now + TTL * 2, member(2), Vote::Release, TTL), "the others are over");
        assert_eq!(given.votes.capacity(), 2);
    }
}
