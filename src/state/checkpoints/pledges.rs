//! Records the proposed [checkpoints](super) that this node has agreed to.
//!
//! After this *pledge*, each of the node's unsets of a [total](crate::state::shared) also lists the proposal as a
//! target. So the unset removes the merged total even if the leader has not received it. Writes can thus go on during a
//! fold, and a checkpoint needs no stamps of the writes that it has merged.

use arrayvec::ArrayVec;

use crate::state::messages::fold_notes::{PLEDGES_MAX, Pledge};
use crate::state::store::LogId;
use crate::types::Instant;

/// The proposed checkpoints to which a node has agreed, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Pledges {
    list: ArrayVec<Pledge, PLEDGES_MAX>,
}

impl Pledges {
    pub fn all(&self) -> &[Pledge] {
        &self.list
    }

    pub(super) fn find(&mut self, proposal: LogId) -> Option<&mut Pledge> {
        self.list.iter_mut().find(|pledge| pledge.proposal == proposal)
    }

    /// Records the agreement to a proposed checkpoint, unless it is known or its leader has made a later proposal.
    /// Returns whether it was added.
    pub(super) fn add(&mut self, new: Pledge) -> bool {
        if self.list.iter().any(|pledge| pledge.leader == new.leader && pledge.number >= new.number) {
            return false;
        }
        self.list.retain(|pledge| pledge.leader != new.leader);
        if self.list.is_full() {
            self.list.remove(0);
        }
        self.list.push(new);
        true
    }

    /// Forgets the proposals that can no longer win against a checkpoint.
    pub(super) fn forget_below(&mut self, installed: LogId) {
        self.list.retain(|pledge| !installed.outranks(pledge.proposal));
    }

    /// Handles the return of a member that has been unreachable since `since`. Resets the cutoff times after `since`,
    /// so that the compaction waits for the member again if it fails before voting.
    pub(super) fn note_return(&mut self, since: Instant) {
        for pledge in &mut self.list {
            pledge.cutoff = pledge.cutoff.filter(|cutoff| *cutoff < since);
        }
    }
}
