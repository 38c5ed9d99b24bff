//! Draws scenes about the room in small stores: keys that come and go while processes end, and stores that overflow.

use bruit::Span;
use bruit_sim::Death;

use super::{CALM_INTERVALS, Scenes};
use crate::swarm::churn::SWEEP_FOR;
use crate::swarm::{Chore, Load, Step};

/// The time for which keys come and go. All that is written in it would fill the store several times.
const CHURN_FOR: Span = Span::secs(180);
/// The time between two rounds of unsets in a full store.
const SWEEP_EVERY: Span = Span::secs(2);

impl Scenes<'_> {
    /// Lets keys come and go steadily, while jobs run and members crash or are cut off.
    pub fn draw_churn(mut self) -> Vec<(Span, Step)> {
        self.wait(CALM_INTERVALS + self.ttl_intervals() * 3);
        let (begin, retention) = (self.at, Span::from(self.plan.config.down_retention));
        // The pace is for 64 keys, and grows with the store.
        let every = Span::millis(self.one_of(&[500, 1_000]) * 64 / u64::from(self.plan.limits.state_keys));
        let first = self.one_of(&[Chore::Visitors, Chore::Windows]);
        let second = self.one_of(&[None, None, Some(Chore::Windows), Some(Chore::Values), Some(Chore::Leases)]);
        for chore in [first].into_iter().chain(second) {
            for _ in 0..self.one_of(&[1, 2, 2]) {
                self.at = begin + self.part_of(every);
                let host = self.member();
                self.add_chore(host, chore, every, CHURN_FOR);
            }
        }
        if self.rng.below(3) > 0 {
            self.at = begin;
            // The totals of the jobs of one retention must fit into the store.
            let job_every = (retention.min(CHURN_FOR) + Span::secs(20)) * 6 / self.plan.limits.state_keys;
            self.draw_jobs(job_every.max(Span::secs(3)), begin + CHURN_FOR);
        }
        self.at = begin;
        while self.at < begin + CHURN_FOR {
            self.absence();
        }
        self.steps
    }

    fn add_chore(&mut self, host: u32, chore: Chore, every: Span, lasts: Span) {
        self.add(Step::Traffic(host, Load::Churn(chore), every, (lasts.as_nanos() / every.as_nanos()) as u32));
    }

    /// Lets jobs run until `end`, under a few names or each under its own. Some of them crash.
    fn draw_jobs(&mut self, every: Span, end: Span) {
        let (names, crash_one_in) = (self.one_of(&[2, 40]), self.one_of(&[3, 8, u32::MAX]));
        for name in (0..names).cycle() {
            let death = self.one_of(&[Death::Silent, Death::Refusing]);
            let death = (self.rng.below(crash_one_in) == 0).then_some(death);
            self.add(Step::Job(self.plan.nodes + name, death));
            self.at = self.at + Span::millis(every.as_millis());
            if self.at >= end {
                return;
            }
        }
    }

    /// Lets one member be away for a while, and waits after its return.
    fn absence(&mut self) {
        let (host, death) = (self.member(), self.one_of(&[Death::Silent, Death::Refusing]));
        let crash = (Step::Crash(host, death), Step::Restart(host, None));
        let (begin, end) = self.one_of(&[crash, crash, crash, (Step::Partition(1 << host), Step::Heal)]);
        self.at = self.at + Span::secs(self.one_of(&[5, 10, 30]));
        self.add(begin);
        self.at = self.at + Span::secs(self.one_of(&[1, 10, 40, 120]));
        self.add(end);
    }

    /// Cuts all members off from each other, and lets each fill its store. After the repair, one unsets all keys.
    pub fn draw_overflow(mut self) -> Vec<(Span, Step)> {
        self.wait(CALM_INTERVALS + self.ttl_intervals() * 3);
        for (from, to) in (0..self.plan.nodes).flat_map(|from| (0..self.plan.nodes).map(move |to| (from, to))) {
            self.add(Step::Cut(from, to));
        }
        let (values, counters) = (Chore::FloodValues, Chore::FloodCounters);
        let floods = self.one_of(&[[values; 2], [counters; 2], [values, counters]]);
        for host in 0..self.plan.nodes {
            let flood = self.one_of(&floods);
            self.add_chore(host, flood, SWEEP_EVERY, SWEEP_EVERY);
        }
        let pause = self.one_of(&[2, 10, 30]);
        self.wait(pause);
        // No writer cleans up after a restart, and only data folders keep the stores full through it.
        if self.features.builds.iter().all(|build| build.has_folder()) {
            self.add(Step::PowerCut);
            (0..self.plan.nodes).for_each(|host| self.add(Step::Restart(host, None)));
        }
        self.add(Step::Heal);
        self.wait(CALM_INTERVALS * 2);
        if self.rng.below(2) == 0 {
            let host = self.member();
            self.add(Step::Crash(host, Death::Refusing));
            self.add(Step::Restart(host, None));
        }
        let (operator, lasts) =
            (self.member(), Span::from(self.plan.config.down_retention) + SWEEP_FOR + SWEEP_EVERY * 3);
        self.add_chore(operator, Chore::Sweep, SWEEP_EVERY, lasts);
        self.at = self.at + lasts;
        // The room must be back.
        self.add_chore(operator, Chore::Windows, SWEEP_EVERY, SWEEP_EVERY * 5);
        self.steps
    }
}
