//! A *fence* is a lease granted by a majority of the *voters*. The *release* of a dead member is the majority's
//! confirmation that this member holds no fence any more.
//!
//! A node periodically asks the voters to vote for its fence. After a member has died or left, the node asks them to
//! vote for that member's release. A vote *counts* (is valid) for a fixed time from the sending of the request, so
//! safety does not depend on network delays or process pauses. A voter never gives two opposite votes that could count
//! at the same time. So a member's fence and its release never both have a majority. `docs/spec/protocol.md` has the proof.
//!
//! Only the votes of voters that have a *seat* count. They agree on that list by Paxos ([`Seating`]), because a mere count
//! cannot tell a replaced voter from one that is cut off. A seat belongs to a data folder or to a process, never to a name.
//! A node that declares voters but has no fence takes part only in that agreement.
//!
//! - `voter`: the id of this node as a voter, and the seats in a snapshot.
//! - `electorate`: finds the voters among the members. `counting` keeps it current.
//! - `seats`: the seats and the agreement on them. `reseating` connects it to the members.
//! - `voting` gives votes to others, and remembers them.
//! - `requests` asks for votes, and `poll` holds those that have arrived.
//! - `releases`: asks for the release of members that are down, or about which the program inquires.

mod counting;
mod electorate;
pub(crate) mod messages;
mod poll;
mod releases;
mod requests;
mod reseating;
mod seats;
pub(crate) mod voter;
mod voting;

use crate::bounded::{MemberSlot, SetQueue};
use crate::config::{Params, SeenVoters, Standing};
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::table::MembershipChange;
use crate::types::{BootId, Instant, NodeId, Phase, Span};
use electorate::Electorate;
use poll::Poll;
use releases::{Inquiry, LostHolders};
use seats::agreement::Agreement;
use seats::pacing::Pacing;
use seats::seating::Seating;
use voter::Voter;
use voting::GivenVotes;

/// A vote names the voter's list of voters by a hash. This many recent hashes are accepted, since one change of the
/// list takes three steps.
const DIGESTS_KEPT: usize = 4;
/// The delay from a membership change to the recount of the voters, for each member in the table. So one count covers
/// many changes while thousands of members join.
const COUNT_DELAY: Span = Span::micros(10);
/// A voter refuses to release a name that it does not know while this many of its releases bind it. So a program that
/// asks about many names leaves room for the votes that members need.
const UNKNOWN_RELEASES_MAX: usize = 64;

/// The state of the [fence protocol](self): the voters, this node's lease from them (its *fence*), and the departed
/// members that may still hold a lease.
#[derive(Debug)]
pub(crate) struct Fences {
    /// The lifetime of a vote. `None` if this node has no fence.
    ttl: Option<Span>,
    /// The hashes of the present [`Seating`] and of those before it, the newest first.
    digests: [u32; DIGESTS_KEPT],
    voter: Voter,
    agreement: Agreement,
    pacing: Pacing,
    /// The leader of a ballot whose last answer from this node was not binding.
    waiting_leader: Option<NodeId>,
    /// From this time on, no vote of a voter that has resigned counts any more.
    resignations_from: Instant,
    /// Whether members have changed since the voters were last counted.
    is_outdated: bool,
    /// Whether a voter has restarted or sent its id since then.
    has_new_voters: bool,
    /// When the next voters are asked to renew this node's fence.
    poll_at: Instant,
    /// Whether a vote was ignored because it named a list of voters that this node does not know.
    has_missed_a_vote: bool,
    /// The voter count from before the list of voters last changed, and until when it is still reported. This avoids a
    /// false minority while the node has not heard of the new voters yet.
    former_count: Option<(SeenVoters, Instant)>,
    /// Before this time, no member is declared to hold no fence: it may have one from an earlier list of voters.
    releases_from: Instant,
    electorate: Electorate,
    given_votes: GivenVotes,
    lost_holders: LostHolders,
    /// The votes for the fence of this node.
    own_poll: Poll,
    /// The time until which the fence of this node is valid.
    pub valid_until: Instant,
    /// Whether the last [`Notice::Fence`](crate::events::Notice::Fence) said that the fence is valid.
    was_valid: bool,
    /// The votes which confirm that the departed member `release_subject` holds no fence any more.
    release_poll: Poll,
    release_subject: Option<NodeId>,
    /// The slots of the members that are down and may still hold a fence, except for `release_subject`.
    unreleased: SetQueue<MemberSlot>,
    inquiry: Inquiry,
}

/// The purpose of a round of vote requests. Each has a [`Poll`] of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    OwnFence,
    Release,
    Inquiry,
}

impl Fences {
    /// Returns `None` if no voters are declared.
    pub(crate) fn new(params: &Params, id: NodeId, boot: BootId, now: Instant) -> Option<Box<Self>> {
        let (voters, ttl) = (params.voters.as_ref()?, params.fence.as_ref().map(|fence| fence.ttl));
        let members = Self::members_with_votes(params);
        Some(Box::new(Self {
            ttl,
            digests: [Seating::default().digest(); DIGESTS_KEPT],
            voter: Voter::new(id, boot),
            agreement: Agreement::default(),
            waiting_leader: None,
            resignations_from: Instant::ZERO,
            has_new_voters: false,
            pacing: Pacing::default(),
            is_outdated: true,
            poll_at: Instant::ZERO,
            has_missed_a_vote: false,
            former_count: None,
            releases_from: Instant::ZERO,
            electorate: Electorate::new(voters, params.limits.members as usize),
            given_votes: GivenVotes::new(Self::room_for_given_votes(params), now, ttl.unwrap_or_default()),
            lost_holders: LostHolders::new(members),
            own_poll: Poll::new(members),
            valid_until: Instant::ZERO,
            was_valid: false,
            release_poll: Poll::new(members),
            release_subject: None,
            unreleased: SetQueue::new(members),
            inquiry: Inquiry::new(members),
        }))
    }

    /// Returns the capacity of the vote tables: the limit on members, or 0 without a fence.
    const fn members_with_votes(params: &Params) -> usize {
        if params.fence.is_some() { params.limits.members as usize } else { 0 }
    }

    const fn room_for_given_votes(params: &Params) -> usize {
        if params.fence.is_some() { params.limits.members as usize + UNKNOWN_RELEASES_MAX } else { 0 }
    }

    pub(crate) const fn memory_bytes(params: &Params) -> usize {
        let members = Self::members_with_votes(params);
        if params.voters.is_none() {
            return 0;
        }
        size_of::<Self>()
            + Electorate::memory_bytes(params.limits.members as usize)
            + GivenVotes::memory_bytes(Self::room_for_given_votes(params))
            + LostHolders::memory_bytes(members)
            + 3 * Poll::memory_bytes(members)
            + SetQueue::memory_bytes(members)
    }

    /// Starts the protocol when this node becomes a member: asks for the [`Seating`] now, and for votes from `at` on.
    pub(crate) fn begin(&mut self, cx: &mut Context, at: Instant) {
        (self.poll_at, self.is_outdated) = (at, true);
        self.pacing.begin();
        self.hurry(cx);
        if self.ttl.is_some() {
            cx.arm(Timer::Release, at);
        }
    }

    /// Handles a membership change: schedules a recount of the voters. If a member has gone down, also schedules the
    /// vote that it holds no fence any more.
    pub(crate) fn on_change(&mut self, cx: &mut Context, members: &Members, change: MembershipChange) {
        let now = cx.now();
        self.schedule_count(cx, members);
        if let MembershipChange::Up { slot, .. } | MembershipChange::Forgotten(_, slot) = change {
            self.note_member(members, slot);
            self.has_new_voters |= self.electorate.up().contains(slot);
        }
        // A forgotten member may be back in another slot already.
        if let MembershipChange::Down(id) | MembershipChange::Forgotten(id, _) = change
            && let Some(slot) = members.table.find(id)
        {
            self.note_member(members, slot);
        }
        if let MembershipChange::Down(id) = change {
            if let Some(slot) = members.table.find(id)
                && self.given_votes.backed_until(now, id).is_some()
            {
                self.lost_holders.add(slot, members.table.get(slot).settles_or_down_at);
            }
            self.former_count = None;
            if self.ttl.is_some() {
                self.await_release(members, id);
                cx.arm_earlier(Timer::Release, now);
            }
        }
    }

    /// Compares all that is kept about the voters with the members.
    #[cfg(feature = "sim-hooks")]
    pub(crate) fn check_invariants(&self, members: &Members) {
        self.electorate.check_invariants(members);
    }

    /// Recounts the voters, reports a change of this node's fence, requests the next votes, and drives the agreement on
    /// the [`Seating`].
    pub(crate) fn on_fence_timer(&mut self, cx: &mut Context, members: &Members) {
        let (now, me) = (cx.now(), cx.me.id);
        self.refresh(cx, members);
        self.prune_lost_holders(cx, members);
        self.notify_if_changed(cx);
        self.former_count
            .take_if(|(_, until)| now >= *until || self.electorate.seen().standing() == Standing::Majority);
        if let Some((_, until)) = self.former_count {
            cx.arm_earlier(Timer::Fence, until);
        }
        if cx.phase() != Phase::Joined || self.electorate.is_reading() {
            return;
        }
        let polls = self.ttl.is_some() && now >= self.poll_at;
        if polls {
            self.poll_at = now + self.request_votes(cx, members, Purpose::OwnFence, me);
        }
        if polls || self.pacing.retry_at().is_some_and(|at| at <= now) {
            self.tend_seats(cx, members);
        }
        self.continue_ballots(cx, members);
        if let Some(at) = self.ttl.map(|_| self.poll_at).into_iter().chain(self.pacing.retry_at()).min() {
            cx.arm_earlier(Timer::Fence, at);
        }
    }
}
