//! A view that reads the entries as they count: without those of checkpoints that are not installed, and without those
//! that have lapsed. [`shared`](super::shared) computes the values of shared keys with it.

use super::States;
use super::disk::estimates::Estimates;
use super::store::{LogId, LogKind, Store};
use crate::types::NodeId;

/// The facts about [checkpoints](super::checkpoints) on which a read depends. They are documented there.
pub(super) trait Folded {
    fn is_installed(&self, log: LogId) -> bool;
    fn is_awaited(&self, log: LogId) -> bool;
    fn is_closed(&self, log: LogId) -> bool;
    fn is_void(&self, log: LogId) -> bool;
    fn folded_version(&self, log: LogId) -> u64;
    /// Whether `accepts` returns `true` for each proposed checkpoint that this node has agreed to, but not installed.
    fn all_proposals(&self, accepts: &mut dyn FnMut(LogId) -> bool) -> bool;
}

/// The store, with all that decides which of its entries count.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub store: &'a Store,
    pub estimates: &'a Estimates,
    pub(super) folds: &'a dyn Folded,
}

impl Reader<'_> {
    /// Whether a log is a checkpoint that is not installed here.
    pub fn is_pending(self, log: LogId) -> bool {
        log.kind() == LogKind::Checkpoint && !self.folds.is_installed(log)
    }

    /// Returns the version up to which a log has no gap here. If a checkpoint has replaced the log, returns the version
    /// up to which the checkpoint includes it.
    pub fn watermark(self, owner: NodeId, generation: u32) -> u64 {
        let held = self.store.find_log(owner, generation).map(|log| self.store.log(log).complete);
        held.unwrap_or_else(|| self.folds.folded_version(LogId { owner, generation }))
    }
}

impl States {
    pub(crate) fn reader(&self) -> Reader<'_> {
        Reader { store: &self.store, estimates: &self.estimates, folds: self }
    }
}

impl Folded for States {
    fn is_installed(&self, log: LogId) -> bool {
        self.is_installed(log)
    }

    fn is_awaited(&self, log: LogId) -> bool {
        self.is_awaited(log)
    }

    fn is_closed(&self, log: LogId) -> bool {
        self.is_closed(log)
    }

    fn is_void(&self, log: LogId) -> bool {
        self.is_void(log)
    }

    fn folded_version(&self, log: LogId) -> u64 {
        self.folded_version(log)
    }

    fn all_proposals(&self, accepts: &mut dyn FnMut(LogId) -> bool) -> bool {
        self.open_proposals().all(accepts)
    }
}
