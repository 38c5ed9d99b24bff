//! Shortens a random history with which a cluster breaks a rule. Tries one simplification after the other, and keeps
//! those with which the history still breaks the same rule.
//!
//! Steps are removed first, since most of them have no influence on the failure. This is the algorithm `ddmin`
//! (Zeller and Hildebrandt 2002), but only with the step that removes one piece of the list at a time. Nodes,
//! parameters and pauses follow.

use bruit::internals::wire::Mode;
use bruit::{Config, Limits, Span};
use bruit_sim::Latency;

use super::history::History;
use super::plan::{Plan, SEEDS};
use crate::check::{Check, Violation};

/// A change that simplifies a history.
type Change = fn(&mut History);

/// The changes that simplify features, parameters and topology, in the order in which they are tried.
const SIMPLIFICATIONS: &[Change] = &[
    |history| history.features.builds.iter_mut().for_each(|build| *build = build.with_fast_interval(None)),
    |history| history.features.builds.iter_mut().for_each(|build| *build = build.with_step(None)),
    |history| history.features.builds.iter_mut().for_each(|build| *build = build.with_packets_sent(0)),
    |history| history.features.encrypted = false,
    |history| history.features.fence = None,
    |history| history.features.builds.iter_mut().for_each(|build| *build = build.with_loops(1)),
    |history| history.features.builds.iter_mut().for_each(|build| *build = build.with_folder(false)),
    |history| history.features.down_after = None,
    |history| (history.features.seeds, history.setting.limits.seeds) = (None, Limits::default().seeds),
    |history| history.features.zones.clear(),
    |history| history.features.zones.iter_mut().for_each(|zone| *zone = None),
    |history| history.setting.buried.clear(),
    |history| history.setting.cold = false,
    |history| history.setting.zones = 1,
    |history| history.setting.within.loss_permille = 0,
    |history| history.setting.within.duplicate_permille = 0,
    |history| history.setting.within.reorder_permille = 0,
    |history| history.setting.within.latency = Latency::Constant(Span::micros(250)),
    |history| history.setting.modes = vec![Mode::PushPull],
    |history| history.setting.config = Config::new(history.setting.profile),
    |history| history.setting.limits = Limits::for_members(history.setting.limits.members),
    |history| history.setting.limits.members = history.setting.limits.members.max(64),
    |history| history.setting.limits.origins = history.setting.limits.origins.max(64),
    |history| history.setting.limits.suspects = history.setting.limits.suspects.max(256),
    |history| history.setting.limits.events = Limits::default().events,
    |history| history.setting.limits.outbox = Limits::default().outbox,
    |history| history.setting.limits.seeds = Limits::default().seeds,
];

/// Returns a shorter plan that still breaks the rule `check`, or the same plan if none is found. Plays at most `plays`
/// plans.
#[must_use]
pub fn shorter(plan: &Plan, check: Check, plays: u32) -> Plan {
    History::from(plan.clone()).shorter_while(&|violation| violation.check == check, plays).plan()
}

impl History {
    /// Returns a shorter history that breaks the same [rule](Violation::rule) as `violation`, or this one if none is
    /// found. Plays at most `plays` histories.
    #[must_use]
    pub fn shorter(&self, violation: &Violation, plays: u32) -> Self {
        // The oracle ends its messages with the kind of fault: a write is lost, counts twice, and so on.
        let fault =
            |of: &Violation| Some(of.what.split_once(", but ")?.1.rsplit(' ').next()?.replace(char::is_numeric, ""));
        let is_same = |found: &Violation| found.check != Check::Replicas || fault(found) == fault(violation);
        self.shorter_while(&|found| found.rule() == violation.rule() && is_same(found), plays)
    }

    fn shorter_while(&self, is_wanted: &dyn Fn(&Violation) -> bool, plays: u32) -> Self {
        // An orderly history must stay orderly. Otherwise a write could be lost without any bug. And no history may come
        // under stricter rules, which it might break for another reason.
        let strictness = |history: &Self| (history.is_orderly(), history.is_undisturbed() && !self.is_undisturbed());
        let breaks_rule =
            |shorter: &Self| strictness(shorter) == strictness(self) && shorter.play(None).found.iter().any(is_wanted);
        Shortening { best: self.clone(), breaks_rule: &breaks_rule, plays }.run()
    }
}

/// The state of the search for a shorter history.
struct Shortening<'a> {
    /// The simplest history so far that breaks the rule.
    best: History,
    /// Returns whether a history breaks the rule.
    breaks_rule: &'a dyn Fn(&History) -> bool,
    /// The number of histories that may still be played.
    plays: u32,
}

impl Shortening<'_> {
    /// Simplifies the history until no simplification helps any more, or the limit on plays is reached.
    fn run(mut self) -> History {
        loop {
            let before = self.best.clone();
            self.remove_steps();
            self.remove_nodes();
            for change in SIMPLIFICATIONS {
                self.try_changed(*change);
            }
            self.shorten_pauses();
            if self.best == before || self.plays == 0 {
                return self.best;
            }
        }
    }

    /// Applies `change` to a copy of the best history so far. If the copy differs and still breaks the rule, it becomes
    /// the best history. Returns whether it did.
    fn try_changed(&mut self, change: impl FnOnce(&mut History)) -> bool {
        let mut history = self.best.clone();
        change(&mut history);
        if history == self.best || self.plays == 0 {
            return false;
        }
        self.plays -= 1;
        let still_breaks = (self.breaks_rule)(&history);
        if still_breaks {
            self.best = history;
        }
        still_breaks
    }

    /// Removes pieces of the list of steps, first large ones and then smaller ones.
    fn remove_steps(&mut self) {
        let mut piece_len = self.best.steps.len().div_ceil(2);
        while piece_len > 0 {
            let mut from = 0;
            while from < self.best.steps.len() {
                let to = (from + piece_len).min(self.best.steps.len());
                if !self.try_changed(|history| drop(history.steps.drain(from..to))) {
                    from = to;
                }
            }
            piece_len /= 2;
        }
    }

    /// Finds the smallest number of nodes with which the history still breaks the rule.
    fn remove_nodes(&mut self) {
        for nodes in SEEDS.max(self.best.features.fence.map_or(0, |(voters, _)| voters))..self.best.setting.nodes {
            if self.try_changed(|history| history.setting.nodes = nodes) {
                return;
            }
        }
    }

    /// Halves the pauses between steps, the last ones first.
    fn shorten_pauses(&mut self) {
        for nth in (0..self.best.steps.len()).rev() {
            let before = nth.checked_sub(1).map_or(Span::ZERO, |nth| self.best.steps[nth].0);
            let half = self.best.steps[nth].0.saturating_sub(before) / 2;
            let half = Span::millis(half.as_millis());
            let earlier = |history: &mut History| {
                history.steps[nth..].iter_mut().for_each(|(at, _)| *at = at.saturating_sub(half));
            };
            if half > Span::ZERO {
                self.try_changed(earlier);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::swarm::act::Act;
    use crate::swarm::plan::Size;
    use crate::swarm::step::Step;

    #[test]
    fn irrelevant_acts_are_removed() {
        // Instead of playing a history, this test considers it failed if it has at least three nodes, and a heal after a
        // partition.
        let breaks_rule = |history: &History| {
            let at = |wanted: fn(&Act) -> bool| {
                history.steps.iter().position(|(_, step)| matches!(step, Step::Act(act) if wanted(act)))
            };
            let (partitioned, healed) = (at(|act| matches!(act, Act::Partition(_))), at(|act| *act == Act::Heal));
            history.setting.nodes >= 3
                && partitioned.zip(healed).is_some_and(|(partitioned, healed)| partitioned < healed)
        };
        let size = Size { nodes: 12, acts: 60 };
        let history = (0..).map(|seed| History::draw(seed, size)).find(breaks_rule).expect("there is one");
        let least = Shortening { best: history.clone(), breaks_rule: &breaks_rule, plays: 500 }.run();
        assert!(history.steps.len() > 2 && breaks_rule(&least));
        assert_eq!((least.steps.len(), least.setting.nodes, least.setting.zones), (2, 3, 1));
        assert_eq!(least.setting.config, Config::new(history.setting.profile));
    }

    #[test]
    fn shrinking_stops_at_the_play_limit() {
        let history = History::draw(1, Size::default());
        let times = core::cell::Cell::new(0);
        let breaks_rule = |_: &History| {
            times.set(times.get() + 1);
            false
        };
        assert_eq!(Shortening { best: history.clone(), breaks_rule: &breaks_rule, plays: 7 }.run(), history);
        assert_eq!(times.get(), 7);
    }
}
