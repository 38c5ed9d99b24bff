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
use super::plan::SEEDS;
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
    |history| (history.features.seeds, history.plan.limits.seeds) = (None, Limits::default().seeds),
    |history| history.features.zones.clear(),
    |history| history.features.zones.iter_mut().for_each(|zone| *zone = None),
    |history| history.plan.buried.clear(),
    |history| history.plan.cold = false,
    |history| history.plan.zones = 1,
    |history| history.plan.within.loss_permille = 0,
    |history| history.plan.within.duplicate_permille = 0,
    |history| history.plan.within.reorder_permille = 0,
    |history| history.plan.within.latency = Latency::Constant(Span::micros(250)),
    |history| history.plan.modes = vec![Mode::PushPull],
    |history| history.plan.config = Config::new(history.plan.profile),
    |history| history.plan.limits = Limits::for_members(history.plan.limits.members),
    |history| history.plan.limits.members = history.plan.limits.members.max(64),
    |history| history.plan.limits.origins = history.plan.limits.origins.max(64),
    |history| history.plan.limits.suspects = history.plan.limits.suspects.max(256),
    |history| history.plan.limits.events = Limits::default().events,
    |history| history.plan.limits.outbox = Limits::default().outbox,
    |history| history.plan.limits.seeds = Limits::default().seeds,
];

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
        let mut piece_len = self.best.plan.steps.len().div_ceil(2);
        while piece_len > 0 {
            let mut from = 0;
            while from < self.best.plan.steps.len() {
                let to = (from + piece_len).min(self.best.plan.steps.len());
                if !self.try_changed(|history| drop(history.plan.steps.drain(from..to))) {
                    from = to;
                }
            }
            piece_len /= 2;
        }
    }

    /// Finds the smallest number of nodes with which the history still breaks the rule.
    fn remove_nodes(&mut self) {
        for nodes in SEEDS.max(self.best.features.fence.map_or(0, |(voters, _)| voters))..self.best.plan.nodes {
            if self.try_changed(|history| history.plan.nodes = nodes) {
                return;
            }
        }
    }

    /// Halves the pauses between steps, the last ones first.
    fn shorten_pauses(&mut self) {
        for nth in (0..self.best.plan.steps.len()).rev() {
            let before = nth.checked_sub(1).map_or(Span::ZERO, |nth| self.best.plan.steps[nth].0);
            let half = self.best.plan.steps[nth].0.saturating_sub(before) / 2;
            let half = Span::millis(half.as_millis());
            let earlier = |history: &mut History| {
                history.plan.steps[nth..].iter_mut().for_each(|(at, _)| *at = at.saturating_sub(half));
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
    use crate::swarm::plan::Size;
    use crate::swarm::step::Step;

    #[test]
    fn irrelevant_acts_are_removed() {
        // Instead of playing a history, this test considers it failed if it has at least three nodes, and a heal after a
        // partition.
        let breaks_rule = |history: &History| {
            let at = |wanted: fn(&Step) -> bool| history.plan.steps.iter().position(|(_, step)| wanted(step));
            let (partitioned, healed) = (at(|act| matches!(act, Step::Partition(_))), at(|act| *act == Step::Heal));
            history.plan.nodes >= 3 && partitioned.zip(healed).is_some_and(|(partitioned, healed)| partitioned < healed)
        };
        let size = Size { nodes: 12, acts: 60 };
        let history = (0..).map(|seed| History::draw(seed, size)).find(breaks_rule).expect("there is one");
        let least = Shortening { best: history.clone(), breaks_rule: &breaks_rule, plays: 500 }.run();
        assert!(history.plan.steps.len() > 2 && breaks_rule(&least));
        assert_eq!((least.plan.steps.len(), least.plan.nodes, least.plan.zones), (2, 3, 1));
        assert_eq!(least.plan.config, Config::new(history.plan.profile));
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
