//! Draws scenes: short series of steps that belong together, such as a rolling restart, or the loss of a site and its
//! removal. Single random steps would hardly ever form such a series.

mod attributes;
mod folders;
mod hosts;
mod keys;
mod returns;
mod room;
mod small_sides;
mod steady;

use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::{Class, MergeRule, Span};
use bruit_sim::Death;

use super::features::Features;
use super::one_of;
use super::plan::{Plan, SEEDS};
use super::stage::Load;
use super::step::{Step, Ways};

/// How often a scene is drawn, and the function that draws it.
type Weighted<Draft> = (u32, fn(&mut Draft));

/// The number of probe intervals in which a healthy cluster becomes calm.
const CALM_INTERVALS: u32 = 12;
/// The most rumors or writes in one stream of background traffic. This bounds the time that a history takes.
const STREAM_MAX: u32 = 120;
/// The most hosts that scenes add.
const NEW_HOSTS_MAX: u32 = 8;
/// The largest error of a clock's rate that Linux permits, in millionths.
const DRIFT_MAX_PPM: i32 = 100_000;

/// Draws scenes, and remembers the effects of those drawn so far.
pub(super) struct Scenes<'a> {
    rng: Rng,
    plan: &'a Plan,
    features: &'a Features,
    /// The time of the next step.
    at: Span,
    steps: Vec<(Span, Step)>,
    /// The hosts that are members if no step is skipped.
    members: Vec<u32>,
    voters: Vec<u32>,
    /// The number of the next new host.
    next_host: u32,
    /// The hosts that stay down.
    buried: BTreeSet<u32>,
    /// The shared keys that scenes write, by their rules and numbers.
    shared_keys: Vec<(MergeRule, u8)>,
}

impl<'a> Scenes<'a> {
    pub fn new(rng: Rng, plan: &'a Plan, features: &'a Features) -> Self {
        let (members, voters) =
            ((0..plan.nodes).collect(), (0..features.fence.map_or(0, |(count, _)| count)).collect());
        let (steps, buried, shared_keys) = (Vec::new(), BTreeSet::new(), Vec::new());
        Self {
            rng,
            plan,
            features,
            at: Span::ZERO,
            steps,
            members,
            voters,
            next_host: plan.hosts(),
            buried,
            shared_keys,
        }
    }

    /// Draws up to `most` scenes. Most of them begin when the cluster is calm again, the others during the one before.
    pub fn draw_series(&mut self, most: u32) {
        let mut began = Span::ZERO;
        for nth in 0..=self.rng.below(most) {
            let ended = self.at;
            if nth > 0 && self.rng.below(4) == 0 {
                self.at = began + self.part_of(ended.saturating_sub(began));
            } else {
                self.wait(CALM_INTERVALS + self.ttl_intervals() * 3);
            }
            began = self.at;
            self.draw_scene();
            self.at = self.at.max(ended);
        }
    }

    /// Draws up to two scenes that begin before `end`.
    pub fn draw_among(&mut self, end: Span) {
        for _ in 0..self.one_of(&[0, 0, 1, 2]) {
            self.at = self.part_of(end);
            self.draw_scene();
        }
    }

    /// Returns the time of the last step so far.
    pub fn end(&self) -> Span {
        let ends = self.steps.iter().map(|(at, _)| *at).chain(self.plan.steps.iter().map(|(at, _)| *at));
        ends.max().unwrap_or(Span::ZERO)
    }

    /// Adds background traffic. Returns all steps, and the hosts that stay down.
    pub fn finish(mut self) -> (Vec<(Span, Step)>, BTreeSet<u32>) {
        let end = self.end();
        for _ in 0..self.one_of(&[0, 0, 1, 1, 2]) {
            let every = Span::millis(self.one_of(&[20, 200, 700, 1_000, 5_000]));
            self.at = self.part_of(end);
            self.add_traffic(every, end.saturating_sub(self.at) + Span::secs(2));
        }
        (self.steps, self.buried)
    }

    fn draw_scene(&mut self) {
        let has_zones = self.features.zone_count(self.plan) > 1;
        let (has_keys, has_voters) = (self.features.encrypted, self.features.fence.is_some());
        let scenes: [Weighted<Self>; 13] = [
            (3, Self::rolling_restart),
            (3, Self::crash),
            (3, Self::short_cut),
            (1, Self::alone),
            (1, Self::crash_under_quotas),
            (1, Self::resize),
            (1, Self::late_newcomer),
            (3 * u32::from(has_zones), Self::bad_route),
            (3 * u32::from(has_zones), Self::lost_site),
            (5 * u32::from(has_keys), Self::rotation),
            (5 * u32::from(has_voters), Self::change_voters),
            (5 * u32::from(has_voters), Self::drifting_clocks),
            (5 * u32::from(has_voters), Self::lone_voter),
        ];
        self.one_of_weighted(&scenes)(self);
    }

    fn one_of_weighted(&mut self, scenes: &[Weighted<Self>]) -> fn(&mut Self) {
        let weighted: Vec<_> = scenes.iter().flat_map(|(weight, scene)| (0..*weight).map(move |_| *scene)).collect();
        self.one_of(&weighted)
    }

    /// Writes keys, and restarts all nodes one after the other, sometimes at once and sometimes under loss.
    fn rolling_restart(&mut self) {
        let (writer, count) = (self.member(), self.one_of(&[1, 10, 10, 150]));
        self.add(Step::Fill(writer, count));
        let pause = self.one_of(&[0, 0, 4, 4, 4]);
        self.wait(pause);
        let has_loss = pause > 0 && self.rng.below(3) == 0;
        if has_loss {
            let loss = self.one_of(&[200, 400]);
            self.add(Step::Loss(loss));
        }
        let mut order = self.members.clone();
        let first = self.one_of(&[0, order.iter().position(|host| *host == writer).unwrap_or(0)]);
        order.rotate_left(first);
        order.truncate(self.one_of(&[2, 4, usize::MAX]));
        for host in order {
            self.add(Step::Roll(host));
        }
        if has_loss {
            self.add(Step::Loss(self.plan.within.loss_permille));
        }
    }

    /// Crashes a process. It comes back, or another cluster gets its address.
    fn crash(&mut self) {
        let (host, death) = (self.member(), self.one_of(&[Death::Silent, Death::Silent, Death::Refusing]));
        self.add(Step::Crash(host, death));
        if host >= SEEDS && self.rng.below(3) == 0 {
            let pause = self.one_of(&[0, 6, 20]);
            self.wait(pause);
            self.add(Step::ReuseAddress(host));
        }
        self.wait(16);
        self.add(Step::Restart(host, None));
    }

    /// Gives all members a quota, each with a period of its own, and crashes one of them.
    fn crash_under_quotas(&mut self) {
        let (victim, runs) = (self.member(), Span::millis(self.one_of(&[10, 20, 50])));
        // The promise holds only on links that lose nothing.
        self.add(Step::Loss(0));
        self.wait(CALM_INTERVALS);
        for host in self.members.clone() {
            self.add(Step::Throttle(host, runs));
            self.at = self.at + Span::millis(self.one_of(&[0, 0, 25, 60]));
        }
        self.wait(8);
        let death = self.one_of(&[Death::Silent, Death::Refusing]);
        self.add(Step::Crash(victim, death));
        self.wait(28);
        self.members.clone().into_iter().for_each(|host| self.add(Step::Resume(host)));
        self.add(Step::Restart(victim, None));
        self.add(Step::Loss(self.plan.within.loss_permille));
    }

    /// Lets a member miss rumors in a short cut, while another one goes on publishing. The origin may then restart.
    fn short_cut(&mut self) {
        let (host, origin) = (self.member(), self.member());
        let every = Span::millis(self.one_of(&[300, 700, 700, 1_000]));
        self.add_traffic(every, Span::secs(32));
        self.wait(2);
        self.add(Step::Partition(1 << (host % 64)));
        let (class, count) = (self.one_of(Class::ALL), self.one_of(&[1, 3, 20]));
        self.add(Step::Publish(origin, class, count));
        let pause = self.one_of(&[1, 2, 2, 5]);
        self.wait(pause);
        if self.rng.below(2) == 0 {
            self.add(Step::Crash(origin, Death::Refusing));
            self.add(Step::Restart(origin, None));
        }
        self.add(Step::Heal);
        self.at = self.at + Span::secs(25);
    }

    /// Cuts a node off until it is alone, and lets it publish more than a small store holds.
    fn alone(&mut self) {
        let (host, class) = (self.member(), self.one_of(Class::ALL));
        self.add(Step::Partition(1 << (host % 64)));
        self.wait(60);
        self.add(Step::Traffic(host, Load::Rumors(class), Span::millis(10), 100));
        self.wait(3);
        if self.rng.below(2) == 0 {
            self.outlive_publisher(host);
        }
        self.add(Step::Heal);
    }

    /// Lets rumors expire while a host is away. Their publisher then restarts, and so do some or all of the others.
    fn outlive_publisher(&mut self, away: u32) {
        let mut others: Vec<u32> = self.members.iter().copied().filter(|host| *host != away).collect();
        let Some(publisher) = others.first().copied() else { return };
        self.add(Step::Publish(publisher, Class::Normal, 3));
        self.at = self.at + Span::from(self.plan.config.rumor_retention);
        others.truncate(self.one_of(&[1, 3, usize::MAX]));
        for host in others {
            self.add(Step::Roll(host));
            self.wait(3);
        }
    }

    /// Adds members and lets others leave for good.
    fn resize(&mut self) {
        for _ in 0..=self.rng.below(3) {
            let host = self.member();
            if self.rng.below(2) == 0 && host >= SEEDS && !self.voters.contains(&host) {
                self.add(Step::Leave(host));
                self.bury(host);
            } else if let Some(new) = self.new_host() {
                self.add(Step::Join(new));
            }
            let pause = self.one_of(&[0, 1, 6]);
            self.wait(pause);
        }
    }

    /// Lets a node join some time after rumors were published, while their origin may be out of its reach.
    fn late_newcomer(&mut self) {
        let (origin, class) = (self.member(), self.one_of(Class::ALL));
        if self.rng.below(2) == 0 {
            self.add(Step::Partition(1 << (origin % 64)));
        }
        let count = self.one_of(&[3, 100]);
        self.add(Step::Publish(origin, class, count));
        let pause = self.one_of(&[3, 8, 20]);
        self.wait(pause);
        if let Some(new) = self.new_host() {
            self.add(Step::Join(new));
        }
        self.wait(3);
        self.add(Step::Heal);
        self.add(Step::Publish(origin, class, 1));
    }

    /// Takes the way to a zone from one host, or from another zone, for longer than a short `down_after`.
    fn bad_route(&mut self) {
        let (host, zone, ways) = (self.member(), self.zone(), self.one_of(&[Ways::There, Ways::Back, Ways::Both]));
        let others = self.features.zone_count(self.plan) - 1;
        let other = ((u32::from(zone) + 1 + self.rng.below(others)) % (others + 1)) as u8;
        let is_own = self.features.zone_of(self.plan, host) == Some(zone);
        let step = Step::BadRoute(host, if is_own { other } else { zone }, ways);
        let step = if others > 1 { self.one_of(&[step, Step::SplitZones(zone, other, ways)]) } else { step };
        self.add(step);
        self.at = self.at + Span::secs(self.one_of(&[10, 45, 45, 60]));
        self.add(Step::Heal);
    }

    /// Cuts a zone off, or kills all its processes. It comes back, or is removed for good.
    fn lost_site(&mut self) {
        let zone = self.zone();
        let lost: Vec<u32> =
            self.members.iter().copied().filter(|host| self.features.zone_of(self.plan, *host) == Some(zone)).collect();
        let is_cut = self.rng.below(3) == 0;
        self.add(if is_cut { Step::CutOffZone(zone) } else { Step::LoseZone(zone, Death::Silent) });
        self.at = self.at + Span::secs(self.one_of(&[5, 35, 35, 50]));
        let others: Vec<u32> = self.members.iter().copied().filter(|host| !lost.contains(host)).collect();
        if !others.is_empty() && self.rng.below(2) == 0 {
            let by = self.one_of(&others);
            self.add(Step::RemoveZone(by, zone));
            self.wait(4);
            if !is_cut {
                // Seed nodes must come back, and so must voters.
                for host in lost
                    .iter()
                    .filter(|host| **host >= SEEDS && !self.voters.contains(host))
                    .copied()
                    .collect::<Vec<_>>()
                {
                    self.bury(host);
                }
            }
        }
        if is_cut {
            self.add(Step::Heal);
        }
        for host in lost.into_iter().filter(|host| !is_cut && !self.buried.contains(host)).collect::<Vec<_>>() {
            self.add(Step::Restart(host, None));
        }
    }

    /// Replaces the key, usually while some members are away.
    fn rotation(&mut self) {
        let (by, away) = (self.member(), self.member());
        self.add(Step::InstallKey);
        let side = self.rng.next_u64();
        let (begin, end) = self.one_of(&[
            (Step::Heal, Step::Heal),
            (Step::Partition(1 << (away % 64)), Step::Heal),
            (Step::Partition(side), Step::Heal),
            (Step::Pause(away), Step::Resume(away)),
            (Step::Crash(away, Death::Silent), Step::Restart(away, None)),
        ]);
        self.add(begin);
        let pause = self.one_of(&[6, 12, 30]);
        self.wait(pause);
        self.add(Step::UseKey(by));
        self.wait(1);
        self.add(Step::RemoveKeys(by));
        self.wait(1);
        self.add(end);
    }

    /// Adds, removes or replaces voters, one at a time.
    fn change_voters(&mut self) {
        let changes = self.one_of(&[
            &[true, true][..],
            &[false, false],
            &[true, false],
            &[true, false, true, false, true, false],
        ]);
        for adds in changes {
            let leaver = self.voters.iter().copied().find(|host| *host >= self.features.seeds.unwrap_or(SEEDS));
            if let Some(new) = adds.then(|| self.new_host()).flatten() {
                self.add(Step::AddVoter(new));
                self.voters.push(new);
            } else if let Some(leaver) = leaver.filter(|_| !adds && self.voters.len() > 2) {
                self.add(Step::RemoveVoter(leaver));
                self.voters.retain(|host| *host != leaver);
                self.members.retain(|host| *host != leaver);
            }
            self.wait(1);
        }
    }

    /// Cuts off a member whose clock is slow, while those of the others are fast.
    fn drifting_clocks(&mut self) {
        let (slow, drift) = (self.member(), self.one_of(&[DRIFT_MAX_PPM, DRIFT_MAX_PPM, 30_000]));
        for host in self.members.clone() {
            self.add(Step::Drift(host, if host == slow { -drift } else { drift }));
        }
        self.wait(self.ttl_intervals());
        let others = self.rng.next_u64() & self.one_of(&[0, 0, u64::MAX]);
        self.add(Step::Partition(1 << (slow % 64) | others));
        self.wait(self.ttl_intervals() * 2 + 4);
        self.add(Step::Heal);
    }

    /// Lets a member publish or write at an interval, for a time.
    fn add_traffic(&mut self, every: Span, lasts: Span) {
        let (host, class) = (self.member(), self.one_of(Class::ALL));
        let load = self.one_of(&[Load::Rumors(class), Load::Rumors(class), Load::Writes(class)]);
        let count = (lasts.as_nanos() / every.as_nanos()).clamp(1, STREAM_MAX.into()) as u32;
        self.add(Step::Traffic(host, load, every, count));
    }

    fn add(&mut self, step: Step) {
        self.steps.push((self.at, step));
    }

    fn wait(&mut self, intervals: u32) {
        self.at = self.at + Span::from(self.plan.config.probe_interval) * intervals;
    }

    /// Returns the number of probe intervals for which a vote counts; 0 without fences.
    fn ttl_intervals(&self) -> u32 {
        let interval = Span::from(self.plan.config.probe_interval).as_nanos();
        self.features.fence.map_or(0, |(_, ttl)| ttl.as_nanos().div_ceil(interval) as u32)
    }

    fn one_of<T: Clone>(&mut self, list: &[T]) -> T {
        one_of(&mut self.rng, list)
    }

    /// Returns a random part of a time, in whole milliseconds.
    fn part_of(&mut self, span: Span) -> Span {
        Span::millis(span.permille(self.rng.below(1_000).into()).as_millis())
    }

    fn member(&mut self) -> u32 {
        one_of(&mut self.rng, &self.members)
    }

    fn zone(&mut self) -> u8 {
        self.rng.below(self.features.zone_count(self.plan)) as u8
    }

    /// Returns the number of a new member, unless there are enough.
    fn new_host(&mut self) -> Option<u32> {
        let new = Some(self.next_host).filter(|new| *new < self.plan.hosts() + NEW_HOSTS_MAX)?;
        self.next_host += 1;
        self.members.push(new);
        Some(new)
    }

    fn bury(&mut self, host: u32) {
        self.members.retain(|member| *member != host);
        self.buried.insert(host);
    }
}
