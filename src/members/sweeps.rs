//! Passes over the member table in steps, so that no call grows with the cluster.
//!
//! Such a pass is a *sweep*. Its first step is taken at once, and covers all of a small cluster. Each further step takes
//! a tick.

use core::ops::Range;

use super::Members;
use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::types::{Instant, Phase, Span};

/// The number of slots that a step visits.
const SLOTS_IN_STEP: u32 = 256;

/// The work of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sweep {
    /// Stops sending claims about the members that were down at this time.
    WithdrawDeaths(Instant),
    /// Queues the deaths after this time again.
    RepeatDeaths(Instant),
    /// Sorts the members that are up into near and far ones.
    Regroup,
    /// Adds members to their zones, for which the table of zones had no room, and makes that room.
    RetryZones,
    /// Counts the members that were heard after a time, of the `up_before` that were up at its first step.
    RollCall { since: Instant, heard: u32, up_before: u32 },
}

impl Sweep {
    const KINDS: usize = 5;

    /// Returns the place among the unfinished sweeps. Lower ones go first.
    const fn place(self) -> usize {
        match self {
            Self::WithdrawDeaths(_) => 0,
            Self::RepeatDeaths(_) => 1,
            Self::Regroup => 2,
            Self::RetryZones => 3,
            Self::RollCall { .. } => 4,
        }
    }
}

/// The sweeps that have steps left, and their pace. Other walks over the members keep the same pace.
#[derive(Debug)]
pub(crate) struct Sweeps {
    /// Each sweep with its next slot.
    unfinished: [Option<(Sweep, u32)>; Sweep::KINDS],
    slots_in_step: u32,
    pause: Span,
}

impl Sweeps {
    pub const NONE: Self = Self { unfinished: [None; Sweep::KINDS], slots_in_step: SLOTS_IN_STEP, pause: Span::ZERO };

    /// Lets the simulator take shorter steps, with a pause between them.
    #[cfg(feature = "sim-hooks")]
    pub fn set_pace(&mut self, slots: u32, pause: Span) {
        (self.slots_in_step, self.pause) = (slots.clamp(1, SLOTS_IN_STEP), pause);
    }

    pub const fn slots_in_step(&self) -> u32 {
        self.slots_in_step
    }

    /// Removes the slots of one step from the front of `rest`, and returns them.
    pub fn take_step(&self, rest: &mut Range<u32>) -> impl Iterator<Item = MemberSlot> + use<> {
        let end = rest.end.min(rest.start + self.slots_in_step);
        (core::mem::replace(&mut rest.start, end)..end).map(MemberSlot::new)
    }

    /// Sets the timer for the next step.
    pub fn wake(&self, cx: &mut Context) {
        if cx.phase() != Phase::Left {
            cx.arm_earlier(Timer::Sweeps, cx.now() + self.pause);
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.unfinished.iter().all(Option::is_none)
    }

    /// Whether [`Sweep::RetryZones`] has steps left. It begins again at its end if that is needed.
    pub(super) const fn is_retrying_zones(&self) -> bool {
        self.unfinished[Sweep::RetryZones.place()].is_some()
    }

    /// Whether the queue of updates may still have claims that must not be sent.
    pub(super) const fn is_withdrawing(&self) -> bool {
        matches!(self.unfinished, [Some((Sweep::WithdrawDeaths(_), _)), ..])
    }
}

impl Sweep {
    /// Takes the first step. An unfinished sweep of the same kind begins again.
    pub(super) fn begin(self, cx: &mut Context, members: &mut Members) {
        if let Self::WithdrawDeaths(_) = self {
            members.sweeps.unfinished[Self::RepeatDeaths(cx.now()).place()] = None;
        }
        self.step(cx, members, 0);
    }

    fn step(mut self, cx: &mut Context, members: &mut Members, first: u32) {
        let mut rest = first..members.table.end();
        for slot in members.sweeps.take_step(&mut rest) {
            self.visit(cx, members, slot);
        }
        members.sweeps.unfinished[self.place()] = (!rest.is_empty()).then_some((self, rest.start));
        if self == Self::RetryZones && rest.is_empty() && members.zones.take_new_room() {
            members.sweeps.unfinished[self.place()] = Some((self, 0));
        }
        if rest.is_empty()
            && let Self::RollCall { since, heard, up_before } = self
        {
            let (up, table) = (members.topology().reachable_count(), &members.table);
            // Members may have gone since they were counted, and another roll call may have begun.
            let heard_after = |at| if at == since { heard.saturating_sub(up_before.saturating_sub(up)) } else { 0 };
            members
                .missing
                .call_roll(cx.now(), cx.params.down_retention, up, heard_after, |id| table.find(id).is_some());
        }
        if !members.sweeps.is_idle() {
            members.sweeps.wake(cx);
        }
    }

    fn visit(&mut self, cx: &mut Context, members: &mut Members, slot: MemberSlot) {
        let Members { table, roster, zones, gossip, .. } = members;
        match self {
            Self::WithdrawDeaths(at) => {
                if roster.is_down(slot) && table.get(slot).settles_or_down_at <= *at {
                    gossip.forget(slot);
                }
            }
            Self::RepeatDeaths(since) => {
                let is_missing = roster.dead().contains(slot) && gossip.get(slot).is_none() && !zones.is_given_up(slot);
                if is_missing && table.get(slot).settles_or_down_at > *since {
                    gossip.announce_death(slot);
                }
            }
            Self::Regroup => {
                if roster.is_up(slot) {
                    roster.set_near(slot, !zones.is_far(slot));
                }
            }
            Self::RetryZones => {
                zones.continue_eviction(slot);
                if roster.is_up(slot) && zones.get(slot).is_none() && !table.text_parts(slot).1.is_empty() {
                    members.enter_or_leave_zone(cx, slot, true);
                }
            }
            Self::RollCall { since, heard, .. } => {
                *heard +=
                    u32::from(roster.is_up(slot) && !zones.is_unreachable(slot) && table.get(slot).heard_at > *since);
            }
        }
    }
}

/// Takes the next step of the most urgent sweep, if there is one.
pub(crate) fn continue_sweeps(cx: &mut Context, members: &mut Members) {
    if let Some((sweep, next)) = members.sweeps.unfinished.into_iter().flatten().next() {
        sweep.step(cx, members, next);
    }
}
