//! Counts the voters again when the members or the seats have changed, and gives up seats that can never change.

use super::Fences;
use super::given::binding_time;
use super::messages::seating::SeatingSection;
use super::seats::majority::majority_until;
use super::seats::seating::Seating;
use crate::bounded::MemberSlot;
use crate::config::Standing;
use crate::context::Context;
use crate::members::{LOCAL_SLOT, Members};
use crate::types::Phase;

/// The grace period in which a node learns of the members in a new list of voters, in probe intervals.
const NEWS_INTERVALS: u32 = 4;

impl Fences {
    /// Notes that a slot or its member may have changed, and drops its votes if they cannot count any more.
    pub(super) fn note_member(&mut self, members: &Members, slot: MemberSlot) {
        let is_same = self.electorate.note_member(members, slot);
        if !is_same || !self.electorate.may_count(self.seating(), slot) {
            [&mut self.own_poll, &mut self.release_poll, &mut self.inquiry.poll]
                .into_iter()
                .for_each(|poll| poll.remove(slot));
        }
    }

    /// Compares the next members with a new tag of the voters.
    pub(super) fn read_tags(&mut self, cx: &mut Context, members: &Members) {
        self.electorate.take_unread(members).for_each(|slot| self.note_member(members, slot));
        if self.electorate.is_reading() {
            members.sweeps.wake(cx);
        }
    }

    /// Takes the next step of the work that is too long for one call.
    pub(crate) fn take_step(&mut self, cx: &mut Context, members: &Members) {
        self.prune_lost_holders(cx, members);
        if !self.electorate.is_reading() {
            return;
        }
        self.read_tags(cx, members);
        if !self.electorate.is_reading() {
            self.recount(cx, members);
            // Votes, timers and ballots have waited for the count.
            self.extend_fence(cx, members);
            if cx.phase() == Phase::Joined {
                self.hurry(cx);
            }
        }
    }

    /// Counts the voters again if members have changed. Declares the agreed list of voters invalid if too few of them
    /// are left to ever change it. Does nothing while a new tag is being read.
    pub(super) fn refresh(&mut self, cx: &mut Context, members: &Members) {
        if self.electorate.is_reading() || !core::mem::take(&mut self.is_outdated) {
            return;
        }
        self.count(cx, members);
        let Seating { is_void, seats, .. } = self.seating();
        if cx.phase() == Phase::Joined && !is_void && !self.electorate.can_agree(members, seats) {
            self.void_seats(cx, members);
        }
    }

    fn void_seats(&mut self, cx: &mut Context, members: &Members) {
        let replaced = self.agreement.void(|id| self.electorate.is_gone(members, id));
        self.note_seating(cx, members, replaced);
    }

    /// Declares the agreed list of voters invalid if so many proposed voters have left that no member can get a fence.
    /// A majority of the listed voters must hold that proposal, so that no member elsewhere still gets a fence by the
    /// list.
    pub(super) fn give_up_lost_proposal(&mut self, cx: &mut Context, members: &Members) {
        let votes = || self.own_poll.votes_of_seats(&members.table, self.seating());
        let is_known = || majority_until(&self.seating().seats, &votes(), false) > cx.now();
        if !self.seating().is_void && self.electorate.is_proposal_lost(self.seating()) && is_known() {
            self.void_seats(cx, members);
        }
    }

    /// Records the proposed voters that the sender has seen leave. A proposal travels with this knowledge, since it may outlive
    /// all members that have seen the departures.
    pub(super) fn learn_departures(&mut self, members: &Members, section: &SeatingSection<'_>) {
        let was_lost = self.electorate.is_proposal_lost(self.seating());
        for id in section.left().filter(|id| self.agreement.seating().proposal.contains(id)) {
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
        if self.electorate.is_proposal_lost(self.seating()) && !was_lost {
            self.own_poll.clear();
        }
    }

    /// Counts the voters, and drops the votes of members that are no voters any more. Does nothing while a new tag is being read.
    fn count(&mut self, cx: &mut Context, members: &Members) {
        if self.electorate.is_reading() {
            return;
        }
        // No change of this node is reported.
        self.note_member(members, LOCAL_SLOT);
        let (counted, summary) = (self.electorate.counted(), self.electorate.summary());
        let was_proposal_lost = self.electorate.is_proposal_lost(self.seating());
        self.electorate.update(members, self.agreement.seating());
        self.note_if_proposal_lost(was_proposal_lost);
        let (electorate, seating) = (&self.electorate, self.agreement.seating());
        // Only members that have or had a seat are doubtful: `note_member` has dropped the other votes.
        for poll in [&mut self.own_poll, &mut self.release_poll, &mut self.inquiry.poll] {
            let mut kept = 0;
            while let Some(slot) = electorate.nth_doubtful(poll, kept) {
                if electorate.counts(members, seating, slot) { kept += 1 } else { poll.remove(slot) }
            }
        }
        if self.seating().is_void && self.electorate.counted() < counted {
            self.delay_releases(cx);
        }
        if cx.phase() == Phase::Joined && self.electorate.summary() != summary {
            self.hurry(cx);
        }
    }

    /// Draws the consequences if the agreement has replaced its [`Seating`]. If the voters differ, recounts them, and for
    /// a while declares no member to be without a fence.
    pub(super) fn note_seating(&mut self, cx: &mut Context, members: &Members, replaced: Option<Seating>) {
        let Some(former) = replaced else { return };
        self.digests.rotate_right(1);
        self.digests[0] = self.seating().digest();
        if former.rank() != self.seating().rank() {
            let seen = self.electorate.seen();
            self.electorate.note_seats(members, &former, self.agreement.seating());
            self.count(cx, members);
            let standings = [seen, self.electorate.seen()].map(|seen| seen.standing());
            if !former.is_void && !self.seating().is_void && standings == [Standing::Majority, Standing::Minority] {
                self.former_count = Some((seen, cx.now() + cx.params.probe_interval * NEWS_INTERVALS));
            }
            self.delay_releases(cx);
            // The new list of voters may be out of date already.
            self.is_outdated = true;
            self.pacing.note_new_seats(cx.now(), self.intervals(cx));
            self.hurry(cx);
        }
    }

    /// Declares no member to be without a fence until all votes given so far have expired.
    fn delay_releases(&mut self, cx: &Context) {
        self.releases_from = cx.now() + binding_time(self.ttl.unwrap_or_default());
        self.inquiry.forget_releases();
    }
}
