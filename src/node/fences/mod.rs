//! A *fence* proves that a node belongs to the majority of the voters. The *release* of a dead member is the finding
//! that it holds no fence any more.
//!
//! Fences and releases follow from votes. A node asks the voters again and again whether it may hold a fence, and each
//! of their votes counts for a fixed time. After a member has died or left, a node asks them whether that member holds
//! none. A voter never gives two opposite votes that could count at the same time. So the member's fence and its
//! release cannot both have a majority at any moment. `docs/protocol.md` specifies this, and has the whole argument.
//!
//! - `electorate`: finds the voters among the members.
//! - `given`: the votes that this node has given to others.
//! - `poll`: the votes that this node has received.

mod electorate;
mod given;
mod poll;

use crate::bounded::SetQueue;
use crate::config::Params;
use crate::id::NodeId;
use crate::membership::LOCAL_SLOT;
use crate::node::changes::MembershipChange;
use crate::node::context::Context;
use crate::node::extensions::vote::RawVote;
use crate::node::extensions::vote_request::RawVoteRequest;
use crate::node::members::Members;
use crate::node::receive::Sender;
use crate::node::timers::Timer;
use crate::node::{Node, Phase};
use crate::notice::Notice;
use crate::time::{Instant, Span};
use electorate::Electorate;
use given::{GivenVotes, Vote};
use poll::Poll;

/// The time between two requests to the same voter, in thousandths of the time for which a vote counts. If two requests
/// in a row are lost, the third one still renews the vote before it expires.
const REQUEST_INTERVAL_PERMILLE: u64 = 300;

/// This node's fence, and the fences that members may still hold although they are down.
#[derive(Debug)]
pub(in crate::node) struct Fences {
    /// The time for which a vote counts.
    ttl: Span,
    electorate: Electorate,
    given_votes: GivenVotes,
    /// The votes for the fence of this node.
    own_poll: Poll,
    /// The time until which the fence of this node is valid.
    valid_until: Instant,
    /// Whether the last notice to the embedder said that the fence of this node is valid.
    was_valid: bool,
    /// The votes that the member `release_subject` holds no fence.
    release_poll: Poll,
    release_subject: Option<NodeId>,
    /// The slots of the members that are down and may still hold a fence, except for `release_subject`.
    unreleased: SetQueue,
}

impl Fences {
    /// Returns `None` if fences are not configured.
    pub(in crate::node) fn new(params: &Params, now: Instant) -> Option<Self> {
        let ttl = params.fence.as_ref()?.ttl;
        let members = params.limits.members as usize;
        Some(Self {
            ttl,
            electorate: Electorate::new(members),
            given_votes: GivenVotes::new(members, now, ttl),
            own_poll: Poll::new(members),
            valid_until: Instant::ZERO,
            was_valid: false,
            release_poll: Poll::new(members),
            release_subject: None,
            unreleased: SetQueue::new(members),
        })
    }

    pub(in crate::node) const fn memory_bytes(params: &Params) -> usize {
        let members = params.limits.members as usize;
        if params.fence.is_none() {
            return 0;
        }
        Electorate::memory_bytes(members)
            + GivenVotes::memory_bytes(members)
            + 2 * Poll::memory_bytes(members)
            + SetQueue::memory_bytes(members)
    }

    /// Begins to ask for votes at the time `at`, because this node has become a member.
    pub(in crate::node) fn begin(&mut self, cx: &mut Context, at: Instant) {
        cx.arm(Timer::Fence, at);
        cx.arm(Timer::Release, at);
    }

    /// Handles a change of the membership. Begins to ask the voters about a member that has gone down.
    pub(in crate::node) fn on_change(&mut self, cx: &mut Context, members: &Members, change: MembershipChange) {
        self.electorate.note_member_change();
        if let MembershipChange::Down(id) = change {
            self.await_release(members, id);
            let now = cx.now;
            cx.arm_earlier(Timer::Release, now);
        }
    }

    /// Emits a notice if the fence of this node has become valid or invalid, and asks the next voters for their votes.
    pub(in crate::node) fn on_fence_timer(&mut self, cx: &mut Context, members: &Members) {
        let (now, me) = (cx.now, cx.me.id);
        self.notify_if_changed(cx);
        if cx.phase == Phase::Joined {
            let wait = self.request_votes(cx, members, Vote::Fence, me);
            cx.arm_earlier(Timer::Fence, now + wait);
        }
    }

    /// Asks the voters whether a member that is down still holds a fence. All such members take turns, until the voters
    /// agree that a member holds none, or it comes back or is forgotten.
    pub(in crate::node) fn on_release_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now;
        if !self.is_valid(cx) {
            // Without a valid fence, this node probably reaches no majority of the voters. So it asks them later.
            if cx.phase == Phase::Joined && !(self.unreleased.is_empty() && self.release_subject.is_none()) {
                cx.arm(Timer::Release, now + self.request_interval());
            }
            return;
        }
        if self.release_poll.begins_anew() {
            // All voters were asked about `release_subject`, if there is one, and it was not released. Ask about the
            // other members that are down before it gets another turn.
            self.release_poll.clear();
            if let Some(unreleased) = self.release_subject.take() {
                self.await_release(members, unreleased);
            }
        }
        let subject = loop {
            if let Some(subject) = self.release_subject {
                break subject;
            }
            let Some(slot) = self.unreleased.pop() else { return };
            self.release_subject =
                members.table.at(slot).filter(|_| !members.shown_state(slot).is_up()).map(|member| member.id);
        };
        let wait = self.request_votes(cx, members, Vote::Release, subject);
        cx.arm_earlier(Timer::Release, now + wait);
    }

    /// Adds a member that is down to those about which the voters are asked.
    fn await_release(&mut self, members: &Members, id: NodeId) {
        if let Some(slot) = members.table.find(id) {
            self.unreleased.push(slot);
        }
    }

    fn request_interval(&self) -> Span {
        self.ttl.permille(REQUEST_INTERVAL_PERMILLE)
    }

    /// Asks the next few voters for a vote about a member. Returns how long to wait before asking the few after them.
    fn request_votes(&mut self, cx: &mut Context, members: &Members, vote: Vote, subject: NodeId) -> Span {
        let (now, me) = (cx.now, cx.me.id);
        self.electorate.update(&cx.params, members);
        let voters = self.electorate.up();
        let turn = match vote {
            Vote::Fence => self.own_poll.next_voters(voters.len()),
            Vote::Release => self.release_poll.next_voters(voters.len()),
        };
        // Shorten each wait by a random part, so that nodes that were started at the same time do not always ask at the
        // same time.
        let wait = self.request_interval() * turn.len().max(1) as u32 / voters.len() as u32;
        let wait = wait.permille(1_000 - u64::from(cx.rng.below(100)));
        let mut votes_itself = false;
        for slot in &voters[turn] {
            if *slot == LOCAL_SLOT {
                votes_itself = self.given_votes.give(now, subject, vote, self.ttl);
            } else {
                cx.push(members.outgoing(*slot, RawVoteRequest::new(subject, now).into()));
            }
        }
        if votes_itself {
            self.count_vote(cx, members, (me, subject), now + self.ttl);
        }
        wait
    }

    /// Gives the sender the vote that it requests, unless the member table or an earlier vote of this node contradicts
    /// it.
    pub(in crate::node) fn on_vote_request(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        request: &RawVoteRequest,
    ) {
        let (now, subject) = (cx.now, request.subject());
        // If a request is about its sender, it asks for a vote that the sender may hold a fence. If it is about another
        // member, it asks for a vote that this member holds none.
        let vote = if subject == sender.id { Vote::Fence } else { Vote::Release };
        let is_up = members.table.find(subject).is_some_and(|slot| members.shown_state(slot).is_up());
        let may_vote = sender.slot.is_some() && cx.phase == Phase::Joined && is_up == (vote == Vote::Fence);
        if may_vote && self.given_votes.give(now, subject, vote, self.ttl) {
            cx.counters.votes_given += 1;
            if let Err(reason) = cx.answer(sender, request.answer(self.ttl).into()) {
                cx.counters.count_drop(reason);
            }
        } else {
            cx.counters.votes_refused += 1;
        }
    }

    /// Counts a vote that a voter has sent. The time for which the vote counts began when this node sent the request.
    pub(in crate::node) fn on_vote(&mut self, cx: &mut Context, members: &Members, sender: Sender, vote: &RawVote) {
        self.electorate.update(&cx.params, members);
        let is_voter = sender.slot.is_some_and(|slot| self.electorate.up().contains(&slot));
        if is_voter && vote.sent() <= cx.now {
            let until = vote.sent() + vote.span().min(self.ttl);
            self.count_vote(cx, members, (sender.id, vote.subject()), until);
        }
    }

    /// Counts a vote, which expires at the time `until`. If this makes a majority, extends the fence of this node, or
    /// reports that the member `subject` holds no fence any more.
    fn count_vote(&mut self, cx: &mut Context, members: &Members, (voter, subject): (NodeId, NodeId), until: Instant) {
        let (now, majority) = (cx.now, self.electorate.majority());
        if subject == cx.me.id {
            self.own_poll.count_vote(voter, until);
            self.valid_until = self.valid_until.max(self.own_poll.majority_until(majority));
            self.notify_if_changed(cx);
        } else if self.release_subject == Some(subject) {
            self.release_poll.count_vote(voter, until);
            if self.release_poll.majority_until(majority) > now {
                self.release_subject = None;
                self.release_poll.clear();
                cx.arm(Timer::Release, now);
                if let Some(slot) = members.table.find(subject).filter(|slot| !members.shown_state(*slot).is_up()) {
                    cx.notify(Notice::Released(members.member_ref(cx, slot)));
                }
            }
        }
    }

    /// Whether the fence of this node is valid now.
    fn is_valid(&self, cx: &Context) -> bool {
        cx.phase == Phase::Joined && cx.now < self.valid_until
    }

    /// Emits a notice if the fence of this node has become valid or invalid. While it is valid, makes sure that the
    /// timer fires when it ends.
    fn notify_if_changed(&mut self, cx: &mut Context) {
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

impl Node {
    /// Returns how many voters this node saw when it last counted them. `None` if it is no member, or has no fence and so
    /// does not know the voters.
    #[cfg(all(feature = "net", feature = "tracing"))]
    pub(crate) fn seen_voters(&self) -> Option<crate::voters::SeenVoters> {
        self.fences.as_ref().filter(|_| self.cx.phase == Phase::Joined)?.electorate.seen()
    }

    /// Returns the time until which the fence of this node is valid, by the clock of `now`. The fence is not valid if
    /// this time has passed, or if the node has no fence (see [`Params::with_fence`](crate::Params::with_fence)).
    ///
    /// As long as the fence is valid, a majority of the voters has answered requests that this node sent less than the
    /// configured time ago. Compare the deadline with your clock before each step that only one side of a partition may
    /// take.
    ///
    /// Fences need a clock that includes the time for which the machine was suspended, such as `CLOCK_BOOTTIME` on
    /// Linux. Hand in each datagram with a time that you have read after receiving it. If you read the time first, and
    /// the machine is paused before the datagram is received, this node may vote too early that other members hold no
    /// fence.
    #[must_use]
    pub fn fence_deadline(&self) -> Instant {
        let fences = self.fences.as_ref().filter(|_| self.cx.phase == Phase::Joined);
        fences.map_or(Instant::ZERO, |fences| fences.valid_until)
    }
}
