//! Finds out quickly whether this node is cut off from most of its cluster.
//!
//! The member table shows that only when the unreachable members have been declared dead, one by one and without the
//! confirmation of others. So a node whose helpers are mostly silent pings a sample of all members. It accuses nobody for that.

use arrayvec::ArrayVec;

use crate::bounded::MemberSlot;
use crate::context::{Context, Timer};
use crate::members::Members;
use crate::members::probes::in_flight::Probe;
use crate::types::{Instant, Phase};

/// The largest sample. In a cluster with no more members, the result is exact.
const SAMPLE_MAX: usize = 16;
/// A member of the sample counts as unreachable after this many pings, one in each `ack_ceiling`.
const PINGS: u32 = 3;

/// The check whether this node reaches a majority. It runs while it has a sample.
#[derive(Debug, Default)]
pub(crate) struct CutOff {
    sample: ArrayVec<MemberSlot, SAMPLE_MAX>,
    drawn_at: Instant,
    pings: u32,
    reached: Option<u32>,
}

impl CutOff {
    /// Returns about how many members this node reaches, itself included, if these are no majority although its table has one.
    pub(crate) const fn reached(&self) -> Option<u32> {
        self.reached
    }
}

impl Members {
    /// Begins the check if most helpers of a failed probe have been silent. With voters, these decide about the majority.
    pub(in crate::members) fn check_if_cut_off(&mut self, cx: &mut Context, probe: &Probe) {
        let is_doubtful = 2 * probe.silent_helpers().count() > probe.helpers().len();
        if is_doubtful && cx.params.voters.is_none() && !cx.is_armed(Timer::CutOff) && self.has_majority_in_table(cx) {
            self.draw_sample(cx);
            self.ping_sample(cx);
        }
    }

    /// Judges the answers so far, and pings the silent members again.
    pub(crate) fn on_cut_off_timer(&mut self, cx: &mut Context) {
        let mut sample = core::mem::take(&mut self.cut_off.sample);
        sample.retain(|slot| self.table.at(*slot).is_some() && self.is_reachable(*slot));
        self.cut_off.sample = sample;
        let reached = if self.has_majority_in_table(cx) { self.reached_if_too_few() } else { None };
        let Some(reached) = reached else {
            self.cut_off = CutOff::default();
            return;
        };
        if self.pauses.reads_old_datagrams(cx) || self.cut_off.sample.is_empty() {
            self.draw_sample(cx);
        } else if self.cut_off.pings == PINGS {
            self.cut_off.reached = Some(reached);
            self.draw_sample(cx);
        }
        self.ping_sample(cx);
    }

    fn has_majority_in_table(&self, cx: &Context) -> bool {
        cx.phase() == Phase::Joined && self.reachable_count() > self.missing.count().max(1)
    }

    /// Estimates from the sample how many members this node reaches. Returns `None` unless they are clearly no majority.
    fn reached_if_too_few(&self) -> Option<u32> {
        let CutOff { sample, drawn_at, .. } = &self.cut_off;
        let answers = sample.iter().filter(|slot| self.table.get(**slot).heard_at >= *drawn_at).count() as u32;
        let (asked, others) = (sample.len() as u32, self.reachable_count() - 1);
        let reached = 1 + others * answers / asked.max(1);
        // A sample cannot tell a little more than half from a little less.
        let part = if asked == others { 2 } else { 4 };
        (reached <= self.reachable_count().saturating_add(self.missing.count()) / part).then_some(reached)
    }

    fn draw_sample(&mut self, cx: &mut Context) {
        let mut drawn = [MemberSlot::NONE; SAMPLE_MAX];
        let found = self.roster.sample_all(&mut cx.rng, &mut drawn, |slot| self.is_reachable(slot));
        let sample = drawn[..found].iter().copied().collect();
        self.cut_off = CutOff { sample, drawn_at: cx.now(), pings: 0, reached: self.cut_off.reached };
    }

    fn ping_sample(&mut self, cx: &mut Context) {
        let CutOff { sample, drawn_at, pings, .. } = &mut self.cut_off;
        for slot in sample.iter().filter(|slot| self.table.get(**slot).heard_at < *drawn_at) {
            self.table.ping_without_probe(cx, *slot);
        }
        *pings += 1;
        cx.arm(Timer::CutOff, cx.now() + cx.params.ack_ceiling);
    }
}
