//! Connects the state machines of the [seats](super::seats) with the members, the timer and the outbox.

use super::Fences;
use super::candidates::{Candidates, TOLD_MAX};
use super::messages::seating::{OwnSeating, SeatingSection};
use super::seats::agreement::{Received, Voting};
use super::seats::pacing::Intervals;
use super::seats::seating::SEATS_MAX;
use crate::config::Standing;
use crate::context::{Context, Sender, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{Instant, Phase};

impl Fences {
    /// Schedules [`Fences::tend_seats`] at once.
    pub(super) fn hurry(&mut self, cx: &mut Context) {
        self.pacing.hurry(cx.now());
        cx.arm_earlier(Timer::Fence, cx.now());
    }

    /// Starts a Paxos ballot if the list of voters should change and this node may lead. Otherwise requests the list
    /// from a voter if the local copy may be stale.
    pub(super) fn tend_seats(&mut self, cx: &mut Context, members: &Members) {
        let (now, intervals) = (cx.now(), self.intervals(cx));
        self.agreement.end_lost_ballot(now);
        let is_unsettled = self.lead_if_needed(cx, members);

        // With fences, each vote shows whether the list of voters has changed.
        let is_minority = self.electorate.seen().standing() == Standing::Minority;
        let is_new_here = self.pacing.has_questions_left() && self.seating().is_void;
        let may_have_seats = !self.seating().is_void || self.electorate.declared().count <= SEATS_MAX;
        let asks = may_have_seats && (is_new_here || self.ttl.is_none() && (is_unsettled || is_minority));
        let leads = self.agreement.is_leading();
        if leads {
            self.tell_voters(cx, members, true);
        } else if asks {
            self.pacing.note_question();
            self.ask_a_voter(cx, members);
        }
        self.pacing.schedule(now, intervals, leads || asks);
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
        if !is_unsettled || self.agreement.is_leading() {
            return is_unsettled;
        }
        let candidates = self.candidates(now, members);
        let is_able = self.ttl.is_none() || self.is_valid(cx) && self.given_votes.may_vote(now);
        let has_turn = is_overdue && candidates.is_urgent(wanted.as_ref()) || candidates.is_preferred_leader(cx.me.id);
        if is_able
            && has_turn
            && candidates.is_decider(LOCAL_SLOT)
            && let Some(until) = self.pacing.begin_ballot(now, intervals)
        {
            let replaced = self.agreement.lead(cx.rng.next_u32(), until);
            self.note_seating(cx, members, replaced);
        }
        true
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
        let received = Received {
            from: sender.id,
            is_voter: self.electorate.counts_by_number(members, slot),
            is_binding: section.is_binding(),
            asks: section.asks(),
            seating: &section.seating(),
        };
        let reaction = self.agreement.on_seating(cx.now(), received);
        self.note_seating(cx, members, reaction.replaced);
        self.learn_departures(members, section);
        if reaction.answers
            && let Err(reason) = cx.answer(sender, OwnSeating { asks: false }.into())
        {
            cx.counters.count_drop(reason);
        }
        self.repeat_missed_poll(cx);
        if reaction.has_agreed {
            self.advance_ballot(cx, members);
        }
    }

    /// Takes the next steps of this node's ballot, as far as a majority has agreed.
    fn advance_ballot(&mut self, cx: &mut Context, members: &Members) {
        if !self.agreement.is_leading() || self.electorate.is_reading() {
            return;
        }
        let (now, counted) = (cx.now(), self.electorate.counted());
        let wanted = self.candidates(now, members).wanted(self.pacing.may_shrink(now));
        while let Some(progress) = self.agreement.advance(cx.me.id, self.voting(now), counted, wanted.as_ref()) {
            self.note_seating(cx, members, progress.replaced);
            self.tell_voters(cx, members, progress.asks);
        }
    }

    /// Sends this node's list of voters and its Paxos state to the voters, first to those in the list.
    fn tell_voters(&self, cx: &mut Context, members: &Members, asks: bool) {
        let candidates = self.candidates(cx.now(), members);
        let deciders = candidates.other_deciders();
        let others = self.electorate.peers().filter(|slot| !deciders.contains(slot));
        for slot in deciders.iter().copied().chain(others).take(TOLD_MAX) {
            cx.push(members.table.outgoing(slot, OwnSeating { asks }.into()));
        }
    }

    fn ask_a_voter(&self, cx: &mut Context, members: &Members) {
        let nth = cx.rng.below(self.electorate.peers().count().max(1) as u32);
        if let Some(slot) = self.electorate.peers().nth(nth as usize) {
            cx.push(members.table.outgoing(slot, OwnSeating { asks: true }.into()));
        }
    }

    pub(super) fn intervals(&self, cx: &Context) -> Intervals {
        Intervals { probe: cx.params.probe_interval, gossip: cx.params.gossip_interval, ttl: self.ttl }
    }

    pub(super) fn voting(&self, now: Instant) -> Option<Voting> {
        self.ttl.is_some().then(|| Voting {
            may_vote: self.given_votes.may_vote(now),
            is_bound_by_a_release: self.given_votes.is_bound_by_a_release(now),
        })
    }

    fn candidates<'a>(&'a self, now: Instant, members: &'a Members) -> Candidates<'a> {
        let (votes, may_retire) = (self.ttl.is_some().then_some(&self.own_poll), self.pacing.may_retire(now));
        Candidates { now, members, electorate: &self.electorate, seating: self.seating(), votes, may_retire }
    }
}
