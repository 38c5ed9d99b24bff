//! Passes calls of the node and of the checkpoints on to the one mechanism that answers them. The documentation is there.

use super::States;
use super::disk::Ticket;
use super::store::{LogId, LogWriter, Stamp};
use crate::bounded::EntrySlot;
use crate::types::{BootId, NodeId};
use crate::wire::Writer;

impl States {
    pub(crate) fn write_survey_of_logs(&self, nonce: u32, writer: &mut Writer<'_>) {
        self.survey.write_question_of_logs(nonce, writer);
    }

    pub(crate) fn last_generation_of(&self, owner: NodeId) -> Option<u32> {
        self.store.last_generation_of(owner)
    }

    pub(super) fn stamp_of(&self, slot: EntrySlot) -> Stamp {
        self.store.stamp_of(slot)
    }

    pub(super) fn is_held_back(&self, slot: EntrySlot) -> bool {
        self.store.is_held_back(slot)
    }

    pub(super) fn is_unused(&self, id: LogId) -> bool {
        self.store.is_unused(id)
    }

    pub(super) fn writer_of(&self, log: LogId) -> Option<LogWriter> {
        self.store.writer_of(log)
    }

    pub(super) fn is_stored(&self, ticket: Ticket) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_stored(ticket))
    }

    pub(crate) fn is_snapshot_awaited(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.is_awaited())
    }

    pub(crate) fn note_not_stored(&mut self) {
        if let Some(kept) = &mut self.kept {
            kept.note_failure();
        }
    }

    pub(crate) fn is_copy_spoiled(&self) -> bool {
        self.store.is_copy_spoiled()
    }

    pub(crate) fn abandon_copy(&mut self) {
        self.store.stop_copy();
    }

    pub(crate) fn add_witness_of_ages(&mut self, id: NodeId, boot: BootId) {
        self.estimates.add_witness(id, boot);
    }

    pub(crate) fn has_estimates(&self) -> bool {
        self.estimates.has_any()
    }

    pub(crate) fn inherit_doubt(&mut self) {
        self.estimates.note_source();
    }
}
