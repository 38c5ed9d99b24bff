//! Draws scenes in which a host changes its role: it moves to another cluster, or a new host takes its name.

use bruit::Span;
use bruit::internals::Rng;
use bruit_sim::Death;

use super::{CALM_INTERVALS, Scenes};
use crate::swarm::Step;
use crate::swarm::plan::SEEDS;

/// One in this many histories moves a host.
const MOVES_ONE_IN: u32 = 3;
/// One in this many histories replaces a host.
const REPLACES_ONE_IN: u32 = 6;

impl Scenes<'_> {
    /// Sometimes draws the scenes after all others, with the random numbers of `rng`.
    pub fn draw_about_hosts(&mut self, rng: Rng) {
        let others = core::mem::replace(&mut self.rng, rng);
        let is_drawn = [self.rng.below(MOVES_ONE_IN) == 0, self.rng.below(REPLACES_ONE_IN) == 0];
        for (scene, is_drawn) in [Self::moved_host, Self::replaced_host].into_iter().zip(is_drawn) {
            let host = self.member();
            if is_drawn && host >= SEEDS {
                self.at = self.end();
                self.add(Step::Heal);
                self.add(Step::Loss(self.plan.within.loss_permille));
                self.wait(CALM_INTERVALS);
                scene(self, host);
            }
        }
        self.rng = others;
    }

    /// Moves a host to another cluster, with or without its folder. Processes of both clusters restart, and in the end
    /// the host comes back.
    fn moved_host(&mut self, host: u32) {
        let end =
            self.one_of(&[Step::Leave(host), Step::Crash(host, Death::Silent), Step::Crash(host, Death::Refusing)]);
        self.add(end);
        let (pause, keeps_folder) = (self.one_of(&[0, 1, 6, 40]), self.rng.below(3) > 0);
        self.wait(pause);
        for _ in 0..=self.rng.below(3) {
            self.add(Step::MoveHost(host, keeps_folder));
            let (other, pause) = (self.member(), self.one_of(&[0, 2, CALM_INTERVALS]));
            if other != host && self.rng.below(2) == 0 {
                self.add(Step::Roll(other));
            }
            self.wait(pause);
        }
        self.wait(CALM_INTERVALS);
        self.add(Step::Restart(host, None));
    }

    /// Pauses a host or cuts it off, alone or with another one. It may restart. A new host takes its name, and then
    /// it comes back.
    fn replaced_host(&mut self, host: u32) {
        let (companion, by) = (self.member(), self.member());
        let Some(new) = self.new_host() else { return };
        if self.rng.below(3) == 0 {
            return self.give_away_name_and_address(host, new);
        }
        let (alone, pair) = (1 << (host % 64), 1 << (host % 64) | 1 << (companion % 64));
        let (begin, end) = self.one_of(&[
            (Step::Pause(host), Step::Resume(host)),
            (Step::Partition(alone), Step::Heal),
            (Step::Partition(pair), Step::Heal),
        ]);
        self.add(begin);
        let pause = self.one_of(&[2, 20, 20, 70]);
        self.wait(pause);
        if self.rng.below(3) == 0 {
            self.add(Step::Remove(by, host));
        }
        if self.rng.below(3) == 0 {
            self.add(Step::Crash(0, Death::Refusing));
            self.add(Step::Restart(0, None));
            self.wait(4);
        }
        if end == Step::Heal && self.rng.below(3) == 0 {
            self.add(Step::Crash(host, Death::Silent));
            self.add(Step::Restart(host, None));
            self.wait(CALM_INTERVALS);
        }
        self.add(Step::Namesake(new, host));
        let pause = self.one_of(&[4, CALM_INTERVALS]);
        self.wait(pause);
        self.add(end);
    }

    /// Crashes a host. While a new one checks whether the name is free, a node of another cluster gets the old address.
    fn give_away_name_and_address(&mut self, host: u32, new: u32) {
        self.add(Step::Crash(host, Death::Silent));
        let pause = self.one_of(&[0, 0, 2, 20]);
        self.wait(pause);
        self.add(Step::Namesake(new, host));
        self.at = self.at + Span::from(self.plan.config.hello_interval) * self.rng.below(5);
        self.add(Step::ReuseAddress(host));
        self.wait(CALM_INTERVALS);
    }
}
