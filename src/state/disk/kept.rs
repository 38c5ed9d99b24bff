//! Tracks which part of the replicated state is on disk.
//!
//! Snapshots are numbered from 1. A snapshot *ends* when its last record is produced, and equals the store at that
//! moment. It is *stored* when the driver reports that it is on disk.

use arrayvec::ArrayVec;

use super::Ticket;
use super::stored_surveys::WaitingSurveys;
use crate::bounded::EntrySlot;
use crate::config::Limits;
use crate::context::Context;
use crate::members::Members;
use crate::state::States;
use crate::state::messages::survey_of_logs::Status;
use crate::types::NodeId;

/// The maximum number of logs in [`Kept::gapped`].
const GAPPED_MAX: usize = 16;

/// The progress of snapshots, relative to the changes of the store.
#[derive(Debug, Default)]
pub(in crate::state) struct Kept {
    /// The number of the last snapshot that has ended.
    ended: u64,
    /// The number of the last snapshot that was stored, or 0 if the disk has failed since.
    stored: u64,
    /// The highest snapshot number that any request waits for.
    awaited: u64,
    /// The number of changes of the store when the last snapshot ended.
    ended_changes: Option<u64>,
    /// The logs that had a gap in the last snapshot, with their watermarks. Filling a gap needs a new snapshot, even if
    /// it adds no durable entry.
    gapped: ArrayVec<(NodeId, u32, u64), GAPPED_MAX>,
    /// Whether the last attempt to store a snapshot has failed.
    pub is_failing: bool,
    /// The slot of the last entry that the present snapshot has visited.
    pub cursor: Option<EntrySlot>,
    /// Whether a snapshot is being restored.
    pub is_restoring: bool,
    pub surveys: WaitingSurveys,
}

impl Kept {
    /// Notes that the present snapshot has entries after a gap in a log.
    pub(super) fn note_gap(&mut self, owner: NodeId, generation: u32, complete: u64) {
        self.gapped.retain(|(other, its_generation, _)| (*other, *its_generation) != (owner, generation));
        let _has_enough = self.gapped.try_push((owner, generation, complete));
    }

    /// Returns whether the writes in the requested snapshot `ticket` are on disk.
    pub const fn status_of(&self, ticket: Ticket) -> Status {
        if self.stored >= ticket.0 {
            Status::Confirmed
        } else if self.is_failing {
            Status::DiskFails
        } else {
            Status::Storing
        }
    }

    /// Makes a snapshot due as soon as possible, and returns its ticket.
    pub const fn request(&mut self) -> Ticket {
        self.awaited = self.ended + 1;
        Ticket(self.awaited)
    }

    /// Like [`Self::request`], but the last snapshot is enough if it has all durable entries. `changes` is the number of
    /// durable changes of the store.
    pub fn request_entries(&mut self, changes: u64) -> Ticket {
        if self.ended_changes != Some(changes) || !self.gapped.is_empty() {
            return self.request();
        }
        self.awaited = self.awaited.max(self.ended);
        Ticket(self.ended)
    }
}

impl States {
    /// Allocates the memory for snapshots.
    pub(crate) fn keep_snapshots(&mut self, limits: &Limits) {
        self.store.track(limits);
        self.kept = Some(Box::default());
    }

    /// Whether this node keeps snapshots.
    pub(crate) const fn keeps_snapshots(&self) -> bool {
        self.kept.is_some()
    }

    /// Whether the pages that are being applied come from a snapshot.
    pub(in crate::state) fn is_restoring(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_restoring)
    }

    /// Makes a snapshot due as soon as possible. Returns its ticket, or `None` if this node keeps no snapshots.
    pub(crate) fn request_snapshot(&mut self) -> Option<Ticket> {
        Some(self.kept.as_mut()?.request())
    }

    /// Whether the snapshot for a ticket, or a later one, is on disk.
    pub(in crate::state) fn is_stored(&self, ticket: Ticket) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.stored >= ticket.0)
    }

    /// Whether a requested snapshot is not on disk yet.
    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.awaited > kept.stored)
    }

    /// Whether the store differs from the last stored snapshot.
    pub(crate) fn has_unstored(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| {
            kept.stored < kept.ended
                || kept.ended_changes != Some(self.store.durable_changes())
                || kept
                    .gapped
                    .iter()
                    .any(|(owner, generation, complete)| self.watermark(*owner, *generation) != *complete)
        })
    }

    /// Begins to copy the store into a snapshot.
    pub(crate) fn begin_copy(&mut self) {
        self.store.begin_copy();
        if let Some(kept) = &mut self.kept {
            if !kept.gapped.is_empty() {
                kept.ended_changes = None;
            }
            kept.gapped.clear();
            kept.cursor = None;
        }
    }

    /// Notes that a snapshot has ended, and equals the store.
    pub(crate) fn end_copy(&mut self) {
        if let Some((kept, tracker)) = self.kept.as_mut().zip(self.store.tracker.as_mut()) {
            (kept.ended, kept.ended_changes, tracker.is_copying) = (kept.ended + 1, Some(tracker.changes), false);
        }
    }

    /// Notes that the last snapshot that has ended is on disk.
    pub(crate) fn note_stored(&mut self, cx: &mut Context, members: &Members) {
        if let Some(kept) = &mut self.kept {
            (kept.stored, kept.is_failing) = (kept.ended, false);
        }
        self.answer_waiting_surveys(cx, members);
    }

    /// Ends the copy for a snapshot that cannot be stored.
    pub(crate) fn abandon_copy(&mut self) {
        if let Some(tracker) = &mut self.store.tracker {
            tracker.is_copying = false;
        }
    }

    /// Notes that the disk has failed. Earlier snapshots count no longer, since the folder may be gone.
    pub(crate) fn note_not_stored(&mut self) {
        if let Some(kept) = &mut self.kept {
            let awaited = if kept.awaited > kept.stored { kept.awaited } else { 0 };
            (kept.awaited, kept.stored, kept.is_failing) = (awaited, 0, true);
        }
    }
}
