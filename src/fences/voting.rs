//! Answers the vote requests of other members.

use super::given::Vote;
use super::messages::vote::OwnVote;
use super::messages::vote_request::RawVoteRequest;
use super::{Fences, UNKNOWN_RELEASES_MAX, releases};
use crate::bounded::MemberSlot;
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::types::{Instant, NodeId, Phase};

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
