//! Checks that the smaller side of a partition makes the larger one lose no write, whether a notice reports it or not.
//!
//! The check uses *tallies*: counters to which nodes only add 1. They need no model: a tally that has fallen has lost a
//! write. The sides follow from the cuts that were played, and not from what the nodes believe.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::{ParamsFields, ParamsHooks};
use bruit::{Instant, Node, SharedValue};
use bruit_sim::HostId;

use super::conditions::Conditions;
use super::seats::is_voter;
use super::{CheckedWorld, Promise, Verdicts};
use crate::check::Violation;
use crate::check::excuses::{Excuse, Judgements, first_of};

/// A process without a folder knows the size of its cluster when it has been a member for this many probe intervals.
const INFORMED_AFTER_INTERVALS: u32 = 1;

/// The tallies, and the present partition.
#[derive(Debug, Default)]
pub(super) struct Sides {
    /// For each tally, the highest value that all members of a larger side have held.
    floors: BTreeMap<String, i64>,
    partition: Option<Partition>,
    /// The last time at which a partition was seen.
    parted_at: Option<Instant>,
    /// Whether the history has had faults with which it is not clear which side is the larger one.
    is_void: bool,
    /// The first fault by which the manual permits the smaller side to fold.
    excuse: Option<Excuse>,
}

/// A partition of a calm cluster into two sides.
#[derive(Debug)]
struct Partition {
    began_at: Instant,
    /// The members on the larger side when it began.
    larger: BTreeSet<HostId>,
}

impl Sides {
    /// Notes the key of a tally.
    pub fn note_tally(&mut self, key: &str) {
        self.floors.entry(key.to_owned()).or_default();
    }

    /// Notes the tallies that the larger side of a partition holds.
    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        if self.floors.is_empty() || self.is_void {
            return;
        }
        self.is_void = conditions.has_namesakes;
        if conditions.cut_from.is_empty() {
            self.partition = None;
            return;
        }
        if self.partition.is_none() {
            self.partition = self.new_partition(world, conditions);
        }
        self.parted_at = Some(world.now());
        let Some((partition, smaller)) =
            self.partition.as_ref().and_then(|it| Some((it, it.smaller(world, conditions)?)))
        else {
            self.is_void = true;
            return;
        };
        let larger = &partition.larger;
        let has_grown = weight(world, &smaller) > weight(world, larger);
        self.excuse = self.excuse.or(first_of([
            (Excuse::SMALLER_SIDE_REMOVES, world.observer.0.removals > 0),
            (Excuse::SMALLER_SIDE_GROWS, has_grown),
            (
                Excuse::SMALLER_SIDE_FORGETS,
                !smaller.iter().any(|host| partition.is_remembered_at(world, conditions, *host)),
            ),
        ]));
        let holders = || conditions.members(world).filter(|(host, _)| larger.contains(host));
        for (key, floor) in &mut self.floors {
            *floor = holders().map(|(_, node)| tally(node, key)).min().unwrap_or(0).max(*floor);
        }
        if let Some((host, _)) = holders().next() {
            verdicts.judge(Promise::LargerSideKeeps, host, None);
        }
    }

    /// Returns the partition that has just begun, if all processes were together before it.
    fn new_partition(&self, world: &CheckedWorld, conditions: &Conditions) -> Option<Partition> {
        let began_at = conditions.cuts_changed_at;
        let starts = conditions.instances.iter().map(|one| one.started_at).filter(|at| *at <= began_at);
        if conditions.calm_at < starts.max().max(self.parted_at) {
            return None;
        }
        let was_there = |host: &HostId| conditions.instance(*host).is_some_and(|one| one.started_at < began_at);
        let members: Vec<HostId> = world.hosts().filter(was_there).collect();
        let first = *members.first()?;
        let (near, far): (BTreeSet<_>, BTreeSet<_>) =
            members.iter().partition(|host| !is_cut(conditions, first, **host));
        let larger = if weight(world, &near) > weight(world, &far) { near } else { far };
        Some(Partition { began_at, larger })
    }

    /// Returns a violation if a tally is lower at a member than the larger side had it. The result is valid once
    /// all members agree.
    pub fn fallen(&self, world: &CheckedWorld, conditions: &Conditions, judgements: &mut Judgements) -> Vec<Violation> {
        if self.is_void {
            return Vec::new();
        }
        let fallen = |(host, node): (HostId, &Node)| {
            let (key, floor) = self.floors.iter().find(|(key, floor)| tally(node, key) < **floor)?;
            let what = format!("holds {} as {key}, but the larger side of a partition had {floor}", tally(node, key));
            Some(Promise::LargerSideKeeps.broken(world.now(), host, what))
        };
        judgements.unless(conditions.members(world).find_map(fallen), self.excuse).into_iter().collect()
    }
}

impl Partition {
    /// Returns the hosts on the other side than the larger one, if there are still just two sides.
    fn smaller(&self, world: &CheckedWorld, conditions: &Conditions) -> Option<BTreeSet<HostId>> {
        let first = *self.larger.first()?;
        let smaller: BTreeSet<HostId> = world.hosts().filter(|host| is_cut(conditions, first, *host)).collect();
        let is_clean = |a: &HostId| world.hosts().all(|b| is_cut(conditions, *a, b) != smaller.contains(&b));
        (smaller.iter().all(is_clean) && smaller.is_disjoint(&self.larger)).then_some(smaller)
    }

    /// Returns whether a host can know the other side: by its data folder, or by a process that has been a member for a while.
    fn is_remembered_at(&self, world: &CheckedWorld, conditions: &Conditions, host: HostId) -> bool {
        let interval = world.spec(host).params.probe_interval();
        let joined_at = conditions.instance(host).and_then(|one| one.joined_at);
        let was_member = conditions.instances.iter().any(|one| one.host == host && one.started_at < self.began_at);
        was_member && world.build(host).has_folder()
            || joined_at.is_some_and(|at| world.now().since(at) > interval * INFORMED_AFTER_INTERVALS)
    }
}

fn is_cut(conditions: &Conditions, a: HostId, b: HostId) -> bool {
    conditions.cut_from.contains_key(&(a.min(b), a.max(b)))
}

/// Returns the number of voters among some hosts, or of all of them if no voters are declared.
fn weight(world: &CheckedWorld, hosts: &BTreeSet<HostId>) -> usize {
    let counts = |host: &&HostId| world.spec(**host).params.voters().is_none() || is_voter(world, **host);
    hosts.iter().filter(counts).count()
}

fn tally(node: &Node, key: &str) -> i64 {
    if let Some((_, SharedValue::Number(sum))) = node.shared(key.as_bytes()) { sum } else { 0 }
}
