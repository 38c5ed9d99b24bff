//! Follows the seats of the voters: which processes have shared them, and whether the running voters still hold them.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::extensions::seating::{Lineage, Seat, Seating, VoterId};
use bruit::internals::{NodeHooks, ParamsHooks, SeatingHooks, is_held_by};
use bruit::{Instant, Node, Phase, Voters};
use bruit_sim::{FolderEvent, HostId};

use super::CheckedWorld;
use super::conditions::Conditions;

/// The past of the seats.
#[derive(Debug, Default)]
pub(super) struct Seats {
    /// The seats that each folder has known, and each process without one.
    known: BTreeMap<VoterId, Known>,
    /// Whether a snapshot has failed since the last look.
    has_failed_disk: bool,
    /// The last time at which that was so. No ballot needs to end then.
    pub disk_failed_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct Known {
    lineages: BTreeSet<Lineage>,
    /// The last look at which another lineage was added to them.
    changed_at: Option<Instant>,
}

/// Returns the voters that are declared on a host.
pub(super) fn declared(world: &CheckedWorld, host: HostId) -> Option<&Voters> {
    world.spec(host).params.voters()
}

pub(super) fn is_voter(world: &CheckedWorld, host: HostId) -> bool {
    let tags = world.spec(host).tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    declared(world, host).is_some_and(|voters| voters.include(tags))
}

/// Returns the number of voters that have started and not left.
pub(super) fn voters(world: &CheckedWorld, conditions: &Conditions) -> u32 {
    let remains = |host: &HostId| {
        let last = conditions.instances.iter().rfind(|one| one.host == *host);
        last.is_some_and(|last| last.ended_at.is_none() || last.has_crashed)
    };
    world.hosts().filter(remains).filter(|host| is_voter(world, *host)).count() as u32
}

impl super::Promises {
    /// Returns whether these members need an operator to get fences: they have seats that were founded apart, or they are too
    /// few of the voters in the seats of one of them, or in a first proposal.
    pub fn are_seats_lost<'n>(nodes: impl Iterator<Item = &'n Node>) -> bool {
        let members: Vec<(Seat, &Seating)> =
            nodes.filter(|node| node.phase() == Phase::Joined).filter_map(Node::seats).collect();
        let held =
            |seats: &[Seat]| seats.iter().filter(|seat| members.iter().any(|(me, _)| is_held_by(**seat, *me))).count();
        members.iter().any(|(_, seating)| {
            let Seating { seats, proposal, .. } = seating;
            let lacks_voters =
                if seating.has_seats() { 2 * held(seats) <= seats.len() } else { held(proposal) < proposal.len() };
            lacks_voters || members.iter().any(|(_, other)| seating.is_foreign_to(other))
        })
    }
}

impl Seats {
    pub fn note_folder(&mut self, event: FolderEvent) {
        self.has_failed_disk |= event == FolderEvent::SnapshotFailed;
    }

    pub fn look(&mut self, world: &CheckedWorld) {
        if core::mem::take(&mut self.has_failed_disk) {
            self.disk_failed_at = Some(world.now());
        }
        let seats = world.hosts().filter_map(|host| world.node(host)?.seats());
        for (me, seating) in seats.filter(|(_, seating)| seating.has_seats()) {
            let known = self.known.entry(me.voter).or_default();
            if known.lineages.insert(seating.lineage) && known.lineages.len() > 1 {
                known.changed_at = Some(world.now());
            }
        }
    }

    fn known_at(&self, world: &CheckedWorld, host: HostId) -> Option<&Known> {
        self.known.get(&world.node(host)?.seats()?.0.voter)
    }

    /// Returns whether the nodes on two hosts have ever shared seats. If not, they belong to two clusters.
    pub fn were_shared(&self, world: &CheckedWorld, hosts: [HostId; 2]) -> bool {
        let [a, b] = hosts.map(|host| self.known_at(world, host));
        a.zip(b).is_none_or(|(a, b)| !a.lineages.is_disjoint(&b.lineages))
    }

    /// Returns whether an operator has forced new seats, and the nodes on two hosts have not both had them since `since`.
    pub fn are_divided_by_force(&self, world: &CheckedWorld, hosts: [HostId; 2], since: Instant) -> bool {
        let [Some(a), Some(b)] = hosts.map(|host| self.known_at(world, host)) else { return false };
        let is_forced = [a, b].iter().any(|known| known.lineages.iter().any(|lineage| lineage.forced > 0));
        let differ = a.lineages.last() != b.lineages.last() || a.changed_at.max(b.changed_at) >= Some(since);
        world.observer.0.removals > 0 && is_forced && differ
    }
}
