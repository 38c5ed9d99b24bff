//! Records the proposed checkpoints that this node has agreed to.
//!
//! After this *pledge*, each of the node's unsets of a total also lists the proposal as a target. So the unset removes
//! the merged total even if the leader has not received it. Writes can thus go on during a fold, and a checkpoint needs
//! no stamps of the writes that it has merged.

use arrayvec::ArrayVec;

use crate::state::messages::fold_notes::PLEDGES_MAX;
use crate::state::store::LogId;
use crate::types::Instant;

/// A node's agreement to a proposed checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Pledge {
    pub proposal: LogId,
    /// The lower half of the leader's boot id.
    pub leader: u32,
    /// The number of the proposal among those of its leader. A later one replaces it.
    pub number: u32,
    /// The fold waits for members that became absent before this time. `None` until this node and the leader agree on
    /// which members are up.
    pub cutoff: Option<Instant>,
    /// Whether this process has itself compared its logs with the leader's. It votes only then, and not on an agreement
    /// that it has from a seed or a snapshot.
    pub is_checked: bool,
}

/// The proposed checkpoints to which a node has agreed, the oldest first.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Pledges {
    list: ArrayVec<Pledge, PLEDGES_MAX>,
}

impl Pledges {
    pub fn all(&self) -> &[Pledge] {
        &self.list
    }

    pub fn find(&mut self, proposal: LogId) -> Option<&mut Pledge> {
        self.list.iter_mut().find(|pledge| pledge.proposal == proposal)
    }

    pub fn cutoffs(&mut self) -> impl Iterator<Item = &mut Option<Instant>> {
        self.list.iter_mut().map(|pledge| &mut pledge.cutoff)
    }

    /// Records a pledge, unless it is known, its leader has made a later proposal, or the installed checkpoint outranks
    /// it. Returns whether it was added.
    pub fn add(&mut self, new: Pledge, installed: Option<LogId>) -> bool {
        let is_beaten = installed.is_some_and(|installed| installed.outranks(new.proposal));
        if is_beaten || self.list.iter().any(|pledge| pledge.leader == new.leader && pledge.number >= new.number) {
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
    pub fn forget_below(&mut self, installed: LogId) {
        self.list.retain(|pledge| !installed.outranks(pledge.proposal));
    }
}
