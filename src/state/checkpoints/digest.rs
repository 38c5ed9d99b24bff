//! Computes the digest by which the leader of a [fold](super) and a member compare their logs.
//!
//! It has the installed checkpoint and the id of each writer log up to an era, because a checkpoint voids those that it
//! does not list. If the writer is not up, it also has the last version. A log that grows during the pass does no harm: at
//! the leader, it is then too young for the fold.

use super::horizon::Logs;
use crate::state::store::{Budget, LogId, Stop, Tour};
use crate::wire::shared_hash;

/// A [job](crate::state::jobs) that computes the digest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digest {
    pub era: u32,
    tour: Tour,
    sum: u64,
}

impl Digest {
    pub fn new(era: u32) -> Self {
        Self { era, tour: Tour::default(), sum: 0 }
    }

    /// Takes a step. Returns the digest after the last one.
    pub fn step(&mut self, logs: Logs<'_>, budget: &mut Budget) -> Option<u64> {
        let store = logs.keys.store;
        while let Stop::Log(log) = self.tour.next(store, budget)? {
            let (id, complete) = (store.log(log).id(), store.log(log).complete);
            if id.kind().is_of_writer() && id.era() <= self.era && complete > 0 {
                budget.spend(2 * Budget::SEARCH);
                // Watermarks can differ for good, if the last entries of a log have expired before they reached everyone.
                let last = store.last_up_to(log, complete).filter(|_| !logs.is_running(log));
                let stamp = id.at(last.map_or(0, |slot| store.get(slot).version()));
                self.sum = self.sum.wrapping_add(shared_hash(&stamp.to_bytes()).as_u64());
            }
        }
        Some(self.sum.wrapping_add(shared_hash(&LogId::encode(logs.keys.installed.id())).as_u64()))
    }
}
