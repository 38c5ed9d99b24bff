//! The features and the further faults that a soak test can combine.

use std::collections::BTreeSet;

use bruit::internals::Rng;
use clap::ValueEnum;

/// A feature of the agents, or a kind of fault besides crashes, pauses and departures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Feature {
    /// Agents have zones, as --zones says
    Zones,
    /// The encryption key is replaced again and again
    Encryption,
    /// There are three voters or more, and agents have fences
    Fences,
    /// Each start of an agent has one to three event loops
    Loops,
    /// The rate of rumors changes between none and ten times --rumors
    Traffic,
    /// Rumors, tombstones, dead members and unreachable zones are retained only briefly
    Retentions,
    /// The network is split, cut in one direction, or cut between some agents only. Needs root
    Cuts,
    /// All agents of a site crash at once, and are sometimes removed before they return
    LostSite,
    /// All agents are restarted one after the other, as the manual says
    Rolling,
    /// Members and voters are added and removed, as the manual says
    Resizing,
    /// The page of one agent after the other is open, so the agents test their links
    Pages,
    /// All agents have fast suspicion
    Realtime,
    /// Every second agent has fast suspicion
    SomeRealtime,
}

/// How the agents are divided into zones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Layout {
    /// Three zones of the same size
    Large,
    /// Zones of two agents
    Small,
    /// No agent has a zone
    #[default]
    None,
    /// Two zones with a third of the agents each, one with a sixth, and a sixth without a zone
    Mixed,
}

impl Layout {
    /// Returns the site of the agent with this number. Agents without a zone have a site too.
    #[must_use]
    pub const fn site(self, seat: usize) -> usize {
        match self {
            Self::Large | Self::None => seat % 3,
            Self::Small => seat / 2,
            Self::Mixed => [0, 1, 2, 0, 1, 3][seat % 6],
        }
    }

    /// Returns the name of the zone of a site, if it has one.
    #[must_use]
    pub fn zone(self, site: usize) -> Option<String> {
        let has_none = self == Self::None || self == Self::Mixed && site == 3;
        (!has_none).then(|| format!("zone-{site}"))
    }
}

/// The features of one soak test.
#[derive(Clone, Debug, Default)]
pub struct Features {
    on: BTreeSet<Feature>,
    /// The zones of the agents.
    pub layout: Layout,
}

impl Features {
    /// Turns these features on. Without a `layout`, agents that have zones have mixed ones.
    #[must_use]
    pub fn new(on: &[Feature], layout: Option<Layout>) -> Self {
        let layout = layout.unwrap_or(if on.contains(&Feature::Zones) { Layout::Mixed } else { Layout::None });
        let zones = (layout != Layout::None).then_some(Feature::Zones);
        Self { on: on.iter().copied().filter(|feature| *feature != Feature::Zones).chain(zones).collect(), layout }
    }

    /// Turns on the features in `on`, and each other one with a probability of one half. Without a `layout`, draws one.
    /// Fast suspicion has random numbers of its own, and is on for one seed in sixteen.
    #[must_use]
    pub fn drawn(seed: u64, on: &[Feature], layout: Option<Layout>) -> Self {
        let mut rng = Rng::from_seed(seed);
        let fast = [Feature::Realtime, Feature::SomeRealtime];
        let all = Feature::value_variants().iter().copied().filter(|feature| !fast.contains(feature));
        let mut on: Vec<Feature> = all.filter(|_| rng.below(2) == 0).chain(on.iter().copied()).collect();
        on.extend(fast.get(Rng::from_seed(!seed).below(32) as usize));
        let drawn = [Layout::Large, Layout::Small, Layout::Mixed][rng.below(3) as usize];
        Self::new(&on, layout.or(on.contains(&Feature::Zones).then_some(drawn)))
    }

    /// Turns these features off.
    #[must_use]
    pub fn without(mut self, off: &[Feature]) -> Self {
        self.on.retain(|feature| !off.contains(feature));
        Self { layout: if self.has(Feature::Zones) { self.layout } else { Layout::None }, ..self }
    }

    /// Whether a feature is on.
    #[must_use]
    pub fn has(&self, feature: Feature) -> bool {
        self.on.contains(&feature)
    }

    /// Returns the names of the features that are on, as the command line spells them.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.on.iter().map(name).collect()
    }
}

/// Returns a value as the command line spells it.
pub fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_draw_every_feature_and_layout() {
        let drawn: Vec<Features> = (0..256).map(|seed| Features::drawn(seed, &[], None)).collect();
        for feature in Feature::value_variants() {
            let on = drawn.iter().filter(|features| features.has(*feature)).count();
            assert!(0 < on && on < drawn.len(), "{feature:?} is on {on} times");
        }
        for layout in Layout::value_variants() {
            assert!(drawn.iter().any(|features| features.layout == *layout), "{layout:?}");
        }
    }
}
