//! Checks that a process which was declared dead does not take its name back from the one that has replaced it.

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::ParamsFields;
use bruit::{BootId, Instant, MemberRef, Node, NodeId, Phase};
use bruit_sim::HostId;
use bruit_sim::inserted::Inserted;

use super::conditions::{Conditions, SMOOTH_LOSS_PERMILLE};
use super::{CheckedWorld, Promise, Verdicts};
use crate::check::excuses::Excuse;

/// A process, and its host.
type Process = (HostId, BootId);

/// A process has joined under the name of another one, which still exists but which its members hold as gone.
#[derive(Debug)]
struct Succession {
    new: Process,
    old: Process,
    /// The members that the new process has joined.
    witnesses: Vec<Process>,
    /// Whether all of them have seen the old process die.
    is_witnessed: bool,
    /// Whether the old process is paused or alone, and will meet the new one as soon as it is back.
    is_outranked: bool,
    /// If a seed may have held the old process as up, the time until which that one can defend its name.
    early_until: Option<Instant>,
}

/// The deaths that were declared, and the successions whose new process has been healthy ever since.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// The processes that have held another one as dead since it last joined, each with that one and the first time.
    deaths: BTreeMap<(BootId, BootId), Instant>,
    successions: Vec<Succession>,
}

fn process(world: &CheckedWorld, host: HostId) -> Option<Process> {
    world.node(host).map(|node| (host, node.me().boot))
}

fn holds_up(node: &Node, other: &Node) -> bool {
    node.member(other.me().id).is_some_and(|held| held.boot == other.me().boot && held.state.is_up())
}

/// Returns whether a process has started a while ago, is cut off from all other hosts, and knows no member.
fn has_started_alone(world: &CheckedWorld, conditions: &Conditions, host: HostId, node: &Node) -> bool {
    let patience = node.params().pause_to_forgive() + node.params().probe_interval() * 2;
    let is_cut = |other: HostId| other == host || !world.network.connects(other, host);
    conditions.instance(host).is_some_and(|it| world.now().since(it.started_at) > patience)
        && node.members().count() == 1
        && world.hosts().all(is_cut)
}

impl Names {
    pub fn note_death(&mut self, world: &CheckedWorld, host: HostId, member: &MemberRef) {
        if let Some((_, boot)) = process(world, host) {
            self.deaths.entry((boot, member.boot)).or_insert(world.now());
        }
    }

    /// Notes which processes a new member has replaced. The manual promises it the name against one that a majority
    /// has seen die, against any dead one that is paused, and against one that has started alone behind a partition.
    pub fn note_join(&mut self, world: &CheckedWorld, conditions: &Conditions, host: HostId) {
        let (Some(new), Some(node)) = (process(world, host), world.node(host)) else { return };
        self.successions.retain(|succession| succession.old != new && succession.new != new);
        // A process that has lost its name and joins again is a successor itself.
        self.deaths.retain(|(_, dead), _| *dead != new.1);
        let members = || conditions.members(world).filter(|(other, member)| *other != host && holds_up(node, member));
        for other in world.hosts().filter(|other| *other != host && !conditions.foreign.contains(other)) {
            let Some(rival) = world.node(other) else { continue };
            let (id, boot) = (rival.me().id, rival.me().boot);
            if id != node.me().id || rival.phase() != Phase::Joined {
                continue;
            }
            if members().any(|(_, it)| holds_up(it, rival)) {
                continue;
            }
            let witnesses: Vec<Process> = members().map(|(host, member)| (host, member.me().boot)).collect();
            // A joiner whose seed holds the rival as up waits for its answer, and hears of no death meanwhile.
            let asked_at = conditions.instance(host).map_or(world.now(), |it| it.started_at);
            let death_at = |(_, witness): &Process| self.deaths.get(&(*witness, boot)).copied();
            let has_seen_death = |witness: &Process| death_at(witness).is_some();
            // A seed that the others hold as dead answers too.
            let is_behind = |seed: HostId| {
                world.seeds(host).contains(&world.addr(seed))
                    && !conditions.cut_from.contains_key(&(host.min(seed), host.max(seed)))
                    && world.node(seed).is_some_and(|it| seed != other && holds_up(it, rival))
            };
            let is_early =
                witnesses.iter().any(|witness| death_at(witness) > Some(asked_at)) || world.hosts().any(is_behind);
            let is_paused_and_dead = world.is_paused(other) && self.deaths.keys().any(|(_, dead)| *dead == boot);
            let is_outranked = is_paused_and_dead || has_started_alone(world, conditions, other, rival);
            let is_witnessed = witnesses.iter().all(has_seen_death);
            let params = node.params();
            let grace = (params.conflict_wait() + params.pause_to_forgive().max(params.probe_interval() * 2)) * 2;
            let (old, early_until) = ((other, boot), is_early.then(|| world.now() + grace));
            self.successions.push(Succession { new, old, witnesses, is_witnessed, is_outranked, early_until });
        }
        self.look(world, conditions);
    }

    /// Drops the successions whose new process is hindered, or cut off from the members that it has joined. It may be
    /// replaced in turn then. On a smaller side, it is a second process beside a member that may be healthy.
    pub fn look(&mut self, world: &CheckedWorld, conditions: &Conditions) {
        let is_slow = |(host, _): Process| world.has_cable(host);
        let is_cut = |a: HostId, b: HostId| conditions.cut_from.contains_key(&(a.min(b), a.max(b)));
        let runs = |it: &Process| world.running().any(|(host, node)| (host, node.me().boot) == *it);
        let of_cluster = || conditions.instances.iter().filter(|it| !conditions.foreign.contains(&it.host));
        self.successions.retain_mut(|Succession { new, old, witnesses, is_witnessed, is_outranked, early_until }| {
            // Such a member tells the old process of the new one, which cannot answer its challenge.
            let knows_new = |host| world.node(host).zip(world.node(new.0)).is_some_and(|(it, new)| holds_up(it, new));
            let is_out_of_reach = is_cut(new.0, old.0) && world.hosts().any(|it| !is_cut(it, old.0) && knows_new(it));
            if is_out_of_reach || is_slow(*old) {
                *is_outranked = false;
                if early_until.is_some_and(|until| world.now() <= until) {
                    *early_until = Some(Instant::from_nanos(u64::MAX));
                }
            }
            let company = witnesses.iter().filter(|witness| runs(witness)).count();
            let names: BTreeSet<NodeId> = of_cluster().map(|it| it.id).inserted();
            let is_promised = *is_outranked || *is_witnessed && 2 * (company + 1) > names.len();
            let has_company = company > 0 && !witnesses.iter().any(|(host, _)| is_cut(new.0, *host));
            let is_smooth = !is_slow(*new) && world.network.worst_loss_permille() <= SMOOTH_LOSS_PERMILLE;
            is_promised && runs(new) && has_company && is_smooth
        });
    }

    /// Judges that the node on `host` has lost its name to the one at `winner`.
    pub fn judge_loss(&mut self, world: &CheckedWorld, host: HostId, winner: SocketAddr, verdicts: &mut Verdicts) {
        let Some(loser) = process(world, host) else { return };
        let has_won = |it: Process| world.addr(it.0) == winner && process(world, it.0) == Some(it);
        for Succession { new, old, is_outranked, early_until, .. } in &self.successions {
            if *old == loser && has_won(*new) {
                verdicts.judge(Promise::SuccessorStays, host, None);
            } else if *new == loser && has_won(*old) {
                let what = format!("has lost its name to the process on host {}, which it had replaced", old.0.index());
                let is_early = !is_outranked && early_until.is_some_and(|until| world.now() <= until);
                let excuse = is_early.then_some(Excuse::SUCCESSOR_STARTED_EARLY);
                verdicts.judge_unless(Promise::SuccessorStays, host, Some(what), excuse);
            }
        }
        self.successions.retain(|succession| succession.old != loser && succession.new != loser);
    }
}
