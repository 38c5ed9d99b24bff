//! Derives from the played faults which processes must know the seats of the voters, and so whether a side of a partition
//! cannot be told from a new cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::CheckedWorld;
use super::conditions::Conditions;
use crate::config::Voters;
use crate::sim::{FolderEvent, HostId};
use crate::types::{BootId, Instant, Span};

/// The voters have agreed on seats, and told all members, after this many times `fence_ttl` without a fault.
const SEATED_AFTER_TTLS: u32 = 4;

/// The knowledge of seats that the hosts must have.
#[derive(Debug, Default)]
pub(super) struct Seats {
    known: BTreeMap<HostId, Known>,
    /// The hosts whose folders may be older than their last process.
    spoiled: BTreeSet<HostId>,
}

/// The last time at which a process must have known the seats.
#[derive(Clone, Copy, Debug)]
struct Known {
    at: Instant,
    by: BootId,
    seats: u32,
}

/// Returns the voters that are declared on a host.
pub(super) fn declared(world: &CheckedWorld, host: HostId) -> Option<&Voters> {
    world.hosts[host.index()].spec.params.voters.as_ref()
}

pub(super) fn is_voter(world: &CheckedWorld, host: HostId) -> bool {
    let tags = world.hosts[host.index()].spec.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    declared(world, host).is_some_and(|voters| voters.include(tags))
}

/// Returns the number of voters that have started and not left. Those for whose time of leaving `counts` is true are included.
pub(super) fn voters(world: &CheckedWorld, conditions: &Conditions, counts: impl Fn(Instant) -> bool) -> u32 {
    let remains = |host: &HostId| {
        let last = conditions.instances.iter().rfind(|one| one.host == *host);
        last.is_some_and(|last| last.ended_at.is_none_or(&counts) || last.has_crashed)
    };
    world.hosts().filter(remains).filter(|host| is_voter(world, *host)).count() as u32
}

impl Seats {
    pub fn note_folder(&mut self, host: HostId, event: FolderEvent) {
        if matches!(event, FolderEvent::Damaged | FolderEvent::Restored | FolderEvent::SnapshotFailed) {
            self.spoiled.insert(host);
        }
    }

    /// Notes that all processes know the seats, if all declared voters have run without a fault for long enough.
    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, ttl: Span) {
        let (now, long_ago) = (world.now(), world.now() - ttl * SEATED_AFTER_TTLS);
        let running = || world.hosts().filter_map(|host| conditions.instance(host));
        let seats = running().filter(|one| is_voter(world, one.host)).count() as u32;
        let is_undisturbed = ![conditions.cut, conditions.rough].iter().any(|last| last.since(long_ago))
            && conditions.instances.iter().all(|one| one.ended_at.unwrap_or(one.started_at) < long_ago);
        if is_undisturbed && running().all(|one| declared(world, one.host).is_some_and(|all| all.count() <= seats)) {
            running().for_each(|one| _ = self.known.insert(one.host, Known { at: now, by: one.boot, seats }));
        }
    }

    /// Returns whether the process on a host must know seats that are in force. They may be void once half of their holders
    /// have left or were removed.
    pub fn are_known_at(&self, world: &CheckedWorld, conditions: &Conditions, host: HostId) -> bool {
        let (Some(known), Some(instance)) = (self.known.get(&host), conditions.instance(host)) else { return false };
        let has_folder = world.build(host).has_folder() && !self.spoiled.contains(&host);
        let ended =
            conditions.instances.iter().filter(|one| one.ended_at >= Some(known.at) && is_voter(world, one.host));
        let ended: BTreeSet<HostId> = ended.map(|one| one.host).collect();
        (known.by == instance.boot || has_folder) && ended.len() as u32 * 2 < known.seats
    }

    /// Returns whether the side of a host cannot be told from a new cluster: more voters have started than one of its members
    /// had declared at its own start, the side has a majority of that number, and none of its processes must know seats.
    ///
    /// With more hosts than `limits.members`, a cluster can stay apart from another one without a cut.
    pub fn is_like_new_cluster(&self, world: &CheckedWorld, conditions: &Conditions, host: HostId) -> bool {
        let overfull = world.node(host).filter(|node| world.hosts().count() as u32 > node.params().limits().members);
        let is_near = |other: &HostId| {
            let id = world.id(*other);
            !conditions.cut_from.contains_key(&(host.min(*other), host.max(*other)))
                && overfull.is_none_or(|node| node.members().any(|member| member.id == id && member.state.is_up()))
        };
        let side = || world.hosts().filter(is_near).filter(|other| conditions.instance(*other).is_some());
        let declared_at_start =
            side().filter_map(|other| world.node(other)?.params().voters.as_ref()).map(Voters::count);
        let Some(declared) = declared_at_start.min() else { return false };
        (!conditions.cut_from.is_empty()
            || overfull.is_some() && !conditions.members(world).all(|(it, _)| is_near(&it)))
            && declared < voters(world, conditions, |left_at| conditions.cut.since(left_at))
            && side().filter(|other| is_voter(world, *other)).count() as u32 * 2 > declared
            && !side().any(|other| self.are_known_at(world, conditions, other))
    }
}
