//! Asks the voters to confirm that a member holds no fence: when it has gone down, and when the program wants to know.

use super::poll::{Poll, ReceivedVote};
use super::{Fences, Purpose};
use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::types::{Instant, NodeId, Phase, Span};

/// The pause after a step through the queue of releases, and while the voters cannot be counted.
const STEP_PAUSE: Span = Span::millis(1);
/// A release takes as much of a step as skipping this many members.
const RELEASE_COST: u32 = 8;

impl Fences {
    /// Requests votes which confirm that a member that is down holds no fence (its *release*). Such members are polled
    /// round-robin, each until it is released, comes back or is forgotten.
    pub(crate) fn on_release_timer(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now();
        if !self.is_valid(cx) {
            // Without a valid fence, this node probably reaches no majority of the voters. So it asks them later.
            if cx.phase() == Phase::Joined && !(self.unreleased.is_empty() && self.release_subject.is_none()) {
                cx.arm(Timer::Release, now + self.request_interval());
            }
            return;
        }
        self.refresh(cx, members);
        if now < self.releases_from {
            cx.arm(Timer::Release, self.releases_from);
            return;
        }
        if self.electorate.is_reading() {
            return cx.arm(Timer::Release, now + STEP_PAUSE);
        }
        if self.release_poll.begins_anew() {
            // All voters were asked, but no majority has confirmed that the member holds no fence. Move it to the end
            // of the queue.
            self.release_poll.clear();
            if let Some(unreleased) = self.release_subject.take() {
                self.await_release(members, unreleased);
            }
        }
        // Many members in the queue may have come back, and a sole voter releases each of the others at once.
        let mut work = 0;
        while work < members.sweeps.slots_in_step() {
            if self.release_subject.is_none() {
                let Some(slot) = self.unreleased.pop() else { return };
                self.release_subject = members.table.at(slot).map(|member| member.id).filter(|id| !is_up(members, *id));
                work += 1;
            }
            let Some(subject) = self.release_subject else { continue };
            let wait = self.request_votes(cx, members, Purpose::Release, subject);
            if self.release_subject.is_some() {
                return cx.arm_earlier(Timer::Release, now + wait);
            }
            work += RELEASE_COST;
        }
        cx.arm(Timer::Release, now + STEP_PAUSE);
    }

    /// Queues a member that is down for the vote that it holds no fence any more.
    pub(super) fn await_release(&mut self, members: &Members, id: NodeId) {
        if let Some(slot) = members.table.find(id) {
            self.unreleased.push(slot);
        }
    }

    /// Returns `false` if a majority of the voters has confirmed that the member holds no fence now. Otherwise asks them,
    /// unless the member is up or this node has no fence.
    pub(crate) fn may_hold_fence(&mut self, cx: &mut Context, members: &Members, id: NodeId) -> bool {
        // A former process with this node's name may hold a fence, even if this one has none.
        if id == cx.me.id || is_up(members, id) || !self.is_valid(cx) {
            return true;
        }
        let now = cx.now();
        self.refresh(cx, members);
        let is_open = !self.inquiry.is_released(now, id) && now >= self.releases_from && !self.electorate.is_reading();
        if is_open && self.inquiry.begin(now, id, cx.params.ack_prior) {
            self.request_votes(cx, members, Purpose::Inquiry, id);
        }
        !self.inquiry.is_released(now, id)
    }

    /// Counts a vote that the member `subject` holds no fence.
    pub(super) fn count_release(
        &mut self,
        cx: &mut Context,
        members: &Members,
        subject: NodeId,
        (slot, vote): (MemberSlot, ReceivedVote),
    ) {
        let now = cx.now();
        if self.inquiry.is_about(subject) {
            self.inquiry.poll.count_vote(slot, vote);
            if let Some(until) = self.released_until(now, members, &self.inquiry.poll) {
                self.inquiry.note_release(subject, until);
            }
        }
        if self.release_subject != Some(subject) {
            return;
        }
        self.release_poll.count_vote(slot, vote);
        let Some(until) = self.released_until(now, members, &self.release_poll) else { return };
        self.inquiry.note_release(subject, until);
        self.release_subject = None;
        self.release_poll.clear();
        cx.arm(Timer::Release, now);
        if let Some(slot) = members.table.find(subject).filter(|slot| !members.shown_state(*slot).is_up()) {
            cx.notify(Notice::Released(members.table.member_ref(cx, slot)));
        }
    }

    /// Returns until when the votes of a poll show that its member holds no fence. `None` if they do not show that now.
    fn released_until(&self, now: Instant, members: &Members, poll: &Poll) -> Option<Instant> {
        let until = self.quorum_until(members, poll);
        (self.releases_from <= now && now < until).then_some(until)
    }
}

/// Whether the program sees the member as up.
pub(super) fn is_up(members: &Members, id: NodeId) -> bool {
    members.table.find(id).is_some_and(|slot| members.shown_state(slot).is_up())
}
