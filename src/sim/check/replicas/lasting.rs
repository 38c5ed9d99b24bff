//! Finds the attributes that must keep a value even if their last write dies with its owner: the durable ones without a
//! time to live, of which all members have held a value.

use std::collections::{BTreeMap, BTreeSet};

use super::LogId;
use crate::node::Node;
use crate::types::{BootId, Instant, NodeId};

/// The attributes whose last write is durable and has no time to live, and the members that have held them.
#[derive(Debug, Default)]
pub(super) struct Lasting {
    keys: BTreeMap<(NodeId, Vec<u8>), Series>,
    members: BTreeMap<BootId, Member>,
    /// Whether a member has held over one and a half times a limit of its store. It then waits for fewer successors.
    pub was_crowded: bool,
}

/// The writes of an attribute since the last one that was of another kind.
#[derive(Debug)]
struct Series {
    /// The generation and the version of the first.
    first: (u32, u64),
    last_at: Instant,
    /// The processes that have held one of them, and have lacked no earlier version of its log.
    holders: BTreeSet<BootId>,
}

/// The last step of a process as a member.
#[derive(Debug)]
struct Member {
    at: Instant,
    /// Changes with the store, which is only read then.
    mark: (u64, u64),
}

impl Lasting {
    /// Notes a write that lasts.
    pub fn add(&mut self, at: Instant, log: LogId, version: u64, key: &[u8]) {
        let new = Series { first: (log.generation, version), last_at: at, holders: BTreeSet::new() };
        self.keys.entry((log.owner, key.to_vec())).or_insert(new).last_at = at;
    }

    /// Notes any other write.
    pub fn remove(&mut self, owner: NodeId, key: &[u8]) {
        self.keys.remove(&(owner, key.to_vec()));
    }

    /// Notes what a member holds after a step.
    pub fn stepped(&mut self, at: Instant, node: &Node) {
        let (boot, counters) = (node.me().boot, node.counters());
        let mark = (counters.state_new + counters.state_written, node.state_root());
        if self.members.insert(boot, Member { at, mark }).is_some_and(|before| before.mark == mark) {
            return;
        }
        let ((entries, _, bytes), limits) = (node.state_used(), node.params().limits());
        let used = [(entries as usize, limits.state_keys), (bytes, limits.state_bytes)];
        self.was_crowded |= used.iter().any(|(used, limit)| used * 2 > *limit as usize * 3);
        for ((owner, key), series) in self.keys.iter_mut().filter(|(_, series)| !series.holders.contains(&boot)) {
            let Some(held) = node.state(Instant::ZERO, *owner, key) else { continue };
            if (held.life, held.version) >= series.first && held.version <= node.watermark(*owner, held.life) {
                series.holders.insert(boot);
            }
        }
    }

    /// Whether a process has still been a member after a time.
    pub fn was_member_after(&self, process: BootId, time: Instant) -> bool {
        self.members.get(&process).is_some_and(|member| member.at > time)
    }

    /// Whether each process that has been a member since the last write of an attribute has held a value of it.
    pub fn was_held_by_all(&self, owner: NodeId, key: &[u8]) -> bool {
        self.keys.get(&(owner, key.to_vec())).is_some_and(|series| {
            self.members.iter().all(|(boot, member)| member.at < series.last_at || series.holders.contains(boot))
        })
    }
}
