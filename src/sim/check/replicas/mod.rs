//! Checks that all members hold exactly the keys and values that were written, once all faults are repaired and all
//! updates have spread. Shared keys are left to the [`Oracle`].
//!
//! The check keeps a simple reference model, which contains each write that a node has accepted. Members that can
//! exchange datagrams must hold the keys and values of that model. There are four exceptions:
//!
//! - If an owner has died or restarted, its last writes may have reached no other member. Each member says up to which
//!   version it has received all writes. Only writes up to the highest of these versions are required. If the last
//!   write of a key reached no other member, the earlier ones may be missing too, because the last one replaced them.
//!   This includes the last write of a process that has lost its name. Some attributes must keep a value even then
//!   (see `lasting`).
//! - If two processes of one name had the same generation (the number that counts the starts of a name), the model does
//!   not know which of their writes remain. Members must only agree with each other. The check compares the entries
//!   themselves, because an error in a node could leave entries out of its fingerprint (rule R12 in `docs/rules.md`).
//! - If some member has no room for another key, a member may lack writes, but not those that it says it has received
//!   (rule R8).
//! - A durable key of an earlier generation may come back from a member or a data folder that has missed its removal for
//!   longer than `tombstone_retention` (see `removals`).

mod lasting;
mod overwrites;
mod owned;
mod removals;

use std::collections::{BTreeMap, BTreeSet};

use super::census::{Census, ProcessView};
use super::excuses::Judgements;
use super::folders::Folders;
use super::oracle::Oracle;
use crate::node::Node;
use crate::sim::check::disturbance::Disturbance;
use crate::sim::inserted::Inserted;
use crate::sim::{FolderEvent, HostId, Observer, World, Written};
use crate::types::{BootId, Instant, NodeId, Phase};
use owned::{OwnEntries, OwnKeys, OwnWrite};

/// Identifies a log: the writes that an owner has made in one generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LogId {
    owner: NodeId,
    /// The number that counts the starts of the owner's name.
    generation: u32,
}

/// For each log, the version up to which all writes have arrived.
type Versions = BTreeMap<LogId, u64>;

/// The reference model: all writes that nodes have accepted, and the processes that made them.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    own: OwnKeys,
    pub disturbance: Disturbance,
    /// The processes that have written each log. Usually there is only one. Two processes of one name can have the same
    /// generation if they were in two separated parts of a cluster, or if no running node remembered the first one.
    processes: BTreeMap<LogId, BTreeSet<BootId>>,
    /// The generation of each node that is a member now, by host. This number counts the starts of the node's name.
    members: BTreeMap<HostId, u32>,
    /// The versions up to which the process of each host has received each log, if it has a data folder.
    received: BTreeMap<HostId, Versions>,
    folders: Folders<Versions>,
    /// The versions that the process of each host must have read from its data folder.
    restored: BTreeMap<HostId, Versions>,
    /// The write that a program has requested from a node, until the node has accepted it.
    requested: Option<OwnWrite>,
}

/// The writes that have reached at least one member of a group of members.
pub(super) struct ReceivedWrites {
    /// For each log (the writes of one owner in one generation), the version up to which all writes have arrived.
    /// `u64::MAX` if the owner itself is in the group.
    complete: Versions,
    /// The generation of each member of the group: the number that counts the starts of its name.
    up: BTreeMap<NodeId, u32>,
    /// The processes of these members.
    boots: BTreeSet<BootId>,
    /// The logs that several processes of the same name have written, so that the model does not know which writes
    /// remain.
    ambiguous: BTreeSet<LogId>,
}

impl ReceivedWrites {
    /// Returns whether the write with this version has reached at least one member of the group.
    fn contains(&self, log: LogId, version: u64) -> bool {
        self.complete.get(&log).is_some_and(|complete| version <= *complete)
    }

    /// Keeps only the writes that the member `node` says it has received.
    fn only_at(self, node: &Node) -> Self {
        let complete = self.complete.into_keys().map(|log| (log, node.watermark(log.owner, log.generation))).inserted();
        Self { complete, ..self }
    }
}

/// Returns the log to which a node adds its writes at present. It has a new log in each generation.
fn present_log(node: &Node) -> LogId {
    LogId { owner: node.me().id, generation: node.me().incarnation.generation() }
}

impl Replicas {
    /// Notes that a new process has started on a host.
    pub fn started(&mut self, host: HostId) {
        self.members.remove(&host);
        self.received.remove(&host);
        self.restored.remove(&host);
    }

    pub const fn note_loss(&mut self, permille: u32) {
        self.own.overwrites.has_heavy_loss = permille > 500;
    }

    pub fn folder(&mut self, host: HostId, event: FolderEvent) {
        let received = self.received.entry(host).or_default();
        if let Some(restored) = self.folders.note(host, event, || received.clone()) {
            self.restored.insert(host, restored);
        }
    }

    /// Notes the present generation of a node (the number that counts the starts of its name), after each step.
    pub fn stepped(&mut self, at: Instant, host: HostId, node: &Node) {
        let log = present_log(node);
        if let Some(received) = self.received.get_mut(&host).filter(|_| node.snapshot_due().is_some()) {
            received.extend(self.own.logs().map(|log| (log, node.watermark(log.owner, log.generation))));
        }
        self.own.removals.note_stale_values(at, node, self.disturbance);
        if node.phase() != Phase::Joined {
            self.members.remove(&host);
            return;
        }
        self.own.removals.stepped(at, node);
        self.own.lasting.stepped(at, node);
        self.own.overwrites.stepped(at, node, self.disturbance);
        self.own.note_renewed(log, node);
        let before = self.members.insert(host, log.generation);
        if before == Some(log.generation) {
            return;
        }
        self.processes.entry(log).or_default().insert(node.me().boot);
        let Some(before) = before else { return };
        // The node has taken a new generation, as after a restart, but goes on running. It writes its current entries
        // again in the new generation, so the model does the same.
        self.own.renew(at, LogId { generation: before, ..log }, log, node);
    }

    /// Notes that a program requests a write from a node.
    pub fn writing(&mut self, what: &Written<'_>) {
        self.requested = match what {
            Written::Own(write) => Some(OwnWrite::of(write)),
            Written::Shared(_) => None,
        };
    }

    /// Adds the requested write to the model, because the node has accepted it.
    pub fn wrote(&mut self, at: Instant, node: &Node) {
        let log = present_log(node);
        let version = node.watermark(log.owner, log.generation);
        if let Some(write) = self.requested.take() {
            self.own.add(log, write.accepted(at, node.me().boot, version), node.params().tombstone_retention);
        }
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
            let received = || self.received_writes(&nodes);
            let first = nodes.first().map(|(_, node)| OwnEntries::at(node));
            all.extend(oracle.wrong(world.now(), &nodes, any_full, judgements));
            for (host, node) in &nodes {
                let held = OwnEntries::at(node);
                let wrong = self.own.wrong(world.now(), &received(), &held, any_full, judgements);
                let wrong = wrong.or_else(|| {
                    if any_full {
                        self.own.missing_received(world.now(), &received().only_at(node), &held)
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

    /// Returns the writes that at least one of these members has received, or has read from its data folder.
    fn received_writes(&self, nodes: &[(HostId, &Node)]) -> ReceivedWrites {
        let mut received = ReceivedWrites {
            complete: BTreeMap::new(),
            up: BTreeMap::new(),
            boots: BTreeSet::new(),
            ambiguous: BTreeSet::new(),
        };
        for (host, node) in nodes {
            for log in self.processes.keys() {
                let complete = received.complete.entry(*log).or_default();
                let restored = self.restored.get(host).and_then(|versions| versions.get(log)).copied().unwrap_or(0);
                *complete = (*complete).max(restored).max(node.watermark(log.owner, log.generation));
            }
            let log = present_log(node);
            received.up.insert(log.owner, log.generation);
            received.boots.insert(node.me().boot);
            received.complete.insert(log, u64::MAX);
        }
        received.ambiguous = self.reused_logs().inserted();
        received
    }

    /// Returns the logs that have been those of several processes.
    fn reused_logs(&self) -> impl Iterator<Item = LogId> {
        self.processes.iter().filter(|(_, processes)| processes.len() > 1).map(|(log, _)| *log)
    }
}
