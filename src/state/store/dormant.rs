//! Keeps the empty logs of an owner's old generations out of the searches by owner, and out of listings.
//!
//! Each restart and each change of tags leaves such a log. It has to stay, since only its floor shows a returning member
//! that its keys are gone. But there may be thousands, so all but the latest are *dormant*: only their whole id finds them.
//! Joiners and snapshots still copy them. A page of a dormant log wakes it, and so does a request. It rests again with
//! the next generation of its owner, or the next [check of its sums](super::SumCheck).

use super::{LogId, Store};
use crate::bounded::LogSlot;
use crate::types::NodeId;
use crate::wire::state_bucket_of;

/// The latest logs of an owner stay awake. A listing tells twice as many generations apart.
const AWAKE: usize = 8;

/// Returns the hash under which the index has a dormant log. The others are under the id of their owner.
pub(super) const fn dormant_hash(id: LogId) -> NodeId {
    NodeId::from_u64((id.owner.as_u64() ^ id.generation as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

impl Store {
    /// Makes the empty logs of an owner dormant, except for the latest ones.
    pub fn rest_old_logs(&mut self, owner: NodeId) {
        let mut previous = None;
        for _ in AWAKE..self.logs_in(owner, owner).count() {
            previous = self.next_log_of(owner, previous);
            let Some((at, log)) = previous.map(|at| (at, self.log(at))) else { return };
            if log.is_empty() && log.ghosts == 0 && !log.owner_is_up {
                self.unindex_log(at);
                self.dormant.insert(at);
                self.index_log(at);
            }
        }
    }

    /// Ends the dormancy of a log. Returns whether it was dormant.
    #[inline]
    pub fn wake_log(&mut self, at: LogSlot) -> bool {
        let is_dormant = self.dormant.contains(at);
        if is_dormant {
            self.unindex_log(at);
            self.dormant.remove(at);
            self.index_log(at);
        }
        is_dormant
    }

    /// Adds a log to the index, and unless it is dormant to the count of its bucket.
    pub(super) fn index_log(&mut self, at: LogSlot) {
        let (id, is_dormant) = (self.log(at).id(), self.dormant.contains(at));
        self.owner_index.insert(if is_dormant { dormant_hash(id) } else { id.owner }, at);
        self.bucket_logs[state_bucket_of(id.owner)] += u32::from(!is_dormant);
    }

    pub(super) fn unindex_log(&mut self, at: LogSlot) {
        let hash_of = |at: LogSlot| {
            let id = self.records.logs[at.index()].id();
            if self.dormant.contains(at) { dormant_hash(id) } else { id.owner }
        };
        self.owner_index.remove_slot(hash_of(at), at, hash_of);
        self.bucket_logs[state_bucket_of(self.records.owner(at))] -= u32::from(!self.dormant.contains(at));
    }

    /// Returns the highest id of an owner up to which all its logs from the dormant one `first` on are dormant.
    #[cold]
    pub(super) fn end_of_dormant(&self, first: LogId) -> LogId {
        let awake = self.owner_index.alike(first.owner, u32::BITS).filter(|at| !self.dormant.contains(*at));
        let later = awake.map(|at| self.log(at).id()).filter(|id| id.owner == first.owner && *id > first);
        LogId { generation: later.min().map_or(u32::MAX, |id| id.generation - 1), ..first }
    }
}
