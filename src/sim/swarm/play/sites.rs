//! Plays the steps that concern zones and addresses: bad routes, lost sites, and addresses that another cluster reuses.

use super::{Player, ProcessState, zone_name};
use crate::sim::swarm::Ways;
use crate::sim::{Build, Death, Spec};

impl Player<'_> {
    /// Returns the numbers of the hosts in a zone.
    fn hosts_in(&self, zone: u8) -> Vec<u32> {
        self.hosts.keys().copied().filter(|number| self.features.zone_of(self.plan, *number) == Some(zone)).collect()
    }

    /// Cuts the links between some hosts and all members of a zone.
    fn cut_from_zone(&mut self, hosts: &[u32], zone: u8, ways: Ways) -> Option<()> {
        let mut is_cut = false;
        for (host, member) in self.hosts_in(zone).into_iter().flat_map(|to| hosts.iter().map(move |from| (*from, to))) {
            is_cut |= ways != Ways::Back && self.cut(host, member).is_some();
            is_cut |= ways != Ways::There && self.cut(member, host).is_some();
        }
        is_cut.then_some(())
    }

    pub(super) fn spoil_route(&mut self, number: u32, zone: u8, ways: Ways) -> Option<()> {
        self.cut_from_zone(&[number], zone, ways)
    }

    pub(super) fn split_zones(&mut self, from: u8, to: u8, ways: Ways) -> Option<()> {
        self.cut_from_zone(&self.hosts_in(from), to, ways)
    }

    pub(super) fn cut_off_zone(&mut self, zone: u8) -> Option<()> {
        self.separate(&self.hosts_in(zone))
    }

    pub(super) fn lose_zone(&mut self, zone: u8, death: Death) -> Option<()> {
        let crashed = self.hosts_in(zone).into_iter().filter_map(|number| self.crash(number, death)).count();
        (crashed > 0).then_some(())
    }

    pub(super) fn remove_zone(&mut self, by: u32, zone: u8) -> Option<()> {
        let (host, zone) = (self.host_if(by, &[ProcessState::Up])?, zone_name(Some(zone)));
        self.stage.world.remove_zone(host, &zone).ok()?;
        self.script.push_command(&format!("remove-zone n{by} {zone}"));
        Some(())
    }

    /// Starts another cluster of two nodes, one of which has the address of a host that is down. To give an address as a
    /// seed is to ask for the cluster there, so the address must not be a seed of anybody.
    pub(super) fn reuse_address(&mut self, number: u32) -> Option<()> {
        let host = self.host_if(number, &[ProcessState::Down]).filter(|_| !self.used_as_seeds.contains(&number))?;
        let addr = self.stage.world.addr(host);
        let is_new = |build: &Build| build.protocol() == Build::default().protocol();
        (self.foreign.is_empty() && self.features.builds.iter().all(is_new)).then_some(())?;
        if self.stage.world.node(host).is_some() {
            // The node has left, but its process still has the address.
            self.stage.world.crash(host, Death::Silent);
            self.script.push_command(&format!("crash n{number} silent"));
        }
        let first = ([10, 6, 6, self.foreign_started], 4_100).into();
        for (at, seeds) in [(first, &[][..]), (addr, &[first])] {
            let name = format!("x{}", self.foreign_started);
            self.foreign_started += 1;
            let spec = Spec { addr: Some(at), ..Spec::new(&name, self.params_for(number)) };
            let id = self.stage.world.start(&spec, seeds).expect("a good name");
            self.stage.note_foreign(id);
            let join = seeds.first().map_or_else(String::new, |seed| format!(" join {seed}"));
            self.script.push_command(&format!("start {name} foreign at {at}{join}"));
            self.foreign.push(id);
        }
        Some(())
    }

    /// Ends the other cluster, if there is one.
    pub(super) fn end_other_cluster(&mut self) {
        for host in core::mem::take(&mut self.foreign) {
            self.stage.world.crash(host, Death::Silent);
            self.script.push_command(&format!("crash {} silent", self.stage.world.name(host)));
        }
    }
}
