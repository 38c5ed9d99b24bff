//! Requests votes, counts those that arrive, and extends the fence of this node.

use arrayvec::ArrayVec;

use super::messages::seating::OwnSeating;
use super::messages::vote::RawVote;
use super::messages::vote_request::RawVoteRequest;
use super::poll::{AT_ONCE, Poll, ReceivedVote};
use super::seats::seating::SEATS_MAX;
use super::voting::Vote;
use super::{Fences, Purpose};
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId, Phase, Span};

/// The time between two requests to the same voter, in thousandths of a vote's lifetime. If two requests in a row are
/// lost, the third one still renews the vote before it expires.
const REQUEST_INTERVAL_PERMILLE: u64 = 300;

impl Fences {
    pub(super) fn request_interval(&self) -> Span {
        self.ttl.unwrap_or_default().permille(REQUEST_INTERVAL_PERMILLE)
    }

    /// Asks the next batch of voters for a vote about `subject`. Returns the wait before the following batch.
    pub(super) fn request_votes(
        &mut self,
        cx: &mut Context,
        members: &Members,
        purpose: Purpose,
        subject: NodeId,
    ) -> Span {
        let vote = if purpose == Purpose::OwnFence { Vote::Fence } else { Vote::Release };
        let (now, ttl) = (cx.now(), self.ttl.unwrap_or_default());
        let may_vote = self.may_give(now, vote) && self.has_room_for(now, members, subject);
        let up = self.electorate.up_len();
        let turn = match purpose {
            Purpose::OwnFence => self.own_poll.next_voters(up),
            Purpose::Release => self.release_poll.next_voters(up),
            Purpose::Inquiry => self.inquiry.poll.next_voters(up),
        };
        let voters: ArrayVec<_, AT_ONCE> = self.electorate.up().iter().skip(turn.start).take(turn.len()).collect();
        // The wait gets jitter, so that nodes that started together do not stay in step.
        let wait = self.request_interval() * turn.len().max(1) as u32 / up.max(1) as u32;
        let wait = wait.permille(1_000 - u64::from(cx.rng.below(100)));
        let mut votes_itself = false;
        for slot in voters {
            if slot == LOCAL_SLOT {
                votes_itself = may_vote && self.given_votes.give(now, subject, vote, ttl);
                continue;
            }
            if !self.own_poll.has_vote(slot, now) {
                // Expired votes would hide the others from the search for new holders of seats.
                self.own_poll.remove(slot);
                // A voter that has just started may have no other way to learn the agreed list of voters.
                if vote == Vote::Fence && self.seating().has_seats() {
                    cx.push(members.table.outgoing(slot, OwnSeating { asks: false }.into()));
                }
            }
            cx.push(members.table.outgoing(slot, RawVoteRequest::new(subject, now).into()));
        }
        if votes_itself {
            let vote = ReceivedVote { voter: self.voter.seat().voter, until: now + ttl };
            self.count_vote(cx, members, subject, LOCAL_SLOT, vote);
        }
        wait
    }

    /// Requests votes again soon if some were ignored for naming an unknown list of voters, which may be known by now.
    pub(super) fn repeat_missed_poll(&mut self, cx: &mut Context) {
        if core::mem::take(&mut self.has_missed_a_vote) {
            self.poll_at = self.poll_at.min(cx.now() + self.request_interval() / 8);
            cx.arm_earlier(Timer::Fence, self.poll_at);
        }
    }

    /// Counts a received vote. Its lifetime began when this node sent the request.
    pub(crate) fn on_vote(&mut self, cx: &mut Context, members: &Members, sender: Sender, vote: &RawVote) {
        let (Some(ttl), Some(slot)) = (self.ttl, sender.slot) else { return };
        self.refresh(cx, members);
        if !self.electorate.up().contains(slot) || vote.sent() > cx.now() {
            return;
        }
        if vote.digest() != self.digests[0] {
            cx.push(members.table.outgoing(slot, OwnSeating { asks: true }.into()));
            // The voter may know a list of voters among which this node has no majority.
            if !self.digests.contains(&vote.digest()) {
                self.has_missed_a_vote = true;
                return;
            }
        }
        self.introduce(cx, members, slot, vote.voter(), false);
        let until = vote.sent() + vote.span().min(ttl);
        let received = ReceivedVote { voter: vote.voter(), until };
        self.count_vote(cx, members, vote.subject(), slot, received);
    }

    /// Counts a vote. If this makes a majority, extends the fence of this node, or reports that the member `subject`
    /// holds no fence any more.
    fn count_vote(
        &mut self,
        cx: &mut Context,
        members: &Members,
        subject: NodeId,
        slot: MemberSlot,
        vote: ReceivedVote,
    ) {
        let now = cx.now();
        if subject == cx.me.id {
            let is_first = !self.own_poll.has_vote(slot, now) && vote.until > now;
            if is_first && cx.phase() == Phase::Joined && self.electorate.up_len() <= SEATS_MAX {
                self.hurry(cx);
            }
            self.own_poll.count_vote(slot, vote);
            self.extend_fence(cx, members);
        } else {
            self.count_release(cx, members, subject, slot, vote);
        }
    }

    /// Extends the fence of this node as far as its votes allow.
    pub(super) fn extend_fence(&mut self, cx: &mut Context, members: &Members) {
        self.valid_until = self.valid_until.max(self.quorum_until(members, &self.own_poll));
        self.notify_if_changed(cx);
    }

    /// Returns the time until which a poll has unexpired votes of a quorum, or zero if it has no quorum.
    pub(super) fn quorum_until(&self, members: &Members, poll: &Poll) -> Instant {
        if self.electorate.is_outnumbered() { Instant::ZERO } else { poll.quorum_until(&members.table, self.seating()) }
    }

    /// Whether the fence of this node is valid now.
    pub(super) fn is_valid(&self, cx: &Context) -> bool {
        cx.phase() == Phase::Joined && cx.now() < self.valid_until
    }

    /// Emits a notice if the fence of this node has become valid or invalid. While it is valid, makes sure that the
    /// timer fires when it ends.
    pub(super) fn notify_if_changed(&mut self, cx: &mut Context) {
        let valid = self.is_valid(cx);
        if valid {
            cx.arm_earlier(Timer::Fence, self.valid_until);
        }
        if valid != self.was_valid {
            self.was_valid = valid;
            cx.notify(Notice::Fence { valid });
        }
    }
}
