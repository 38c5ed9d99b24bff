//! Answers the vote requests of other members. Remembers the votes that this node has given, so that it never gives two
//! that contradict each other.

use arrayvec::ArrayVec;

use super::messages::vote::OwnVote;
use super::messages::vote_request::RawVoteRequest;
use super::{Fences, UNKNOWN_RELEASES_MAX, releases};
use crate::bounded::{Deadlines, Index, MemberSlot};
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::types::{BootId, Instant, NodeId, Phase, Span};

impl Fences {
    /// Gives the sender the vote that it requests, unless the member table or an earlier vote of this node contradicts
    /// it.
    pub(crate) fn on_vote_request(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        request: &RawVoteRequest,
    ) {
        let Some(ttl) = self.ttl else { return };
        let (now, subject) = (cx.now(), request.subject());
        // A member that asks about itself wants a fence. One that asks about another member wants it confirmed that the
        // other holds none.
        let vote = if subject == sender.id { Vote::Fence } else { Vote::Release };
        let is_up = releases::is_up(members, subject);
        let may_vote = sender.slot.is_some() && cx.phase() == Phase::Joined && is_up == (vote == Vote::Fence);
        let newcomer = sender.slot.filter(|slot| !self.given_votes.knows(sender.id, members.table.get(*slot).boot));
        let waits = vote == Vote::Fence && newcomer.is_some_and(|slot| self.has_missed_a_holder(cx, members, slot));
        let may_give = self.may_give(now, vote) && self.has_room_for(now, members, subject);
        if may_vote && !waits && may_give && self.given_votes.give(now, subject, vote, ttl) {
            if let (Vote::Fence, Some(slot)) = (vote, newcomer) {
                self.given_votes.note_instance(subject, members.table.get(slot).boot);
            }
            cx.counters.votes_given += 1;
            if let Err(reason) = cx.answer(sender, OwnVote(*request).into()) {
                cx.counters.count_drop(reason);
            }
        } else {
            cx.counters.votes_refused += 1;
        }
    }

    /// Whether this kind of vote may be given now. Votes that release a dead member are withheld while a change of the
    /// voters is pending or imminent, because the change must wait until all such votes have expired.
    pub(super) fn may_give(&self, now: Instant, vote: Vote) -> bool {
        vote == Vote::Fence || self.agreement.may_release() && !self.pacing.shrinks_soon(now, self.request_interval())
    }

    /// Whether this voter has room for a vote about `subject`; see [`UNKNOWN_RELEASES_MAX`].
    pub(super) fn has_room_for(&self, now: Instant, members: &Members, subject: NodeId) -> bool {
        members.table.find(subject).is_some() || self.given_votes.releases(now) < UNKNOWN_RELEASES_MAX
    }

    /// Whether a member died before the one at `newcomer` had joined, and may still hold a fence by a vote of this node.
    /// A newcomer never hears of such a member, so its first fence waits until that vote has expired.
    /// In doubt, the answer is `true`.
    fn has_missed_a_holder(&mut self, cx: &mut Context, members: &Members, newcomer: MemberSlot) -> bool {
        self.prune_lost_holders(cx, members);
        let joined_at = members.table.get(newcomer).settles_or_down_at;
        self.lost_holders.first_down_at().is_some_and(|down_at| down_at < joined_at)
    }

    /// Takes a step to forget the members that are not dead any more, or whose votes have expired.
    pub(super) fn prune_lost_holders(&mut self, cx: &mut Context, members: &Members) {
        let is_backed = |slot| self.given_votes.backed_until(cx.now(), members.table.get(slot).id).is_some();
        let is_holder = |slot| members.roster.dead().contains(slot) && is_backed(slot);
        if !self.lost_holders.prune(members.sweeps.slots_in_step(), is_holder) {
            members.sweeps.wake(cx);
        }
    }
}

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
