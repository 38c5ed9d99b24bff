//! Draws scenes that put shared keys at risk: writers that come and go, long partitions, and accidents of operators.

use bruit::{Class, MergeRule, Span};
use bruit_sim::Death;

use super::{CALM_INTERVALS, Scenes, Weighted};
use crate::swarm::plan::SEEDS;
use crate::swarm::{Deed, Share, SharedDeed, Step};

/// The longest retention that a scene waits for.
const RETENTION_MAX: Span = Span::secs(60);
/// A step of the wall clock after which it shows 0.
const BACK_TO_1970_S: i64 = -2_000_000_000;

impl Scenes<'_> {
    /// Draws one to three scenes about shared keys, beginning before `end`. They concern only a few keys, so that the
    /// writes meet.
    pub fn draw_about_keys(&mut self, end: Span) {
        let count = self.one_of(&[1, 2, 4]);
        let drawn = (0..count).map(|_| (self.one_of(MergeRule::ALL), self.rng.below(2) as u8));
        self.shared_keys = drawn.chain([(MergeRule::Counter, 0)]).collect();
        self.at = self.part_of(end);
        self.wait(CALM_INTERVALS / 2);
        self.write_among(&self.members.clone(), 3);
        let has_folders = u32::from(self.features.has_folders());
        let scenes: [Weighted<Self>; 13] = [
            (3, Self::writers_come_and_go),
            (5, Self::two_sides),
            (1, Self::one_name_on_two_sides),
            (1, Self::founded_apart),
            (1, Self::wrong_clock),
            (1, Self::first_seed_writes_at_once),
            (5 * has_folders, Self::power_cut),
            (2 * has_folders, Self::restored_backup),
            (2 * has_folders, Self::cloned_folder),
            (2 * has_folders, Self::bad_disk),
            (3 * u32::from(self.features.is_crowded), Self::return_after_fold),
            (3 * has_folders, Self::boot_with_wrong_clock),
            (3 * u32::from(self.features.is_crowded), Self::restart_amid_question),
        ];
        for _ in 0..=self.rng.below(3) {
            self.one_of_weighted(&scenes)(self);
            self.write_among(&self.members.clone(), 2);
        }
    }

    pub(super) fn writers_come_and_go(&mut self) {
        self.replace_writers(&self.members.clone());
    }

    /// Lets a fold stall, because one host hears only a few members, and so probably not the leader. When the others
    /// have answered, that host writes and restarts.
    fn restart_amid_question(&mut self) {
        let (unasked, relay, churning) = (self.member(), self.member(), self.member());
        for from in self.members.clone() {
            if from != unasked && from != relay {
                self.add(Step::Cut(from, unasked));
            }
        }
        self.replace_writers(&[churning]);
        self.wait(4);
        self.write_among(&[unasked], 2);
        self.restart_and_write(unasked);
        self.add(Step::Heal);
    }

    /// Partitions the cluster, for a short time or beyond all retentions. Writers come and go on both sides.
    fn two_sides(&mut self) {
        // Each side usually has a seed node, so that processes can join there.
        let (random, one) = (self.rng.next_u64(), self.member());
        let side = self.one_of(&[random, random & !3 | 1, random & !3 | 2, 1 << (one % 64)]);
        let sides: (Vec<u32>, Vec<u32>) = self.members.iter().partition(|host| side >> (*host % 64) & 1 == 1);
        self.add(Step::Partition(side));
        self.write_among(&self.members.clone(), 3);
        self.stay_away();
        // Both sides fold only if an operator takes the smaller one for the whole cluster.
        if random >> 63 == 1 {
            sides.0.first().into_iter().chain(sides.1.first()).for_each(|host| self.add(Step::RemoveMissing(*host)));
        }
        let began = self.at;
        let ends = [sides.0, sides.1].map(|side| {
            self.at = began;
            if !side.is_empty() && self.rng.below(4) > 0 {
                self.replace_writers(&side);
                self.write_among(&side, 2);
            }
            self.at
        });
        self.at = ends[0].max(ends[1]);
        self.pause_briefly();
        self.add(Step::Heal);
    }

    fn one_name_on_two_sides(&mut self) {
        let of = self.member();
        let Some(new) = (of >= SEEDS).then(|| self.new_host()).flatten() else { return };
        self.add(Step::Partition(1 << (of % 64) | 2));
        self.stay_away();
        self.add(Step::Namesake(new, of));
        self.wait(4);
        self.write_among(&[new, of], 4);
        self.writers_come_and_go();
        self.add(Step::Heal);
    }

    /// Lets a new node found a cluster of its own, which meets the other one later.
    fn founded_apart(&mut self) {
        let Some(new) = self.new_host() else { return };
        self.add(Step::Found(new));
        self.write_among(&[new], 4);
        let others: Vec<u32> = self.members.iter().copied().filter(|host| *host != new).collect();
        self.replace_writers(&others);
        self.write_among(&[new], 2);
        self.add(Step::Heal);
        self.add(Step::Meet(new));
    }

    fn wrong_clock(&mut self) {
        let (host, by_s) = (self.member(), self.one_of(&[BACK_TO_1970_S, -3_600, -20, 20, 3_600, 315_360_000]));
        self.add(Step::WallClock(host, by_s));
        self.write_among(&[host], 2);
        self.writers_come_and_go();
        self.restart_and_write(host);
    }

    fn first_seed_writes_at_once(&mut self) {
        self.add(Step::Crash(0, Death::Refusing));
        self.add(Step::Restart(0, None));
        for pause_ms in [0, 10, 500, 2_000] {
            self.at = self.at + Span::millis(pause_ms);
            self.write(0);
        }
        self.overwrite_quickly(0);
    }

    /// Lets a host overwrite more attributes than a datagram holds, faster than a request travels on a slow link.
    fn overwrite_quickly(&mut self, host: u32) {
        let count = (self.plan.limits.state_keys / 4).min(40) as u8;
        for round in 0..8 {
            self.add(Step::Write(host, Class::Normal, Deed::Durable(57_000 + round), 0, count));
            self.at = self.at + Span::millis(20);
        }
    }

    /// Lets some of these hosts write, and replaces their processes, again and again.
    pub(super) fn replace_writers(&mut self, hosts: &[u32]) {
        let rounds = if self.features.is_crowded { self.one_of(&[4, 8, 12]) } else { self.one_of(&[1, 2, 4]) };
        for _ in 0..rounds {
            let host = self.one_of(hosts);
            self.write_among(&[host], 2);
            self.restart_and_write(host);
        }
    }

    /// Ends a process in some way, or only its generation. Its successor writes as soon as it may have joined.
    pub(super) fn restart_and_write(&mut self, host: u32) {
        let (tag, death) = (self.rng.next_u64() as u8, self.one_of(&[Death::Silent, Death::Refusing]));
        let end = self.one_of(&[Step::Crash(host, death), Step::Crash(host, death), Step::Leave(host)]);
        match self.rng.below(8) {
            0 => self.add(Step::Retag(host, tag)),
            1 => self.add(Step::Roll(host)),
            _ => {
                self.add(end);
                self.pause_briefly();
                self.add(Step::Restart(host, None));
            }
        }
        let pause = self.one_of(&[100, 1_000, 2_000]);
        self.at = self.at + Span::from(self.plan.config.probe_interval).permille(pause);
        self.write(host);
    }

    /// Lets time pass until an absent member is dead, or until it and all removals may be forgotten.
    pub(super) fn stay_away(&mut self) {
        let longest = self.plan.config.down_retention.max(self.plan.config.tombstone_retention);
        let beyond = self.one_of(&[Span::ZERO, Span::from(longest).min(RETENTION_MAX)]);
        self.at = self.at + beyond;
        self.wait(CALM_INTERVALS);
    }

    /// Lets up to `most` random ones of these hosts write, with short pauses or none.
    pub(super) fn write_among(&mut self, hosts: &[u32], most: u32) {
        for _ in 0..=self.rng.below(most) {
            let host = self.one_of(hosts);
            self.write(host);
            self.pause_briefly();
        }
    }

    /// Lets a host write one of the shared keys, or now and then a durable key of its own.
    pub(super) fn write(&mut self, host: u32) {
        let (class, (rule, key)) = (self.one_of(Class::ALL), self.one_of(&self.shared_keys.clone()));
        if self.rng.below(12) == 0 {
            let value = self.rng.next_u64() as u16;
            let deed = self.one_of(&[Deed::Durable(value), Deed::Durable(value), Deed::Remove]);
            return self.add(Step::Write(host, class, deed, 0, 1));
        }
        let deed = SharedDeed::draw(&mut self.rng, rule);
        let share = Share::draw(&mut self.rng, class, (rule, key), deed);
        self.add(Step::Share(host, share));
        if self.features.has_folders() && self.rng.below(16) == 0 {
            self.await_disks(1);
        }
    }

    pub(super) fn pause_briefly(&mut self) {
        let pause = self.one_of(&[0, 2, 50, 300, 1_000, 3_000]);
        self.at = self.at + Span::from(self.plan.config.probe_interval).permille(pause);
    }
}
