//! Draws scenes in which a host returns with outdated keys: after a fold that it has missed, or with a wrong clock.

use bruit::{Class, MergeRule, Span};
use bruit_sim::Death;

use super::Scenes;
use crate::swarm::{Share, SharedDeed, Step};

/// A time to live that outlasts every history.
const DAY: Span = Span::secs(86_400);
/// The steps of a wall clock, in seconds. Some end a key that lives for a day, and some only shorten its life.
const CLOCK_STEPS_S: [i64; 7] = [-172_800, -20, 20, 3_600, 172_800, 172_800, 315_360_000];

impl Scenes<'_> {
    /// Lets a host miss a fold and further writes of the same sets. It then catches up while datagrams are lost.
    pub(super) fn return_after_fold(&mut self) {
        let away = self.member();
        let mut others: Vec<u32> = self.members.iter().copied().filter(|host| *host != away).collect();
        if others.len() < 2 {
            return;
        }
        let churning = others.swap_remove(self.rng.below(others.len() as u32) as usize);
        others.truncate(3);
        for key in 0..2 {
            self.share(away, (MergeRule::Set, key), SharedDeed::Insert(1), None);
            for writer in &others {
                self.share(*writer, (MergeRule::Set, key), SharedDeed::Insert(1), None);
                let remover = self.one_of(&[*writer, *writer, churning]);
                self.wait(1);
                self.share(remover, (MergeRule::Set, key), SharedDeed::Remove(1), None);
            }
        }
        self.wait(6);
        let (begin, end) = self.one_of(&[
            (Step::Leave(away), Step::Restart(away, None)),
            (Step::Leave(away), Step::Restart(away, None)),
            (Step::Pause(away), Step::Resume(away)),
        ]);
        self.add(begin);
        self.stay_away();
        for (nth, writer) in others.iter().enumerate() {
            // Long values keep the log from fitting into one datagram.
            for key in 0..3 {
                self.share(*writer, (MergeRule::Latest, 2 + 3 * nth as u8 + key), SharedDeed::Set(1), None);
            }
            for key in 0..2 {
                self.share(*writer, (MergeRule::Set, key), SharedDeed::Insert(1), None);
            }
        }
        self.replace_writers(&[churning]);
        self.wait(8);
        let loss = self.one_of(&[0, 200, 300]);
        self.add(Step::Loss(loss));
        self.add(end);
        self.wait(6);
        self.add(Step::Loss(self.plan.within.loss_permille));
    }

    /// Lets a host boot with a wrong wall clock while keys have a time to live. It may be cut off at first, or all
    /// hosts may have lost power.
    pub(super) fn boot_with_wrong_clock(&mut self) {
        let host = self.member();
        for (key, rule) in [(0, MergeRule::Conflict), (1, MergeRule::Latest), (20, MergeRule::Conflict)] {
            let (writer, ttl) = (self.member(), self.one_of(&[DAY, DAY, Span::secs(30)]));
            self.share(writer, (rule, key), SharedDeed::Set(1), Some(ttl));
        }
        self.write_among(&self.members.clone(), 2);
        self.wait(6);
        let mut down = if self.rng.below(4) == 0 { self.members.clone() } else { vec![host] };
        down.iter().for_each(|host| self.add(Step::Crash(*host, Death::Silent)));
        let by_s = self.one_of(&CLOCK_STEPS_S);
        self.add(Step::WallClock(host, by_s));
        let is_cut_off = self.rng.below(3) == 0;
        if is_cut_off {
            self.add(Step::Partition(1 << (host % 64)));
        }
        while !down.is_empty() {
            self.pause_briefly();
            let next = down.swap_remove(self.rng.below(down.len() as u32) as usize);
            self.add(Step::Restart(next, None));
        }
        if self.rng.below(2) == 0 {
            self.wait(8);
            self.add(Step::WallClock(host, -by_s));
            self.restart_and_write(host);
        }
        if is_cut_off {
            self.stay_away();
            self.add(Step::Heal);
        }
    }

    /// Lets a host write a shared key. A value that does not expire is long.
    fn share(&mut self, host: u32, (rule, key): (MergeRule, u8), deed: SharedDeed, ttl: Option<Span>) {
        let length_permille = if rule.replaces() && ttl.is_none() { 600 } else { 0 };
        let share = Share { class: Class::Normal, rule, key, deed, ttl, length_permille, stored_by: 0 };
        self.add(Step::Share(host, share));
    }
}
