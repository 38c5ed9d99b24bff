//! Checks the promises of fences: they exclude each other, they end before their holder is released, and they are valid
//! while nothing is wrong. The first two hold whatever the network does, but only if each voter has a name of its own.

use super::conditions::{Conditions, Instance};
use super::{CheckedWorld, Promise, Verdicts};
use crate::config::{Standing, Voters};
use crate::events::MemberRef;
use crate::node::Node;
use crate::sim::HostId;
use crate::types::{Instant, Span};

/// The longest time for which a vote counts or binds, in thousandths of `fence_ttl`, if a clock is slow.
const SLOWEST_TTL_PERMILLE: u64 = 1_500;
/// Members that have come together have their fences after this many times `fence_ttl`: the votes for their release must
/// stop binding, and they must ask again.
const VALID_AFTER_TTLS: u32 = 3;

/// The past events on which the promises of fences depend.
#[derive(Debug, Default)]
pub(crate) struct Fences {
    /// The last time at which the cluster was calm, and all members had valid fences.
    held_at: Option<Instant>,
    /// Whether a side of a partition [could not be told from a new cluster](looks_new).
    has_second_cluster: bool,
}

/// Returns whether the fence of the node on a host is valid now. The process may be paused.
fn is_valid(world: &CheckedWorld, host: HostId) -> bool {
    world.node(host).is_some_and(|node| node.fence_deadline() > Instant::ZERO + world.clock(host))
}

/// Returns whether the side of a host is like a new cluster: more voters have started than one of its members had
/// declared at its own start, none of its members knows seats, and all its voters count a majority.
fn looks_new(world: &CheckedWorld, conditions: &Conditions, host: HostId) -> bool {
    let is_near = |other: &HostId| !conditions.cut_from.contains_key(&(host.min(*other), host.max(*other)));
    let side = || world.hosts().filter(is_near).filter_map(|other| Some((other, world.node(other)?)));
    let is_majority = |node: &Node| node.seen_voters().is_some_and(|seen| seen.standing() == Standing::Majority);
    let declared_at_start = side().filter_map(|(_, node)| node.params().voters.as_ref()).map(Voters::count);
    !conditions.cut_from.is_empty()
        && side().all(|(other, node)| node.seated_voters().is_empty() && (!is_voter(world, other) || is_majority(node)))
        && declared_at_start.min().is_some_and(|declared| declared < voters(world, conditions))
}

/// Returns the number of voters that have started and not left. Without seats, a member that was cut off never learns
/// that a voter has left meanwhile, so such a voter counts too.
fn voters(world: &CheckedWorld, conditions: &Conditions) -> u32 {
    let has_no_seats = conditions.members(world).all(|(_, node)| node.seated_voters().is_empty());
    let was_cut_at = |at: Instant| conditions.cut.since(at) && has_no_seats;
    let remains = |host: &HostId| {
        let last = conditions.instances.iter().rfind(|one| one.host == *host);
        last.is_some_and(|last| last.ended_at.is_none_or(was_cut_at) || last.has_crashed)
    };
    world.hosts().filter(remains).filter(|host| is_voter(world, *host)).count() as u32
}

/// Returns the voters that are declared on a host.
fn declared(world: &CheckedWorld, host: HostId) -> Option<&Voters> {
    world.hosts[host.index()].spec.params.voters.as_ref()
}

fn is_voter(world: &CheckedWorld, host: HostId) -> bool {
    let tags = world.hosts[host.index()].spec.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    declared(world, host).is_some_and(|voters| voters.include(tags))
}

impl Fences {
    /// Returns whether fences promise anything. The margin of older members covers only clocks that are 3 % apart.
    fn is_promised(&self, world: &CheckedWorld, conditions: &Conditions) -> bool {
        let exceeds_older_margin = world.observer.0.exactly_once.drift_permille * 2 >= 30;
        let is_older_at_risk = exceeds_older_margin && conditions.older.since(Instant::ZERO);
        !(conditions.has_namesakes || self.has_second_cluster || is_older_at_risk)
    }

    /// Checks that no process of a released member has a valid fence.
    pub fn judge_release(
        &self,
        world: &CheckedWorld,
        conditions: &Conditions,
        host: HostId,
        member: &MemberRef,
        verdicts: &mut Verdicts,
    ) {
        if self.is_promised(world, conditions) {
            let has_fence = world.hosts().any(|other| world.id(other) == member.id && is_valid(world, other));
            let what = || format!("has released {}, whose fence is valid", member.name);
            verdicts.judge(Promise::Released, host, has_fence.then(what));
        }
    }

    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        self.has_second_cluster |=
            conditions.members(world).any(|(host, _)| is_valid(world, host) && looks_new(world, conditions, host));
        let fence = conditions.members(world).find_map(|(_, node)| node.params().fence.as_ref());
        let Some(fence) = fence.filter(|_| self.is_promised(world, conditions)) else { return };
        judge_pairs(world, conditions, fence.ttl, verdicts);
        self.judge_members(world, conditions, fence.ttl, verdicts);
    }

    /// Checks that all members have fences if a majority of the voters has run for long enough, and that they keep them
    /// while members come and go in an orderly way.
    fn judge_members(&mut self, world: &CheckedWorld, conditions: &Conditions, ttl: Span, verdicts: &mut Verdicts) {
        let now = world.now();
        let members = || conditions.members(world).filter(|(_, node)| node.params().fence.is_some());
        let is_established =
            |instance: &Instance| instance.joined_at.is_some_and(|at| now.since(at) > ttl * VALID_AFTER_TTLS);
        let is_old = |host: HostId| conditions.instance(host).is_some_and(is_established);
        let running = members().filter(|(host, _)| is_voter(world, *host) && is_old(*host)).count() as u32;
        let declared = members().filter_map(|(host, _)| declared(world, host)).map(Voters::count).max().unwrap_or(0);
        let all = declared.max(voters(world, conditions));
        if running <= all / 2 {
            self.held_at = None;
            return;
        }
        let long_ago = now - ttl * VALID_AFTER_TTLS;
        let has_recovered = conditions.together_since.is_some_and(|since| since < long_ago)
            && !conditions.lossy.since(long_ago)
            && conditions.instances.iter().all(|one| one.ended_at.is_none_or(|at| at < long_ago));
        let is_undisturbed = |at: Instant| {
            ![conditions.lossy, conditions.rough, conditions.cut].iter().any(|last| last.since(at))
                && conditions.instances.iter().all(|one| !one.has_crashed || one.ended_at < Some(at))
        };
        self.held_at = if has_recovered { Some(now) } else { self.held_at.filter(|at| is_undisturbed(*at)) };
        if self.held_at.is_none() {
            return;
        }
        for (host, _) in members().filter(|(host, _)| is_old(*host)) {
            let what = || format!("has no valid fence, although it reaches {running} of {all} voters");
            verdicts.judge(Promise::FenceHeld, host, (!is_valid(world, host)).then(what));
        }
    }
}

/// Checks that for any two valid fences there is a host with which both holders could recently exchange datagrams.
fn judge_pairs(world: &CheckedWorld, conditions: &Conditions, ttl: Span, verdicts: &mut Verdicts) {
    if conditions.cut_from.is_empty() {
        return;
    }
    let recently = world.now() - ttl.permille(SLOWEST_TTL_PERMILLE);
    let reached = |a: HostId, b: HostId| conditions.cut_from.get(&(a.min(b), a.max(b))).is_none_or(|at| *at > recently);
    let own = || world.hosts().filter(|host| !conditions.foreign.contains(host));
    let holders: Vec<HostId> = own().filter(|host| is_valid(world, *host)).collect();
    for (nth, host) in holders.iter().enumerate() {
        let is_apart = |other: &&HostId| !own().any(|voter| reached(*host, voter) && reached(**other, voter));
        let what = |other: &HostId| format!("has a valid fence, and so has {} on the other side", world.name(*other));
        verdicts.judge(Promise::OneFence, *host, holders[..nth].iter().find(is_apart).map(what));
    }
}
