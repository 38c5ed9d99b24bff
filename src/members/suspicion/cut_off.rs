//! Finds out quickly whether this node is cut off from most of its cluster.
//!
//! The member table shows that only when the unreachable members have been declared dead, one by one and without the
//! confirmation of others. So a node that is accused in spite of its refutation, or whose helpers are mostly silent, pings a sample of all members. It
//! accuses nobody for that. Only acks count, since a node that cannot send still hears the others.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::types::Phase;

/// The largest sample. In a cluster with no more members, the result is exact.
const SAMPLE_MAX: usize = 16;
/// A member of the sample counts as unreachable after this many pings, one in each `ack_ceiling`.
const PINGS: u32 = 3;

/// The check whether this node reaches a majority. It runs while it has a sample.
#[derive(Debug, Default)]
pub(crate) struct CutOff {
    sample: ArrayVec<MemberSlot, SAMPLE_MAX>,
    /// The members of the sample that have not answered yet.
    silent: ArrayVec<MemberSlot, SAMPLE_MAX>,
    pings: u32,
    reached: Option<u32>,
}

impl CutOff {
    /// Returns about how many members this node reaches, itself included, if these are no majority although its table has one.
    pub(crate) const fn reached(&self) -> Option<u32> {
        self.reached
    }

    /// Notes that a member has answered a ping of this node.
    pub(crate) fn note_ack(&mut self, from: Option<MemberSlot>) {
        self.silent.retain(|slot| Some(*slot) != from);
    }

    /// Begins the check, or judges the answers so far and pings the silent members again.
    pub(crate) fn on_timer(&mut self, cx: &mut Context, members: &Members) {
        self.sample.retain(|slot| members.table.at(*slot).is_some() && members.is_reachable(*slot));
        self.silent.retain(|slot| self.sample.contains(slot));
        let has_majority_in_table =
            cx.phase() == Phase::Joined && members.reachable_count() > members.missing.count().max(1);
        let reached = self.reached_if_too_few(cx, members);
        if !has_majority_in_table || self.pings > 0 && reached.is_none() {
            *self = Self::default();
            return;
        }
        if members.pauses.reads_old_datagrams(cx) || self.sample.is_empty() {
            self.draw_sample(cx, members);
        } else if self.pings == PINGS {
            self.reached = reached;
            self.draw_sample(cx, members);
        }
        for slot in &self.silent {
            members.table.ping_without_probe(cx, *slot);
        }
        self.pings += 1;
        cx.arm(Timer::CutOff, cx.now() + cx.params.ack_ceiling);
    }

    /// Estimates from the sample how many members this node reaches. Returns `None` unless they are clearly no majority.
    fn reached_if_too_few(&self, cx: &Context, members: &Members) -> Option<u32> {
        let answers = (self.sample.len() - self.silent.len()) as u32;
        if cx.params.voters.is_some() {
            // A few members can be the majority of the voters, so only a node that reaches nobody knows anything.
            return (answers == 0).then_some(1);
        }
        let (asked, others) = (self.sample.len() as u32, members.reachable_count().saturating_sub(1));
        let reached = 1 + others * answers / asked.max(1);
        // A sample cannot tell a little more than half from a little less.
        let part = if asked == others { 2 } else { 4 };
        (reached <= members.reachable_count().saturating_add(members.missing.count()) / part).then_some(reached)
    }

    fn draw_sample(&mut self, cx: &mut Context, members: &Members) {
        let mut drawn = [MemberSlot::NONE; SAMPLE_MAX];
        let found = members.roster.sample_all(&mut cx.rng, &mut drawn, |slot| members.is_reachable(slot));
        self.sample = drawn[..found].iter().copied().collect();
        (self.silent, self.pings) = (self.sample.clone(), 0);
    }
}
