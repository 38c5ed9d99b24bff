//! Draws the features of the cluster in a random history. They are drawn independently, so all of them meet.

use bruit::Span;
use bruit::internals::Rng;
use bruit_sim::Build;

use super::one_of;
use super::plan::Plan;
use crate::check::Coverage;

/// The fewest members of a large zone.
const LARGE_ZONE: usize = 3;
/// One in this many histories has fast suspicion.
const FAST_ONE_IN: u32 = 16;
/// One in this many histories has old nodes.
const OLD_ONE_IN: u32 = 8;

/// The features of a cluster that its [`Plan`] does not describe. The default adds nothing to the plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Features {
    /// The numbers of the zones, assigned to the nodes in turn; `None` is no zone. If empty, [`Plan::zones`] applies.
    pub zones: Vec<Option<u8>>,
    /// Whether the nodes without a zone are close to all zones. Otherwise they are at a site of their own.
    pub has_shortcuts: bool,
    /// The time after which the members of an unreachable zone count as dead, if it is not the default.
    pub down_after: Option<Span>,
    /// Whether the nodes encrypt. This needs the feature `seal`.
    pub encrypted: bool,
    /// The number of voters, and the time for which their votes count. The nodes with the lowest numbers vote, and
    /// usually all have fences.
    pub fence: Option<(u32, Span)>,
    /// The programs that the hosts run, assigned to them in turn. If empty, all run the default.
    pub builds: Vec<Build>,
    /// The number of seed nodes, if all nodes have the same list of seeds, as in the manual. With `None`, a seed node that
    /// restarts joins through many others.
    pub seeds: Option<u32>,
    /// Whether the limits of the stores are so low that members must fold the writes of departed writers.
    pub is_crowded: bool,
    /// Whether other limits may be so low that tables and queues overflow.
    pub(super) has_tiny_limits: bool,
    /// Whether the nodes declare the voters of `fence`, but have no fences.
    pub(super) has_only_voters: bool,
}

impl Features {
    /// Draws the features for a plan. Unless `has_zones` is set, the zones remain those of the plan.
    pub(super) fn draw(rng: &mut Rng, plan: &Plan, has_zones: bool) -> Self {
        let interval = Span::from(plan.config.probe_interval);
        let zones = if has_zones { draw_zones(rng, plan.nodes) } else { Vec::new() };
        let down_after = one_of(rng, &[None, Some(Span::secs(15)), Some(Span::secs(15)), Some(Span::secs(40))]);
        let encrypted = rng.below(3) == 0;
        let voters = one_of(rng, &[1, 3, 3, 3, 5]).min(plan.nodes);
        let ttl = (interval * one_of(rng, &[4, 8, 12])).min(plan.config.down_retention.into());
        let fence = (rng.below(4) == 0).then_some((voters, ttl));
        let has_loops = rng.below(4) == 0;
        let draw_build = |_| Build::default().with_loops(if has_loops { one_of(rng, &[1, 1, 2, 3]) } else { 1 });
        let builds = (0..plan.nodes).map(draw_build).collect();
        let (has_shortcuts, has_only_voters) = (plan.seed % 4 < 2, fence.is_some() && plan.seed / 4 % 8 == 7);
        Self { zones, has_shortcuts, has_only_voters, down_after, encrypted, fence, builds, ..Self::default() }
    }

    /// Gives data folders to all hosts, to some, or to none.
    pub(super) fn draw_folders(&mut self, rng: &mut Rng) {
        let of_four = one_of(rng, &[0, 0, 2, 4, 4]);
        self.builds.iter_mut().for_each(|build| *build = build.with_folder(rng.below(4) < of_four));
    }

    /// Sometimes gives fast suspicion to all hosts or to some. Its interval is long, since each ping takes time to simulate.
    pub(super) fn draw_fast_suspicion(&mut self, rng: &mut Rng, plan: &Plan) {
        if rng.below(FAST_ONE_IN) == 0 {
            let interval = Span::from(plan.config.probe_interval) / one_of(rng, &[5, 5, 10]);
            let of_four = one_of(rng, &[2, 4]);
            for build in &mut self.builds {
                *build = build.with_fast_interval((rng.below(4) < of_four).then_some(interval));
            }
        }
    }

    /// Lets all hosts, some or none do their long work slowly.
    pub(super) fn draw_steps(&mut self, rng: &mut Rng) {
        let of_four = one_of(rng, &[0, 2, 4, 4]);
        for build in &mut self.builds {
            *build = build.with_step((rng.below(4) < of_four).then_some(one_of(rng, &[2, 8, 32])));
        }
    }

    /// Sometimes lets all hosts or some begin shortly before the half or the end of the packet counter's lower 32 bits.
    pub(super) fn draw_ages(&mut self, rng: &mut Rng) {
        if rng.below(OLD_ONE_IN) == 0 {
            let of_four = one_of(rng, &[2, 4]);
            for build in &mut self.builds {
                let sent = (one_of(rng, &[1, 2, 2, 3, 4]) << 31) - one_of(rng, &[3, 30, 300, 1_000]);
                *build = build.with_packets_sent(if rng.below(4) < of_four { sent } else { 0 });
            }
        }
    }

    /// Returns whether any host has fast suspicion.
    #[must_use]
    pub fn has_fast_suspicion(&self) -> bool {
        self.builds.iter().any(|build| build.fast_interval().is_some())
    }

    /// Returns whether any host has a data folder.
    pub(super) fn has_folders(&self) -> bool {
        self.builds.iter().any(|build| build.has_folder())
    }

    /// Returns the number of the zone of a node.
    pub(super) fn zone_of(&self, plan: &Plan, number: u32) -> Option<u8> {
        match self.zones.len() {
            0 => Some((number % plan.zones) as u8),
            len => self.zones[number as usize % len],
        }
    }

    /// Returns the number of zones that may have members.
    pub(super) fn zone_count(&self, plan: &Plan) -> u32 {
        let drawn = self.zones.iter().map(|zone| zone.map_or(0, |zone| u32::from(zone) + 1)).max();
        drawn.unwrap_or(plan.zones)
    }

    /// Returns the program that a host runs at first.
    pub(super) fn build_of(&self, number: u32) -> Build {
        self.builds.get(number as usize % self.builds.len().max(1)).copied().unwrap_or_default()
    }

    /// Counts the features in the group `feature`.
    pub(super) fn count(&self, plan: &Plan, coverage: &mut Coverage) {
        let size = |zone: Option<u8>| (0..plan.nodes).filter(|number| self.zone_of(plan, *number) == zone).count();
        let sizes: Vec<usize> = (0..self.zone_count(plan)).map(|zone| size(Some(zone as u8))).collect();
        let large = sizes.iter().filter(|size| **size >= LARGE_ZONE).count();
        let has_small = sizes.iter().any(|size| (1..LARGE_ZONE).contains(size));
        let zones = match (large, has_small || size(None) > 0) {
            (0, _) if !has_small => "no_zones",
            (0, _) => "small_zones",
            (1, false) => "one_zone",
            (_, false) => "large_zones",
            (_, true) => "mixed_zones",
        };
        let lacks_folder = self.builds.iter().any(|build| !build.has_folder());
        let all_are_fast = self.builds.iter().all(|build| build.fast_interval().is_some());
        let default = bruit::Config::new(plan.profile);
        let features = [
            (zones, true),
            ("short_down_after", self.down_after.is_some()),
            ("short_down_retention", plan.config.down_retention < default.down_retention),
            ("short_rumor_retention", plan.config.rumor_retention < default.rumor_retention),
            ("short_tombstone_retention", plan.config.tombstone_retention < default.tombstone_retention),
            ("encryption", self.encrypted),
            ("fences", self.fence.is_some() && !self.has_only_voters),
            ("only_voters", self.has_only_voters),
            ("several_loops", self.builds.iter().any(|build| build.loops() > 1)),
            ("all_folders", self.has_folders() && !lacks_folder),
            ("some_folders", self.has_folders() && lacks_folder),
            ("all_fast", self.has_fast_suspicion() && all_are_fast),
            ("some_fast", self.has_fast_suspicion() && !all_are_fast),
            ("slow_steps", self.builds.iter().any(|build| build.slow_step().is_some())),
            ("old_nodes", self.builds.iter().any(|build| build.packets_sent() > 0)),
            ("many_zones", large > 3),
            ("crowded_stores", self.is_crowded),
            ("tiny_limits", self.has_tiny_limits),
            ("one_seed", self.seeds == Some(1)),
        ];
        features.iter().filter(|(_, is_on)| *is_on).for_each(|(name, _)| coverage.count("feature", name));
    }
}

/// Returns the zones of `nodes` nodes: none, one, large ones, small ones, or a mixture.
fn draw_zones(rng: &mut Rng, nodes: u32) -> Vec<Option<u8>> {
    let in_turn = |count: u32| (0..count as u8).map(Some).collect();
    match rng.below(8) {
        0 => vec![None],
        1 => in_turn(1),
        2 => in_turn(nodes.div_ceil(2).min(6)),
        3..6 => in_turn((nodes / LARGE_ZONE as u32).clamp(1, one_of(rng, &[2, u32::MAX]))),
        _ => {
            let others = one_of(rng, &[&[None][..], &[Some(2)], &[Some(2), Some(2)], &[None, Some(2)], &[None, None]]);
            let large = (0..nodes - others.len() as u32).map(|number| Some((number % 2) as u8));
            let mut all: Vec<Option<u8>> = large.chain(others.iter().copied()).collect();
            all.rotate_right(rng.below(3) as usize);
            all
        }
    }
}
