//! Finds the shared keys whose value may come back after it was unset.
//!
//! Nodes may forget a write that unsets a key after `tombstone_retention`. If a member has not received the write by
//! then, and still holds what the write has replaced, it can bring the old value back. But nodes keep the write as long
//! as they remember a disconnected member whose contribution it has replaced.

use std::collections::BTreeSet;

use crate::id::NodeId;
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
    /// Whether a node has missed the write for so long that the others need not remember it.
    was_missed: bool,
}

impl Unsets {
    /// Notes a write that unsets a key.
    pub fn add(&mut self, key: &[u8], stamp: Stamp, replaced: Vec<Stamp>, forgotten_at: Instant) {
        let (key, forgotten_writers) = (key.to_vec(), BTreeSet::new());
        self.0.push(Unset { key, stamp, replaced, forgotten_at, forgotten_writers, was_missed: false });
    }

    /// Notes the writes that a node has missed for too long. This is called after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        for unset in self.0.iter_mut().filter(|unset| !unset.was_missed && at >= unset.forgotten_at) {
            if node.watermark(unset.stamp.owner, unset.stamp.life) >= unset.stamp.version {
                let writers = unset.replaced.iter().map(|write| write.owner);
                unset.forgotten_writers.extend(writers.filter(|writer| node.member(*writer).is_none()));
                continue;
            }
            let is_replaced = |write: &Stamp| unset.replaced.iter().any(|other| other.has_same_generation(write));
            let is_awaited = |write: &Stamp| is_up(node, write) && !unset.forgotten_writers.contains(&write.owner);
            unset.was_missed =
                node.shared_writes(&unset.key).any(|(_, write)| is_replaced(&write) && !is_awaited(&write));
        }
    }

    /// Returns whether a member may have brought back a value of the key that was unset.
    pub fn may_be_undone(&self, key: &[u8]) -> bool {
        self.0.iter().any(|unset| unset.was_missed && unset.key == key)
    }
}

/// Returns whether a node sees the generation that has made a write as up.
fn is_up(node: &Node, write: &Stamp) -> bool {
    node.member(write.owner).is_some_and(|writer| writer.state.is_up() && writer.incarnation.life() == write.life)
}
