//! Plays the faults of processes, links, clocks and disks.

use bruit_sim::{Death, HostId};

use super::{Player, ProcessState, names};
use crate::swarm::script::words::or_none;

impl Player<'_> {
    pub(super) fn crash(&mut self, number: u32, death: Death) -> Option<()> {
        self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.set_state(number, ProcessState::Down);
        self.run_at(number, "crash", if death == Death::Silent { "silent" } else { "" })
    }

    pub(super) fn cut_power(&mut self) -> Option<()> {
        for number in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.set_state(number, ProcessState::Down);
            self.run_at(number, "crash", "silent");
        }
        Some(())
    }

    pub(super) fn leave(&mut self, number: u32) -> Option<()> {
        self.run_if_up(number, "leave", "")?;
        self.set_state(number, ProcessState::Down);
        Some(())
    }

    pub(super) fn restart(&mut self, number: u32, moved: Option<u8>) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Down]).filter(|_| !self.retired.contains(&number))?;
        if self.foreign.iter().any(|other| self.world().addr(*other) == self.world().addr(host)) {
            self.end_other_cluster();
        }
        self.moves += u32::from(moved.is_some());
        let at = moved.map_or_else(String::new, |nth| format!(" at 10.5.5.{nth}:4100"));
        let join = self.join_option(number);
        self.run(&format!("restart n{number}{at}{join}"));
        self.set_state(number, ProcessState::Up);
        self.subscribe(number, host);
        self.note_out_of_reach(number);
        Some(())
    }

    pub(super) fn pause(&mut self, number: u32) -> Option<()> {
        self.host_if(number, &[ProcessState::Up, ProcessState::Hindered])?;
        self.set_state(number, ProcessState::Hindered);
        self.run_at(number, "pause", "")
    }

    /// Runs a command that hinders a process until it is resumed, if it runs normally.
    pub(super) fn hinder(&mut self, number: u32, verb: &str, arguments: &str) -> Option<()> {
        self.run_if_up(number, verb, arguments)?;
        self.set_state(number, ProcessState::Hindered);
        Some(())
    }

    pub(super) fn resume(&mut self, number: u32) -> Option<()> {
        self.host_if(number, &[ProcessState::Hindered])?;
        self.set_state(number, ProcessState::Up);
        self.run_at(number, "resume", "")
    }

    pub(super) fn cut(&mut self, from: u32, to: u32) -> Option<()> {
        self.host(to).filter(|_| from != to)?;
        self.run_at(from, "cut", &format!("n{to}"))
    }

    pub(super) fn partition(&mut self, set: u64) -> Option<()> {
        let side: Vec<u32> = self.hosts.keys().copied().filter(|number| set >> (number % 64) & 1 == 1).collect();
        self.separate(&side)
    }

    /// Separates some hosts from all others.
    pub(super) fn separate(&mut self, side: &[u32]) -> Option<()> {
        side.first()?;
        self.run(&format!("partition {}", names(side)))
    }

    pub(super) fn set_cable(&mut self, number: u32, bytes_per_second: Option<u32>) -> Option<()> {
        self.run_at(number, "cable", &or_none(bytes_per_second))?;
        self.limited_uplinks.insert(number);
        Some(())
    }

    pub(super) fn set_clock_rate(&mut self, number: u32, gains_ppm: i32) -> Option<()> {
        self.run_at(number, "drift", &gains_ppm.to_string())?;
        self.drifting.insert(number);
        Some(())
    }

    /// Returns the host with this number if it has a data folder.
    fn host_with_folder(&self, number: u32) -> Option<HostId> {
        self.host(number).filter(|host| self.world().build(*host).has_folder())
    }

    /// Runs the command `disk`, if the host has a data folder.
    pub(super) fn handle_disk(&mut self, number: u32, arguments: &str) -> Option<()> {
        self.host_with_folder(number)?;
        self.run_at(number, "disk", arguments)
    }

    pub(super) fn set_disk_full(&mut self, number: u32, is_full: bool) -> Option<()> {
        self.host_with_folder(number)?;
        let has_changed = if is_full { self.full_disks.insert(number) } else { self.full_disks.remove(&number) };
        has_changed.then_some(())?;
        self.run_at(number, "disk", if is_full { "full" } else { "free" })
    }

    pub(super) fn start_clone(&mut self, number: u32, of: u32) -> Option<()> {
        self.host_with_folder(of).filter(|_| !self.retired.contains(&of))?;
        self.start_like(number, self.hosts.get(&of)?.named, Some(of));
        Some(())
    }
}
