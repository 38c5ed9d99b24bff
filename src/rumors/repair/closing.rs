//! Gives up all missing rumors when a node has left, because none of them can arrive any more.
//!
//! The node runs no timers then, so its driver takes the steps. It reads the events of each step before the next one,
//! so that they fit into the queue.

use crate::bounded::OriginSlot;
use crate::context::Context;
use crate::members::Members;
use crate::rumors::Rumors;
use crate::rumors::origins::{Start, Step};

/// The most origins that one step looks at.
const ORIGINS_PER_STEP: usize = 256;

/// The progress of giving up all missing rumors.
#[derive(Debug, Default)]
pub(crate) struct Closing {
    /// The index of the first origin slot that may still have missing rumors.
    next: u32,
}

impl Closing {
    /// Takes a step of reporting all missing rumors as lost, and of delivering those that were held behind them.
    /// Returns whether steps are left. No rumor may arrive after the first step.
    pub(crate) fn take_step(&mut self, cx: &mut Context, members: &Members, rumors: &mut Rumors) -> bool {
        for _ in 0..ORIGINS_PER_STEP {
            if self.next == rumors.origins.end() {
                return false;
            }
            let origin = OriginSlot::new(self.next);
            if close_origin(cx, members, rumors, origin) {
                return true;
            }
            self.next += 1;
        }
        true
    }
}

/// Takes a step for the origin at a slot, if there is one. Returns `false` if nothing was left to do.
pub(super) fn close_origin(cx: &mut Context, members: &Members, rumors: &mut Rumors, origin: OriginSlot) -> bool {
    let Some(record) = rumors.origins.at(origin) else { return false };
    if rumors.before_join.defers(origin) {
        rumors.before_join.report_deferred(cx, record, origin);
        return true;
    }
    if !record.window.has_gap() {
        return false;
    }
    let step = Step::towards(cx, &rumors.origins, origin, record.window.highest());
    // No answer will say which rumors predate the join, so the report is not deferred.
    rumors.origins.get_mut(origin).start = Start::Known;
    rumors.give_up(cx, members, step);
    true
}
