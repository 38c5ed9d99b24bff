//! Checks the promises of fences: they exclude each other, they end before their holder is released, and they are valid
//! while nothing is wrong. The first two hold whatever the network does, but only if each voter has a name of its own.

use super::conditions::{Conditions, Instance};
use super::seats::{Seats, declared, is_voter, voters};
use super::{CheckedWorld, Promise, Verdicts};
use crate::config::Voters;
use crate::node::Node;
use crate::sim::HostId;
use crate::sim::check::excuses::{Excuse, first_of};
use crate::types::{Instant, NodeId, Span};
use crate::wire::State;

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
    /// The last time at which [`misses_leavers`] held for all members.
    missed_leavers_at: Option<Instant>,
    pub(super) seats: Seats,
    /// Whether a side of a partition [was like a new cluster](Seats::is_like_new_cluster), and the members have not
    /// recovered from it yet.
    has_second_cluster: bool,
    /// The number of removals that were looked at.
    removals: u32,
    /// Whether an operator has removed members during a partition, and the members have not recovered from it yet.
    has_removed_side: bool,
    /// The reason why the running voters were a majority at the last look, but held no majority of the seats.
    pub(super) lack_of_seats: Option<Excuse>,
}

/// Returns whether the fence of the node on a host is valid now. The process may be paused.
fn is_valid(world: &CheckedWorld, host: HostId) -> bool {
    world.node(host).is_some_and(|node| node.fence_deadline() > Instant::ZERO + world.clock(host))
}

impl Fences {
    /// Returns the one of three excuses that applies, if any: for a name that is used twice, for a side that is like a new
    /// cluster, and for a side that was removed.
    fn excuse(
        &self,
        world: &CheckedWorld,
        conditions: &Conditions,
        [names, side, removal]: [Excuse; 3],
    ) -> Option<Excuse> {
        let is_voter_with_namesake = |host: HostId| {
            is_voter(world, host) && world.hosts().any(|other| other != host && world.id(other) == world.id(host))
        };
        first_of([
            (names, conditions.has_namesakes && world.hosts().any(is_voter_with_namesake)),
            (side, self.has_second_cluster),
            (removal, self.has_removed_side),
        ])
    }

    /// Checks that no process of a released member has a valid fence.
    pub fn judge_release(
        &self,
        world: &CheckedWorld,
        conditions: &Conditions,
        host: HostId,
        member: NodeId,
        verdicts: &mut Verdicts,
    ) {
        let has_fence = world.hosts().any(|other| world.id(other) == member && is_valid(world, other));
        let what = || format!("has released {member}, whose fence is valid");
        let excuses = [Excuse::RELEASE_OF_NAMESAKE, Excuse::RELEASE_BY_NEW_CLUSTER, Excuse::RELEASE_AFTER_REMOVAL];
        verdicts.judge_unless(Promise::Released, host, has_fence.then(what), self.excuse(world, conditions, excuses));
    }

    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        let Some(fence) = conditions.members(world).find_map(|(_, node)| node.params().fence.as_ref()) else {
            // Voters without fences have seats too, on which folds depend.
            let all_miss_leavers = conditions.members(world).all(|(_, node)| misses_leavers(world, conditions, node));
            self.lack_of_seats = all_miss_leavers.then_some(Excuse::FOLD_AFTER_MISSED_LEAVE);
            return;
        };
        self.seats.look(world, conditions, fence.ttl);
        self.note_second_cluster(world, conditions, fence.ttl);
        let excuses = [Excuse::FENCES_OF_NAMESAKES, Excuse::FENCE_OF_NEW_CLUSTER, Excuse::FENCES_AFTER_REMOVAL];
        judge_pairs(world, conditions, fence.ttl, self.excuse(world, conditions, excuses), verdicts);
        self.judge_members(world, conditions, fence.ttl, verdicts);
    }

    /// Notes whether a side is like a new cluster, or was removed. That ends when the cut has healed, the members have met or must have met,
    /// and the votes from before have expired.
    fn note_second_cluster(&mut self, world: &CheckedWorld, conditions: &Conditions, ttl: Span) {
        let long_ago = world.now() - ttl * VALID_AFTER_TTLS;
        let must_have_met = long_ago - conditions.recovery(world);
        if conditions.together_since.is_some_and(|since| since < long_ago)
            || !conditions.cut.since(must_have_met) && !conditions.rough.since(must_have_met)
        {
            (self.has_second_cluster, self.has_removed_side) = (false, false);
        }
        self.has_second_cluster |=
            conditions.members(world).any(|(host, _)| self.seats.is_like_new_cluster(world, conditions, host));
        let removals = world.observer.0.removals;
        let is_new = core::mem::replace(&mut self.removals, removals) != removals;
        self.has_removed_side |= is_new && !conditions.cut_from.is_empty();
    }

    /// Checks that all members have fences if a majority of the voters has run for long enough, and that they keep them
    /// while members come and go in an orderly way.
    fn judge_members(&mut self, world: &CheckedWorld, conditions: &Conditions, ttl: Span, verdicts: &mut Verdicts) {
        let now = world.now();
        let members = || conditions.members(world).filter(|(_, node)| node.params().fence.is_some());
        let is_established =
            |instance: &Instance| instance.member_since.is_some_and(|at| now.since(at) > ttl * VALID_AFTER_TTLS);
        let is_old = |host: HostId| conditions.instance(host).is_some_and(is_established);
        let running = members().filter(|(host, _)| is_voter(world, *host) && is_old(*host)).count() as u32;
        let declared = members().filter_map(|(host, _)| declared(world, host)).map(Voters::count).max().unwrap_or(0);
        let all = declared.max(voters(world, conditions, |_| false));
        let returned =
            members().filter(|(host, _)| is_old(*host) && has_returned_too_late(world, conditions, *host, ttl));
        let returned = returned.count() as u32;
        let lacks_seats = running > all / 2 && running - returned <= (all - returned) / 2;
        self.lack_of_seats = lacks_seats.then_some(Excuse::FOLD_WITHOUT_SEATS);
        if running <= all / 2 {
            self.held_at = None;
            return;
        }
        // The check of folds needs this reason also while fences are not judged.
        let all_miss_leavers = members().all(|(_, node)| misses_leavers(world, conditions, node));
        self.lack_of_seats = self.lack_of_seats.or(all_miss_leavers.then_some(Excuse::FOLD_AFTER_MISSED_LEAVE));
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
        // Without seats, a member that was cut off never learns that a voter has left meanwhile.
        let has_no_seats = members().all(|(_, node)| node.seated_voters().is_empty());
        let is_leave_missed =
            has_no_seats && running <= voters(world, conditions, |left_at| conditions.cut.since(left_at)) / 2;
        if all_miss_leavers {
            self.missed_leavers_at = Some(now);
        }
        let excuse = first_of([
            (Excuse::LEAVE_MISSED_WITHOUT_SEATS, is_leave_missed),
            (Excuse::LEAVE_MISSED_WITH_SEATS, self.missed_leavers_at >= Some(long_ago)),
            (Excuse::RETURN_WITHOUT_SEAT, !has_no_seats && lacks_seats),
        ]);
        for (host, _) in members().filter(|(host, _)| is_old(*host)) {
            let what = || format!("has no valid fence, although it reaches {running} of {all} voters");
            verdicts.judge_unless(Promise::FenceHeld, host, (!is_valid(world, host)).then(what), excuse);
        }
    }
}

/// Returns whether the running voters lack a majority of a node's seats only because some have left before the end of a cut,
/// and the node has not heard of that.
fn misses_leavers(world: &CheckedWorld, conditions: &Conditions, node: &Node) -> bool {
    let seats = node.seated_voters();
    let seated = || world.hosts().filter(|host| seats.contains(&world.id(*host)));
    let has_left_unseen = |host: &HostId| {
        let last = conditions.instances.iter().rfind(|one| one.host == *host);
        last.is_some_and(|last| !last.has_crashed && last.ended_at.is_some_and(|at| conditions.cut.since(at)))
            && node.member(world.id(*host)).is_none_or(|member| member.state == State::Dead)
    };
    let running = seated().filter(|host| conditions.instance(*host).is_some()).count();
    (running..running + seated().filter(has_left_unseen).count()).contains(&(seats.len() / 2))
}

/// Returns whether the voter on a host had left, and has not come back in time to get a seat before another one crashed.
fn has_returned_too_late(world: &CheckedWorld, conditions: &Conditions, host: HostId, ttl: Span) -> bool {
    let own = || conditions.instances.iter().filter(|one| one.host == host);
    let is_down =
        |one: &&Instance| one.has_crashed && is_voter(world, one.host) && conditions.instance(one.host).is_none();
    let has_missed_crash = |(former, next): (&Instance, &Instance)| {
        let mut crashes = conditions.instances.iter().filter(is_down).map(|other| other.ended_at);
        !former.has_crashed && crashes.any(|at| former.ended_at < at && at < Some(next.started_at + ttl))
    };
    is_voter(world, host) && own().zip(own().skip(1)).any(has_missed_crash)
}

/// Checks that for any two valid fences there is a host with which both holders could recently exchange datagrams.
fn judge_pairs(
    world: &CheckedWorld,
    conditions: &Conditions,
    ttl: Span,
    excuse: Option<Excuse>,
    verdicts: &mut Verdicts,
) {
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
        verdicts.judge_unless(Promise::OneFence, *host, holders[..nth].iter().find(is_apart).map(what), excuse);
    }
}
