//! Checks that all members hold exactly the attributes that were written, once all faults are repaired and all
//! updates have spread. Shared keys are left to the [`Oracle`].
//!
//! The check keeps a reference model with each write that a node has accepted. Members that can exchange datagrams must hold
//! the values of that model, and the same entries. The check compares the entries themselves, because an error in a node
//! could leave entries out of its fingerprint (rule R12 in `CONTRIBUTING.md`).
//!
//! If some member has no room for another key, a member may lack writes, but not those that it says it has received (rule R8).

mod durable;
mod owned;

use std::collections::BTreeSet;

use bruit::{Instant, Node, NodeId};
use bruit_sim::inserted::Inserted;
use bruit_sim::{HostId, Observer, World, Written};

use super::census::{Census, ProcessView};
use super::excuses::Judgements;
use super::oracle::Oracle;
use durable::OwnWrite;
use owned::{Key, OwnEntries, OwnKeys, requested};

/// The reference model: all writes that nodes have accepted.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    own: OwnKeys,
    /// The write that a program has requested from a node, until the node has accepted it.
    requested: Option<(Key, OwnWrite)>,
}

impl Replicas {
    /// Notes what a node holds, after each step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        self.own.stepped(at, node);
    }

    /// Notes that a program requests a write from a node.
    pub fn writing(&mut self, at: Instant, node: &Node, what: &Written<'_>) {
        self.requested = match what {
            Written::Own(write) => Some(requested(at, node, write)),
            Written::Shared(_) => None,
        };
    }

    /// Adds the requested write to the model, because the node has accepted it.
    pub fn wrote(&mut self, node: &Node) {
        if let Some((key, write)) = self.requested.take() {
            self.own.add(node, &key, &write);
        }
    }

    /// Notes a report that a fold has dropped a write.
    pub fn dropped(&mut self, key: &[u8], writer: Option<NodeId>) {
        self.own.note_report(key, writer);
    }

    /// Returns the members that hold other keys or values than they should, each with an error message.
    pub fn wrong<O: Observer>(
        &self,
        world: &World<O>,
        oracle: &Oracle,
        judgements: &mut Judgements,
    ) -> Vec<(HostId, String)> {
        let census = Census::take(world);
        let sides: BTreeSet<usize> = census.members().map(|process| process.side).inserted();
        let mut all = Vec::new();
        for side in sides {
            let members: Vec<&ProcessView> = census.members().filter(|process| process.side == side).collect();
            let any_full = members.iter().any(|process| process.state_full);
            let nodes: Vec<(HostId, &Node)> =
                members.iter().filter_map(|process| Some((process.host, world.node(process.host)?))).collect();
            let boots = nodes.iter().map(|(_, node)| node.me().boot).inserted();
            let first = nodes.first().map(|(_, node)| OwnEntries::at(node));
            all.extend(oracle.wrong(world.now(), &nodes, any_full, judgements));
            for (host, node) in &nodes {
                let held = OwnEntries::at(node);
                let wrong = self.own.wrong(world.now(), &boots, &held, any_full, judgements);
                let wrong = wrong.or_else(|| {
                    if any_full {
                        nodes.iter().find_map(|(_, owner)| self.own.lacks_received(world.now(), owner, node))
                    } else {
                        held.difference(first.as_ref()?)
                    }
                });
                let wrong_root = || {
                    let (root, expected) = (node.state_root(), node.state_root_anew());
                    let what = || format!("has state fingerprint {root:016x}, but its entries give {expected:016x}");
                    (root != expected).then(what)
                };
                all.extend(wrong.or_else(wrong_root).map(|what| (*host, what)));
            }
        }
        all
    }
}
