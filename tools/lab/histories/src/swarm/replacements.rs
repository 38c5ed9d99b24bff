//! Random test plans in which all processes are replaced one after the other, as in a rolling upgrade. Some names stay
//! away until no process is left that knew them, and then return.
//!
//! The network has no faults in these plans, and each write has time to spread. So every shared key must behave like a
//! single variable, which [`OrderlyValues`](super::orderly::OrderlyValues) checks.

use core::time::Duration;
use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::internals::wire::Mode;
use bruit::{Class, Config, Limits, MergeRule, Profile, Span};
use bruit_sim::{Death, Latency, Link};

use super::deed::{Deed, SharedDeed};
use super::one_of;
use super::plan::{Plan, SEEDS, Size};
use super::step::Step;

/// The number of probe intervals in which a write reaches all members, and a new process gets all keys.
const CALM_INTERVALS: u32 = 10;
/// The possible pauses after a process has ended, in thousandths of the time of [`CALM_INTERVALS`]. Other members
/// notice the end within the shorter ones.
const PAUSES: [u64; 8] = [0, 50, 200, 400, 600, 1_000, 2_000, 12_000];
/// The most hosts in a plan.
const HOSTS_MAX: u32 = 16;

impl Plan {
    /// Draws a plan in which processes are replaced.
    #[must_use]
    pub fn of_replacements(seed: u64, size: Size) -> Self {
        let mut rng = Rng::from_seed(seed);
        let profile = one_of(&mut rng, &[Profile::Local, Profile::Lan]);
        let mut config = Config::new(profile);
        config.down_retention = one_of(&mut rng, &[Duration::from_secs(30), config.down_retention]);
        config.tombstone_retention = one_of(&mut rng, &[Duration::from_secs(10), config.tombstone_retention]);
        let nodes = 3 + rng.below(size.nodes.clamp(3, 6) - 2);
        let steps = 3 + rng.below(size.acts.clamp(3, 200) - 2);
        let latency = Latency::Uniform(Span::micros(50), Span::millis(2));
        let within = Link { latency, loss_permille: one_of(&mut rng, &[0, 20]), ..Link::default() };
        let (calm, rule) = (calm_time(&config), one_of(&mut rng, MergeRule::ALL));
        let mut draft =
            ReplacementDraft { rng, calm, rule, at: calm, acts: Vec::new(), hosts: nodes, away: BTreeSet::new() };
        (0..steps).for_each(|_| draft.draw_step());
        Self {
            seed,
            profile,
            config,
            limits: Limits::for_members(64),
            nodes,
            zones: 1,
            cold: false,
            within,
            between: latency,
            steps: draft.acts,
            buried: draft.away,
            modes: vec![Mode::PushPull],
        }
    }

    /// Returns whether each write of this plan has time to reach all members, and always has a member that holds it.
    #[must_use]
    pub fn is_orderly(&self) -> bool {
        let calm = calm_time(&self.config);
        // `may_act` is the earliest time for the next action.
        let (mut seeds_down, mut may_act) = (BTreeSet::new(), calm);
        let is_orderly = |&(at, step): &(Span, Step)| {
            let is_in_time = at >= may_act;
            match step {
                Step::Crash(host, _) | Step::Leave(host) => seeds_down.extend((host < SEEDS).then_some(host)),
                Step::Restart(host, None) | Step::Join(host) => {
                    seeds_down.remove(&host);
                    may_act = at + calm;
                }
                Step::Write(..) | Step::WriteShared(..) => may_act = at + calm,
                Step::Traffic(..) => return true,
                _ => return false,
            }
            is_in_time && seeds_down.len() < SEEDS as usize
        };
        self.zones == 1 && !self.cold && self.within.loss_permille <= 20 && self.steps.iter().all(is_orderly)
    }
}

/// Returns the time in which a write reaches all members, and a new process gets all keys.
fn calm_time(config: &Config) -> Span {
    Span::from(config.probe_interval) * CALM_INTERVALS
}

/// Draws the actions of a plan, and remembers the effects of those drawn so far.
struct ReplacementDraft {
    rng: Rng,
    /// See [`calm_time`].
    calm: Span,
    /// The merge rule of the second shared key. The first one is a counter.
    rule: MergeRule,
    /// The time of the next action.
    at: Span,
    acts: Vec<(Span, Step)>,
    /// The number of hosts so far.
    hosts: u32,
    /// The hosts whose processes have ended and have not been started again. No seed node is among them.
    away: BTreeSet<u32>,
}

impl ReplacementDraft {
    /// Draws one action, or a few that belong together.
    fn draw_step(&mut self) {
        let host = self.rng.below(self.hosts);
        if self.away.remove(&host) {
            self.add(Step::Restart(host, None), self.calm);
            self.draw_write(host);
            return;
        }
        match self.rng.below(10) {
            0..3 if host >= SEEDS => {
                self.draw_write(host);
                self.draw_end(host);
                self.away.insert(host);
            }
            3 | 4 => self.replace_all(),
            5 if self.hosts < HOSTS_MAX => {
                self.hosts += 1;
                self.add(Step::Join(self.hosts - 1), self.calm);
            }
            _ => self.draw_write(host),
        }
    }

    /// Replaces each running process by a new one, one after the other.
    fn replace_all(&mut self) {
        for host in 0..self.hosts {
            if !self.away.contains(&host) {
                self.draw_end(host);
                self.add(Step::Restart(host, None), self.calm);
            }
        }
    }

    /// Lets a process crash or leave.
    fn draw_end(&mut self, host: u32) {
        let ends = [Step::Crash(host, Death::Silent), Step::Crash(host, Death::Refusing), Step::Leave(host)];
        let (act, pause) = (one_of(&mut self.rng, &ends), one_of(&mut self.rng, &PAUSES));
        self.add(act, self.calm.permille(pause));
    }

    /// Lets a node write a shared key, or one of its own.
    fn draw_write(&mut self, host: u32) {
        let (number, class) = (self.rng.next_u64() as u16, one_of(&mut self.rng, Class::ALL));
        let act = if self.rng.below(6) == 0 {
            let deed = one_of(&mut self.rng, &[Deed::Durable(number), Deed::Ephemeral(number), Deed::Remove]);
            Step::Write(host, class, deed, 0, 1)
        } else {
            let rule = one_of(&mut self.rng, &[MergeRule::Counter, self.rule]);
            Step::WriteShared(host, class, rule, 0, SharedDeed::draw(&mut self.rng, rule))
        };
        self.add(act, self.calm);
    }

    /// Adds an action, and a pause after it.
    fn add(&mut self, act: Step, pause: Span) {
        self.acts.push((self.at, act));
        self.at = self.at + pause;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_plans_are_orderly() {
        let mut kinds = BTreeSet::new();
        for seed in 0..100 {
            let plan = Plan::of_replacements(seed, Size::default());
            assert!(plan.is_orderly() && plan.params(0).is_ok(), "seed {seed}");
            kinds.extend(plan.steps.iter().map(|(_, step)| step.name()));
        }
        assert_eq!(kinds, BTreeSet::from(["crash", "join", "leave", "restart", "write", "write_shared"]));
    }

    #[test]
    fn plans_that_may_lose_a_write_are_not_orderly() {
        let write = Step::WriteShared(2, Class::Normal, MergeRule::Counter, 0, SharedDeed::Add(1));
        for (acts, pause_s, is_orderly, reason) in [
            ([write, Step::Leave(2)], 60, true, "the write has time"),
            ([write, Step::Leave(2)], 0, false, "the writer goes at once"),
            ([Step::Leave(0), Step::Leave(1)], 60, false, "no seed node is left"),
            ([write, Step::Partition(1)], 60, false, "the network has a fault"),
        ] {
            let steps = (0..).zip(acts).map(|(nth, act)| (Span::secs(60 + nth * pause_s), act)).collect();
            assert_eq!(
                Plan { steps, ..Plan::of_replacements(1, Size::default()) }.is_orderly(),
                is_orderly,
                "{reason}"
            );
        }
    }
}
