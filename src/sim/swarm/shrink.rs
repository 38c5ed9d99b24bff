//! Shortens a random test plan with which a cluster breaks a rule. Tries one simplification after the other, and keeps
//! those with which the plan still breaks the same rule.
//!
//! Actions are removed first, since most of them have no influence on the failure. This is the algorithm `ddmin`
//! (Zeller and Hildebrandt 2002), but only with the step that removes one piece of the list at a time. Nodes,
//! parameters and pauses follow.

use super::plan::{Plan, SEEDS};
use super::play::play;
use crate::config::{Config, Mode};
use crate::limits::Limits;
use crate::sim::check::Check;
use crate::sim::{Latency, Link};
use crate::time::Span;

/// A change that simplifies a plan.
type Change = fn(&mut Plan);

/// The changes that simplify parameters and topology, in the order in which they are tried.
const SIMPLIFICATIONS: [Change; 10] = [
    |plan| plan.buried.clear(),
    |plan| plan.cold = false,
    |plan| plan.zones = 1,
    |plan| plan.within.loss_permille = 0,
    |plan| plan.within.duplicate_permille = 0,
    |plan| plan.within.reorder_permille = 0,
    |plan| plan.within = Link { latency: Latency::Constant(Span::micros(250)), ..plan.within },
    |plan| plan.modes = vec![Mode::PushPull],
    |plan| plan.config = Config::new(plan.profile),
    |plan| plan.limits = Limits::for_members(plan.limits.members),
];

/// Returns a shorter plan that still breaks the rule `check`, or the same plan if none is found. Plays at most `plays`
/// plans.
#[must_use]
pub fn shorter(plan: &Plan, check: Check, plays: u32) -> Plan {
    // An orderly plan must stay orderly. Otherwise a write could be lost without any bug.
    let breaks_rule = |shorter: &Plan| {
        (shorter.is_orderly() || !plan.is_orderly())
            && play(shorter, None).found.iter().any(|violation| violation.check == check)
    };
    Shortening { best: plan.clone(), breaks_rule: &breaks_rule, plays }.run()
}

/// The state of the search for a shorter plan.
struct Shortening<'a> {
    /// The simplest plan so far that breaks the rule.
    best: Plan,
    /// Returns whether a plan breaks the rule.
    breaks_rule: &'a dyn Fn(&Plan) -> bool,
    /// The number of plans that may still be played.
    plays: u32,
}

impl Shortening<'_> {
    /// Simplifies the plan until no simplification helps any more, or the limit on plays is reached.
    fn run(mut self) -> Plan {
        loop {
            let before = self.best.clone();
            self.remove_acts();
            self.remove_nodes();
            for change in SIMPLIFICATIONS {
                self.try_changed(change);
            }
            self.shorten_pauses();
            if self.best == before || self.plays == 0 {
                return self.best;
            }
        }
    }

    /// Applies `change` to a copy of the best plan so far. If the copy differs and still breaks the rule, it becomes
    /// the best plan. Returns whether it did.
    fn try_changed(&mut self, change: impl FnOnce(&mut Plan)) -> bool {
        let mut plan = self.best.clone();
        change(&mut plan);
        if plan == self.best || self.plays == 0 {
            return false;
        }
        self.plays -= 1;
        let still_breaks = (self.breaks_rule)(&plan);
        if still_breaks {
            self.best = plan;
        }
        still_breaks
    }

    /// Removes pieces of the list of actions, first large ones and then smaller ones.
    fn remove_acts(&mut self) {
        let mut piece_len = self.best.acts.len().div_ceil(2);
        while piece_len > 0 {
            let mut from = 0;
            while from < self.best.acts.len() {
                let to = (from + piece_len).min(self.best.acts.len());
                if !self.try_changed(|plan| drop(plan.acts.drain(from..to))) {
                    from = to;
                }
            }
            piece_len /= 2;
        }
    }

    /// Finds the smallest number of nodes with which the plan still breaks the rule.
    fn remove_nodes(&mut self) {
        for nodes in SEEDS..self.best.nodes {
            if self.try_changed(|plan| plan.nodes = nodes) {
                return;
            }
        }
    }

    /// Halves the pauses between actions, the last ones first.
    fn shorten_pauses(&mut self) {
        for nth in (0..self.best.acts.len()).rev() {
            let before = nth.checked_sub(1).map_or(Span::ZERO, |nth| self.best.acts[nth].at);
            let half = self.best.acts[nth].at.saturating_sub(before) / 2;
            let half = Span::millis(half.as_millis());
            let earlier = |plan: &mut Plan| {
                plan.acts[nth..].iter_mut().for_each(|timed| timed.at = timed.at.saturating_sub(half));
            };
            if half > Span::ZERO {
                self.try_changed(earlier);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::act::Act;
    use super::super::plan::Size;
    use super::*;

    #[test]
    fn irrelevant_acts_are_removed() {
        // Instead of playing a plan, this test considers it failed if it has at least three nodes, and a heal after a
        // partition.
        let breaks_rule = |plan: &Plan| {
            let at = |wanted: fn(&Act) -> bool| plan.acts.iter().position(|timed| wanted(&timed.act));
            let (partitioned, healed) = (at(|act| matches!(act, Act::Partition(_))), at(|act| *act == Act::Heal));
            plan.nodes >= 3 && partitioned.zip(healed).is_some_and(|(partitioned, healed)| partitioned < healed)
        };
        let size = Size { nodes: 12, acts: 60 };
        let plan = (0..).map(|seed| Plan::draw(seed, size)).find(breaks_rule).expect("there is one");
        let least = Shortening { best: plan.clone(), breaks_rule: &breaks_rule, plays: 500 }.run();
        assert!(plan.acts.len() > 2 && breaks_rule(&least));
        assert_eq!((least.acts.len(), least.nodes, least.zones), (2, 3, 1));
        assert_eq!(least.config, Config::new(plan.profile));
    }

    #[test]
    fn shrinking_stops_at_the_play_limit() {
        let plan = Plan::draw(1, Size::default());
        let times = core::cell::Cell::new(0);
        let breaks_rule = |_: &Plan| {
            times.set(times.get() + 1);
            false
        };
        assert_eq!(Shortening { best: plan.clone(), breaks_rule: &breaks_rule, plays: 7 }.run(), plan);
        assert_eq!(times.get(), 7);
    }
}
