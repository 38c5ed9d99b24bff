//! Divides the move of a window into steps. Each run of missing rumors that it passes causes a report.

use super::Origins;
use crate::bounded::OriginSlot;
use crate::context::Context;

/// The most runs of missing rumors in one step.
const RUNS_MAX: u32 = 256;

/// The next step in giving up the missing rumors of an origin.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub origin: OriginSlot,
    /// The last sequence number of this step.
    pub end: u64,
    /// The last sequence number of all steps.
    pub to: u64,
}

impl Step {
    /// Returns the next step. It follows a small window, so that simulations with such limits take several.
    pub fn towards(cx: &Context, origins: &Origins, origin: OriginSlot, to: u64) -> Self {
        let runs = (cx.params.limits.rumor_window / 16).min(RUNS_MAX);
        Self { origin, end: origins.get(origin).window.end_of_runs(origins.bits(origin), runs, to), to }
    }

    pub const fn is_last(self) -> bool {
        self.end == self.to
    }
}
