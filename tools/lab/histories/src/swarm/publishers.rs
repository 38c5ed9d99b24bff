//! Random test plans that test only rumors. Publishers crash, leave and return, and new nodes join. No process is ever
//! cut off, paused or slow, so the stricter rules of [`Checks::undisturbed`](crate::check::Checks::undisturbed)
//! apply.
//!
//! Some errors appear only if a node joins or leaves at a certain time after a publication, such as shortly before
//! nodes drop the rumor. So the pauses between the actions are proportional to the time for which nodes keep a rumor.

use core::time::Duration;
use std::collections::BTreeSet;

use bruit::internals::Rng;
use bruit::internals::wire::Mode;
use bruit::{Class, Config, Limits, Profile, RumorStart, Span};
use bruit_sim::{Death, Latency, Link};

use super::one_of;
use super::plan::{Plan, Size};
use super::step::Step;

/// The number of the host through which all others join. It never goes down.
const SEED: u32 = 0;
/// The possible pauses between two actions, in thousandths of the time for which nodes keep a rumor.
const PAUSES: [u64; 10] = [0, 0, 1, 10, 50, 200, 400, 700, 1_100, 2_100];

impl Plan {
    /// Draws a plan that tests only rumors.
    #[must_use]
    pub fn of_publishers(seed: u64, size: Size) -> Self {
        let mut rng = Rng::from_seed(seed);
        let profile = one_of(&mut rng, &[Profile::Local, Profile::Lan]);
        let mut config = Config::new(profile);
        config.rumor_retention = Duration::from_secs(one_of(&mut rng, &[2, 5, 5, 60]));
        config.rumor_start =
            one_of(&mut rng, &[RumorStart::Now, RumorStart::Now, RumorStart::Now, RumorStart::Retained]);
        let nodes = 3 + rng.below(size.nodes.clamp(3, 12) - 2);
        let count = 3 + rng.below(size.acts.clamp(3, 200) - 2);
        let within = Link {
            latency: Latency::Uniform(Span::micros(50), Span::micros(one_of(&mut rng, &[250, 2_000]))),
            loss_permille: one_of(&mut rng, &[0, 20, 100]),
            duplicate_permille: one_of(&mut rng, &[0, 100]),
            reorder_permille: 0,
            reorder_by: Span::ZERO,
        };
        let small = rng.below(4) == 0;
        let limits = Limits {
            rumors: if small { 64 } else { 4_096 },
            rumor_window: if small { 64 } else { 4_096 },
            ..Limits::for_members(64)
        };
        let steps = PublisherDraft { rng, hosts: nodes, last_publisher: None, down: Vec::new() }
            .draw_acts(config.rumor_retention, count);
        Self {
            seed,
            profile,
            config,
            limits,
            nodes,
            zones: 1,
            cold: false,
            within,
            between: within.latency,
            steps,
            buried: BTreeSet::new(),
            modes: vec![Mode::PushPull],
        }
    }

    /// Returns whether no process is ever cut off, paused or slow, and the host through which all others join never
    /// goes down.
    #[must_use]
    pub fn is_undisturbed(&self) -> bool {
        let disturbs = |act: &Step| match act {
            Step::Crash(host, _) | Step::Restart(host, _) | Step::Leave(host) => *host == SEED,
            Step::Join(_) | Step::Publish(..) | Step::Traffic(..) => false,
            _ => true,
        };
        self.zones == 1 && !self.cold && !self.steps.iter().any(|(_, step)| disturbs(step))
    }
}

/// Draws the actions of a plan, and remembers the effects of those drawn so far.
struct PublisherDraft {
    rng: Rng,
    /// The number of hosts so far.
    hosts: u32,
    /// The host that published last. `None` if a crash or departure was drawn after that.
    last_publisher: Option<u32>,
    /// The hosts that have crashed or left and have not returned.
    down: Vec<u32>,
}

impl PublisherDraft {
    /// Returns `count` actions with their times. `retention` is the time for which nodes keep a rumor.
    fn draw_acts(mut self, retention: Duration, count: u32) -> Vec<(Span, Step)> {
        let mut at = Span::secs(1);
        let mut acts = Vec::new();
        for _ in 0..count {
            acts.push((at, self.draw_act()));
            at = at + Span::from(retention).permille(one_of(&mut self.rng, &PAUSES));
        }
        acts
    }

    /// Returns a random action.
    fn draw_act(&mut self) -> Step {
        match self.rng.below(10) {
            0 | 1 => self.draw_departure(),
            2 | 3 if !self.down.is_empty() => {
                let nth = self.rng.below(self.down.len() as u32) as usize;
                Step::Restart(self.down.swap_remove(nth), None)
            }
            4 | 5 if self.hosts < 40 => {
                self.hosts += 1;
                Step::Join(self.hosts - 1)
            }
            _ => {
                let host = self.rng.below(self.hosts);
                self.last_publisher = Some(host);
                Step::Publish(host, one_of(&mut self.rng, Class::ALL), one_of(&mut self.rng, &[1, 2, 3, 20, 100]))
            }
        }
    }

    /// Returns an action by which a host crashes or leaves. It is usually the host that published last.
    fn draw_departure(&mut self) -> Step {
        let any = SEED + 1 + self.rng.below(self.hosts - 1);
        let host = self.last_publisher.take().filter(|host| *host != SEED).unwrap_or(any);
        self.down.push(host);
        match self.rng.below(4) {
            0 => Step::Crash(host, Death::Silent),
            1 => Step::Crash(host, Death::Refusing),
            _ => Step::Leave(host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn publisher_plans_have_no_network_faults() {
        let mut kinds = BTreeSet::new();
        for seed in 0..100 {
            let plan = Plan::of_publishers(seed, Size::default());
            assert!(plan.is_undisturbed() && plan.params(0).is_ok(), "seed {seed}");
            kinds.extend(plan.steps.iter().map(|(_, step)| step.name()));
        }
        assert_eq!(kinds, BTreeSet::from(["crash", "join", "leave", "publish", "restart"]));
    }
}
