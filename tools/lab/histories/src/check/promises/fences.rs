//! Checks the promises of fences: they exclude each other, they end before their holder is released, and they are valid
//! while nothing is wrong. The first two hold whatever happens, among nodes that have shared seats.

use bruit::internals::{NodeHooks, ParamsHooks, SeatingHooks};
use bruit::{Instant, Node, NodeId, Span, Voters};
use bruit_sim::HostId;

use super::conditions::{Conditions, Instance};
use super::seats::{Seats, declared, is_voter, voters};
use super::{CheckedWorld, Promise, Promises, Verdicts};
use crate::check::excuses::Excuse;

/// The longest time for which a vote counts or binds, in thousandths of `fence_ttl`, if a clock is slow.
const SLOWEST_TTL_PERMILLE: u64 = 1_500;
/// Members that have come together have their fences after this many times `fence_ttl`: the votes for their release must
/// stop binding, and they must ask again.
const VALID_AFTER_TTLS: u32 = 3;
/// A node tries again this soon after a snapshot has failed.
const SNAPSHOT_RETRY: Span = Span::secs(10);

/// The past events on which the promises of fences depend.
#[derive(Debug, Default)]
pub(crate) struct Fences {
    /// The last time at which the cluster was calm, and all members had valid fences.
    held_at: Option<Instant>,
    /// The last time at which a voter had ended or a link had failed, and [the seats were lost](Promises::are_seats_lost).
    lost_at: Option<Instant>,
    /// The last time at which the first seats could not be agreed, because not all declared voters ran.
    incomplete_at: Option<Instant>,
    pub(super) seats: Seats,
    /// Whether the running voters held no majority of the seats at the last look.
    pub(super) lacks_seats: bool,
}

/// Returns whether the fence of the node on a host is valid now. The process may be paused.
fn is_valid(world: &CheckedWorld, host: HostId) -> bool {
    world.node(host).is_some_and(|node| node.fence_deadline() > Instant::ZERO + world.clock(host))
}

impl Fences {
    /// Checks that no process of a released member has a valid fence.
    pub fn judge_release(
        &mut self,
        world: &CheckedWorld,
        conditions: &Conditions,
        host: HostId,
        member: NodeId,
        verdicts: &mut Verdicts,
    ) {
        self.seats.look(world);
        let holders = world.hosts().filter(|other| world.id(*other) == member && is_valid(world, *other));
        let pairs = holders.filter(|other| !conditions.foreign.contains(other)).map(|other| [host, other]);
        let (holder, is_forced) = self.find_rival(world, pairs).unzip();
        let what = holder.map(|_| format!("has released {member}, whose fence is valid"));
        verdicts.judge_unless(
            Promise::Released,
            host,
            what,
            is_forced.unwrap_or(false).then_some(Excuse::RELEASE_AFTER_FORCE),
        );
    }

    /// Returns the second host of a pair that has shared seats, and whether an operator has divided all such pairs.
    fn find_rival(&self, world: &CheckedWorld, pairs: impl Iterator<Item = [HostId; 2]>) -> Option<(HostId, bool)> {
        let is_forced = |pair: [HostId; 2]| {
            let ttl = world.node(pair[0]).and_then(|node| node.params().fence_ttl()).unwrap_or(Span::ZERO);
            self.seats.are_divided_by_force(world, pair, world.now() - ttl.permille(SLOWEST_TTL_PERMILLE))
        };
        let rivals = pairs.filter(|pair| self.seats.were_shared(world, *pair)).map(|pair| (pair[1], is_forced(pair)));
        rivals.min_by_key(|(_, is_forced)| *is_forced)
    }

    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
        self.seats.look(world);
        let had_faults = [conditions.cut, conditions.rough].iter().any(|last| last.since(Instant::ZERO))
            || conditions.instances.iter().any(|one| one.ended_at.is_some() && is_voter(world, one.host));
        let is_lost = had_faults && Promises::are_seats_lost(conditions.members(world).map(|(_, node)| node));
        // Voters without fences have seats too, on which folds depend.
        self.lacks_seats = is_lost;
        if is_lost {
            self.lost_at = Some(world.now());
        }
        if let Some(ttl) = conditions.members(world).find_map(|(_, node)| node.params().fence_ttl()) {
            self.judge_pairs(world, conditions, ttl, verdicts);
            self.judge_members(world, conditions, ttl, verdicts);
        }
    }

    /// Checks that all members have fences if a majority of the voters has run for long enough, and that they keep them
    /// while members come and go in an orderly way. Also checks that all those voters get seats.
    fn judge_members(&mut self, world: &CheckedWorld, conditions: &Conditions, ttl: Span, verdicts: &mut Verdicts) {
        let (now, long_ago) = (world.now(), world.now() - ttl * VALID_AFTER_TTLS);
        let members = || conditions.members(world).filter(|(_, node)| node.params().fence_ttl().is_some());
        let is_established = |instance: &Instance| instance.member_since.is_some_and(|at| at < long_ago);
        let old = || members().filter(|(host, _)| conditions.instance(*host).is_some_and(is_established));
        let old_voters = || old().filter(|(host, _)| is_voter(world, *host));
        let running = old_voters().count() as u32;
        let declared = members().filter_map(|(host, _)| declared(world, host)).map(Voters::count).max().unwrap_or(0);
        let all = declared.max(voters(world, conditions));
        let can_store = self.seats.disk_failed_at.is_none_or(|at| at + SNAPSHOT_RETRY < long_ago);
        if (running < declared || !can_store) && members().all(|(_, node)| node.seated_voters().is_empty()) {
            self.incomplete_at = Some(now);
        }
        if running <= all / 2 || self.incomplete_at >= Some(long_ago) {
            self.held_at = None;
            return;
        }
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
        let excuse = (self.lost_at >= Some(long_ago)).then_some(Excuse::SEATS_LOST);
        for (host, node) in old() {
            let has_seat = |voter: &Node| {
                voter.seats().zip(node.seats()).is_some_and(|((voter, _), (_, seating))| seating.has(voter))
            };
            let seatless = old_voters().find(|(_, voter)| has_recovered && can_store && !has_seat(voter));
            let wrong = match seatless {
                _ if !is_valid(world, host) => {
                    Some(format!("has no valid fence, although it reaches {running} of {all} voters"))
                }
                Some((voter, _)) => Some(format!("knows no seat of the voter {}", world.name(voter))),
                None => None,
            };
            verdicts.judge_unless(Promise::FenceHeld, host, wrong, excuse);
        }
    }

    /// Checks that for any two valid fences there is a host with which both holders could recently exchange datagrams.
    fn judge_pairs(&self, world: &CheckedWorld, conditions: &Conditions, ttl: Span, verdicts: &mut Verdicts) {
        if conditions.cut_from.is_empty() {
            return;
        }
        let recently = world.now() - ttl.permille(SLOWEST_TTL_PERMILLE);
        let reached =
            |a: HostId, b: HostId| conditions.cut_from.get(&(a.min(b), a.max(b))).is_none_or(|at| *at > recently);
        let own = || world.hosts().filter(|host| !conditions.foreign.contains(host));
        let holders: Vec<HostId> = own().filter(|host| is_valid(world, *host)).collect();
        for (nth, host) in holders.iter().enumerate() {
            let is_apart = |other: &&HostId| !own().any(|voter| reached(*host, voter) && reached(**other, voter));
            let pairs = holders[..nth].iter().filter(is_apart).map(|other| [*host, *other]);
            let (rival, is_forced) = self.find_rival(world, pairs).unzip();
            let what =
                rival.map(|other| format!("has a valid fence, and so has {} on the other side", world.name(other)));
            verdicts.judge_unless(
                Promise::OneFence,
                *host,
                what,
                is_forced.unwrap_or(false).then_some(Excuse::FENCES_AFTER_FORCE),
            );
        }
    }
}
