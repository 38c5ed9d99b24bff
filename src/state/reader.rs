//! A view that reads the entries as they count: without those of checkpoints that are not installed, and without those
//! that have lapsed. [`shared`](super::shared) computes the values of shared keys with it.

use super::disk::estimates::Estimates;
use super::installed::Installed;
use super::store::{HEADER_KEY, LogId, Store};
use crate::types::NodeId;

/// The store, with all that decides which of its entries count.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub store: &'a Store,
    pub estimates: &'a Estimates,
    pub(super) installed: &'a Installed,
}

impl Reader<'_> {
    /// Returns the version up to which a log has no gap here. If a checkpoint has replaced the log, returns the version
    /// up to which the checkpoint includes it.
    pub fn watermark(self, owner: NodeId, generation: u32) -> u64 {
        let held = self.store.find_log(owner, generation).map(|log| self.store.log(log).complete);
        held.unwrap_or_else(|| self.installed.folded_version(self.store, LogId { owner, generation }))
    }

    /// Returns the number of entries in the store that have not lapsed and are not overwritten, without the headers of logs.
    pub(crate) fn live_len(self) -> u32 {
        self.store
            .held_slots()
            .filter(|slot| !self.estimates.has_lapsed(*slot) && self.store.key(*slot) != HEADER_KEY)
            .filter(|slot| self.held_at(*slot).is_none_or(|held| !self.is_superseded(&held)))
            .count() as u32
    }
}
