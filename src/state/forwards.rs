//! Passes calls of the node and of the checkpoints on to the one mechanism that answers them. The documentation is there.

use super::States;
use super::store::{LogId, LogWriter, Stamp};
use crate::bounded::EntrySlot;
use crate::types::NodeId;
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
}
