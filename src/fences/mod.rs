//! A *fence* is a lease granted by a majority of the *voters*. The *release* of a dead member is the majority's
//! confirmation that this member holds no fence any more.
//!
//! A node periodically asks the voters to vote for its fence. After a member has died or left, the node asks them to
//! vote for that member's release. A vote *counts* (is valid) for a fixed time from the sending of the request, so
//! safety does not depend on network delays or process pauses. A voter never gives two opposite votes that could count
//! at the same time. So a member's fence and its release never both have a majority. `docs/protocol.md` has the proof.
//!
//! The voters agree by Paxos on the list of those that have a *seat* ([`Seating`]), because a mere count cannot tell a
//! replaced voter from one that is cut off. A node that declares voters but has no fence takes part only in that.
//!
//! - `electorate`: finds the voters among the members, and decides what a majority is.
//! - `seating`, `choice`, `agreement`: the seats, who should have them, and how the voters change them.
//! - `given`: the votes that this node has given to others.
//! - `poll`: the votes that this node has received.
//! - `releases`: asks for the release of members that are down. `inquiry` has the questions of the program.
//! - `stored`: the seats in a snapshot.

mod agreement;
mod choice;
mod declaration;
mod electorate;
mod given;
mod inquiry;
pub(crate) mod messages;
mod poll;
mod releases;
pub(crate) mod seating;
pub(crate) mod stored;

use crate::bounded::{MemberSlot, SetQueue};
use crate::config::{Params, SeenVoters, Standing};
use crate::context::{Context, Sender, Timer};
use crate::events::Notice;
use crate::members::table::MembershipChange;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId, Phase, Span};
use crate::wire::State;
use agreement::Agreement;
use electorate::{Electorate, SEATS_VERSION, is_older};
use given::{GivenVotes, Margin, Vote};
use inquiry::Inquiry;
use messages::seating::{OwnSeating, SeatingSection};
use messages::seating_vote::RawSeatingVote;
use messages::vote::RawVote;
use messages::vote_request::RawVoteRequest;
use poll::{Poll, ReceivedVote};
use seating::{SEATS_MAX, Seating};

/// The time between two requests to the same voter, in thousandths of a vote's lifetime. If two requests in a row are
/// lost, the third one still renews the vote before it expires.
const REQUEST_INTERVAL_PERMILLE: u64 = 300;
/// A vote names the voter's list of voters by a hash. This many recent hashes are accepted, since one change of the
/// list takes three steps.
const DIGESTS_KEPT: usize = 4;
/// The grace period in which a node learns of the members in a new list of voters, in probe intervals.
const NEWS_INTERVALS: u32 = 4;
/// The delay from a membership change to the recount of the voters, for each member in the table. So recounting takes a
/// bounded share of the time while thousands of members join.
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
    /// Whether this node's protocol version has the Paxos agreement on the list of voters.
    knows_seats: bool,
    seating: Seating,
    /// The hashes of the present [`Seating`] and of those before it, the newest first.
    digests: [u32; DIGESTS_KEPT],
    agreement: Agreement,
    /// Whether this process has held a fence. If so, it has seen the list of voters of a majority since its start.
    is_informed: bool,
    /// Whether members have changed since the voters were last counted.
    is_outdated: bool,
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
    /// The votes for the fence of this node.
    own_poll: Poll,
    /// The time until which the fence of this node is valid.
    pub valid_until: Instant,
    /// Whether the last [`Notice::Fence`] said that the fence is valid.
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
    pub(crate) fn new(params: &Params, now: Instant) -> Option<Box<Self>> {
        let (voters, ttl) = (params.voters.as_ref()?, params.fence.as_ref().map(|fence| fence.ttl));
        let (members, knows_seats) = (Self::members_with_votes(params), params.newest_protocol >= SEATS_VERSION);
        let margin = if knows_seats { Margin::Wide } else { Margin::Narrow };
        Some(Box::new(Self {
            ttl,
            knows_seats,
            seating: Seating::none(),
            digests: [Seating::none().digest(); DIGESTS_KEPT],
            agreement: Agreement::default(),
            is_informed: false,
            is_outdated: true,
            poll_at: Instant::ZERO,
            has_missed_a_vote: false,
            former_count: None,
            releases_from: Instant::ZERO,
            electorate: Electorate::new(voters, params.limits.members as usize),
            given_votes: GivenVotes::new(Self::room_for_given_votes(params), now, ttl.unwrap_or_default(), margin),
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
            + 3 * Poll::memory_bytes(members)
            + SetQueue::memory_bytes(members)
    }

    /// Starts the protocol when this node becomes a member: asks for the [`Seating`] now, and for votes from `at` on.
    pub(crate) fn begin(&mut self, cx: &mut Context, at: Instant) {
        (self.poll_at, self.is_outdated) = (at, true);
        self.agreement.begin(cx);
        if self.ttl.is_some() {
            cx.arm(Timer::Release, at);
        }
    }

    /// Handles a membership change: schedules a recount of the voters. If a member has gone down, also schedules the
    /// vote that it holds no fence any more.
    pub(crate) fn on_change(&mut self, cx: &mut Context, members: &Members, change: MembershipChange) {
        let now = cx.now();
        self.is_outdated = true;
        cx.arm_earlier(Timer::Fence, now + COUNT_DELAY * members.table.len());
        if let MembershipChange::Down(id) = change {
            self.former_count = None;
            if self.ttl.is_some() {
                self.await_release(members, id);
                cx.arm_earlier(Timer::Release, now);
            }
        }
    }

    /// Counts the voters again if members have changed. Declares the agreed list of voters invalid if too few of them
    /// are left to ever change it.
    fn refresh(&mut self, cx: &mut Context, members: &Members) {
        if !core::mem::take(&mut self.is_outdated) {
            return;
        }
        self.count(cx, members);
        let Seating { is_void, seats, .. } = &self.seating;
        if cx.phase() == Phase::Joined && !is_void && !self.electorate.can_agree(members, seats) {
            self.void_seats(cx, members);
        }
    }

    /// Declares the agreed list of voters invalid. Until the next agreement, a majority is computed from their number.
    fn void_seats(&mut self, cx: &mut Context, members: &Members) {
        let remaining = self.seating.seats.iter().copied().filter(|id| !self.electorate.is_gone(*id)).collect();
        self.adopt(cx, members, Seating::new(self.seating.epoch, true, remaining));
    }

    /// Declares the agreed list of voters invalid if so many proposed voters have left that no member can get a fence.
    /// A majority of the listed voters must hold that proposal, so that no member elsewhere still gets a fence by the
    /// list.
    fn give_up_lost_proposal(&mut self, cx: &mut Context, members: &Members) {
        let seats = &self.seating.seats;
        let is_known = || self.own_poll.until_among(seats, seating::majority_of(seats.len()), false) > cx.now();
        if !self.seating.is_void && self.electorate.is_proposal_lost(&self.seating) && is_known() {
            self.void_seats(cx, members);
        }
    }

    /// Records the proposed voters that the sender has seen leave. A proposal travels with this knowledge, since it may outlive
    /// all members that have seen the departures.
    fn learn_departures(&mut self, members: &Members, section: &SeatingSection<'_>) {
        let was_lost = self.electorate.is_proposal_lost(&self.seating);
        for id in section.left().filter(|id| self.seating.proposal.contains(id)) {
            let is_up = members.table.find(id).is_some_and(|slot| members.table.get(slot).state.is_up());
            if !is_up {
                self.electorate.note_left(id);
            }
        }
        self.note_if_proposal_lost(was_lost);
    }

    /// Drops the votes if the proposed list of voters has just lost its majority. From here on, a vote counts only if it
    /// shows that the voter knows that list.
    fn note_if_proposal_lost(&mut self, was_lost: bool) {
        if self.electorate.is_proposal_lost(&self.seating) && !was_lost {
            self.own_poll.clear();
        }
    }

    /// Counts the voters, and drops the votes of members that are no voters any more.
    fn count(&mut self, cx: &mut Context, members: &Members) {
        let (counted, summary) = (self.electorate.counted(), self.electorate.summary());
        let was_proposal_lost = self.electorate.is_proposal_lost(&self.seating);
        self.electorate.update(members, &self.seating);
        self.note_if_proposal_lost(was_proposal_lost);
        let (electorate, seating) = (&self.electorate, &self.seating);
        let counts = |id| members.table.find(id).is_some_and(|slot| electorate.counts(members, seating, slot));
        self.own_poll.retain(counts);
        self.release_poll.retain(counts);
        self.inquiry.poll.retain(counts);
        if self.seating.is_void && self.electorate.counted() < counted {
            self.delay_releases(cx);
        }
        if cx.phase() == Phase::Joined && self.electorate.summary() != summary {
            self.agreement.hurry(cx);
        }
    }

    /// Installs a newer [`Seating`]. If the voters differ, recounts them, and for a while declares no member to be
    /// without a fence.
    fn adopt(&mut self, cx: &mut Context, members: &Members, seating: Seating) {
        if seating == self.seating {
            return;
        }
        self.digests.rotate_right(1);
        self.digests[0] = seating.digest();
        let former = core::mem::replace(&mut self.seating, seating);
        if former.rank() != self.seating.rank() {
            let seen = self.electorate.seen();
            self.electorate.note_seats(members, &former, &self.seating);
            self.count(cx, members);
            let standings = [seen, self.electorate.seen()].map(|seen| seen.standing());
            if !former.is_void && !self.seating.is_void && standings == [Standing::Majority, Standing::Minority] {
                self.former_count = Some((seen, cx.now() + cx.params.probe_interval * NEWS_INTERVALS));
            }
            self.delay_releases(cx);
            // The new list of voters may be out of date already.
            self.is_outdated = true;
            self.agreement.note_new_seats(cx, self.ttl);
        }
    }

    /// Declares no member to be without a fence until all votes given so far have expired.
    fn delay_releases(&mut self, cx: &Context) {
        self.releases_from = cx.now() + Margin::Wide.binding_time(self.ttl.unwrap_or_default());
        self.inquiry.forget_releases();
    }

    /// Recounts the voters, reports a change of this node's fence, requests the next votes, and drives the agreement on
    /// the [`Seating`].
    pub(crate) fn on_fence_timer(&mut self, cx: &mut Context, members: &Members) {
        let (now, me) = (cx.now(), cx.me.id);
        self.refresh(cx, members);
        self.notify_if_changed(cx);
        self.former_count
            .take_if(|(_, until)| now >= *until || self.electorate.seen().standing() == Standing::Majority);
        if let Some((_, until)) = self.former_count {
            cx.arm_earlier(Timer::Fence, until);
        }
        if cx.phase() != Phase::Joined {
            return;
        }
        let polls = self.ttl.is_some() && now >= self.poll_at;
        if polls {
            self.give_up_lost_proposal(cx, members);
            self.poll_at = now + self.request_votes(cx, members, Purpose::OwnFence, me);
        }
        if polls || self.agreement.retry_at.is_some_and(|at| at <= now) {
            self.tend_seats(cx, members);
        }
        if let Some(at) = self.ttl.map(|_| self.poll_at).into_iter().chain(self.agreement.retry_at).min() {
            cx.arm_earlier(Timer::Fence, at);
        }
    }

    /// Requests votes again soon if some were ignored for naming an unknown list of voters, which may be known by now.
    fn repeat_missed_poll(&mut self, cx: &mut Context) {
        if core::mem::take(&mut self.has_missed_a_vote) {
            self.poll_at = self.poll_at.min(cx.now() + self.request_interval() / 8);
            cx.arm_earlier(Timer::Fence, self.poll_at);
        }
    }

    fn request_interval(&self) -> Span {
        self.ttl.unwrap_or_default().permille(REQUEST_INTERVAL_PERMILLE)
    }

    /// Asks the next batch of voters for a vote about `subject`. Returns the wait before the following batch.
    fn request_votes(&mut self, cx: &mut Context, members: &Members, purpose: Purpose, subject: NodeId) -> Span {
        let vote = if purpose == Purpose::OwnFence { Vote::Fence } else { Vote::Release };
        let (now, me, ttl) = (cx.now(), cx.me.id, self.ttl.unwrap_or_default());
        let may_vote = self.may_give(now, vote) && self.has_room_for(now, members, subject);
        let voters = self.electorate.up();
        let turn = match purpose {
            Purpose::OwnFence => self.own_poll.next_voters(voters.len()),
            Purpose::Release => self.release_poll.next_voters(voters.len()),
            Purpose::Inquiry => self.inquiry.poll.next_voters(voters.len()),
        };
        // The wait gets jitter, so that nodes that started together do not stay in step.
        let wait = self.request_interval() * turn.len().max(1) as u32 / voters.len().max(1) as u32;
        let has_older = voters[turn.clone()].iter().any(|slot| is_older(members.table.get(*slot)));
        let wait = if has_older && self.knows_seats { Margin::Narrow.safe_time(wait) } else { wait };
        let wait = wait.permille(1_000 - u64::from(cx.rng.below(100)));
        let mut votes_itself = false;
        for slot in &voters[turn] {
            if *slot == LOCAL_SLOT {
                votes_itself = may_vote && self.given_votes.give(now, subject, vote, ttl);
                continue;
            }
            // A voter that has just started may have no other way to learn the agreed list of voters.
            let voter = members.table.get(*slot);
            let may_lack_seats = !is_older(voter) && !self.own_poll.has_informed_vote(voter.id, now);
            if vote == Vote::Fence && !self.seating.is_void && may_lack_seats {
                cx.push(members.outgoing(*slot, OwnSeating { asks: false }.into()));
            }
            cx.push(members.outgoing(*slot, RawVoteRequest::new(subject, now).into()));
        }
        if votes_itself {
            let vote = ReceivedVote { voter: me, until: now + ttl, is_informed: self.is_informed };
            self.count_vote(cx, members, subject, vote);
        }
        wait
    }

    /// Whether this voter sends the whole list of voters with each vote. It does so while it knows a valid list, but
    /// may not yet name it by its hash in votes (see `is_informed`).
    const fn sends_seating_with_votes(&self) -> bool {
        !self.is_informed && !self.seating.is_void
    }

    /// Whether this kind of vote may be given now. Votes that release a dead member are withheld while a change of the
    /// voters is pending or imminent, because the change must wait until all such votes have expired.
    fn may_give(&self, now: Instant, vote: Vote) -> bool {
        let shrinks_soon = self.agreement.shrinks_at.is_some_and(|at| now < at + self.request_interval());
        vote == Vote::Fence || !(self.seating.has_proposal() || shrinks_soon)
    }

    /// Whether this voter has room for a vote about `subject`; see [`UNKNOWN_RELEASES_MAX`].
    fn has_room_for(&self, now: Instant, members: &Members, subject: NodeId) -> bool {
        members.table.find(subject).is_some() || self.given_votes.releases(now) < UNKNOWN_RELEASES_MAX
    }

    /// Whether a member died before the one at `newcomer` had joined, and may still hold a fence by a vote of this node.
    /// A newcomer never hears of such a member, so its first fence waits until that vote has expired.
    fn has_missed_a_holder(&self, now: Instant, members: &Members, newcomer: MemberSlot) -> bool {
        let joined_at = members.table.get(newcomer).settles_or_down_at;
        members.roster.down().iter().map(|slot| members.table.get(*slot)).any(|member| {
            member.state == State::Dead
                && member.settles_or_down_at < joined_at
                && self.given_votes.backs_fence(now, member.id)
        })
    }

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
        let asker_is_older = sender.slot.is_some_and(|slot| is_older(members.table.get(slot)));
        let misleads = if self.seating.is_void {
            // The requester may not know the voters across a partition, and mistake its side for a majority.
            self.knows_seats && self.electorate.is_outnumbered()
        } else {
            // A requester of an older protocol version would count the vote even if this voter is not in the agreed
            // list yet.
            asker_is_older && !self.seating.has(cx.me.id) && !self.seating.seats.is_full()
        };
        let may_vote = sender.slot.is_some() && cx.phase() == Phase::Joined && is_up == (vote == Vote::Fence);
        let newcomer = sender.slot.filter(|slot| !self.given_votes.knows(sender.id, members.table.get(*slot).boot));
        let waits = vote == Vote::Fence && newcomer.is_some_and(|slot| self.has_missed_a_holder(now, members, slot));
        let may_give = self.may_give(now, vote) && self.has_room_for(now, members, subject);
        if may_vote && !misleads && !waits && may_give && self.given_votes.give(now, subject, vote, ttl) {
            if let (Vote::Fence, Some(slot)) = (vote, newcomer) {
                self.given_votes.note_instance(subject, members.table.get(slot).boot);
            }
            cx.counters.votes_given += 1;
            let answer = if self.knows_seats && self.is_informed && !asker_is_older {
                RawSeatingVote::new(request.answer(ttl), self.digests[0]).into()
            } else {
                request.answer(ttl).into()
            };
            if let Err(reason) = cx.answer(sender, answer) {
                cx.counters.count_drop(reason);
            }
        } else {
            cx.counters.votes_refused += 1;
        }
    }

    /// Counts a received vote. Its lifetime began when this node sent the request. `digest` is the hash of the voter's
    /// [`Seating`], if the vote has one.
    pub(crate) fn on_vote(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        (vote, digest): (&RawVote, Option<u32>),
    ) {
        let (Some(ttl), Some(slot)) = (self.ttl, sender.slot) else { return };
        self.refresh(cx, members);
        if !self.electorate.up().contains(&slot) || vote.sent() > cx.now() {
            return;
        }
        if let Some(digest) = digest.filter(|digest| *digest != self.digests[0]) {
            cx.push(members.outgoing(slot, OwnSeating { asks: true }.into()));
            // The voter may know a list of voters among which this node has no majority.
            if !self.digests.contains(&digest) || self.electorate.is_proposal_lost(&self.seating) {
                self.has_missed_a_vote = true;
                return;
            }
        }
        let is_older = self.knows_seats && is_older(members.table.get(slot));
        let span = if is_older { Margin::Narrow.safe_time(vote.span()) } else { vote.span() };
        // A voter of an older protocol version takes no part in Paxos, so it cannot have forgotten a proposal.
        let is_informed = is_older || digest.is_some();
        let received = ReceivedVote { voter: sender.id, until: vote.sent() + span.min(ttl), is_informed };
        self.count_vote(cx, members, vote.subject(), received);
    }

    /// Counts a vote. If this makes a majority, extends the fence of this node, or reports that the member `subject`
    /// holds no fence any more.
    fn count_vote(&mut self, cx: &mut Context, members: &Members, subject: NodeId, vote: ReceivedVote) {
        let now = cx.now();
        if subject == cx.me.id {
            let is_first = !self.own_poll.has_vote(vote.voter, now) && vote.until > now;
            if is_first && cx.phase() == Phase::Joined && self.electorate.up().len() <= SEATS_MAX {
                self.agreement.hurry(cx);
            }
            self.own_poll.count_vote(vote);
            self.valid_until = self.valid_until.max(self.electorate.majority_until(&self.seating, &self.own_poll));
            self.is_informed |= self.is_valid(cx);
            self.notify_if_changed(cx);
        } else {
            self.count_release(cx, members, subject, vote);
        }
    }

    /// Whether the fence of this node is valid now.
    fn is_valid(&self, cx: &Context) -> bool {
        cx.phase() == Phase::Joined && cx.now() < self.valid_until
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
