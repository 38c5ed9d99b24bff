//! Asks the voters to confirm that a member holds no fence: when it has gone down, and when the program wants to know.
//!
//! An [`Inquiry`] of the program also works if this node has never seen the member.

use arrayvec::ArrayVec;

use super::poll::{Poll, ReceivedVote};
use super::{Fences, Purpose};
use crate::bounded::{Deadlines, MemberSlot};
use crate::context::{Context, Timer};
use crate::events::Notice;
use crate::members::Members;
use crate::types::{Instant, NodeId, Phase, Span};

/// The pause after a step through the queue of releases, and while the voters cannot be counted.
const STEP_PAUSE: Span = Span::millis(1);
/// A release takes as much of a step as skipping this many members.
const RELEASE_COST: u32 = 8;

/// The number of members whose release is remembered.
const REMEMBERED: usize = 32;
/// How much longer a member keeps its turn while some voters have not been asked about it.
const UNFINISHED_TURN: Span = Span::secs(1);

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
        slot: MemberSlot,
        vote: ReceivedVote,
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

/// The member that the program has last asked about, and the members that are known to hold no fence.
#[derive(Debug)]
pub(super) struct Inquiry {
    /// The member about which the voters were asked, and when.
    asked: Option<(NodeId, Instant)>,
    /// The votes for the release of that member.
    pub poll: Poll,
    /// The members that hold no fence, each with the time at which the votes for that expire.
    released: ArrayVec<(NodeId, Instant), REMEMBERED>,
}

impl Inquiry {
    pub fn new(voters: usize) -> Self {
        Self { asked: None, poll: Poll::new(voters), released: ArrayVec::new() }
    }

    /// Whether votes of a majority show that the member holds no fence now.
    pub fn is_released(&self, now: Instant, id: NodeId) -> bool {
        self.released.iter().any(|(member, until)| *member == id && now < *until)
    }

    /// Whether the voters were last asked about this member.
    pub fn is_about(&self, id: NodeId) -> bool {
        self.asked.is_some_and(|(subject, _)| subject == id)
    }

    /// Returns whether to ask the voters about a member now. They get `answer_time` for each question. A question is
    /// repeated only after twice that time, so that other members get their turn.
    pub fn begin(&mut self, now: Instant, id: NodeId, answer_time: Span) -> bool {
        let is_repeated = self.is_about(id);
        let pause = match (is_repeated, self.poll.begins_anew()) {
            (true, _) => answer_time * 2,
            (false, true) => answer_time,
            (false, false) => answer_time * 2 + UNFINISHED_TURN,
        };
        if self.asked.is_some_and(|(_, at)| now < at + pause) {
            return false;
        }
        if !is_repeated {
            self.poll.clear();
        }
        self.asked = Some((id, now));
        true
    }

    /// Records that a member holds no fence until `until`. If there is no room, forgets the release that ends first.
    pub fn note_release(&mut self, id: NodeId, until: Instant) {
        self.asked.take_if(|(subject, _)| *subject == id);
        self.released.retain(|(member, _)| *member != id);
        self.released.sort_unstable_by_key(|(_, until)| core::cmp::Reverse(*until));
        self.released.truncate(REMEMBERED - 1);
        self.released.push((id, until));
    }

    /// Forgets all releases, because other voters decide from now on.
    pub fn forget_releases(&mut self) {
        self.released.clear();
    }
}

/// The slots of these members, by the time at which they went down. Some may have returned, or given their slots to others,
/// and the votes for others have expired.
#[derive(Debug)]
pub(super) struct LostHolders(Deadlines<MemberSlot>);

impl LostHolders {
    pub fn new(members: usize) -> Self {
        Self(Deadlines::new(members))
    }

    pub const fn memory_bytes(members: usize) -> usize {
        Deadlines::memory_bytes(members)
    }

    pub fn add(&mut self, slot: MemberSlot, down_at: Instant) {
        self.0.set(slot, down_at);
    }

    /// Returns a time before which no such member went down. It is exact after a complete [`LostHolders::prune`].
    pub fn first_down_at(&self) -> Option<Instant> {
        self.0.first().map(|(down_at, _)| down_at)
    }

    /// Removes up to `most` members from the front, until `is_holder` accepts one. Returns whether that is complete.
    pub fn prune(&mut self, most: u32, is_holder: impl Fn(MemberSlot) -> bool) -> bool {
        for _ in 0..most {
            let Some((_, slot)) = self.0.first().filter(|(_, slot)| !is_holder(*slot)) else { return true };
            self.0.cancel(slot);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Span::millis(millis)
    }

    #[test]
    fn members_take_turns() {
        let mut inquiry = Inquiry::new(3);
        let cases = [
            (0, 1, true, "the first question"),
            (99, 2, false, "the voters may still answer"),
            (100, 1, false, "another member goes first"),
            (100, 2, true, "as this one"),
            (300, 2, true, "no other member was asked about"),
        ];
        for (now, id, expected, why) in cases {
            assert_eq!(inquiry.begin(at(now), NodeId::from_u64(id), Span::millis(100)), expected, "{why}");
        }
        inquiry.note_release(NodeId::from_u64(2), at(1_000));
        assert!(inquiry.begin(at(301), NodeId::from_u64(1), Span::millis(100)), "the answer has come");
    }

    #[test]
    fn a_turn_lasts_until_all_voters_were_asked() {
        let (mut inquiry, mut asked) = (Inquiry::new(70), Vec::new());
        for (now, id) in (0..10).flat_map(|step| [(step * 100, 1), (step * 100, 2)]) {
            if inquiry.begin(at(now), NodeId::from_u64(id), Span::millis(100)) {
                asked.push((id, inquiry.poll.next_voters(70).end));
            }
        }
        assert_eq!(asked, [(1, 32), (1, 64), (1, 70), (2, 32), (2, 64), (2, 70)]);
    }

    #[test]
    fn a_release_ends_with_its_votes_or_gives_way() {
        let mut inquiry = Inquiry::new(3);
        (0..=REMEMBERED as u64).for_each(|id| inquiry.note_release(NodeId::from_u64(id), at(100 + id)));
        let is_released = |now, id| inquiry.is_released(at(now), NodeId::from_u64(id));
        assert_eq!([is_released(0, 0), is_released(100, 1), is_released(101, 1)], [false, true, false]);
    }
}
