//! Finds the durable keys of earlier generations that may come back after their owner has removed them.
//!
//! Nodes forget a removal after `tombstone_retention`. From then on only the log of the earlier generation shows that
//! the key is gone. The value can come back if one node still holds it, and another one has forgotten this log too.
//!
//! An owner with a full store forgets a removal at once. If it crashes before another node has compared its keys with
//! the owner's, the removal is lost, although later versions of the log may have arrived.

use super::LogId;
use crate::node::Node;
use crate::types::{Instant, NodeId};

/// The removals of keys that an earlier generation of their owner has written.
#[derive(Debug, Default)]
pub(super) struct Removals {
    across_generations: Vec<Removal>,
    /// The removals that no other node than their writer has carried out.
    unspread: Vec<Unspread>,
}

#[derive(Debug)]
struct Unspread {
    key: Vec<u8>,
    write: (LogId, u64),
    /// Whether the writer has forgotten tombstones early.
    is_forgotten: bool,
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
    pub fn add_unspread(&mut self, key: &[u8], write: (LogId, u64)) {
        self.unspread.push(Unspread { key: key.to_vec(), write, is_forgotten: false });
    }

    /// Notes what a member holds of the removals that may be forgotten. This is called after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        self.unspread.retain_mut(|Unspread { key, write: (log, version), is_forgotten }| {
            if (node.me().id, node.me().incarnation.life()) == (log.owner, log.generation) {
                *is_forgotten = node.counters().state_removals_forgotten > 0;
                return true;
            }
            node.watermark(log.owner, log.generation) < *version || node.state(Instant::ZERO, log.owner, key).is_some()
        });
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

    /// Returns whether a removal has ended with its writer, if that is gone.
    pub fn may_be_lost(&self, write: (LogId, u64)) -> bool {
        self.unspread.iter().any(|removal| removal.write == write && removal.is_forgotten)
    }
}
