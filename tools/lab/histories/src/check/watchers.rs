//! Checks that every member has two watchers, once all faults are repaired and all updates have spread. A watcher
//! probes the member as soon as it has been silent for a probe interval.

use std::collections::BTreeMap;

use bruit::internals::{NodeHooks, ParamsFields};
use bruit::{Node, NodeId, Phase};
use bruit_sim::{HostId, Observer, World};

use super::{Check, Judgements, Violation, violations};

/// The number of watchers that every member has, if there are that many other members.
const WATCHERS: usize = 2;

/// Returns a violation of [`Check::MissedDeath`] for each member that fewer than two others watch, so that its death
/// would be noticed late. The result is valid once [`disquiet`](super::disquiet) finds nothing.
///
/// Only members that reach each other in both directions, and that have room for each other, count. Clusters that probe
/// in random order are not checked.
#[must_use]
pub fn unwatched<O: Observer>(world: &World<O>) -> Vec<Violation> {
    judge_watchers(world, &mut Judgements::default())
}

/// Does the same as [`unwatched`], and counts the judgements.
pub(crate) fn judge_watchers<O: Observer>(world: &World<O>, judgements: &mut Judgements) -> Vec<Violation> {
    let members: Vec<(HostId, &Node)> = world.running().filter(|(_, node)| node.phase() == Phase::Joined).collect();
    if members.iter().any(|(_, node)| !node.params().ring_watch()) {
        return Vec::new();
    }
    let mut watchers: BTreeMap<NodeId, Vec<HostId>> = BTreeMap::new();
    for (host, node) in &members {
        node.watched().for_each(|id| watchers.entry(id).or_default().push(*host));
    }
    let mut found = Vec::new();
    for (host, node) in &members {
        let me = node.me();
        let connects = |other: HostId| world.network.connects(*host, other) && world.network.connects(other, *host);
        let peers: Vec<&(HostId, &Node)> = members
            .iter()
            .filter(|(other, peer)| other != host && connects(*other) && peer.member(me.id).is_some())
            .collect();
        let has = peers.iter().filter(|(peer, _)| watchers.get(&me.id).is_some_and(|all| all.contains(peer))).count();
        let what = || (*host, format!("{} in the zone {:?} has {has} watchers", me.name, me.zone));
        let wrong = (has < WATCHERS.min(peers.len())).then(what);
        found.extend(judgements.judge("watchers", wrong, None));
    }
    violations([(Check::MissedDeath, found)], world.now())
}
