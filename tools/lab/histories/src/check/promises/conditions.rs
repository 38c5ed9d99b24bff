//! Records when the network and the processes last had faults of each kind, and when the cluster was last calm.

use std::collections::{BTreeMap, BTreeSet};

use bruit::internals::ParamsFields;
use bruit::wire::State;
use bruit::{BootId, Instant, Node, NodeId, Phase, Span};
use bruit_sim::HostId;

use super::CheckedWorld;
use crate::check::Quiet;

/// A link is *rough* if it loses more than this many of a thousand datagrams.
pub(super) const SMOOTH_LOSS_PERMILLE: u32 = 20;
/// A cluster is *calm* if its members have been together for this many probe intervals, and nothing else is wrong.
const CALM_INTERVALS: u32 = 5;

/// The last time during which a condition held.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Last {
    #[default]
    Never,
    Until(Instant),
    Now,
}

impl Last {
    fn set(&mut self, now: Instant, holds: bool) {
        *self = match (*self, holds) {
            (_, true) => Self::Now,
            (Self::Now, false) => Self::Until(now),
            (other @ (Self::Never | Self::Until(_)), false) => other,
        };
    }

    /// Returns whether the condition held at any time from `at` on.
    pub fn since(self, at: Instant) -> bool {
        match self {
            Self::Never => false,
            Self::Until(until) => until >= at,
            Self::Now => true,
        }
    }
}

/// A process that runs, or has run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Instance {
    pub host: HostId,
    pub id: NodeId,
    pub boot: BootId,
    pub started_at: Instant,
    /// The time at which the node was first seen as a member.
    pub joined_at: Option<Instant>,
    /// The time since which it has been a member without a break. It may lose its membership, and join again.
    pub member_since: Option<Instant>,
    /// The time at which the process died or began to leave.
    pub ended_at: Option<Instant>,
    /// Whether the process died before it had left.
    pub has_crashed: bool,
    /// Whether the process has ended without an attempt to hand its keys over.
    pub is_abrupt: bool,
}

/// The past of a world, as far as promises depend on it.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    /// The hosts of another cluster.
    pub foreign: BTreeSet<HostId>,
    /// All processes of this cluster, in the order of their starts.
    pub instances: Vec<Instance>,
    /// The index in `instances` of the process on each host, until it has died or left.
    present: BTreeMap<HostId, usize>,
    /// A link has lost datagrams.
    pub lossy: Last,
    /// A link has lost many datagrams, a process was `hindered`, a name was used twice, or more processes ran than a member
    /// table holds.
    pub rough: Last,
    /// The same as `rough`, but a process that was only throttled does not count.
    pub rough_beyond_quotas: Last,
    /// A process was paused or slow, or a link has limited the size or the number of datagrams.
    pub hindered: Last,
    /// A link was cut.
    pub cut: Last,
    /// A link within a zone was cut, or some members had no path to others along links that work in both directions.
    pub split: Last,
    /// The link between two hosts was cut in at least one direction. The lower host comes first.
    pub cut_between: BTreeMap<(HostId, HostId), Last>,
    /// The time from which on the link between two hosts is cut in at least one direction. The lower host comes first.
    pub cut_from: BTreeMap<(HostId, HostId), Instant>,
    /// The time of the last change of the cuts.
    pub cuts_changed_at: Instant,
    /// Whether two hosts have had the same name.
    pub has_namesakes: bool,
    /// The time since which the network has no faults, and all members hold each other as alive.
    pub together_since: Option<Instant>,
    /// The last time at which the members had been together for a while, were healthy, and held nobody else as up.
    pub calm_at: Option<Instant>,
}

impl Conditions {
    /// Returns the hosts of this cluster whose nodes are members, and run normally.
    pub fn members<'w>(&self, world: &'w CheckedWorld) -> impl Iterator<Item = (HostId, &'w Node)> {
        world.running().filter(|(host, node)| node.phase() == Phase::Joined && !self.foreign.contains(host))
    }

    /// Returns whether processes were throttled at some time from `at` on, and the network had no fault.
    pub fn had_only_quotas(&self, at: Instant) -> bool {
        self.hindered.since(at) && ![self.rough_beyond_quotas, self.lossy, self.cut].iter().any(|last| last.since(at))
    }

    /// Returns the process on a host, unless it has died or left.
    pub fn instance(&self, host: HostId) -> Option<&Instance> {
        self.present.get(&host).map(|index| &self.instances[*index])
    }

    /// Returns whether the link between two hosts was cut at any time from `at` on.
    pub fn was_cut(&self, a: HostId, b: HostId, at: Instant) -> bool {
        self.cut_between.get(&(a.min(b), a.max(b))).is_some_and(|last| last.since(at))
    }

    /// Notes what the test has done to the world.
    pub fn note_changes(&mut self, world: &CheckedWorld) {
        let now = world.now();
        self.note_processes(world);
        let hindered = world.is_hindered();
        let loss = world.network.worst_loss_permille();
        self.hindered.set(now, hindered);
        self.lossy.set(now, loss > 0);
        let is_overfull =
            world.first_spec().is_some_and(|spec| self.present.len() > spec.params.limits().members as usize);
        let is_rough = loss > SMOOTH_LOSS_PERMILLE || self.has_namesakes || is_overfull;
        self.rough.set(now, is_rough || hindered);
        self.rough_beyond_quotas.set(now, is_rough || world.is_hindered_beyond_quotas());
        if world.network.is_cut() || self.cut == Last::Now {
            self.note_cuts(world);
        }
        if self.rough == Last::Now || self.cut == Last::Now {
            self.together_since = None;
        }
    }

    /// Returns the time by which the members must have recovered from all faults, if nothing changes before `end`.
    pub fn disturbed_until(&self, world: &CheckedWorld, end: Instant) -> Instant {
        let faults = [self.cut, self.rough].map(|last| match last {
            Last::Never => Instant::ZERO,
            Last::Until(at) => at,
            Last::Now => end,
        });
        let changes = self.instances.iter().map(|one| one.ended_at.unwrap_or(one.started_at));
        changes.chain(faults).max().unwrap_or(end) + self.recovery(world)
    }

    /// Returns the time in which all members are together again after the last fault.
    pub fn recovery(&self, world: &CheckedWorld) -> Span {
        let Some(spec) = world.first_spec() else { return Span::ZERO };
        let quiet = Quiet::of(&spec.params, self.instances.len() as u32, 0);
        quiet.join + quiet.find
    }

    fn note_processes(&mut self, world: &CheckedWorld) {
        let now = world.now();
        for host in world.hosts() {
            let node = world.node(host).filter(|node| node.phase() != Phase::Left);
            if self.foreign.contains(&host) {
                continue;
            }
            if let Some(index) = self.present.get(&host).copied() {
                let instance = &mut self.instances[index];
                let same = node.filter(|node| node.me().boot == instance.boot);
                if same.is_none_or(|node| node.phase() == Phase::Leaving) {
                    instance.ended_at.get_or_insert(now);
                }
                if same.is_some_and(|node| node.phase() == Phase::Joined) {
                    instance.joined_at.get_or_insert(now);
                    instance.member_since.get_or_insert(now);
                } else {
                    instance.member_since = None;
                }
                if same.is_some() {
                    continue;
                }
                let left = world.observer.0.left.get(&instance.boot);
                (instance.has_crashed, instance.is_abrupt) = (left.is_none(), left != Some(&true));
                self.present.remove(&host);
            }
            if let Some(me) = node.map(Node::me) {
                self.has_namesakes |= self.instances.iter().any(|other| other.id == me.id && other.host != host);
                self.present.insert(host, self.instances.len());
                let (id, boot) = (me.id, me.boot);
                self.instances.push(Instance {
                    host,
                    id,
                    boot,
                    started_at: now,
                    joined_at: None,
                    member_since: None,
                    ended_at: None,
                    has_crashed: false,
                    is_abrupt: false,
                });
            }
        }
    }

    fn note_cuts(&mut self, world: &CheckedWorld) {
        let now = world.now();
        let works = |a, b| world.network.connects(a, b) && world.network.connects(b, a);
        let (mut is_any_cut, mut is_zone_split) = (false, false);
        for (a, b) in world.hosts().flat_map(|b| world.hosts().take(b.index()).map(move |a| (a, b))) {
            let is_cut = !works(a, b);
            if is_cut != self.cut_from.contains_key(&(a, b)) {
                self.cuts_changed_at = now;
                self.cut_between.entry((a, b)).or_default().set(now, is_cut);
                if self.cut_from.remove(&(a, b)).is_none() {
                    self.cut_from.insert((a, b), now);
                }
            }
            is_any_cut |= is_cut;
            is_zone_split |= is_cut && world.zone(a) == world.zone(b);
        }
        let mut unreached: Vec<HostId> = self.present.keys().copied().collect();
        let mut reached: Vec<HostId> = unreached.pop().into_iter().collect();
        while let Some(from) = reached.pop() {
            reached.extend(unreached.iter().filter(|to| works(from, **to)));
            unreached.retain(|to| !works(from, *to));
        }
        self.cut.set(now, is_any_cut);
        self.split.set(now, is_zone_split || !unreached.is_empty());
    }

    /// Notes whether the members are together, and whether the cluster is calm.
    pub fn look(&mut self, world: &CheckedWorld) {
        let now = world.now();
        self.note_processes(world);
        let nodes = || self.members(world).map(|(_, node)| node);
        let holds_alive = |node: &Node, other: &Node| {
            let me = other.me();
            node.member(me.id).is_some_and(|held| held.boot == me.boot && held.state == State::Alive)
                && !node.is_unreachable(me.id)
        };
        let is_smooth = self.rough != Last::Now && self.cut != Last::Now;
        let are_together = is_smooth && nodes().all(|node| nodes().all(|other| holds_alive(node, other)));
        let since = self.together_since.unwrap_or(now);
        let is_calm = |node: &Node| {
            node.members().filter(|member| member.state.is_up()).count() == self.present.len()
                && node.health() == 0
                && now.since(since) >= node.params().probe_interval() * CALM_INTERVALS
        };
        if are_together && nodes().count() == self.present.len() && nodes().all(is_calm) {
            self.calm_at = Some(now);
        }
        let is_anybody_new = self.instances.last().is_some_and(|last| last.started_at > since);
        self.together_since = are_together.then_some(if is_anybody_new { now } else { since });
    }
}
