//! Draws scenes about data folders: power cuts, backups, clones, and disks that fail.

use bruit_sim::Death;

use super::Scenes;
use crate::swarm::Step;
use crate::swarm::plan::SEEDS;

impl Scenes<'_> {
    /// Cuts the power of all hosts while they write. They start again in any order, and write at once.
    pub(super) fn power_cut(&mut self) {
        self.write_among(&self.members.clone(), 4);
        let writer = self.member();
        self.write(writer);
        if self.rng.below(2) == 0 {
            let count = self.one_of(&[1, 2, 3]);
            self.await_disks(count);
        }
        self.add(Step::PowerCut);
        if self.rng.below(4) == 0 {
            self.stay_away();
        }
        let (mut down, is_slow) = (self.members.clone(), self.rng.below(2) == 0);
        while !down.is_empty() {
            let host = down.swap_remove(self.rng.below(down.len() as u32) as usize);
            self.add(Step::Restart(host, None));
            if is_slow {
                self.pause_briefly();
                self.write(host);
            }
        }
        self.wait(4);
    }

    /// Makes the last step, if it writes a shared key, wait until so many members have stored the write.
    pub(super) fn await_disks(&mut self, count: u8) {
        if let Some((_, Step::Share(_, share))) = self.steps.last_mut() {
            share.stored_by = count;
        }
    }

    pub(super) fn restored_backup(&mut self) {
        let host = self.member();
        self.write_among(&[host], 2);
        self.add(Step::BackUp(host));
        self.write_among(&[host], 3);
        self.writers_come_and_go();
        self.stay_away();
        self.add(Step::Crash(host, Death::Refusing));
        self.add(Step::RestoreBackup(host));
        self.add(Step::Restart(host, None));
        self.wait(1);
        self.write_among(&[host], 2);
    }

    /// Starts a second host with a copy of a folder, sometimes out of reach of the original.
    pub(super) fn cloned_folder(&mut self) {
        let of = self.member();
        let Some(new) = (of >= SEEDS).then(|| self.new_host()).flatten() else { return };
        self.write_among(&[of], 2);
        let side = self.one_of(&[0, 1 << (of % 64), 1 << (of % 64) | 2]);
        self.add(Step::Partition(side));
        self.add(Step::CloneFolder(new, of));
        self.wait(4);
        self.write_among(&[new, of], 4);
        self.writers_come_and_go();
        self.add(Step::Heal);
    }

    /// Fills a disk for a while, or damages a file.
    pub(super) fn bad_disk(&mut self) {
        let host = self.member();
        if self.rng.below(2) == 0 {
            self.add(Step::DiskFull(host, true));
            self.writers_come_and_go();
            self.restart_and_write(host);
            return self.add(Step::DiskFull(host, false));
        }
        self.write_among(&[host], 3);
        self.add(Step::Crash(host, Death::Silent));
        self.add(Step::DamageFolder(host));
        self.add(Step::Restart(host, None));
    }
}
