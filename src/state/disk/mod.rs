//! Copies the state into snapshots and back, and tracks which part of it is on disk. [`Kept`](kept::Kept) and
//! [`Estimates`](estimates::Estimates) have the rules, and this file connects the first to the store.

mod age_checks;
pub(super) mod estimates;
pub(crate) mod format_1;
pub(crate) mod kept;
pub(crate) mod snapshot_pages;
mod stored_surveys;

use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::state::store::Budget;
use crate::state::{States, answer};
use crate::types::Phase;
use snapshot_pages::Copier;

/// The sequence number of a requested snapshot. The request is fulfilled once that snapshot or a later one is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket(u64);

impl States {
    /// Whether a member waits for the next snapshot.
    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_awaited())
    }

    /// Notes that a snapshot could not be written.
    pub(crate) fn note_not_stored(&mut self) {
        if let Some(kept) = &mut self.kept {
            kept.note_failure();
        }
    }

    /// Allocates the memory for snapshots.
    pub(crate) fn keep_snapshots(&mut self, limits: &Limits) {
        self.store.track(limits);
        self.kept = Some(Box::default());
    }

    /// Whether this node keeps snapshots.
    pub(crate) const fn keeps_snapshots(&self) -> bool {
        self.kept.is_some()
    }

    /// Makes a snapshot due as soon as possible. Returns its ticket, or `None` if this node keeps no snapshots.
    pub(crate) fn request_snapshot(&mut self) -> Option<Ticket> {
        Some(self.kept.as_mut()?.request())
    }

    /// Whether the store differs from the last stored snapshot.
    pub(crate) fn has_unstored(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.has_unstored(self.store.durable_changes()))
    }

    /// Takes one step of copying the store, which appends at most one record to `out`. Returns `false` if the snapshot
    /// is up to date.
    pub(crate) fn copy_next(&mut self, cx: &mut Context, out: &mut Vec<u8>, budget: &mut Budget) -> bool {
        let step = Copier { store: &mut self.store, estimates: &self.estimates, now: cx.now(), budget }.step(out);
        step.unwrap_or_else(|_| {
            self.note_damage(cx);
            true
        })
    }

    /// Notes that a snapshot or an addition has ended, and equals the store.
    pub(crate) fn end_copy(&mut self) {
        self.keeping.note_snapshot_end();
        if let Some(kept) = &mut self.kept {
            kept.end(self.store.durable_changes());
        }
    }

    /// Notes that the last snapshot that has ended is on disk, and confirms the surveys that have waited for it.
    pub(crate) fn note_stored(&mut self, cx: &mut Context, members: &Members) {
        let Some(kept) = &mut self.kept else { return };
        self.keeping.note_stored(cx);
        kept.note_stored(|asker, confirmation| {
            let is_member = asker.slot.and_then(|slot| members.table.at(slot)).is_some_and(|at| at.boot == asker.boot);
            if is_member && cx.phase() == Phase::Joined {
                answer(cx, asker, confirmation.into());
            }
        });
    }
}
