//! Plays the steps that concern another cluster with the same label and keys: it gets an address, or a whole host.

use std::net::SocketAddr;

use bruit::{Phase, Span};
use bruit_sim::HostId;

use super::{Player, ProcessState};

/// A host is moved only if links lose at most this many of a thousand datagrams. Its new seed must answer in time.
const LOSS_MAX_PERMILLE: u32 = 20;

impl Player<'_> {
    /// Starts another cluster of two nodes, one of which has the address of a host that is down. Its seed answers
    /// late, if the links lose little.
    pub(super) fn reuse_address(&mut self, number: u32) -> Option<()> {
        let (host, seed) = self.found_other_cluster(number)?;
        self.start_foreign(number, None, self.world().addr(host), Some(seed), false);
        if self.within.loss_permille <= LOSS_MAX_PERMILLE {
            self.delay_foreign_seed();
        }
        Some(())
    }

    /// Pauses the seed of the other cluster for a part of the time that a joining node waits for it.
    fn delay_foreign_seed(&mut self) {
        self.run(&format!("pause {}", self.foreign_label(0)));
        self.wait(Span::from(self.plan.config.cold_start_wait) / 4);
        self.run(&format!("resume {}", self.foreign_label(0)));
    }

    /// Starts a host that is down in another cluster, whose seed answers late. Restarts it if it runs there already.
    pub(super) fn move_host(&mut self, number: u32, keeps_folder: bool) -> Option<()> {
        let host = self.host(number)?;
        let (addr, name) = (self.world().addr(host), self.world().name(host).to_owned());
        let has_namesake = self.hosts.values().any(|other| other.id != host && self.world().name(other.id) == name);
        if has_namesake || self.within.loss_permille > LOSS_MAX_PERMILLE {
            return None;
        }
        if let [seed, moved] = self.foreign[..] {
            if self.world().addr(moved) != addr {
                return None;
            }
            let seed = self.world().addr(seed);
            self.run(&format!("restart {} join {seed}", self.foreign_label(1)));
        } else {
            let (_, seed) = self.found_other_cluster(number)?;
            let has_folder = keeps_folder && self.world().build(host).has_folder();
            self.start_foreign(number, Some(&name), addr, Some(seed), has_folder);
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
        if self.world().node(host).is_some() {
            // The node has left, but its process still has the address.
            self.run(&format!("crash n{number} silent"));
        }
        let seed = ([10, 6, 6, self.foreign_started], 4_100).into();
        self.start_foreign(number, None, seed, None, false);
        Some((host, seed))
    }

    /// Starts a host of the other cluster, with the parameters of the host `number`. With `has_folder` it gets a copy of
    /// that host's data folder.
    fn start_foreign(
        &mut self,
        number: u32,
        name: Option<&str>,
        at: SocketAddr,
        seed: Option<SocketAddr>,
        has_folder: bool,
    ) {
        let label = format!("x{}", self.foreign_started);
        self.foreign_started += 1;
        let mut options = format!(" foreign at {at}");
        options.extend(name.map(|name| format!(" name {name}")));
        options.extend(has_folder.then(|| format!(" folder clone n{number}")));
        options.extend(seed.map(|seed| format!(" join {seed}")));
        let host = self.start_host(&label, number, &options);
        self.foreign.push(host);
    }

    /// Returns what scripts call the `nth` host of the other cluster.
    fn foreign_label(&self, nth: usize) -> String {
        format!("x{}", usize::from(self.foreign_started) - self.foreign.len() + nth)
    }

    /// Ends the other cluster, if there is one.
    pub(super) fn end_other_cluster(&mut self) {
        for nth in 0..self.foreign.len() {
            self.run(&format!("crash {} silent", self.foreign_label(nth)));
        }
        self.foreign.clear();
    }
}
