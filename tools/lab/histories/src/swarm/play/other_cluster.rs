//! Plays the steps that concern another cluster with the same label and keys: it gets an address, or a whole host.

use std::net::SocketAddr;

use bruit::{Phase, Span};
use bruit_sim::{Build, Death, HostId, Spec};

use super::{Player, ProcessState};

/// A host is moved only if links lose at most this many of a thousand datagrams. Its new seed must answer in time.
const LOSS_MAX_PERMILLE: u32 = 20;

impl Player<'_> {
    /// Starts another cluster of two nodes, one of which has the address of a host that is down. Its seed answers
    /// late, if the links lose little.
    pub(super) fn reuse_address(&mut self, number: u32) -> Option<()> {
        let (host, seed) = self.found_other_cluster(number)?;
        self.start_foreign(number, None, self.stage.world.addr(host), Some(seed), None);
        if self.within.loss_permille <= LOSS_MAX_PERMILLE {
            self.delay_foreign_seed();
        }
        Some(())
    }

    /// Pauses the seed of the other cluster for a part of the time that a joining node waits for it.
    fn delay_foreign_seed(&mut self) {
        self.stage.world.pause(self.foreign[0]);
        self.script.push_command(&format!("pause {}", self.foreign_label(0)));
        self.wait(Span::from(self.plan.config.cold_start_wait) / 4);
        self.stage.world.resume(self.foreign[0]);
        self.script.push_command(&format!("resume {}", self.foreign_label(0)));
    }

    /// Starts a host that is down in another cluster, whose seed answers late. Restarts it if it runs there already.
    pub(super) fn move_host(&mut self, number: u32, keeps_folder: bool) -> Option<()> {
        let host = self.host(number)?;
        let (addr, name) = (self.stage.world.addr(host), self.stage.world.name(host).to_owned());
        let has_namesake = self.hosts.values().any(|other| other.id != host && self.stage.world.name(other.id) == name);
        if has_namesake || self.within.loss_permille > LOSS_MAX_PERMILLE {
            return None;
        }
        if let [seed, moved] = self.foreign[..] {
            if self.stage.world.addr(moved) != addr {
                return None;
            }
            let seed = self.stage.world.addr(seed);
            self.stage.world.restart(moved, None, &[seed]).expect("a good name");
            self.script.push_command(&format!("restart {} join {seed}", self.foreign_label(1)));
        } else {
            let (_, seed) = self.found_other_cluster(number)?;
            let folder = (keeps_folder && self.stage.world.build(host).has_folder()).then_some(host);
            self.start_foreign(number, Some(&name), addr, Some(seed), folder);
            self.delay_foreign_seed();
        }
        let moved = self.foreign[1];
        self.wait_until(|world| world.node(moved).is_some_and(|node| node.phase() == Phase::Joined))
    }

    /// Starts the seed of another cluster, which is to get the address of a host that is down. To give an address as a
    /// seed is to ask for the cluster there, so it must not be a seed of anybody. Returns that host, and the address of
    /// the seed.
    fn found_other_cluster(&mut self, number: u32) -> Option<(HostId, SocketAddr)> {
        let host = self.host_if(number, &[ProcessState::Down])?;
        if self.used_as_seeds.contains(&number) || !self.foreign.is_empty() {
            return None;
        }
        if self.stage.world.node(host).is_some() {
            // The node has left, but its process still has the address.
            self.stage.world.crash(host, Death::Silent);
            self.script.push_command(&format!("crash n{number} silent"));
        }
        let seed = ([10, 6, 6, self.foreign_started], 4_100).into();
        self.start_foreign(number, None, seed, None, None);
        Some((host, seed))
    }

    /// Starts a host of the other cluster, with the parameters of the host `number`, and a copy of the data folder of
    /// `folder`.
    fn start_foreign(
        &mut self,
        number: u32,
        name: Option<&str>,
        at: SocketAddr,
        seed: Option<SocketAddr>,
        folder: Option<HostId>,
    ) {
        let label = format!("x{}", self.foreign_started);
        self.foreign_started += 1;
        let spec = Spec { addr: Some(at), ..Spec::new(name.unwrap_or(&label), self.params_for(number)) };
        let started = match folder {
            Some(of) => self.stage.world.start_clone(&spec, Build::default().with_folder(true), seed.as_slice(), of),
            None => self.stage.world.start(&spec, seed.as_slice()),
        };
        let id = started.expect("a good name");
        self.stage.note_foreign(id);
        self.foreign.push(id);
        let mut command = format!("start {label} foreign at {at}");
        command.extend(name.map(|name| format!(" name {name}")));
        command.extend(folder.map(|_| format!(" folder clone n{number}")));
        command.extend(seed.map(|seed| format!(" join {seed}")));
        self.script.push_command(&command);
    }

    /// Returns what scripts call the `nth` host of the other cluster.
    fn foreign_label(&self, nth: usize) -> String {
        format!("x{}", usize::from(self.foreign_started) - self.foreign.len() + nth)
    }

    /// Ends the other cluster, if there is one.
    pub(super) fn end_other_cluster(&mut self) {
        for nth in 0..self.foreign.len() {
            self.stage.world.crash(self.foreign[nth], Death::Silent);
            self.script.push_command(&format!("crash {} silent", self.foreign_label(nth)));
        }
        self.foreign.clear();
    }
}
