//! Connects the state machines of the [seats](super::seats) with the members, the timer and the outbox.
//!
//! [`Candidates`] judges the members for them: who should have a seat, and who should lead the ballot for that.

use arrayvec::ArrayVec;

use super::Fences;
use super::electorate::Electorate;
use super::messages::seating::{ASKS, BINDING, LEADS, OwnSeating, RESIGNS, SeatingSection};
use super::poll::Poll;
use super::seats::agreement::{Received, Restraints, can_change};
use super::seats::pacing::{Fitness, Intervals, Names, choose};
use super::seats::seating::{SEATS_MAX, Seat, Seating, Seats, majority_of};
use crate::bounded::MemberSlot;
use crate::config::Standing;
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, NodeId, Phase, Refusal};
use crate::wire::State;

/// The maximum number of voters to which the leader sends the messages of a ballot. The rest learn the result later.
const TOLD_MAX: usize = 2 * SEATS_MAX;
/// The search for new holders of seats looks at this many members. It skips only holders of seats and expired votes, and
/// each round of requests drops those votes.
const SEARCHED_MAX: usize = 4 * SEATS_MAX;

impl Fences {
    /// Schedules [`Fences::tend_seats`] at once.
    pub(super) fn hurry(&mut self, cx: &mut Context) {
        self.pacing.hurry(cx.now());
        cx.arm_earlier(Timer::Fence, cx.now());
    }

    /// Leads a Paxos ballot if the list of voters should change and it is this node's turn. Otherwise asks for the seats and
    /// the voter ids that it may lack.
    pub(super) fn tend_seats(&mut self, cx: &mut Context, members: &Members) {
        let is_unsettled = self.lead_if_needed(cx, members);
        let leads = self.agreement.is_leading();
        if leads {
            self.tell_voters(cx, members, true);
        }
        let has_sent = leads || self.ask_for_seats(cx, members, is_unsettled);
        self.pacing.schedule(cx.now(), self.intervals(cx), has_sent);
        self.pacing.retry_by(cx.now(), self.resignations_from);
        self.advance_ballot(cx, members);
    }

    /// Returns whether the list of voters should change, and begins a ballot for that if it is this node's turn.
    fn lead_if_needed(&mut self, cx: &mut Context, members: &Members) -> bool {
        let (now, intervals) = (cx.now(), self.intervals(cx));
        let [shortest, longest] = [true, false].map(|may_shrink| self.candidates(now, members).wanted(may_shrink));
        self.pacing.note_can_shrink(now, intervals, shortest != longest);
        let wanted = if self.pacing.may_shrink(now) { shortest } else { longest };
        let is_unsettled = wanted.is_some() || self.seating().has_proposal();
        let is_overdue = self.pacing.note_unsettled(now, intervals, is_unsettled);
        let candidates = self.candidates(now, members);
        if !is_unsettled || !candidates.can_lead(self.restraints(now).heeds_resignations) {
            self.agreement.end_ballot();
            return is_unsettled;
        }
        let has_turn = is_overdue && candidates.is_urgent(wanted.as_ref()) || candidates.is_preferred_leader(cx.me.id);
        if has_turn && !self.agreement.is_leading() && self.pacing.begin_ballot(now, intervals) {
            let replaced = self.agreement.lead(cx.rng.next_u32());
            self.note_seating(cx, members, replaced);
        }
        true
    }

    /// Asks the voters whose ids are unknown, and one member if the own seating may be stale. Returns whether to ask again.
    fn ask_for_seats(&mut self, cx: &mut Context, members: &Members, is_unsettled: bool) -> bool {
        let mut has_asked = false;
        for slot in self.candidates(cx.now(), members).strangers() {
            has_asked = true;
            cx.push(members.table.outgoing(slot, OwnSeating { asks: true }.into()));
        }
        if !self.seating().has_seats() && self.pacing.begin_question(cx.now(), self.intervals(cx)) {
            // The seats may be known only to members that do not vote.
            let mut any = [MemberSlot::NONE];
            if members.roster.sample_all(&mut cx.rng, &mut any, |slot| members.is_reachable(slot)) == 1 {
                cx.push(members.table.outgoing(any[0], OwnSeating { asks: true }.into()));
            }
            return true;
        }
        // With fences, the next vote shows whether the seating has changed. That is too late while voters leave in turn.
        let is_minority = self.electorate.seen().standing() == Standing::Minority;
        let may_be_stale = is_unsettled || self.ttl.is_none() && (is_minority || !self.seating().has_seats());
        if may_be_stale && !has_asked {
            let nth = cx.rng.below(self.electorate.peers().count().max(1) as u32);
            if let Some(slot) = self.electorate.peers().nth(nth as usize) {
                cx.push(members.table.outgoing(slot, OwnSeating { asks: true }.into()));
            }
        }
        has_asked || may_be_stale
    }

    /// Passes another member's seating to the agreement, and carries out the reaction.
    pub(crate) fn on_seating(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        section: &SeatingSection<'_>,
    ) {
        let Some(slot) = sender.slot else { return };
        if cx.phase() != Phase::Joined {
            return;
        }
        self.refresh(cx, members);
        let (from, seating) = (Seat { member: sender.id, voter: section.voter() }, &section.seating());
        let received = Received { from, is_binding: section.has(BINDING), resigns: section.has(RESIGNS), seating };
        let reaction = self.agreement.on_seating(received);
        let is_leader = section.has(LEADS) && seating.rank() == self.seating().rank();
        if is_leader && reaction.replaced.is_some() {
            self.pacing.note_other_leader();
        }
        self.note_seating(cx, members, reaction.replaced);
        self.introduce(cx, members, slot, from.voter, self.seating().is_foreign_to(seating));
        if section.has(ASKS) {
            if let Err(reason) = cx.answer(sender, OwnSeating { asks: false }.into()) {
                cx.counters.count_drop(reason);
            }
            if is_leader && !self.agreement.is_binding(self.restraints(cx.now())) {
                self.waiting_leader = Some(sender.id);
                self.continue_ballots(cx, members);
            }
        }
        if !self.electorate.is_foreign(slot) {
            self.repeat_missed_poll(cx);
        }
        if reaction.has_agreed {
            self.advance_ballot(cx, members);
        }
    }

    /// Gives the answers that have waited for the disk or for the end of votes: to another leader, and to this node's own
    /// ballot. If they must wait for votes still, sets the timer.
    pub(super) fn continue_ballots(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        if self.agreement.is_binding(self.restraints(now))
            && let Some(slot) = self.waiting_leader.take().and_then(|id| members.table.find(id))
        {
            cx.push(members.table.outgoing(slot, OwnSeating { asks: false }.into()));
        }
        self.advance_ballot(cx, members);
        let has_open_ballot = self.waiting_leader.is_some() || self.agreement.is_leading();
        if has_open_ballot && now < self.bound_until() {
            cx.arm_earlier(Timer::Fence, self.bound_until());
        }
    }

    /// Takes the next steps of this node's ballot, as far as a quorum has agreed.
    fn advance_ballot(&mut self, cx: &mut Context, members: &Members) {
        if !self.agreement.is_leading() || self.electorate.is_reading() {
            return;
        }
        let now = cx.now();
        let wanted = self.candidates(now, members).wanted(self.pacing.may_shrink(now));
        while let Some(progress) = self.agreement.advance(self.restraints(now), wanted.as_ref()) {
            self.note_seating(cx, members, progress.replaced);
            self.tell_voters(cx, members, progress.asks);
        }
    }

    /// Tells the voters that this one ends for good, if it has no data folder. The node is about to leave.
    pub(crate) fn resign(&mut self, cx: &mut Context, members: &Members) {
        self.agreement.end_ballot();
        let me = self.voter.seat();
        let is_listed = self.seating().has(me) || self.seating().proposal.contains(&me);
        if cx.phase() == Phase::Joined && is_listed && self.voter.resign() {
            self.tell_voters(cx, members, false);
        }
    }

    /// Gives the seats to the voters that are up, without the majority of the present ones. Returns their number.
    pub(crate) fn force_voters_gone(&mut self, cx: &mut Context, members: &Members) -> Result<u32, Refusal> {
        self.recount(cx, members);
        let (seating, candidates) = (self.seating(), self.candidates(cx.now(), members));
        let is_stuck = match seating.has_seats() {
            true => self.electorate.seen().standing() == Standing::Minority,
            // A node that has just started may not have heard of the seats yet.
            false => candidates.may_choose && (seating.has_proposal() || candidates.wanted(false).is_none()),
        };
        if !is_stuck {
            return Err(Refusal::SeatsNotLost);
        }
        let seats = candidates.survivors();
        if seats.is_empty() {
            return Err(Refusal::NoVoterIsUp);
        }
        let replaced = self.agreement.force(seats);
        self.note_seating(cx, members, replaced);
        self.tell_voters(cx, members, false);
        Ok(self.seated().len() as u32)
    }

    /// Sends this node's list of voters and its Paxos state to the voters, first to those in the list.
    fn tell_voters(&self, cx: &mut Context, members: &Members, asks: bool) {
        for slot in self.candidates(cx.now(), members).told() {
            cx.push(members.table.outgoing(slot, OwnSeating { asks }.into()));
        }
    }

    pub(super) fn intervals(&self, cx: &Context) -> Intervals {
        Intervals { probe: cx.params.probe_interval, gossip: cx.params.gossip_interval, ttl: self.ttl }
    }

    /// Returns the time until which a vote of this voter that some member holds no fence may count.
    fn bound_until(&self) -> Instant {
        self.given_votes.releases_bind_until(self.voter.has_predecessor())
    }

    pub(super) fn restraints(&self, now: Instant) -> Restraints {
        Restraints {
            me: self.voter.seat(),
            is_stored: self.voter.is_stored(),
            is_bound_by_a_release: now < self.bound_until(),
            heeds_resignations: now >= self.resignations_from,
        }
    }

    fn candidates<'a>(&'a self, now: Instant, members: &'a Members) -> Candidates<'a> {
        let seating = self.seating();
        let has_heard_others = match seating.has_seats() {
            true => self.ttl.is_none() || now < self.valid_until || seating.resigned != 0,
            false => !self.pacing.is_new(now),
        };
        Candidates {
            now,
            members,
            electorate: &self.electorate,
            seating,
            votes: self.ttl.is_some().then_some(&self.own_poll),
            may_retire: self.pacing.may_retire(now),
            may_choose: has_heard_others && self.given_votes.may_vote(now),
        }
    }
}

/// A read-only view of all that this node knows about the voters at one moment.
#[derive(Clone, Copy)]
pub(super) struct Candidates<'a> {
    pub now: Instant,
    pub members: &'a Members,
    pub electorate: &'a Electorate,
    pub seating: &'a Seating,
    /// The votes for the fence of this node. `None` if it has no fence.
    pub votes: Option<&'a Poll>,
    /// Whether members without the tag of the voters may lose their seats.
    pub may_retire: bool,
    /// Whether this node has had the time to hear the other members. Until then, it would take them for silent, or overlook
    /// seats that they know.
    pub may_choose: bool,
}

impl<'a> Candidates<'a> {
    /// Returns the list of voters that this node would choose, or `None` if it would change nothing.
    pub fn wanted(self, may_shrink: bool) -> Option<Seats> {
        let Self { electorate, seating, .. } = self;
        if !seating.has_seats() {
            return self.first_seats();
        }
        let voting = self.votes.map_or(electorate.up(), Poll::voters);
        let up = electorate.up().combined(voting, |up, voting| up & voting).take(SEARCHED_MAX);
        let others = up.filter_map(|slot| self.candidate_at(slot)).map(|seat| seat.member);
        let names = match self.may_choose {
            true => choose(electorate.declared().count, may_shrink, electorate.seated(), others, |id| self.fitness(id)),
            false => electorate.seated().iter().copied().collect::<Names>(),
        };
        // A successor of the same name takes the seat before it votes, so that the next voter can restart soon.
        let seats: Seats = names.into_iter().filter_map(|id| self.candidate(id).or(seating.seat_of(id))).collect();
        (seats != seating.seats).then_some(seats)
    }

    /// Returns the first seats, once all declared voters take part. They are most of the founders, so two such lists have a
    /// voter in common, which agrees to only one.
    fn first_seats(self) -> Option<Seats> {
        let founders = self.may_choose.then(|| self.electorate.founders())?;
        let seats: Seats = founders.iter().filter_map(|id| self.candidate(*id)).collect();
        let needed = self.electorate.declared().count.min(SEATS_MAX).max(majority_of(founders.len()));
        (seats.len() >= needed).then_some(seats)
    }

    /// Returns the voters that are up and have sent their ids, whichever seats they know.
    pub fn survivors(self) -> Seats {
        let Self { members, electorate, .. } = self;
        let up = electorate.up().iter().take(SEARCHED_MAX).filter(|slot| electorate.has_tag(members, *slot));
        let mut seats: Seats = up.filter_map(|slot| electorate.voter_at(members, slot)).take(SEATS_MAX).collect();
        seats.sort_unstable();
        seats
    }

    fn candidate(self, id: NodeId) -> Option<Seat> {
        self.candidate_at(self.members.table.find(id)?)
    }

    /// Returns the present process of a member, if it could get a seat.
    fn candidate_at(self, slot: MemberSlot) -> Option<Seat> {
        let Self { members, electorate, .. } = self;
        let voter = electorate.voter_at(members, slot)?;
        let is_eligible = electorate.has_tag(members, slot) || self.seating.has(voter);
        (is_eligible && electorate.up().contains(slot) && !electorate.is_foreign(slot)).then_some(voter)
    }

    fn fitness(self, id: NodeId) -> Fitness {
        let Self { members, electorate, .. } = self;
        let Some(slot) = members.table.find(id) else {
            return if electorate.is_gone(id) { Fitness::Left } else { Fitness::Down };
        };
        let is_voter = electorate.has_tag(members, slot);
        let is_impostor = electorate.voter_at(members, slot).is_some() && self.candidate_at(slot).is_none();
        match members.shown_state(slot) {
            State::Left => Fitness::Left,
            State::Dead => Fitness::Down,
            State::Alive | State::Suspect if is_impostor => Fitness::Down,
            State::Alive | State::Suspect if !is_voter && !self.may_retire => Fitness::Votes,
            State::Alive | State::Suspect if !self.votes_for_this_node(slot) => Fitness::Silent,
            State::Alive | State::Suspect if is_voter => Fitness::Votes,
            State::Alive | State::Suspect => Fitness::Retiring,
        }
    }

    fn votes_for_this_node(self, slot: MemberSlot) -> bool {
        self.votes.is_none_or(|votes| votes.has_vote(slot, self.now))
    }

    /// Returns the members whose answers decide a ballot, as far as they are up.
    fn deciders(self) -> ArrayVec<MemberSlot, SEATS_MAX> {
        let Self { members, electorate, seating, .. } = self;
        if !seating.has_seats() && !seating.has_proposal() {
            return electorate.founders().into_iter().filter_map(|id| members.table.find(id)).collect();
        }
        let seats = if seating.has_seats() { &seating.seats } else { &seating.proposal };
        seats.iter().filter_map(|seat| electorate.holder(members, *seat)).collect()
    }

    /// Whether this node is one of the deciders, and enough of them are up.
    pub fn can_lead(self, heeds_resignations: bool) -> bool {
        let is_up = |seat| self.electorate.holder(self.members, seat).is_some();
        let has_quorum = match self.seating.has_seats() {
            true => can_change(self.seating, heeds_resignations, is_up),
            false => self.seating.proposal.iter().copied().all(is_up),
        };
        has_quorum && self.deciders().contains(&LOCAL_SLOT)
    }

    /// Whether no decider that takes part has a lower id than `me`. If all led, voters with different views of the cluster
    /// would undo each other's changes.
    pub fn is_preferred_leader(self, me: NodeId) -> bool {
        let is_lower = |slot| self.candidate_at(slot).is_some_and(|voter| voter.member < me);
        !self.deciders().into_iter().any(|slot| is_lower(slot) && self.votes_for_this_node(slot))
    }

    /// Whether a change justifies a ballot by another voter than the preferred leader. Each change of the voters delays
    /// the votes that dead members hold no fence. Ballots that only undo each other would block those votes for ever.
    pub fn is_urgent(self, wanted: Option<&Seats>) -> bool {
        let is_lost = |seat: &Seat| {
            wanted.is_some_and(|wanted| !wanted.contains(seat)) && self.electorate.holder(self.members, *seat).is_none()
        };
        let seating = self.seating;
        self.votes.is_none() || !seating.has_seats() || seating.has_proposal() || seating.seats.iter().any(is_lost)
    }

    /// Returns the other voters that are told of a ballot: first the deciders, and then others.
    pub fn told(self) -> impl Iterator<Item = MemberSlot> + use<'a> {
        let deciders = self.deciders();
        let first = deciders.clone().into_iter().filter(|slot| *slot != LOCAL_SLOT);
        first.chain(self.electorate.peers().filter(move |slot| !deciders.contains(slot))).take(TOLD_MAX)
    }

    /// Returns those of them whose ids this node lacks, or whose seats were foreign when they last answered.
    pub fn strangers(self) -> impl Iterator<Item = MemberSlot> + use<'a> {
        let Self { members, electorate, .. } = self;
        let is_stranger =
            move |slot: &MemberSlot| electorate.voter_at(members, *slot).is_none() || electorate.is_foreign(*slot);
        self.told().filter(is_stranger).take(SEATS_MAX)
    }
}
