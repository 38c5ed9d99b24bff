//! Checks the promises about the member list: whom a node must hold as up, and whom it must not.

use bruit::internals::{ParamsFields, ParamsHooks};
use bruit::{Instant, MemberRef, Node, Params, Phase, Span};
use bruit_sim::HostId;

use super::conditions::{Conditions, Instance};
use super::{CheckedWorld, Promise, Verdicts};
use crate::check::excuses::{Excuse, first_of};
use crate::check::quiet::spreading_time;

/// The probe intervals within which throttled members notice a crash, as the manual states it.
const QUOTA_INTERVALS: u32 = 20;

/// Checks that a new member belongs to the same cluster as the node that has added it.
pub(super) fn judge_newcomer(conditions: &Conditions, host: HostId, member: &MemberRef, verdicts: &mut Verdicts) {
    if conditions.foreign.is_empty() {
        return;
    }
    let is_foreign = conditions.instances.iter().all(|own| own.boot != member.boot);
    let is_mixed = is_foreign != conditions.foreign.contains(&host);
    let wrong = is_mixed.then(|| format!("has admitted {}", member.name));
    verdicts.judge(Promise::ClustersApart, host, wrong);
}

/// Checks that a member that was declared dead has died, or had a reason of its own to seem dead.
pub(super) fn judge_death(
    world: &CheckedWorld,
    conditions: &Conditions,
    host: HostId,
    member: &MemberRef,
    verdicts: &mut Verdicts,
) {
    let Some(calm_at) = conditions.calm_at else { return };
    let Some(subject) = conditions.instances.iter().find(|instance| instance.boot == member.boot) else { return };
    if conditions.had_only_quotas(calm_at) {
        let wrong =
            subject.ended_at.is_none().then(|| format!("holds {} as dead, which is only throttled", member.name));
        return verdicts.judge(Promise::UnderQuotas, host, wrong);
    }
    if conditions.rough.since(calm_at) || conditions.split.since(calm_at) || world.node(host).is_none() {
        return;
    }
    let is_wrong = subject.ended_at.is_none() && !conditions.was_cut(host, subject.host, calm_at);
    let what = || format!("holds {} as dead, which runs and which it can reach", member.name);
    let others = || world.hosts().filter(|other| *other != subject.host);
    let is_alone = others().all(|other| world.zone(other) != world.zone(subject.host));
    let mut lost =
        others().filter(|other| conditions.was_cut(*other, subject.host, calm_at)).map(|other| world.zone(other));
    let has_lost_two = lost.next().is_some_and(|first| lost.any(|zone| zone != first));
    let is_hard_to_find =
        world.zone(host) != world.zone(subject.host) && is_rare_survivor(world, conditions, subject, calm_at);
    let excuse =
        first_of([(Excuse::TWO_BAD_ROUTES, is_alone && has_lost_two), (Excuse::SURVIVOR_OF_ZONE, is_hard_to_find)]);
    verdicts.judge_unless(Promise::BadRoute, host, is_wrong.then(what), excuse);
}

/// Returns whether three quarters of the zone of a process have just crashed, so that ten pings may all miss it: they
/// are ten or more, or links lose datagrams.
fn is_rare_survivor(world: &CheckedWorld, conditions: &Conditions, subject: &Instance, calm_at: Instant) -> bool {
    let Some(node) = world.node(subject.host) else { return false };
    let since = calm_at.max(world.now() - zone_noticed_within(node.params(), conditions.instances.len() as u32, 1));
    let in_zone = || conditions.instances.iter().filter(|one| world.zone(one.host) == world.zone(subject.host));
    let crashed = in_zone().filter(|one| one.has_crashed && one.ended_at >= Some(since)).count();
    let running = in_zone().filter(|one| one.ended_at.is_none()).count();
    crashed >= 3 * running && (crashed >= 10 || conditions.lossy.since(since))
}

/// Checks that all members have noticed the only fault since the cluster was calm, if that is a crash or a lost zone.
pub(super) fn look(world: &CheckedWorld, conditions: &Conditions, verdicts: &mut Verdicts) {
    let Some(calm_at) = conditions.calm_at else { return };
    let has_newcomer = conditions.instances.last().is_some_and(|last| last.started_at >= calm_at);
    let has_quotas = conditions.had_only_quotas(calm_at);
    let is_rough = conditions.lossy.since(calm_at) || conditions.rough.since(calm_at) && !has_quotas;
    if calm_at == world.now() || has_newcomer || is_rough {
        return;
    }
    let Some((promise, at, lost)) = only_loss(world, conditions, calm_at) else { return };
    let promise = match promise {
        Promise::CrashNoticed if has_quotas => Promise::UnderQuotas,
        _ if has_quotas => return,
        other => other,
    };
    // A process that has left a full cluster and joined again is not among `lost`, but may be in their zone.
    let is_outside = |host: HostId| match promise {
        Promise::LostZone => world.zone(host) != world.zone(lost[0].host),
        _ => host != lost[0].host,
    };
    let nodes = || world.hosts().filter_map(|host| Some((host, world.node(host)?)));
    let is_member = |host: &HostId, node: &Node| node.phase() == Phase::Joined && !conditions.foreign.contains(host);
    let others = || nodes().filter(|(host, node)| is_member(host, node) && is_outside(*host));
    if others().count() < 2 {
        // A node that hears nobody first doubts its own health, so the deadline is for two or more.
        return;
    }
    for (host, node) in others() {
        let (params, hosts) = (node.params(), conditions.instances.len() as u32);
        let within = match promise {
            Promise::LostZone => zone_noticed_within(params, hosts, lost.len() as u32),
            Promise::UnderQuotas => crash_noticed_within(params, hosts).max(params.probe_interval() * QUOTA_INTERVALS),
            _ => crash_noticed_within(params, hosts),
        };
        let late = lost.iter().find(|lost| holds_up(node, lost)).filter(|_| world.now().since(at) > within);
        let what = |lost: &Instance| format!("holds {} as up after {} ms", world.name(lost.host), within.as_millis());
        verdicts.judge(promise, host, late.map(what));
    }
}

/// Returns the promise that applies, the time of the fault and the processes that are lost, if either one process has
/// crashed, or a whole zone has crashed or was cut off, and nothing else has happened.
fn only_loss(
    world: &CheckedWorld,
    conditions: &Conditions,
    calm_at: Instant,
) -> Option<(Promise, Instant, Vec<Instance>)> {
    let all = || conditions.instances.iter().filter(|instance| instance.ended_at.is_none_or(|at| at >= calm_at));
    let is_zone = |lost: &[Instance]| {
        let zone = world.zone(lost[0].host);
        all().all(|other| (world.zone(other.host) == zone) == lost.iter().any(|lost| lost.boot == other.boot))
    };
    let ended: Vec<Instance> = all().filter(|instance| instance.ended_at.is_some()).copied().collect();
    if let Some(at) = ended.first().and_then(|first| first.ended_at) {
        let is_one_fault =
            !conditions.cut.since(calm_at) && ended.iter().all(|one| one.has_crashed && one.ended_at == Some(at));
        let promise = if ended.len() == 1 { Promise::CrashNoticed } else { Promise::LostZone };
        return (is_one_fault && (ended.len() == 1 || is_zone(&ended))).then_some((promise, at, ended));
    }
    let at = conditions.cuts_changed_at;
    let (one, other) = *conditions.cut_from.keys().next()?;
    [one, other].into_iter().find_map(|inside| {
        let is_inside = |host: HostId| world.zone(host) == world.zone(inside);
        let is_as_expected = |a: &Instance, b: &Instance| {
            world.network.connects(a.host, b.host) == (is_inside(a.host) == is_inside(b.host))
        };
        let lost: Vec<Instance> = all().filter(|instance| is_inside(instance.host)).copied().collect();
        let is_cut_off = !lost.is_empty() && all().all(|a| all().all(|b| is_as_expected(a, b)));
        is_cut_off.then_some((Promise::LostZone, at, lost))
    })
}

fn holds_up(node: &Node, instance: &Instance) -> bool {
    node.member(instance.id).is_some_and(|held| held.boot == instance.boot && held.state.is_up())
}

/// Returns the time within which all members hold a crashed one as dead: a watcher pings it within a probe interval and
/// a margin, the probe fails, the suspicion ends even if nobody confirms it, and the verdict spreads.
fn crash_noticed_within(p: &Params, hosts: u32) -> Span {
    let spreading = spreading_time(p, hosts);
    let suspicion = (p.pause_to_forgive() + spreading * 2) * p.suspicion_factor();
    p.probe_interval() * 2 + p.ack_ceiling() * 2 + suspicion + spreading
}

/// Returns the time within which the `lost` members of a zone are not up any more. Near members are found one after the
/// other along the ring, by watchers whose health gets worse. A far zone is found by the next contact, after which ten
/// pings fail.
pub(super) fn zone_noticed_within(p: &Params, hosts: u32, lost: u32) -> Span {
    let contact = Span::from(p.zone_links().between("", "").interval).max(p.probe_interval());
    crash_noticed_within(p, hosts) + (p.probe_interval() * 2 * lost).max(contact + p.ack_ceiling() * 10)
}
