//! Finds the durable keys of earlier generations that may come back after their owner has removed them.
//!
//! Nodes forget a removal after `tombstone_retention`. From then on only the log of the earlier generation shows that
//! the key is gone. The value can come back if one node still holds it, and another one has forgotten this log too.
//!
//! An owner with a full store forgets a removal at once. The removal then ends with the last node that has dropped the
//! key, although the version of the removal may have arrived at others.

use std::collections::BTreeSet;

use super::{LogId, ReceivedWrites, present_log};
use crate::node::Node;
use crate::types::{Instant, NodeId};

/// The removals of keys that an earlier generation of their owner has written.
#[derive(Debug, Default)]
pub(super) struct Removals {
    across_generations: Vec<Removal>,
    spreading: Vec<Spreading>,
}

#[derive(Debug)]
struct Spreading {
    key: Vec<u8>,
    write: (LogId, u64),
    /// Whether the writer has forgotten tombstones early.
    is_forgotten: bool,
    /// The instances that have dropped the key, with the writer.
    carried_out: BTreeSet<LogId>,
}

#[derive(Debug)]
pub(super) struct Removal {
    key: Vec<u8>,
    /// The log that has the removed value.
    earlier: LogId,
    /// The log that has the removal, and its version there.
    write: (LogId, u64),
    /// The time from which on nodes may have forgotten the removal.
    forgotten_at: Instant,
    /// Whether a node that has missed the removal has held the value since then.
    is_outlived: bool,
    /// Whether a node has lacked the earlier log since then.
    is_traceless: bool,
}

impl Removals {
    pub fn add(&mut self, key: &[u8], earlier: LogId, write: (LogId, u64), forgotten_at: Instant) {
        let key = key.to_vec();
        self.across_generations.push(Removal {
            key,
            earlier,
            write,
            forgotten_at,
            is_outlived: false,
            is_traceless: false,
        });
    }

    /// Adds a removal that its writer has just accepted.
    pub fn add_spreading(&mut self, key: &[u8], write: (LogId, u64)) {
        let carried_out = BTreeSet::from([write.0]);
        self.spreading.push(Spreading { key: key.to_vec(), write, is_forgotten: false, carried_out });
    }

    /// Notes what a member holds of the removals that may be forgotten. This is called after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        let instance = present_log(node);
        for Spreading { key, write: (log, version), is_forgotten, carried_out } in &mut self.spreading {
            if instance == *log {
                *is_forgotten = node.counters().state_removals_forgotten > 0;
            } else if *is_forgotten
                && node.watermark(log.owner, log.generation) >= *version
                && node.state(Instant::ZERO, log.owner, key).is_none()
            {
                carried_out.insert(instance);
            }
        }
        for removal in self.across_generations.iter_mut().filter(|removal| at >= removal.forgotten_at) {
            let (LogId { owner, generation }, (log, version)) = (removal.earlier, removal.write);
            if node.watermark(log.owner, log.generation) < version {
                let held = node.state(Instant::ZERO, owner, &removal.key);
                removal.is_outlived |= held.is_some_and(|view| view.life == generation);
            }
            removal.is_traceless |= node.watermark(owner, generation) == 0;
        }
    }

    /// Returns whether a removed value of this key may have come back.
    pub fn may_be_undone(&self, owner: NodeId, key: &[u8]) -> bool {
        let mut of_key =
            self.across_generations.iter().filter(|removal| removal.earlier.owner == owner && removal.key == key);
        of_key.any(|removal| removal.is_outlived && removal.is_traceless)
    }

    /// Returns whether a removal was forgotten early, and none of the members has carried it out.
    pub fn may_be_lost(&self, write: (LogId, u64), received: &ReceivedWrites) -> bool {
        let is_up = |instance: &LogId| received.up.get(&instance.owner) == Some(&instance.generation);
        let mut forgotten = self.spreading.iter().filter(|removal| removal.write == write && removal.is_forgotten);
        forgotten.any(|removal| !removal.carried_out.iter().any(is_up))
    }
}
