//! Plays the steps that concern data folders.

use bruit_sim::{Death, HostId};

use super::{Player, ProcessState};

impl Player<'_> {
    /// Returns the host with this number if it has a data folder.
    fn host_with_folder(&self, number: u32) -> Option<HostId> {
        self.host(number).filter(|host| self.stage.world.build(*host).has_folder())
    }

    pub(super) fn cut_power(&mut self) -> Option<()> {
        for (number, host) in self.hosts.clone() {
            self.stage.world.crash(host.id, Death::Silent);
            self.set_state(number, ProcessState::Down);
            self.script.push_command(&format!("crash n{number} silent"));
        }
        Some(())
    }

    pub(super) fn set_disk_full(&mut self, number: u32, is_full: bool) -> Option<()> {
        let host = self.host_with_folder(number)?;
        (if is_full { self.full_disks.insert(number) } else { self.full_disks.remove(&number) }).then_some(())?;
        self.stage.world.set_disk_full(host, is_full);
        self.script.push_command(&format!("disk n{number} {}", if is_full { "full" } else { "free" }));
        Some(())
    }

    pub(super) fn back_up(&mut self, number: u32) -> Option<()> {
        self.stage.world.back_up(self.host_with_folder(number)?);
        self.script.push_command(&format!("disk n{number} back-up"));
        Some(())
    }

    pub(super) fn restore_backup(&mut self, number: u32) -> Option<()> {
        self.stage.world.restore_backup(self.host_with_folder(number)?).then_some(())?;
        self.script.push_command(&format!("disk n{number} restore"));
        Some(())
    }

    pub(super) fn damage_folder(&mut self, number: u32) -> Option<()> {
        self.stage.world.damage_folder(self.host_with_folder(number)?).then_some(())?;
        self.script.push_command(&format!("disk n{number} damage"));
        Some(())
    }

    pub(super) fn fail_next_read(&mut self, number: u32, is_second: bool) -> Option<()> {
        self.stage.world.fail_next_read(self.host_with_folder(number)?, is_second);
        self.script.push_command(&format!("disk n{number} read-error {}", if is_second { "b" } else { "a" }));
        Some(())
    }

    pub(super) fn start_clone(&mut self, number: u32, of: u32) -> Option<()> {
        self.host_with_folder(of).filter(|_| !self.retired.contains(&of))?;
        self.start_like(number, self.hosts.get(&of)?.named, Some(of));
        Some(())
    }
}
