//! Plays the steps that concern zones: bad routes and lost sites.

use bruit_sim::Death;

use super::Player;
use crate::swarm::Ways;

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
}
