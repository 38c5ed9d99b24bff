//! Copies the state into snapshots and back, and tracks which part of it is on disk.
//!
//! Snapshots are numbered from 1, and here a snapshot with a further addition counts as the next one. A snapshot *ends*
//! when its last record is produced, and equals the store at that moment. It is *stored* when the driver reports that it
//! is on disk.
//!
//! A survey that asks whether writes are on this node's disk is answered at once. If the writes are only in memory, a
//! snapshot is requested, and a second answer follows when it is on disk.

pub(super) mod estimates;
pub(crate) mod format_1;
pub(crate) mod snapshot_pages;

use arrayvec::ArrayVec;

use crate::config::Limits;
use crate::context::{Context, Sender};
use crate::members::Members;
use crate::state::messages::survey_of_logs::{Answer, Status, SurveyOfLogs};
use crate::state::store::Budget;
use crate::state::{States, answer};
use crate::types::Phase;
use crate::wire::RawSequence;
use snapshot_pages::Copier;

/// The maximum number of surveys that wait for a snapshot. Further members have to ask again.
const WAITING_MAX: usize = 64;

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

/// A survey whose writes are held, and whose answer waits for a snapshot.
#[derive(Clone, Copy, Debug)]
struct WaitingSurvey {
    asker: Sender,
    answer: Answer,
    ticket: Ticket,
}

/// The progress of snapshots, relative to the changes of the store.
#[derive(Debug, Default)]
pub(super) struct Kept {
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
    fn has_unstored(&self, changes: u64) -> bool {
        self.stored < self.ended || self.ended_changes != Some(changes)
    }

    /// Notes that a snapshot has ended, and equals the store after this number of durable changes.
    fn end(&mut self, changes: u64) {
        debug_assert!(self.ended_changes.is_none_or(|before| before <= changes), "the count never falls");
        (self.ended, self.ended_changes) = (self.ended + 1, Some(changes));
    }

    /// Notes that the last snapshot that has ended is on disk. Calls `confirm` for each survey that has waited for it.
    fn note_stored(&mut self, mut confirm: impl FnMut(Sender, Answer)) {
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
    fn store_for(&mut self, asker: Sender, confirmation: Answer, changes: u64) -> Status {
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

impl States {
    /// Answers the survey of another member.
    pub(crate) fn on_survey_of_logs(
        &mut self,
        cx: &mut Context,
        members: &Members,
        sender: Sender,
        survey: &SurveyOfLogs<'_>,
    ) {
        if sender.slot.is_none() || cx.phase() != Phase::Joined {
            return;
        }
        let mut held =
            survey.logs().map(|log| (self.reader().confirmed_upto(members, log.log()), log.version)).peekable();
        let complete = RawSequence::new(held.peek().map_or(0, |(complete, _)| *complete));
        let lacking = (0..).zip(held).find(|(_, (complete, version))| complete < version);
        let mut reply = Answer {
            nonce: survey.nonce().into(),
            status: Status::Confirmed,
            complete,
            lacking: 0,
            lacking_complete: RawSequence::new(0),
        };
        if let Some((index, (complete, _))) = lacking {
            (reply.status, reply.lacking, reply.lacking_complete) = (Status::Lacks, index, RawSequence::new(complete));
        } else if survey.asks_for_disk() {
            let changes = self.store.durable_changes();
            reply.status = self.kept.as_mut().map_or(Status::NoFolder, |kept| kept.store_for(sender, reply, changes));
        }
        answer(cx, sender, reply.into());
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
