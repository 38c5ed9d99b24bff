//! Draws a random history from a seed: a plan, the features of its cluster, background traffic, and scenes from the
//! life of an operator.

use core::time::Duration;
use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::internals::wire::Mode;
use bruit::{Config, Limits, Profile, Span};
use bruit_sim::{Latency, Link};

use super::features::Features;
use super::one_of;
use super::plan::{Plan, Size};
use super::scenes::Scenes;
use super::share::Share;
use super::stage::Load;
use super::step::Step;

/// Makes the random numbers of a history differ from those of its plan.
const SALT: u64 = 0x0068_6973_746f_7279;
/// Gives fast suspicion random numbers of its own.
const FAST_SALT: u64 = 0x6661_7374;
/// Gives the keys that are written only once random numbers of their own.
const SINGLE_WRITES_SALT: u64 = 0x6f6e_6365 << 32;
/// Gives the scenes about moved and replaced hosts random numbers of their own.
const HOSTS_SALT: u64 = 0x0068_6f73_7473;
/// The first seed that may have fast suspicion. The traces of lower ones show that nodes without it do not change.
const FAST_FROM_SEED: u64 = 50;
/// Gives the scene about attributes random numbers of its own.
const ATTRIBUTES_SALT: u64 = 0x7669_6577;
/// One in this many histories has that scene.
const MISSED_WRITE_ONE_IN: u32 = 4;
/// One in so many of the others ends with an owner that takes many generations.
const MANY_GENERATIONS_ONE_IN: u32 = 6;
/// One in so many of the rest ends with an owner that crashes amid overwrites.
const OVERWRITES_ONE_IN: u32 = 5;
/// One in so many of those that are still left ends with a fault amid steady writes, if the stores have room for these.
const STEADY_WRITES_ONE_IN: u32 = 8;
/// Gives the age of nodes random numbers of its own.
const AGE_SALT: u64 = 0x0061_6765;
/// Gives the pace of long work random numbers of its own.
const STEPS_SALT: u64 = 0x7374_6570;
/// Gives the unsets that take several entries random numbers of their own.
const UNSETS_SALT: u64 = 0x756e_7365;
/// Gives read errors random numbers of their own.
const READ_SALT: u64 = 0x7265_6164;
/// One in this many restarts from a data folder meets a read error.
const READ_ERROR_ONE_IN: u32 = 3;
/// One in this many histories consists of scenes alone.
const SCENES_ONLY_ONE_IN: u64 = 3;
/// One in this many histories has scenes about shared keys, unless it tests stricter rules.
const KEY_SCENES_ONE_IN: u32 = 2;
/// Gives the choice of histories about small sides random numbers of its own.
const SIDES_SALT: u64 = 0x7369_6465;
/// Among the histories that consist of scenes, one in this many is about the small side of a long partition.
const SMALL_SIDES_ONE_IN: u32 = 6;
/// One in this many histories is about the room in small stores: those whose seeds leave this remainder.
const ROOM_ONE_IN: u64 = 12;
const ROOM_REMAINDER: u64 = 5;
/// One in this many histories has questions.
const QUESTIONS_ONE_IN: u32 = 4;
/// The value of `limits.state_keys` with which a few restarts of writers fill most of a store.
const CROWDED_KEYS: u32 = 48;

/// Everything that happens to one simulated cluster.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct History {
    /// The nodes, their network, and the steps.
    pub plan: Plan,
    /// The other features of the cluster.
    pub features: Features,
}

impl From<Plan> for History {
    fn from(plan: Plan) -> Self {
        Self { plan, features: Features::default() }
    }
}

impl History {
    /// Draws the history of a seed.
    ///
    /// Every third history consists of scenes, such as a rolling restart or the loss of a site, in a cluster that is
    /// otherwise healthy. There the conditions of most [promises](crate::check::Promise) are met. The others are
    /// the [plan of the seed](Plan::draw) with up to two scenes among its faults. Plans that test stricter rules get no
    /// scenes and no zones, since these rules would no longer apply. Half of the other histories also have scenes about
    /// shared keys. Every twelfth history is instead about the room in small stores.
    #[must_use]
    pub fn draw(seed: u64, size: Size) -> Self {
        let mut rng = Rng::from_seed(seed ^ SALT);
        let is_scenes_only = seed.is_multiple_of(SCENES_ONLY_ONE_IN);
        if is_scenes_only && Rng::from_seed(seed ^ SIDES_SALT << 32).below(SMALL_SIDES_ONE_IN) == 0 {
            return Self::of_small_sides(rng, seed, size);
        }
        if seed % ROOM_ONE_IN == ROOM_REMAINDER {
            return Self::of_room(rng, seed, size);
        }
        let mut plan = if is_scenes_only { healthy_cluster(&mut rng, seed, size) } else { Plan::draw(seed, size) };
        let is_strict = !is_scenes_only && (plan.is_undisturbed() || plan.is_orderly());
        let mut key_rng = Rng::from_seed(!seed);
        let is_about_keys = !is_strict && key_rng.below(KEY_SCENES_ONE_IN) == 0;
        let is_crowded = is_about_keys && key_rng.below(3) > 0;
        if is_about_keys {
            strain(&mut key_rng, &mut plan, is_crowded);
        }
        let mut features = Features { is_crowded, ..Features::draw(&mut rng, &plan, !is_strict) };
        features.draw_folders(&mut key_rng);
        if is_scenes_only || !is_strict && rng.below(4) == 0 {
            features.seeds = Some(one_of(&mut rng, &[1, 2]));
        }
        let mut scenes = Scenes::new(rng, &plan, &features);
        if is_scenes_only {
            scenes.draw_series(size.acts.clamp(3, 200).div_ceil(8));
        } else if !is_strict {
            scenes.draw_among(plan.steps.last().map_or(Span::ZERO, |(at, _)| *at));
        }
        if is_about_keys {
            scenes.draw_about_keys(scenes.end());
        }
        if !is_strict {
            scenes.draw_about_hosts(Rng::from_seed(seed ^ HOSTS_SALT << 24));
        }
        let (steps, buried) = scenes.finish();
        let mut history = Self { plan, features };
        if !is_strict {
            history.describe_writes(&mut key_rng);
        }
        history.plan.buried.extend(buried);
        history.plan.steps.extend(steps);
        if history.plan.limits.state_keys == CROWDED_KEYS {
            history.leave_room_for_shared_keys();
        }
        history.draw_questions(&mut Rng::from_seed(!seed ^ SALT));
        history.features.draw_ages(&mut Rng::from_seed(seed ^ AGE_SALT << 32));
        if seed >= FAST_FROM_SEED {
            history.features.draw_fast_suspicion(&mut Rng::from_seed(seed ^ FAST_SALT << 32), &history.plan);
        }
        if !is_strict {
            history.draw_single_writes(&mut Rng::from_seed(seed ^ SINGLE_WRITES_SALT));
            history.draw_tiny_limits();
            history.features.draw_steps(&mut Rng::from_seed(seed ^ STEPS_SALT << 32));
            history.draw_attributes(Rng::from_seed(seed ^ ATTRIBUTES_SALT << 32));
            history.draw_read_errors(&mut Rng::from_seed(seed ^ READ_SALT << 32));
        }
        if is_about_keys {
            history.draw_large_unsets(&mut Rng::from_seed(seed ^ UNSETS_SALT << 32));
        }
        history.plan.steps.sort_by_key(|(at, _)| *at);
        history
    }

    /// Returns a random time up to that of the last step, in whole milliseconds.
    pub(super) fn random_time(&self, rng: &mut Rng) -> Span {
        let end_ms = self.plan.steps.iter().map(|(at, _)| at.as_millis() as u32).max().unwrap_or(0);
        Span::millis(rng.below(end_ms + 1).into())
    }

    /// Lets up to three nodes write a new shared key each, which must survive the other steps.
    fn draw_single_writes(&mut self, rng: &mut Rng) {
        for _ in 0..rng.below(4) {
            self.plan.steps.push((self.random_time(rng), Step::Fill(rng.below(self.plan.nodes), 1)));
        }
    }

    /// Sometimes ends the history with a scene about attributes.
    fn draw_attributes(&mut self, mut rng: Rng) {
        let end = self.plan.steps.iter().map(|(at, _)| *at).max().unwrap_or(Span::ZERO);
        if rng.below(MISSED_WRITE_ONE_IN) == 0 {
            self.plan.steps.extend(Scenes::new(rng, &self.plan, &self.features).missed_write(end));
        } else if rng.below(MANY_GENERATIONS_ONE_IN) == 0 {
            self.plan.steps.extend(Scenes::new(rng, &self.plan, &self.features).many_generations(end));
        } else if rng.below(OVERWRITES_ONE_IN) == 0 {
            self.plan.steps.extend(Scenes::new(rng, &self.plan, &self.features).crash_amid_overwrites(end));
        } else if rng.below(STEADY_WRITES_ONE_IN) == 0 && self.plan.limits.state_keys > CROWDED_KEYS {
            self.plan.steps.extend(Scenes::new(rng, &self.plan, &self.features).amid_steady_writes(end));
        }
    }

    /// Puts a read error before some of the restarts of hosts with data folders.
    fn draw_read_errors(&mut self, rng: &mut Rng) {
        for (at, step) in core::mem::take(&mut self.plan.steps) {
            if let Step::Restart(host, _) | Step::Roll(host) = step
                && self.features.build_of(host).has_folder()
                && rng.below(READ_ERROR_ONE_IN) == 0
            {
                self.plan.steps.push((at, Step::ReadError(host, rng.below(2) == 0)));
            }
            self.plan.steps.push((at, step));
        }
    }

    /// Draws a history whose only faults are long absences of fewer than half of the members, so that nothing else can
    /// explain a lost write.
    fn of_small_sides(mut rng: Rng, seed: u64, size: Size) -> Self {
        let mut plan = healthy_cluster(&mut rng, seed, size);
        plan.config.down_retention = Duration::from_secs(15);
        plan.limits.state_keys = CROWDED_KEYS;
        let mut features = Features { is_crowded: true, ..Features::draw(&mut rng, &plan, true) };
        features.draw_folders(&mut rng);
        features.draw_steps(&mut Rng::from_seed(seed ^ STEPS_SALT << 32));
        features.seeds = one_of(&mut rng, &[None, Some(1), Some(2)]);
        let mut scenes = Scenes::new(rng, &plan, &features);
        scenes.draw_small_sides();
        let (mut steps, buried) = scenes.finish();
        steps.sort_by_key(|(at, _)| *at);
        Self { plan: Plan { steps, buried, ..plan }, features }
    }

    /// Draws a history in which shared keys come and go in small stores, or in which these overflow.
    fn of_room(mut rng: Rng, seed: u64, size: Size) -> Self {
        let overflows = rng.below(4) == 0;
        let mut plan = healthy_cluster(&mut rng, seed, size);
        // It takes four full stores to exceed what a node holds for others.
        plan.nodes = plan.nodes.clamp(3 + u32::from(overflows), 5);
        // With a long retention no fold comes, so the writers must clean up. With a short one, folds must go on.
        let is_short = overflows || rng.below(3) == 0;
        plan.config.down_retention =
            if is_short { Duration::from_secs(15) } else { Config::new(plan.profile).down_retention };
        let (state_keys, default) = (one_of(&mut rng, &[64, 64, 128]), Limits::default());
        let state_bytes = state_keys * (default.state_bytes / default.state_keys);
        plan.limits = Limits { state_keys, state_bytes, ..plan.limits };
        let mut features = Features { is_crowded: true, ..Features::draw(&mut rng, &plan, false) };
        features.draw_folders(&mut rng);
        features.draw_steps(&mut rng);
        features.seeds = Some(3);
        let scenes = Scenes::new(rng, &plan, &features);
        let mut steps = if overflows { scenes.draw_overflow() } else { scenes.draw_churn() };
        steps.sort_by_key(|(at, _)| *at);
        plan.buried.extend(
            steps.iter().filter_map(|(_, step)| if let Step::Job(host, _) = step { Some(*host) } else { None }),
        );
        Self { plan: Plan { steps, ..plan }, features }
    }

    /// Sometimes lets a few nodes ask questions while the other steps happen, and for a while after them.
    fn draw_questions(&mut self, rng: &mut Rng) {
        if rng.below(QUESTIONS_ONE_IN) > 0 {
            return;
        }
        let end_ms = self.plan.steps.iter().map(|(at, _)| at.as_millis() as u32).max().unwrap_or(0) + 1;
        for _ in 0..2 + rng.below(3) {
            let begin_ms = rng.below(end_ms);
            let every_ms = one_of(rng, &[100, 1_000, 1_000 + (end_ms - begin_ms) / 20]);
            let traffic = Step::Traffic(rng.below(self.plan.nodes), Load::Questions, Span::millis(every_ms.into()), 25);
            self.plan.steps.push((Span::millis(begin_ms.into()), traffic));
        }
    }

    /// Returns whether nodes ask questions in this history.
    #[must_use]
    pub fn has_questions(&self) -> bool {
        self.plan.steps.iter().any(|(_, step)| matches!(step, Step::Traffic(_, Load::Questions, ..)))
    }

    /// Replaces the writes of shared keys by ones that the oracle can tell apart.
    fn describe_writes(&mut self, rng: &mut Rng) {
        for (_, step) in &mut self.plan.steps {
            if let Step::WriteShared(host, class, rule, key, deed) = *step {
                *step = Step::Share(host, Share::draw(rng, class, (rule, key), deed));
            }
        }
    }

    /// Shortens the series of other keys, which would fill a small store for good.
    fn leave_room_for_shared_keys(&mut self) {
        for (_, step) in &mut self.plan.steps {
            if let Step::Write(.., count) = step {
                *count = 1;
            } else if let Step::Fill(_, count) = step {
                *count = 1;
            }
        }
    }

    /// Returns whether the stricter rules for [undisturbed](Plan::is_undisturbed) plans apply.
    pub(super) fn is_undisturbed(&self) -> bool {
        self.has_topology_of_plan() && self.plan.is_undisturbed()
    }

    /// Returns whether the stricter rules for [orderly](Plan::is_orderly) plans apply.
    pub(super) fn is_orderly(&self) -> bool {
        self.has_topology_of_plan() && self.plan.is_orderly()
    }

    /// Returns whether the zones and the seeds are those of the plan.
    fn has_topology_of_plan(&self) -> bool {
        self.features.zones.is_empty() && self.features.seeds.is_none()
    }
}

/// Usually shortens the retentions of a plan so that a partition can outlast them. If `is_crowded` is set, it also lowers
/// a limit, so that members must fold the writes of departed writers.
fn strain(rng: &mut Rng, plan: &mut Plan, is_crowded: bool) {
    if rng.below(4) > 0 {
        plan.config.down_retention = Duration::from_secs(one_of(rng, &[15, 30])).max(plan.config.pause_to_forgive * 5);
        plan.config.tombstone_retention = Duration::from_secs(10);
    }
    if is_crowded {
        let (keys, owners) = (plan.limits.state_keys, plan.limits.state_owners);
        let choices = [(CROWDED_KEYS, owners), (keys, 4), (keys, 8)];
        (plan.limits.state_keys, plan.limits.state_owners) = one_of(rng, &choices);
    }
}

/// Returns a plan without actions, whose settings are the defaults except for the retentions.
fn healthy_cluster(rng: &mut Rng, seed: u64, size: Size) -> Plan {
    let profile = one_of(rng, &[Profile::Local, Profile::Lan, Profile::Lan, Profile::Lan]);
    let mut config = Config::new(profile);
    config.down_retention = one_of(rng, &[Duration::from_secs(15), config.down_retention, config.down_retention]);
    config.rumor_retention = one_of(rng, &[Duration::from_secs(5), config.rumor_retention, config.rumor_retention]);
    config.tombstone_retention = one_of(rng, &[Duration::from_secs(10), config.tombstone_retention]);
    let most = size.nodes.clamp(3, 48);
    let nodes = 3 + rng.below(most - 2).max(rng.below(most - 2));
    let latency = Latency::Uniform(Span::micros(50), Span::millis(2));
    let rumors = one_of(rng, &[64, 4_096, 4_096, 4_096]);
    Plan {
        seed,
        profile,
        limits: Limits { rumors, ..Limits::for_members(nodes.max(32) * 2) },
        nodes,
        zones: 1,
        cold: false,
        within: Link { latency, loss_permille: one_of(rng, &[0, 0, 0, 20]), ..Link::default() },
        between: Latency::Uniform(Span::from(config.ack_ceiling) / 20, Span::from(config.ack_ceiling) / 16),
        config,
        steps: Vec::new(),
        buried: BTreeSet::new(),
        modes: vec![Mode::PushPull],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_have_all_kinds_of_steps() {
        let mut kinds = BTreeSet::new();
        for seed in 600..1_200 {
            let history = History::draw(seed, Size::default());
            assert_eq!(history, History::draw(seed, Size::default()));
            assert!(history.plan.steps.is_sorted_by_key(|(at, _)| *at), "seed {seed}");
            kinds.extend(history.plan.steps.iter().map(|(_, step)| step.name()));
        }
        assert_eq!(kinds, Step::NAMES.iter().copied().collect());
    }
}
