//! Finds the shared keys whose value may come back after it was unset. "Unsetting a key" in `docs/protocol.md` lists
//! the cases.
//!
//! Nodes may forget a write that unsets a key after `tombstone_retention`. A member that has not received the write by
//! then may still hold a write that it has replaced. This is harmless as long as the others remember the writer of the
//! replaced write, or if that writer is up and knows that the key was unset.

use std::collections::BTreeSet;

use super::ReceivedWrites;
use crate::id::NodeId;
use crate::merge_rule::MergeRule;
use crate::node::Node;
use crate::state::Stamp;
use crate::time::Instant;

/// All writes that have unset a shared key.
#[derive(Debug, Default)]
pub(super) struct Unsets(Vec<Unset>);

/// A write that has unset a shared key.
#[derive(Debug)]
struct Unset {
    key: Vec<u8>,
    stamp: Stamp,
    /// The writes of the key that the writer held.
    replaced: Vec<Stamp>,
    /// The time from which on nodes may have forgotten the write.
    forgotten_at: Instant,
    /// The writers of `replaced` that were forgotten by a node which has received the write.
    forgotten_writers: BTreeSet<NodeId>,
    /// The replaced writes that a node without this write still held after `forgotten_at`.
    outlived_by: BTreeSet<Stamp>,
    /// Whether such a node had combined one of them with another value of a maximum or a minimum.
    was_combined: bool,
}

impl Unsets {
    /// Notes a write that unsets a key.
    pub fn add(&mut self, key: &[u8], stamp: Stamp, replaced: Vec<Stamp>, forgotten_at: Instant) {
        let (key, forgotten_writers, outlived_by) = (key.to_vec(), BTreeSet::new(), BTreeSet::new());
        self.0.push(Unset { key, stamp, replaced, forgotten_at, forgotten_writers, outlived_by, was_combined: false });
    }

    /// Notes the writes that a node has missed for too long. This is called after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        for unset in self.0.iter_mut().filter(|unset| at >= unset.forgotten_at) {
            if node.watermark(unset.stamp.owner, unset.stamp.life) >= unset.stamp.version {
                let writers = unset.replaced.iter().map(|write| write.owner);
                unset.forgotten_writers.extend(writers.filter(|writer| node.member(*writer).is_none()));
                continue;
            }
            for (holder, write) in node.shared_writes(&unset.key) {
                if unset.replaced.iter().any(|replaced| replaced.covers(&write)) {
                    unset.outlived_by.insert(write);
                    unset.was_combined |= combines_values(node, &unset.key, holder);
                }
            }
        }
    }

    /// Returns whether a member may have brought back a value of the key that was unset.
    pub fn may_be_undone(&self, key: &[u8], received: &ReceivedWrites) -> bool {
        self.0.iter().filter(|unset| unset.key == key).any(|unset| {
            let is_up = |write: &Stamp| received.up.get(&write.owner) == Some(&write.life);
            let may_return = |write: &Stamp| !is_up(write) || unset.forgotten_writers.contains(&write.owner);
            unset.was_combined || unset.outlived_by.iter().any(may_return)
        })
    }
}

/// Returns whether the contribution `holder` to a maximum or a minimum has one value for several copies.
fn combines_values(node: &Node, key: &[u8], holder: Stamp) -> bool {
    let copies = node.shared_writes(key).filter(|(other, write)| *other == holder && *write != holder);
    matches!(node.shared(key), Some((MergeRule::Max | MergeRule::Min, _))) && copies.count() > 1
}
