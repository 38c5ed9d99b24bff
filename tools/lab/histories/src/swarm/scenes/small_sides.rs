//! Draws long absences of single hosts and small sides, with stores so full that a side would like to fold.

use bruit::{MergeRule, Span};
use bruit_sim::Death;

use super::{CALM_INTERVALS, Scenes};
use crate::swarm::Step;
use crate::swarm::plan::SEEDS;

/// The time in which a node that is alone declares all others dead, in probe intervals.
const ALONE_AFTER_INTERVALS: u32 = 45;

impl Scenes<'_> {
    /// Fills the stores, and cuts off fewer than half of the members, once or twice.
    pub fn draw_small_sides(&mut self) {
        self.shared_keys = vec![(MergeRule::Counter, 0), (self.one_of(MergeRule::ALL), 1)];
        self.wait(CALM_INTERVALS + self.ttl_intervals() * 3);
        let writer = self.member();
        let tallies = self.plan.limits.state_keys * self.one_of(&[4, 6, 6]) / 8;
        self.add(Step::Tally(writer, tallies));
        self.add(Step::Roll(writer));
        for _ in 0..self.one_of(&[1, 1, 2]) {
            self.wait(CALM_INTERVALS);
            // Only a log whose writer has ended is worth a fold. This one is too young until the sides have parted.
            self.add(Step::Tally(writer, self.plan.limits.state_keys / 8));
            self.add(Step::Roll(writer));
            self.small_side(writer);
            self.wait(CALM_INTERVALS * 2);
        }
        if self.rng.below(4) == 0 {
            self.most_fail_for_good();
        }
    }

    /// Crashes all hosts but the seed nodes and the voters. An operator accepts the smaller cluster, which goes on writing.
    fn most_fail_for_good(&mut self) {
        for host in self.members.clone() {
            if host >= SEEDS && !self.voters.contains(&host) {
                self.add(Step::Crash(host, Death::Refusing));
                self.bury(host);
            }
        }
        let wait = self.one_of(&[CALM_INTERVALS, ALONE_AFTER_INTERVALS * 2]);
        self.wait(wait);
        let by = self.member();
        self.add(Step::RemoveMissing(by));
        for _ in 0..6 {
            let host = self.member();
            self.write_among(&[host], 2);
            self.add(Step::Roll(host));
        }
    }

    /// Cuts off a voter, and tries to get fences on its side: with a removal and a successor, a restart, or by force.
    pub(super) fn lone_voter(&mut self) {
        let lone = self.one_of(&self.voters.clone());
        let companion = self.member();
        let others =
            self.members.iter().filter(|host| **host != lone && (**host != companion || self.voters.contains(host)));
        // New hosts are on the side that is not named.
        self.add(Step::Partition(others.fold(0, |side, host| side | 1 << (host % 64))));
        self.wait(ALONE_AFTER_INTERVALS);
        for _ in 0..self.one_of(&[1, 2, 3]) {
            match self.rng.below(4) {
                0 => self.add(Step::RemoveMissing(lone)),
                1 => self.add(Step::ForceVotersGone(lone)),
                2 => {
                    self.add(Step::Crash(lone, Death::Silent));
                    self.add(Step::Restart(lone, None));
                }
                _ => {
                    if let Some(new) = self.new_host() {
                        self.add(Step::AddVoter(new));
                        self.voters.push(new);
                    }
                }
            }
            self.wait(self.ttl_intervals() * 2 + 4);
        }
        self.add(Step::Heal);
    }

    /// Cuts off a side without `writer`, beyond all retentions. It is idle or writes, may restart or stop, and may grow.
    fn small_side(&mut self, writer: u32) {
        let mut others: Vec<u32> = self.members.iter().copied().filter(|host| *host != writer).collect();
        let most = (self.members.len() as u32 - 1) / 2;
        let size = self.one_of(&[1, 1, most.min(2), most]);
        let small: Vec<u32> =
            (0..size).map(|_| others.swap_remove(self.rng.below(others.len() as u32) as usize)).collect();
        others.push(writer);
        // New hosts are on the side that is not named.
        self.add(Step::Partition(others.iter().fold(0, |side, host| side | 1 << (host % 64))));
        let is_idle = self.rng.below(2) == 0;
        for wait in [ALONE_AFTER_INTERVALS, CALM_INTERVALS] {
            match self.rng.below(8) {
                0 | 1 => small.iter().for_each(|host| self.add(Step::Roll(*host))),
                2 => {
                    let crashed = self.one_of(&[&small[..1], &small[..]]);
                    crashed.iter().for_each(|host| self.add(Step::Crash(*host, Death::Silent)));
                    crashed.iter().for_each(|host| self.add(Step::Restart(*host, None)));
                }
                3 => {
                    if let Some(new) = self.new_host() {
                        self.add(Step::Join(new));
                    }
                }
                _ => {}
            }
            self.wait(wait);
            if !is_idle {
                self.write_among(&small, 3);
            }
            self.at =
                self.at + Span::from(self.plan.config.down_retention) + self.features.down_after.unwrap_or_default();
            self.add(Step::Tally(writer, 1));
            self.write_among(&others, 2);
        }
        self.wait(3);
        let stops = self.features.has_folders() && self.rng.below(3) == 0;
        if stops {
            // Only the folders of the small side keep its writes, while the others fold again.
            small.iter().for_each(|host| self.add(Step::Leave(*host)));
            self.replace_writers(&[writer]);
        }
        self.add(Step::Heal);
        small.iter().filter(|_| stops).for_each(|host| self.add(Step::Restart(*host, None)));
    }
}
