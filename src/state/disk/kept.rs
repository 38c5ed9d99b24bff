//! Tracks which part of the replicated state is on disk.
//!
//! Snapshots are numbered from 1, and here a snapshot with a further addition counts as the next one. A snapshot *ends*
//! when its last record is produced, and equals the store at that moment. It is *stored* when the driver reports that it
//! is on disk.

use arrayvec::ArrayVec;

use super::Ticket;
use crate::context::Sender;
use crate::state::messages::survey_of_logs::{Answer, Status};

/// The maximum number of surveys that wait for a snapshot. Further members have to ask again.
const WAITING_MAX: usize = 64;

/// A survey whose writes are held, and whose answer waits for a snapshot.
#[derive(Clone, Copy, Debug)]
struct WaitingSurvey {
    asker: Sender,
    answer: Answer,
    ticket: Ticket,
}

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
    /// Whether the last attempt to store a snapshot has failed.
    pub is_failing: bool,
    /// The surveys that wait for a snapshot, at most one of each member.
    surveys: ArrayVec<WaitingSurvey, WAITING_MAX>,
}

impl Kept {
    /// Returns whether the writes in the requested snapshot `ticket` are on disk.
    pub const fn status_of(&self, ticket: Ticket) -> Status {
        if self.is_stored(ticket) {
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

    /// Like [`Self::request`], but the last snapshot is enough if it has all durable entries. `changes` is the number
    /// of durable changes of the store.
    pub fn request_entries(&mut self, changes: u64) -> Ticket {
        if self.ended_changes != Some(changes) {
            return self.request();
        }
        self.awaited = self.awaited.max(self.ended);
        Ticket(self.ended)
    }

    /// Whether the snapshot for a ticket, or a later one, is on disk.
    pub const fn is_stored(&self, ticket: Ticket) -> bool {
        self.stored >= ticket.0
    }

    /// Whether a requested snapshot is not on disk yet.
    pub const fn is_awaited(&self) -> bool {
        self.awaited > self.stored
    }

    /// Whether a store with this number of durable changes differs from the last stored snapshot.
    pub(super) fn has_unstored(&self, changes: u64) -> bool {
        self.stored < self.ended || self.ended_changes != Some(changes)
    }

    /// Notes that a snapshot has ended, and equals the store after this number of durable changes.
    pub(super) fn end(&mut self, changes: u64) {
        debug_assert!(self.ended_changes.is_none_or(|before| before <= changes), "the count never falls");
        (self.ended, self.ended_changes) = (self.ended + 1, Some(changes));
    }

    /// Notes that the last snapshot that has ended is on disk. Calls `confirm` for each survey that has waited for it.
    pub(super) fn note_stored(&mut self, mut confirm: impl FnMut(Sender, Answer)) {
        debug_assert!(self.stored <= self.ended && self.awaited <= self.ended + 1);
        (self.stored, self.is_failing) = (self.ended, false);
        self.surveys.retain(|waiting| {
            let is_stored = waiting.ticket.0 <= self.stored;
            if is_stored {
                confirm(waiting.asker, waiting.answer);
            }
            !is_stored
        });
    }

    /// Notes that the disk has failed. Earlier snapshots count no longer, since the folder may be gone.
    pub const fn note_failure(&mut self) {
        let awaited = if self.is_awaited() { self.awaited } else { 0 };
        (self.awaited, self.stored, self.is_failing) = (awaited, 0, true);
    }

    /// Returns the disk status of surveyed writes that are in memory. If they are not on disk yet, requests a snapshot,
    /// after which `confirmation` is sent.
    pub(super) fn store_for(&mut self, asker: Sender, confirmation: Answer, changes: u64) -> Status {
        let is_same =
            |waiting: &&WaitingSurvey| (waiting.asker.boot, waiting.answer.nonce) == (asker.boot, confirmation.nonce);
        let earlier = self.surveys.iter().find(is_same).map(|waiting| waiting.ticket);
        let ticket = earlier.unwrap_or_else(|| self.request_entries(changes));
        let status = self.status_of(ticket);
        if status != Status::Confirmed {
            self.surveys.retain(|waiting| waiting.asker.id != asker.id);
            let _asks_again = self.surveys.try_push(WaitingSurvey { asker, answer: confirmation, ticket });
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the record after one snapshot of a store with 5 changes was stored.
    fn stored() -> Kept {
        let mut kept = Kept::default();
        kept.end(5);
        kept.note_stored(|_, _| ());
        kept
    }

    #[test]
    fn the_last_snapshot_confirms_only_what_it_has() {
        let cases = [(5, Status::Confirmed, "nothing has changed"), (6, Status::Storing, "the store has changed")];
        for (changes, status, reason) in cases {
            let mut kept = stored();
            let ticket = kept.request_entries(changes);
            assert_eq!((kept.status_of(ticket), kept.is_awaited()), (status, status == Status::Storing), "{reason}");
            assert_eq!(kept.has_unstored(changes), status == Status::Storing, "{reason}");
        }
    }

    #[test]
    fn a_failure_voids_earlier_snapshots() {
        let mut kept = stored();
        let ticket = kept.request_entries(5);
        kept.note_failure();
        assert_eq!((kept.status_of(ticket), kept.is_awaited()), (Status::DiskFails, false));
        kept.end(5);
        kept.note_stored(|_, _| ());
        assert_eq!(kept.status_of(ticket), Status::Confirmed);
    }
}
