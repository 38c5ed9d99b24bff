//! Counts the voters again when the members, the seats or the declared voters of a running node have changed.

use super::Fences;
use super::electorate::Declared;
use super::seats::seating::{Seating, VoterId};
use super::voting::binding_time;
use crate::bounded::MemberSlot;
use crate::config::{SeenVoters, Standing, Voters, VotersError};
use crate::context::{Context, Timer};
use crate::members::{LOCAL_SLOT, Members};
use crate::types::{NodeId, Phase};

/// The grace period in which a node learns of the members in a new list of voters, in probe intervals.
const NEWS_INTERVALS: u32 = 4;

impl Fences {
    /// Notes that a slot or its member may have changed, and drops the votes of a member that had the slot before.
    pub(super) fn note_member(&mut self, members: &Members, slot: MemberSlot) {
        if !self.electorate.note_member(members, slot) && self.ttl.is_some() {
            self.own_poll.remove(slot);
            self.release_poll.remove(slot);
            self.inquiry.poll.remove(slot);
        }
    }

    /// Notes the voter id that a member has sent, and whether its seats are foreign.
    pub(super) fn introduce(
        &mut self,
        cx: &mut Context,
        members: &Members,
        slot: MemberSlot,
        voter: VoterId,
        is_foreign: bool,
    ) {
        if self.electorate.introduce(members, slot, voter, is_foreign) && self.electorate.up().contains(slot) {
            self.has_new_voters = true;
            self.schedule_count(cx, members);
        }
    }

    /// Lets the voters be counted again after a short delay.
    pub(super) fn schedule_count(&mut self, cx: &mut Context, members: &Members) {
        self.is_outdated = true;
        cx.arm_earlier(Timer::Fence, cx.now() + super::COUNT_DELAY * members.table.len());
    }

    /// Compares the next members with a new tag of the voters.
    fn read_tags(&mut self, cx: &mut Context, members: &Members) {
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
            // Timers and ballots have waited for the count.
            if cx.phase() == Phase::Joined {
                self.hurry(cx);
            }
        }
    }

    /// Counts the voters again if members have changed. Does nothing while a new tag is being read.
    pub(super) fn refresh(&mut self, cx: &mut Context, members: &Members) {
        if self.electorate.is_reading() || !core::mem::take(&mut self.is_outdated) {
            return;
        }
        // No change of this node is reported.
        self.note_member(members, LOCAL_SLOT);
        self.electorate.introduce(members, LOCAL_SLOT, self.voter.seat().voter, false);
        let summary = self.electorate.summary();
        self.electorate.update(members, self.agreement.seating());
        let has_new_voters = core::mem::take(&mut self.has_new_voters);
        if cx.phase() == Phase::Joined && (has_new_voters || self.electorate.summary() != summary) {
            self.hurry(cx);
        }
    }

    /// Recounts the voters without the usual delay.
    pub(crate) fn recount(&mut self, cx: &mut Context, members: &Members) {
        self.is_outdated = true;
        self.refresh(cx, members);
    }

    /// Draws the consequences if the agreement has replaced its [`Seating`].
    pub(super) fn note_seating(&mut self, cx: &mut Context, members: &Members, replaced: Option<Seating>) {
        let Some(former) = replaced else { return };
        let seating = self.agreement.seating();
        let votes_end_at = cx.now() + binding_time(self.ttl.unwrap_or_default());
        self.voter.note_change();
        self.digests.rotate_right(1);
        self.digests[0] = seating.digest();
        let mut listed = seating.seats.iter().chain(&seating.proposal);
        if listed.any(|seat| seating.has_resigned(*seat) && !former.has_resigned(*seat)) {
            self.resignations_from = votes_end_at;
            self.pacing.hurry(cx.now());
            cx.arm_earlier(Timer::Fence, cx.now());
        }
        if former.rank() == seating.rank() {
            // Proposed voters are asked for votes, whatever their tags.
            self.is_outdated |= former.proposal != seating.proposal;
            return;
        }
        if former.lineage != seating.lineage {
            self.electorate.forget_foreign();
        }
        let seen = self.electorate.seen();
        self.electorate.note_seats(seating);
        self.recount(cx, members);
        let standings = [seen, self.electorate.seen()].map(|seen| seen.standing());
        let is_lost = former.has_seats() && standings == [Standing::Majority, Standing::Minority];
        self.former_count = is_lost.then(|| (seen, cx.now() + cx.params.probe_interval * NEWS_INTERVALS));
        // A member may hold a fence by the former seats.
        self.releases_from = votes_end_at;
        self.inquiry.forget_releases();
        self.pacing.note_new_seats(cx.now(), self.intervals(cx));
        self.hurry(cx);
        if self.ttl.is_some() {
            self.extend_fence(cx, members);
        }
    }

    /// Returns the agreed list of voters, as this node knows it.
    pub(crate) const fn seating(&self) -> &Seating {
        self.agreement.seating()
    }

    /// Returns the members that have seats.
    pub(crate) fn seated(&self) -> &[NodeId] {
        self.electorate.seated()
    }

    /// Returns this node as a voter.
    #[cfg(feature = "sim-hooks")]
    pub(crate) const fn own_seat(&self) -> super::seats::seating::Seat {
        self.voter.seat()
    }

    /// Changes the declared number or tag of the voters.
    pub(crate) fn declare(&mut self, cx: &mut Context, members: &Members, voters: &Voters) -> Result<(), VotersError> {
        let (declared, max) = (Declared::from(voters), cx.params.limits.members);
        if voters.count() > max {
            return Err(VotersError::TooMany { got: voters.count(), max });
        }
        self.electorate.declare(members, &declared);
        self.read_tags(cx, members);
        if cx.phase() == Phase::Joined {
            self.hurry(cx);
        }
        Ok(())
    }

    /// Returns how many voters there are, and how many of them this node sees.
    pub(crate) fn seen_voters(&self) -> SeenVoters {
        self.former_count.map_or(self.electorate.seen(), |(seen, _)| seen)
    }

    /// Whether this node has the present tag of the voters, or still has a seat.
    pub(crate) fn is_voter(&self) -> bool {
        self.electorate.up().contains(LOCAL_SLOT)
    }

    /// Whether a member has a seat although the member table has forgotten it, and it was not removed.
    pub(crate) fn has_forgotten_voters(&self, members: &Members) -> bool {
        self.electorate.forgotten(members).next().is_some()
    }

    /// Treats such members as if they had left, so that a majority may give up their seats. Returns whether there were any.
    pub(crate) fn remove_forgotten_voters(
        &mut self,
        cx: &mut Context,
        members: &Members,
        is_removed: impl Fn(NodeId) -> bool,
    ) -> bool {
        let has_removed = self.electorate.remove_forgotten(members, is_removed);
        self.recount(cx, members);
        has_removed
    }
}
