//! Remembers the proposed checkpoints that this node has agreed to.
//!
//! From its *pledge* on, each of a node's unsets of a total also names the proposal. So the unset removes the sum too,
//! even if the leader makes the checkpoint without having received the unset.

use arrayvec::ArrayVec;

use crate::state::messages::fold_notes::{PLEDGES_MAX, Pledge};
use crate::state::store::LogId;
use crate::types::Instant;

/// The pledges of a node, the oldest first.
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

    /// Adds a pledge, unless it is held already or its leader has made a later proposal. Returns whether it was added.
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

    /// Lets the waits begin anew that a member has held up which went at the time `since`, and has returned. It may go
    /// again before it has voted.
    pub(super) fn note_return(&mut self, since: Instant) {
        for pledge in &mut self.list {
            pledge.cutoff = pledge.cutoff.filter(|cutoff| *cutoff < since);
        }
    }
}
