//! Keeps the empty logs of an owner's old generations out of the searches by owner, and out of listings.
//!
//! Each restart and each change of tags leaves such a log. It has to stay, since only its floor shows a returning member
//! that its keys are gone. But there may be thousands, so all but the latest are *dormant*: only their whole id finds them.
//! Joiners and snapshots still copy them. A page of a dormant log wakes it, and so does a request. It rests again with
//! the next generation of its owner, or when the scrub reaches it.

use arrayvec::ArrayVec;

use super::{LogId, LogKind, Store};
use crate::bounded::LogSlot;
use crate::types::NodeId;

/// The latest logs of an owner stay awake. A listing tells twice as many generations apart.
const AWAKE: usize = 8;
/// A new generation looks at this many logs before those. The scrub finds the others.
const RESTED_AT_ONCE: usize = 24;

impl Store {
    /// Makes the empty logs of an owner dormant that precede its latest ones.
    pub fn rest_old_logs(&mut self, owner: NodeId) {
        let old = self.logs_back_from(LogId { owner, generation: u32::MAX }, owner).skip(AWAKE).take(RESTED_AT_ONCE);
        for at in old.filter(|at| self.may_rest(*at)).collect::<ArrayVec<_, RESTED_AT_ONCE>>() {
            self.set_dormant(at, true);
        }
    }

    /// Makes a log dormant if it is empty, and not among the latest ones of its owner.
    pub fn rest_if_old(&mut self, at: LogSlot) {
        let is_named = self.log(at).id().kind() == LogKind::Named;
        if is_named && self.may_rest(at) && !self.is_hidden(at) && self.later_logs(at).nth(AWAKE - 1).is_some() {
            self.set_dormant(at, true);
        }
    }

    fn may_rest(&self, at: LogSlot) -> bool {
        let log = self.log(at);
        log.is_empty() && log.ghosts == 0 && !log.owner_is_up
    }

    /// Ends the dormancy of a log. Returns whether it was dormant.
    #[inline]
    pub fn wake_log(&mut self, at: LogSlot) -> bool {
        let is_dormant = self.dormant.contains(at);
        if is_dormant {
            self.set_dormant(at, false);
        }
        is_dormant
    }

    #[cold]
    fn set_dormant(&mut self, at: LogSlot, is_dormant: bool) {
        self.unlink_log(at);
        if is_dormant {
            self.dormant.insert(at);
        } else {
            self.dormant.remove(at);
        }
        self.link_log(at);
    }
}
